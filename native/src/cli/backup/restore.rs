//! `quorate restore`: restores the keys of a backup concurrently. A key that fails is reported, and the others continue.

use std::io::BufRead;
use std::thread;

use quorate_client::{Client, Error};
use quorate_core::id::Key;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::file::{FileError, Reader, Saved};
use super::gap::Gap;
use super::write::{self, Outcome};
use crate::cli::remote::progress::Progress;

/// The number of keys restored concurrently.
const CONCURRENCY: usize = 64;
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
    report: F,
}

/// A key, a flag that is true for a strong key, and the result of restoring it.
type Finished = (Key, bool, Result<Outcome, Error>);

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
    let mut restore = Restore { counts: Counts::default(), timeouts: [0; 2], report };
    let (mut in_flight, progress) = (JoinSet::<Finished>::new(), Progress::start());
    while let Some(saved) = keys.recv().await {
        if in_flight.len() == CONCURRENCY {
            restore.finish_one(&mut in_flight).await;
            let Counts { written, same, .. } = restore.counts;
            progress.update("restored", written + same, None);
        }
        let (key, is_strong) = match &saved {
            // The reader has counted it as a gap.
            Saved::Key(saved) if saved.values.is_empty() => continue,
            Saved::Key(saved) => (saved.key.clone(), false),
            Saved::Strong(saved) => (saved.key.clone(), true),
        };
        if restore.timeouts[usize::from(is_strong)] >= TIMEOUTS_MAX {
            restore.counts.skipped += 1;
            continue;
        }
        let cluster = cluster.clone();
        in_flight.spawn(async move { (key, is_strong, write::restore(&cluster, saved, replaces).await) });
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
    async fn finish_one(&mut self, in_flight: &mut JoinSet<Finished>) {
        let Some(joined) = in_flight.join_next().await else { return };
        let (key, is_strong, result) = joined.expect("a restore does not panic");
        let timeouts = &mut self.timeouts[usize::from(is_strong)];
        match &result {
            Err(error) if error.is_retryable() || error.may_appear() => *timeouts += 1,
            // It needed no request.
            Ok(Outcome::Expired) => {}
            _ => *timeouts = 0,
        }
        *match result {
            Ok(Outcome::Written) => &mut self.counts.written,
            Ok(Outcome::Same) => &mut self.counts.same,
            Ok(Outcome::Kept) => &mut self.counts.kept,
            Ok(Outcome::Expired) => &mut self.counts.expired,
            Err(error) => {
                let kind = if is_strong { "strong key" } else { "key" };
                let remedy = if error.may_appear() { "; to complete it, restore again with --replace" } else { "" };
                (self.report)(format!("not restored: {kind} {:?}: {error}{remedy}", key.as_str()));
                &mut self.counts.failed
            }
        } += 1;
    }
}
