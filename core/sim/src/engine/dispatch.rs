//! The event loop: pops the next event and delivers it, unless its process is slow or paused.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::time::Duration;

use quorate_core::event::{LossReason, OperationKind};
use quorate_core::time::Time;
use quorate_core::view::ProcessState;

use super::World;
use super::queue::Item;
use crate::clients::StrongInFlight;
use crate::world::{CONTROL, Host, HostIndex};

/// The maximum number of inputs queued for a paused process. Further messages are dropped, as by a full socket.
const WAITING_MAX: usize = 10_000;
/// The maximum number of timers at one instant: far more than all nodes can legitimately have.
const WAKES_AT_ONCE_MAX: u32 = 100_000;
/// The interval of the periodic checks on all nodes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After a longer pause, a server cannot tell whose clients still wait, and takes all writes as abandoned.
const NOTICED_PAUSE: Duration = Duration::from_millis(250);

impl World {
    /// Returns the time of the next event.
    #[must_use]
    pub fn next_at(&self) -> Option<Time> {
        self.queue.first_key_value().map(|((at, _), _)| *at)
    }

    /// Runs the next event and returns its time; `None` if the queue is empty.
    pub fn step(&mut self) -> Option<Time> {
        let ((at, _), item) = self.queue.pop_first()?;
        self.cluster.now = at;
        self.hasher.u64(at.0);
        self.checker.tally.things += 1;
        if at >= self.next_check {
            self.next_check = at + CHECK_INTERVAL;
            self.inspect();
            self.checker.check_outboxes(&self.cluster);
        }
        self.dispatch(item);
        Some(at)
    }

    fn dispatch(&mut self, item: Item) {
        match item {
            Item::Message(flight) => {
                if let Some(reason) = self.loss(&flight) {
                    return self.lose(&flight, reason);
                }
                self.reach(flight.to, Item::Message(flight));
            }
            Item::Request(request) => self.reach(request.host, Item::Request(request)),
            Item::List(wanted) => self.reach(wanted.host, Item::List(wanted)),
            Item::Strong(arrival) => self.reach(arrival.host, Item::Strong(arrival)),
            Item::StrongResponse(reply) => self.strong_reply_arrives(&reply),
            Item::StrongRetry(request, host) => _ = self.send_strong_request(host, StrongInFlight::clone(&request)),
            Item::Durable { host, .. }
            | Item::Wake { host, .. }
            | Item::Evaluated { host, .. }
            | Item::LookedUp { host, .. } => {
                self.reach(host, item);
            }
            Item::Late(item) => self.take(*item),
            Item::Reply(reply) => self.reply_arrives(&reply),
            Item::Listed(reply) => self.page_arrives(&reply),
            Item::Follow(consumer) => self.follow(consumer),
            Item::Retry(request, tries) => self.retry_on_next_node(request, tries),
            Item::GiveUp(token) => self.give_up(token),
            Item::WorkloadDriver(number) => self.send_workload_request(number),
            Item::End { host, boot } => {
                if self.cluster.runs(host, boot) {
                    self.end_process(host, ProcessState::Stopped);
                }
            }
            Item::Supervise { host, boot } => {
                if self.cluster.hosts[host].boot == boot && !self.cluster.hosts[host].is_running() {
                    self.start(host);
                }
            }
        }
    }

    /// Delivers an input to a process, or delays it if the process is slow.
    fn reach(&mut self, host: HostIndex, item: Item) {
        let is_for_control = match &item {
            Item::Message(flight) => flight.kind.is_for_control_plane(),
            Item::Durable { part, .. } | Item::Wake { part, .. } => *part == CONTROL,
            _ => false,
        };
        let Host { slow_by, slow_control_by, .. } = self.cluster.hosts[host];
        let slow_by = if is_for_control { slow_by.max(slow_control_by) } else { slow_by };
        if self.cluster.hosts[host].paused || slow_by.is_zero() {
            return self.take(item);
        }
        self.put(self.cluster.now + slow_by, Item::Late(Box::new(item)));
    }

