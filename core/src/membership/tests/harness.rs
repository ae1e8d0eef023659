//! A small deterministic simulator for membership alone: virtual clock, latency, loss, one-way partitions, crashes and
//! pauses. It treats the protocol as a black box, but checks on every send that no node raises another's incarnation.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use core::num::NonZeroU16;
use core::time::Duration;

use crate::config::Timing;
pub(super) use crate::fixtures::name;
use crate::id::{ActorId, Address, NodeId, Zone};
use crate::membership::message::{SYNC_BYTES_MAX, SYNC_MEMBERS_MAX};
use crate::membership::{Change, ChangeKind, Effects, Member, Membership, MembershipMessage, State};
use crate::rng::Rng;
use crate::time::Time;

pub(super) const SECOND: Duration = Duration::from_secs(1);

pub(super) const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Returns the record of a new node.
pub(super) fn record(node: &NodeId, incarnation: u64) -> Member {
    Member {
        node: node.clone(),
        address: Address::new(&format!("{node}:8080")).expect("a valid address"),
        incarnation,
        state: State::Alive,
        stopped: false,
        actor: ActorId(7),
        boot: 1,
        zone: Zone::new("default").expect("a valid name"),
        weight: NonZeroU16::MIN,
        tags: BTreeMap::new(),
    }
}

pub(super) fn in_state(node: &NodeId, incarnation: u64, state: State) -> Member {
    Member { state, ..record(node, incarnation) }
}

/// The durable state of a process.
#[derive(Clone, Default)]
pub(super) struct Disk {
    pub(super) incarnation: u64,
    pub(super) members: Vec<Member>,
    pub(super) boot: u64,
}

pub(super) struct Process {
    pub(super) node: NodeId,
    pub(super) membership: Option<Membership>,
    pub(super) disk: Disk,
    paused: bool,
    /// Set while its messages are delayed in both directions. Its timers keep running.
    blocked: bool,
    inbox: Vec<(NodeId, MembershipMessage)>,
    outbox: Vec<(NodeId, MembershipMessage)>,
}

pub(super) struct Simulator {
    pub(super) now: Time,
    pub(super) rng: Rng,
    pub(super) processes: Vec<Process>,
    /// All changes seen by any process, with time and observer.
    pub(super) changes: Vec<(Time, NodeId, Change)>,
    /// The message loss rate, in parts per million.
    pub(super) loss: u32,
    /// The minimum and maximum message latency.
    pub(super) latency_ms: (u64, u64),
    pub(super) messages_sent: u64,
    timing: Timing,
    in_flight: BTreeMap<(Time, u64), (NodeId, usize, MembershipMessage)>,
    sent: u64,
    cuts: BTreeSet<(usize, usize)>,
    /// The highest incarnation that each node has advertised.
    advertised: BTreeMap<NodeId, u64>,
}

impl Simulator {
    /// Creates `count` nodes that have just joined through the first one.
    pub(super) fn new(count: usize, seed: u64) -> Self {
        let mut sim = Self {
            now: Time::from_ms(1_000),
            rng: Rng::labelled(seed, "world"),
            processes: Vec::new(),
            changes: Vec::new(),
            loss: 0,
            latency_ms: (1, 5),
            messages_sent: 0,
            timing: Timing::default(),
            in_flight: BTreeMap::new(),
            sent: 0,
            cuts: BTreeSet::new(),
            advertised: BTreeMap::new(),
        };
        for _ in 0..count {
            sim.add();
        }
        sim
    }

    /// Creates a cluster of `count` nodes that has converged and run for a while.
    pub(super) fn settled(count: usize, seed: u64) -> Self {
        let mut sim = Self::new(count, seed);
        let joined = sim.run_until(60 * SECOND, Self::all_agree_alive);
        assert!(joined.is_some(), "{count} nodes must become one cluster within a minute");
        sim.run(ms(10_000 + seed * 137 % 5_000));
        sim.changes.clear();
        sim
    }

    /// Starts a node and joins it through the first running node.
    pub(super) fn add(&mut self) -> usize {
        let place = self.processes.len();
        let node = name(&format!("node-{place:03}"));
        self.processes.push(Process {
            node,
            membership: None,
            disk: Disk::default(),
            paused: false,
            blocked: false,
            inbox: Vec::new(),
            outbox: Vec::new(),
        });
        self.start(place);
        if let Some(seed) = (0..place).find(|&seed| self.processes[seed].membership.is_some()) {
            self.join(place, seed);
        }
        place
    }

