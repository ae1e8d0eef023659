//! Checks that routine events do not make a key grow: its version vector has one range of dots, and its counter one
//! run, for each process that has written it since a garbage collection.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use quorate_core::causality::{Dot, SiblingSet};
use quorate_core::hash::{Position, Slice};
use quorate_core::id::{ActorId, Key, NodeId};
use quorate_core::limits::UNSTORED_KEYS_MAX;
use quorate_core::shard;
use quorate_core::sorted::SortedSet;
use quorate_core::time::{Time, WallTime};

use super::exemption::{Excuses, Exemption};
use super::invariant::Invariant;
use super::oracle::{Oracle, violation};
use super::verdict::Violation;
use crate::world::Host;

/// The events that may have made one key grow.
#[derive(Clone, Debug, Default)]
struct Causes {
    /// The stores that have written it, with the number of their process and of the collections by then.
    writers: SortedSet<(ActorId, u64, u32)>,
    collections: u32,
    /// The creation times of the generations that its counter has had. Each has runs of its own.
    generations: SortedSet<WallTime>,
    /// The writes that may have started another run, because their store had lost a write.
    extra_runs: usize,
    /// The writes that left a gap by replacing an undecided proposal of their store. The gap outlasts the proposal.
    gaps: SortedSet<Dot>,
}

/// The events that may have made keys grow.
#[derive(Clone, Debug, Default)]
pub(super) struct Growth {
    keys: BTreeMap<Key, Causes>,
    /// The keys for which a store has issued a dot without storing it.
    unstored: BTreeSet<(ActorId, Key)>,
    /// The slices of which a node has handed keys to new owners, and with them its own dots.
    handed_off: BTreeSet<(NodeId, Slice)>,
    /// The slices whose watermark was raised while a store that had written was out of the layout, by slice number.
    missed_seals: BTreeSet<(ActorId, u8)>,
}

impl Growth {
    pub(super) fn note_unstored(&mut self, key: &Key, dot: Dot) {
        self.unstored.insert((dot.actor, key.clone()));
    }

    pub(super) fn note_handoff(&mut self, node: &NodeId, key: &Key) {
        self.handed_off.insert((node.clone(), Position::of(key).slice()));
    }

    pub(super) fn note_missed_seal(&mut self, actor: ActorId, slice: u8) {
        self.missed_seals.insert((actor, slice));
    }

    pub(super) fn note_collected(&mut self, key: &Key) {
        self.keys.entry(key.clone()).or_default().collections += 1;
    }

    pub(super) fn prune(&mut self, gone: &BTreeSet<Key>) {
        self.keys.retain(|key, _| !gone.contains(key));
    }

    /// Checks the set in a host's store just after it has issued a dot.
    pub(super) fn check(
        &mut self,
        (oracle, excuses): (&Oracle, &mut Excuses),
        now: Time,
        host: &Host,
        key: &Key,
        dot: Dot,
        set: &SiblingSet,
    ) -> Option<Violation> {
        let Self { keys, unstored, handed_off, missed_seals } = self;
        let slice = Position::of(key).slice();
        let causes = keys.entry(key.clone()).or_default();
        causes.writers.insert((dot.actor, host.boot, causes.collections));
        let own = || causes.writers.iter().filter(|(actor, ..)| *actor == dot.actor);
        let has_lost_write = host.forgot_writes
            || handed_off.contains(&(host.node.clone(), slice))
            || unstored.len() >= UNSTORED_KEYS_MAX
            || unstored.contains(&(dot.actor, key.clone()))
            || oracle.undecided(key, dot.actor).next().is_some();
        let exemptions = [
            (Exemption::Restart, own().any(|(_, boot, _)| *boot != host.boot)),
            (Exemption::Collected, oracle.is_collected(key)),
            (Exemption::LostWrite, has_lost_write),
        ];
        let missed_seal = |actor| usize::from(missed_seals.contains(&(actor, slice.number())));
        let gaps = causes.gaps.iter().filter(|gap| gap.actor == dot.actor).count();
        let ranges_max = own().count() + gaps + missed_seal(dot.actor);
        let ranges = oracle.check_ranges(now, key, dot, set, ranges_max);
        if ranges.is_some() && oracle.undecided(key, dot.actor).any(|proposed| set.is_covered(proposed)) {
            causes.gaps.insert(dot);
        }
        let ranges = ranges.filter(|_| !excuses.excuse(key, &exemptions));
        // A store that is still pulling builds on the read alone, which may lack its last increment.
        let is_synced = |version| shard::was_synced_under(host.store_of(slice), dot.actor, slice, version);
        let is_pulling = host.control().is_some_and(|node| !is_synced(node.rings().id.version));
        causes.extra_runs += usize::from(has_lost_write || is_pulling);
        let counter = set.counter();
        causes.generations.extend(counter.generations().map(|(_, created, _)| created));
        let (runs, expected) = (counter.runs(), causes.writers.len() * causes.generations.len().max(1));
        let after_missed_seals: usize = causes.writers.iter().map(|(actor, ..)| missed_seal(*actor)).sum();
        let is_explained = runs <= expected + causes.extra_runs + after_missed_seals;
        let has_too_many = runs > expected && !excuses.excuse(key, &[(Exemption::LostWrite, is_explained)]);
        let runs = has_too_many.then(|| {
            let detail = format!("its counter has {runs} runs, but restarts and generations explain only {expected}");
            violation(Invariant::OneSpanEach, now, key, dot, &detail)
        });
        ranges.or(runs)
    }
}
