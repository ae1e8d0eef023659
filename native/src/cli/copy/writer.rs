//! `Writer`: checks that the target can take copies, and keeps as many batches in flight as its link carries.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::RangeInclusive;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, Stream, StreamExt as _};
use quorate_api::{LimitsResponse, WhoamiResponse};
use quorate_client::Error;
use quorate_client::raw::{Request, parse};
use quorate_core::cluster_version::ClusterVersion;

use super::batch::{Batch, Mode, Outcome, Target};
use super::cluster::{Cluster, is_about_the_key};
use super::record::Record;
use super::{eventual, strong};
use crate::cli::remote::error::ClientError;
use crate::cli::remote::limits;
use crate::cli::remote::window::Window;

/// The most batches in flight.
const CONCURRENCY: usize = 8;
/// The most bytes in a batch of several keys.
const BATCH_BYTES: usize = 256 * 1_024;
/// The bounds of the window for the bytes in flight. A larger key is sent alone.
const WINDOW_BYTES: RangeInclusive<usize> = 64 * 1_024..=16 * 1_024 * 1_024;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) mode: Mode,
    /// True to report the outcomes without writing.
    pub(crate) is_dry_run: bool,
    /// The difference up to which the expiry times of eventual keys count as equal.
    pub(crate) tolerance_ms: u64,
}

pub(crate) struct Writer {
    target: Target,
    /// The token's role and prefixes.
    pub(crate) caller: WhoamiResponse,
    window: RefCell<Window>,
    /// The errors that have ended the writes of eventual keys, and of strong keys. Either kind can be unavailable alone.
    failures: [OnceCell<Error>; 2],
}

/// A failure of the cluster, and the number of keys that it has left without an outcome.
#[derive(Debug)]
pub(crate) struct Interrupted {
    pub(crate) error: Error,
    pub(crate) unconfirmed: u64,
}

impl Writer {
    /// Fails, and changes nothing, unless the cluster and the token allow copies.
    pub(crate) async fn open(cluster: Cluster, options: Options) -> Result<Self, ClientError> {
        let (limits, requested_at) = read_limits(&cluster).await.map_err(|error| cluster.failure(&error))?;
        if limits.level < ClusterVersion::WHOLE_KEYS.number() {
            return Err(cluster.failure(&format_args!(
                "it needs cluster version {}, and nothing was changed: upgrade its nodes, and run `quorate upgrade \
                 finish`",
                ClusterVersion::WHOLE_KEYS
            )));
        }
        let whoami = async || parse(&cluster.client.execute(Request::get("/api/v1/whoami?".into()), None).await?.body);
        let caller: WhoamiResponse = cluster.retrying(whoami).await.map_err(|error| cluster.failure(&error))?;
        if caller.role.as_deref() == Some("read") {
            return Err(cluster.failure(&"its token needs the role write, and nothing was changed: check --token"));
        }
        let target = Target {
            cluster,
            mode: options.mode,
            is_dry_run: options.is_dry_run,
            tolerance_ms: options.tolerance_ms,
            value_bytes_max: limits.max_value_bytes,
            clock: (limits.time_ms, requested_at),
            expects_keys: Cell::new(true),
            unknown_outcomes: Cell::new(0),
        };
        Ok(Self { target, caller, window: RefCell::new(Window::new(WINDOW_BYTES)), failures: Default::default() })
    }

    pub(crate) const fn cluster(&self) -> &Cluster {
        &self.target.cluster
    }

    /// Returns the smallest `--max-value-size` of the nodes.
    pub(crate) const fn value_bytes_max(&self) -> usize {
        self.target.value_bytes_max
    }

    /// Converts a moment to the target's clock, so that the clock of this machine does not matter.
    pub(crate) fn time_ms(&self, at: Instant) -> u64 {
        self.target.time_ms(at)
    }

    /// Returns the number of attempts to write so far that may still take effect.
    pub(crate) const fn unknown_outcomes(&self) -> u64 {
        self.target.unknown_outcomes.get()
    }