    /// Starts a process from its durable state.
    pub(super) fn start(&mut self, place: usize) {
        let rng = self.rng.fork();
        let process = &mut self.processes[place];
        assert!(process.membership.is_none(), "already running");
        process.disk.boot += 1;
        process.disk.incarnation += 1;
        let me = Member { boot: process.disk.boot, ..record(&process.node, process.disk.incarnation) };
        process.membership = Some(Membership::new(me, self.timing, rng, process.disk.members.clone()));
        self.wake(place);
    }

    /// Introduces a node to a seed, as a join request does: each receives the other's list.
    pub(super) fn join(&mut self, place: usize, seed: usize) {
        let own = alloc::vec![self.membership(place).me().clone()];
        let joiner = self.processes[place].node.clone();
        self.call(seed, |membership, now, out| membership.merge(now, &joiner, own, out));
        let list = self.membership(seed).push_pull_state();
        let seed = self.processes[seed].node.clone();
        self.call(place, |membership, now, out| membership.merge(now, &seed, list, out));
    }

    /// Crashes a process.
    pub(super) fn kill(&mut self, place: usize) {
        let process = &mut self.processes[place];
        process.membership = None;
        process.paused = false;
        process.blocked = false;
        process.inbox.clear();
        process.outbox.clear();
    }

    /// Shuts a process down gracefully.
    pub(super) fn stop(&mut self, place: usize) {
        self.call(place, Membership::stop);
        self.kill(place);
    }

    /// Pauses a process: its timers do not fire and its messages are queued.
    pub(super) fn pause(&mut self, place: usize) {
        self.processes[place].paused = true;
    }

    /// Resumes a process. Its overdue timers fire before it handles the queued messages, which is the worst order.
    pub(super) fn resume(&mut self, place: usize) {
        self.processes[place].paused = false;
        self.wake(place);
        for (from, message) in core::mem::take(&mut self.processes[place].inbox) {
            self.deliver(&from, place, message);
        }
    }

    /// Delays a process's messages in both directions while its timers keep running, as if its IO were starved.
    pub(super) fn block(&mut self, place: usize) {
        self.processes[place].blocked = true;
    }

    /// Releases the delayed messages.
    pub(super) fn unblock(&mut self, place: usize) {
        let process = &mut self.processes[place];
        process.blocked = false;
        let (inbox, outbox) = (core::mem::take(&mut process.inbox), core::mem::take(&mut process.outbox));
        for (to, message) in outbox {
            self.send(place, &to, message);
        }
        for (from, message) in inbox {
            self.deliver(&from, place, message);
        }
    }

    /// Drops all messages from one node to another.
    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    /// Partitions the first `count` nodes from the others.
    pub(super) fn partition(&mut self, count: usize) {
        for one in 0..count {
            for other in count..self.processes.len() {
                self.cut(one, other);
                self.cut(other, one);
            }
        }
    }

    pub(super) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(super) fn membership(&self, place: usize) -> &Membership {
        self.processes[place].membership.as_ref().expect("a running process")
    }

    /// Returns the state of `of` as `observer` sees it.
    pub(super) fn state(&self, observer: usize, of: usize) -> Option<State> {
        self.membership(observer).member(&self.processes[of].node).map(|entry| entry.member.state)
    }

    /// Returns whether every other running node sees `of` in `state`.
    pub(super) fn all_see(&self, of: usize, state: State) -> bool {
        self.running().filter(|&observer| observer != of).all(|observer| self.state(observer, of) == Some(state))
    }

    /// Returns whether every running node lists every running node as alive, at the same incarnation.
    pub(super) fn all_agree_alive(&self) -> bool {
        self.running().all(|of| {
            let version = self.membership(of).me().version();
            self.running().all(|observer| {
                let entry = self.membership(observer).member(&self.processes[of].node);
                entry.is_some_and(|entry| entry.member.version() == version)
            })
        })
    }

