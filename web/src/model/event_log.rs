//! The event log: a ring buffer of recent events, indexed by cause and effect. When an event is evicted, its effects
//! become roots. An earlier event on the same node is not a cause merely by being earlier. No drawing and no checking
//! happens here.

use std::collections::{BTreeSet, HashMap, VecDeque};

use quorate_core::event::{Event, EventId, EventKind};
use quorate_core::id::Key;
use quorate_core::membership::Change;
use quorate_core::time::Time;

/// Maximum number of events kept.
pub(crate) const EVENTS_MAX: usize = 50_000;
/// Maximum number of events in a causal cone. Larger cones are truncated.
const CONE_MAX: usize = 20_000;
/// Maximum number of effects waiting for a cause that has not arrived.
const WAITING_MAX: usize = 10_000;
/// Maximum number of events by which an event may arrive out of time order.
const LATE_MAX: usize = 1_000;
/// Maximum length of the causal chain searched for a key.
const KEY_STEPS_MAX: usize = 8;

/// Sentinel for a missing event number, half the size of an `Option`.
const NONE: u64 = u64::MAX;

#[derive(Clone, Debug)]
struct Entry {
    event: Event,
    /// The latest time of this and all earlier entries. It is monotonic, which allows binary search by time.
    latest: Time,
    cause: u64,
    /// With `older_sibling`, an intrusive linked list of the effects of an event, newest first.
    newest_effect: u64,
    older_sibling: u64,
}

/// The recent events, numbered in order of arrival.
#[derive(Clone, Debug)]
pub(crate) struct Log {
    entries: VecDeque<Entry>,
    evicted: u64,
    limit: usize,
    numbers: HashMap<EventId, u64>,
    /// The numbers of the `Minted` and `Proposed` events, in ascending order.
    writes: VecDeque<u64>,
    /// Effects that arrived before their cause.
    waiting: HashMap<EventId, Vec<u64>>,
    waiting_count: usize,
    /// Votes by the root event of their request. `joins` and `joined_by` link each quorum with its votes.
    votes: HashMap<u64, Vec<u64>>,
    joins: HashMap<u64, Vec<u64>>,
    joined_by: HashMap<u64, Vec<u64>>,
    /// The numbers of the membership changes, in ascending order.
    member_changes: VecDeque<u64>,
}

impl Default for Log {
    fn default() -> Self {
        Self::with_limit(EVENTS_MAX)
    }
}

