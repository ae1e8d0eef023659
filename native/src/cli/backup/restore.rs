//! `quorate restore`: restores the keys of a backup concurrently. A key that fails is reported, and the others continue.

use std::io::BufRead;
use std::ops::RangeInclusive;
use std::thread;
use std::time::{Duration, Instant};

use quorate_client::{Client, Error};
use quorate_core::id::Key;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::file::{FileError, Reader, Saved};
use super::gap::Gap;
use super::value::SavedValue;
use super::write::{self, Outcome, Policy};
use crate::cli::remote::progress::Progress;
use crate::cli::remote::window::Window;

/// The number of keys restored concurrently.
const CONCURRENCY: usize = 64;
/// The bounds of the window for the values in flight. A larger value is sent alone.
const WINDOW_BYTES: RangeInclusive<usize> = 64 * 1_024..=64 * 1_024 * 1_024;
/// After this many keys of one kind have timed out in a row, the rest of that kind is skipped. Each takes a whole timeout, so
/// a restore into a cluster that is down would otherwise take days to fail.
const TIMEOUTS_MAX: usize = 2 * CONCURRENCY;

/// The number of keys by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) written: u64,
    pub(super) same: u64,
    pub(super) kept: u64,
    pub(super) expired: u64,
    pub(super) failed: u64,
    /// Keys that were not tried, because the cluster is unavailable.
    pub(super) skipped: u64,
}

/// A restore in progress.
struct Restore<F> {
    counts: Counts,
    /// Consecutive timeouts of eventual keys, and of strong keys. Either kind can be unavailable alone.
    timeouts: [usize; 2],
    window: Window,
    bytes_in_flight: usize,
    report: F,
}

/// The result of restoring a key.
struct Finished {
    key: Key,
    is_strong: bool,
    bytes: usize,
    latency: Duration,
    result: Result<Outcome, Error>,
}

/// Restores a backup, and reports each key that fails. Returns the counts, and either the backup's gaps or the error
/// that stopped reading.
pub(super) async fn restore(
    cluster: &Client,
    reader: Reader<impl BufRead + Send + 'static>,
    replaces: bool,
    report: impl FnMut(String),
) -> (Counts, Result<Vec<Gap>, FileError>) {
    // On its own thread: a pipe that stalls must not let the requests in flight time out.
    let (sender, mut keys) = mpsc::channel(CONCURRENCY / 4);
    let reading = thread::spawn(move || read(reader, &sender));
    let mut restore = Restore {
        counts: Counts::default(),
        timeouts: [0; 2],
        window: Window::new(WINDOW_BYTES),
        bytes_in_flight: 0,
        report,
    };
    let (mut in_flight, progress) = (JoinSet::<Finished>::new(), Progress::start());
    while let Some(saved) = keys.recv().await {
        let (key, is_strong, values) = match &saved {
            // The reader has counted it as a gap.
            Saved::Key(saved) if saved.values.is_empty() => continue,
            Saved::Key(saved) => (saved.key.clone(), false, &saved.values[..]),
            Saved::Strong(saved) => (saved.key.clone(), true, &saved.values[..]),
        };
        let bytes = values.iter().map(SavedValue::bytes).sum();
        while !restore.has_capacity(in_flight.len(), bytes) {
            restore.finish_one(&mut in_flight).await;
            let Counts { written, same, .. } = restore.counts;
            progress.update("restored", written + same, None);
        }
        if restore.timeouts[usize::from(is_strong)] >= TIMEOUTS_MAX {
            restore.counts.skipped += 1;
            continue;
        }
        let cluster = cluster.clone();
        restore.bytes_in_flight += bytes;
        in_flight.spawn(async move {
            let begun = Instant::now();
            let result = write::restore(&cluster, saved, if replaces { Policy::Replace } else { Policy::Keep }).await;
            Finished { key, is_strong, bytes, latency: begun.elapsed(), result }
        });
    }
    while !in_flight.is_empty() {
        restore.finish_one(&mut in_flight).await;
    }
    (restore.counts, reading.join().expect("the reader does not panic"))
}

fn read(mut reader: Reader<impl BufRead>, keys: &mpsc::Sender<Saved>) -> Result<Vec<Gap>, FileError> {
    while let Some(saved) = reader.next()? {
        if keys.blocking_send(saved).is_err() {
            break;
        }
    }
    Ok(reader.counted.missing)
}

impl<F: FnMut(String)> Restore<F> {
    const fn has_capacity(&self, keys_in_flight: usize, bytes: usize) -> bool {
        keys_in_flight == 0 || keys_in_flight < CONCURRENCY && self.bytes_in_flight + bytes <= self.window.size
    }

    async fn finish_one(&mut self, in_flight: &mut JoinSet<Finished>) {
        let Some(joined) = in_flight.join_next().await else { return };
        let Finished { key, is_strong, bytes, latency, result } = joined.expect("a restore does not panic");
        // Only a window that is in use has been shown to fit the link.
        let tested = if 2 * self.bytes_in_flight >= self.window.size { bytes } else { 0 };
        match result {
            Ok(Outcome::Written | Outcome::WrittenAsBytes | Outcome::Same) => self.window.adapt(tested, latency),
            Ok(Outcome::Kept | Outcome::Expired) => {}
            // In an outage, keys must not time out one at a time.
            Err(_) => self.window.adapt(tested, Duration::ZERO),
        }
        self.bytes_in_flight -= bytes;
        let timeouts = &mut self.timeouts[usize::from(is_strong)];
        match &result {
            Err(error) if error.is_retryable() || error.may_appear() => *timeouts += 1,
            // It needed no request.
            Ok(Outcome::Expired) => {}
            _ => *timeouts = 0,
        }
        let kind = if is_strong { "strong key" } else { "key" };
        *match result {
            Ok(Outcome::Written) => &mut self.counts.written,
            Ok(Outcome::WrittenAsBytes) => {
                (self.report)(format!(
                    "warning: {kind} {:?} is not a valid Redis collection: its bytes were restored as \
                     application/octet-stream",
                    key.as_str()
                ));
                &mut self.counts.written
            }
            Ok(Outcome::Same) => &mut self.counts.same,
            Ok(Outcome::Kept) => &mut self.counts.kept,
            Ok(Outcome::Expired) => &mut self.counts.expired,
            Err(error) => {
                let remedy = if error.may_appear() { "; to complete it, restore again with --replace" } else { "" };
                (self.report)(format!("not restored: {kind} {:?}: {error}{remedy}", key.as_str()));
                &mut self.counts.failed
            }
        } += 1;
    }
}
