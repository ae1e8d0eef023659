//! The evaluation of programs: the state that they see, and how their changes combine into one log entry.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;

use super::program::{KeyVersion, Program, ProgramLimits, Watched, check_bytes};
use super::{Op, Stored, StrongError, StrongKey, TransactionError};
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::planted::{Planted, planted};
use crate::time::WallTime;
use crate::value::Value;

/// A value with its expiry time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The value.
    pub value: Value,
    /// The expiry time, in milliseconds of the group's clock. `None` if the key never expires.
    pub deadline_ms: Option<u64>,
}

impl From<Stored> for Item {
    fn from(Stored { value, deadline_ms, .. }: Stored) -> Self {
        Self { value, deadline_ms }
    }
}

/// The state on which a program runs.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The group's clock, rounded up to a millisecond. A key that expires at this time is still live.
    pub clock_ms: u64,
    /// The wall-clock time at that moment, on the node that evaluates.
    pub wall: WallTime,
    /// The keys that exist and have not expired. It may include keys of other programs.
    pub items: BTreeMap<StrongKey, Item>,
    /// True if a key of [`Program::watched`] has been modified, or has expired, since it was read.
    pub has_watched_change: bool,
    /// True if a program may store a value in [pages](super::PagesId), which all nodes then support.
    pub allows_pages: bool,
}

/// A change that a program makes to a key. An expiry time that has passed deletes the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Sets the value and the expiry time.
    Put(Item),
    /// Sets only the expiry time, if the key exists.
    Expire(Option<u64>),
    /// Deletes the key.
    Delete,
}

/// The result of one program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Execution {
    /// Its changes, in order. They may concern only [`Program::keys`], and the pages of roots among them.
    pub writes: Vec<(StrongKey, Write)>,
    /// The response for the client.
    pub reply: Bytes,
}

/// Programs that share keys, and the state of these keys. The runtime calls [`Self::run`], on any thread.
#[derive(Clone, Debug)]
pub struct Evaluation {
    pub(crate) id: u64,
    pub(crate) snapshot: Snapshot,
    /// Each program, and whether one of its watched keys had changed before this evaluation.
    pub(crate) programs: Vec<(Program, bool)>,
    pub(crate) limits: ProgramLimits,
}

/// The result of an [`Evaluation`].
#[derive(Clone, Debug)]
pub struct Evaluated {
    pub(crate) id: u64,
    /// The effects of the programs that ran, or the reason why the first one is rejected.
    pub(crate) effects: Result<Effects, StrongError>,
    /// What to evaluate in place of the first program that did not run. That one is then not rejected.
    pub(crate) replacement: Option<Box<Program>>,
}

impl Evaluation {
    /// Returns the programs, in the order in which they run.
    pub fn programs(&self) -> impl Iterator<Item = &Program> {
        self.programs.iter().map(|(program, _)| program)
    }

    /// Runs the programs in order, each on the state that the earlier ones left. It stops when the effects fill a log
    /// entry, or when `execute` returns `None`. The remaining programs are evaluated later; if none ran, the first one
    /// is rejected as overloaded. `execute` must have no side effects, because a program may be evaluated again.
    pub fn run(self, mut execute: impl FnMut(&Program, &Snapshot) -> Option<Execution>) -> Evaluated {
        self.run_or_replace(|program, snapshot| execute(program, snapshot).map(Ok))
    }

    /// Like [`Self::run`], for programs that discover their keys while they run. If one needs a key that it has not
    /// declared, `execute` returns a program to evaluate in its place. The request keeps its position in the queues of
    /// its keys, so later requests cannot change the values that led to the new key.
    pub fn run_or_replace(
        self,
        mut execute: impl FnMut(&Program, &Snapshot) -> Option<Result<Execution, Program>>,
    ) -> Evaluated {
        let Self { id, mut snapshot, programs, limits } = self;
        let (mut effects, mut rejection, mut replacement) = (Effects::default(), StrongError::Overloaded, None);
        for (program, had_changed) in programs {
            let is_changed = |watched: &Watched| effects.changes.contains_key(&watched.key);
            snapshot.has_watched_change = had_changed || program.watched.iter().any(is_changed);
            let execution = match execute(&program, &snapshot) {
                Some(Ok(execution)) => execution,
                Some(Err(next)) => {
                    match limits.check_program(&next) {
                        Ok(()) => replacement = Some(Box::new(next)),
                        Err(error) => rejection = error.into(),
                    }
                    break;
                }
                None => break,
            };
            if let Err(error) = effects.check(&program, &execution, limits) {
                rejection = error.into();
                break;
            }
            effects.add(&mut snapshot, execution);
        }
        Evaluated { id, effects: if effects.replies.is_empty() { Err(rejection) } else { Ok(effects) }, replacement }
    }
}

