//! A bounded log of recent client operations through this node, which survives restarts. Replication adds no entries.
//! It is only for diagnosis, so losing its tail in a crash loses no data.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::change::CrdtType;
use quorate_core::event::OperationKind;
use quorate_core::id::{Key, NodeId};
use quorate_core::value::Value;
use quorate_storage::Store;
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
    entries: Mutex<Entries>,
    /// Signalled when an entry is added to a fully written log, and after each write.
    changed: Condvar,
    /// Signalled when a flush is requested.
    urgent: Condvar,
}

#[derive(Debug, Default)]
struct Entries {
    kept: VecDeque<Kept>,
    /// The number of the last entry added.
    last: u64,
    /// The number of the last entry that the store has.
    written: u64,
    /// True while a flush is waiting.
    is_urgent: bool,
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
        let kept = rows.iter().filter_map(|(_, row)| serde_json::from_slice(row).ok()).map(Kept::Restored).collect();
        let entries = Mutex::new(Entries { kept, last, written: last, is_urgent: false });
        let shared = Arc::new(Shared { node, entries, changed: Condvar::new(), urgent: Condvar::new() });
        let writer = shared.clone();
        std::thread::Builder::new().name("operations".into()).spawn(move || writer.write(&store, first_row))?;
        Ok(Self(shared))
    }

    /// Adds an entry, and returns the new length of the log.
    pub(crate) fn add(&self, operation: LoggedOperation<'_>) -> usize {
        let LoggedOperation { kind, key, value, clocks, siblings } = operation;
        let (key, value) = (key.clone(), value.map(ValuePrefix::of));
        let timestamp = epoch::now().as_secs();
        let mut entries = self.0.entries();
        let was_written = entries.last == entries.written;
        entries.last += 1;
        let noted = Noted { id: entries.last, kind, key, value, clocks, timestamp, siblings };
        entries.kept.push_back(Kept::Noted(noted));
        if entries.kept.len() > ENTRIES_MAX {
            entries.kept.pop_front();
        }
        if was_written {
            self.0.changed.notify_all();
        }
        entries.kept.len()
    }

    /// Waits until the store has every entry, for at most `timeout`.
    pub(crate) fn flush(&self, timeout: Duration) {
        let behind = |entries: &mut Entries| entries.written < entries.last;
        let mut entries = self.0.entries();
        entries.is_urgent = true;
        self.0.urgent.notify_all();
        // Either way there is nothing more to do.
        if let Ok((mut entries, _)) = self.0.changed.wait_timeout_while(entries, timeout, behind) {
            entries.is_urgent = false;
        }
    }

    /// Returns the entries after `since`, in order.
    #[must_use]
    pub(crate) fn since(&self, since: u64) -> Vec<Entry> {
        let entries = self.0.entries();
        entries.kept.iter().filter(|kept| kept.id() > since).map(|kept| kept.entry(&self.0.node)).collect()
    }

    /// Returns the number of entries.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.0.entries().kept.len()
    }
}

impl Shared {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Persists new entries in a loop. Entries that are evicted first are never written.
    fn write(&self, store: &Store, mut first_row: u64) {
        loop {
            let mut entries = self.entries();
            while entries.last == entries.written {
                entries = self.changed.wait(entries).unwrap_or_else(PoisonError::into_inner);
            }
            let (last, written) = (entries.last, entries.written);
            let row = |kept: &Kept| Some((kept.id(), Bytes::from(serde_json::to_vec(&kept.entry(&self.node)).ok()?)));
            let added = entries.kept.iter().filter(|kept| kept.id() > written).filter_map(row).collect();
            let first_kept = entries.kept.front().map_or(last, Kept::id);
            drop(entries);
            let removed = (first_row..first_kept.min(written + 1)).collect();
            first_row = first_row.max(first_kept);
            if let Err(error) = store.log_operations(added, removed) {
                tracing::warn!("the operation log is no longer persisted: {error}");
                return;
            }
            let mut entries = self.entries();
            entries.written = last;
            self.changed.notify_all();
            // A flush ends this pause early.
            let _ = self.urgent.wait_timeout_while(entries, WRITE_INTERVAL, |entries| !entries.is_urgent);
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
