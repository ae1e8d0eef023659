//! A batch with the keys that must be read for it, and its encoding as a program.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::limits::PROGRAM_KEYS_MAX;
use quorate_core::transaction::{Execution, Program, Snapshot, StrongKey, Watched};

use crate::batch::{Batch, Command, Step};
use crate::budget::Excess;
use crate::cost::Cost;
use crate::discovery::{Discovery, Scope};
use crate::key::strong_key;
use crate::limits::PAGES_AHEAD_BYTES_MAX;
use crate::{clock, table};

/// Precedes the list of undeclared keys in a program's reply. No RESP response starts with it.
const KEYS_MARKER: u8 = 0;

/// A batch with its keys, which grow as its scripts discover them, and as it reads the pages of large collections.
#[derive(Clone, Debug)]
pub struct Task {
    /// The batch.
    pub batch: Batch,
    /// The keys that its snapshot must cover, in order.
    pub keys: Vec<StrongKey>,
    /// The condition of its transaction.
    pub watched: Vec<Watched>,
    scope: Option<Scope>,
}

impl Task {
    /// Creates a task whose scripts may use only the keys that they declare.
    #[must_use]
    pub const fn new(batch: Batch, keys: Vec<StrongKey>, watched: Vec<Watched>) -> Self {
        Self { batch, keys, watched, scope: None }
    }

    /// Lets its scripts use any key with one of these prefixes, or any at all. With `reports_keys`, the reply names
    /// those that they write; see [`Self::split_reply`].
    pub fn allow_undeclared_keys(&mut self, prefixes: Option<Vec<String>>, reports_keys: bool) {
        self.scope = Some(Scope { prefixes, reports_keys, ..Scope::default() });
    }

    /// Starts over with its declared keys, and from now on adds only keys that its scripts certainly need. Returns false
    /// if that changes nothing.
    pub fn stop_speculating(&mut self) -> bool {
        let Some(scope) = self.scope.as_mut().filter(|scope| !scope.is_exact) else { return false };
        scope.is_exact = true;
        self.keys = self.declared_keys().into_iter().collect();
        true
    }

    fn declared_keys(&self) -> BTreeSet<StrongKey> {
        self.batch.steps.iter().flat_map(Step::commands).flat_map(keys_of).collect()
    }

    /// Returns its program. The scope, if any, follows the batch.
    #[must_use]
    pub fn to_program(&self) -> Program {
        let with_scope = |scope| postcard::to_allocvec(&(&self.batch, scope, Cost::Script as u8));
        let code = self.scope.as_ref().map(|scope| with_scope(scope).expect("every batch serialises").into());
        Program {
            keys: self.keys.clone(),
            watched: self.watched.clone(),
            code: code.unwrap_or_else(|| self.batch.encode()),
        }
    }

    fn of_program(program: &Program) -> Option<Self> {
        let (batch, rest) = postcard::take_from_bytes::<Batch>(&program.code).ok()?;
        let scope = postcard::from_bytes(rest).ok();
        Some(Self { batch, keys: program.keys.clone(), watched: program.watched.clone(), scope })
    }

    /// Runs the batch. Returns `None` if it needs other keys: read [`Self::keys`] again, and repeat the call.
    pub fn run(&mut self, snapshot: &Snapshot) -> Option<Execution> {
        let Some(scope) = &self.scope else {
            let mut discovery = Discovery::default();
            let execution = self.batch.run_with(snapshot, &self.keys, &self.watched, &mut discovery);
            if !discovery.pages.is_incomplete {
                return Some(execution);
            }
            self.keys.retain(|key| !key.is_reserved());
            self.keys.extend(discovery.pages.keys);
            return None;
        };
        let started = clock::cpu_time();
        let (mut execution, mut discovery) = self.attempt(snapshot, Scope { times_us: Vec::new(), ..scope.clone() });
        // If the names of keys depend on the time, only the time of the previous attempt leads to the same ones.
        if self.lacks_keys(&discovery) && !scope.times_us.is_empty() {
            let repeated = self.attempt(snapshot, scope.clone());
            if repeated.1.used != discovery.used {
                (execution, discovery) = repeated;
            }
        }
        if Batch::must_split(&execution) {
            return Some(execution);
        }
        if self.lacks_keys(&discovery) {
            match discovery.next_attempt(clock::cpu_time().saturating_sub(started)) {
                Ok((keys, scope)) => (self.keys, self.scope) = (keys, Some(scope)),
                Err(error) => return Some(self.batch.reject(&Excess::Rejected(error))),
            }
            return None;
        }
        if !discovery.written.is_empty() {
            let keys = postcard::to_allocvec(&(KEYS_MARKER, &discovery.written)).expect("every key serialises");
            execution.reply = [&keys[..], &execution.reply].concat().into();
        }
        Some(execution)
    }

