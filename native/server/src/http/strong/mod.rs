//! The routes for strong keys. They only translate between HTTP and the core's requests.

mod advance;
mod charge;
mod collection;
mod conditions;
mod delete;
mod force;
mod idempotency;
mod list;
mod render;
pub(super) mod status;
mod transaction;
mod watch;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use hyper::header::{ETAG, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, StatusCode};
use quorate_api::{StrongDeleteResponse, StrongPutResponse};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::error::RequestError;
use quorate_core::id::Key;
use quorate_core::limits;
use quorate_core::transaction::{
    Op, OpResult, Outcome, ReadConsistency, ResponsePayload, Revision, StrongError, StrongKey, StrongQuery,
    StrongResponse, Transaction, TransactionError,
};
use quorate_redis::object::has_own_size_limit;

pub(crate) use self::advance::{ADVANCE, advance};
pub(crate) use self::collection::{READ_PART, read_part, upload};
use self::conditions::ReadCondition;
pub(crate) use self::delete::{DELETE_ALL, delete_all};
pub(crate) use self::force::force;
pub(crate) use self::list::{LIST, list, summary};
pub(crate) use self::status::{lag, log, member, status};
#[cfg(any(test, fuzzing))]
pub(crate) use self::transaction::read_body;
pub(crate) use self::transaction::transact;
pub(crate) use self::watch::{WATCH, Watchers, watch};
use super::App;
use super::common::error::ApiError;
use super::common::query::{Query, key_in_path};
use super::common::response;
use super::eventual::single_key;
use super::middleware::access::check_key;
use crate::observability::metrics::Metrics;

/// The path prefix of strong keys.
pub(crate) const PREFIX: &str = "/api/v1/strong/data/";
/// The allowance for the JSON around the largest value in a body.
const BODY_OVERHEAD_BYTES: usize = 64 * 1_024;

impl App {
    /// Rejects a request that the nodes of an earlier release could not decode.
    fn require(&self, needed: ClusterVersion) -> Result<(), ApiError> {
        let level = self.runtime.replication.cluster_version();
        if level < needed {
            return Err(RequestError::UpgradeUnfinished { level, needed }.into());
        }
        Ok(())
    }

    /// Executes a request for strong keys, and records its result in the metrics.
    async fn execute_strong(&self, query: StrongQuery, timeout: Option<Duration>) -> Result<StrongResponse, ApiError> {
        Ok(self.strong_reply(query, timeout).await??)
    }

    /// Like [`Self::execute_strong`], but returns the core's own error.
    async fn strong_reply(
        &self,
        query: StrongQuery,
        timeout: Option<Duration>,
    ) -> Result<Result<StrongResponse, StrongError>, ApiError> {
        let operation = Metrics::strong_operation(&query);
        let begun = Instant::now();
        let reply = self.charged_strong(query, timeout).await?;
        let failure = reply.as_ref().err().map(StrongError::code);
        self.metrics.strong_requested(operation, failure, begun.elapsed());
        Ok(reply)
    }

    /// Executes a transaction, with the client's idempotency key if it sent one.
    async fn transact(
        &self,
        transaction: Transaction,
        head: &Parts,
        query: &Query,
    ) -> Result<(Outcome, u64), ApiError> {
        self.check_value_sizes(&transaction)?;
        let name = self.transaction_name(&head.headers)?;
        let timeout = query.bounded_timeout()?;
        let transact = StrongQuery::Transact { name, transaction };
        let StrongResponse { found, clock_ms, .. } = self.execute_strong(transact, timeout).await?;
        match found {
            ResponsePayload::Outcome(outcome) => Ok((outcome, clock_ms)),
            _ => Err(ApiError::internal("unexpected reply to a transaction").with_unknown_outcome()),
        }
    }

    /// Rejects a transaction that puts a value above `--max-value-size`, in either branch.
    fn check_value_sizes(&self, transaction: &Transaction) -> Result<(), ApiError> {
        let max = self.settings.core.value_bytes_max;
        let is_too_large =
            |step: &Op| matches!(step, Op::Put { value, .. } if value.bytes.len() > max && !has_own_size_limit(value));
        if transaction.then.iter().chain(&transaction.otherwise).any(is_too_large) {
            return Err(ApiError::too_large(max));
        }
        Ok(())
    }

    /// Applies one operation to a key if the request's conditions hold, and returns its result.
    async fn change(&self, key: &Key, step: Op, head: &Parts, query: &Query) -> Result<(Revision, OpResult), ApiError> {
        check_key(&head.extensions, key)?;
        let strong_key = step.key().clone();
        let conditions = conditions::of_headers(&head.headers, &strong_key)?;
        let otherwise = if conditions.is_empty() { Vec::new() } else { vec![Op::Get(strong_key.clone())] };
        let transaction = Transaction { conditions, then: vec![step], otherwise };
        let (outcome, clock_ms) = self.transact(transaction, head, query).await?;
        match <[OpResult; 1]>::try_from(outcome.results) {
            Ok([done]) if outcome.succeeded => Ok((outcome.revision, done)),
            Ok([OpResult::Found(stored)]) => {
                let found = stored.as_ref().map(|stored| render::entry(&strong_key, stored, clock_ms));
                Err(ApiError::precondition_failed(key, found.as_ref(), outcome.revision))
            }
            _ => Err(other_request()),
        }
    }
}

