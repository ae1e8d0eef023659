//! The workload of programs: bursts in which programs, transactions and renewals contend for the same keys.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{Draw, SETTLING};
use crate::{Action, ProgramCommand, Step, StrongOperation};

/// The range of the number of bursts that are added to a run.
const BURSTS: (u64, u64) = (4, 12);
/// The maximum time by which a burst precedes the step that it is aimed at, in milliseconds.
const LEAD_MS: u64 = 100;

/// Returns a program of one command, without watched keys.
pub(super) fn run(command: ProgramCommand) -> StrongOperation {
    StrongOperation::Run { commands: [command].into(), watches: false }
}

pub(super) fn increment(key: &str) -> StrongOperation {
    run(ProgramCommand::Add { key: key.into(), amount: 1 })
}

impl Draw {
    /// Adds bursts on these keys to a finished schedule. Most begin just before a fault or a change of the layout.
    pub(super) fn run_programs(&mut self, keys: &[&str]) {
        let mut rng = Rng::labelled(self.setting.seed, "programs");
        let steps = || self.steps.iter().filter(|step| step.at > Time::ZERO + SETTLING / 2);
        let is_fault = |step: &&Step| !matches!(step.action, Action::Strong { .. } | Action::Client { .. });
        let all: Vec<Time> = steps().map(|step| step.at).collect();
        let faults: Vec<Time> = steps().filter(is_fault).map(|step| step.at).collect();
        let mut begins = Vec::new();
        for _ in 0..rng.between(BURSTS.0, BURSTS.1) {
            let among = if faults.is_empty() || rng.chance(300_000) { &all } else { &faults };
            let Some(&aim) = rng.pick(among) else { return };
            // Bursts that pile up would overload the cluster.
            if begins.iter().all(|other: &Time| other.as_ms().abs_diff(aim.as_ms()) > 1_000) {
                begins.push(aim);
                self.burst(Time::from_ms(aim.as_ms() - rng.below(LEAD_MS)), keys, &mut rng);
            }
        }
    }

    /// Draws one burst of requests for two of these keys.
    pub(super) fn burst(&mut self, at: Time, keys: &[&str], rng: &mut Rng) {
        let [key, other] = [(); 2].map(|()| String::from(*rng.pick(keys).expect("the list is not empty")));
        let mut burst = Burst { nodes: &self.nodes, steps: &mut self.steps, rng, at, key, other };
        match burst.rng.below(10) {
            0 => burst.hot_key(),
            1..4 => burst.mixed(),
            4..6 => burst.short_lease(),
            6..8 => burst.watch_present(),
            _ => burst.watch_absent(),
        }
    }
}

/// A burst under construction.
struct Burst<'a> {
    nodes: &'a [NodeId],
    steps: &'a mut Vec<Step>,
    rng: &'a mut Rng,
    /// The time of the next request.
    at: Time,
    /// The contended key.
    key: String,
    other: String,
}

