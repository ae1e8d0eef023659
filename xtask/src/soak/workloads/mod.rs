//! The clients of the soak test. Each knows from its own requests what the cluster must return.
//!
//! With three nodes in a region there are no fallback nodes, so reads of eventual keys also see every acknowledged write. The live
//! data is bounded, so any growth is the cluster's.

mod counter;
mod feed;
mod lock;
mod registers;
mod set;
mod transient;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};

use self::counter::Counter;
use self::feed::Producer;
use self::lock::Contender;
use self::registers::Registers;
use self::set::Set;
use self::transient::Transient;
use self::watch::Watcher;
use super::connection::Api::{Eventual, RedisEventual, RedisStrong, Strong};
use super::connection::Lifetime::{Long, Short};
use super::connection::{Api, Connection, Lifetime};

/// How long a lock, a watch, a feed or a final read may make no progress.
const STALL_MAX: Duration = Duration::from_secs(60);

/// An error means that the cluster has violated a guarantee. A failed request is none.
pub(super) trait Workload: Send {
    /// Sends a few requests, and checks the responses.
    fn step(&mut self, connection: &mut Connection) -> Result<()>;

    /// Checks what the steps have left unchecked, while all nodes are up.
    fn finish(&mut self, _: &mut Connection) -> Result<()> {
        Ok(())
    }
}

pub(super) struct Client {
    pub(super) name: &'static str,
    pub(super) api: Api,
    pub(super) lifetime: Lifetime,
    pub(super) steps_per_second: u32,
    pub(super) workload: Box<dyn Workload>,
}

pub(super) fn mix() -> Vec<Client> {
    let mut all = Vec::new();
    let mut add = |name, api, lifetime, steps_per_second, workload: Box<dyn Workload>| {
        all.push(Client { name, api, lifetime, steps_per_second, workload });
    };
    // These fill the write-ahead log every minute or two, so that a run has many flushes and compactions. They also
    // exceed the cache, which is therefore full after the warm-up and soon after each restart.
    add("large values", Eventual, Long, 20, Box::new(Registers::overwritten("large", 2_000, 10_000)));
    for api in [Eventual, Strong, RedisEventual, RedisStrong] {
        let counter = Counter::default();
        if api == Strong {
            // Consecutive clients start on different nodes, so each node gets a long-lived watch.
            for lifetime in [Long, Long, Long, Short] {
                add("watch", api, lifetime, 4, Box::new(Watcher::new(counter.acknowledged())));
            }
        }
        add("counter", api, Long, 5, Box::new(counter));
        add("overwritten keys", api, Long, 5, Box::new(Registers::overwritten("hot", 500, 100)));
        add("keys written once", api, Short, 3, Box::new(Registers::written_once("cold", 1_000, 100)));
        add("expiring and deleted keys", api, Long, 6, Box::<Transient>::default());
    }
    for api in [Eventual, RedisEventual] {
        add("set", api, Long, 3, Box::<Set>::default());
    }
    for api in [Strong, RedisStrong] {
        let lock = Arc::default();
        for (holder, lifetime, rate) in [("a", Long, 5), ("b", Short, 3)] {
            add("lock", api, lifetime, rate, Box::new(Contender::new(holder, Arc::clone(&lock))));
        }
    }
    all
}

/// Returns the clients of two regions. Each region writes some keys, and follows those of both in its change feed.
pub(super) fn feeds() -> [Vec<Client>; 2] {
    let client = |name, steps_per_second, workload: Box<dyn Workload>| Client {
        name,
        api: Eventual,
        lifetime: Long,
        steps_per_second,
        workload,
    };
    let mut regions = [Vec::new(), Vec::new()];
    for (origin, prefix) in ["feed-home-", "feed-remote-"].into_iter().enumerate() {
        let mut producer = Producer::new(prefix);
        regions.iter_mut().for_each(|clients| clients.push(client("feed consumer", 1, Box::new(producer.consumer()))));
        regions[origin].push(client("feed producer", 5, Box::new(producer)));
    }
    regions
}

/// Retries a read of the final checks, which must not be skipped.
fn retry_read<T>(read: impl FnMut() -> Option<T>) -> Result<T> {
    quorate_local::poll(STALL_MAX, Duration::from_millis(100), read).context("a final read keeps failing")
}
