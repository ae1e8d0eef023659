//! Executes commands on strong keys. Reads are evaluated on this node, on values from one linearizable read. Anything else
//! is a program that the leader evaluates.

use std::hash::{BuildHasher as _, RandomState};

use bytes::Bytes;
use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_READ_BYTES_MAX};
use quorate_core::time::WallTime;
use quorate_core::transaction::{
    Execution, Op, OpResult, Program, ResponsePayload, Revision, Snapshot, Stored, StrongError, StrongKey, StrongQuery,
    StrongResponse, Transaction, TransactionError, Watched,
};
use quorate_redis::{Batch, Command, Step, Task, object};

use super::group::Group;
use crate::epoch;
use crate::memory::UNCHARGED_BYTES;
use crate::redis::limits::{GROUP_KEYS_MAX, INLINE_WORK_MAX, STRONG_KEY_BYTES};
use crate::redis::port::Port;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::security::tokens::Prefixes;

/// The attempts of `WATCH` to find its keys without one that has just expired.
const WATCH_ATTEMPTS: usize = 3;
/// The attempts of a read to find its pages, or the keys of its script, on this node. The leader can lock them, so that
/// they stop changing.
const LOCAL_ATTEMPTS: usize = 8;

/// Executes a group atomically, and returns its responses. The group keeps its steps.
pub(crate) async fn execute(
    service: &Service,
    session: &mut Session,
    group: &mut Group,
    watched: Vec<Watched>,
) -> Result<Bytes, StrongError> {
    let (mut keys, string_bytes_max) = (group.keys(), service.string_bytes_max(Port::Strong));
    if let Some(value) = plain_set(&group.steps).filter(|value| value.len() <= string_bytes_max)
        && let Some(key) = keys.pop()
    {
        let put = Op::Put { key, value: object::string(value.clone()), ttl_ms: None };
        service.strong(StrongQuery::Transact { name: None, transaction: Transaction::of(vec![put]) }).await?;
        return Ok(Bytes::from_static(b"+OK\r\n"));
    }
    charge_keys(session, keys.len() + watched.len()).await?;
    let (seed, steps) = (RandomState::new().hash_one(0), std::mem::take(&mut group.steps));
    let mut task = Task::new(Batch { protocol: session.protocol, string_bytes_max, seed, steps }, keys, watched);
    if group.has_script() {
        let prefixes = session.token.as_ref().and_then(|token| token.grant.prefixes.as_ref());
        task.allow_undeclared_keys(prefixes.map(Prefixes::to_vec), service.audit.is_some());
    }
    let reply = loop {
        match execute_task(service, session, group, &mut task).await {
            // A script may have asked for these values only because a key that had not been read looked absent.
            Err(StrongError::Transaction(TransactionError::ReadsTooMuch) | StrongError::Corrupt { .. })
                if task.stop_speculating() => {}
            reply => break reply,
        }
    };
    group.steps = task.batch.steps;
    let (written, responses) = Task::split_reply(reply?);
    group.add_script_keys(written);
    Ok(responses)
}

/// Waits for the memory that the keys of a request take.
async fn charge_keys(session: &Session, keys: usize) -> Result<(), StrongError> {
    session.account.spend(keys * STRONG_KEY_BYTES).await.map_err(|_| StrongError::Overloaded)
}

async fn execute_task(
    service: &Service,
    session: &mut Session,
    group: &Group,
    task: &mut Task,
) -> Result<Bytes, StrongError> {
    let writes = group.writes();
    let mut attempts = if task.watched.is_empty() && !group.needs_leader_clock() { LOCAL_ATTEMPTS } else { 0 };
    while attempts > 0 && (!writes || task.keys.is_empty()) {
        let found = read(service, session, &task.keys).await?;
        if found.has_expired_key() {
            break;
        }
        match evaluate(service, session, group, task, found).await? {
            Local::Done(execution) => return Ok(execution.reply),
            Local::NeedsKeys => attempts -= 1,
            Local::NeededMemory => {}
        }
    }
    match run(service, task.to_program()).await {
        Err(StrongError::Full) => Box::pin(execute_without_space(service, session, group, task)).await,
        reply if writes => reply,
        reply => reply.map_err(without_writes),
    }
}

/// Executes a task for which the log has no space, provided that it changes nothing. As over HTTP, a key then exists
/// until its expiry is in the log.
async fn execute_without_space(
    service: &Service,
    session: &mut Session,
    group: &Group,
    task: &mut Task,
) -> Result<Bytes, StrongError> {
    loop {
        task.keys.extend(task.watched.iter().map(|watched| watched.key.clone()));
        task.keys.sort_unstable();
        task.keys.dedup();
        let found = read(service, session, &task.keys).await?;
        if let Local::Done(Execution { writes, reply }) = evaluate(service, session, group, task, found).await? {
            return if writes.is_empty() { Ok(reply) } else { Err(StrongError::Full) };
        }
    }
}

/// Adapts the error of a program that only reads: it has changed nothing, whatever its outcome.
fn without_writes(error: StrongError) -> StrongError {
    match error {
        StrongError::NoMajority { .. } => StrongError::NoMajority { write: false },
        error => error,
    }
}

/// Returns the value of a lone `SET` without options, which needs no evaluation.
fn plain_set(steps: &[Step]) -> Option<&Bytes> {
    let [Step::Command(Command { args, .. })] = steps else { return None };
    let [name, _, value] = &args[..] else { return None };
    name.eq_ignore_ascii_case(b"set").then_some(value)
}

