//! Reads and deletes the selected keys page by page: strong keys in the order of their names, and eventual keys in ring
//! order.

use bytes::Bytes;
use quorate_core::hash::Position;
use quorate_core::limits::{PAGE_BYTES_MAX, TRANSACTION_KEYS_MAX};
use quorate_core::listing::{Detail, ListRequest, ListedKey};
use quorate_core::shard::Request;
use quorate_core::transaction::{
    CatalogQuery, CatalogResponse, KeyCount, KeyPage, KeyRange, KeySummary, Op, ReadConsistency, ResponsePayload,
    Stored, StrongError, StrongKey, StrongQuery, Transaction,
};
use quorate_redis::Error;
use quorate_redis::key::stored_name;
use quorate_redis::object::type_name;

use super::selection::{Listed, Selection};
use crate::epoch;
use crate::redis::port::Port;
use crate::redis::protocol::errors;
use crate::redis::state::key_counts::{Count, Databases};
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;
use crate::runtime::ReplyBudget;

pub(super) const INVALID_CURSOR: Error = Error::fixed("ERR invalid cursor");
const UNKNOWN_CURSOR: Error = Error::fixed(
    "ERR invalid cursor: it has expired, or is from another node. Start again at 0, and send all calls to one node",
);

/// The low bits of a ring position that a cursor omits, because some clients parse it as a double.
const OMITTED_BITS: u32 = u64::BITS - f64::MANTISSA_DIGITS;

/// The start of a page. Each port uses one of the fields.
pub(super) struct Cursor {
    /// A strong key.
    name: Bytes,
    /// A ring position without its omitted bits.
    arc: u64,
}

impl Cursor {
    pub(super) const FIRST: Self = Self { name: Bytes::new(), arc: 0 };

    pub(super) const fn on_ring(position: u64) -> Self {
        Self { name: Bytes::new(), arc: position >> OMITTED_BITS }
    }
}

pub(super) struct Page<K> {
    pub(super) keys: Vec<K>,
    pub(super) next: Option<Cursor>,
}

/// Where strong keys are listed from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The catalog, if it is available.
    Catalog,
    /// The keys themselves. That includes the names below `redis/` that are no Redis keys, and limits a page in bytes.
    Values,
}

fn listed(keys: Vec<(StrongKey, KeySummary)>, clock_ms: u64) -> Vec<Listed> {
    let listed = |(key, summary): (StrongKey, KeySummary)| Listed {
        stored_name: Bytes::copy_from_slice(key.as_bytes()),
        type_name: type_name(&summary.content_type),
        ttl_ms: summary.deadline_ms.map(|at| at.saturating_sub(clock_ms)),
    };
    keys.into_iter().map(listed).collect()
}

pub(super) struct Pages<'a> {
    pub(super) service: &'a Service,
    pub(super) session: &'a Session,
    pub(super) selection: &'a Selection,
}

