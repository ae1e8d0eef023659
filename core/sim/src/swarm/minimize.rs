//! Shrinks a schedule that violates an invariant until a person can read it. Uses delta debugging (Zeller and
//! Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002, section 3) on its steps, then on its setting
//! and its times. Each change is run, and reverted unless the same invariant is still violated. A caller-supplied
//! predicate decides what counts as a failure.

use alloc::vec::Vec;
use core::ops::ControlFlow;
use core::time::Duration;

use quorate_core::config::{Repair, Replication, Timing};
use quorate_core::time::Time;

use super::related::{Trait, are_related, traits};
use crate::{Action, ClientOperation, CrashEffect, Network, RequestOptions, Schedule, Setting, Step};

/// The schedule length up to which all pairs of steps are tried, not only related ones.
const EVERY_PAIR_MAX: usize = 16;
/// The schedule length up to which pairs are tried at all.
const PAIRS_MAX: usize = 80;
/// The number of other seeds to try for a step that may matter only through its effect on randomness.
const OTHER_SEEDS: u64 = 3;
/// The target gaps between steps, shortest first.
const GAPS: [Duration; 5] = [
    Duration::ZERO,
    Duration::from_millis(10),
    Duration::from_millis(100),
    Duration::from_secs(1),
    Duration::from_secs(10),
];

/// The progress of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Runs so far.
    pub runs: u32,
    /// The maximum number of runs.
    pub(crate) budget_runs: u32,
    /// The length of the shortest schedule so far.
    pub steps: usize,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Minimized {
    /// The shortest schedule that still violates the invariant.
    pub schedule: Schedule,
    /// The number of runs used.
    pub runs: u32,
}

/// Shortens a schedule as far as it still fails. `check` returns the time of the failure, or `None` if there is none.
pub fn minimize_by(
    schedule: &Schedule,
    budget_runs: u32,
    check: &mut dyn FnMut(&Schedule) -> Option<Time>,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Minimized {
    let mut search = Search { best: schedule.clone(), fails_at: Time::ZERO, runs: 0, budget_runs, check, progress };
    if search.check(schedule.clone()) {
        search.run();
    }
    Minimized { schedule: search.best, runs: search.runs }
}

/// The shortest schedule so far, and the remaining budget.
struct Search<'a> {
    best: Schedule,
    /// The time at which the best schedule fails.
    fails_at: Time,
    runs: u32,
    budget_runs: u32,
    check: &'a mut dyn FnMut(&Schedule) -> Option<Time>,
    progress: &'a mut dyn FnMut(Progress) -> ControlFlow<()>,
}

