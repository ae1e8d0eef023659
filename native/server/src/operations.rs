//! A bounded log of recent client operations through this node, which survives restarts. Replication adds no entries.
//! It is only for diagnosis, so losing its tail in a crash loses no data.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::change::CrdtType;
use quorate_core::event::OperationKind;
use quorate_core::id::{Key, NodeId};
use quorate_core::value::Value;
use quorate_storage::{Store, locked};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

use crate::epoch;
use crate::observability::clocks::Clocks;

/// Most entries retained.
const ENTRIES_MAX: usize = 1_000;
/// Longest value in an entry, in bytes of JSON. Longer values are truncated.
const VALUE_BYTES_MAX: usize = 256;
/// The minimum interval between batches written to the store. On a busy node most entries are evicted before that.
const WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// One client operation, as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The sequence number on this node, from 1.
    pub(crate) id: u64,
    /// The kind of operation.
    #[serde(rename = "type")]
    pub(crate) kind: OperationKind,
    /// The key.
    pub(crate) key: Key,
    /// The value written or read, truncated; `None` for a delete or a missing key.
    pub(crate) value: Option<Box<RawValue>>,
    /// The key's vector clock after the operation.
    pub(crate) vector_clock: Clocks,
    /// A fingerprint of the key and that clock, the same on every node: 32 hexadecimal digits.
    pub(crate) causal_hash: String,
    /// The time, in seconds since the Unix epoch.
    pub(crate) timestamp: u64,
    /// The node that received the request.
    pub(crate) node_id: NodeId,
    /// The key's sibling count after the operation.
    pub(crate) siblings: usize,
}

/// An operation that succeeded, to be logged.
#[derive(Debug)]
pub(crate) struct LoggedOperation<'a> {
    /// The kind of operation.
    pub(crate) kind: OperationKind,
    /// The key.
    pub(crate) key: &'a Key,
    /// The value written or read.
    pub(crate) value: Option<&'a Value>,
    /// The key's vector clock after the operation.
    pub(crate) clocks: Arc<Clocks>,
    /// The key's sibling count after the operation.
    pub(crate) siblings: usize,
}

/// The log. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct OperationLog(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    node: NodeId,
    /// A ring, indexed by the entries' numbers. Each place has its own lock, so event loops do not wait for each other.
    places: Box<[Mutex<Option<Kept>>]>,
    /// The number of the first entry that this process has restored or added.
    first: u64,
    /// The number of the last entry of the previous process.
    restored: u64,
    /// The number of the last entry added. Its place may still be unfilled.
    last: AtomicU64,
    /// True while the writer waits for an entry. Only the first one takes the lock to wake it.
    is_idle: AtomicBool,
    progress: Mutex<Progress>,
    /// Signalled for that entry, when a flush is requested, and after each write.
    changed: Condvar,
}

#[derive(Debug)]
struct Progress {
    /// The number of the last entry that the store has.
    written: u64,
    /// The number of the last entry that a flush has asked for.
    requested: u64,
}

/// An entry in memory. Fields that only readers need are computed on read.
#[derive(Debug)]
enum Kept {
    /// Written by an earlier process.
    Restored(Entry),
    /// Added by this process.
    Noted(Noted),
}

#[derive(Debug)]
struct Noted {
    id: u64,
    kind: OperationKind,
    key: Key,
    value: Option<ValuePrefix>,
    clocks: Arc<Clocks>,
    timestamp: u64,
    siblings: usize,
}

/// The prefix of a value that an entry shows.
#[derive(Debug)]
struct ValuePrefix {
    bytes: Bytes,
    is_json: bool,
    is_truncated: bool,
}

