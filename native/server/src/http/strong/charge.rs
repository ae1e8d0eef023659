//! The memory of strong values that are read for a client. Their size is unknown in advance, so the largest is reserved until
//! the core replies.

use std::time::Duration;

use quorate_core::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_RETURNED_BYTES_MAX};
use quorate_core::transaction::{Op, ReadConsistency, StrongError, StrongQuery, StrongRequest, StrongResponse};

use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::middleware::audit;
use crate::memory::{Account, READ_COPIES, returned_bytes};

type Reply = Result<StrongResponse, StrongError>;

impl App {
    /// Executes a query, and charges the values of its reply to the request.
    pub(super) async fn charged_strong(
        &self,
        query: StrongQuery,
        timeout: Option<Duration>,
    ) -> Result<Reply, ApiError> {
        let account = Account::current();
        if query.writes() {
            let reply = self.reserved_strong(&account, query, timeout).await?;
            let mark = account.spent();
            let bytes = returned_bytes(&reply);
            if !account.try_spend(bytes * READ_COPIES) {
                // A write cannot be repeated, so its reply is kept while it waits.
                let _kept = self.memory.strong_reads.try_take(2 * bytes).ok_or_else(ApiError::response_dropped)?;
                account.resize(account.spent(), mark).await.map_err(|_| ApiError::response_dropped())?;
            }
            return Ok(reply);
        }
        loop {
            let mark = account.spent();
            let reply = self.reserved_strong(&account, query.clone(), timeout).await?;
            if account.try_spend(returned_bytes(&reply) * READ_COPIES) {
                return Ok(reply);
            }
            drop(reply);
            account.prepare_retry(mark).await?;
        }
    }

    async fn reserved_strong(
        &self,
        account: &Account,
        query: StrongQuery,
        timeout: Option<Duration>,
    ) -> Result<Reply, ApiError> {
        let _admitted = match query {
            StrongQuery::Get { at: ReadConsistency::Now, .. } => {
                Some(account.admit_quorum_read(TRANSACTION_BYTES_MAX).await?)
            }
            _ => None,
        };
        let _reserved = match reserved_bytes(&query) {
            0 => None,
            bytes => Some(account.reserve_strong_read(bytes).await?),
        };
        audit::begin_strong(&query);
        let reply = self.runtime.strong(StrongRequest { query, timeout }).await;
        audit::end_strong(reply.as_ref());
        reply.ok_or_else(ApiError::shutting_down)
    }
}

/// Returns the most bytes that a query can return.
fn reserved_bytes(query: &StrongQuery) -> usize {
    match query {
        StrongQuery::Get { .. } => TRANSACTION_BYTES_MAX,
        // The empty range only asks for the revision.
        StrongQuery::List { range, .. } if range.to.as_ref() != Some(&range.from) => 2 * TRANSACTION_BYTES_MAX,
        StrongQuery::ListDescending { .. } => 2 * TRANSACTION_BYTES_MAX,
        StrongQuery::Transact { transaction, .. } => {
            let gets = |steps: &[Op]| steps.iter().filter(|step| matches!(step, Op::Get(_))).count();
            match (gets(&transaction.then), gets(&transaction.otherwise)) {
                // A compare-and-swap. The core paces the replies to writes, and a reservation would limit group commit.
                (0, 1) if query.writes() => 0,
                (then, otherwise) => (then.max(otherwise) * TRANSACTION_BYTES_MAX).min(TRANSACTION_RETURNED_BYTES_MAX),
            }
        }
        _ => 0,
    }
}