impl Burst<'_> {
    /// Sends a request to a random node, and waits up to `pause_us`.
    fn send(&mut self, operation: StrongOperation, pause_us: u64) {
        let tries = self.rng.below(2) * 2;
        let mut node = || self.rng.pick(self.nodes).expect("a cluster has nodes").clone();
        let (retry, client) = ((0..tries).map(|_| node()).collect(), format!("user of {}", self.key));
        self.steps.push(Step { at: self.at, action: Action::Strong { client, node: node(), operation, retry } });
        self.at = self.at + Duration::from_micros(self.rng.below(pause_us));
    }

    /// Sends a request, and waits until it has probably completed.
    fn send_and_wait(&mut self, operation: StrongOperation) {
        self.send(operation, 1);
        self.at = self.at + Duration::from_millis(self.rng.between(60, 150));
    }

    /// Returns the operation as a program or as a transaction.
    fn either(&mut self, command: ProgramCommand, transaction: StrongOperation) -> StrongOperation {
        if self.rng.chance(500_000) { run(command) } else { transaction }
    }

    fn ttl_ms(&mut self) -> u32 {
        super::small(if self.rng.chance(500_000) { self.rng.between(20, 200) } else { self.rng.between(200, 3_000) })
    }

    fn acquire(&mut self, ttl_ms: u32) -> StrongOperation {
        let transaction = StrongOperation::Acquire { key: self.key.clone(), ttl_ms: ttl_ms.into() };
        self.either(ProgramCommand::Acquire { key: self.key.clone(), ttl_ms }, transaction)
    }

    fn renew(&mut self) -> StrongOperation {
        let ttl_ms = self.ttl_ms();
        let transaction = StrongOperation::Renew { keys: [self.key.clone()].into(), ttl_ms: ttl_ms.into() };
        self.either(ProgramCommand::Renew { key: self.key.clone(), ttl_ms }, transaction)
    }

    fn delete(&mut self) -> StrongOperation {
        self.either(ProgramCommand::Delete { key: self.key.clone() }, StrongOperation::Delete { key: self.key.clone() })
    }

    fn put(&self, ttl_ms: Option<u64>) -> StrongOperation {
        StrongOperation::Put { key: self.key.clone(), value: format!("{}", self.at.as_ms()), informed: false, ttl_ms }
    }

    fn read(&self) -> StrongOperation {
        StrongOperation::Read { keys: [self.key.clone(), self.other.clone()].into() }
    }

    /// Returns a program that increments the other key unless a watched one has changed.
    fn guarded(&self) -> StrongOperation {
        let commands = [ProgramCommand::Add { key: self.other.clone(), amount: 1 }].into();
        StrongOperation::Run { commands, watches: true }
    }

    fn any_operation(&mut self) -> StrongOperation {
        let (key, other) = (self.key.clone(), self.other.clone());
        match self.rng.below(12) {
            0..2 => increment(&key),
            2..4 => {
                let commands = [(key, -3), (other, 3)].map(|(key, amount)| ProgramCommand::Add { key, amount });
                StrongOperation::Run { commands: commands.into(), watches: false }
            }
            4 => StrongOperation::Transfer { from: other, to: key, amount: 2 },
            5 => run(ProgramCommand::Append { key, number: self.at.as_ms() }),
            6 => {
                let ttl_ms = self.ttl_ms();
                self.acquire(ttl_ms)
            }
            7 => self.renew(),
            8 => self.delete(),
            9 => self.put(None),
            10 => self.read(),
            _ => self.guarded(),
        }
    }

    /// More increments than could be applied one by one before they time out, among ordinary writes.
    fn hot_key(&mut self) {
        for _ in 0..self.rng.between(20, 120) {
            let operation = if self.rng.chance(100_000) { self.put(None) } else { increment(&self.key) };
            self.send(operation, 2_000);
        }
    }

    fn mixed(&mut self) {
        for _ in 0..self.rng.between(4, 14) {
            let operation = self.any_operation();
            self.send(operation, 15_000);
        }
    }

    /// Increments keep the TTL of a key that is renewed, or expires, while they are evaluated.
    fn short_lease(&mut self) {
        let ttl_ms = self.rng.between(50, 200);
        self.send(self.put(Some(ttl_ms)), 20_000);
        for _ in 0..self.rng.between(6, 14) {
            let operation = if self.rng.chance(200_000) { self.renew() } else { increment(&self.key) };
            self.send(operation, 40_000);
        }
        self.send(self.read(), 1);
    }

    /// A watched key may be changed or renewed at about the time of the program.
    fn watch_present(&mut self) {
        let ttl_ms = self.rng.chance(500_000).then_some(2_000);
        self.send_and_wait(self.put(ttl_ms));
        self.send_and_wait(self.read());
        let change = if self.rng.chance(500_000) { self.renew() } else { self.any_operation() };
        self.send(change, 40_000);
        self.send(self.guarded(), 1);
    }

    /// A watched key that is absent may be created and deleted at about the time of the program.
    fn watch_absent(&mut self) {
        let (key, delete) = (self.key.clone(), self.delete());
        self.send_and_wait(delete);
        self.send_and_wait(self.read());
        let pause_us = if self.rng.chance(600_000) { 3_000 } else { 80_000 };
        let changes = match self.rng.below(6) {
            0 => Vec::new(),
            1 => {
                let commands = [ProgramCommand::Add { key: key.clone(), amount: 1 }, ProgramCommand::Delete { key }];
                [StrongOperation::Run { commands: commands.into(), watches: false }].into()
            }
            2..4 => [self.put(None), StrongOperation::Delete { key }].into(),
            _ => [self.acquire(10), self.delete()].into(),
        };
        changes.into_iter().for_each(|change| self.send(change, pause_us));
        self.send(self.guarded(), 1);
    }
}