impl OperationLog {
    /// Loads the log from the store, and starts a thread that persists new entries.
    ///
    /// # Errors
    /// If the thread cannot be started. Unreadable entries are skipped.
    pub(crate) fn open(node: NodeId, store: Store) -> io::Result<Self> {
        let rows = store.operations().unwrap_or_else(|error| {
            tracing::warn!("cannot read the operation log; starting an empty one: {error}");
            Vec::new()
        });
        let last = rows.last().map_or(0, |(number, _)| *number);
        let first_row = rows.first().map_or(1, |(number, _)| *number);
        let shared = Arc::new(Shared {
            node,
            places: (0..ENTRIES_MAX).map(|_| Mutex::default()).collect(),
            first: first_row,
            restored: last,
            last: AtomicU64::new(last),
            is_idle: AtomicBool::new(false),
            progress: Mutex::new(Progress { written: last, requested: last }),
            changed: Condvar::new(),
        });
        for entry in rows.iter().filter_map(|(_, row)| serde_json::from_slice(row).ok()) {
            shared.keep(Kept::Restored(entry));
        }
        let writer = shared.clone();
        std::thread::Builder::new().name("operations".into()).spawn(move || writer.write(&store))?;
        Ok(Self(shared))
    }

    /// Adds an entry, and returns the new length of the log.
    pub(crate) fn add(&self, operation: LoggedOperation<'_>) -> usize {
        let LoggedOperation { kind, key, value, clocks, siblings } = operation;
        let (key, value) = (key.clone(), value.map(ValuePrefix::of));
        let timestamp = epoch::now().as_secs();
        let id = self.0.last.fetch_add(1, Ordering::SeqCst) + 1;
        self.0.keep(Kept::Noted(Noted { id, kind, key, value, clocks, timestamp, siblings }));
        if self.0.is_idle.load(Ordering::SeqCst) && self.0.is_idle.swap(false, Ordering::SeqCst) {
            let _progress = locked(&self.0.progress);
            self.0.changed.notify_all();
        }
        self.0.len_at(id)
    }

    /// Waits until the store has every entry, for at most `timeout`.
    pub(crate) fn flush(&self, timeout: Duration) {
        let last = self.0.last();
        let mut progress = locked(&self.0.progress);
        progress.requested = last;
        self.0.changed.notify_all();
        // Either way there is nothing more to do.
        drop(self.0.changed.wait_timeout_while(progress, timeout, |progress| progress.written < last));
    }

    /// Returns the entries after `since`, in order.
    #[must_use]
    pub(crate) fn since(&self, since: u64) -> Vec<Entry> {
        self.0.since(since)
    }

    /// Returns the number of entries.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.0.len_at(self.0.last())
    }
}

impl Shared {
    fn last(&self) -> u64 {
        self.last.load(Ordering::SeqCst)
    }

    /// Returns the number of the oldest entry that is retained while `last` is the newest.
    fn oldest_at(&self, last: u64) -> u64 {
        self.first.max((last + 1).saturating_sub(ENTRIES_MAX as u64))
    }

    fn len_at(&self, last: u64) -> usize {
        usize::try_from(last + 1 - self.oldest_at(last)).unwrap_or(ENTRIES_MAX)
    }

