//! `History`: the known versions of a key with their vectors, and the causal context of each client.
//!
//! A vector is a set of dots: those in the write's context, and the write's own. Its entry for a node is usually one
//! counter, which stands for all of that node's writes up to it. After concurrent writes through one node it has a gap.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::causality::{Dot, VersionVector};
use quorate_core::config::Strategy;
use quorate_core::event::{Event, EventKind, OperationKind};
use quorate_core::id::{ActorId, NodeId, RequestKey};
use quorate_core::time::Time;
use quorate_core::view::{KeyView, OperationView, PartKind};

use crate::model::ttl::TtlState;
use crate::model::{Model, parts};
use crate::text::format;

/// The number of recent writes that are shown besides those that a replica holds.
const WRITES_MAX: usize = 40;
/// The longest causal chain from a client's request to its version.
const CAUSES_MAX: usize = 32;

/// What a version contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Value(String),
    Tombstone,
    /// The value has expired, and was dropped.
    Expired,
    /// No replica holds it, and its request is not known or does not include the value.
    Unknown,
}

/// The write that created a version.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) at: Time,
    pub(super) client: Option<String>,
    /// True if it changed a CRDT or a TTL.
    pub(super) is_change: bool,
    pub(super) idempotency_key: Option<RequestKey>,
}

/// A version of the key.
#[derive(Clone, Debug)]
pub(super) struct Version {
    pub(super) dot: Dot,
    /// The node that issued the dot.
    pub(super) issuer: Option<NodeId>,
    /// `None` if the write was not observed. The vector then has only the version's own dot.
    pub(super) write: Option<Write>,
    pub(super) vector: VersionVector,
    pub(super) content: Content,
    /// Its kind, if a replica holds it and it is a part of a CRDT or a changed TTL.
    pub(super) part: Option<PartKind>,
    /// Its timestamp, if a replica holds it, in milliseconds since the Unix epoch.
    pub(super) stamp_ms: u64,
    pub(super) ttl: Option<TtlState>,
    pub(super) holders: Vec<NodeId>,
    /// The indices of the versions that it replaced directly.
    pub(super) parents: Vec<usize>,
    pub(super) is_replaced: bool,
}

impl Version {
    fn unobserved(dot: Dot, issuer: Option<NodeId>) -> Self {
        let mut vector = VersionVector::new();
        vector.insert(dot);
        let (holders, parents) = Default::default();
        Self {
            dot,
            issuer,
            write: None,
            vector,
            content: Content::Unknown,
            part: None,
            stamp_ms: 0,
            ttl: None,
            holders,
            parents,
            is_replaced: false,
        }
    }

    /// Returns its dot as text: `A:2`.
    pub(super) fn name(&self) -> String {
        format!("{}:{}", self.issuer.as_ref().map_or("?", NodeId::as_str), self.dot.counter)
    }

    /// Returns its value, or what it has instead.
    pub(super) fn label(&self) -> String {
        match &self.content {
            Content::Value(value) if value.is_empty() => "“”".into(),
            Content::Value(value) => value.clone(),
            Content::Tombstone => "tombstone".into(),
            Content::Expired => "expired".into(),
            Content::Unknown => "value not known".into(),
        }
    }

    /// Returns true if a replica holds it and no known version has replaced it.
    pub(super) fn is_live(&self) -> bool {
        !self.is_replaced && !self.holders.is_empty()
    }

    /// Returns what its node's wall clock showed at the write, in milliseconds since the Unix epoch.
    pub(super) fn wall_clock_ms(&self, model: &Model) -> Option<u64> {
        Some(wall_clock_ms(model, self.issuer.as_ref()?, self.write.as_ref()?.at))
    }
}

/// Returns what a node's wall clock shows at a time, in milliseconds since the Unix epoch.
pub(super) fn wall_clock_ms(model: &Model, node: &NodeId, at: Time) -> u64 {
    model.wall_ms(at).saturating_add_signed(model.trace.clock_ahead_ms(node, at))
}

/// The owner of one entry of the vectors. A node whose store was replaced has one for each store.
#[derive(Clone, Debug)]
pub(super) struct Actor {
    pub(super) id: ActorId,
    pub(super) node: Option<NodeId>,
}

impl Actor {
    pub(super) fn name(&self) -> &str {
        self.node.as_ref().map_or("?", NodeId::as_str)
    }

    pub(super) fn badge(&self) -> String {
        format::badge(self.name())
    }
}

/// The known versions of a key.
pub(super) struct History<'a> {
    pub(super) key: &'a KeyView,
    /// The versions, each after those that it replaced.
    pub(super) versions: Vec<Version>,
    /// The key's replicas and all other actors in its vectors, by name.
    pub(super) actors: Vec<Actor>,
    /// The context of each client's latest response, which its next write would send.
    pub(super) contexts: BTreeMap<&'a str, &'a VersionVector>,
    pub(super) is_last_writer_wins: bool,
}

