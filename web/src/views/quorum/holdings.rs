//! What each node holds of a key, and whether that is the newest value.

use quorate_core::id::NodeId;
use quorate_core::view::{KeyView, VersionView};

use crate::model::{Model, parts};

/// The most characters of one value.
const VALUE_LETTERS_MAX: usize = 40;

/// The state of a holding, compared with all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    /// It has every version that nothing supersedes.
    Newest,
    /// It has some of several concurrent versions.
    LacksSibling,
    /// It has some of the parts of a CRDT.
    LacksPart,
    /// All its versions are superseded elsewhere.
    Stale,
    /// It has nothing, although the key has a value.
    Missing,
    /// It lacks the latest version. A real cluster does not report whether that one supersedes its own.
    Differs,
    /// It has nothing, and the key has no value.
    Empty,
    /// A real node that does not report it.
    Unknown,
}

impl Freshness {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Newest => "newest",
            Self::LacksSibling => "lacks a sibling",
            Self::LacksPart => "lacks a change",
            Self::Stale => "stale",
            Self::Missing => "missing",
            Self::Differs => "differs",
            Self::Empty => "no value",
            Self::Unknown => "unknown",
        }
    }

    /// Returns true if it lacks a write that another node has.
    pub(super) const fn is_behind(self) -> bool {
        matches!(self, Self::LacksSibling | Self::LacksPart | Self::Stale | Self::Missing | Self::Differs)
    }
}

/// A replica, a hint, or data that a former owner has not dropped yet.
#[derive(Clone, Debug)]
pub(super) struct Holding<'a> {
    pub(super) node: &'a NodeId,
    /// The owner that it is kept for, if it is a hint.
    pub(super) hint_for: Option<&'a NodeId>,
    pub(super) versions: &'a [VersionView],
    pub(super) freshness: Freshness,
}

/// Everything that the cluster holds of a key.
#[derive(Clone, Debug, Default)]
pub(super) struct Holdings<'a> {
    /// One for each owner, sorted by name.
    pub(super) replicas: Vec<Holding<'a>>,
    /// Hints, and data on nodes that do not own the key.
    pub(super) others: Vec<Holding<'a>>,
    /// The versions that nothing supersedes.
    pub(super) newest: &'a [VersionView],
}

/// Returns true unless a node is in another region than these owners of a key. Quorums are formed within a region.
pub(super) fn is_local(model: &Model, key: &KeyView, node: &NodeId) -> bool {
    key.primaries.first().is_none_or(|owner| model.remote_region(node, owner).is_none())
}

impl<'a> Holdings<'a> {
    pub(super) fn of(model: &'a Model, key: &'a KeyView) -> Self {
        let on_disk = model.key_on_disk.as_ref();
        let mut rows: Vec<(&NodeId, Option<&NodeId>, &[VersionView])> = match on_disk {
            Some(disks) => disks.rows.iter().map(|row| (&row.node, row.hint_for.as_ref(), &row.versions[..])).collect(),
            None => {
                let reported = key.replicas.iter().filter(|replica| model.reports(&replica.node));
                reported.map(|replica| (&replica.node, None, &replica.versions[..])).collect()
            }
        };
        rows.retain(|row| is_local(model, key, row.0));
        let latest = || rows.iter().flat_map(|row| row.2).max_by_key(|version| (version.wall_ms, version.counter));
        let newest = on_disk.map_or_else(|| latest().map_or(&[][..], std::slice::from_ref), |disks| &disks.newest);
        let holding = |(node, hint_for, versions): (&'a NodeId, Option<&'a NodeId>, &'a [VersionView])| {
            let freshness = match compare(versions, newest) {
                exact if on_disk.is_some() => exact,
                _ if !model.reports(node) => Freshness::Unknown,
                Freshness::Stale => Freshness::Differs,
                other => other,
            };
            Holding { node, hint_for, versions, freshness }
        };
        let replica = |owner| rows.iter().copied().find(|row| row.0 == owner && row.1.is_none());
        let mut replicas: Vec<_> =
            key.primaries.iter().map(|owner| holding(replica(owner).unwrap_or((owner, None, &[])))).collect();
        replicas.sort_by_key(|replica| replica.node);
        let others = rows.iter().copied().filter(|row| row.1.is_some() || !key.primaries.contains(row.0));
        Self { replicas, others: others.map(holding).collect(), newest }
    }

    /// Returns what a node holds, its own replica first.
    pub(super) fn at(&self, node: &NodeId) -> impl Iterator<Item = &Holding<'a>> {
        self.replicas.iter().chain(&self.others).filter(move |holding| holding.node == node)
    }

    pub(super) fn is_replica(&self, node: &NodeId) -> bool {
        self.replicas.iter().any(|replica| replica.node == node)
    }

    /// Returns each hint's node and the owner that it is for.
    pub(super) fn hints(&self) -> impl Iterator<Item = (&'a NodeId, &'a NodeId)> {
        self.others.iter().filter_map(|holding| Some((holding.node, holding.hint_for?)))
    }

    /// Returns the owners whose replicas pass a test.
    pub(super) fn replicas_that(&self, test: impl Fn(Freshness) -> bool) -> Vec<&'a NodeId> {
        self.replicas.iter().filter(|replica| test(replica.freshness)).map(|replica| replica.node).collect()
    }
}

/// Joins the values of siblings, or returns a dash.
pub(super) fn values(versions: &[VersionView]) -> String {
    let values = parts::siblings(versions, VALUE_LETTERS_MAX);
    if values.is_empty() { "–".into() } else { values.join(" | ") }
}

fn compare(held: &[VersionView], newest: &[VersionView]) -> Freshness {
    let is_held =
        |wanted: &&VersionView| held.iter().any(|own| (own.actor, own.counter) == (wanted.actor, wanted.counter));
    match newest.iter().filter(is_held).count() {
        // A replica that has collected a tombstone misses nothing.
        0 if held.is_empty() && newest.iter().all(|version| version.value.is_none()) => Freshness::Empty,
        0 if held.is_empty() => Freshness::Missing,
        0 => Freshness::Stale,
        count if count < newest.len() && parts::has_parts(newest) => Freshness::LacksPart,
        count if count < newest.len() => Freshness::LacksSibling,
        _ => Freshness::Newest,
    }
}
