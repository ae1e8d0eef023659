//! Reads one database. A page of keys passes through one pipeline for each step, so that only values which may fit are
//! read, and only a few megabytes at once. It uses neither scripts nor transactions, which a read-only user may lack.

use std::collections::BTreeSet;
use std::io;
use std::time::Instant;

use bytes::Bytes;
use quorate_core::limits::KEY_BYTES_MAX;
use quorate_redis::limits::SMALL_BYTES_MAX;

use super::connection::{Budget, Connection, OVERSIZED, malformed};
use super::report::Report;
use super::target::{Entry, Key, Kind, Target};

/// The `COUNT` of a scan.
const PAGE_KEYS: &[u8] = b"500";
/// A pipeline reads values until they exceed this size.
const PIPELINE_BYTES: usize = 1_024 * 1_024;
/// The bytes by which a string may grow unnoticed after it was measured.
const GROWTH_BYTES: usize = 192 * 1_024;
/// The assumed size of a member, if the source does not report its memory.
const MEMBER_BYTES: usize = 64;
/// The attempts to read a key whose type or size keeps changing.
const ATTEMPTS: usize = 5;

/// A key whose type is known.
struct Candidate {
    key: Key,
    kind: Kind,
    /// Its approximate size, once it is measured.
    bytes: usize,
}

pub(super) struct Reader<'a> {
    connection: &'a mut Connection,
    database: u32,
    pattern: &'a [u8],
    target: &'a Target,
    report: &'a Report,
    /// True if the source supports TTLs of hash fields.
    has_field_ttls: bool,
    /// `None` after the last page.
    cursor: Option<Bytes>,
    /// The keys of this page that must be measured, or measured again.
    unmeasured: Vec<Key>,
    measured: Vec<Candidate>,
    /// The number of times that keys of this page were measured.
    attempts: usize,
}

impl<'a> Reader<'a> {
    pub(super) async fn begin(
        connection: &'a mut Connection,
        database: u32,
        pattern: &'a [u8],
        target: &'a Target,
        report: &'a Report,
    ) -> io::Result<Self> {
        connection
            .select(database)
            .await?
            .map_err(|error| io::Error::other(format!("database {database}: {error}")))?;
        let has_field_ttls = !connection.call(&[b"HPTTL"]).await?.is_err_and(|error| error.contains("unknown command"));
        let (cursor, unmeasured, measured) = (Some("0".into()), Vec::new(), Vec::new());
        Ok(Self {
            connection,
            database,
            pattern,
            target,
            report,
            has_field_ttls,
            cursor,
            unmeasured,
            measured,
            attempts: 0,
        })
    }

    /// Returns the next keys, which may be none; `None` at the end. Reports those that are skipped.
    pub(super) async fn next(&mut self) -> io::Result<Option<Vec<Entry>>> {
        if self.measured.is_empty() {
            if self.unmeasured.is_empty() {
                let Some(cursor) = self.cursor.take() else { return Ok(None) };
                self.scan(&cursor).await?;
            }
            self.attempts += 1;
            let candidates = self.read_types().await?;
            let collections = self.read_lengths(candidates).await?;
            self.read_memory(collections).await?;
        }
        let (mut candidates, mut bytes) = (Vec::new(), 0);
        while let Some(candidate) = self.measured.pop_if(|_| bytes < PIPELINE_BYTES) {
            bytes += candidate.bytes;
            candidates.push(candidate);
        }
        let entries = self.read_values(candidates).await?;
        self.without_field_ttls(entries).await.map(Some)
    }

    async fn scan(&mut self, cursor: &[u8]) -> io::Result<()> {
        self.connection.queue(&[b"SCAN", cursor, b"MATCH", self.pattern, b"COUNT", PAGE_KEYS]);
        // A truncated name is still too long.
        let budget = Budget { string_bytes: 4 * KEY_BYTES_MAX, ..Budget::DEFAULT };
        let mut items = self.connection.read(budget).await?.map_err(io::Error::other)?.into_iter();
        self.cursor = Some(items.next().ok_or_else(malformed)?).filter(|cursor| cursor != "0");
        self.attempts = 0;
        // A scan may return a key twice.
        for name in items.collect::<BTreeSet<_>>() {
            match self.target.key(self.database, name.clone()) {
                Ok(key) => self.unmeasured.push(key),
                Err(reason) => self.report.skip(self.database, &name, &reason),
            }
        }
        Ok(())
    }

    async fn read_types(&mut self) -> io::Result<Vec<Candidate>> {
        let (keys, mut candidates) = (std::mem::take(&mut self.unmeasured), Vec::new());
        keys.iter().for_each(|key| self.connection.queue(&[b"TYPE", &key.name]));
        for key in keys {
            match self.connection.read(Budget::DEFAULT).await?.map(|items| items.concat()) {
                Ok(name) if name == b"none" => self.report.count_vanished(),
                name => match name.and_then(|name| self.target.kind(&name)) {
                    Ok(kind) => candidates.push(Candidate { key, kind, bytes: 0 }),
                    Err(reason) => self.reject(key, &reason),
                },
            }
        }
        Ok(candidates)
    }