    pub(super) fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.processes.len()).filter(|&place| self.processes[place].membership.is_some())
    }

    pub(super) fn changes_of(&self, kind: ChangeKind) -> impl Iterator<Item = &(Time, NodeId, Change)> {
        self.changes.iter().filter(move |(_, _, change)| change.kind == kind)
    }

    /// Advances the clock by `duration`.
    pub(super) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        while let Some(next) = self.next().filter(|next| next.at() <= end) {
            self.step(next);
        }
        self.now = end;
    }

    /// Runs until `condition` holds, checking every 10 ms. Returns the elapsed time, or `None` after `bound`.
    pub(super) fn run_until(&mut self, bound: Duration, condition: impl Fn(&Self) -> bool) -> Option<Duration> {
        let begin = self.now;
        while !condition(self) {
            if self.now.since(begin) >= bound {
                return None;
            }
            self.run(ms(10));
        }
        Some(self.now.since(begin))
    }

    /// Calls one membership and executes its effects.
    pub(super) fn call(&mut self, place: usize, call: impl FnOnce(&mut Membership, Time, &mut Effects)) {
        let mut out = Effects::default();
        let process = &mut self.processes[place];
        let membership = process.membership.as_mut().expect("a running process");
        call(membership, self.now, &mut out);
        assert!(membership.next_wake().is_none_or(|wake| wake >= self.now), "never woken in the past");
        let own = membership.me().incarnation;
        let advertised = self.advertised.entry(process.node.clone()).or_default();
        assert!(own <= *advertised || out.persist, "an incarnation is made durable before it is advertised");
        *advertised = own.max(*advertised);
        if out.persist {
            process.disk.incarnation = own;
        }
        if !out.changes.is_empty() {
            process.disk.members = membership.push_pull_state();
        }
        let node = process.node.clone();
        self.changes.extend(out.changes.into_iter().map(|change| (self.now, node.clone(), change)));
        for (to, message) in out.sends {
            self.send(place, &to, message);
        }
    }

    pub(super) fn place(&self, node: &NodeId) -> Option<usize> {
        self.processes.iter().position(|process| process.node == *node)
    }

    fn send(&mut self, from: usize, to: &NodeId, message: MembershipMessage) {
        let sender = self.processes[from].node.clone();
        assert_eq!(message.check(&sender), Ok(()), "every sent message is valid");
        assert!(message.claims().len() <= SYNC_MEMBERS_MAX);
        for update in message.claims() {
            let advertised = self.advertised.get(&update.member.node).copied();
            assert!(
                advertised.is_none_or(|advertised| update.member.incarnation <= advertised),
                "{sender} raised the incarnation of {}: {:?}",
                update.member.node,
                update
            );
        }
        if self.processes[from].blocked {
            self.processes[from].outbox.push((to.clone(), message));
            return;
        }
        self.sent += 1;
        self.messages_sent += 1;
        let Some(to) = self.place(to) else { return };
        if self.cuts.contains(&(from, to)) || self.rng.chance(self.loss) {
            return;
        }
        let latency = ms(self.rng.between(self.latency_ms.0, self.latency_ms.1));
        self.in_flight.insert((self.now + latency, self.sent), (sender, to, message));
    }

    fn deliver(&mut self, from: &NodeId, to: usize, message: MembershipMessage) {
        let process = &mut self.processes[to];
        if process.membership.is_none() {
            return;
        }
        if process.paused || process.blocked {
            process.inbox.push((from.clone(), message));
            return;
        }
        self.call(to, |membership, now, out| {
            assert_eq!(membership.handle(now, from, message, out), Ok(()));
        });
    }

    fn wake(&mut self, place: usize) {
        if self.processes[place].membership.is_some() {
            self.call(place, Membership::on_timer);
        }
    }

    fn next(&self) -> Option<Next> {
        let message = self.in_flight.keys().next().map(|(at, number)| Next::Message(*at, *number));
        let awake = self.processes.iter().enumerate().filter(|(_, process)| !process.paused);
        let timers = awake.filter_map(|(place, process)| Some((process.membership.as_ref()?.next_wake()?, place)));
        let timer = timers.min().map(|(at, place)| Next::Timer(at, place));
        message.into_iter().chain(timer).min_by_key(Next::at)
    }

    fn step(&mut self, next: Next) {
        self.now = self.now.max(next.at());
        match next {
            Next::Message(at, number) => {
                let (from, to, message) = self.in_flight.remove(&(at, number)).expect("still in flight");
                self.deliver(&from, to, message);
            }
            Next::Timer(_, place) => self.wake(place),
        }
    }
}

/// The next event of the simulation.
enum Next {
    Message(Time, u64),
    Timer(Time, usize),
}

impl Next {
    fn at(&self) -> Time {
        match self {
            Self::Message(at, _) | Self::Timer(at, _) => *at,
        }
    }
}

/// Returns the encoded size, and checks that it exceeds the sync limit by no more than one record.
pub(super) fn wire_bytes(message: &MembershipMessage) -> usize {
    let bytes = postcard::to_allocvec(message).expect("messages serialize").len();
    assert!(bytes <= 2 * SYNC_BYTES_MAX, "{bytes} bytes");
    bytes
}