/// Reads keys for `WATCH`.
pub(crate) async fn watch(
    service: &Service,
    session: &mut Session,
    keys: Vec<StrongKey>,
) -> Result<Vec<Watched>, StrongError> {
    charge_keys(session, keys.len()).await?;
    let mut found = read(service, session, &keys).await?;
    for _ in 1..WATCH_ATTEMPTS {
        if !found.has_expired_key() {
            break;
        }
        // An empty program commits the time. Otherwise the expiry would count as a change after `WATCH`.
        let empty = Program { keys: keys.clone(), watched: Vec::new(), code: Batch::default().encode() };
        match run(service, empty).await {
            Ok(_) => {}
            Err(StrongError::Full) => break,
            Err(error) => return Err(without_writes(error)),
        }
        found = read(service, session, &keys).await?;
    }
    let watched = |(key, stored): (StrongKey, &Option<Stored>)| Watched {
        key,
        at: found.revision,
        version: stored.as_ref().map(Stored::version),
    };
    Ok(keys.into_iter().zip(&found.values).map(watched).collect())
}

/// The result of a linearizable read.
struct Values {
    revision: Revision,
    clock_ms: u64,
    values: Vec<Option<Stored>>,
    /// The memory that the connection held before the read.
    spent_before: usize,
}

impl Values {
    /// Returns the snapshot for the task whose keys were read.
    fn into_snapshot(self, Task { keys, watched, .. }: &Task) -> Snapshot {
        let version = |key| self.values.get(keys.binary_search(key).ok()?)?.as_ref().map(Stored::version);
        let has_watched_change = watched.iter().any(|watched| version(&watched.key) != watched.version);
        let items = keys.iter().zip(self.values).filter_map(|(key, stored)| Some((key.clone(), stored?.into())));
        Snapshot {
            clock_ms: self.clock_ms,
            wall: WallTime(epoch::now_ms()),
            items: items.collect(),
            has_watched_change,
            // It only decides whether a batch would write.
            allows_pages: true,
        }
    }

    /// Returns true if a key has expired, but no log entry says so yet. Another node, or the next leader, could still
    /// see it.
    fn has_expired_key(&self) -> bool {
        self.values.iter().flatten().any(|stored| stored.deadline_ms.is_some_and(|at| at < self.clock_ms))
    }
}

/// Reads keys. It reserves little memory at first, and more if the values need it.
async fn read(service: &Service, session: &mut Session, keys: &[StrongKey]) -> Result<Values, StrongError> {
    let spent_before = session.account.spent();
    if keys.is_empty() {
        return Ok(Values { revision: Revision(0), clock_ms: 0, values: Vec::new(), spent_before });
    }
    let mut bytes_max = (2 * session.read_bytes).clamp(UNCHARGED_BYTES, TRANSACTION_BYTES_MAX);
    loop {
        let query = StrongQuery::Read { keys: keys.to_vec(), bytes_max: u32::try_from(bytes_max).unwrap_or(u32::MAX) };
        match service.strong(query).await {
            Ok(StrongResponse { revision, clock_ms, found: ResponsePayload::Values(values) }) => {
                session.read_bytes = values.iter().flatten().map(|stored| stored.value.bytes.len()).sum();
                return Ok(Values { revision, clock_ms, values, spent_before });
            }
            Ok(_) => return Err(StrongError::NoMajority { write: false }),
            Err(StrongError::Transaction(TransactionError::ReadsTooMuch)) if bytes_max < TRANSACTION_READ_BYTES_MAX => {
                bytes_max =
                    if bytes_max < TRANSACTION_BYTES_MAX { TRANSACTION_BYTES_MAX } else { TRANSACTION_READ_BYTES_MAX };
            }
            Err(error) => return Err(error),
        }
    }
}

/// The result of an evaluation on this node. Unless it is done, the keys must be read again.
enum Local {
    Done(Execution),
    NeedsKeys,
    NeededMemory,
}

/// Evaluates a task on the values of its keys.
async fn evaluate(
    service: &Service,
    session: &Session,
    group: &Group,
    task: &mut Task,
    found: Values,
) -> Result<Local, StrongError> {
    let (mark, snapshot) = (found.spent_before, found.into_snapshot(task));
    let is_small = task.keys.len() <= GROUP_KEYS_MAX && group.size.bytes * session.read_bytes <= INLINE_WORK_MAX;
    let execution = if is_small && !group.may_be_slow() {
        task.run(&snapshot)
    } else {
        let result = service.runtime.evaluate(task.clone(), snapshot.clone()).await.ok_or(StrongError::Overloaded)?;
        result.map_err(|extended| *task = *extended).ok()
    };
    drop(snapshot);
    let Some(execution) = execution else {
        return session
            .account
            .resize(mark, mark)
            .await
            .map(|()| Local::NeedsKeys)
            .map_err(|_| StrongError::Overloaded);
    };
    if Batch::must_split(&execution) || execution.reply.len() > service.program_limits().returned_bytes {
        return Err(TransactionError::ReturnsTooMuch.into());
    }
    // The responses are copied to the output.
    if session.account.try_spend(2 * execution.reply.len()) {
        return Ok(Local::Done(execution));
    }
    drop(execution);
    session.account.prepare_retry(mark).await.map(|()| Local::NeededMemory).map_err(|_| StrongError::Overloaded)
}

async fn run(service: &Service, program: Program) -> Result<Bytes, StrongError> {
    if let ResponsePayload::Outcome(mut outcome) = service.strong(StrongQuery::Run { name: None, program }).await?.found
        && let Some(OpResult::Reply(responses)) = outcome.results.pop()
    {
        return Ok(responses);
    }
    Err(StrongError::NoMajority { write: true })
}
