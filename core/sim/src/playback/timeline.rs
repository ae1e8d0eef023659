//! A run that can be rewound: its schedule, the simulation at the current time, and snapshots at other times. Seeking
//! reproduces the exact state, because it replays from a snapshot. It reads no clock and never drops an action: future
//! actions are applied again when their time comes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quorate_core::event::Event;
use quorate_core::time::Time;
use quorate_core::view::LinkView;

use super::archive::Archive;
use crate::{Action, Schedule, Setting, Step, World};

/// The maximum total weight of all snapshots, roughly in kilobytes.
const WEIGHT_MAX: usize = 25_000;
/// The maximum total weight for a run that is not displayed.
const HIDDEN_WEIGHT_MAX: usize = 4_000;
/// The measured weights of a snapshot: the base, each node, and every five writes that the checker tracks.
const WEIGHT_MIN: usize = 25;
const WEIGHT_OF_NODE: usize = 40;
const WEIGHT_OF_FIVE_WRITES: usize = 4;
/// Snapshots share the records of recent requests, unless a workload replaces them all between two snapshots.
const WEIGHT_OF_WORKLOAD: usize = 200;
/// The number of snapshots that are kept regardless of their weight.
const SNAPSHOTS_MIN: usize = 8;
/// The minimum distance between two snapshots, in simulation steps. Replaying it takes a browser about ten
/// milliseconds, regardless of the client load.
const SNAPSHOT_GAP_MIN: u64 = 400;
/// Snapshots are denser near the displayed time. Every distance from it is padded by the run's length divided by this.
const NEAR: u64 = 16;

/// The maximum number of events waiting to be taken. Older ones are counted and dropped.
const FRESH_MAX: usize = 4_096;
/// The number of pending events at which they are moved to the archive at the latest.
const ARCHIVED_AT: usize = 1_024;

/// The maximum number of link faults that are remembered.
const OUTAGES_MAX: usize = 2_000;

/// A snapshot of the simulation, with the numbers of actions and events before it.
#[derive(Clone, Debug)]
struct Snapshot {
    world: Arc<World>,
    done: usize,
    happened: usize,
    weight: usize,
}

impl Snapshot {
    /// Returns its position in the run: the number of steps before it. Replay time is proportional to the distance.
    fn place(&self) -> u64 {
        self.world.tally().things
    }
}

fn weight_of(world: &World) -> usize {
    let nodes = WEIGHT_OF_NODE * world.cluster.hosts().count();
    let writes = WEIGHT_OF_FIVE_WRITES * world.remembered_writes() / 5;
    let requests = if world.workload().is_some() { WEIGHT_OF_WORKLOAD } else { 0 };
    WEIGHT_MIN + nodes + writes + requests
}

/// A run, and the current time in it.
#[derive(Clone, Debug)]
pub(crate) struct Timeline {
    schedule: Schedule,
    /// The number of actions applied so far.
    done: usize,
    /// The number of events before the current time.
    happened: usize,
    /// The events of the whole run.
    archive: Archive,
    /// The newest events that have not been taken; the number of older, dropped ones follows.
    fresh: Vec<Event>,
    fresh_skipped: usize,
    /// The link faults caused by the first `outages_upto` actions, each with the time at which it was healed.
    outages: Vec<(LinkView, Option<Time>)>,
    outages_upto: usize,
    world: World,
    /// The snapshots, in chronological order. The first is of the initial state.
    snapshots: Vec<Snapshot>,
    /// The latest time reached.
    end: Time,
}

impl Timeline {
    /// Creates a timeline at the start of a schedule, which counts as already explored up to `end`.
    pub(crate) fn new(schedule: Schedule, end: Time) -> Self {
        let world = World::lasting(&schedule.setting);
        let snapshots =
            [Snapshot { weight: weight_of(&world), world: Arc::new(world.clone()), done: 0, happened: 0 }].into();
        let last = schedule.steps.last().map_or(Time::ZERO, |step| step.at);
        let (archive, end) = (Archive::default(), end.max(last));
        Self {
            schedule,
            done: 0,
            happened: 0,
            archive,
            fresh: Vec::new(),
            fresh_skipped: 0,
            outages: Vec::new(),
            outages_upto: 0,
            world,
            snapshots,
            end,
        }
    }

    /// Creates a timeline with an empty schedule.
    pub(crate) fn of(setting: &Setting) -> Self {
        Self::new(Schedule { setting: setting.clone(), steps: Vec::new() }, Time::ZERO)
    }

    pub(crate) const fn world(&self) -> &World {
        &self.world
    }