    fn attempt(&self, snapshot: &Snapshot, scope: Scope) -> (Execution, Discovery) {
        let used = self.declared_keys();
        let mut discovery = Discovery { scope: Some(scope), used, read: self.keys.clone(), ..Discovery::default() };
        (self.batch.run_with(snapshot, &self.keys, &self.watched, &mut discovery), discovery)
    }

    fn lacks_keys(&self, discovery: &Discovery) -> bool {
        discovery.pages.is_incomplete || discovery.used.iter().any(|key| self.keys.binary_search(key).is_err())
    }

    /// Adds the pages that other programs would use, as far as they cannot take it beyond a limit.
    fn add_pages_of<'a>(&mut self, programs: impl IntoIterator<Item = &'a Program>, snapshot: &Snapshot) {
        let pages_of = |task: &Self| task.attempt(snapshot, task.scope.clone().unwrap_or_default()).1.pages;
        let mut programs = programs.into_iter().peekable();
        if programs.peek().is_none() {
            return;
        }
        let others = snapshot.items.iter().filter(|(key, _)| !key.is_reserved());
        let mut bytes = pages_of(self).bytes + others.map(|(_, item)| item.value.bytes.len()).sum::<usize>();
        for other in programs.filter_map(Self::of_program) {
            let pages = pages_of(&other);
            bytes += pages.bytes;
            if bytes > PAGES_AHEAD_BYTES_MAX || self.keys.len() + pages.keys.len() > PROGRAM_KEYS_MAX {
                break;
            }
            self.keys.extend(pages.keys);
        }
        self.keys.sort_unstable();
        self.keys.dedup();
    }

    /// Splits a reply into the undeclared keys that were written, each with the index of its step, and the responses.
    pub fn split_reply(reply: Bytes) -> (Vec<(usize, StrongKey)>, Bytes) {
        match reply.strip_prefix(&[KEYS_MARKER]).map(postcard::take_from_bytes) {
            Some(Ok((keys, responses))) => (keys, reply.slice_ref(responses)),
            _ => (Vec::new(), reply),
        }
    }
}

fn keys_of(Command { database, args }: &Command) -> impl Iterator<Item = StrongKey> {
    let spec = args.first().and_then(|name| table::find(name));
    let keys = spec.into_iter().flat_map(|spec| spec.keys_of(*database, args));
    keys.filter_map(|(database, key)| strong_key(database, key).ok())
}

/// Evaluates the program of a [`Task`] on the leader. Returns its result, or the program that must replace it because
/// it needs other keys. Returns `None` if the code is not a batch.
///
/// A replacement that needs pages also reads those that the programs in `later` need. They can then all run in one
/// evaluation, instead of each costing a log entry of its own.
pub fn evaluate_or_replace<'a>(
    program: &Program,
    snapshot: &Snapshot,
    later: impl IntoIterator<Item = &'a Program>,
) -> Option<Result<Execution, Program>> {
    clock::observe(snapshot);
    let mut task = Task::of_program(program)?;
    if let Some(execution) = task.run(snapshot) {
        return Some(Ok(execution));
    }
    if task.keys.last().is_some_and(StrongKey::is_reserved) {
        task.add_pages_of(later, snapshot);
    }
    Some(Err(task.to_program()))
}