/// The combined change of several writes to one key.
#[derive(Clone, Debug, Default)]
struct Change {
    /// The state afterwards.
    item: Option<Item>,
    /// True if the key was deleted at some point, so that it gets a new creation revision.
    was_deleted: bool,
    /// True if its value was written.
    was_put: bool,
}

/// The combined effects of consecutive programs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Effects {
    changes: BTreeMap<StrongKey, Change>,
    /// The response of each program.
    pub(crate) replies: Vec<Bytes>,
    /// An upper bound of the size of `changes`.
    written_bytes: usize,
    pub(crate) reply_bytes: usize,
}

impl Effects {
    pub(crate) const fn bytes(&self) -> usize {
        self.written_bytes + self.reply_bytes
    }

    /// Returns whether a value was written, even if it was deleted afterwards.
    pub(crate) fn has_put(&self) -> bool {
        self.changes.values().any(|change| change.was_put)
    }

    /// Checks that an execution keeps to its keys, and fits into the same log entry.
    fn check(&self, program: &Program, execution: &Execution, limits: ProgramLimits) -> Result<(), TransactionError> {
        let declared: BTreeSet<&StrongKey> = program.keys.iter().collect();
        if let Some((key, _)) = execution.writes.iter().find(|(key, _)| !key.is_reserved() && !declared.contains(key)) {
            return Err(TransactionError::UndeclaredKey(key.clone()));
        }
        if self.reply_bytes + execution.reply.len() > limits.returned_bytes {
            return Err(TransactionError::ReturnsTooMuch);
        }
        // A backup restores each key with a transaction.
        execution.writes.iter().try_for_each(|write| check_bytes(write_bytes(write), TRANSACTION_BYTES_MAX))?;
        check_bytes(self.written_bytes + written_bytes(execution), limits.bytes)
    }

    fn add(&mut self, snapshot: &mut Snapshot, execution: Execution) {
        self.written_bytes += written_bytes(&execution);
        self.reply_bytes += execution.reply.len();
        self.replies.push(execution.reply);
        for (key, write) in execution.writes {
            let (before, is_put) = (snapshot.items.remove(&key), matches!(write, Write::Put(_)));
            let existed = before.is_some();
            let item = match write {
                Write::Put(item) => Some(item),
                Write::Expire(deadline_ms) => before.map(|item| Item { deadline_ms, ..item }),
                Write::Delete => None,
            };
            let item = item.filter(|item| item.deadline_ms.is_none_or(|at| at >= snapshot.clock_ms));
            if existed || item.is_some() {
                snapshot.items.extend(item.clone().map(|item| (key.clone(), item)));
                let change = self.changes.entry(key).or_default();
                change.was_deleted |= item.is_none();
                change.was_put |= is_put;
                change.item = item;
            }
        }
    }

    /// Returns the operations that make these changes, in a command with this reading of the group's clock. `read` are
    /// the versions before them.
    pub(crate) fn ops(&self, clock_ms: u64, read: &BTreeMap<StrongKey, Option<KeyVersion>>, bugs: Planted) -> Vec<Op> {
        let mut ops = Vec::with_capacity(self.changes.len());
        for (key, Change { item, was_deleted, was_put }) in &self.changes {
            // A key that was created and deleted must leave a trace, for the programs that watch it.
            let is_transient = item.is_none() && read.get(key) == Some(&None);
            planted!(bugs, BatchHidesCreation, is_transient = false);
            if is_transient {
                ops.push(Op::Put { key: key.clone(), value: Value::json("null"), ttl_ms: None });
            }
            if *was_deleted {
                ops.push(Op::Delete(key.clone()));
            }
            if let Some(Item { value, deadline_ms }) = item {
                let (key, ttl_ms) = (key.clone(), deadline_ms.map(|at| at.saturating_sub(clock_ms)));
                ops.push(if *was_put {
                    Op::Put { key, value: value.clone(), ttl_ms }
                } else {
                    Op::Renew { key, ttl_ms }
                });
            }
        }
        ops
    }
}

fn written_bytes(execution: &Execution) -> usize {
    execution.writes.iter().map(write_bytes).sum()
}

fn write_bytes((key, write): &(StrongKey, Write)) -> usize {
    let value_bytes = if let Write::Put(item) = write { item.value.bytes.len() } else { 0 };
    key.as_bytes().len() + value_bytes
}

#[cfg(test)]
mod tests;
