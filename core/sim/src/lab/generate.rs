//! The schedules of a lab: fixed ones that aim at typical mistakes, and one for each seed.

use alloc::format;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::Key;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Lab, Stage};
use crate::{Action, ClientOperation, CrashEffect, Network, RequestOptions, Schedule, Setting, Step, node_name};

pub(super) const CLIENTS: [&str; 3] = ["alice", "bob", "carol"];
const A: u8 = 0;
const B: u8 = 1;
const C: u8 = 2;

/// A schedule in the making. Times are in milliseconds.
struct Plan {
    lab: Lab,
    schedule: Schedule,
    /// The time from which requests must be served.
    begin: u64,
    writes: u64,
}

impl Plan {
    fn new(lab: Lab, seed: u64) -> Self {
        let setting = Setting { seed, nodes: lab.nodes(), ..Setting::default() };
        Self {
            lab,
            schedule: Schedule { setting, steps: Vec::new() },
            begin: if lab.is_linearizable() { 2_000 } else { 50 },
            writes: 0,
        }
    }

    fn act(&mut self, ms: u64, action: Action) {
        self.schedule.steps.push(Step { at: Time::from_ms(ms), action });
    }

    fn request(&mut self, ms: u64, client: u8, node: u8, operation: ClientOperation) {
        let client = CLIENTS[usize::from(client) % CLIENTS.len()].into();
        self.act(ms, Action::Client { client, node: node_name(node), operation, options: RequestOptions::default() });
    }

    /// Returns a put of a new value. A counter's are small, so that its sums can be checked by eye.
    fn put(&mut self, key: &str, informed: bool) -> ClientOperation {
        self.writes += 1;
        let value = if self.lab == Lab::Counter { 1 + self.writes * 7 % 9 } else { self.writes };
        ClientOperation::Put { key: key_of(key), value: value.to_string(), informed }
    }

    /// Lets a node's own client write `x`.
    fn write(&mut self, ms: u64, node: u8) {
        let put = self.put("x", false);
        self.request(ms, node, node, put);
    }

    fn read(&mut self, ms: u64, node: u8) {
        self.request(ms, node, node, ClientOperation::Get { key: key_of("x") });
    }

    fn isolate(&mut self, ms: u64, node: u8) {
        self.act(ms, Action::Partition { groups: vec![vec![node_name(node)]] });
    }

    fn link(&mut self, ms: u64, (from, to): (u8, u8), cut: bool, latency_ms: u64) {
        let latency = Duration::from_millis(latency_ms);
        self.act(ms, Action::Link { from: node_name(from), to: node_name(to), cut, loss_per_million: 0, latency });
    }

    fn crash(&mut self, ms: u64, node: u8, down_ms: u64) {
        self.act(ms, Action::Crash { node: node_name(node), disk: CrashEffect::Kept });
        self.act(ms + down_ms, Action::Restart { node: node_name(node) });
    }

    fn power_failure(&mut self, ms: u64) {
        (0..self.lab.nodes()).for_each(|node| self.crash(ms, node, 50));
    }

    fn finish(mut self) -> Schedule {
        self.schedule.steps.sort_by_key(|step| step.at);
        self.schedule
    }
}

pub(super) fn key_of(name: &str) -> Key {
    Key::new(name).expect("a lab's keys are valid")
}

/// Returns the schedule of a seed.
pub(super) fn seeded(lab: Lab, stage: Stage, seed: u64) -> Schedule {
    const SPAN_MS: u64 = 1_500;
    let mut rng = Rng::labelled(seed, &format!("{lab:?} with {stage:?}"));
    let mut plan = Plan::new(lab, rng.u64());
    let nodes: Vec<u8> = (0..lab.nodes()).collect();
    let any_node =
        |rng: &mut Rng| nodes.get(usize::try_from(rng.below(lab.nodes().into())).unwrap_or(0)).copied().unwrap_or(A);
    if stage == Stage::UnreliableNetwork || stage > Stage::UnreliableNetwork && rng.chance(500_000) {
        plan.schedule.setting.network = Network {
            loss_per_million: 200_000,
            duplicate_per_million: 100_000,
            tail_per_million: 150_000,
            tail_max: Duration::from_millis(300),
            ..Network::default()
        };
    }
    let mut writes = Vec::new();
    for _ in 0..14 {
        let (ms, client, node) = (plan.begin + rng.below(SPAN_MS), any_node(&mut rng), any_node(&mut rng));
        // Most requests meet on one key.
        let key = lab.keys()[usize::from(rng.chance(200_000)) % lab.keys().len()];
        plan.request(ms, client, node, ClientOperation::Get { key: key_of(key) });
        if rng.chance(700_000) {
            let (ms, node) = (ms + rng.between(20, 120), any_node(&mut rng));
            let put = plan.put(key, rng.chance(600_000));
            plan.request(ms, client, node, put);
            writes.push((ms, node));
        }
    }
    for _ in 0..if stage >= Stage::Partitions { rng.between(1, 3) } else { 0 } {
        let ms = plan.begin + rng.below(SPAN_MS);
        let side = [any_node(&mut rng), any_node(&mut rng)].map(node_name).into();
        plan.act(ms, Action::Partition { groups: vec![side] });
        plan.act(ms + rng.between(100, 900), Action::Heal);
    }
    for (ms, node) in writes.into_iter().filter(|_| stage == Stage::Crashes) {
        // A write is then between its arrival and the end of its syncs.
        let ms = ms + rng.between(5, 60);
        match rng.below(12) {
            0 | 1 => plan.crash(ms, node, rng.between(1, 200)),
            2 => plan.crash(ms, any_node(&mut rng), rng.between(1, 200)),
            3 => plan.power_failure(ms),
            _ => {}
        }
    }
    plan.finish()
}