impl<'a> History<'a> {
    pub(super) fn of(model: &'a Model, key: &'a KeyView) -> Self {
        let mut versions = observed_writes(model, key);
        for replica in &key.replicas {
            for held in &replica.versions {
                let dot = Dot { actor: held.actor, counter: held.counter };
                let index = versions.iter().position(|version| version.dot == dot).unwrap_or_else(|| {
                    // A real cluster reports only some writes, so an unobserved one can also be the newest.
                    let is_newest = model.is_real && !versions.iter().any(|version| version.vector.covers(dot));
                    let index = if is_newest { versions.len() } else { 0 };
                    versions.insert(index, Version::unobserved(dot, held.issuer.clone()));
                    index
                });
                let version = &mut versions[index];
                version.ttl = TtlState::of(held, model.wall_ms(model.playback.now));
                let absent = if version.ttl.is_some() { Content::Expired } else { Content::Tombstone };
                version.content = held.value.clone().map_or(absent, Content::Value);
                (version.part, version.stamp_ms) = (held.part, held.wall_ms);
                version.holders.push(replica.node.clone());
            }
        }
        link_parents(&mut versions);
        let mut responses: Vec<_> = model.operations.values().filter(|operation| operation.is_of(&key.key)).collect();
        responses.sort_by_key(|operation| operation.ended_at);
        let contexts = responses.iter().filter_map(|operation| Some((&*operation.client, operation.context.as_ref()?)));
        let is_last_writer_wins = model.setting.strategies.of(&key.key) == Strategy::Lww;
        Self { key, actors: actors(model, key, &versions), contexts: contexts.collect(), versions, is_last_writer_wins }
    }

    /// Returns true if a replica holds a part, or the tombstone of one. Such versions merge, and are not siblings.
    pub(super) fn has_parts(&self) -> bool {
        let is_part =
            |version: &Version| version.part.is_some() || version.write.as_ref().is_some_and(|write| write.is_change);
        self.versions.iter().any(|version| !version.holders.is_empty() && is_part(version))
    }

    /// Returns the versions on a replica, oldest first.
    pub(super) fn held_by(&self, node: &NodeId) -> Vec<&Version> {
        self.versions.iter().filter(|version| version.holders.contains(node)).collect()
    }

    /// Returns the plain value that a replica returns under last-writer-wins.
    pub(super) fn winner_on(&self, node: &NodeId) -> Option<&Version> {
        let held = self.held_by(node).into_iter().filter(|_| self.is_last_writer_wins && !self.has_parts());
        held.max_by_key(|version| version.stamp_ms)
    }

    /// Describes the siblings that a read of one replica returns.
    pub(super) fn values_on(&self, node: &NodeId) -> Vec<String> {
        match (self.winner_on(node), self.key.replicas.iter().find(|replica| replica.node == *node)) {
            (Some(winner), _) => vec![winner.label()],
            (None, Some(replica)) if parts::has_parts(&replica.versions) => parts::siblings(&replica.versions, 200),
            (None, _) => self.held_by(node).into_iter().map(Version::label).collect(),
        }
    }

    pub(super) fn live(&self) -> impl DoubleEndedIterator<Item = &Version> {
        self.versions.iter().filter(|version| version.is_live())
    }

    /// Returns true if each replica that holds a version also holds another one.
    pub(super) fn is_sibling_everywhere(&self, version: &Version) -> bool {
        let mut holders = self.key.replicas.iter().filter(|replica| version.holders.contains(&replica.node));
        holders.all(|replica| replica.versions.len() > 1)
    }

    /// Returns the known dots of an actor, in ascending order.
    pub(super) fn dots_of(&self, actor: ActorId) -> BTreeSet<Dot> {
        self.versions.iter().map(|version| version.dot).filter(|dot| dot.actor == actor).collect()
    }

    /// Formats one entry of a vector: `3` for all writes up to the third, and `1,3` or `1,3-5` if it lacks the second.
    pub(super) fn entry(&self, vector: &VersionVector, actor: ActorId) -> String {
        let (highest, mut dots) = (vector.get(actor), self.dots_of(actor));
        let Some(gap) = dots.iter().copied().find(|dot| dot.counter < highest && !vector.covers(*dot)) else {
            return highest.to_string();
        };
        let before = vector.ranges_of(actor).map(|range| range.upto).filter(|upto| *upto < gap.counter).max();
        dots.insert(Dot { actor, counter: highest });
        let after: Vec<Dot> = dots.range(gap..).copied().collect();
        let runs = after.split(|dot| !vector.covers(*dot)).filter_map(|run| match run {
            [] => None,
            [only] => Some(format!(",{}", only.counter)),
            [first, .., last] => Some(format!(",{}-{}", first.counter, last.counter)),
        });
        format!("{}{}", before.unwrap_or(0), runs.collect::<String>())
    }

    /// Formats one entry of a version's vector; `?` if it is not known.
    pub(super) fn entry_of(&self, version: &Version, actor: ActorId) -> String {
        match (&version.write, version.dot.actor == actor) {
            (Some(_), _) => self.entry(&version.vector, actor),
            (None, true) => version.dot.counter.to_string(),
            (None, false) => "?".into(),
        }
    }

