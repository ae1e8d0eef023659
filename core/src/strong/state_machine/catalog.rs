//! The catalog of the Redis keys: their names, types and expiry times, and their number in each database. A key's row
//! holds its value, so counting and listing need rows of their own.
//!
//! A write updates the catalog in the same batch. Keys from before `ClusterVersion::CATALOG` are added in order by
//! maintenance commands, and writes leave alone those that have not been reached yet.
//!
//! One key in [`SAMPLED_ONE_IN`] is also stored under its hash. A random hash thus leads to a random place among the
//! names, however they are distributed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use xxhash_rust::xxh64::xxh64;

use super::codec::{corrupt_row, decode};
use super::rows::{Table, key_of_now, rows, successor, within_table};
use super::state::{Catalog, StateMachine};
use super::write_buffer::{Before, WriteBuffer};
use crate::cluster_version::ClusterVersion;
use crate::limits;
use crate::redis_key::{PREFIX, database_of, stored_name};
use crate::storage::{Page, PageLimit, Space, Storage, StorageError};
use crate::transaction::{CatalogQuery, CatalogResponse, KeyRange, KeySummary, Revision, Stored, StrongKey};
use crate::value::ContentType;

/// A page of names spans 16 samples on average, so every key is about equally likely to be in one.
const SAMPLED_ONE_IN: u64 = limits::STEP_ROWS_MAX as u64 / 16;

fn summary_of(stored: &Stored) -> KeySummary {
    KeySummary { content_type: stored.value.content_type.clone(), deadline_ms: stored.deadline_ms }
}

impl StateMachine {
    /// Starts the catalog with the first command that allows it.
    pub(super) fn begin_catalog(&mut self, cluster_version: ClusterVersion) {
        if self.catalog.is_none() && cluster_version >= ClusterVersion::CATALOG {
            self.catalog = Some(Catalog { missing_from: self.uncatalogued_from(), counts: BTreeMap::new() });
        }
    }

    /// Returns the first key that the catalog may lack, or `None` if it has all.
    pub(in crate::strong) fn uncatalogued_from(&self) -> Option<Bytes> {
        match &self.catalog {
            Some(catalog) => catalog.missing_from.clone(),
            None if self.state.revision == Revision(0) => None,
            None => Some(PREFIX.into()),
        }
    }

    /// Reads the keys that the next maintenance command adds.
    pub(super) fn uncatalogued_page<S: Storage>(&self, storage: &S) -> Result<Page, StorageError> {
        let Some(Catalog { missing_from: Some(from), .. }) = &self.catalog else { return Ok(Page::default()) };
        let range = KeyRange { from: from.clone(), ..KeyRange::with_prefix(PREFIX.into()) };
        let limit = PageLimit { rows: limits::STEP_ROWS_MAX, bytes: limits::PAGE_BYTES_MAX };
        self.scan_range(storage, Table::Now, &range, limit)
    }

    /// Adds the next page of keys. The buffer must hold no change of a key.
    pub(super) fn extend_catalog<S: Storage>(&mut self, buffer: &mut WriteBuffer<'_, S>) -> Result<(), StorageError> {
        let page = self.uncatalogued_page(buffer.storage)?;
        for (row, content) in &page.rows {
            buffer.charge(content.len());
            let key = key_of_now(row).ok_or_else(corrupt_row)?;
            let summary = self.tolerate(decode(content).map(|stored| Some(summary_of(&stored))), None)?;
            self.replace_summary(buffer, &key, None, summary);
        }
        if let Some(catalog) = &mut self.catalog {
            catalog.missing_from = next_after(&page);
        }
        Ok(())
    }