/// A fixed schedule, and the number of its variants.
type Aim = (fn(&mut Plan, u8), u8);

/// Returns the schedules that a stage runs whatever its seeds.
pub(super) fn fixed(lab: Lab, stage: Stage) -> Vec<Schedule> {
    let aims: &[Aim] = match stage {
        Stage::NoFaults => &[(concurrent_writes, 2)],
        Stage::UnreliableNetwork => &[(a_fast_clock, 2)],
        Stage::Partitions => &[(writes_on_both_sides, 3), (a_read_overtakes_a_write, 4), (a_write_back_is_lost, 4)],
        Stage::Crashes => {
            &[(a_long_outage, 3), (an_early_power_failure, 8), (a_lone_node_restarts, 4), (a_forgetful_voter, 6)]
        }
    };
    let schedule = |aim: fn(&mut Plan, u8), variant: u8| {
        let mut plan = Plan::new(lab, variant.into());
        aim(&mut plan, variant);
        plan.finish()
    };
    aims.iter().flat_map(|(aim, variants)| (0..*variants).map(|variant| schedule(*aim, variant))).collect()
}

fn concurrent_writes(plan: &mut Plan, variant: u8) {
    for (client, node) in (0..).zip([A, B, if variant == 0 { C } else { A }]) {
        let put = plan.put("x", false);
        plan.request(plan.begin, client, node, put);
    }
    for node in [A, B, C] {
        plan.read(plan.begin + 400, node);
    }
}

/// Clocks do not order writes.
fn a_fast_clock(plan: &mut Plan, fast: u8) {
    plan.act(0, Action::Clock { node: node_name(fast), jump_ms: 1_000, drift_ppm: 0 });
    plan.write(plan.begin, fast);
    plan.write(plan.begin + 400, C);
}

/// The majority must serve, and a deposed leader must not.
fn writes_on_both_sides(plan: &mut Plan, alone: u8) {
    let (begin, other) = (plan.begin, (alone + 1) % 3);
    plan.write(begin, alone);
    plan.isolate(begin + 300, alone);
    plan.write(begin + 2_300, other);
    plan.read(begin + 2_700, alone);
    plan.write(begin + 2_800, alone);
    plan.read(begin + 3_400, other);
}

/// A read returns a value that only one node has. The next read, elsewhere, must return it too.
fn a_read_overtakes_a_write(plan: &mut Plan, variant: u8) {
    let (begin, fast_from) = (plan.begin, plan.begin + 520 + 25 * u64::from(variant));
    for peer in [B, C] {
        plan.link(begin, (A, peer), false, 400);
        plan.link(fast_from, (A, peer), false, 0);
    }
    plan.write(begin, A);
    plan.read(fast_from, A);
    plan.isolate(fast_from + 30, A);
    plan.read(fast_from + 40, B);
}

/// The same, but the first reader is cut off between asking and storing.
fn a_write_back_is_lost(plan: &mut Plan, variant: u8) {
    let (begin, fast_from) = (plan.begin, plan.begin + 520 + 25 * u64::from(variant));
    for peer in [B, C] {
        plan.link(begin, (A, peer), false, 400);
        plan.link(fast_from, (A, peer), false, 0);
        plan.link(fast_from + 8, (A, peer), true, 0);
    }
    plan.write(begin, A);
    plan.read(fast_from, A);
    plan.read(fast_from + 40, B);
}

fn a_long_outage(plan: &mut Plan, down: u8) {
    let begin = plan.begin;
    plan.write(begin, down);
    plan.crash(begin + 300, down, 3_400);
    plan.write(begin + 2_300, (down + 1) % 3);
    plan.read(begin + 2_600, (down + 2) % 3);
}

/// An acknowledgement must follow the sync.
fn an_early_power_failure(plan: &mut Plan, variant: u8) {
    plan.write(plan.begin, variant % 3);
    plan.power_failure(plan.begin + 12 + 6 * u64::from(variant));
}

/// A node must not reuse a number that it may have told others.
fn a_lone_node_restarts(plan: &mut Plan, variant: u8) {
    let begin = plan.begin + 25 * u64::from(variant);
    plan.write(begin, A);
    plan.isolate(begin + 250, A);
    plan.crash(begin + 260, A, 10);
    plan.write(begin + 300, A);
}

/// B stands between two candidates that cannot hear each other, and keeps restarting.
fn a_forgetful_voter(plan: &mut Plan, variant: u8) {
    for ends in [(A, C), (C, A)] {
        plan.link(0, ends, true, 0);
    }
    let pitch = 35 + 5 * u64::from(variant);
    for round in 1..=700 / pitch {
        plan.crash(round * pitch, B, 1);
    }
    plan.write(800, A);
    plan.write(950, C);
    plan.read(1_100, A);
    plan.read(1_250, C);
}
