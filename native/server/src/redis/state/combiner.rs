//! Combines the small requests that different connections make at the same moment into one request for strong keys.
//! They then share a log entry or a read. While one is in flight, the next one collects requests (group commit).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::limits::TRANSACTION_KEYS_MAX;
use quorate_core::transaction::{
    Op, Outcome, ResponsePayload, StrongError, StrongKey, StrongQuery, StrongReply, StrongRequest, StrongResponse,
    Transaction, TransactionError,
};
use tokio::sync::{mpsc, oneshot};

use crate::observability::spans;
use crate::redis::limits::COMBINED_VALUE_BYTES_MAX;
use crate::runtime::{Runtime, Waiter};

/// The longest time for which requests wait for the previous group, so that they do not add its timeout to their own.
const WAIT_MAX: Duration = Duration::from_millis(3);

/// A handle to the tasks that combine requests.
pub(crate) struct Combiner {
    runtime: Arc<Runtime>,
    /// A connection has one request in flight, so the connection limit bounds the queues.
    reads: mpsc::UnboundedSender<Waiting>,
    puts: mpsc::UnboundedSender<Waiting>,
}

struct Waiting {
    query: StrongQuery,
    waiter: Waiter,
    reply: oneshot::Sender<StrongReply>,
}

impl Combiner {
    pub(crate) fn start(runtime: Arc<Runtime>) -> Self {
        let [reads, puts] = [(); 2].map(|()| {
            let (queue, waiting) = mpsc::unbounded_channel();
            tokio::spawn(combine(runtime.clone(), waiting));
            queue
        });
        Self { runtime, reads, puts }
    }

    /// Executes a request, together with others if it is a small unconditional put or a read of one small value.
    pub(crate) async fn execute(&self, query: StrongQuery) -> StrongReply {
        // Another task could not add to the trace of a sampled request.
        if combinable_key(&query).is_none() || spans::current().is_some() {
            return execute(&self.runtime, Waiter::current(), query).await;
        }
        let (write, (reply, receiver)) = (query.writes(), oneshot::channel());
        let queue = if write { &self.puts } else { &self.reads };
        let waiter = if write { Waiter::current() } else { Waiter::Node };
        queue.send(Waiting { query, waiter, reply }).map_err(|_| stopping())?;
        receiver.await.unwrap_or(Err(StrongError::NoMajority { write }))
    }
}

fn stopping() -> StrongError {
    StrongError::NotBootstrapped { reason: "this node is stopping".into() }
}

async fn execute(runtime: &Runtime, waiter: Waiter, query: StrongQuery) -> StrongReply {
    runtime.strong_for(waiter, StrongRequest { query, timeout: None }).await.unwrap_or_else(|| Err(stopping()))
}

async fn combine(runtime: Arc<Runtime>, mut queue: mpsc::UnboundedReceiver<Waiting>) {
    while let Some(first) = queue.recv().await {
        // Lets the other connections that are ready add their requests.
        tokio::task::yield_now().await;
        let others = std::iter::from_fn(|| queue.try_recv().ok()).take(TRANSACTION_KEYS_MAX - 1);
        let groups = groups(std::iter::once(first).chain(others)).into_iter();
        let executing = join_all(groups.map(|group| tokio::spawn(execute_group(runtime.clone(), group))));
        let _ = tokio::time::timeout(WAIT_MAX, executing).await;
    }
}

fn combinable_key(query: &StrongQuery) -> Option<&StrongKey> {
    match query {
        StrongQuery::Read { keys, bytes_max } if keys.len() == 1 => {
            keys.first().filter(|_| *bytes_max as usize <= COMBINED_VALUE_BYTES_MAX)
        }
        StrongQuery::Transact { name: None, transaction } if transaction.conditions.is_empty() => {
            let [Op::Put { key, value, .. }] = &transaction.then[..] else { return None };
            (key.as_bytes().len() + value.bytes.len() <= COMBINED_VALUE_BYTES_MAX / 2).then_some(key)
        }
        _ => None,
    }
}

/// Splits requests of one kind into groups that write each key once, so that a watch sees every put.
fn groups(requests: impl Iterator<Item = Waiting>) -> Vec<Vec<Waiting>> {
    let mut groups: Vec<Vec<Waiting>> = Vec::new();
    for request in requests {
        let key = combinable_key(&request.query);
        let fits = |group: &&mut Vec<Waiting>| {
            !request.query.is_proposal() || group.iter().all(|other| combinable_key(&other.query) != key)
        };
        match groups.iter_mut().find(fits) {
            Some(group) => group.push(request),
            None => groups.push(vec![request]),
        }
    }
    groups
}