    pub(crate) const fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    pub(crate) const fn now(&self) -> Time {
        self.world.now()
    }

    pub(crate) const fn end(&self) -> Time {
        self.end
    }

    /// Returns true if the current time is before the latest time reached.
    pub(super) fn is_in_the_past(&self) -> bool {
        self.now() < self.end
    }

    /// Returns a copy of the run up to the current time, without its future.
    pub(super) fn branch(&self) -> Self {
        let mut branch = self.clone();
        branch.schedule.steps.truncate(self.done);
        branch.archive.truncate(self.happened);
        branch.outages = self.outages_at(self.now());
        branch.outages_upto = self.done;
        branch.end = self.now();
        let now = self.now();
        branch.snapshots.retain(|snapshot| snapshot.world.now() <= now);
        branch
    }

    /// Returns the steps that have been applied.
    pub(super) fn applied(&self) -> &[Step] {
        &self.schedule.steps[..self.done]
    }

    /// Keeps only the first `steps` actions, ends the run at `end`, and restores a snapshot from before that.
    pub(super) fn truncate(&mut self, steps: usize, end: Time) {
        self.schedule.steps.truncate(steps);
        let earlier = self.snapshots.partition_point(|snapshot| snapshot.world.now() < end);
        self.snapshots.truncate(earlier.max(1));
        self.restore_snapshot_before(end);
        self.archive.truncate(self.happened);
        self.outages = if self.done == 0 { Vec::new() } else { self.outages_at(self.now()) };
        (self.outages_upto, self.end) = (self.done, end);
    }

    /// Returns the events since the last call without archiving them. The run cannot be rewound afterwards.
    pub(super) fn take_unarchived_events(&mut self) -> Vec<Event> {
        self.fresh.drain(..).chain(self.world.take_events()).collect()
    }

    /// Applies an action now. The timeline must not be in the past.
    pub(crate) fn act(&mut self, action: Action) {
        // Run all events of this instant first, so that the time alone determines the action's position in a replay.
        self.world.run_until(self.world.now());
        self.world.apply(&action);
        self.schedule.steps.push(Step { at: self.world.now(), action });
        self.done = self.schedule.steps.len();
        self.note_outages();
    }

    /// Returns the time of the next event or action.
    pub(crate) fn next_at(&self) -> Option<Time> {
        let action = self.schedule.steps.get(self.done).map(|step| step.at);
        [self.world.next_at(), action].into_iter().flatten().min()
    }

    /// Runs the next event or action. Returns false if there is none.
    pub(crate) fn step(&mut self) -> bool {
        let next = self.world.next_at();
        let action = self.schedule.steps.get(self.done).filter(|step| next.is_none_or(|next| step.at < next));
        let happened = if let Some(step) = action {
            self.world.run_until(step.at);
            self.world.apply(&step.action);
            self.done += 1;
            self.note_outages();
            true
        } else {
            self.world.step().is_some()
        };
        self.end = self.end.max(self.world.now());
        if self.world.events_waiting() >= ARCHIVED_AT {
            self.archive_events();
        }
        happened
    }

    /// Advances the clock to `goal`. No event or action may be due before it.
    pub(super) fn pass_to(&mut self, goal: Time) {
        self.world.run_until(goal);
        self.end = self.end.max(goal);
    }

    /// Returns the newest events since the last call, and the number of older ones that were dropped.
    pub(crate) fn take_events(&mut self) -> (Vec<Event>, usize) {
        self.archive_events();
        (core::mem::take(&mut self.fresh), core::mem::take(&mut self.fresh_skipped))
    }

    /// Moves the simulation's events to the archive. Snapshots are taken here, when no events are pending.
    fn archive_events(&mut self) {
        let events = self.world.take_events();
        // After a rewind the same events occur again.
        let known = self.archive.len().saturating_sub(self.happened);
        events.iter().skip(known).for_each(|event| self.archive.add(event.clone()));
        self.happened += events.len();
        self.fresh.extend(events);
        let excess = self.fresh.len().saturating_sub(FRESH_MAX);
        self.fresh.drain(..excess);
        self.fresh_skipped += excess;
        self.take_snapshot();
    }

    /// Takes a snapshot, unless another one is close by in either direction.
    fn take_snapshot(&mut self) {
        let place = self.world.tally().things;
        let index = self.snapshots.partition_point(|snapshot| snapshot.place() <= place);
        let neighbours = self.snapshots[index.saturating_sub(1)..].iter().take(2);
        if neighbours.map(|snapshot| snapshot.place().abs_diff(place)).min() < Some(SNAPSHOT_GAP_MIN) {
            return;
        }
        let weight = weight_of(&self.world);
        let (world, done, happened) = (Arc::new(self.world.clone()), self.done, self.happened);
        self.snapshots.insert(index, Snapshot { world, done, happened, weight });
        self.lighten(WEIGHT_MAX);
    }