    /// Measures the strings, and returns the collections that have few enough members.
    async fn read_lengths(&mut self, candidates: Vec<Candidate>) -> io::Result<Vec<Candidate>> {
        for Candidate { key, kind, .. } in &candidates {
            let command = match kind {
                Kind::String => "STRLEN",
                Kind::Hash => "HLEN",
                Kind::Set => "SCARD",
                Kind::List => "LLEN",
                Kind::SortedSet => "ZCARD",
            };
            self.connection.queue(&[command.as_bytes(), &key.name]);
        }
        let mut collections = Vec::new();
        for Candidate { key, kind, .. } in candidates {
            let length = self.connection.read_number().await?;
            match length.and_then(|length| self.target.check_length(&key, kind, length).map(|()| length)) {
                Ok(bytes) if kind == Kind::String => self.measured.push(Candidate { key, kind, bytes }),
                Ok(members) => collections.push(Candidate { key, kind, bytes: members * MEMBER_BYTES }),
                Err(reason) => self.reject(key, &reason),
            }
        }
        Ok(collections)
    }

    /// Estimates the size of collections, whose few members may be huge. That only sizes the pipelines: it includes the
    /// space of former members. Some providers disable `MEMORY`.
    async fn read_memory(&mut self, collections: Vec<Candidate>) -> io::Result<()> {
        for Candidate { key, .. } in &collections {
            self.connection.queue(&[b"MEMORY", b"USAGE", &key.name, b"SAMPLES", b"0"]);
        }
        for candidate in collections {
            let bytes =
                self.connection.read_number().await?.unwrap_or_else(|_| candidate.bytes.max(SMALL_BYTES_MAX / 8));
            self.measured.push(Candidate { bytes, ..candidate });
        }
        Ok(())
    }

    /// Returns each key with the names of its fields that may have TTLs.
    async fn read_values(&mut self, candidates: Vec<Candidate>) -> io::Result<Vec<(Entry, Vec<Bytes>)>> {
        for Candidate { key: Key { name, .. }, kind, .. } in &candidates {
            match kind {
                Kind::String => self.connection.queue(&[b"GET", name]),
                Kind::Hash => self.connection.queue(&[b"HGETALL", name]),
                Kind::Set => self.connection.queue(&[b"SMEMBERS", name]),
                Kind::List => self.connection.queue(&[b"LRANGE", name, b"0", b"-1"]),
                Kind::SortedSet => self.connection.queue(&[b"ZRANGE", name, b"0", b"-1", b"WITHSCORES"]),
            }
            self.connection.queue(&[b"PTTL", name]);
        }
        let (mut entries, mut first_response) = (Vec::new(), None);
        for Candidate { key, kind, bytes } in candidates {
            let budget = if kind == Kind::String { bytes + GROWTH_BYTES } else { self.target.response_bytes_max() };
            let items = self.connection.read(Budget::of(budget)).await?;
            // Redis executes a pipeline at once, however long its responses take to arrive.
            let read_at = *first_response.get_or_insert_with(Instant::now);
            match (items, self.connection.read_number::<i64>().await?) {
                (Ok(items), Ok(ttl_ms)) if items.is_empty() || ttl_ms == -2 => self.report.count_vanished(),
                (Ok(items), Ok(ttl_ms)) => {
                    let ttl_ms = u64::try_from(ttl_ms).ok();
                    let has_fields = kind == Kind::Hash && self.has_field_ttls;
                    let fields = if has_fields { items.iter().step_by(2).cloned().collect() } else { Vec::new() };
                    match self.target.check_ttl(ttl_ms).and_then(|()| self.target.encode(&key, kind, items)) {
                        Ok(value) => entries.push((Entry { key, value, ttl_ms, read_at }, fields)),
                        Err(reason) => self.reject(key, &reason),
                    }
                }
                (Err(error), _) if error == OVERSIZED && kind != Kind::String => {
                    self.reject(key, &self.target.collection_too_large());
                }
                (Err(error), _) | (_, Err(error)) => self.reject(key, &error),
            }
        }
        Ok(entries)
    }

    /// Skips the hashes that have a field with a TTL, which would never expire in the cluster.
    async fn without_field_ttls(&mut self, entries: Vec<(Entry, Vec<Bytes>)>) -> io::Result<Vec<Entry>> {
        let (mut kept, mut hashes) = (Vec::new(), Vec::new());
        for (entry, fields) in entries {
            if !fields.is_empty() {
                let count = fields.len().to_string();
                let mut command: Vec<&[u8]> = vec![b"HPTTL", &entry.key.name, b"FIELDS", count.as_bytes()];
                command.extend(fields.iter().map(|field| &field[..]));
                self.connection.queue(&command);
                hashes.push(entry);
            } else {
                kept.push(entry);
            }
        }
        for entry in hashes {
            match self.connection.read(Budget::of(self.target.response_bytes_max())).await? {
                Ok(ttls) if ttls.iter().all(|ttl| ttl == "-1") => kept.push(entry),
                // A field has just expired, or was deleted.
                Ok(ttls) if ttls.iter().all(|ttl| ttl.starts_with(b"-")) => self.retry(entry.key),
                Ok(_) => self.reject(entry.key, "TTLs of hash fields are not supported"),
                Err(error) => self.reject(entry.key, &error),
            }
        }
        Ok(kept)
    }

    /// Skips a key, unless the reason is that it has changed since it was measured.
    fn reject(&mut self, key: Key, reason: &str) {
        if reason == OVERSIZED || reason.starts_with("WRONGTYPE") {
            self.retry(key);
        } else {
            self.report.skip(key.database, &key.name, reason);
        }
    }

    fn retry(&mut self, key: Key) {
        if self.attempts < ATTEMPTS {
            self.unmeasured.push(key);
        } else {
            self.report.skip(key.database, &key.name, "it kept changing while it was read");
        }
    }
}
