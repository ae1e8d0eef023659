//! Replicas of one key, each paired with an oracle that tracks individual events. The oracle uses only unions of event
//! sets, and no version vectors or dot ranges.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::causality::{
    Dot, FreshDot, HybridClock, IdempotencyKey, IssueError, Issuer, SiblingSet, UpdateError, Version, VersionVector,
};
use quorate_core::id::{ActorId, RequestKey};
use quorate_core::time::WallTime;
use quorate_core::value::Value;

/// An explicit causal history: the set of observed events.
pub(crate) type History = BTreeSet<Dot>;

/// A replica's state, both as a sibling set and as explicit histories.
#[derive(Clone, Debug, Default)]
pub(crate) struct Knowledge {
    pub(crate) set: SiblingSet,
    pub(crate) history: History,
    /// The events whose versions, including their idempotency keys, have been stored here. For other events only the
    /// dot is known.
    met: History,
    /// The events in `met` that were overwritten at a store that had held their versions.
    overwritten: History,
}

/// A client's causal context, both as a version vector and as an explicit history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Context {
    pub(crate) vector: VersionVector,
    pub(crate) history: History,
}

/// A replica: its current state, its durable state, and its actor.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pub(crate) now: Knowledge,
    on_disk: Knowledge,
    issuer: Issuer,
}

/// The model of one key and its replicas.
#[derive(Debug, Default)]
pub(crate) struct World {
    pub(crate) replicas: Vec<Replica>,
    /// Every set ever sent. Each may be delivered to any replica, at any time, any number of times.
    pub(crate) sent: Vec<Knowledge>,
    /// Every context ever read.
    pub(crate) contexts: Vec<Context>,
    /// The causal history of each write's context.
    seen_by: BTreeMap<Dot, History>,
    versions: BTreeMap<Dot, Version>,
    /// Every dot ever issued, for any key.
    issued: BTreeSet<Dot>,
    clock: HybridClock,
    actors: u128,
}

impl World {
    pub(crate) fn new(replicas: usize) -> Self {
        let mut world = Self::default();
        for _ in 0..replicas {
            let issuer = Issuer::new(world.mint_actor());
            let nothing = Knowledge::default();
            world.replicas.push(Replica { now: nothing.clone(), on_disk: nothing, issuer });
        }
        world
    }

    fn mint_actor(&mut self) -> ActorId {
        self.actors += 1;
        // Scatter the ids, so that actors do not sort in creation order.
        ActorId(self.actors.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
    }

    /// Issues a dot, and asserts that it is unique.
    fn issue(&mut self, at: usize, lower_bound: u64) -> FreshDot {
        let issuer = &mut self.replicas[at].issuer;
        let fresh = loop {
            match issuer.next(lower_bound) {
                Ok(fresh) => break fresh,
                Err(IssueError::LeaseNeeded { upto }) => issuer.extended(upto),
                Err(IssueError::Exhausted) => panic!("the counters are exhausted"),
            }
        };
        assert!(self.issued.insert(fresh.dot()), "{:?} was issued twice", fresh.dot());
        fresh
    }

    /// Simulates a write to another key of the slice. This key never sees its dot.
    pub(crate) fn write_elsewhere(&mut self, at: usize) {
        self.issue(at, 0);
    }

    pub(crate) fn read(&mut self, at: usize) -> Context {
        let knowledge = &self.replicas[at].now;
        let context = Context { vector: knowledge.set.context().clone(), history: knowledge.history.clone() };
        self.contexts.push(context.clone());
        context
    }

    /// Writes at a replica with the given context, and sends the resulting set.
    pub(crate) fn write(&mut self, at: usize, context: &Context, value: Option<&str>) -> Dot {
        self.write_named(at, context, value, None)
    }

    /// Reads at a replica, and writes there with that context.
    pub(crate) fn overwrite(&mut self, at: usize, value: Option<&str>) {
        let context = self.read(at);
        self.write(at, &context, value);
    }

    pub(crate) fn write_named(
        &mut self,
        at: usize,
        context: &Context,
        value: Option<&str>,
        request: Option<RequestKey>,
    ) -> Dot {
        if let Some(dot) = request.and_then(|request| self.replicas[at].now.set.find_request(request)) {
            self.send(at);
            return dot;
        }
        let mut vector = context.vector.clone();
        assert!(!self.replicas[at].issuer.clamp(&mut vector), "an honest context covers only what was issued");
        let timestamp = self.clock.now(WallTime(1_000));
        let value = value.map(|text| Value::json(text.to_owned()));
        let request = request.map(|key| IdempotencyKey::new(key, &vector));
        let version = Version { stamp: timestamp, value: value.into(), request };
        let mut lower_bound = 0;
        let dot = loop {
            let fresh = self.issue(at, lower_bound);
            match self.replicas[at].now.set.update(&vector, fresh, version.clone()) {
                Ok(()) => break fresh.dot(),
                Err(UpdateError::Covered { covered_upto, .. }) => lower_bound = covered_upto,
                Err(error @ UpdateError::Limit(_)) => panic!("{error}"),
            }
        };
        let now = &mut self.replicas[at].now;
        now.history.extend(&context.history);
        now.overwritten.extend(&now.met & &context.history);
        now.history.insert(dot);
        now.met.insert(dot);
        self.seen_by.insert(dot, context.history.clone());
        self.versions.insert(dot, version);
        self.send(at);
        dot
    }

    pub(crate) fn send(&mut self, at: usize) {
        self.sent.push(self.replicas[at].now.clone());
    }

    pub(crate) fn deliver(&mut self, message: usize, to: usize) {
        let message = self.sent[message].clone();
        let replica = &mut self.replicas[to];
        replica.issuer.observe(replica.now.set.context(), message.set.context(), 0);
        replica.now.set.merge(&message.set).expect("few dot ranges");
        replica.now.history.extend(message.history);
        replica.now.met.extend(message.met);
        replica.now.overwritten.extend(message.overwritten);
    }

    pub(crate) fn deliver_last(&mut self, to: usize) {
        self.deliver(self.sent.len() - 1, to);
    }

    /// Delivers the most recent message to all replicas.
    pub(crate) fn deliver_to_all(&mut self) {
        (0..self.replicas.len()).for_each(|to| self.deliver_last(to));
    }

    /// Runs anti-entropy between two replicas.
    pub(crate) fn exchange(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.send(from);
            self.deliver_last(to);
        }
    }

