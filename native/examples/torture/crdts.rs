//! Clients of counters, sets, maps and TTLs. They share keys, but each increment, member and field is written once, so the
//! responses decide whether the healed cluster must have it, must lack it, or may do either.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use hyper::Method;
use quorate_core::rng::Rng;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::clients::random_index;
use crate::http::{Session, may_have_taken_effect};

const CLIENTS: u32 = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
const PAUSE: Duration = Duration::from_millis(50);
const TTL: Duration = Duration::from_secs(2);
/// The time for which nodes may disagree about an expiry.
const MARGIN: Duration = Duration::from_millis(500);
/// The timeout for one final read, including retries.
const READ_WITHIN: Duration = Duration::from_secs(30);
/// The number of rounds that share a key. Each increment is another power of four, and their sum must fit 63 bits.
const ROUNDS_PER_KEY: u32 = 30;

/// For each key and item, whether it must be there in the end; `None` if either is right. Item n is the increment by 4^n,
/// or the member or field with that number as its name.
type Expected = BTreeMap<String, BTreeMap<u32, Option<bool>>>;

/// The running clients.
pub(crate) struct Changers {
    shared: Arc<Shared>,
    tasks: JoinSet<Expected>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    rounds: AtomicU32,
}

impl Changers {
    pub(crate) fn start(addresses: &[SocketAddr], seed: u64) -> Self {
        let (shared, mut tasks) = (Arc::new(Shared::default()), JoinSet::new());
        for number in 0..CLIENTS {
            let sessions = addresses.iter().map(|address| Session::new(*address, REQUEST_TIMEOUT)).collect();
            let rng = Rng::labelled(seed, &format!("changer {number}"));
            tasks.spawn(Client { sessions, rng, expected: Expected::new() }.run(shared.clone()));
        }
        Self { shared, tasks }
    }

    /// Waits for the rounds in progress.
    pub(crate) async fn stop(self) -> Changed {
        self.shared.stop.store(true, Ordering::Relaxed);
        let mut expected = Expected::new();
        for (key, items) in self.tasks.join_all().await.into_iter().flatten() {
            expected.entry(key).or_default().extend(items);
        }
        Changed { expected, expired_at: Instant::now() + TTL + MARGIN }
    }
}

struct Client {
    sessions: Vec<Session>,
    rng: Rng,
    expected: Expected,
}

impl Client {
    async fn run(mut self, shared: Arc<Shared>) -> Expected {
        // The counters that get another increment once their first TTL has passed.
        let mut expiring: Vec<(Instant, String)> = Vec::new();
        while !shared.stop.load(Ordering::Relaxed) {
            let round = shared.rounds.fetch_add(1, Ordering::Relaxed);
            let (number, item) = (round / ROUNDS_PER_KEY, round % ROUNDS_PER_KEY);
            let name = item.to_string();
            self.add(format!("counter-{number}"), item, json!({ "add": 4_i64.pow(item) })).await;
            match self.rng.below(3) {
                0 => self.add(format!("set-{number}"), item, json!({ "insert": [name] })).await,
                1 => self.add(format!("map-{number}"), item, json!({ "set": { name: 1 } })).await,
                _ => expiring.extend(self.add_with_ttl(format!("ttl-{round}")).await),
            }
            if expiring.first().is_some_and(|(at, _)| *at <= Instant::now()) {
                self.add(expiring.remove(0).1, 1, json!({ "add": 4 })).await;
            }
        }
        self.expected
    }

    /// Adds an item, and sometimes removes a member or field again.
    async fn add(&mut self, key: String, item: u32, change: Value) {
        let mut stays = self.change(&key, &change).await;
        if stays == Some(true) && change.get("add").is_none() && self.rng.chance(400_000) {
            stays = self.change(&key, &json!({ "remove": [item.to_string()] })).await.map(|removed| !removed);
        }
        self.expected.entry(key).or_default().insert(item, stays);
    }

