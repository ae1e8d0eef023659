//! The result of reading a key, of either kind. Pure.

use std::time::Duration;

use quorate_api::CrdtType;

use super::value::Value;
use crate::text::format;

/// One value of a key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Version {
    /// The value.
    pub(crate) value: Value,
    /// The remaining TTL at the time of the read.
    pub(crate) ttl_s: Option<u64>,
    /// The expiry time of an eventual key, by the cluster's clocks.
    pub(crate) deadline_ms: Option<u64>,
    /// The time at which an eventual key was written, in seconds since the Unix epoch.
    pub(crate) written_s: Option<u64>,
}

/// What a write must send to replace exactly the versions that were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Precondition {
    /// The causal context of an eventual key.
    Context(String),
    /// The revision of a strong key; 0 if it does not exist.
    Revision(u64),
}

/// A key at the time of a read.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Snapshot {
    /// The values, newest first: none if the key is absent, several if it has siblings.
    pub(crate) versions: Vec<Version>,
    /// The condition for the next write.
    pub(crate) precondition: Precondition,
    /// True if a fallback node counted towards the read quorum, so that the result may be stale.
    pub(crate) is_sloppy: bool,
    /// The browser's wall-clock time at the read.
    pub(crate) read_at_ms: f64,
}

impl Snapshot {
    /// Returns true if both reads found the same writes. Contexts cannot be compared: they also change with tombstone
    /// garbage collection.
    pub(crate) fn is_same_version(&self, other: &Self) -> bool {
        let is_same = |(one, other): (&Version, &Version)| {
            (&one.value, one.deadline_ms, one.written_s) == (&other.value, other.deadline_ms, other.written_s)
        };
        match (&self.precondition, &other.precondition) {
            (Precondition::Revision(one), Precondition::Revision(other)) => one == other,
            _ => self.versions.len() == other.versions.len() && self.versions.iter().zip(&other.versions).all(is_same),
        }
    }

    /// Returns the type of the newest value, if it is a CRDT. A strong key never is, whatever its content type.
    pub(crate) fn crdt_type(&self) -> Option<CrdtType> {
        self.versions.first()?.value.crdt_type().filter(|_| matches!(self.precondition, Precondition::Context(_)))
    }

    /// Returns the remaining TTL of one of the values; `None` if it does not expire.
    pub(crate) fn ttl_s(&self, index: usize, now_ms: f64) -> Option<u64> {
        self.versions.get(index)?.ttl_s.map(|ttl_s| remaining_s(ttl_s, now_ms - self.read_at_ms))
    }
}

/// Returns what is left of a TTL after some time.
pub(crate) fn remaining_s(ttl_s: u64, elapsed_ms: f64) -> u64 {
    ttl_s.saturating_sub(Duration::from_secs_f64(elapsed_ms.max(0.0) / 1_000.0).as_secs())
}

/// Describes a remaining TTL.
pub(crate) fn ttl_text(ttl_s: Option<u64>) -> String {
    match ttl_s {
        None => "no TTL".into(),
        Some(0) => "TTL elapsed".into(),
        Some(ttl_s) => format!("TTL {}", format::roughly(Duration::from_secs(ttl_s))),
    }
}