/// Returns the error for an idempotency key that another kind of request has used. Older cluster versions have no
/// fingerprint to detect this.
fn other_request() -> ApiError {
    StrongError::Transaction(TransactionError::NameReused).into()
}

fn strong(key: &Key) -> Result<StrongKey, ApiError> {
    Ok(StrongKey::new(key.as_str().to_owned())?)
}

/// Validates a TTL in seconds, and converts it to milliseconds.
fn ttl_ms(ttl_s: Option<u64>) -> Result<Option<u64>, ApiError> {
    let max = limits::TTL_S_MAX;
    match ttl_s {
        Some(given) if !(1..=max).contains(&given) => Err(RequestError::InvalidTtl { given, max }.into()),
        ttl_s => Ok(ttl_s.map(|ttl_s| ttl_s * 1_000)),
    }
}

/// Sets the revision as the `ETag`, which clients pass back in `If-Match`.
fn tag(headers: &mut HeaderMap, revision: Revision) {
    headers.insert(ETAG, HeaderValue::try_from(format!("\"{revision}\"")).expect("digits"));
}

/// Reads a key.
pub(crate) async fn get(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    let key = key_in_path(&head.uri, PREFIX)?;
    let query = Query::of(&head.uri)?;
    check_key(&head.extensions, &key)?;
    let strong_key = strong(&key)?;
    let at = moment(&query)?;
    let is_raw = single_key::is_raw(&query, &head.headers)?;
    let get = StrongQuery::Get { key: strong_key.clone(), at };
    let StrongResponse { revision, clock_ms, found } = app.execute_strong(get, query.bounded_timeout()?).await?;
    let ResponsePayload::Key(Some(stored)) = found else {
        return Err(ApiError::not_found(format!("strong key {key:?} not found")).with_revision(revision));
    };
    let entry = || render::entry(&strong_key, &stored, clock_ms);
    let mut response = match ReadCondition::of(&head.headers, stored.revision) {
        ReadCondition::Fails => return Err(ApiError::precondition_failed(&key, Some(&entry()), revision)),
        ReadCondition::NotModified => StatusCode::NOT_MODIFIED.into_response(),
        ReadCondition::Holds if is_raw => response::bytes(&stored.value, render::seconds_left(&stored, clock_ms)),
        ReadCondition::Holds => response::json(&entry()),
    };
    tag(response.headers_mut(), stored.revision);
    Ok(response)
}

/// Parses the point in time that a read requests.
fn moment(query: &Query) -> Result<ReadConsistency, ApiError> {
    match (query.number("at")?, query.flag("stale")?.unwrap_or(false)) {
        (Some(revision), false) => Ok(ReadConsistency::At(Revision(revision))),
        (None, true) => Ok(ReadConsistency::Stale),
        (None, false) => Ok(ReadConsistency::Now),
        (Some(_), true) => Err(ApiError::invalid("at and stale cannot be combined: send only one")),
    }
}

/// Writes a key.
pub(crate) async fn put(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let key = key_in_path(&head.uri, PREFIX)?;
    let query = Query::of(&head.uri)?;
    let value_bytes_max = app.settings.core.value_bytes_max.min(limits::TRANSACTION_BYTES_MAX);
    let too_large = || ApiError::too_large(value_bytes_max);
    let body = super::common::body::read(&head.headers, body, value_bytes_max + BODY_OVERHEAD_BYTES, too_large).await?;
    let (given, named) = single_key::parse_write_body(&head, &query, &body)?;
    let ttl_ms = ttl_ms(named.merge_ttl(query.number("ttl_s")?)?)?;
    let step = Op::Put { key: strong(&key)?, value: single_key::validate_value(given.value)?, ttl_ms };
    let (Revision(revision), done) = app.change(&key, step, &head, &query).await?;
    let OpResult::Put(Revision(created_revision)) = done else { return Err(other_request()) };
    let mut response = response::json(&StrongPutResponse { key: key.as_str().into(), revision, created_revision });
    tag(response.headers_mut(), Revision(revision));
    Ok(response)
}

/// Deletes a key.
pub(crate) async fn delete(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, _) = request.into_parts();
    let key = key_in_path(&head.uri, PREFIX)?;
    let query = Query::of(&head.uri)?;
    let (Revision(revision), done) = app.change(&key, Op::Delete(strong(&key)?), &head, &query).await?;
    let OpResult::Deleted(deleted) = done else { return Err(other_request()) };
    Ok(response::json(&StrongDeleteResponse { key: key.as_str().into(), revision, deleted }))
}