    /// Thins out the snapshots of a run that is no longer displayed. The remaining few suffice to show it again.
    pub(crate) fn rest(&mut self) {
        self.lighten(HIDDEN_WEIGHT_MAX);
    }

    fn lighten(&mut self, most: usize) {
        let weight = |snapshots: &[Snapshot]| snapshots.iter().map(|snapshot| snapshot.weight).sum::<usize>();
        while weight(&self.snapshots) > most && self.snapshots.len() > SNAPSHOTS_MIN {
            self.evict_snapshot();
        }
    }

    /// Evicts the least useful snapshot: the one whose gap would be smallest relative to its distance from the current
    /// time.
    fn evict_snapshot(&mut self) {
        let now = self.world.tally().things;
        let whole = self.snapshots.last().map_or(now, |last| last.place().max(now));
        let at = |index: usize| self.snapshots[index].place();
        let harm =
            |index: &usize| (at(index + 1) - at(index - 1)) * 1_000 / (at(*index).abs_diff(now) + whole / NEAR + 1);
        if let Some(index) = (1..self.snapshots.len() - 1).min_by_key(harm) {
            self.snapshots.remove(index);
        }
    }

    /// Records the links that the last action broke or healed, unless this is a replay.
    fn note_outages(&mut self) {
        if self.done <= self.outages_upto {
            return;
        }
        self.outages_upto = self.done;
        let mut broken = self.world.cluster.broken_links();
        let now = self.world.now();
        for (link, until) in self.outages.iter_mut().filter(|(_, until)| until.is_none()) {
            match broken.iter().position(|other| other == link) {
                Some(index) => _ = broken.remove(index),
                None => *until = Some(now),
            }
        }
        self.outages.extend(broken.into_iter().map(|link| (link, None)));
        let excess = self.outages.len().saturating_sub(OUTAGES_MAX);
        self.outages.drain(..excess);
    }

    fn outages_at(&self, moment: Time) -> Vec<(LinkView, Option<Time>)> {
        let begun = self.outages.iter().filter(|(link, _)| link.since <= moment);
        begun.map(|(link, until)| (link.clone(), until.filter(|until| *until <= moment))).collect()
    }

    /// Returns the past link faults that have been healed by the current time.
    pub(super) fn past_outages(&self) -> Vec<(LinkView, Time)> {
        self.outages_at(self.now()).into_iter().filter_map(|(link, until)| Some((link, until?))).collect()
    }

    /// Returns the number of events before the current time.
    pub(crate) const fn happened(&self) -> usize {
        self.happened
    }

    /// Returns the events up to the current time, starting at the time of the one before number `start`. Also returns
    /// the number that are missing because the run is too long.
    pub(super) fn events_since(&self, start: usize) -> (Vec<Event>, usize) {
        (self.archive.since(start, self.happened), self.archive.first().saturating_sub(start))
    }

    /// Returns true if `moment` is reached faster from a snapshot than by running on from here.
    pub(super) fn is_faster_from_snapshot(&self, moment: Time) -> bool {
        let snapshot = self.snapshot_before(moment).map_or(0, Snapshot::place);
        moment < self.now() || snapshot >= self.world.tally().things + SNAPSHOT_GAP_MIN
    }

    /// Restores the latest snapshot at or before `moment`.
    pub(super) fn restore_snapshot_before(&mut self, moment: Time) {
        if let Some(snapshot) = self.snapshot_before(moment).cloned() {
            (self.done, self.happened) = (snapshot.done, snapshot.happened);
            (self.fresh, self.fresh_skipped) = (Vec::new(), 0);
            self.world = World::clone(&snapshot.world);
        }
    }