    /// Records the write of a key.
    pub(super) fn update_catalog<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        key: &StrongKey,
        before: &Before,
        after: Option<&Stored>,
    ) {
        let Some(catalog) = &self.catalog else { return };
        if catalog.missing_from.as_ref().is_some_and(|from| key.as_bytes() >= from) {
            return;
        }
        let before = match before {
            Before::Known(stored) => stored.as_ref().map(summary_of),
            // The counts must come out as on a replica that can read the key. If its summary is lost too, only its TTL
            // is unknown.
            Before::Corrupt => buffer
                .get(&self.generation.row(Table::Catalog, &[key.as_bytes()]))
                .unwrap_or_else(|_| Some(KeySummary { content_type: ContentType::json(), deadline_ms: None })),
        };
        self.replace_summary(buffer, key, before, after.map(summary_of));
    }

    fn replace_summary<S: Storage>(
        &mut self,
        buffer: &mut WriteBuffer<'_, S>,
        key: &StrongKey,
        before: Option<KeySummary>,
        after: Option<KeySummary>,
    ) {
        if before == after {
            return;
        }
        let name = &key.as_bytes()[..];
        let (Some(catalog), Some(database)) = (&mut self.catalog, database_of(name)) else { return };
        let count = catalog.counts.entry(database).or_default();
        if let Some(KeySummary { deadline_ms, .. }) = before {
            count.keys = count.keys.saturating_sub(1);
            count.expiring = count.expiring.saturating_sub(deadline_ms.is_some().into());
            count.deadline_sum_ms = count.deadline_sum_ms.saturating_sub(deadline_ms.unwrap_or(0).into());
        }
        let row = self.generation.row(Table::Catalog, &[name]);
        if let Some(summary) = &after {
            count.keys += 1;
            count.expiring += u64::from(summary.deadline_ms.is_some());
            count.deadline_sum_ms += u128::from(summary.deadline_ms.unwrap_or(0));
            buffer.put(&row, summary);
        } else {
            buffer.remove(&row);
        }
        if count.keys == 0 {
            catalog.counts.remove(&database);
        }
        let hash = xxh64(name, 0);
        if hash.is_multiple_of(SAMPLED_ONE_IN) && before.is_some() != after.is_some() {
            let row = self.generation.row(Table::Samples, &[&[database], &hash.to_be_bytes(), name]);
            match after {
                Some(_) => _ = buffer.put(&row, &database),
                None => buffer.remove(&row),
            }
        }
    }

    /// Executes a query at the last revision.
    pub(in crate::strong) fn query_catalog<S: Storage>(
        &self,
        storage: &S,
        query: &CatalogQuery,
    ) -> Result<CatalogResponse, StorageError> {
        if self.uncatalogued_from().is_some() {
            return Ok(CatalogResponse::Unavailable);
        }
        let page = match query {
            CatalogQuery::Counts => {
                let counts = self.catalog.iter().flat_map(|catalog| catalog.counts.clone());
                return Ok(CatalogResponse::Counts(counts.collect()));
            }
            CatalogQuery::Names { range, limit } => {
                self.scan_range(storage, Table::Catalog, range, rows((*limit).clamp(1, limits::STEP_ROWS_MAX)))?
            }
            CatalogQuery::Sample { database, seed } => self.sample(storage, *database, *seed)?,
        };
        let mut keys = Vec::with_capacity(page.rows.len());
        for (row, content) in &page.rows {
            let (Ok(key), Ok(summary)) = (StrongKey::new(within_table(row)), decode::<KeySummary>(content)) else {
                return Ok(CatalogResponse::Unavailable);
            };
            if summary.deadline_ms.is_none_or(|at| at > self.progress.revision_ms) {
                keys.push((key, summary));
            }
        }
        Ok(CatalogResponse::Names { keys, next: next_after(&page) })
    }

    /// Reads a page of names from the first sampled key whose hash is at least `seed`. After the last name of the
    /// database, it continues with the first.
    fn sample<S: Storage>(&self, storage: &S, database: u8, seed: u64) -> Result<Page, StorageError> {
        let all = KeyRange::with_prefix(stored_name(database, b"").into());
        let from: Bytes = [&[database], &seed.to_be_bytes()[..]].concat().into();
        let hashes = KeyRange { from: from.clone(), ..KeyRange::with_prefix(from.slice(..1)) };
        let start = match self.scan_range(storage, Table::Samples, &hashes, rows(1))?.rows.first() {
            Some((row, _)) => within_table(row).slice(from.len()..),
            None => all.from.clone(),
        };
        let later = KeyRange { from: start.clone(), to: all.to };
        let mut found = self.scan_range(storage, Table::Catalog, &later, rows(limits::STEP_ROWS_MAX))?.rows;
        let left = limits::STEP_ROWS_MAX.saturating_sub(found.len().try_into().unwrap_or(u32::MAX));
        if left > 0 {
            let earlier = KeyRange { from: all.from, to: Some(start) };
            found.extend(self.scan_range(storage, Table::Catalog, &earlier, rows(left))?.rows);
        }
        Ok(Page { rows: found, more: false })
    }

    fn scan_range<S: Storage>(
        &self,
        storage: &S,
        table: Table,
        range: &KeyRange,
        limit: PageLimit,
    ) -> Result<Page, StorageError> {
        let from = self.generation.row(table, &[&range.from]);
        let to = range.to.as_ref().map_or_else(|| self.generation.end(table), |to| self.generation.row(table, &[to]));
        if from >= to {
            return Ok(Page::default());
        }
        storage.scan(Space::Strong, &from, Some(&to), limit)
    }
}

/// Returns the key at which the next page starts, if there is one.
fn next_after(page: &Page) -> Option<Bytes> {
    let (last, _) = page.rows.last()?;
    page.more.then(|| successor(&within_table(last)).into())
}
