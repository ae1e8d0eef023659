//! The details of a pair of Merkle trees that only the simulator knows: the keys below them, and the anti-entropy
//! messages that compared them. None of this travels between nodes.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{TreePair, VersionView};
use crate::id::{Key, NodeId};
use crate::time::Time;

/// The keys of a slice that two nodes both own, and their anti-entropy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparisonView {
    /// The keys that either node holds, ordered by leaf. Of very many, those that differ are kept first.
    pub keys: Vec<ComparedKey>,
    /// The encoded size of all these keys with their versions and values, at the node that initiates exchanges.
    pub all_keys_bytes: u64,
    /// The latest exchange that found different roots. It may still be in progress.
    pub exchange: Option<ExchangeView>,
    /// If these trees are equal, two others that differ.
    pub differing_pair: Option<TreePair>,
}

/// One key at two replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComparedKey {
    /// The key.
    pub key: Key,
    /// The index of its leaf.
    pub leaf: u16,
    /// Its state at each replica, in the order of the pair.
    pub replicas: [EntryState; 2],
}

impl ComparedKey {
    /// Returns true if the replicas hold different versions.
    #[must_use]
    pub fn differs(&self) -> bool {
        self.replicas[0].digest != self.replicas[1].digest
    }
}

/// The state of a key at one of two replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryState {
    /// The lower half of its hash; `None` if the replica has no live version, or the hash is not known.
    pub digest: Option<u64>,
    /// Its live versions.
    pub versions: Vec<VersionView>,
    /// Set if merging the other replica's versions would change them.
    pub is_stale: bool,
}

/// The messages of one anti-entropy exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeView {
    /// The node that sends the requests.
    pub initiator: NodeId,
    /// The number of keys below its root at the start.
    pub keys: u64,
    /// The messages, merged by stage and direction, in the order of sending.
    pub messages: Vec<ExchangeTraffic>,
}

impl ExchangeView {
    /// Returns the size of all messages.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.messages.iter().map(|traffic| traffic.bytes).sum()
    }
}

/// The messages of one stage of an exchange, in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeTraffic {
    /// The stage.
    pub stage: ExchangeStage,
    /// Set if they go to the initiator.
    pub is_response: bool,
    /// The hashes or keys in a request, or the differences or objects in a response.
    pub items: u64,
    /// Their encoded size, envelopes included.
    pub bytes: u64,
    /// The time at which the first was sent.
    pub sent_at: Time,
    /// The time at which the first arrives, unless it is lost.
    pub due_at: Time,
}

/// A stage of an anti-entropy exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExchangeStage {
    /// The hashes on one level of the trees are compared. The root has level 0.
    Level(u8),
    /// The hashes of single keys are compared.
    Keys,
    /// The differing keys are checked again, and the responder sends its versions.
    Recheck,
    /// The initiator sends the versions that the responder lacks.
    Repair,
}
