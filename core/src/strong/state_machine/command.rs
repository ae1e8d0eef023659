//! The commands in the Raft log, and their results.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::codec::decode;
use crate::cluster_version::ClusterVersion;
use crate::id::Key;
use crate::message::{Message, StrongMessage};
use crate::raft::{self, Entry};
use crate::transaction::{Outcome, Revision, StrongIdempotencyKey, StrongKey, Transaction, TransactionError};

/// The command in a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) struct Command {
    /// The cluster version whose rules apply to it. The rules of a version never change.
    pub(in crate::strong) cluster_version: ClusterVersion,
    /// The group's clock in milliseconds. Leaders advance it, and it never decreases.
    pub(in crate::strong) clock_ms: u64,
    pub(in crate::strong) action: Action,
}

/// Returns the clock of an encoded [`Command`], without decoding its action.
pub(in crate::strong) fn clock_of(command: &[u8]) -> Option<u64> {
    let (_, clock_ms): (ClusterVersion, u64) = decode(command).ok()?;
    Some(clock_ms)
}

/// The action of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) enum Action {
    /// A client's transaction.
    Transact { name: Option<StrongIdempotencyKey>, transaction: Transaction },
    /// Records the clock, expires keys, and compacts the history before `compaction_revision`.
    Pass { compaction_revision: Revision },
    /// A transaction with the fingerprint of the client's request, and the keys that are corrupt on the leader.
    Request { name: StrongIdempotencyKey, fingerprint: u64, transaction: Transaction, corrupt: Vec<StrongKey> },
    /// Like `Pass`, but expires only the keys before a position in the table `ends`.
    Maintain { compaction_revision: Revision, expire_before: Bytes },
    /// Makes the revision jump ahead, after a restore or a recovery.
    Advance { to: Revision },
    /// The effects of programs. The transaction's conditions are the versions that they read. A put that is directly
    /// followed by a delete marks an absent key that they created and deleted.
    Effects { transaction: Transaction, replies: Vec<ProgramReply> },
}

/// The response of one program, which is recorded for its retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::strong) struct ProgramReply {
    pub(in crate::strong) name: StrongIdempotencyKey,
    pub(in crate::strong) fingerprint: u64,
    pub(in crate::strong) bytes: Bytes,
}

impl Action {
    pub(in crate::strong) const fn transaction(&self) -> Option<&Transaction> {
        match self {
            Self::Transact { transaction, .. }
            | Self::Request { transaction, .. }
            | Self::Effects { transaction, .. } => Some(transaction),
            Self::Pass { .. } | Self::Maintain { .. } | Self::Advance { .. } => None,
        }
    }
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::strong) enum Applied {
    /// The entry has no response for a client.
    Nothing,
    /// The outcome of a transaction.
    Outcome(Result<Outcome, TransactionError>),
    /// A later transaction of the same session has already been applied, so the client no longer waits for this one.
    Superseded,
    /// A retry of a transaction whose results were too large to record.
    Forgotten,
    /// The entry needs a corrupt row of the only replica, and changed no key.
    Corrupt,
    /// The result for each program of the entry; `None` if it must be evaluated again.
    Programs(Vec<Option<Self>>),
}

/// Returns the strong key that a message changes, if any. The web UI uses it to distinguish the message from
/// heartbeats.
pub fn key_of(message: &Message) -> Option<Key> {
    let Message::Strong(message) = message else { return None };
    let StrongMessage::Raft { message: raft::Message::AppendEntries(append), .. } = &**message else { return None };
    let command = append.entries.iter().find_map(Entry::command)?;
    let action = decode::<Command>(command).ok()?.action;
    let transaction = action.transaction()?;
    Key::new(core::str::from_utf8(transaction.then.first()?.key().as_bytes()).ok()?).ok()
}
