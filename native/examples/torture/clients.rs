//! Clients of the eventual keys. Each moves between nodes, reads, writes and deletes a few hot keys and many cold ones,
//! and records the responses. Clients never retry, because a request without a response may have been applied.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hyper::Method;
use quorate_core::rng::Rng;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::history::{Action, Operation, Outcome};
use crate::http::{RequestError, Response, Session, may_have_taken_effect};

/// The number of hot keys, and the share of operations that go to them.
const HOT_KEYS: u64 = 16;
const HOT_PER_MILLION: u32 = 250_000;
/// The total number of keys.
const KEYS: u64 = 512;
/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The minimum delay after each operation.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The maximum number of operations over all clients. Two thirds are writes, which is close to the oracle's limit.
const OPERATIONS_MAX: u128 = 250_000;
/// The delay after a failed operation, before the client continues on another node.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The number of owners in a read or write quorum.
const QUORUM: usize = 2;

/// The running clients.
pub(crate) struct Clients {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    nodes: Vec<(String, SocketAddr)>,
    began: Instant,
    pause: Duration,
    stop: AtomicBool,
    acknowledged: Arc<AtomicU64>,
    operations: Mutex<Vec<Operation>>,
}

impl Clients {
    /// Starts `count` clients against `nodes`, paced so that a run of `length` stays within `OPERATIONS_MAX`.
    pub(crate) fn start(nodes: Vec<(String, SocketAddr)>, count: u64, length: Duration, seed: u64) -> Self {
        let shared = Arc::new(Shared {
            nodes,
            began: Instant::now(),
            pause: pause_of(count, length),
            stop: AtomicBool::new(false),
            acknowledged: Arc::default(),
            operations: Mutex::default(),
        });
        let mut tasks = JoinSet::new();
        for number in 0..count {
            tasks.spawn(Client::new(shared.clone(), number, seed).run());
        }
        Self { shared, tasks }
    }

    /// Returns the origin of the history's times.
    pub(crate) fn began(&self) -> Instant {
        self.shared.began
    }

    /// Returns the shared counter of successful operations.
    pub(crate) fn acknowledged(&self) -> Arc<AtomicU64> {
        self.shared.acknowledged.clone()
    }

