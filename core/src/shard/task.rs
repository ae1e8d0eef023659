//! Work that one room of a shard leaves to another one within the same step. A queue in place of calls: an own answer may
//! end the request that asked for it, and a write that ends lets the next one begin, so calls would nest as deep as writes
//! wait.

use crate::causality::Floor;
use crate::hash::Slice;
use crate::id::{Key, RequestId};
use crate::message::{Answer, CollectionMessage, ListMessage, Refusal};

/// A piece of work.
#[derive(Clone, Debug)]
pub(super) enum Task {
    /// This node has answered its own question as a replica: count the answer.
    Answer { request: RequestId, result: Result<Answer, Refusal> },
    /// The members have been asked the question of a round: judge it.
    Advance(RequestId),
    /// A write has its turn at its key: begin it.
    Turn(RequestId),
    /// An object is damaged: fetch it from the other owners.
    Heal(Key),
    /// This node has sent itself a message about tombstones: take it.
    Collect { slice: Slice, message: CollectionMessage },
    /// This node has sent itself a message about a list of keys: take it.
    List { slice: Slice, message: ListMessage },
    /// The floor of a slice was raised: sweep its tombstones, and fold the keys that waited for it.
    FloorRaised(Slice),
    /// Tombstones of a slice may lie below its floor: sweep it again.
    Sweep(Slice),
    /// A long key could be folded below this floor: ask for it.
    WantFloor { slice: Slice, floor: Floor },
    /// This node's wall clock has jumped: compare it with the others again.
    ClockJumped,
    /// A member has reported its clock: writes that wait for that go on.
    ClockReported,
    /// A hint was stored: deliver it.
    Deliver,
    /// The last hint for a slice may be gone: tell the control plane which slices hold nothing of other owners.
    TellCleared,
    /// The store holds all that the node owns of a slice, durably.
    Synced(Slice),
    /// The store has another actor, and no slice counts as synced.
    Reborn,
    /// The node enters another cluster: forget everything about the one before.
    Entered,
}
