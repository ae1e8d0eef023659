//! Counts the keys for `INFO`, in the background and only on request.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::redis_key::{PREFIX, database_of};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::pages::{Cursor, Pages};
use super::selection::Selection;
use crate::memory::Account;
use crate::redis::limits::SCAN_COUNT_MAX;
use crate::redis::state::key_counts::{Census, Databases};
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

/// Returns the keys that a session may see: a new count if that takes less than `wait`, and otherwise the last one.
pub(in crate::redis) async fn count_keys(service: &Service, session: &Session, wait: Duration) -> Databases {
    if service.is_standby(session.port, session.client.local_address) {
        return Databases::new();
    }
    let Ok(selection) = Selection::of_prefix(session, PREFIX.into()) else { return Databases::new() };
    let port = service.port(session.port);
    let census = port.key_counts.of(&selection.prefixes);
    if timeout(wait, port.quorum.is_missing()).await == Ok(false) {
        let (now, mut is_first) = (Instant::now(), false);
        census.send_if_modified(|census| {
            is_first = census.begun.is_none();
            census.begun.get_or_insert(now);
            false
        });
        if is_first {
            let account = Account::new(service.memory.clone());
            let session = Session::new(session.client.clone(), account.clone());
            tokio::spawn(account.scope(refresh(service.shared(), session, selection, census.clone())));
        }
        let Census { begun, took, .. } = *census.borrow();
        if let Some(begun) = begun.filter(|_| took + port.key_counts.delay() < wait) {
            let mut changes = census.subscribe();
            let _ = timeout_at(begun + wait, changes.wait_for(|census| census.begun != Some(begun))).await;
        }
    }
    census.borrow().databases.clone()
}

async fn refresh(service: Arc<Service>, session: Session, selection: Selection, census: watch::Sender<Census>) {
    let begun = Instant::now();
    let counted = count(Pages { service: &service, session: &session, selection: &selection }, &census).await;
    census.send_modify(|census| {
        census.begun = None;
        if let Some(databases) = counted {
            (census.databases, census.took) = (databases, begun.elapsed());
        }
    });
}

/// Reads the stored counts, or else all pages. Returns `None` if that fails, or if no client wants the result any more.
async fn count(pages: Pages<'_>, census: &watch::Sender<Census>) -> Option<Databases> {
    if let Some(databases) = pages.counts().await.ok()? {
        return Some(databases);
    }
    let budget = &pages.service.port(pages.session.port).key_counts;
    let (mut databases, mut cursor) = (Databases::new(), Some(Cursor::FIRST));
    while let Some(at) = cursor {
        if !budget.delay().is_zero() {
            sleep(budget.delay()).await;
        }
        let begun = Instant::now();
        let page = pages.read(at, SCAN_COUNT_MAX).await;
        for listed in page.iter().flat_map(|page| &page.keys) {
            let Some(database) = database_of(&listed.stored_name) else { continue };
            let count = databases.entry(database).or_default();
            count.keys += 1;
            count.expires += u64::from(listed.ttl_ms.is_some());
            count.ttl_sum_ms += u128::from(listed.ttl_ms.unwrap_or(0));
        }
        budget.charge(begun.elapsed());
        cursor = page.ok().filter(|_| census.borrow().is_wanted())?.next;
    }
    Some(databases)
}