    fn place(&self, id: u64) -> MutexGuard<'_, Option<Kept>> {
        locked(&self.places[usize::try_from(id % ENTRIES_MAX as u64).expect("below the length")])
    }

    fn keep(&self, kept: Kept) {
        let mut place = self.place(kept.id());
        if place.as_ref().is_none_or(|other| other.id() < kept.id()) {
            *place = Some(kept);
        }
    }

    fn since(&self, since: u64) -> Vec<Entry> {
        let last = self.last();
        let mut entries = Vec::new();
        for id in self.oldest_at(last).max(since.saturating_add(1))..=last {
            match self.place(id).as_ref().filter(|kept| kept.id() >= id) {
                Some(kept) if kept.id() == id => entries.push(kept.entry(&self.node)),
                // The entry is about to be filled in. A reader that continued after a later one would miss it.
                None if id > self.restored => break,
                // It was evicted just now, or could not be restored.
                _ => {}
            }
        }
        entries
    }

    /// Persists new entries in a loop. Entries that are evicted first are never written.
    fn write(&self, store: &Store) {
        let mut first_row = self.first;
        let mut written = self.restored;
        loop {
            drop(self.changed.wait_while(locked(&self.progress), |_| {
                self.is_idle.store(true, Ordering::SeqCst);
                self.last() == written
            }));
            let entries = self.since(written);
            let Some(last) = entries.last().map(|entry| entry.id) else { continue };
            let row = |entry: &Entry| Some((entry.id, Bytes::from(serde_json::to_vec(entry).ok()?)));
            let first_kept = self.oldest_at(last);
            let removed = (first_row..first_kept.min(written + 1)).collect();
            if let Err(error) = store.log_operations(entries.iter().filter_map(row).collect(), removed) {
                tracing::warn!("the operation log is no longer persisted: {error}");
                return;
            }
            first_row = first_kept;
            written = last;
            let mut progress = locked(&self.progress);
            progress.written = last;
            self.changed.notify_all();
            // A flush ends this pause early.
            drop(self.changed.wait_timeout_while(progress, WRITE_INTERVAL, |progress| progress.requested <= written));
        }
    }
}

impl Kept {
    const fn id(&self) -> u64 {
        match self {
            Self::Restored(entry) => entry.id,
            Self::Noted(noted) => noted.id,
        }
    }

    fn entry(&self, node: &NodeId) -> Entry {
        match self {
            Self::Restored(entry) => entry.clone(),
            Self::Noted(noted) => noted.entry(node),
        }
    }
}

impl Noted {
    fn entry(&self, node: &NodeId) -> Entry {
        Entry {
            id: self.id,
            kind: self.kind,
            key: self.key.clone(),
            value: self.value.as_ref().map(ValuePrefix::preview),
            vector_clock: Clocks::clone(&self.clocks),
            causal_hash: fingerprint(&self.key, &self.clocks),
            timestamp: self.timestamp,
            node_id: node.clone(),
            siblings: self.siblings,
        }
    }
}

impl ValuePrefix {
    /// Copies the prefix, so that the entry does not keep the whole request buffer alive.
    fn of(value: &Value) -> Self {
        let length = value.bytes.len().min(VALUE_BYTES_MAX);
        let bytes = Bytes::copy_from_slice(&value.bytes[..length]);
        let is_json = value.content_type.is_json() || CrdtType::of(&value.content_type).is_some();
        Self { bytes, is_json, is_truncated: length < value.bytes.len() }
    }

    /// Renders the value as JSON: JSON unchanged, text and other bytes as a JSON string.
    fn preview(&self) -> Box<RawValue> {
        let text = String::from_utf8_lossy(&self.bytes);
        if !self.is_truncated
            && self.is_json
            && let Ok(json) = RawValue::from_string(text.clone().into_owned())
        {
            return json;
        }
        let shown = if self.is_truncated { format!("{text}…") } else { text.into_owned() };
        serde_json::value::to_raw_value(&shown).expect("a text is JSON")
    }
}

fn fingerprint(key: &Key, clocks: &Clocks) -> String {
    let mut hash = Sha256::new();
    hash.update(key.as_bytes());
    for (node, count) in clocks.iter() {
        // Names cannot contain a zero byte, so it is a safe delimiter.
        hash.update([0]);
        hash.update(node.as_str());
        hash.update([0]);
        hash.update(count.to_be_bytes());
    }
    let first = *hash.finalize().first_chunk().expect("a SHA-256 has 32 bytes");
    format!("{:032x}", u128::from_be_bytes(first))
}

#[cfg(test)]
mod tests {
    use quorate_core::value::ContentType;
    use quorate_storage::{CacheSize, Durability, StorageKind};

    use super::*;

    fn log(store: &Store) -> OperationLog {
        OperationLog::open("node-1".parse().expect("good"), store.clone()).expect("starts")
    }

