//! Deletes the pages of large collections that have become garbage. The records that name them are strong keys, so a
//! new leader continues where the last one stopped.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::limits::TRANSACTION_KEYS_MAX;
use quorate_core::transaction::{
    Compare, Condition, KeyPage, KeyRange, Op, PagesId, ReadConsistency, ResponsePayload, Stored, StrongError,
    StrongKey, StrongQuery, StrongRequest, Transaction,
};
use tokio::time::sleep;

use super::protocol::errors::is_too_large;
use crate::runtime::Runtime;

/// The interval at which the leader looks for garbage.
const INTERVAL: Duration = Duration::from_secs(1);
/// The most pages that one transaction deletes. It also has a condition.
const PAGES_MAX: usize = TRANSACTION_KEYS_MAX - 1;

/// Runs until it is aborted.
pub(crate) async fn run(runtime: Arc<Runtime>) {
    loop {
        sleep(INTERVAL).await;
        if runtime.strong_status().await.is_ok_and(|status| status.leads && status.is_open)
            && let Err(error) = sweep(&runtime).await
        {
            tracing::debug!("the pages of deleted collections stay for now: {error}");
        }
    }
}

async fn sweep(runtime: &Runtime) -> Result<(), StrongError> {
    let mut range = PagesId::all_garbage();
    loop {
        // A stale read costs an idle cluster no message.
        let KeyPage { keys: records, next } = list(runtime, range.clone(), ReadConsistency::Stale).await?;
        for (record, content) in records {
            sweep_record(runtime, &record, &content).await?;
        }
        let Some(next) = next else { return Ok(()) };
        range.from = next;
    }
}

/// Deletes the pages that a record names, and the record with the last of them.
async fn sweep_record(runtime: &Runtime, record: &StrongKey, content: &Stored) -> Result<(), StrongError> {
    let Some(id) = PagesId::of_garbage(record) else { return Ok(()) };
    let numbers = content.value.bytes.as_chunks().0;
    let mut keys: Vec<StrongKey> = numbers.iter().map(|number| id.page(u64::from_be_bytes(*number))).collect();
    let mut unlisted = numbers.is_empty().then(|| id.pages());
    while let Some(range) = unlisted {
        delete(runtime, record, &keys).await?;
        let page = list(runtime, range.clone(), ReadConsistency::Now).await?;
        keys = page.keys.into_iter().map(|(key, _)| key).collect();
        unlisted = page.next.map(|from| KeyRange { from, ..range });
    }
    keys.push(record.clone());
    delete(runtime, record, &keys).await?;
    tracing::debug!("swept the unused pages of the collection {:032x}", id.0);
    Ok(())
}

async fn list(runtime: &Runtime, range: KeyRange, at: ReadConsistency) -> Result<KeyPage, StrongError> {
    match execute(runtime, StrongQuery::List { range, at, limit: PAGES_MAX as u32 }).await? {
        ResponsePayload::Keys(page) => Ok(page),
        _ => Err(StrongError::NoMajority { write: false }),
    }
}

/// Deletes keys in order, while their record exists. After a forced recovery, a page may be in use again without one.
async fn delete(runtime: &Runtime, record: &StrongKey, keys: &[StrongKey]) -> Result<(), StrongError> {
    let mut parts: Vec<_> = keys.chunks(PAGES_MAX).rev().collect();
    while let Some(part) = parts.pop() {
        let conditions = vec![Condition { key: record.clone(), test: Compare::Exists(true) }];
        let transaction = Transaction { conditions, ..Transaction::of(part.iter().cloned().map(Op::Delete).collect()) };
        match execute(runtime, StrongQuery::Transact { name: None, transaction }).await {
            // A nearly full disk takes only small deletes.
            Err(error) if part.len() > 1 && (is_too_large(&error) || error == StrongError::Full) => {
                parts.extend(part.chunks(part.len().div_ceil(2)).rev());
            }
            result => drop(result?),
        }
    }
    Ok(())
}

async fn execute(runtime: &Runtime, query: StrongQuery) -> Result<ResponsePayload, StrongError> {
    let reply = runtime.strong(StrongRequest { query, timeout: None }).await;
    Ok(reply.unwrap_or(Err(StrongError::Overloaded))?.found)
}