    /// Creates a counter with a TTL, which it may extend or remove. Returns when that TTL has passed, if it was set.
    async fn add_with_ttl(&mut self, key: String) -> Option<(Instant, String)> {
        let began = Instant::now();
        let added = self.change(&key, &json!({ "add": 1, "ttl_s": TTL.as_secs() })).await;
        let mut stays = added.map(|_| false);
        if added == Some(true) && self.rng.chance(700_000) {
            let change = json!({ "ttl_s": self.rng.chance(500_000).then_some(1_000_000) });
            stays = self.change(&key, &change).await.filter(|extended| !extended || began.elapsed() + MARGIN < TTL);
        }
        self.expected.entry(key.clone()).or_default().insert(0, stays);
        (added == Some(true)).then(|| (Instant::now() + TTL + MARGIN, key))
    }

    /// Sends a change to any node. Returns whether it has changed the key, if that is known.
    async fn change(&mut self, key: &str, change: &Value) -> Option<bool> {
        sleep(PAUSE).await;
        let (node, path) = (random_index(&mut self.rng, self.sessions.len()), format!("/api/v1/data/{key}"));
        match self.sessions[node].send(Method::POST, &path, None, Some(change.to_string())).await {
            Ok(response) if response.status == 200 => {
                Some(change.get("remove").is_none() || response.body["changed"] == 1)
            }
            failed => (!may_have_taken_effect(&failed)).then_some(false),
        }
    }
}

/// What all clients expect.
pub(crate) struct Changed {
    expected: Expected,
    expired_at: Instant,
}

impl Changed {
    /// Returns whether each item must be there, if that is known.
    pub(crate) fn items(&self) -> impl Iterator<Item = Option<bool>> {
        self.expected.values().flat_map(BTreeMap::values).copied()
    }

    /// Reads every key from every node after healing. Returns the violations.
    pub(crate) async fn check(&self, addresses: &[SocketAddr]) -> Vec<String> {
        sleep_until(self.expired_at).await;
        let mut errors = Vec::new();
        if !self.items().any(|stays| stays == Some(true)) {
            errors.push("no change of a CRDT was acknowledged".into());
        }
        for address in addresses {
            let mut session = Session::new(*address, READ_WITHIN);
            for (key, items) in &self.expected {
                match read(&mut session, key).await {
                    Some(value) if fits(&value, items) => {}
                    Some(value) => errors.push(format!("{address} returns {value} for {key}, expected {items:?}")),
                    None => errors.push(format!("{address} cannot read {key} after healing")),
                }
            }
        }
        errors
    }
}

/// Returns the value of a key on all its owners, or `null` if it is absent.
async fn read(session: &mut Session, key: &str) -> Option<Value> {
    let (deadline, path) = (Instant::now() + READ_WITHIN, format!("/api/v1/data/{key}?r=3&sloppy=false"));
    while Instant::now() < deadline {
        match session.send(Method::GET, &path, None, None).await {
            Ok(response) if matches!(response.status, 200 | 404) => return Some(response.body["value"].clone()),
            _ => sleep(PAUSE).await,
        }
    }
    None
}

/// Returns true if a value has the expected items, none of them twice, and no others.
fn fits(value: &Value, items: &BTreeMap<u32, Option<bool>>) -> bool {
    (0..u64::BITS / 2).all(|item| {
        let times = match value {
            Value::Number(sum) => sum.as_u64().unwrap_or(u64::MAX) / 4_u64.pow(item) % 4,
            Value::Array(members) => members.contains(&item.to_string().into()).into(),
            _ => value.get(item.to_string()).is_some().into(),
        };
        items.get(&item).unwrap_or(&Some(false)).map_or(times <= 1, |stays| times == u64::from(stays))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_repeated_and_rejected_items_are_detected() {
        let items = [(0, Some(true)), (1, None), (2, Some(false))].into();
        for value in [json!(1), json!(5), json!(["0", "1"]), json!({ "0": 1 })] {
            assert!(fits(&value, &items), "{value}");
        }
        for value in [json!(null), json!(2), json!(9), json!(17), json!(65), json!(["0", "2"]), json!({ "1": 1 })] {
            assert!(!fits(&value, &items), "{value}");
        }
    }
}
