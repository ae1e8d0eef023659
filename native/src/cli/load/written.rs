//! The set of acknowledged writes, and the check that they are still readable.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use hyper::StatusCode;
use quorate_client::transport::Connection;
use quorate_core::id::Key;
use quorate_server::config::Endpoint;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::requests;

/// The number of concurrent readers.
const READERS: usize = 8;
/// The timeout for reading a key, and the delay between retries.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The acknowledged writes. Each key was written once, with the key itself as its value.
#[derive(Clone, Debug)]
pub struct Written {
    name: String,
    numbers: Vec<u64>,
}

/// A lost write: an acknowledged write that could not be read back.
#[derive(Clone, Debug)]
pub struct LostWrite {
    /// The key.
    pub(crate) key: String,
    /// The response or error that the read returned instead.
    pub(crate) found: String,
}

impl Written {
    pub(super) const fn new(name: String, numbers: Vec<u64>) -> Self {
        Self { name, numbers }
    }

    /// Returns the number of writes.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.numbers.len()
    }

    /// Returns the keys.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.numbers.iter().map(|number| Key::new(&self.key(*number)).expect("a short key is valid"))
    }

    fn key(&self, number: u64) -> String {
        format!("{}-{number}", self.name)
    }

    /// Reads every key back, round-robin over `endpoints`, and returns those that do not have the written value.
    pub async fn read_back(&self, endpoints: &[Endpoint]) -> Vec<LostWrite> {
        let (next, all) = (Arc::new(AtomicUsize::new(0)), Arc::new(self.clone()));
        let mut readers = JoinSet::new();
        for number in 0..READERS {
            let connections =
                endpoints.iter().cycle().skip(number).take(endpoints.len()).cloned().map(requests::connect);
            readers.spawn(run_reader(next.clone(), all.clone(), connections.collect()));
        }
        readers.join_all().await.into_iter().flatten().collect()
    }
}

async fn run_reader(next: Arc<AtomicUsize>, all: Arc<Written>, mut connections: Vec<Connection>) -> Vec<LostWrite> {
    let mut broken = Vec::new();
    while let Some(number) = all.numbers.get(next.fetch_add(1, Ordering::Relaxed)) {
        let key = all.key(*number);
        if let Err(found) = read_with_retries(&key, &mut connections).await {
            broken.push(LostWrite { key, found });
        }
    }
    broken
}

/// Reads a key, retrying until a node responds or the timeout passes.
async fn read_with_retries(key: &str, connections: &mut [Connection]) -> Result<(), String> {
    let start = Instant::now();
    loop {
        connections.rotate_left(1);
        let connection = connections.first_mut().expect("there is at least one endpoint");
        let last_error = match requests::read(connection, key).await {
            Ok(response) if requests::is_intact(&response, key) => return Ok(()),
            Ok(response) if response.status.is_success() || response.status == StatusCode::NOT_FOUND => {
                return Err(response.summary());
            }
            Ok(response) => response.summary(),
            Err(error) => error.to_string(),
        };
        if start.elapsed() > READ_TIMEOUT {
            return Err(last_error);
        }
        sleep(RETRY_PAUSE).await;
    }
}
