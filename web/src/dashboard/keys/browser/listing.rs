//! One page of the key list, which grows as the responses of a scan arrive.

use quorate_api::{BATCH, BatchResponse, KeySummary, ListResponse, ReadResponse, StrongListResponse, encoded};
use quorate_core::id::Key;
use quorate_core::listing::{key_cursor_text, parse_cursor};
use serde_json::json;

use crate::dashboard::http::{Error, Request};
use crate::dashboard::keys::model::clock::now_ms;
use crate::dashboard::keys::model::snapshot::Snapshot;
use crate::dashboard::route::{Keyspace, Range};
use crate::dashboard::session::Session;
use crate::text::format;

/// The number of keys on a page, which bounds both memory and the DOM.
pub(crate) const PAGE_KEYS: usize = 200;
/// The size of the largest CRDT whose value is read for the list.
const MERGED_BYTES_MAX: u64 = 1_024;

/// A listed key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    /// The key.
    pub(crate) key: String,
    /// Its type, size and TTL.
    pub(crate) summary: KeySummary,
    /// The beginning of a CRDT's merged value, if it was read.
    pub(crate) merged: Option<String>,
    /// The browser's time at which it was listed.
    pub(crate) at_ms: f64,
}

/// The keys of one response, and the cursor after them; `None` at the end.
pub(crate) type Batch = (Vec<Row>, Option<String>);

/// A page.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The keys, sorted.
    pub(crate) rows: Vec<Row>,
    /// Where the scan continues; `None` before the first response, and at the end.
    pub(crate) cursor: Option<String>,
    /// True if the scan has reached the end.
    pub(crate) is_finished: bool,
}

impl Listing {
    /// Adds the keys of a response.
    pub(crate) fn extend(&mut self, (rows, cursor): Batch) {
        self.rows.extend(rows);
        self.rows.sort_by(|one, other| one.key.cmp(&other.key));
        self.rows.dedup_by(|one, other| one.key == other.key);
        self.is_finished = cursor.is_none();
        self.cursor = cursor;
    }

    /// Returns true if the page has no space left.
    pub(crate) const fn is_full(&self) -> bool {
        self.rows.len() >= PAGE_KEYS
    }

    /// Moves the rows that exceed a sorted page to the next one.
    pub(crate) fn truncate(&mut self) {
        let last = self.rows.get(PAGE_KEYS - 1).and_then(|row| Key::new(&row.key).ok());
        if self.rows.len() > PAGE_KEYS
            && let Some(last) = last
        {
            self.rows.truncate(PAGE_KEYS);
            self.cursor = Some(key_cursor_text(&last));
            self.is_finished = false;
        }
    }

    /// Returns the percentage of the ring before the cursor of a scan of eventual keys.
    pub(crate) fn percent(&self) -> u128 {
        let position = self.cursor.as_deref().and_then(parse_cursor).map_or(0, |position| position.0);
        if self.is_finished { 100 } else { (u128::from(position) * 100) >> 64 }
    }

    /// Updates the row of a key from a read. Adds a row only if `may_add`, since the key may belong on another page.
    pub(crate) fn update(&mut self, key: &str, snapshot: &Snapshot, may_add: bool) {
        let row = snapshot.versions.first().map(|newest| {
            let summary = KeySummary {
                key: key.into(),
                value_count: snapshot.versions.len(),
                bytes: snapshot.versions.iter().map(|version| version.value.bytes.len() as u64).sum(),
                crdt_type: quorate_api::CrdtType::of(&newest.value.content_type),
                content_type: Some(newest.value.content_type.clone()),
                ttl_s: newest.ttl_s,
            };
            let merged = snapshot.crdt_type().map(|_| newest.value.preview());
            Row { key: key.into(), summary, merged, at_ms: snapshot.read_at_ms }
        });
        match (self.rows.binary_search_by(|row| row.key.as_str().cmp(key)), row) {
            (Ok(index), Some(row)) => self.rows[index] = row,
            (Ok(index), None) => drop(self.rows.remove(index)),
            (Err(index), Some(row)) if may_add => self.rows.insert(index, row),
            (Err(_), _) => {}
        }
    }
}

/// Requests up to `limit` keys after a cursor. Eventual keys are listed in ring order, unless there is a `range`.
pub(crate) async fn fetch(
    session: &Session,
    keyspace: Keyspace,
    (prefix, range): (&str, Option<&Range>),
    cursor: Option<&str>,
    limit: usize,
) -> Result<Batch, Error> {
    let query = |cursor_name: &str| {
        let cursor = cursor.map_or_else(String::new, |cursor| format!("&{cursor_name}={}", encoded(cursor)));
        format!("prefix={}&limit={limit}{cursor}", encoded(prefix))
    };
    let row = |summary: KeySummary| Row { key: summary.key.clone(), summary, merged: None, at_ms: now_ms() };
    match keyspace {
        Keyspace::Eventual => {
            let range = range.map(Range::query).unwrap_or_default();
            let page: ListResponse<KeySummary> =
                session.get(&format!("/api/v1/keys?{}{range}&summary=true", query("after"))).await?;
            let mut rows: Vec<Row> = page.keys.into_iter().map(row).collect();
            read_merged(session, &mut rows).await;
            Ok((rows, page.after))
        }
        Keyspace::Strong => {
            let page: StrongListResponse<KeySummary> =
                session.get(&format!("/api/v1/strong/keys?{}", query("from"))).await?;
            Ok((page.keys.into_iter().map(row).collect(), page.next))
        }
    }
}

/// Reads the values of the small CRDTs among some rows, in one batch. If that fails, the rows show only their types.
async fn read_merged(session: &Session, rows: &mut [Row]) -> Option<()> {
    let is_small = |summary: &KeySummary| summary.crdt_type.is_some() && summary.bytes <= MERGED_BYTES_MAX;
    let rows: Vec<_> = rows.iter_mut().filter(|row| is_small(&row.summary)).collect();
    let operations: Vec<_> = rows.iter().map(|row| json!({ "get": row.key })).collect();
    let request = (!rows.is_empty()).then(|| Request::post(BATCH).json(&json!({ "operations": operations })))?;
    let response = session.send(request).await.ok()?;
    let results = BatchResponse::parse(&response.body, rows.len()).ok()?.results;
    for (row, result) in rows.into_iter().zip(results) {
        let found = serde_json::from_str::<ReadResponse<'_>>(result.body.get()).ok();
        row.merged = found.and_then(|found| found.crdt_type.and(found.value)).map(|json| format::short(json.get(), 80));
    }
    Some(())
}