    /// Waits for the operations in flight and returns the history of all clients.
    pub(crate) async fn stop(mut self) -> Vec<Operation> {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.expect("a client does not panic");
        }
        std::mem::take(&mut self.shared.operations.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

struct Client {
    shared: Arc<Shared>,
    number: u64,
    rng: Rng,
    /// The index of the current node.
    node: usize,
    session: Session,
    /// The latest context received for each key.
    contexts: BTreeMap<String, String>,
    /// The number of values generated so far.
    written: u64,
}

impl Client {
    fn new(shared: Arc<Shared>, number: u64, seed: u64) -> Self {
        let mut rng = Rng::labelled(seed, &format!("client {number}"));
        let node = random_index(&mut rng, shared.nodes.len());
        let session = Session::new(shared.nodes[node].1, REQUEST_TIMEOUT);
        Self { shared, number, rng, node, session, contexts: BTreeMap::new(), written: 0 }
    }

    async fn run(mut self) {
        while !self.shared.stop.load(Ordering::Relaxed) {
            let hot = self.rng.chance(HOT_PER_MILLION);
            let number = if hot { self.rng.below(HOT_KEYS) } else { HOT_KEYS + self.rng.below(KEYS - HOT_KEYS) };
            let key = format!("key-{number}");
            let action = self.choose(&key);
            let invoked_us = self.now_us();
            let received = execute(&mut self.session, &key, &action).await;
            let outcome = outcome(&action, received);
            let succeeded = matches!(outcome, Outcome::Acknowledged { .. } | Outcome::Shown { .. });
            if let Outcome::Acknowledged { context, .. } | Outcome::Shown { context, .. } = &outcome {
                self.contexts.insert(key.clone(), context.clone());
                self.shared.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            let (returned_us, node) = (self.now_us(), self.shared.nodes[self.node].0.clone());
            let operation = Operation { client: self.number, node, key, invoked_us, returned_us, action, outcome };
            self.shared.operations.lock().unwrap_or_else(PoisonError::into_inner).push(operation);
            if !succeeded || self.rng.chance(50_000) {
                self.switch_node();
            }
            sleep(if succeeded { self.shared.pause } else { RETRY_PAUSE.max(self.shared.pause) }).await;
        }
    }

    /// Picks an action: a third are reads, a quarter blind writes, a third writes with a context, and the rest deletes.
    /// A client that needs a context and has none reads instead.
    fn choose(&mut self, key: &str) -> Action {
        let choice = self.rng.below(100);
        let known = self.contexts.get(key).cloned();
        match (choice, known) {
            (0..33, _) | (57.., None) => Action::Get { strict: choice.is_multiple_of(2) },
            (33..57, _) => Action::Put { value: self.next_value(), context: None },
            (57..90, Some(context)) => Action::Put { value: self.next_value(), context: Some(context) },
            (90.., Some(context)) => Action::Delete { context },
        }
    }

    fn next_value(&mut self) -> String {
        self.written += 1;
        format!("{}-{}", self.number, self.written)
    }

    fn switch_node(&mut self) {
        let nodes = self.shared.nodes.len();
        self.node = (self.node + 1 + random_index(&mut self.rng, nodes - 1)) % nodes;
        self.session = Session::new(self.shared.nodes[self.node].1, REQUEST_TIMEOUT);
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.shared.began.elapsed().as_micros()).expect("the elapsed time fits 64 bits")
    }
}

/// Returns the delay between operations that keeps a run within `OPERATIONS_MAX`.
fn pause_of(clients: u64, length: Duration) -> Duration {
    let pause_ms = length.as_millis() * u128::from(clients) / OPERATIONS_MAX;
    PAUSE_MIN.max(Duration::from_millis(u64::try_from(pause_ms).unwrap_or(u64::MAX)))
}

/// Returns a random index below `count`.
pub(crate) fn random_index(rng: &mut Rng, count: usize) -> usize {
    let count = u64::try_from(count).expect("a count fits 64 bits");
    usize::try_from(rng.below(count)).expect("the index is below the count")
}

/// Sends the request for one operation, without retrying.
pub(crate) async fn execute(session: &mut Session, key: &str, action: &Action) -> Result<Response, RequestError> {
    let path = format!("/api/v1/data/{key}");
    match action {
        Action::Get { strict: false } => session.send(Method::GET, &path, None, None).await,
        Action::Get { strict: true } => session.send(Method::GET, &format!("{path}?pr={QUORUM}"), None, None).await,
        Action::Put { value, context } => {
            let body = serde_json::json!({ "value": value }).to_string();
            session.send(Method::PUT, &path, context.as_deref(), Some(body)).await
        }
        Action::Delete { context } => session.send(Method::DELETE, &path, Some(context), None).await,
    }
}

/// Classifies the result of a request.
pub(crate) fn outcome(action: &Action, received: Result<Response, RequestError>) -> Outcome {
    let is_indeterminate = !matches!(action, Action::Get { .. }) && may_have_taken_effect(&received);
    let response = match received {
        Ok(response) => response,
        Err(RequestError::NotReached(why)) => return Outcome::Failed(why),
        Err(RequestError::NoResponse(why)) => return Outcome::Unknown(why),
    };
    match (action, response.status, response.context) {
        (Action::Get { .. }, 200 | 404, Some(context)) => Outcome::Shown { values: values(&response.body), context },
        (Action::Put { .. } | Action::Delete { .. }, 200, Some(context)) => {
            let coordinator = response.body["responsible_node"].as_str().unwrap_or_default().to_owned();
            Outcome::Acknowledged { context, coordinator, strict: is_strict(&response.body) }
        }
        (_, status, _) => {
            let code = response.body["error"]["code"].as_str().unwrap_or("no code");
            let why = format!("{status} {code}");
            if is_indeterminate { Outcome::Unknown(why) } else { Outcome::Failed(why) }
        }
    }
}

/// Returns all values in a response; none if the key is absent.
fn values(body: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match body["siblings"].as_array() {
        Some(siblings) => siblings.iter().map(|sibling| text(&sibling["value"])).collect(),
        None => body.get("value").into_iter().map(text).collect(),
    }
}

/// Returns whether a quorum of owners had the write when it was acknowledged.
fn is_strict(body: &Value) -> bool {
    let owners = body["replication_nodes"].as_array();
    let successful = body["replication_result"]["successful_nodes"].as_array();
    let (Some(owners), Some(successful)) = (owners, successful) else { return false };
    successful.iter().filter(|node| owners.contains(node)).count() >= QUORUM
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn outcome_of(action: &Action, status: u16, body: Value) -> Outcome {
        outcome(action, Ok(Response { status, context: Some("c".into()), body }))
    }

    #[test]
    fn responses_are_classified_and_a_missing_one_is_indeterminate() {
        let get = Action::Get { strict: true };
        let put = Action::Put { value: "v".into(), context: None };
        let shown = |body| match outcome_of(&get, 200, body) {
            Outcome::Shown { values, .. } => values,
            other => panic!("{other:?}"),
        };
        assert_eq!(shown(json!({"value": "a"})), ["a"]);
        assert_eq!(shown(json!({"value": "a", "siblings": [{"value": "a"}, {"value": "b"}]})), ["a", "b"]);
        assert!(matches!(outcome_of(&get, 404, json!({})), Outcome::Shown { values, .. } if values.is_empty()));
        let error = |code: &str| json!({"error": {"code": code}});
        assert!(matches!(outcome_of(&put, 503, error("quorum_not_met")), Outcome::Unknown(_)));
        assert!(matches!(outcome_of(&put, 503, error("not_ready")), Outcome::Failed(_)));
        assert!(matches!(outcome_of(&get, 504, error("timeout")), Outcome::Failed(_)));
        assert!(matches!(outcome(&put, Err(RequestError::NoResponse("late".into()))), Outcome::Unknown(_)));
        assert!(matches!(outcome(&put, Err(RequestError::NotReached("refused".into()))), Outcome::Failed(_)));
        for (successful, expected) in [(json!(["a", "b"]), true), (json!(["a", "x"]), false)] {
            let result =
                json!({"replication_nodes": ["a", "b", "c"], "replication_result": {"successful_nodes": successful}});
            assert!(
                matches!(outcome_of(&put, 200, result), Outcome::Acknowledged { strict, .. } if strict == expected)
            );
        }
    }

    #[test]
    fn long_runs_are_slow_enough_for_the_oracle() {
        assert_eq!(pause_of(32, Duration::from_secs(300)), PAUSE_MIN);
        assert_eq!(pause_of(32, Duration::from_secs(6_000)), Duration::from_millis(768));
    }
}