impl Log {
    /// Creates an empty log that keeps at most `limit` events.
    #[must_use]
    pub(crate) fn with_limit(limit: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            evicted: 0,
            limit,
            numbers: HashMap::new(),
            writes: VecDeque::new(),
            waiting: HashMap::new(),
            waiting_count: 0,
            votes: HashMap::new(),
            joins: HashMap::new(),
            joined_by: HashMap::new(),
            member_changes: VecDeque::new(),
        }
    }

    /// Adds an event, unless it is a duplicate.
    pub(crate) fn add(&mut self, event: &Event) {
        if self.numbers.contains_key(&event.id) {
            return;
        }
        let number = self.evicted + to_number(self.entries.len());
        let latest = self.entries.back().map_or(event.at, |last| last.latest.max(event.at));
        self.numbers.insert(event.id, number);
        if matches!(event.kind, EventKind::Minted { .. } | EventKind::Proposed { .. }) {
            self.writes.push_back(number);
        }
        if matches!(event.kind, EventKind::MemberChanged { .. }) {
            self.member_changes.push_back(number);
        }
        let event = event.clone();
        let (id, cause) = (event.id, event.cause);
        self.entries.push_back(Entry { event, latest, cause: NONE, newest_effect: NONE, older_sibling: NONE });
        match cause.map(|cause| (cause, self.number(cause))) {
            Some((_, Some(cause))) => self.link(cause, number),
            Some((cause, None)) => self.wait(cause, number),
            None => {}
        }
        for effect in self.waiting.remove(&id).unwrap_or_default() {
            self.waiting_count -= 1;
            if effect >= self.evicted {
                self.link(number, effect);
            }
        }
        self.join(number);
        while self.entries.len() > self.limit {
            self.evict_oldest();
        }
    }

    /// Drops the events from `at` onwards, which are about to be replayed.
    pub(crate) fn forget_from(&mut self, at: Time) {
        while self.entries.back().is_some_and(|entry| entry.latest >= at) {
            self.forget_newest();
        }
        let end = self.evicted + to_number(self.entries.len());
        let is_kept = |number: &u64| *number < end;
        for numbers in [&mut self.votes, &mut self.joins, &mut self.joined_by] {
            numbers.retain(|number, _| is_kept(number));
            numbers.values_mut().for_each(|numbers| numbers.retain(is_kept));
        }
        self.waiting.values_mut().for_each(|effects| effects.retain(is_kept));
        self.waiting.retain(|_, effects| !effects.is_empty());
        self.waiting_count = self.waiting.values().map(Vec::len).sum();
    }

    fn forget_newest(&mut self) {
        let Some(entry) = self.entries.pop_back() else { return };
        let number = self.evicted + to_number(self.entries.len());
        self.numbers.remove(&entry.event.id);
        self.writes.pop_back_if(|write| *write == number);
        self.member_changes.pop_back_if(|newest| *newest == number);
        // It heads its cause's list, because newer effects are already gone.
        if let Some(cause) = self.entry_mut(entry.cause).filter(|cause| cause.newest_effect == number) {
            cause.newest_effect = entry.older_sibling;
        }
        // Effects that arrived before it wait for it again, in their original order.
        let (mut effects, mut effect) = (Vec::new(), entry.newest_effect);
        while let Some(older) = self.entry_mut(effect) {
            effects.push(effect);
            older.cause = NONE;
            effect = std::mem::replace(&mut older.older_sibling, NONE);
        }
        effects.into_iter().rev().for_each(|effect| self.wait(entry.event.id, effect));
    }

    /// Returns the number of events kept.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of an event that is still in the log.
    #[must_use]
    pub(crate) fn number(&self, id: EventId) -> Option<u64> {
        self.numbers.get(&id).copied()
    }

    /// Returns the event with this number.
    #[must_use]
    pub(crate) fn get(&self, number: u64) -> Option<&Event> {
        self.entry(number).map(|entry| &entry.event)
    }

    /// Returns the event with this id.
    #[must_use]
    pub(crate) fn find(&self, id: EventId) -> Option<&Event> {
        self.get(self.number(id)?)
    }

    /// Returns the number of an event's direct cause.
    #[must_use]
    pub(crate) fn cause(&self, number: u64) -> Option<u64> {
        let cause = self.entry(number)?.cause;
        self.entry(cause).map(|_| cause)
    }

    /// Returns the direct effects of an event, newest first.
    pub(crate) fn effects(&self, number: u64) -> impl Iterator<Item = u64> {
        let first = self.entry(number).map_or(NONE, |entry| entry.newest_effect);
        std::iter::successors(Some(first), |effect| self.entry(*effect).map(|entry| entry.older_sibling))
            .take_while(|effect| self.entry(*effect).is_some())
    }

    /// Returns the root of an event's causal chain.
    #[must_use]
    pub(crate) fn root(&self, number: u64) -> u64 {
        std::iter::successors(Some(number), |number| self.cause(*number)).take(CONE_MAX).last().unwrap_or(number)
    }

    /// Returns the causal past of an event, including itself.
    #[must_use]
    pub(crate) fn past(&self, number: u64) -> BTreeSet<u64> {
        self.cone(number, |log, number, next| {
            next.extend(log.cause(number));
            next.extend(log.joins.get(&number).into_iter().flatten());
        })
    }

    /// Returns the causal future of an event, including itself.
    #[must_use]
    pub(crate) fn future(&self, number: u64) -> BTreeSet<u64> {
        self.cone(number, |log, number, next| {
            next.extend(log.effects(number));
            next.extend(log.joined_by.get(&number).into_iter().flatten());
        })
    }

    /// Returns the events in an inclusive time range with their numbers, oldest first.
    pub(crate) fn between(&self, from: Time, to: Time) -> impl DoubleEndedIterator<Item = (u64, &Event)> {
        let first = self.entries.partition_point(|entry| entry.latest < from);
        let end = self.entries.partition_point(|entry| entry.latest <= to);
        // A few events arrive out of order, so also scan those just past the end.
        let end = end.max(first).saturating_add(LATE_MAX).min(self.entries.len());
        let number = self.evicted + to_number(first);
        let found = self.entries.range(first..end).enumerate();
        let found = found.map(move |(at, entry)| (number + to_number(at), &entry.event));
        found.filter(move |(_, event)| event.at >= from && event.at <= to)
    }

    /// Returns the events that created or proposed a version of any key, in order of arrival.
    pub(crate) fn writes(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.writes.iter().filter_map(|number| self.get(*number))
    }

    /// Returns the membership changes, oldest first, without scanning the other events.
    pub(crate) fn member_changes(&self) -> impl DoubleEndedIterator<Item = (&Event, &Change)> {
        self.member_changes.iter().filter_map(|number| match self.get(*number)? {
            event @ Event { kind: EventKind::MemberChanged { change }, .. } => Some((event, change)),
            _ => None,
        })
    }

    /// Returns the key of an event, or of its nearest cause that has one.
    #[must_use]
    pub(crate) fn key(&self, number: u64) -> Option<&Key> {
        let chain = std::iter::successors(Some(number), |number| self.cause(*number));
        chain.take(KEY_STEPS_MAX).find_map(|number| self.get(number)?.kind.key())
    }

    fn entry(&self, number: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(number.checked_sub(self.evicted)?).ok()?)
    }

    fn entry_mut(&mut self, number: u64) -> Option<&mut Entry> {
        self.entries.get_mut(usize::try_from(number.checked_sub(self.evicted)?).ok()?)
    }

    fn link(&mut self, cause: u64, effect: u64) {
        let Some(newest) = self.entry_mut(cause).map(|entry| std::mem::replace(&mut entry.newest_effect, effect))
        else {
            return;
        };
        if let Some(entry) = self.entry_mut(effect) {
            (entry.cause, entry.older_sibling) = (cause, newest);
        }
    }

    fn wait(&mut self, cause: EventId, effect: u64) {
        if self.waiting_count == WAITING_MAX {
            self.waiting.clear();
            self.waiting_count = 0;
        }
        self.waiting.entry(cause).or_default().push(effect);
        self.waiting_count += 1;
    }

    /// Links a quorum to all of its votes, not only the last one.
    fn join(&mut self, number: u64) {
        let Some(event) = self.get(number) else { return };
        let (key, by) = match &event.kind {
            EventKind::VoteCounted { .. } => {
                let root = self.root(number);
                return self.votes.entry(root).or_default().push(number);
            }
            EventKind::QuorumMet { key, by, .. } | EventKind::QuorumMissed { key, by, .. } => (key, by),
            _ => return,
        };
        let is_counted = |vote: &u64| match self.get(*vote).map(|vote| &vote.kind) {
            Some(EventKind::VoteCounted { key: voted, from, .. }) => voted == key && by.contains(from),
            _ => false,
        };
        let votes = self.votes.get(&self.root(number)).into_iter().flatten().copied();
        let votes: Vec<_> = votes.filter(is_counted).collect();
        for vote in &votes {
            self.joined_by.entry(*vote).or_default().push(number);
        }
        self.joins.insert(number, votes);
    }

    fn evict_oldest(&mut self) {
        let number = self.evicted;
        let Some(entry) = self.entries.pop_front() else { return };
        self.evicted += 1;
        self.numbers.remove(&entry.event.id);
        self.writes.pop_front_if(|write| *write == number);
        self.member_changes.pop_front_if(|oldest| *oldest == number);
        self.votes.remove(&number);
        self.joins.remove(&number);
        for quorum in self.joined_by.remove(&number).unwrap_or_default() {
            if let Some(votes) = self.joins.get_mut(&quorum) {
                votes.retain(|vote| *vote != number);
            }
        }
    }

    fn cone(&self, number: u64, step: impl Fn(&Self, u64, &mut Vec<u64>)) -> BTreeSet<u64> {
        let (mut found, mut next) = (BTreeSet::new(), vec![number]);
        while let Some(number) = next.pop() {
            if found.len() < CONE_MAX && self.entry(number).is_some() && found.insert(number) {
                step(self, number, &mut next);
            }
        }
        found
    }
}