impl Search<'_> {
    /// Repeats all passes until a round changes nothing. Each pass helps the others: a shorter run is cheaper, and with
    /// fewer nodes more steps have no effect.
    fn run(&mut self) {
        loop {
            let before = self.best.clone();
            self.cut_the_end();
            self.drop_groups();
            self.drop_chunks();
            self.drop_pairs();
            self.simplify_setting();
            self.simplify_actions();
            self.shorten_gaps();
            if self.best == before {
                self.try_other_seeds();
            }
            if self.best == before || self.is_spent() {
                return;
            }
        }
    }

    const fn is_spent(&self) -> bool {
        self.runs >= self.budget_runs
    }

    /// Keeps a candidate if it differs from the best schedule and still fails.
    fn keep(&mut self, candidate: Schedule) -> bool {
        candidate != self.best && self.check(candidate)
    }

    fn check(&mut self, candidate: Schedule) -> bool {
        if self.is_spent() {
            return false;
        }
        self.runs += 1;
        let fails_at = (self.check)(&candidate);
        if let Some(at) = fails_at {
            self.best = candidate;
            self.fails_at = at;
        }
        let so_far = Progress { runs: self.runs, budget_runs: self.budget_runs, steps: self.best.steps.len() };
        if (self.progress)(so_far).is_break() {
            self.budget_runs = self.runs;
        }
        fails_at.is_some()
    }

    /// Drops the steps after the failure, which cannot have caused it.
    fn cut_the_end(&mut self) {
        let fails_at = self.fails_at;
        self.keep_steps(|_, step| step.at <= fails_at);
    }

    fn keep_steps(&mut self, is_kept: impl Fn(usize, &Step) -> bool) -> bool {
        let steps = self.best.steps.iter().enumerate();
        let steps: Vec<Step> =
            steps.filter(|(index, step)| is_kept(*index, step)).map(|(_, step)| step.clone()).collect();
        let is_shorter = steps.len() < self.best.steps.len();
        is_shorter && self.keep(Schedule { setting: self.best.setting.clone(), steps })
    }

    /// Drops groups of steps, largest first: all steps of one client, on one key, or of one kind.
    fn drop_groups(&mut self) {
        let mut groups: Vec<(Trait, usize)> = Vec::new();
        for one in self.best.steps.iter().flat_map(|step| traits(&step.action)) {
            match groups.iter_mut().find(|(known, _)| *known == one) {
                Some((_, size)) => *size += 1,
                None => groups.push((one, 1)),
            }
        }
        groups.sort_by_key(|(_, size)| core::cmp::Reverse(*size));
        for (group, _) in groups.into_iter().filter(|(_, size)| *size > 1) {
            self.keep_steps(|_, step| !traits(&step.action).contains(&group));
        }
    }

    /// Drops halves, quarters and so on down to single steps. Later chunks go first, since they have the fewest
    /// consequences.
    fn drop_chunks(&mut self) {
        let mut size = self.best.steps.len().div_ceil(2);
        while size > 0 && !self.is_spent() {
            let mut end = self.best.steps.len();
            while end > 0 {
                let start = end.saturating_sub(size);
                self.keep_steps(|index, _| !(start..end).contains(&index));
                end = start;
            }
            size /= 2;
        }
    }

    /// Drops pairs of steps that can only go together: a crash and its restart, a partition and its heal, a write and
    /// its retry.
    fn drop_pairs(&mut self) {
        let mut first = 0;
        while first < self.best.steps.len() && self.best.steps.len() <= PAIRS_MAX {
            let every = self.best.steps.len() <= EVERY_PAIR_MAX;
            let steps = &self.best.steps;
            let partners: Vec<usize> = (first + 1..steps.len())
                .filter(|second| every || are_related(&steps[first].action, &steps[*second].action))
                .collect();
            let is_gone = partners.into_iter().any(|second| self.keep_steps(|i, _| i != first && i != second));
            // After a removal, the next step has moved to this index.
            if !is_gone {
                first += 1;
            }
        }
    }

    /// Simplifies the setting where the failure allows: a reliable network, few nodes, correct clocks.
    fn simplify_setting(&mut self) {
        for simplify in SIMPLER {
            let mut candidate = self.best.clone();
            simplify(&mut candidate.setting);
            self.keep(candidate);
        }
        for nodes in 1..self.best.setting.nodes {
            let setting = Setting { nodes, ..self.best.setting.clone() };
            if self.keep(Schedule { setting, steps: self.best.steps.clone() }) {
                return;
            }
        }
    }

    fn simplify_actions(&mut self) {
        for index in 0..self.best.steps.len() {
            let mut candidate = self.best.clone();
            simplify(&mut candidate.steps[index].action);
            self.keep(candidate);
        }
    }

    /// Moves later steps earlier: first all gaps at once, then each individually.
    fn shorten_gaps(&mut self) {
        for gap_max in GAPS {
            let candidate = with_gaps(&self.best, |_, gap| gap.min(gap_max));
            if self.keep(candidate) {
                break;
            }
        }
        for chosen in 0..self.best.steps.len() {
            for gap_max in GAPS {
                let candidate =
                    with_gaps(&self.best, |index, gap| if index == chosen { gap.min(gap_max) } else { gap });
                if candidate == self.best || self.keep(candidate) {
                    break;
                }
            }
        }
    }

    /// Tries to drop each step under other seeds. A step may matter only because its messages shift the network's
    /// random draws.
    fn try_other_seeds(&mut self) {
        for index in (0..self.best.steps.len()).rev() {
            for other in 1..=OTHER_SEEDS {
                let mut candidate = self.best.clone();
                candidate.setting.seed = candidate.setting.seed.wrapping_add(other);
                candidate.steps.remove(index);
                if self.keep(candidate) {
                    break;
                }
            }
        }
    }
}

/// Simplifications of a setting. One that changes nothing costs no run.
const SIMPLER: [fn(&mut Setting); 17] = [
    |setting| setting.network = Network::default(),
    |setting| setting.network.loss_per_million = 0,
    |setting| setting.network.duplicate_per_million = 0,
    |setting| setting.network.tail_per_million = 0,
    |setting| setting.network.link_messages_max = Network::default().link_messages_max,
    |setting| {
        let Network { latency_min, latency_max, .. } = Network::default();
        setting.network = Network { latency_min, latency_max, ..setting.network };
    },
    |setting| setting.sync_max = Setting::default().sync_max,
    |setting| setting.timing = Timing::default(),
    |setting| setting.repair = Repair::default(),
    |setting| setting.replication = Replication::default(),
    |setting| setting.placement = Setting::default().placement,
    |setting| setting.environment.raft_settings = false,
    |setting| setting.environment.raft_timeouts = false,
    |setting| setting.environment.slow_reads = false,
    |setting| setting.environment.key_discovery = false,
    |setting| setting.environment.registry = false,
    |setting| setting.trace = true,
];