    fn add(log: &OperationLog, key: &str, value: Option<&Value>) -> usize {
        let key = Key::new(key).expect("good");
        let clocks = Arc::new([("node-1".parse().expect("good"), 7)].into_iter().collect());
        log.add(LoggedOperation { kind: OperationKind::Put, key: &key, value, clocks, siblings: 1 })
    }

    #[test]
    fn the_last_thousand_entries_survive_a_restart_and_ids_continue() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = Store::open(directory.path(), StorageKind::Lsm, Durability::Sync, CacheSize::MIN).expect("opens");
        let first = log(&store);
        for _ in 0..2_500 {
            add(&first, "k", Some(&Value::json("1")));
        }
        let rows = || store.operations().expect("reads").iter().map(|(number, _)| *number).collect::<Vec<_>>();
        first.flush(Duration::from_secs(20));
        assert_eq!(rows(), (1_501..=2_500).collect::<Vec<_>>());
        let second = log(&store);
        assert_eq!(add(&second, "k", None), ENTRIES_MAX);
        let ids: Vec<_> = second.since(2_498).iter().map(|entry| entry.id).collect();
        assert_eq!(ids, [2_499, 2_500, 2_501]);
        second.flush(Duration::from_secs(20));
        assert_eq!(rows(), (1_502..=2_501).collect::<Vec<_>>());
    }

    #[test]
    fn an_entry_of_a_quiet_node_is_stored_without_a_flush_or_a_pause() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = Store::open(directory.path(), StorageKind::Lsm, Durability::Sync, CacheSize::MIN).expect("opens");
        add(&log(&store), "k", None);
        let is_stored = || store.operations().expect("reads").pop();
        quorate_local::poll(WRITE_INTERVAL * 4 / 5, Duration::from_millis(5), is_stored).expect("it is stored");
    }

    #[test]
    fn a_reader_that_follows_concurrent_writers_misses_no_entry() {
        let log = log(&Store::in_memory());
        let mut ids = Vec::new();
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..ENTRIES_MAX / 4).for_each(|_| _ = add(&log, "k", None)));
            }
            while ids.last() != Some(&1_000) {
                ids.extend(log.since(ids.last().copied().unwrap_or(0)).iter().map(|entry| entry.id));
            }
        });
        assert_eq!(ids, (1..=1_000).collect::<Vec<_>>());
    }

    #[test]
    fn values_are_shown_as_json_and_truncated() {
        let long = format!("\"{}\"", "ä".repeat(400));
        let text = |value: &Value| ValuePrefix::of(value).preview().get().to_owned();
        let plain = |bytes: &'static [u8]| Value {
            content_type: ContentType::new("text/plain").expect("good"),
            bytes: Bytes::from_static(bytes),
        };
        assert_eq!(text(&Value::json("{\"a\": 1}")), "{\"a\": 1}");
        assert_eq!(text(&plain(b"{}")), "\"{}\"");
        assert_eq!(text(&plain(b"\xff\"")), "\"\u{fffd}\\\"\"");
        let cut = text(&Value::json(long));
        assert!(cut.ends_with("…\"") && cut.len() < 300, "{cut}");
    }

    #[test]
    fn the_fingerprint_distinguishes_keys_and_clocks() {
        let clocks = |pairs: &[(&str, u64)]| {
            pairs.iter().map(|(node, count)| (node.parse().expect("good"), *count)).collect::<Clocks>()
        };
        let key = |text: &str| Key::new(text).expect("good");
        let base = fingerprint(&key("k"), &clocks(&[("a", 1)]));
        assert_eq!(base.len(), 32);
        assert_eq!(base, fingerprint(&key("k"), &clocks(&[("a", 1)])));
        for other in [
            fingerprint(&key("l"), &clocks(&[("a", 1)])),
            fingerprint(&key("k"), &clocks(&[("a", 2)])),
            fingerprint(&key("k"), &clocks(&[("a", 1), ("b", 1)])),
        ] {
            assert_ne!(base, other);
        }
    }
}