    /// Returns the error after which some keys are no longer written.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.failures.iter().find_map(OnceCell::get)
    }

    /// Writes records, and reports the outcome of each, or why its key was rejected.
    ///
    /// Once the cluster has failed for one kind of key, its remaining keys are only counted.
    pub(crate) async fn write(
        &self,
        records: impl Stream<Item = Vec<Record>>,
        mut report: impl FnMut(&Record, Result<Outcome, Error>),
    ) -> Result<(), Interrupted> {
        let mut records = pin!(records.fuse());
        let mut waiting = Vec::<Record>::new().into_iter();
        let mut in_flight = FuturesUnordered::new();
        let mut bytes_in_flight = 0;
        // The first batch goes alone: it shows whether the target has the keys.
        let mut concurrency = 1;
        let mut unconfirmed = 0;
        loop {
            while let Some(first) = waiting.as_slice().first() {
                let (count, bytes) = self.next_batch(waiting.as_slice());
                let has_space = in_flight.len() < concurrency && bytes_in_flight + bytes <= self.window.borrow().size;
                if self.failures[usize::from(first.is_strong)].get().is_some() {
                    unconfirmed += waiting.by_ref().take(count).count() as u64;
                } else if has_space || in_flight.is_empty() {
                    bytes_in_flight += bytes;
                    in_flight.push(self.write_batch(waiting.by_ref().take(count).collect(), bytes));
                } else {
                    break;
                }
            }
            tokio::select! {
                Some(next) = records.next(), if waiting.as_slice().is_empty() => waiting = next.into_iter(),
                Some((results, bytes, latency)) = in_flight.next() => {
                    // Only a window that is in use has been shown to fit the link.
                    let tested = if 2 * bytes_in_flight >= self.window.borrow().size { bytes } else { 0 };
                    self.window.borrow_mut().adapt(tested, latency);
                    bytes_in_flight -= bytes;
                    concurrency = CONCURRENCY;
                    for (record, result) in results {
                        match result {
                            Err(error) if !is_about_the_key(&error) => {
                                self.failures[usize::from(record.is_strong)].get_or_init(|| error);
                                unconfirmed += 1;
                            }
                            result => report(&record, result),
                        }
                    }
                }
                else => break,
            }
        }
        match self.failure().cloned() {
            Some(error) => Err(Interrupted { error, unconfirmed }),
            None => Ok(()),
        }
    }

    /// Returns the number of records at the start of a list that form a batch, and their bytes.
    fn next_batch(&self, records: &[Record]) -> (usize, usize) {
        let is_strong = records[0].is_strong;
        let keys_max = if is_strong { strong::BATCH_KEYS } else { eventual::BATCH_KEYS };
        let bytes_max = BATCH_BYTES.min(self.window.borrow().size);
        let mut count = 1;
        let mut bytes = records[0].bytes();
        for record in records.iter().take(keys_max).skip(1) {
            if record.is_strong != is_strong || bytes + record.bytes() > bytes_max {
                break;
            }
            count += 1;
            bytes += record.bytes();
        }
        (count, bytes)
    }

    async fn write_batch(
        &self,
        records: Vec<Record>,
        bytes: usize,
    ) -> (Vec<(Record, Result<Outcome, Error>)>, usize, Duration) {
        let begun = Instant::now();
        let results = Batch::new(&self.target, records).write().await;
        (results, bytes, begun.elapsed())
    }
}

/// Returns the strictest limits of the nodes that respond, and the moment of their `time_ms`.
async fn read_limits(cluster: &Cluster) -> Result<(LimitsResponse, Instant), Error> {
    let mut value_bytes_max = usize::MAX;
    for result in cluster.send_to_every_node(&limits::request()).await? {
        value_bytes_max = value_bytes_max.min(limits::of(result)?.max_value_bytes);
    }
    // The time comes from a request of its own, which has not waited for the slowest node.
    let result = cluster.retrying(async || cluster.client.execute(limits::request(), None).await).await;
    let mut limits = limits::of(result)?;
    limits.max_value_bytes = value_bytes_max;
    Ok((limits, Instant::now()))
}