    fn snapshot_before(&self, moment: Time) -> Option<&Snapshot> {
        self.snapshots.iter().rfind(|snapshot| snapshot.world.now() <= moment).or_else(|| self.snapshots.first())
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::id::NodeId;

    use super::*;
    use crate::{CrashEffect, Workload};

    fn run(timeline: &mut Timeline, goal: Time) {
        while timeline.next_at().is_some_and(|at| at <= goal) {
            timeline.step();
        }
        timeline.pass_to(goal);
        drop(timeline.take_events());
    }

    fn crash(name: &str) -> Action {
        Action::Crash { node: NodeId::new(name).expect("a name"), disk: CrashEffect::Kept }
    }

    /// Returns a run with two actions, and its hashes at various times.
    fn example() -> (Timeline, Vec<(Time, u64)>) {
        let mut timeline = Timeline::of(&Setting { nodes: 3, ..Setting::default() });
        let mut seen = Vec::new();
        for ms in (0..60_u64).map(|index| 100 + index * 137) {
            run(&mut timeline, Time::from_ms(ms));
            match ms {
                1_333 => timeline.act(crash("B")),
                3_936 => timeline.act(Action::Restart { node: NodeId::new("B").expect("a name") }),
                _ => {}
            }
            seen.push((timeline.now(), timeline.world().hash()));
        }
        (timeline, seen)
    }

    #[test]
    fn seeking_reproduces_every_state() {
        let (mut timeline, seen) = example();
        assert_eq!(timeline.schedule().steps.len(), 2);
        for (at, hash) in seen.iter().rev().step_by(7).chain(seen.iter().step_by(11)) {
            timeline.restore_snapshot_before(*at);
            run(&mut timeline, *at);
            assert_eq!((timeline.now(), timeline.world().hash()), (*at, *hash));
        }
        assert!(timeline.is_in_the_past());
    }

    #[test]
    fn a_long_forward_seek_uses_an_existing_snapshot() {
        let mut timeline = Timeline::of(&Setting { nodes: 3, ..Setting::default() });
        let far = Time::from_ms(40_000);
        (1..=40).for_each(|second| run(&mut timeline, Time::from_ms(second * 1_000)));
        let (hash, place) = (timeline.world().hash(), timeline.world().tally().things);
        timeline.restore_snapshot_before(Time::from_ms(3_000));
        assert!(!timeline.is_faster_from_snapshot(Time::from_ms(3_900)), "a short distance is replayed");
        assert!(timeline.is_faster_from_snapshot(far) && timeline.is_faster_from_snapshot(Time::ZERO));
        timeline.restore_snapshot_before(far);
        let left = place - timeline.world().tally().things;
        assert!(timeline.now() <= far && left <= 2 * SNAPSHOT_GAP_MIN, "{left}");
        run(&mut timeline, far);
        assert_eq!(timeline.world().hash(), hash);
    }

    #[test]
    fn a_replayed_schedule_gives_the_same_run() {
        let (timeline, seen) = example();
        let (at, hash) = *seen.last().expect("many");
        let mut again = Timeline::new(timeline.schedule().clone(), at);
        run(&mut again, at);
        assert_eq!(again.world().hash(), hash);
    }

    #[test]
    fn a_branch_shares_the_past_and_not_the_future() {
        let (mut timeline, seen) = example();
        let (at, hash) = seen[30];
        timeline.restore_snapshot_before(at);
        run(&mut timeline, at);
        let mut branch = timeline.branch();
        assert_eq!((branch.world().hash(), branch.schedule().steps.len(), branch.end()), (hash, 2, at));
        branch.act(crash("A"));
        let (end, last) = *seen.last().expect("many");
        run(&mut branch, end);
        assert_ne!(branch.world().hash(), last);
        run(&mut timeline, end);
        assert_eq!(timeline.world().hash(), last);
    }

    #[test]
    fn snapshots_are_bounded_under_load_and_dense_near_the_displayed_time() {
        let mut timeline = Timeline::of(&Setting { nodes: 5, ..Setting::default() });
        timeline.act(Action::Clients { workload: Some(Workload::default()) });
        (0..100).for_each(|half| run(&mut timeline, Time::from_ms(half * 500)));
        let longest_ways = |timeline: &Timeline| {
            let places: Vec<u64> = timeline.snapshots.iter().map(Snapshot::place).collect();
            let longest = |places: &[u64]| places.windows(2).map(|pair| pair[1] - pair[0]).max().expect("several");
            let (early, late) = places.split_at(places.len() / 2);
            (longest(early), longest(late), places[places.len() - 1])
        };
        let weight: usize = timeline.snapshots.iter().map(|snapshot| snapshot.weight).sum();
        assert!((WEIGHT_MAX / 10 * 9..=WEIGHT_MAX).contains(&weight), "{weight}");
        let (early, late, whole) = longest_ways(&timeline);
        assert!(late < early && early < whole / 10, "{early} and {late} of {whole}");
        timeline.restore_snapshot_before(Time::from_ms(3_000));
        (6..12).for_each(|half| run(&mut timeline, Time::from_ms(half * 500)));
        let near = timeline.snapshot_before(timeline.now()).expect("the first one").place();
        assert!(timeline.world.tally().things - near < early, "snapshots are taken near the displayed time");
    }
}