    /// Formats a vector: `A:2 B:0 C:1`.
    pub(super) fn vector_text(&self, vector: &VersionVector) -> String {
        let entries = self.actors.iter().map(|actor| format!("{}:{}", actor.name(), self.entry(vector, actor.id)));
        entries.collect::<Vec<_>>().join(" ")
    }

    /// Returns the clients for which a version is among the newest in their context.
    pub(super) fn clients_at(&self, version: &Version) -> Vec<&str> {
        let successors =
            || self.versions.iter().filter(|other| other.dot != version.dot && other.vector.covers(version.dot));
        let is_newest_in = |context: &VersionVector| {
            context.covers(version.dot) && !successors().any(|other| context.covers(other.dot))
        };
        self.contexts.iter().filter(|(_, context)| is_newest_in(context)).map(|(client, _)| *client).collect()
    }
}

/// Returns the latest writes of a key and those that a replica still holds, oldest first.
fn observed_writes(model: &Model, key: &KeyView) -> Vec<Version> {
    let held = key.replicas.iter().flat_map(|replica| &replica.versions);
    let held: BTreeSet<Dot> = held.map(|version| Dot { actor: version.actor, counter: version.counter }).collect();
    // The requests that write the key, by the event of their arrival.
    let writes = model.operations.values().filter(|one| one.is_of(&key.key) && one.operation != OperationKind::Get);
    let requests: BTreeMap<_, _> = writes.filter_map(|operation| Some((operation.event?, operation))).collect();
    let mut versions = Vec::new();
    for event in model.trace.log().writes().rev().filter(|event| event.at <= model.playback.now) {
        let is_known = |dot: &Dot| versions.iter().any(|version: &Version| version.dot == *dot);
        let (written, dot, replaces, request) = match &event.kind {
            EventKind::Minted { key, dot, replaces, request } => (key, dot, replaces, request),
            // An owner stores a proposal before its coordinator knows that it was accepted.
            EventKind::Proposed { key, dot, replaces } if held.contains(dot) && !is_known(dot) => {
                (key, dot, replaces, &None)
            }
            _ => continue,
        };
        if *written != key.key || (versions.len() >= WRITES_MAX && !held.contains(dot)) {
            continue;
        }
        let cause = |event: &&Event| model.trace.log().find(event.cause?);
        let mut causes = std::iter::successors(Some(event), cause).take(CAUSES_MAX);
        let operation = causes.find_map(|event| requests.get(&event.id));
        let mut version = Version::unobserved(*dot, Some(event.node.clone()));
        version.vector.merge(replaces);
        // A real cluster does not report the value of a put, so only the kind of request identifies a tombstone.
        version.content = match operation {
            Some(OperationView { operation: OperationKind::Delete, .. }) => Content::Tombstone,
            Some(OperationView { value: Some(value), .. }) => Content::Value(value.clone()),
            _ => Content::Unknown,
        };
        let client = operation.filter(|_| !model.is_real).map(|operation| operation.client.clone());
        let is_change = operation.is_some_and(|operation| operation.is_change);
        version.write = Some(Write { at: event.at, client, is_change, idempotency_key: *request });
        versions.push(version);
    }
    versions.reverse();
    versions.sort_by_key(|version| version.write.as_ref().map(|write| write.at));
    versions
}

/// Finds the versions that each one replaced directly. A vector inherits theirs, since replicas shorten old contexts.
fn link_parents(versions: &mut [Version]) {
    for index in 0..versions.len() {
        let (older, [version, ..]) = versions.split_at_mut(index) else { continue };
        let mut inherited = VersionVector::new();
        for (at, parent) in older.iter_mut().enumerate().rev() {
            if version.vector.covers(parent.dot) && !inherited.covers(parent.dot) {
                inherited.merge(&parent.vector);
                version.parents.insert(0, at);
                parent.is_replaced = true;
            }
        }
        version.vector.merge(&inherited);
    }
}

fn actors(model: &Model, key: &KeyView, versions: &[Version]) -> Vec<Actor> {
    let mut nodes: BTreeMap<ActorId, Option<NodeId>> = BTreeMap::new();
    for range in versions.iter().flat_map(|version| version.vector.iter()) {
        let current = || model.view.nodes.iter().find(|node| node.actor == range.actor).map(|node| node.node.clone());
        let former = || versions.iter().find(|version| version.dot.actor == range.actor)?.issuer.clone();
        nodes.entry(range.actor).or_insert_with(|| former().or_else(current));
    }
    for replica in key.primaries.iter().filter_map(|name| model.node(name)) {
        if !nodes.values().flatten().any(|node| *node == replica.node) {
            nodes.entry(replica.actor).or_insert_with(|| Some(replica.node.clone()));
        }
    }
    let mut actors: Vec<_> = nodes.into_iter().map(|(id, node)| Actor { id, node }).collect();
    actors.sort_by(|one, other| one.node.cmp(&other.node));
    actors
}
