//! A benchmark connection: sends random operations one at a time and records their outcomes. After a failure it fails
//! over to the next node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_client::transport::summary;
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use super::BenchError;
use super::choice::{Choice, Mix, stream};
use super::link::{Request, Response};
use super::pace::Pace;
use super::route::{Nodes, Route};
use super::tally::{Failure, Tally};
use super::values::Values;

/// The backoff after a failure when no timetable sets the pace, so that nodes that reject requests are not flooded.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The time for which a key's write is retried during preloading.
const PRELOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// The state shared by all connections.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) nodes: Nodes,
    pub(super) mix: Mix,
    pub(super) values: Values,
    /// The context of the last write of each key, empty if it failed; `None` for blind writes.
    contexts: Option<Vec<Mutex<String>>>,
    next_key: AtomicU64,
    pub(super) done: AtomicU64,
    pub(super) failed: AtomicU64,
}

impl Shared {
    pub(super) fn new(nodes: Nodes, mix: Mix, values: Values, has_contexts: bool) -> Self {
        let contexts = has_contexts.then(|| (0..mix.keys()).map(|_| Mutex::default()).collect());
        let zero = AtomicU64::default;
        let (next_key, done, failed) = (zero(), zero(), zero());
        Self { nodes, mix, values, contexts, next_key, done, failed }
    }

    /// Returns the number of operations completed so far, and how many of them failed.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.done.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed))
    }

    /// Resets the progress counters to zero.
    pub(super) fn reset_progress(&self) {
        self.done.store(0, Ordering::Relaxed);
        self.failed.store(0, Ordering::Relaxed);
    }

    /// Returns the context of a key's last write, or `None` for blind writes.
    pub(super) fn context(&self, key: u64) -> Option<MutexGuard<'_, String>> {
        let context = self.contexts.as_ref()?.get(usize::try_from(key).expect("one of the keys"))?;
        Some(context.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Stores the context that a write returned. A failed write has none, so the next write reads first.
    pub(super) fn remember(&self, key: u64, context: Option<&str>) {
        if let Some(mut kept) = self.context(key) {
            context.unwrap_or_default().clone_into(&mut kept);
        }
    }
}

/// One connection.
pub(super) struct Connection {
    pub(super) shared: Arc<Shared>,
    pub(super) route: Route,
    pub(super) rng: ChaCha8Rng,
}

impl Connection {
    pub(super) fn new(shared: Arc<Shared>, number: u32) -> Self {
        let route = Route::new(usize::try_from(number).expect("a few"));
        Self { route, rng: stream(), shared }
    }

    /// Preloads keys until all have been written.
    pub(super) async fn prepare(mut self) -> Result<(), BenchError> {
        loop {
            let key = self.shared.next_key.fetch_add(1, Ordering::Relaxed);
            if key >= self.shared.mix.keys() {
                return Ok(());
            }
            let start = Instant::now();
            while let Err((failure, is_final)) = self.serve(Choice { key, is_read: false }).await {
                if is_final || start.elapsed() > PRELOAD_TIMEOUT {
                    return Err(BenchError::Prepare { key: name(key), reason: failure.message });
                }
                self.route.fail_over();
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Executes operations as they become due, until the run ends.
    pub(super) async fn measure(mut self, pace: Arc<Pace>) -> Tally {
        let mut tally = Tally::default();
        while let Some(due) = pace.next().await {
            let choice = self.shared.mix.draw(&mut self.rng);
            match self.serve(choice).await {
                Ok(()) => tally.succeeded(choice.is_read, due.elapsed()),
                Err((failure, _)) => {
                    tally.failed(failure);
                    self.route.fail_over();
                    if pace.is_closed() {
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
        }
        tally
    }

    /// Executes one operation without retrying. The flag in the error is true if the failure is permanent.
    async fn serve(&mut self, choice: Choice) -> Result<(), (Failure, bool)> {
        let served = if choice.is_read { self.read(choice.key).await } else { self.write(choice.key).await };
        self.shared.done.fetch_add(1, Ordering::Relaxed);
        self.shared.failed.fetch_add(u64::from(served.is_err()), Ordering::Relaxed);
        served
    }

    async fn read(&mut self, key: u64) -> Result<(), (Failure, bool)> {
        let (nodes, name) = (&self.shared.nodes, name(key));
        let request = Request { method: "GET", path: [nodes.directory(), &name], context: None, body: [""; 3] };
        check_response(self.route.link(nodes, &name, true).send(request).await).map(drop)
    }

    async fn write(&mut self, key: u64) -> Result<(), (Failure, bool)> {
        let (Shared { nodes, values, .. }, name) = (&*self.shared, name(key));
        let context = self.shared.context(key).filter(|context| !context.is_empty()).map(|context| context.clone());
        let (path, body) = ([nodes.directory(), &name], values.next_body());
        let request = Request { method: "PUT", path, context: context.as_deref(), body };
        let response = check_response(self.route.link(nodes, &name, false).send(request).await);
        self.shared.remember(key, response.as_ref().ok().and_then(|response| response.context));
        response.map(drop)
    }
}

pub(super) fn name(key: u64) -> String {
    format!("bench-{key}")
}

/// Returns a successful response, or else the failure and a flag that is true if a retry would fail too.
pub(super) fn check_response(tried: Result<Response<'_>, Failure>) -> Result<Response<'_>, (Failure, bool)> {
    let response @ Response { status, body, .. } = tried.map_err(|failure| (failure, false))?;
    if (200..300).contains(&status) {
        return Ok(response);
    }
    let kind = quorate_api::ErrorBody::parse(body).map_or_else(|| format!("status_{status}"), |error| error.code);
    let is_final = (400..500).contains(&status) && status != 429;
    Err((Failure { kind, message: summary(status, body) }, is_final))
}
