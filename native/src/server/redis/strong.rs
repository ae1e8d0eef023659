//! Executes commands on strong keys. Reads are evaluated on this node, on values from one linearizable read. Anything else
//! is a program that the leader evaluates.

use std::hash::{BuildHasher as _, RandomState};

use bytes::Bytes;
use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_READ_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX};
use quorate_core::time::WallTime;
use quorate_core::transaction::{
    Done, Execution, Found, Op, Program, Revision, Snapshot, Stored, StrongAnswer, StrongError, StrongKey, StrongQuery,
    Transaction, TransactionError, Watched,
};
use quorate_redis::object::Object;
use quorate_redis::{Batch, Command, Step};

use super::group::Group;
use super::limits::INLINE_WORK_MAX;
use super::service::{Port, Service};
use super::session::Session;
use crate::epoch;
use crate::server::memory::UNCHARGED_BYTES;

/// The attempts of `WATCH` to find its keys without one that has just expired.
const WATCH_ATTEMPTS: usize = 3;

/// Executes a group atomically, and returns its responses. The group is unchanged afterwards.
pub(super) async fn execute(
    service: &Service,
    session: &mut Session,
    group: &mut Group,
    watched: Vec<Watched>,
) -> Result<Bytes, StrongError> {
    let (mut keys, string_bytes_max) = (group.keys(), service.string_bytes_max(Port::Strong));
    if let Some(value) = plain_set(&group.steps).filter(|value| value.len() <= string_bytes_max)
        && let Some(key) = keys.pop()
    {
        let put = Op::Put { key, value: Object::String(value.clone()).encode(), ttl_ms: None };
        service.strong(StrongQuery::Transact { name: None, transaction: Transaction::of(vec![put]) }).await?;
        return Ok(Bytes::from_static(b"+OK\r\n"));
    }
    let (seed, steps) = (RandomState::new().hash_one(0), std::mem::take(&mut group.steps));
    let batch = Batch { protocol: session.protocol, string_bytes_max, seed, steps };
    let responses = async {
        let (writes, mark) = (group.writes(), session.account.spent());
        while !writes
            && watched.is_empty()
            && !group.needs_leader_clock()
            && let Some(snapshot) = snapshot(service, session, &keys).await?
        {
            let is_quick = !group.may_be_slow() && group.size.bytes * session.read_bytes <= INLINE_WORK_MAX;
            let responses = evaluate(service, &batch, snapshot, is_quick).await?;
            // They are copied to the output.
            if session.account.try_spend(2 * responses.len()) {
                return Ok(responses);
            }
            drop(responses);
            session.account.prepare_retry(mark).await.map_err(|_| StrongError::Overloaded)?;
        }
        let responses = run(service, Program { keys, watched, code: batch.encode() }).await;
        if writes { responses } else { responses.map_err(without_writes) }
    };
    let responses = responses.await;
    group.steps = batch.steps;
    responses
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
pub(super) async fn watch(
    service: &Service,
    session: &mut Session,
    keys: Vec<StrongKey>,
) -> Result<Vec<Watched>, StrongError> {
    let mut found = read(service, session, &keys).await?;
    for _ in 1..WATCH_ATTEMPTS {
        if !found.has_expired_key() {
            break;
        }
        // An empty program commits the time. Otherwise the expiry would count as a change after `WATCH`.
        let empty = Program { keys: keys.clone(), watched: Vec::new(), code: Batch::default().encode() };
        run(service, empty).await.map_err(without_writes)?;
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
}

impl Values {
    /// Returns true if a key has expired, but no log entry says so yet. Another node, or the next leader, could still
    /// see it.
    fn has_expired_key(&self) -> bool {
        self.values.iter().flatten().any(|stored| stored.deadline_ms.is_some_and(|at| at <= self.clock_ms))
    }
}

/// Reads keys. It reserves little memory at first, and more if the values need it.
async fn read(service: &Service, session: &mut Session, keys: &[StrongKey]) -> Result<Values, StrongError> {
    let mut bytes_max = (2 * session.read_bytes).clamp(UNCHARGED_BYTES, TRANSACTION_BYTES_MAX);
    loop {
        let query = StrongQuery::Read { keys: keys.to_vec(), bytes_max: u32::try_from(bytes_max).unwrap_or(u32::MAX) };
        match service.strong(query).await {
            Ok(StrongAnswer { revision, clock_ms, found: Found::Values(values) }) => {
                session.read_bytes = values.iter().flatten().map(|stored| stored.value.bytes.len()).sum();
                return Ok(Values { revision, clock_ms, values });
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

/// Returns the state of some keys, or `None` if only the leader can decide it.
async fn snapshot(
    service: &Service,
    session: &mut Session,
    keys: &[StrongKey],
) -> Result<Option<Snapshot>, StrongError> {
    let mut snapshot = Snapshot::default();
    if !keys.is_empty() {
        let found = read(service, session, keys).await?;
        if found.has_expired_key() {
            return Ok(None);
        }
        let items = keys.iter().zip(found.values).filter_map(|(key, stored)| Some((key.clone(), stored?.into())));
        (snapshot.clock_ms, snapshot.items) = (found.clock_ms, items.collect());
    }
    snapshot.wall = WallTime(epoch::now_ms());
    Ok(Some(snapshot))
}

async fn evaluate(service: &Service, batch: &Batch, snapshot: Snapshot, is_quick: bool) -> Result<Bytes, StrongError> {
    let execution =
        if is_quick { Some(batch.run(&snapshot)) } else { service.runtime.evaluate(batch.clone(), snapshot).await };
    let Execution { reply, .. } = execution.ok_or(StrongError::Overloaded)?;
    if reply.len() > TRANSACTION_RETURNED_BYTES_MAX {
        return Err(TransactionError::ReturnsTooMuch.into());
    }
    Ok(reply)
}

async fn run(service: &Service, program: Program) -> Result<Bytes, StrongError> {
    if let Found::Outcome(mut outcome) = service.strong(StrongQuery::Run { name: None, program }).await?.found
        && let Some(Done::Reply(responses)) = outcome.results.pop()
    {
        return Ok(responses);
    }
    Err(StrongError::NoMajority { write: true })
}