    pub(crate) fn converge(&mut self) {
        for _ in 0..2 {
            for other in 1..self.replicas.len() {
                self.exchange(0, other);
            }
        }
    }

    pub(crate) fn sync_disk(&mut self, at: usize) {
        self.replicas[at].on_disk = self.replicas[at].now.clone();
    }

    /// Crashes a replica. It loses its unsynced state, which other replicas may still have.
    pub(crate) fn crash(&mut self, at: usize) {
        let replica = &mut self.replicas[at];
        replica.now = replica.on_disk.clone();
        replica.issuer = Issuer::resume(replica.issuer.actor(), replica.issuer.leased());
    }

    /// Replaces the store with an empty one that has a new actor.
    pub(crate) fn wipe(&mut self, at: usize) {
        self.forget(at);
        self.replicas[at].issuer = Issuer::new(self.mint_actor());
    }

    /// Silently loses this key at one replica.
    pub(crate) fn forget(&mut self, at: usize) {
        self.replicas[at].now = Knowledge::default();
        self.replicas[at].on_disk = Knowledge::default();
    }

    /// Silently rolls this key back to its durable state.
    pub(crate) fn revert(&mut self, at: usize) {
        self.replicas[at].now = self.replicas[at].on_disk.clone();
    }

    /// Returns the events that should be live: those that no other known event has seen. Events with the same
    /// idempotency key are one write. It is superseded if any of them was overwritten; otherwise the greatest dot
    /// represents it.
    fn maximal(&self, knowledge: &Knowledge) -> History {
        let Knowledge { history, met, overwritten, .. } = knowledge;
        let seen: History = history.iter().flat_map(|dot| &self.seen_by[dot]).copied().collect();
        let is_live = |dot: &Dot| {
            let Some(name) = self.versions[dot].request else { return true };
            let mut duplicates = met.iter().filter(|other| self.versions[other].request == Some(name));
            duplicates.all(|other| other <= dot && !overwritten.contains(other))
        };
        (history - &seen).into_iter().filter(is_live).collect()
    }

    /// Asserts that every replica and the most recent message agree with the oracle on every dot of the key.
    #[track_caller]
    pub(crate) fn check(&self) {
        for knowledge in self.replicas.iter().map(|replica| &replica.now).chain(self.sent.last()) {
            self.check_one(knowledge);
        }
    }

    #[track_caller]
    fn check_one(&self, knowledge: &Knowledge) {
        let Knowledge { set, history, .. } = knowledge;
        let live: History = set.live().map(|(dot, _)| dot).collect();
        assert_eq!(live, self.maximal(knowledge), "the siblings are the maximal events of {history:?} in {set:?}");
        for (dot, version) in set.live() {
            assert_eq!(version, &self.versions[&dot]);
        }
        for dot in self.versions.keys() {
            assert_eq!(set.context().covers(*dot), history.contains(dot), "{dot:?} in {set:?}");
            assert_eq!(set.is_covered(*dot), history.contains(dot) && !live.contains(dot));
            assert_eq!(set.contains(*dot), live.contains(dot));
        }
        assert_eq!((set.len(), set.is_empty()), (live.len(), history.is_empty()), "a non-empty history is live");
    }

    /// Returns the values that a read of this replica returns, sorted.
    pub(crate) fn values(&self, at: usize) -> Vec<String> {
        let text = |value: &Value| String::from_utf8(value.bytes.to_vec()).expect("text");
        let values = self.replicas[at].now.set.values();
        let mut values: Vec<_> =
            values.into_iter().map(|(_, version)| text(version.value.value().expect("not a tombstone"))).collect();
        values.sort();
        values
    }

    pub(crate) fn live_count(&self, at: usize) -> usize {
        self.replicas[at].now.set.len()
    }

    pub(crate) fn set(&self, at: usize) -> &SiblingSet {
        &self.replicas[at].now.set
    }
}