/// Replaces an action with a simpler one that may fail as well.
fn simplify(action: &mut Action) {
    match action {
        Action::Crash { disk, .. } => *disk = CrashEffect::Kept,
        Action::Client { operation, options, .. } => {
            *options = RequestOptions::default();
            match operation {
                ClientOperation::Put { informed, .. } | ClientOperation::Delete { informed, .. } => *informed = false,
                ClientOperation::Get { .. } | ClientOperation::Change { .. } => {}
            }
        }
        Action::Link { cut: true, loss_per_million, latency, .. } => {
            (*loss_per_million, *latency) = (0, Duration::ZERO);
        }
        _ => {}
    }
}

/// Returns the schedule with new gaps between its steps. The first gap is the one before the first step.
fn with_gaps(schedule: &Schedule, gap: impl Fn(usize, Duration) -> Duration) -> Schedule {
    let (mut before, mut now) = (Time::ZERO, Time::ZERO);
    let mut changed = schedule.clone();
    for (index, step) in changed.steps.iter_mut().enumerate() {
        now = now + gap(index, step.at.since(before));
        before = step.at;
        step.at = now;
    }
    changed
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::format;
    use alloc::string::String;
    use alloc::vec;

    use quorate_core::rng::Rng;

    use super::*;
    use crate::fixtures::{key, name};

    fn get(number: u64) -> Action {
        Action::Client {
            client: String::from("alice"),
            node: name("A"),
            operation: ClientOperation::Get { key: key(&format!("key {number}")) },
            options: RequestOptions::default(),
        }
    }

    fn crash(text: &str) -> Action {
        Action::Crash { node: name(text), disk: CrashEffect::Kept }
    }

    fn restart(text: &str) -> Action {
        Action::Restart { node: name(text) }
    }

    /// Returns a schedule with one step per second, starting at 1 s.
    fn schedule(actions: Vec<Action>) -> Schedule {
        let steps = (1..).zip(actions).map(|(second, action)| Step { at: Time::from_ms(second * 1_000), action });
        Schedule { setting: Setting::default(), steps: steps.collect() }
    }

    fn actions(schedule: &Schedule) -> Vec<Action> {
        schedule.steps.iter().map(|step| step.action.clone()).collect()
    }

    /// Returns a predicate that fails at the last of these actions, once all have occurred in this order.
    fn once_done(wanted: &[Action]) -> impl FnMut(&Schedule) -> Option<Time> {
        move |schedule| {
            let mut left = wanted.iter();
            let mut next = left.next()?;
            for step in &schedule.steps {
                if step.action == *next {
                    match left.next() {
                        Some(another) => next = another,
                        None => return Some(step.at),
                    }
                }
            }
            None
        }
    }

    fn minimized(schedule: &Schedule, mut check: impl FnMut(&Schedule) -> Option<Time>) -> Minimized {
        minimize_by(schedule, 10_000, &mut check, &mut |_| ControlFlow::Continue(()))
    }

    #[test]
    fn only_the_relevant_steps_remain_in_order() {
        let mut rng = Rng::labelled(1, "minimize");
        for wanted in 1..=8 {
            let all: Vec<Action> = (0..1_000).map(get).collect();
            let chosen: BTreeSet<u64> = (0..wanted).map(|_| rng.below(1_000)).collect();
            let chosen: Vec<Action> = chosen.into_iter().map(get).collect();
            let found = minimized(&schedule(all), once_done(&chosen));
            assert_eq!(actions(&found.schedule), chosen);
            assert!(found.runs < 500, "{} runs for {wanted} steps", found.runs);
        }
    }

    #[test]
    fn interdependent_steps_are_dropped_in_pairs() {
        // A crash without its restart, or a restart without its crash, masks the failure.
        let balanced = |schedule: &Schedule| {
            let count = |wanted: &Action| schedule.steps.iter().filter(|step| step.action == *wanted).count();
            let is_balanced = ["B", "C"].iter().all(|name| count(&crash(name)) == count(&restart(name)));
            schedule.steps.iter().find(|step| is_balanced && step.action == get(7)).map(|step| step.at)
        };
        let all = vec![crash("B"), get(1), crash("C"), get(7), restart("B"), get(2), restart("C"), get(3)];
        // The steps after the failure are cut first. If they are needed, only dropping pairs helps.
        assert_eq!(actions(&minimized(&schedule(all), balanced).schedule), [get(7)]);
    }

    #[test]
    fn gaps_shrink_as_far_as_the_failure_persists() {
        let apart = |schedule: &Schedule| match &schedule.steps[..] {
            [.., first, last] if last.at.since(first.at) >= Duration::from_millis(700) => Some(last.at),
            _ => None,
        };
        let mut slow = schedule(vec![get(1), get(2)]);
        slow.steps[1].at = Time::from_ms(600_000);
        let found = minimized(&slow, apart).schedule;
        assert_eq!(found.steps.iter().map(|step| step.at.as_ms()).collect::<Vec<_>>(), [0, 1_000]);
    }

    #[test]
    fn the_setting_is_simplified_as_far_as_possible() {
        let network = Network { loss_per_million: 5_000, latency_max: Duration::from_secs(1), ..Network::default() };
        let sync_max = Duration::from_millis(300);
        let noisy = Setting { seed: 9, nodes: 7, network, sync_max, ..Setting::default() };
        let wild = Schedule { setting: noisy, ..schedule(vec![get(1)]) };
        let needs_loss = |schedule: &Schedule| {
            let setting = &schedule.setting;
            (setting.network.loss_per_million > 0 && setting.nodes >= 3).then_some(Time::from_ms(5_000))
        };
        let found = minimized(&wild, needs_loss).schedule;
        assert_eq!((found.setting.nodes, found.setting.sync_max), (3, Setting::default().sync_max));
        assert!(found.steps.is_empty() && found.setting.network.loss_per_million == 5_000);
    }

    #[test]
    fn a_step_that_only_shifts_randomness_is_dropped_with_another_seed() {
        let lucky = |schedule: &Schedule| {
            let is_lucky = schedule.setting.seed == 3 || schedule.steps.len() >= 2;
            schedule.steps.iter().find(|step| is_lucky && step.action == get(7)).map(|step| step.at)
        };
        let mut all = schedule(vec![get(1), get(7)]);
        all.setting.seed = 1;
        let found = minimized(&all, lucky).schedule;
        assert_eq!((found.setting.seed, actions(&found)), (3, vec![get(7)]));
    }

    #[test]
    fn the_search_respects_its_budget_and_leaves_a_passing_schedule_unchanged() {
        let all = schedule((0..100).map(get).collect());
        for budget_runs in [0, 1, 7] {
            let mut judged = 0;
            let mut check = |schedule: &Schedule| {
                judged += 1;
                schedule.steps.last().map(|step| step.at)
            };
            let found = minimize_by(&all, budget_runs, &mut check, &mut |_| ControlFlow::Continue(()));
            assert_eq!((found.runs, judged), (budget_runs, budget_runs));
        }
        assert_eq!(minimized(&all, |_| None), Minimized { schedule: all, runs: 1 });
    }

    #[test]
    fn a_cancelled_search_returns_the_shortest_schedule_so_far() {
        let all = schedule((0..100).map(get).collect());
        let mut check =
            |schedule: &Schedule| schedule.steps.iter().find(|step| step.action == get(7)).map(|step| step.at);
        let mut until_short = |so_far: Progress| match so_far.steps {
            ..=10 => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        };
        let found = minimize_by(&all, 10_000, &mut check, &mut until_short).schedule;
        assert!((2..=10).contains(&found.steps.len()) && check(&found).is_some(), "{:?}", actions(&found));
    }

    #[test]
    fn the_result_always_fails_for_any_predicate() {
        for seed in 0..200 {
            let mut rng = Rng::labelled(seed, "judges");
            let all: Vec<Action> = (0..rng.between(1, 60)).map(|_| get(rng.below(8))).collect();
            let (weight, modulus) = (rng.between(1, 9), rng.between(1, 5));
            // A predicate without structure: steps mask each other.
            let mut check = |schedule: &Schedule| {
                let sum: u64 = schedule.steps.iter().map(|step| u64::from(step.action == get(3)) + weight).sum();
                sum.is_multiple_of(modulus).then(|| schedule.steps.last().map_or(Time::ZERO, |step| step.at))
            };
            let all = schedule(all);
            if check(&all).is_some() {
                let found = minimize_by(&all, 2_000, &mut check, &mut |_| ControlFlow::Continue(())).schedule;
                assert!(check(&found).is_some(), "seed {seed}");
                assert!(found.steps.is_sorted_by_key(|step| step.at), "seed {seed}");
            }
        }
    }
}
