//! One history, applied to the real owners and to the model side by side.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::rc::Rc;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use quorate_core::causality::{CrdtType, SiblingSet, Version};
use quorate_core::change::{self, Change, Expiry};
use quorate_core::config::{self, Config};
use quorate_core::error::RequestError;
use quorate_core::request::Request;
use quorate_core::time::WallTime;
use quorate_core::value::Value;

use super::owners::{NODES, Owners};
use super::spec::{Context, Edit, Incarnation, NEVER, Replica, Strategy, Type};

/// An operation, with its TTL in milliseconds and the number of the read whose context it has.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operation {
    Put { ttl: u64, read: Option<usize> },
    Delete { read: Option<usize> },
    Change(Edit, Option<u64>),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    WaitUntil(u64),
    /// The owners are connected for a second. A write with a TTL would otherwise wait for their next clock poll.
    CompareClocks,
    /// A node receives the replica that the write with this number has left.
    Deliver(u8, usize),
    Read(u8),
    Write(u8, Operation),
    /// A write while the owners are connected. They must have the same replica.
    WriteConnected(u8, Operation),
    Crash(u8),
}

#[derive(Clone)]
pub(super) struct History {
    strategy: Strategy,
    owners: Owners,
    replicas: [Rc<Replica>; 3],
    incarnations: [Incarnation; 3],
    steps: Vec<Step>,
    /// The coordinator's replica after each write that had an effect.
    writes: Vec<Rc<(SiblingSet, Replica)>>,
    reads: Vec<Rc<(String, Context)>>,
    expiries: BTreeSet<u64>,
}

impl History {
    pub(super) fn new(strategy: Strategy, config: Config, has_regions: bool) -> Self {
        let (key, resolution) = match strategy {
            Strategy::Siblings => ("k", config::Strategy::Siblings),
            Strategy::LastWriterWins => ("k", config::Strategy::Lww),
            Strategy::Redis => ("redis/0/k", config::Strategy::Siblings),
        };
        let owners = Owners::new(key, resolution, config, has_regions);
        let (replicas, steps, writes, reads, expiries) = Default::default();
        Self { strategy, owners, replicas, incarnations: NODES.map(|node| (node, 0)), steps, writes, reads, expiries }
    }

    pub(super) const fn now(&self) -> u64 {
        self.owners.now
    }

    pub(super) const fn writes(&self) -> usize {
        self.writes.len()
    }

    pub(super) const fn reads(&self) -> usize {
        self.reads.len()
    }

    pub(super) fn replica(&self, node: u8) -> &Replica {
        &self.replicas[usize::from(node)]
    }

    /// Yields the present, and every later time at which something may expire.
    pub(super) fn times(&self) -> impl Iterator<Item = u64> {
        [self.now()].into_iter().chain(self.expiries.range(self.now() + 1..NEVER).copied())
    }

    /// Applies a step. An error describes how the core differs from the model.
    pub(super) fn apply(&mut self, step: Step) -> Result<(), String> {
        if matches!(step, Step::Deliver(node, write) if self.owners.replica(node).descends(&self.writes[write].0)) {
            return Ok(());
        }
        self.steps.push(step);
        match step {
            Step::WaitUntil(time) => self.owners.now = time,
            Step::CompareClocks => {
                self.owners.connect(true);
                self.owners.now += 1_000;
                self.owners.connect(true);
                self.owners.connect(false);
            }
            Step::Crash(node) => {
                self.owners.crash_and_restart(node);
                self.incarnations[usize::from(node)].1 += 1;
            }
            Step::Deliver(node, write) => {
                self.owners.deliver(node, self.writes[write].0.clone());
                Rc::make_mut(&mut self.replicas[usize::from(node)]).merge(&self.writes[write].1);
            }
            Step::Read(node) => {
                let response = self.owners.request(node, Request::get(self.owners.key.clone()));
                let read = response.and_then(Result::ok).ok_or_else(|| self.describe("the read fails"))?;
                self.compare("the read", &read.set, self.replica(node), self.now())?;
                if self.reads.iter().all(|earlier| earlier.0 != read.context) {
                    self.reads.push(Rc::new((read.context, self.replica(node).context(self.now()))));
                }
            }
            Step::Write(node, operation) => self.write(node, operation, false)?,
            Step::WriteConnected(node, operation) => self.write(node, operation, true)?,
        }
        Ok(())
    }