impl Pages<'_> {
    /// Returns the cursor for a client's number.
    pub(super) fn resume(&self, number: u64) -> Result<Cursor, Error> {
        match self.session.port {
            _ if number == 0 => Ok(Cursor::FIRST),
            Port::Strong => Ok(Cursor { name: self.service.cursors.find(number).ok_or(UNKNOWN_CURSOR)?, arc: 0 }),
            Port::Eventual if number.leading_zeros() < OMITTED_BITS => Err(INVALID_CURSOR),
            Port::Eventual => Ok(Cursor { arc: number, ..Cursor::FIRST }),
        }
    }

    /// Returns the number with which a client resumes; 0 after the last page.
    pub(super) fn suspend(&self, cursor: Option<Cursor>) -> u64 {
        cursor.map_or(0, |cursor| match self.session.port {
            Port::Strong => self.service.cursors.add(&cursor.name),
            Port::Eventual => cursor.arc,
        })
    }

    /// Reads a page. `count` limits the strong keys; a page of eventual keys has the core's size.
    pub(super) async fn read(&self, cursor: Cursor, count: usize) -> Result<Page<Listed>, Error> {
        if self.is_standby() {
            return Ok(Page { keys: Vec::new(), next: None });
        }
        if self.session.port == Port::Strong {
            return self.released(self.strong(&cursor.name, count, Source::Catalog)).await;
        }
        let Page { keys, next } = self.eventual(cursor.arc, Detail::Keys).await?;
        let now_ms = epoch::corrected_ms();
        let listed = |ListedKey { key, set, is_lost, .. }| {
            let newest = set.newest_value().and_then(|(_, version)| version.value.value());
            let type_name = newest.map_or("string", |value| type_name(&value.content_type));
            let expiry = set.newest_value().and_then(|(_, version)| version.value.expires_at());
            let ttl_ms = expiry.map(|at| at.0.saturating_sub(now_ms));
            (newest.is_some() || is_lost).then(|| Listed {
                stored_name: Bytes::copy_from_slice(key.as_bytes()),
                type_name,
                ttl_ms,
            })
        };
        Ok(Page { keys: keys.into_iter().filter_map(listed).collect(), next })
    }

    fn is_standby(&self) -> bool {
        self.service.is_standby(self.session.port, self.session.client.local_address)
    }

    /// Returns whether the counts and samples of the strong keys' catalog cover exactly the selected keys.
    fn has_totals(&self) -> bool {
        self.session.port == Port::Strong && !self.is_standby() && self.selection.is_whole_databases()
    }

    /// Returns the number of keys in each selected database, or `None` if that takes listing them.
    pub(super) async fn counts(&self) -> Result<Option<Databases>, Error> {
        if !self.has_totals() {
            return Ok(None);
        }
        let (response, clock_ms) = self.released(self.catalog(CatalogQuery::Counts)).await?;
        let CatalogResponse::Counts(counts) = response else { return Ok(None) };
        let selected = counts.into_iter().filter(|(database, _)| self.selection.covers(&stored_name(*database, b"")));
        let count = |KeyCount { keys, expiring, deadline_sum_ms }| Count {
            keys,
            expires: expiring,
            ttl_sum_ms: deadline_sum_ms.saturating_sub(u128::from(expiring) * u128::from(clock_ms)),
        };
        Ok(Some(selected.map(|(database, found)| (database, count(found))).collect()))
    }

    /// Returns keys at a random place in the session's database, or none if that takes listing them.
    pub(super) async fn sample(&self, seed: u64) -> Result<Vec<Listed>, Error> {
        if !self.has_totals() {
            return Ok(Vec::new());
        }
        match self.released(self.catalog(CatalogQuery::Sample { database: self.session.database, seed })).await? {
            (CatalogResponse::Names { keys, .. }, clock_ms) => Ok(listed(keys, clock_ms)),
            _ => Ok(Vec::new()),
        }
    }

    /// Also returns the group's clock.
    async fn catalog(&self, query: CatalogQuery) -> Result<(CatalogResponse, u64), StrongError> {
        let response = self.service.strong(StrongQuery::Catalog(query)).await?;
        let ResponsePayload::Catalog(found) = response.found else { return Err(StrongError::Overloaded) };
        Ok((found, response.clock_ms))
    }

    /// Deletes the keys of a page, and returns the start of the next.
    pub(super) async fn delete(&self, cursor: Cursor) -> Result<Option<Cursor>, Error> {
        if self.session.port == Port::Strong {
            return self.released(self.delete_strong(&cursor.name)).await;
        }
        let Page { keys, next } = self.eventual(cursor.arc, Detail::Contexts).await?;
        let deletes = keys.into_iter().map(|listed| Request::write(listed.key, None, Some(listed.context))).collect();
        let replies = self.service.eventual(deletes, &ReplyBudget::new(0, self.session.account.clone())).await;
        replies.into_iter().find_map(Result::err).map_or(Ok(next), |error| Err(errors::of_eventual(&error)))
    }

    /// Runs requests for strong keys, and then releases the memory of the values that they have listed.
    async fn released<T>(&self, requests: impl Future<Output = Result<T, StrongError>>) -> Result<T, Error> {
        let (account, mark) = (&self.session.account, self.session.account.spent());
        let result = requests.await;
        account.resize(mark, mark).await.map_err(errors::of_memory)?;
        result.map_err(|error| errors::of_strong(&error))
    }

    async fn strong(&self, from: &Bytes, count: usize, source: Source) -> Result<Page<Listed>, StrongError> {
        let ranges = self.selection.prefixes.iter().map(|prefix| KeyRange::with_prefix(prefix.clone().into()));
        let mut ranges = ranges.skip_while(|range| range.to.as_ref().is_some_and(|to| to <= from));
        let Some(range) = ranges.next() else { return Ok(Page { keys: Vec::new(), next: None }) };
        let range = KeyRange { from: range.from.max(from.clone()), to: range.to };
        let limit = u32::try_from(count).unwrap_or(u32::MAX);
        let (keys, next) = if source == Source::Catalog
            && let (CatalogResponse::Names { keys, next }, clock_ms) =
                self.catalog(CatalogQuery::Names { range: range.clone(), limit }).await?
        {
            (listed(keys, clock_ms), next)
        } else {
            self.list_with_values(range, limit).await?
        };
        let next = next.or_else(|| ranges.next().map(|range| range.from));
        Ok(Page { keys, next: next.map(|name| Cursor { name, arc: 0 }) })
    }

    async fn list_with_values(&self, range: KeyRange, limit: u32) -> Result<(Vec<Listed>, Option<Bytes>), StrongError> {
        let response = self.service.strong(StrongQuery::List { range, at: ReadConsistency::Now, limit }).await?;
        let ResponsePayload::Keys(KeyPage { keys, next }) = response.found else {
            return Err(StrongError::Overloaded);
        };
        let summary = |(key, Stored { value, deadline_ms, .. })| {
            (key, KeySummary { content_type: value.content_type, deadline_ms })
        };
        Ok((listed(keys.into_iter().map(summary).collect(), response.clock_ms), next))
    }

    async fn delete_strong(&self, from: &Bytes) -> Result<Option<Cursor>, StrongError> {
        let (mut keys, next): (Vec<StrongKey>, _) = match self.strong(from, TRANSACTION_KEYS_MAX, Source::Values).await
        {
            Ok(Page { keys, next }) => {
                (keys.into_iter().filter_map(|listed| StrongKey::new(listed.stored_name).ok()).collect(), next)
            }
            // A corrupt key cannot be listed, but it can be deleted.
            Err(StrongError::Corrupt { key: Some(key) }) => (vec![key], Some(Cursor { name: from.clone(), arc: 0 })),
            Err(error) => return Err(error),
        };
        let mut step = keys.len();
        while !keys.is_empty() {
            let kept = keys.len().saturating_sub(step);
            let then = keys[kept..].iter().cloned().map(Op::Delete).collect();
            let transaction = Transaction { conditions: Vec::new(), then, otherwise: Vec::new() };
            match self.service.strong(StrongQuery::Transact { name: None, transaction }).await {
                Ok(_) => keys.truncate(kept),
                // The values may have grown since they were listed, and a nearly full disk takes only small deletes.
                Err(error) if matches!(error.code(), "too_large" | "disk_full") && step > 1 => step /= 2,
                Err(error) => return Err(error),
            }
        }
        Ok(next)
    }

    /// Lists whole arcs, so that the next page can start at a cursor without repeating a key.
    async fn eventual(&self, arc: u64, detail: Detail) -> Result<Page<ListedKey>, Error> {
        let Some(prefix) = self.selection.common_prefix() else { return Ok(Page { keys: Vec::new(), next: None }) };
        let (account, mark) = (&self.session.account, self.session.account.spent());
        // The responses of a quorum of two.
        account.spend(2 * PAGE_BYTES_MAX as usize).await.map_err(errors::of_memory)?;
        let (mut keys, mut from) = (Vec::new(), Position(arc << OMITTED_BITS));
        let next = loop {
            let request = ListRequest { from, prefix: prefix.into(), detail, ..ListRequest::all() };
            let page = self.service.runtime.list(request).await.map_err(|error| errors::of_list(&error))?;
            keys.extend(page.found);
            from = page.upto.next();
            match Cursor::on_ring(from.0) {
                _ if page.upto == Position::MAX => break None,
                next if next.arc > arc => break Some(next),
                _ => {}
            }
        };
        account.resize(mark, mark).await.map_err(errors::of_memory)?;
        let is_before_next = |listed: &ListedKey| {
            next.as_ref().is_none_or(|next| Position::of(&listed.key).0 >> OMITTED_BITS < next.arc)
        };
        keys.retain(|listed| is_before_next(listed) && self.selection.covers(listed.key.as_str()));
        Ok(Page { keys, next })
    }
}
