//! The view of one stored version: a value, a tombstone, or a part of a CRDT.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::value_text;
use crate::causality::{Part, SiblingSet};
use crate::id::{ActorId, NodeId};

/// The kind of a version that is a part of a CRDT, or a changed TTL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PartKind {
    /// The state of a counter.
    Counter,
    /// The state of a counter whose increments have all been deleted.
    CounterReset,
    /// A member of a set.
    Member,
    /// A field of a map.
    Field,
    /// The expiry time of the key.
    Expiry,
}

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct VersionView {
    /// The node whose store issued its dot, as far as known.
    pub issuer: Option<NodeId>,
    /// The store that issued its dot.
    pub actor: ActorId,
    /// The counter of its dot.
    pub counter: u64,
    /// The value or part as text, truncated to 200 characters; `None` for a tombstone.
    pub value: Option<String>,
    /// The milliseconds of its hybrid logical timestamp.
    pub wall_ms: u64,
    /// The expiry time that applies to it, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub deadline_ms: Option<u64>,
    /// Its kind, if it is a part. Parts merge, so they are not siblings of each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<PartKind>,
}

impl VersionView {
    /// Builds the views of a set's live versions. `issuer` maps an actor to its node, where known.
    #[must_use]
    pub fn all_of(set: &SiblingSet, issuer: impl Fn(ActorId) -> Option<NodeId>) -> Vec<Self> {
        let views = set.lifetimes().map(|(dot, version, lifetime)| {
            let (part, text) = version.value.part().map(describe).unzip();
            let value = text.or_else(|| version.value.value().map(value_text));
            let deadline = if value.is_some() { lifetime.expiry() } else { version.value.expires_at() };
            Self {
                issuer: issuer(dot.actor),
                actor: dot.actor,
                counter: dot.counter,
                value,
                wall_ms: version.stamp.wall_ms,
                deadline_ms: deadline.map(|deadline| deadline.0),
                part,
            }
        });
        views.collect()
    }
}

fn describe(part: &Part) -> (PartKind, String) {
    let (kind, text) = match part {
        Part::Counter(counter) if counter.is_reset() => (PartKind::CounterReset, "counter reset".into()),
        Part::Counter(counter) => (PartKind::Counter, format!("counter {:+}", counter.sum())),
        Part::Member(name) => (PartKind::Member, format!("+{name}")),
        Part::Field(name, value) => (PartKind::Field, format!("{name}: {value}")),
        Part::Expiry(Some(_)) => (PartKind::Expiry, "TTL".into()),
        Part::Expiry(None) => (PartKind::Expiry, "no TTL".into()),
    };
    (kind, text.chars().take(200).collect())
}

/// The binary form of `value` and `part`. Nodes of earlier releases decode the first two variants as an `Option`, and
/// no part exists while such a node is a member.
#[derive(Serialize, Deserialize)]
enum WireContent<Text> {
    None,
    Value(Text),
    Part(PartKind, Text),
}

impl Serialize for VersionView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Self::serialize(self, serializer);
        }
        let content = match (&self.value, self.part) {
            (None, _) => WireContent::None,
            (Some(text), None) => WireContent::Value(text),
            (Some(text), Some(kind)) => WireContent::Part(kind, text),
        };
        (&self.issuer, self.actor, self.counter, content, self.wall_ms, self.deadline_ms).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for VersionView {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Self::deserialize(deserializer);
        }
        let (issuer, actor, counter, content, wall_ms, deadline_ms) = Deserialize::deserialize(deserializer)?;
        let (value, part) = match content {
            WireContent::None => (None, None),
            WireContent::Value(text) => (Some(text), None),
            WireContent::Part(kind, text) => (Some(text), Some(kind)),
        };
        Ok(Self { issuer, actor, counter, value, wall_ms, deadline_ms, part })
    }
}