    fn write(&mut self, node: u8, operation: Operation, connects: bool) -> Result<(), String> {
        let mut replica = self.replica(node).clone();
        let (request, is_valid) = self.predict(node, operation, &mut replica);
        let has_effect = replica != *self.replica(node);
        if connects && has_effect {
            self.owners.connect(true);
            if self.owners.has_regions() && !matches!(operation, Operation::Delete { .. }) {
                // A write benefits only from the read of all regions that an earlier one has started.
                let keep = Change { expiry: Expiry::Keep, ..change::Edit::Keep.into() };
                self.owners.request(node, Request::change_of(self.owners.key.clone(), keep));
            }
        }
        match self.owners.request(node, request) {
            Some(Ok(_)) if is_valid => {}
            Some(Err(RequestError::WrongType { .. })) if !is_valid => {}
            response => return Err(self.describe(&format!("the response is {response:?}"))),
        }
        if connects && has_effect {
            self.owners.connect(false);
            // Removing expired data must change no read.
            self.compare_from_now("the replica", &self.owners.replica(node), &replica)?;
            if !matches!(operation, Operation::Delete { .. }) {
                replica.remove_expired(self.now(), self.incarnations[usize::from(node)], self.now() - 1_000);
            }
            self.replicas = NODES.map(|_| Rc::new(replica.clone()));
        }
        self.owners.now += 1;
        let (mut set, mut all) = (self.owners.replica(node), replica.clone());
        self.compare_from_now("the replica", &set, &replica)?;
        self.writes.extend(has_effect.then(|| Rc::new((set.clone(), replica.clone()))));
        for write in &self.writes {
            set.merge(&write.0).map_err(|error| error.to_string())?;
            all.merge(&write.1);
        }
        let is_current = all == replica;
        self.replicas[usize::from(node)] = Rc::new(replica);
        if is_current { Ok(()) } else { self.compare_from_now("the merge of all replicas", &set, &all) }
    }

    /// Applies an operation to the model. Returns its request, and whether that must succeed.
    fn predict(&mut self, node: u8, operation: Operation, replica: &mut Replica) -> (Request, bool) {
        // A sum shows which numbers it includes.
        let (now, key, number) = (self.now(), self.owners.key.clone(), 1_i64 << self.writes.len());
        let (ttl, read) = match operation {
            Operation::Put { ttl, read } => (Some(ttl), read),
            Operation::Delete { read } => (None, read),
            Operation::Change(_, ttl) => (ttl, None),
        };
        // Operations fit between any two expiry times.
        let expiry = ttl.map(|ttl| ttl.saturating_add(now + 100 * self.writes.len() as u64));
        self.expiries.extend(expiry);
        let ttl_ms = expiry.filter(|at| *at != NEVER).map(|at| at - now);
        let incarnation = self.incarnations[usize::from(node)];
        if let Operation::Change(edit, _) = operation {
            let change =
                Change { expiry: ttl.map_or(Expiry::Keep, |_| Expiry::Never), ..real_edit(edit, number).into() };
            let is_valid = replica.change(now, incarnation, self.strategy, edit, number, expiry);
            return (Request { ttl_ms, ..Request::change_of(key, change) }, is_valid);
        }
        let read = read.map(|read| &*self.reads[read]);
        replica.write(now, incarnation, self.strategy, expiry.map(|at| (number, at)), read.map(|read| &read.1));
        let value = expiry.map(|_| Value::json(number.to_string()));
        (Request { ttl_ms, ..Request::write(key, value, read.map(|read| read.0.clone())) }, true)
    }

    fn compare_from_now(&self, what: &str, set: &SiblingSet, replica: &Replica) -> Result<(), String> {
        let resolved = |time| set.clone().resolved(WallTime(time), self.strategy == Strategy::LastWriterWins);
        self.times().try_for_each(|time| self.compare(what, &resolved(time), replica, time))
    }

    fn compare(&self, what: &str, resolved: &SiblingSet, replica: &Replica, time: u64) -> Result<(), String> {
        let values =
            if self.strategy == Strategy::Redis { Vec::from_iter(resolved.newest_value()) } else { resolved.values() };
        let found: Vec<_> = values.into_iter().filter_map(|(_, version)| shown(version)).collect();
        let expected = replica.read(time, self.strategy);
        if found.iter().copied().eq(expected.iter().map(|value| (value.kind, value.text.as_str(), value.expiry))) {
            return Ok(());
        }
        Err(self.describe(&format!("at {time}, {what} has {found:?}, and the model {expected:?}")))
    }

    fn describe(&self, problem: &str) -> String {
        format!("{problem}, under {:?} after {:?}", self.strategy, self.steps)
    }
}

fn real_edit(edit: Edit, number: i64) -> change::Edit {
    let (text, remove) = (|name: char| name.to_string().into(), BTreeSet::new());
    match edit {
        Edit::Keep => change::Edit::Keep,
        Edit::Add(Type::Set, name) => change::Edit::Set { insert: [text(name)].into(), remove },
        Edit::Add(Type::Map, name) => {
            change::Edit::Map { set: [(text(name), number.to_string().into())].into(), remove }
        }
        Edit::Add(..) => change::Edit::Add(number),
        Edit::Remove(name) => change::Edit::Remove([text(name)].into()),
    }
}

fn shown(version: &Version) -> Option<(Type, &str, u64)> {
    let value = version.value.value()?;
    let kind = match CrdtType::of(&value.content_type) {
        None => Type::Plain,
        Some(CrdtType::Counter) => Type::Counter,
        Some(CrdtType::Set) => Type::Set,
        Some(CrdtType::Map) => Type::Map,
    };
    Some((kind, str::from_utf8(&value.bytes).unwrap_or_default(), version.value.expires_at().map_or(NEVER, |at| at.0)))
}
