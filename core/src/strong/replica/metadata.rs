//! The rows that record the Raft member of a store: its membership, its vote, and the generation in use.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::id::{GroupId, RaftMemberId};
use crate::raft::{Index, RaftConfiguration};
use crate::storage::{Batch, Seq, Space, Storage, StorageError};
use crate::strong::state_machine::{Generation, decode, encode};

pub(in crate::strong) const MEMBER_KEY: &[u8] = b"strong/seat";
pub(super) const GENERATION_KEY: &[u8] = b"strong/copy";
const MARK_KEY: &[u8] = b"strong/mark";
const VOTE_PREFIX: &[u8] = b"strong/vote/";

/// The row that records this store's current or last Raft membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) struct MemberRow {
    pub(in crate::strong) group: GroupId,
    pub(in crate::strong) member_id: Option<RaftMemberId>,
    /// The index of the configuration that added the member. A store accepts no offer older than its last one.
    pub(in crate::strong) since: Index,
    /// The initial configuration of the group, which is the base of a log that starts at index 1.
    pub(in crate::strong) first: RaftConfiguration,
    /// True if this store knows that the group has served clients.
    pub(in crate::strong) was_open: bool,
}

pub(super) fn vote_key(member_id: RaftMemberId) -> Vec<u8> {
    [VOTE_PREFIX, &member_id.0.to_be_bytes()].concat()
}

/// Reads the membership row.
pub(in crate::strong) fn read_row<S: Storage>(storage: &S) -> Result<MemberRow, StorageError> {
    let row = storage.get(Space::Meta, MEMBER_KEY)?;
    row.map_or_else(|| Ok(MemberRow::default()), |row| decode(&row))
}

/// Returns the store's Raft member id, if it is a member.
#[cfg(feature = "inspection")]
pub fn member_id_of<S: Storage>(storage: &S) -> Option<RaftMemberId> {
    read_row(storage).ok()?.member_id
}

/// Writes the membership row and the generation of the replica in use.
pub(in crate::strong) fn save_row<S: Storage>(
    storage: &mut S,
    row: &MemberRow,
    generation: Generation,
) -> Result<Seq, StorageError> {
    let mut batch = Batch::default();
    batch.put(Space::Meta, MEMBER_KEY, encode(row));
    batch.put(Space::Meta, GENERATION_KEY, encode(&generation));
    storage.apply(batch)
}

/// Writes a marker row. Once it is durable, so is everything written before.
pub(super) fn save_mark<S: Storage>(storage: &mut S) -> Result<Seq, StorageError> {
    let mut batch = Batch::default();
    batch.put(Space::Meta, MARK_KEY, Vec::new());
    storage.apply(batch)
}

/// Reads the generation of the replica in use.
pub(in crate::strong) fn read_generation<S: Storage>(storage: &S) -> Result<Generation, StorageError> {
    let row = storage.get(Space::Meta, GENERATION_KEY)?;
    row.map_or_else(|| Ok(Generation::default()), |row| decode(&row))
}