fn combined(group: &[Waiting]) -> StrongQuery {
    let (mut keys, mut bytes_max, mut puts) = (Vec::new(), 0, Vec::new());
    for Waiting { query, .. } in group {
        match query {
            StrongQuery::Read { keys: own, bytes_max: own_max } => {
                keys.extend_from_slice(own);
                bytes_max += own_max;
            }
            StrongQuery::Transact { transaction, .. } => puts.extend_from_slice(&transaction.then),
            _ => unreachable!("only reads and transactions are queued"),
        }
    }
    match keys.is_empty() {
        true => StrongQuery::Transact { name: None, transaction: Transaction::of(puts) },
        false => StrongQuery::Read { keys, bytes_max },
    }
}

async fn execute_group(runtime: Arc<Runtime>, group: Vec<Waiting>) {
    let waiters = Waiter::Group(group.iter().map(|waiting| waiting.waiter.clone()).collect());
    let result = execute(&runtime, waiters, combined(&group)).await;
    // Each caller repeats such a read with a larger reservation. Alone, it would load a large value only to be rejected.
    let needs_reservation = result == Err(TransactionError::ReadsTooMuch.into()) && !group[0].query.is_proposal();
    // These errors change nothing, and may concern only one of the keys or clients.
    if group.len() > 1
        && !needs_reservation
        && matches!(result, Err(StrongError::Transaction(_) | StrongError::Corrupt { .. } | StrongError::Abandoned))
    {
        let alone =
            |Waiting { query, waiter, reply }| async { reply.send(execute(&runtime, waiter, query).await).is_ok() };
        join_all(group.into_iter().map(alone)).await;
        return;
    }
    for (index, Waiting { query, reply, .. }) in group.into_iter().enumerate() {
        let _ = reply.send(result.as_ref().map_err(Clone::clone).and_then(|response| share(response, index, &query)));
    }
}

/// Returns the response to the request at `index` of a group.
fn share(response: &StrongResponse, index: usize, query: &StrongQuery) -> StrongReply {
    let found = match (&response.found, query) {
        (ResponsePayload::Values(values), StrongQuery::Read { bytes_max, .. }) if index < values.len() => {
            if values[index].as_ref().is_some_and(|stored| stored.value.bytes.len() > *bytes_max as usize) {
                return Err(TransactionError::ReadsTooMuch.into());
            }
            ResponsePayload::Values(vec![values[index].clone()])
        }
        (ResponsePayload::Outcome(outcome), _) if index < outcome.results.len() => {
            ResponsePayload::Outcome(Outcome { results: vec![outcome.results[index].clone()], ..*outcome })
        }
        _ => return Err(StrongError::NoMajority { write: query.writes() }),
    };
    Ok(StrongResponse { found, ..*response })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_core::transaction::{Revision, Stored};
    use quorate_core::value::Value;

    use super::*;

    fn key(name: &'static str) -> StrongKey {
        StrongKey::new(Bytes::from_static(name.as_bytes())).expect("a valid key")
    }

    fn put(names: &[&'static str], bytes: usize) -> StrongQuery {
        let put = |name| Op::Put { key: key(name), value: Value::json(vec![b'1'; bytes]), ttl_ms: None };
        StrongQuery::Transact { name: None, transaction: Transaction::of(names.iter().copied().map(put).collect()) }
    }

    fn read(names: &[&'static str], bytes_max: u32) -> StrongQuery {
        StrongQuery::Read { keys: names.iter().copied().map(key).collect(), bytes_max }
    }

    #[test]
    fn only_small_requests_for_one_key_are_combined() {
        for (query, is_combined) in [
            (put(&["a"], 100), true),
            (put(&["a"], 10_000), false),
            (put(&["a", "b"], 1), false),
            (read(&["a"], 16_384), true),
            (read(&["a"], 16_385), false),
            (read(&["a", "b"], 1), false),
        ] {
            assert_eq!(combinable_key(&query).is_some(), is_combined, "{query:?}");
        }
    }

    #[test]
    fn a_group_writes_each_key_once() {
        for (queries, expected) in [
            (vec![put(&["a"], 1), put(&["a"], 1), put(&["b"], 1)], vec![put(&["a", "b"], 1), put(&["a"], 1)]),
            (vec![read(&["a"], 2), read(&["a"], 3)], vec![read(&["a", "a"], 5)]),
        ] {
            let groups = groups(queries.into_iter().map(|query| Waiting {
                query,
                waiter: Waiter::Node,
                reply: oneshot::channel().0,
            }));
            assert_eq!(groups.iter().map(|group| combined(group)).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn each_read_of_a_group_keeps_its_own_size_limit() {
        let revision = Revision(1);
        let stored = Some(Stored { revision, created: revision, deadline_ms: None, value: Value::json("123") });
        let response = |values| StrongResponse { revision, clock_ms: 0, found: ResponsePayload::Values(values) };
        let both = response(vec![None, stored.clone()]);
        assert_eq!(share(&both, 0, &read(&["a"], 2)), Ok(response(vec![None])));
        assert_eq!(share(&both, 1, &read(&["b"], 3)), Ok(response(vec![stored])));
        assert_eq!(share(&both, 1, &read(&["b"], 2)), Err(TransactionError::ReadsTooMuch.into()));
    }
}
