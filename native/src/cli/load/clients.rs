//! The load clients. Each alternates between writing a new key and reading an acknowledged one until it is stopped.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hyper::StatusCode;
use quorate_client::transport::Connection;
use quorate_core::rng::Rng;
use quorate_server::config::Endpoint;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::requests;
use super::statistics::{Failed, Outcome, Sample, Statistics};
use super::written::Written;

/// The number of write-read rounds after which a client moves to the next node, to spread the load.
const ROUNDS_PER_NODE: u64 = 50;
/// The delay between retries, so that a request that every node rejects does not flood the cluster.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// A request is abandoned after failing for this long.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);

/// The concurrency and pacing of a load.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The number of clients.
    pub clients: u32,
    /// Each client's delay after a write or read.
    pub pause: Duration,
}

/// A running load generator.
#[derive(Debug)]
#[doc(alias = "load generator")]
pub struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    /// The key prefix, which distinguishes this load from others.
    name: String,
    endpoints: Mutex<Vec<Endpoint>>,
    next: AtomicU64,
    /// The maximum number of writes.
    writes_max: u64,
    stop: AtomicBool,
    /// The numbers of the acknowledged writes.
    acknowledged: Mutex<Vec<u64>>,
    statistics: Mutex<Statistics>,
}

impl Load {
    /// Starts the clients. Must be called inside a tokio runtime.
    #[must_use]
    pub fn start(name: &str, endpoints: Vec<Endpoint>, pace: Pace) -> Self {
        Self::begin(name, endpoints, pace, u64::MAX)
    }

    /// Writes `keys` keys as fast as `clients` clients can. Returns the acknowledged writes and the statistics.
    pub(crate) async fn fill(name: &str, endpoints: Vec<Endpoint>, clients: u32, keys: u64) -> (Written, Statistics) {
        let load = Self::begin(name, endpoints, Pace { clients, pause: Duration::ZERO }, keys);
        load.join().await
    }

    fn begin(name: &str, endpoints: Vec<Endpoint>, pace: Pace, writes_max: u64) -> Self {
        let shared = Arc::new(Shared {
            name: name.into(),
            endpoints: Mutex::new(endpoints),
            next: AtomicU64::new(0),
            writes_max,
            stop: AtomicBool::new(false),
            acknowledged: Mutex::default(),
            statistics: Mutex::default(),
        });
        let mut clients = JoinSet::new();
        for number in 0..pace.clients {
            clients.spawn(Client::new(shared.clone(), number).run(pace.pause));
        }
        Self { shared, clients }
    }

    /// Replaces the endpoints that the clients send requests to.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        *lock(&self.shared.endpoints) = endpoints;
    }

    /// Returns the statistics since the last call, and resets them.
    #[must_use]
    pub(crate) fn take_statistics(&self) -> Statistics {
        std::mem::take(&mut *lock(&self.shared.statistics))
    }

    /// Returns the writes acknowledged so far.
    #[must_use]
    pub fn written(&self) -> Written {
        self.shared.written()
    }

    /// Stops the clients once their requests in flight have finished. Returns all acknowledged writes, and the
    /// statistics since they were last taken.
    pub async fn stop(self) -> (Written, Statistics) {
        self.shared.stop.store(true, Ordering::Relaxed);
        self.join().await
    }

    async fn join(mut self) -> (Written, Statistics) {
        while let Some(ended) = self.clients.join_next().await {
            ended.expect("a client does not panic");
        }
        (self.shared.written(), self.take_statistics())
    }
}

impl Shared {
    fn written(&self) -> Written {
        Written::new(self.name.clone(), lock(&self.acknowledged).clone())
    }

    fn key(&self, number: u64) -> String {
        format!("{}-{number}", self.name)
    }

    /// Returns the endpoint for `turn`, round-robin.
    fn endpoint(&self, turn: u64) -> Endpoint {
        let endpoints = lock(&self.endpoints);
        let count = u64::try_from(endpoints.len()).expect("a count fits 64 bits");
        let index = usize::try_from(turn % count).expect("the index is below the count");
        endpoints[index].clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One client.
struct Client {
    shared: Arc<Shared>,
    connection: Connection,
    /// The round-robin position, incremented on each change of node.
    turn: u64,
    rng: Rng,
}

impl Client {
    fn new(shared: Arc<Shared>, number: u32) -> Self {
        let turn = number.into();
        let connection = requests::connect(shared.endpoint(turn));
        // The order of reads does not matter, so any seed will do.
        Self { connection, shared, turn, rng: Rng::labelled(turn, "client") }
    }

    async fn run(mut self, pause: Duration) {
        for done in 1_u64.. {
            let number = self.shared.next.fetch_add(1, Ordering::Relaxed);
            if number >= self.shared.writes_max || self.shared.stop.load(Ordering::Relaxed) {
                return;
            }
            let key = self.shared.key(number);
            if self.execute(&key, true).await == Outcome::Written {
                lock(&self.shared.acknowledged).push(number);
            }
            sleep(pause).await;
            // `fill` only writes.
            if self.shared.writes_max == u64::MAX {
                let read = self.rng.pick(&lock(&self.shared.acknowledged)).map(|number| self.shared.key(*number));
                if let Some(key) = read {
                    self.execute(&key, false).await;
                }
                sleep(pause).await;
            }
            if done % ROUNDS_PER_NODE == 0 {
                self.switch_node();
            }
        }
    }

    fn switch_node(&mut self) {
        self.turn += 1;
        self.connection = requests::connect(self.shared.endpoint(self.turn));
    }

    /// Performs a write or read, with retries.
    async fn execute(&mut self, key: &str, is_write: bool) -> Outcome {
        let start = Instant::now();
        let mut failed: Option<(Instant, String)> = None;
        let outcome = loop {
            let tried = if is_write {
                requests::write(&mut self.connection, key).await
            } else {
                requests::read(&mut self.connection, key).await
            };
            let why = match tried {
                Ok(response) if is_write && response.status == StatusCode::OK => break Outcome::Written,
                Ok(response) if !is_write && requests::is_intact(&response, key) => break Outcome::Read,
                Ok(response)
                    if !is_write && (response.status.is_success() || response.status == StatusCode::NOT_FOUND) =>
                {
                    failed = Some((Instant::now(), format!("a read of {key} returned {}", response.summary())));
                    break Outcome::Missed;
                }
                Ok(response) => format!("{} returned {}", self.connection.endpoint(), response.summary()),
                Err(error) => error.to_string(),
            };
            let (since, _) = failed.get_or_insert_with(|| (Instant::now(), why));
            if since.elapsed() > GIVE_UP_AFTER {
                break Outcome::GivenUp;
            }
            self.switch_node();
            sleep(RETRY_PAUSE).await;
        };
        let failed = failed.map(|(since, why)| Failed { why, lasted: since.elapsed() });
        lock(&self.shared.statistics).add(Sample { outcome, took: start.elapsed(), failed });
        outcome
    }
}