    /// Lets a process handle an input, or queues it while the process is paused.
    pub(super) fn take(&mut self, item: Item) {
        let host = match &item {
            Item::Message(flight) => flight.to,
            Item::Request(request) => request.host,
            Item::List(wanted) => wanted.host,
            Item::Strong(arrival) => arrival.host,
            Item::Durable { host, .. }
            | Item::Wake { host, .. }
            | Item::Evaluated { host, .. }
            | Item::LookedUp { host, .. } => *host,
            _ => unreachable!("not an input of a process"),
        };
        if self.cluster.hosts[host].paused {
            let waiting = self.waiting.entry(host).or_default();
            if waiting.len() < WAITING_MAX || !matches!(item, Item::Message(_)) {
                waiting.push_back(item);
            } else if let Item::Message(flight) = item {
                self.lose(&flight, LossReason::Full);
            }
            return;
        }
        match item {
            Item::Message(flight) => self.arrive(&flight),
            Item::Request(request) => self.request_arrives(&request),
            Item::List(wanted) => self.page_request_arrives(&wanted),
            Item::Strong(arrival) => self.strong_request_arrives(&arrival),
            Item::Durable { host, boot, part, upto } if self.cluster.runs(host, boot) => {
                let outputs = self.cluster.hosts[host].durable(self.cluster.now, part, upto);
                self.execute_outputs(host, outputs);
            }
            Item::Evaluated { host, boot, result } if self.cluster.runs(host, boot) => {
                let outputs = self.cluster.hosts[host].evaluated(self.cluster.now, Arc::unwrap_or_clone(result));
                self.execute_outputs(host, outputs);
            }
            Item::LookedUp { host, boot } if self.cluster.runs(host, boot) => {
                let Some(listing) = self.cluster.look_up(host) else { return };
                let outputs = self.cluster.hosts[host].on_listing(self.cluster.now, listing);
                self.execute_outputs(host, outputs);
            }
            Item::Wake { host, boot, part, at }
                if self.cluster.runs(host, boot) && self.cluster.hosts[host].is_waking(part, at) =>
            {
                self.count_wake();
                let outputs = self.cluster.hosts[host].wake(self.cluster.now, part);
                self.execute_outputs(host, outputs);
            }
            _ => {}
        }
    }

    /// Detects livelock: a process that keeps setting a timer for the current time would never do anything else.
    fn count_wake(&mut self) {
        let (at, wakes) = self.wakes;
        self.wakes = if at == self.cluster.now { (at, wakes + 1) } else { (self.cluster.now, 1) };
        assert!(wakes < WAKES_AT_ONCE_MAX, "livelock: a timer keeps firing at {at:?}");
    }

    /// Resumes a paused process and delivers its queued inputs.
    pub(super) fn resume_process(&mut self, host: HostIndex) {
        self.cluster.hosts[host].paused = false;
        let waiting = self.waiting.remove(&host).unwrap_or_default();
        let is_noticed = self.cluster.now.since(self.cluster.hosts[host].paused_at) > NOTICED_PAUSE;
        self.report_abandoned_writes(host, is_noticed);
        for item in waiting {
            match item {
                Item::Request(request) if is_noticed && request.call.kind() != OperationKind::Get => {
                    self.reject_after_pause(&request);
                }
                item => self.take(item),
            }
        }
    }

    /// Runs all events up to and including `until`, and advances the clock to it.
    pub fn run_until(&mut self, until: Time) {
        while self.next_at().is_some_and(|at| at <= until) {
            self.step();
        }
        self.cluster.now = self.cluster.now.max(until);
    }

    pub(super) fn put(&mut self, at: Time, item: Item) {
        self.counter += 1;
        self.queue.insert((at.max(self.cluster.now), self.counter), item);
    }

    /// Runs the periodic checks: queue lengths, step costs and failure detection.
    fn inspect(&mut self) {
        self.checker.check_queues(&self.cluster);
        for host in 0..self.cluster.hosts.len() {
            let cost = self.cluster.hosts[host].take_cost();
            self.checker.check_step(&self.cluster, host, cost);
            self.strong_checker.costs.check_cost(&self.cluster, &mut self.checker, host, cost);
        }
        if self.cluster.setting.strong {
            self.strong_checker.inspect(&self.cluster, &mut self.checker, &self.strong);
        }
        self.checker.check_dead_are_detected(&self.cluster);
        self.checker.note_clocks(&self.cluster);
        if self.checker.settles {
            self.checker.oracle.settle(self.cluster.now);
            self.checker.replacements.settle(self.cluster.now);
        }
    }
}
