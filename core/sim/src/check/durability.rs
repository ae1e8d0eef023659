//! Decides the guarantees that depend on the disks: acknowledged writes are kept, and replicas are equal.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use quorate_core::causality::Dot;
use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::shard;

use super::guarantee::{Finding, Guarantee, GuaranteeStatus};
use super::sessions::{CurrentWrite, Sessions};
use crate::world::{Cluster, Host};

impl Finding {
    fn about(self, key: &Key, write: Option<&CurrentWrite>) -> Self {
        Self { key: Some(key.clone()), operation: write.map(|write| write.operation), ..self }
    }
}

impl Host {
    /// Returns true if one of its disks has the write or knows that it was superseded. Hints count too.
    pub(super) fn knows(&self, key: &Key, dot: Dot) -> bool {
        let slice = Position::of(key).slice();
        let memory = self.store_of(slice).memory();
        let held = shard::load(memory, key).is_ok_and(|set| set.context().covers(dot));
        held || self.has_forgotten(slice, dot) || shard::hinted(memory, key).any(|(_, set)| set.context().covers(dot))
    }

    /// Returns true if its replica of a key has a value.
    pub(crate) fn has_value(&self, key: &Key) -> bool {
        shard::load(self.store_of(Position::of(key).slice()).memory(), key).is_ok_and(|set| set.value_count() > 0)
    }

    /// Returns the live versions of a key on its disk.
    pub(super) fn live(&self, key: &Key) -> BTreeSet<Dot> {
        let memory = self.store_of(Position::of(key).slice()).memory();
        shard::load(memory, key).map(|set| set.live().map(|(dot, _)| dot).collect()).unwrap_or_default()
    }
}

/// Checks that some node still has each acknowledged write, or a write that supersedes it.
pub(crate) fn are_writes_kept(cluster: &Cluster, sessions: &Sessions) -> Finding {
    let guarantee = Guarantee::WritesAreKept;
    let (mut writes, mut away) = (0_usize, None);
    for (key, standing) in sessions.keys() {
        for write in standing {
            writes += 1;
            let has = |host: &&Host| host.knows(key, write.dot);
            if cluster.hosts().filter(|host| host.is_running()).any(|host| has(&host)) {
                continue;
            }
            let Some(host) = cluster.hosts().find(has) else {
                let detail = format!("An acknowledged write of {key} is no longer on any disk.");
                return Finding::new(guarantee, GuaranteeStatus::Broken, &detail).about(key, Some(write));
            };
            away.get_or_insert((key, write, &host.node));
        }
    }
    if let Some((key, write, node)) = away {
        let detail = format!("A write of {key} exists only on the disk of {node}, which is down.");
        return Finding::new(guarantee, GuaranteeStatus::Unknown, &detail).about(key, Some(write));
    }
    match writes {
        0 => Finding::new(guarantee, GuaranteeStatus::Unknown, "Nothing has been written yet."),
        1 => Finding::new(guarantee, GuaranteeStatus::Holds, "The only current write is stored on a running node."),
        _ => Finding::new(
            guarantee,
            GuaranteeStatus::Holds,
            &format!("All {writes} current writes are stored on running nodes."),
        ),
    }
}

/// Checks that the replicas of each key are equal.
pub(crate) fn has_converged(cluster: &Cluster, sessions: &Sessions) -> Finding {
    let guarantee = Guarantee::Converged;
    let mut keys = 0_usize;
    for (key, standing) in sessions.keys() {
        keys += 1;
        let owners = cluster.owners_of(key).into_iter().map(|owner| &cluster.hosts[owner]);
        let held: Vec<(&NodeId, BTreeSet<Dot>)> = owners.map(|host| (&host.node, host.live(key))).collect();
        let Some((first, dots)) = held.first() else { continue };
        if let Some((other, _)) = held.iter().find(|(_, others)| others != dots) {
            let detail =
                format!("The replicas of {key} on {first} and {other} differ: repair is in progress or pending.");
            return Finding::new(guarantee, GuaranteeStatus::Unknown, &detail).about(key, standing.last());
        }
    }
    match keys {
        0 => Finding::new(guarantee, GuaranteeStatus::Unknown, "Nothing has been written yet."),
        _ => Finding::new(guarantee, GuaranteeStatus::Holds, "The replicas of every key are equal."),
    }
}