fn to_number(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(NONE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{event, key, node};
    use proptest::prelude::*;
    use quorate_core::event::OperationKind;

    fn plain(number: u32, cause: Option<u32>) -> Event {
        event(number, cause, u64::from(number), "A", EventKind::Stored { key: key("cart") })
    }

    fn vote(number: u32, cause: Option<u32>, from: &str) -> Event {
        let kind = EventKind::VoteCounted { key: key("cart"), from: node(from), votes: 1, needed: 2 };
        event(number, cause, u64::from(number), "A", kind)
    }

    fn quorum(number: u32, cause: Option<u32>) -> Event {
        let by = vec![node("A"), node("C")];
        let kind = EventKind::QuorumMet { operation: OperationKind::Put, key: key("cart"), by };
        event(number, cause, u64::from(number), "A", kind)
    }

    fn log(limit: usize, events: &[Event]) -> Log {
        let mut log = Log::with_limit(limit);
        events.iter().for_each(|event| log.add(event));
        log
    }

    fn ids(log: &Log, numbers: &BTreeSet<u64>) -> Vec<u32> {
        let mut ids: Vec<_> = numbers.iter().filter_map(|number| Some(log.get(*number)?.id.number)).collect();
        ids.sort_unstable();
        ids
    }

    fn cones(log: &Log, id: u32) -> (Vec<u32>, Vec<u32>) {
        let number = log.number(EventId { origin: 9, number: id }).expect("in the log");
        (ids(log, &log.past(number)), ids(log, &log.future(number)))
    }

    #[test]
    fn the_past_is_a_walk_and_the_future_a_tree() {
        let log = log(100, &[plain(1, None), plain(2, Some(1)), plain(3, Some(1)), plain(4, Some(2)), plain(5, None)]);
        assert_eq!(cones(&log, 2), (vec![1, 2], vec![2, 4]));
        assert_eq!(cones(&log, 1), (vec![1], vec![1, 2, 3, 4]));
        assert_eq!(cones(&log, 5), (vec![5], vec![5]), "an earlier event on the same node is not a cause");
    }

    #[test]
    fn a_quorum_is_caused_by_every_vote_that_it_names() {
        let [a, b, c] = [(2, "A"), (3, "B"), (4, "C")].map(|(number, from)| vote(number, Some(1), from));
        let log = log(100, &[plain(1, None), a, b, c, quorum(5, Some(4))]);
        assert_eq!(cones(&log, 5).0, [1, 2, 4, 5], "B is not named");
        assert_eq!(cones(&log, 2).1, [2, 5]);
    }

    #[test]
    fn an_effect_that_arrives_before_its_cause_is_linked_to_it() {
        let log = log(100, &[plain(2, Some(1)), plain(3, Some(2)), plain(1, None)]);
        assert_eq!(cones(&log, 3).0, [1, 2, 3]);
        assert_eq!(cones(&log, 1).1, [1, 2, 3]);
    }

    #[test]
    fn truncated_events_can_be_added_again() {
        // The last effect arrives before its cause.
        let events = [
            plain(1, None),
            vote(2, Some(1), "A"),
            vote(3, Some(1), "C"),
            quorum(4, Some(3)),
            plain(6, Some(7)),
            plain(7, Some(1)),
        ];
        let whole = log(100, &events);
        for at in 0..=8 {
            let mut again = log(100, &events);
            again.forget_from(Time::from_ms(at));
            assert!(again.entries.iter().all(|entry| entry.event.at < Time::from_ms(at)), "{at}");
            events.iter().for_each(|event| again.add(event));
            for id in [1, 2, 3, 4, 6, 7] {
                assert_eq!(cones(&again, id), cones(&whole, id), "{id} after {at}");
            }
        }
    }

    #[test]
    fn duplicate_events_are_ignored() {
        let log = log(100, &[plain(1, None), plain(1, None), plain(2, Some(1))]);
        assert_eq!((log.len(), cones(&log, 1).1), (2, vec![1, 2]));
    }

    #[test]
    fn a_full_log_evicts_the_oldest_events_and_their_index_entries() {
        let count = 5_000;
        let events: Vec<_> = (1..=count)
            .map(|number| match number % 5 {
                0 => quorum(number, Some(number - 1)),
                1 => plain(number, (number > 5).then(|| number - 5)),
                rest => vote(number, Some(number - rest + 1), "A"),
            })
            .collect();
        let log = log(100, &events);
        assert_eq!((log.len(), log.numbers.len()), (100, 100));
        assert!(log.votes.len() <= 100 && log.joins.len() <= 100 && log.joined_by.len() <= 100);
    }

    #[test]
    fn a_full_log_fits_the_memory_budget() {
        let bytes = size_of::<Entry>() * EVENTS_MAX;
        assert!(bytes <= 80 << 20, "{bytes} bytes, plus a word or two for each id");
    }

    #[test]
    fn time_ranges_include_both_ends() {
        let log = log(3, &[plain(1, None), plain(2, None), plain(4, None), plain(6, None)]);
        let found = |from, to| {
            let found = log.between(Time::from_ms(from), Time::from_ms(to));
            found.map(|(_, event)| event.id.number).collect::<Vec<_>>()
        };
        assert_eq!(found(0, 9), [2, 4, 6]);
        assert_eq!(found(2, 4), [2, 4]);
        assert_eq!(found(5, 5), [0; 0]);
    }

    /// Computes both cones by brute force, iterating to a fixed point.
    fn naive(kept: &[Event], from: u32) -> (Vec<u32>, Vec<u32>) {
        let by_id = |number: u32| kept.iter().find(|event| event.id.number == number);
        let root = |event: &Event| {
            let mut first = event;
            while let Some(cause) = first.cause.and_then(|cause| by_id(cause.number)) {
                first = cause;
            }
            first.id
        };
        let mut edges: Vec<(u32, u32)> = Vec::new();
        for (at, event) in kept.iter().enumerate() {
            edges.extend(event.cause.map(|cause| (cause.number, event.id.number)));
            if let EventKind::QuorumMet { by, .. } = &event.kind {
                for vote in &kept[..at] {
                    if let EventKind::VoteCounted { from, .. } = &vote.kind
                        && by.contains(from)
                        && root(vote) == root(event)
                    {
                        edges.push((vote.id.number, event.id.number));
                    }
                }
            }
        }
        let closure = |edges: &[(u32, u32)]| {
            let mut found = BTreeSet::from([from]);
            let is_next = |found: &BTreeSet<u32>, (near, far): (u32, u32)| {
                found.contains(&near) && !found.contains(&far) && by_id(far).is_some()
            };
            while let Some((_, far)) = edges.iter().copied().find(|edge| is_next(&found, *edge)) {
                found.insert(far);
            }
            found.into_iter().collect::<Vec<_>>()
        };
        let backwards: Vec<_> = edges.iter().map(|(cause, effect)| (*effect, *cause)).collect();
        (closure(&backwards), closure(&edges))
    }

    proptest! {
        #[test]
        fn cones_are_those_of_a_naive_closure(
            table in prop::collection::vec((0_u32..40, 0_u8..4, 0_usize..3), 1..60), from in any::<prop::sample::Index>(),
        ) {
            let events: Vec<_> = (1_u32..).zip(table).map(|(number, (back, kind, who))| {
                let cause = (back > 0 && back < number).then(|| number - back);
                match kind {
                    0 | 1 => plain(number, cause),
                    2 => vote(number, cause, ["A", "B", "C"][who]),
                    _ => quorum(number, cause),
                }
            }).collect();
            let log = log(1_000, &events);
            let id = events[from.index(events.len())].id.number;
            prop_assert_eq!(cones(&log, id), naive(&events, id));
        }

        #[test]
        fn cones_after_eviction_are_those_of_the_remaining_events(
            table in prop::collection::vec(0_u32..12, 1..80), limit in 1_usize..40, from in any::<prop::sample::Index>(),
        ) {
            let events: Vec<_> = (1_u32..).zip(table).map(|(number, back)| {
                plain(number, (back > 0 && back < number).then(|| number - back))
            }).collect();
            let kept = &events[events.len().saturating_sub(limit)..];
            let id = kept[from.index(kept.len())].id.number;
            prop_assert_eq!(cones(&log(limit, &events), id), naive(kept, id));
        }
    }
}
