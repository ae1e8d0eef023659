//! Writes keys in concurrent batches. Every write replaces its key, so it is safe to repeat.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{TRANSACTION_STEPS_MAX, TransactionRequest, TransactionStep, TtlUnit};
use quorate_client::{Client, Error, ErrorKind};
use tokio::task::JoinSet;

use super::report::Report;
use super::target::{Entry, Target};
use crate::cli::remote::window::Window;

/// The most batches in flight.
const CONCURRENCY: usize = 8;
/// The most bytes in a batch of several keys.
const BATCH_BYTES: usize = 256 * 1_024;
/// The bounds of the window for the bytes in flight. A larger value is sent alone.
const WINDOW_BYTES: RangeInclusive<usize> = 64 * 1_024..=16 * 1_024 * 1_024;
/// The attempts for a key. Within each, the client retries until its timeout.
const ATTEMPTS: usize = 3;
/// A TTL starts when a node executes the write. After a longer delay, the key is written once more to correct it.
const TTL_DELAY_MAX: Duration = Duration::from_secs(1);

type Written = Vec<(Entry, Result<(), Error>)>;

pub(super) struct Writer<'a> {
    /// `None` in a dry run.
    sender: Option<Sender>,
    report: &'a Report,
    in_flight: JoinSet<(Written, Duration)>,
    /// The keys in flight. `SCAN` may return a key twice, and concurrent writes would become siblings.
    names: HashSet<String>,
    bytes_in_flight: usize,
    window: Window,
    /// The first error that would recur with other keys, such as an outage or a full disk.
    failure: Option<Error>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(cluster: Option<Client>, target: &Target, report: &'a Report) -> Self {
        Self {
            sender: cluster.map(|cluster| Sender { cluster, is_eventual: target.is_eventual, unit: target.ttl_unit }),
            report,
            in_flight: JoinSet::new(),
            names: HashSet::new(),
            bytes_in_flight: 0,
            window: Window::new(WINDOW_BYTES),
            failure: None,
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Starts writing keys, and waits while too many are in flight.
    pub(super) async fn write(&mut self, mut entries: Vec<Entry>) {
        let Some(sender) = self.sender.clone() else { return self.report.count_imported(entries.len()) };
        entries.retain(|entry| self.names.insert(entry.key.stored.clone()));
        while let Some(first) = entries.pop() {
            let (mut bytes, mut batch) = (first.bytes(), vec![first]);
            while batch.len() < TRANSACTION_STEPS_MAX
                && let Some(entry) = entries.pop_if(|entry| bytes + entry.bytes() <= BATCH_BYTES.min(self.window.size))
            {
                bytes += entry.bytes();
                batch.push(entry);
            }
            while !self.has_capacity(bytes) {
                self.finish_one().await;
            }
            if self.has_failed() {
                return;
            }
            self.bytes_in_flight += bytes;
            let (sender, begun) = (sender.clone(), Instant::now());
            self.in_flight.spawn_local(async move { (sender.write(batch).await, begun.elapsed()) });
        }
    }

    /// Waits for the writes in flight.
    pub(super) async fn finish(mut self) {
        while !self.in_flight.is_empty() {
            self.finish_one().await;
        }
        if let Some(error) = self.failure {
            self.report.gap(format_args!("the cluster failed, so the remaining keys were not tried: {error}"));
        }
    }

    fn has_capacity(&self, bytes: usize) -> bool {
        self.in_flight.is_empty()
            || self.in_flight.len() < CONCURRENCY && self.bytes_in_flight + bytes <= self.window.size
    }

    async fn finish_one(&mut self) {
        let Some(joined) = self.in_flight.join_next().await else { return };
        let (written, latency) = joined.expect("a write does not panic");
        let bytes = written.iter().map(|(entry, _)| entry.bytes()).sum();
        // Only a window that is in use has been shown to fit the link.
        self.window.adapt(if 2 * self.bytes_in_flight >= self.window.size { bytes } else { 0 }, latency);
        self.bytes_in_flight -= bytes;
        for (Entry { key, .. }, result) in written {
            self.names.remove(&key.stored);
            match result {
                Ok(()) => self.report.count_imported(1),
                Err(error) if concerns_one_key(&error) => self.report.skip(key.database, &key.name, &error.to_string()),
                Err(error) => {
                    self.report.skip(key.database, &key.name, "its write was not confirmed");
                    self.failure.get_or_insert(error);
                }
            }
        }
    }
}

const fn concerns_one_key(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::TooLarge | ErrorKind::TooManySiblings | ErrorKind::Forbidden)
}

#[derive(Clone)]
struct Sender {
    cluster: Client,
    is_eventual: bool,
    unit: TtlUnit,
}

impl Sender {
    async fn write(&self, mut batch: Vec<Entry>) -> Written {
        let (mut written, mut attempts, mut has_corrected) = (Vec::new(), 0, false);
        while !batch.is_empty() {
            let begun = Instant::now();
            let results = self.attempt(&batch).await;
            let corrects = !has_corrected && begun.elapsed() > TTL_DELAY_MAX && results.iter().any(Result::is_ok);
            has_corrected |= corrects;
            attempts += 1;
            for (entry, result) in std::mem::take(&mut batch).into_iter().zip(results) {
                let repeats = match &result {
                    Ok(()) => corrects && entry.ttl_ms.is_some(),
                    Err(error) if error.kind() == ErrorKind::Storage => false,
                    Err(error) => attempts < ATTEMPTS && (error.is_retryable() || error.may_appear()),
                };
                if repeats {
                    batch.push(entry);
                } else {
                    written.push((entry, result));
                }
            }
        }
        written
    }

    async fn attempt(&self, batch: &[Entry]) -> Vec<Result<(), Error>> {
        if self.is_eventual {
            let puts = batch.iter().map(|entry| (entry.key.stored.as_str(), entry.value.clone(), entry.ttl(self.unit)));
            return self.cluster.replace_many(puts, self.unit).await;
        }
        // One key can fail a transaction, and so can the total size of the values that it replaces.
        let result = self.transact(batch).await;
        if !result.as_ref().is_err_and(concerns_one_key) {
            return vec![result; batch.len()];
        }
        let mut results = Vec::new();
        for single in batch.chunks(1) {
            match self.transact(single).await {
                Err(error) if !concerns_one_key(&error) => {
                    results.resize(batch.len(), Err(error));
                    break;
                }
                result => results.push(result),
            }
        }
        results
    }

    async fn transact(&self, batch: &[Entry]) -> Result<(), Error> {
        let put = |entry: &Entry| TransactionStep {
            put: Some(entry.key.stored.clone()),
            value_base64: Some(STANDARD.encode(&entry.value.bytes)),
            content_type: Some(entry.value.content_type.clone()),
            ttl_s: entry.ttl(self.unit).map(Some),
            ..TransactionStep::default()
        };
        let transaction = TransactionRequest { then: batch.iter().map(put).collect(), ..TransactionRequest::default() };
        let json = serde_json::to_string(&transaction).expect("plain data");
        self.cluster.strong().transact_with(json, self.unit).await.map(drop)
    }
}
