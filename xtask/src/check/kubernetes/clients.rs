//! Clients that write and read through the service while pods come and go, and verify acknowledged writes.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::http;
use serde_json::{Value, json};

use super::pods::ADMIN;

const CLIENTS: usize = 4;
/// Number of keys per client, written round-robin.
const KEYS: u64 = 200;
/// Pause between a client's writes, because the pods share this machine.
const PAUSE: Duration = Duration::from_millis(20);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Request counts.
#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) requests: u64,
    /// Requests that succeeded only after a retry.
    pub(super) retried: u64,
}

/// Running clients.
pub(super) struct Clients {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Result<Tally>>>,
}

impl Clients {
    pub(super) fn start(endpoints: &Arc<Mutex<Vec<SocketAddr>>>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let client = |number| {
            let client = Client { number, endpoints: endpoints.clone(), tally: Tally::default(), turn: number };
            let stop = stop.clone();
            thread::spawn(move || client.run(&stop))
        };
        let threads = (0..CLIENTS).map(client).collect();
        Self { stop, threads }
    }

    /// Stops the clients. An error names the request that failed despite a retry, or the acknowledged write that was
    /// lost.
    pub(super) fn finish(self) -> Result<Tally> {
        self.stop.store(true, Ordering::Relaxed);
        let mut sum = Tally::default();
        for thread in self.threads {
            let Ok(tally) = thread.join() else { bail!("a client panicked") };
            let Tally { requests, retried } = tally?;
            sum = Tally { requests: sum.requests + requests, retried: sum.retried + retried };
        }
        Ok(sum)
    }
}

struct Client {
    number: usize,
    endpoints: Arc<Mutex<Vec<SocketAddr>>>,
    tally: Tally,
    /// Round-robin counter for choosing endpoints.
    turn: usize,
}

impl Client {
    fn run(mut self, stop: &AtomicBool) -> Result<Tally> {
        let mut written = 0;
        while !stop.load(Ordering::Relaxed) {
            written += 1;
            self.request("PUT", written % KEYS, Some(&json!({ "value": written })))?;
            self.check(written)?;
            thread::sleep(PAUSE);
        }
        for last in written.saturating_sub(KEYS - 1).max(1)..=written {
            self.check(last)?;
        }
        Ok(self.tally)
    }

    /// Checks that write number `written`, the latest to its key, can be read back.
    fn check(&mut self, written: u64) -> Result<()> {
        let response = self.request("GET", written % KEYS, None)?;
        let number = self.number;
        ensure!(response["value"] == written, "client {number} wrote {written}, but read {response}");
        Ok(())
    }

    /// Sends a request, and retries it once on another pod if it fails.
    fn request(&mut self, method: &str, key: u64, body: Option<&Value>) -> Result<Value> {
        let request = format!("{method} /api/v1/data/client-{}-{key}", self.number);
        self.tally.requests += 1;
        let send = |endpoint| http::send_json(endpoint, &request, ADMIN, body, REQUEST_TIMEOUT);
        let first = self.endpoint()?;
        let error = match send(first) {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        self.tally.retried += 1;
        let second = self.endpoint()?;
        send(second).with_context(|| format!("{request} failed at {first} ({error:#}), and at {second}"))
    }

    /// Returns the service's next endpoint.
    fn endpoint(&mut self) -> Result<SocketAddr> {
        self.turn += 1;
        let endpoints = self.endpoints.lock().unwrap_or_else(PoisonError::into_inner);
        ensure!(!endpoints.is_empty(), "the service has no endpoints");
        Ok(endpoints[self.turn % endpoints.len()])
    }
}
