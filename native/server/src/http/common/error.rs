//! `ApiError`: the JSON error response that all routes share, and its conversions from the errors of the core.

use std::fmt;

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use hyper::header::{CONNECTION, HeaderValue, UPGRADE, WWW_AUTHENTICATE};
use quorate_api::{ErrorBody, ErrorResponse, Sibling, StrongEntry};
use quorate_core::broadcast::RefusedError;
use quorate_core::error::RequestError;
use quorate_core::feed::FeedError;
use quorate_core::id::{Key, NameError};
use quorate_core::layout::{ChangeError, PlanError, RegionError};
use quorate_core::limits;
use quorate_core::listing::ListError;
use quorate_core::node::{BroadcastSendError, JoinError};
use quorate_core::storage::StorageError;
use quorate_core::transaction::{Revision, StrongError};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};

use super::response::{insert_context, json_response, replication_result};
use crate::http::spec::error_codes::Failure;
use crate::limits::{BODY_TIMEOUT, HEAD_BYTES_MAX};
use crate::memory::Exhausted;
use crate::runtime::{NoResponse, Regions};

/// A failed request.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    failure: Failure,
    body: Box<ErrorResponse>,
    /// True if the connection is closed after the response.
    closes: bool,
    /// The protocol to which the client must upgrade.
    protocol: Option<&'static str>,
}

impl ApiError {
    /// Explains a missed quorum in all regions, whose count of responses says nothing about any one of them.
    pub(crate) fn in_regions(self, regions: Regions) -> Self {
        self.with(|body| {
            if regions == Regions::All && body.code == Failure::QuorumNotMet.code() {
                body.message +=
                    "; with regions=all, every region needs a quorum: `quorate status` shows the live owners of each";
            }
        })
    }

    fn new(failure: Failure, message: impl Into<String>) -> Self {
        let error = ErrorBody { code: failure.code().into(), message: message.into(), ..ErrorBody::default() };
        Self { failure, body: Box::new(ErrorResponse { error, context: None }), closes: false, protocol: None }
    }

    fn retryable(self, retryable: bool) -> Self {
        self.with(|body| body.retryable = retryable)
    }

    /// Sets the outcome of an error whose message already states it.
    pub(crate) fn taking_effect(self, may_have_taken_effect: bool) -> Self {
        self.with(|body| body.may_have_taken_effect = may_have_taken_effect)
    }

    /// Marks an error that occurred after the request was handed to the core.
    pub(crate) fn with_unknown_outcome(self) -> Self {
        self.taking_effect(true).with(|body| body.message += "; the request may still take effect")
    }

    /// A write of an eventual key failed. A change that may take effect is not retryable: it could be applied twice.
    pub(crate) fn of_write(error: RequestError, is_change: bool) -> Self {
        let api = match error {
            _ if !error.may_have_taken_effect() => return error.into(),
            RequestError::Storage(_) => Self::from(error).with_unknown_outcome(),
            _ => Self::from(error).taking_effect(true),
        };
        api.retryable(!is_change)
    }

    /// The request is invalid.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(Failure::InvalidArgument, message)
    }

    /// The key or resource does not exist.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(Failure::NotFound, message)
    }

    /// The path exists, but does not support this method.
    pub(crate) fn method_not_allowed(method: &hyper::Method, path: &str) -> Self {
        let message = format!("{path} does not support {method}: see the Allow header");
        Self::new(Failure::MethodNotAllowed, message)
    }

    /// The client has not presented a valid token.
    pub(crate) fn unauthenticated(message: impl Into<String>) -> Self {
        Self::new(Failure::Unauthenticated, message)
    }

    /// The client lacks permission.
    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(Failure::Forbidden, message)
    }

    /// The request conflicts with the current state.
    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Self::new(Failure::Conflict, message)
    }

    /// The request names another cluster.
    pub(crate) fn wrong_cluster(named: &HeaderValue) -> Self {
        let message = format!("this node does not belong to the cluster {named:?}: check the address");
        Self::new(Failure::WrongCluster, message).retryable(true)
    }

    /// The body exceeds the limit on the size of a value.
    pub(crate) fn too_large(bytes_max: usize) -> Self {
        let message = format!("the body is too large: values are limited to {bytes_max} bytes");
        Self { closes: true, ..Self::new(Failure::TooLarge, message) }
    }

    /// The body exceeds a limit of its route other than the size of a value.
    pub(crate) fn body_too_large(bytes_max: usize) -> Self {
        let message = format!("the body is too large: the limit of this route is {bytes_max} bytes");
        Self { closes: true, ..Self::new(Failure::TooLarge, message) }
    }

    /// The request line and the headers are too long.
    pub(crate) fn head_too_large() -> Self {
        Self::new(Failure::TooLarge, format!("the request line and headers exceed the limit of {HEAD_BYTES_MAX} bytes"))
    }

    /// Rewords a `too_large` error for a batch, whose body holds several values.
    pub(crate) fn of_batch(self, bytes_max: usize) -> Self {
        match self.failure {
            Failure::TooLarge => {
                self.with_message(format!("the batch is too large: send at most {bytes_max} bytes at a time"))
            }
            _ => self,
        }
    }

    /// The results of a batch exceed the response size limit.
    pub(crate) fn batch_response_too_large(bytes_max: usize) -> Self {
        let message = format!("the batch's response exceeds the limit of {bytes_max} bytes: read fewer keys at a time");
        Self::new(Failure::Overloaded, message).retryable(true)
    }

    /// The body has an unsupported encoding.
    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        Self::new(Failure::UnknownEncoding, message)
    }

    /// The body did not arrive in time.
    pub(crate) fn slow_body() -> Self {
        let message =
            format!("the body did not arrive within the limit of {} s: send it faster", BODY_TIMEOUT.as_secs());
        Self { closes: true, ..Self::new(Failure::SlowBody, message) }.retryable(true)
    }

    /// No further stream of a kind can be opened.
    pub(crate) fn too_many(limit: usize, streams: &str) -> Self {
        let message = format!("this node has reached its limit of {limit} {streams}: use another node, or retry later");
        Self::new(Failure::Overloaded, message).retryable(true)
    }

    /// Appends the core's limits to its rejection, which does not identify the one that was reached.
    fn with_limits(self, limits: fmt::Arguments<'_>) -> Self {
        self.with(|body| body.message = format!("{} (limits: {limits})", body.message))
    }

    /// There is no memory for the response to an executed request. A 429 would imply that nothing was changed.
    pub(crate) fn response_dropped() -> Self {
        let message = "the request may have been applied, but this node has no memory for its response (--client-memory): \
                       retry with the same Idempotency-Key";
        Self::new(Failure::Timeout, message).retryable(true).taking_effect(true)
    }

    /// The node is shutting down.
    pub(crate) fn shutting_down() -> Self {
        let message = "this node is shutting down: retry on another node";
        Self { closes: true, ..Self::new(Failure::ShuttingDown, message) }.retryable(true)
    }

    /// The node shut down while it executed a request with side effects.
    pub(crate) fn interrupted() -> Self {
        Self::shutting_down().with_unknown_outcome()
    }

    /// The node is not ready to serve requests.
    pub(crate) fn not_ready(reason: impl Into<String>) -> Self {
        Self::from(RequestError::NotReady { reason: reason.into() })
    }

    /// An unexpected internal error.
    pub(crate) fn internal(message: impl Into<String>) -> Self {
        Self::new(Failure::Internal, message)
    }

    /// The route requires an upgrade to another protocol.
    pub(crate) fn upgrade_required(protocol: &'static str, message: impl Into<String>) -> Self {
        Self { protocol: Some(protocol), ..Self::new(Failure::UpgradeRequired, message) }
    }

    /// A single value was requested, but the key has siblings.
    pub(crate) fn siblings(siblings: &[Sibling<'_>]) -> Self {
        let count = siblings.len();
        let message = format!(
            "the key has {count} values: to resolve them, read it as JSON, and put one value with that context and ?merged=true"
        );
        Self::new(Failure::Siblings, message).with(|body| body.siblings = Some(raw(&siblings)))
    }

    /// A put would replace several values, and does not say that it has merged them. The error has no context, which
    /// a client might use without having merged anything.
    pub(crate) fn unmerged() -> Self {
        let message = "the context is from a read that returned several values, and nothing was changed: merge all its \
                       \"siblings\" into one value, and send that with ?merged=true, or with \"merged\": true in a batch";
        Self::new(Failure::Siblings, message)
    }

    /// An operation of a batch was not executed.
    pub(crate) fn skipped(reason: &str) -> Self {
        Self::new(Failure::Skipped, format!("the operation was not executed, because {reason}")).retryable(true)
    }

    /// The request risks data loss, which the client has not acknowledged.
    pub(crate) fn unacknowledged(risk: &(impl Serialize + fmt::Display)) -> Self {
        let message = format!("{risk}; to accept this risk, add \"i_know_what_is_lost\": true");
        Self::invalid(message).with(|body| body.risk = Some(raw(risk)))
    }

    /// The condition of a conditional request failed.
    pub(crate) fn precondition_failed(key: &Key, found: Option<&StrongEntry<'_>>, revision: Revision) -> Self {
        let message =
            format!("the If-Match or If-None-Match condition failed for {key:?}: \"found\" holds its current state");
        Self::new(Failure::PreconditionFailed, message)
            .with(|body| body.found = Some(raw(&found)))
            .with_revision(revision)
    }

    /// Adds the revision of the strong keys to which the error refers.
    pub(crate) fn with_revision(self, revision: Revision) -> Self {
        self.with(|body| body.revision = Some(revision.0))
    }

    /// Replaces the message with a more specific one.
    pub(crate) fn with_message(self, message: String) -> Self {
        self.with(|body| body.message = message)
    }

    /// Adds a causal context for a later write.
    pub(crate) fn with_context(mut self, context: String) -> Self {
        self.body.context = Some(context);
        self
    }

    /// Returns false if the request certainly changed nothing.
    pub(crate) fn may_have_taken_effect(&self) -> bool {
        self.body.error.may_have_taken_effect
    }

    /// Returns the HTTP status.
    pub(crate) const fn status(&self) -> StatusCode {
        self.failure.status()
    }

    /// Returns the causal context, if the key has one.
    pub(crate) fn context(&self) -> Option<&str> {
        self.body.context.as_deref()
    }

    /// Returns the JSON body of the response.
    pub(crate) fn text(&self) -> String {
        serde_json::to_string(&self.body).expect("all keys are strings")
    }

    /// Adds the cursor from which the list can be resumed.
    pub(crate) fn with_cursor(self, after: Option<String>) -> Self {
        self.with(|body| body.after = Some(after))
    }

    /// Sets fields of the error object.
    pub(crate) fn with(mut self, set: impl FnOnce(&mut ErrorBody)) -> Self {
        set(&mut self.body.error);
        self
    }
}

/// Serialises a field that borrows from the request, which the error outlives.
fn raw(field: &impl Serialize) -> Box<RawValue> {
    to_raw_value(field).expect("all keys are strings")
}

/// For a request that changed nothing. Writes use [`ApiError::of_write`].
impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        let failure = match &error {
            RequestError::InvalidQuorum { .. }
            | RequestError::InvalidTimeout { .. }
            | RequestError::InvalidContext(_)
            | RequestError::InvalidTtl { .. }
            | RequestError::InvalidChange(_)
            | RequestError::Overflow => Failure::InvalidArgument,
            RequestError::TooLarge { .. } | RequestError::CrdtFull { .. } | RequestError::CounterFull => {
                Failure::TooLarge
            }
            RequestError::WrongType { .. } => Failure::WrongType,
            RequestError::TooManySiblings { .. } => Failure::TooManySiblings,
            RequestError::Overloaded | RequestError::HotKey { .. } => Failure::Overloaded,
            RequestError::NotReady { .. } | RequestError::Abandoned => Failure::NotReady,
            RequestError::QuorumNotMet { .. } => Failure::QuorumNotMet,
            RequestError::Timeout { .. } => Failure::Timeout,
            RequestError::Storage(StorageError::Full) => Failure::DiskFull,
            RequestError::Storage(_) => Failure::StorageFailed,
            RequestError::UpgradeUnfinished { .. } => Failure::UpgradeUnfinished,
            RequestError::ClockOff { .. } => Failure::ClockOff,
        };
        let api = Self::new(failure, error.to_string()).retryable(error.is_retryable());
        match error {
            RequestError::QuorumNotMet { responders, replicas, needed, primaries, .. } => api.with(|body| {
                body.replication_result = Some(replication_result(&responders, false, |node| node.to_string().into()));
                body.replication_nodes = Some(replicas.iter().map(ToString::to_string).collect());
                body.needed = Some(needed);
                body.needed_of_owners = Some(primaries);
            }),
            _ => api,
        }
    }
}

impl From<ListError> for ApiError {
    fn from(error: ListError) -> Self {
        let failure = match &error {
            ListError::NotReady { .. } => Failure::NotReady,
            ListError::Overloaded => Failure::Overloaded,
            ListError::QuorumNotMet { .. } => Failure::QuorumNotMet,
        };
        let api = Self::new(failure, error.to_string()).retryable(true);
        match error {
            ListError::Overloaded => api.with_limits(format_args!(
                "{} lists at a time per shard, and {} sorted ones per node",
                limits::LISTINGS_MAX,
                limits::SORTED_LISTINGS_MAX
            )),
            _ => api,
        }
    }
}

impl From<FeedError> for ApiError {
    fn from(error: FeedError) -> Self {
        match error {
            FeedError::Unavailable(error) => error.into(),
            FeedError::Disabled => Self::conflict(error.to_string()),
            _ if error.is_compacted() => Self::new(Failure::Compacted, error.to_string()),
            _ => Self::invalid(error.to_string()),
        }
    }
}

impl From<StrongError> for ApiError {
    fn from(error: StrongError) -> Self {
        let failure = match &error {
            StrongError::Transaction(error) if error.is_too_large() => Failure::TooLarge,
            StrongError::Transaction(_) => Failure::InvalidArgument,
            StrongError::NotBootstrapped { .. } | StrongError::Abandoned => Failure::NotReady,
            StrongError::NoMajority { .. } => Failure::QuorumNotMet,
            StrongError::Compacted { .. } => Failure::Compacted,
            StrongError::Future { .. } => Failure::FutureRevision,
            StrongError::Full => Failure::DiskFull,
            StrongError::Overloaded => Failure::Overloaded,
            StrongError::Superseded => Failure::Superseded,
            StrongError::RecoveryRefused { .. } | StrongError::RecoveryUndecided => Failure::Conflict,
            StrongError::Corrupt { .. } => Failure::StorageFailed,
        };
        let api = Self::new(failure, error.to_string()).retryable(error.is_retryable());
        match error {
            StrongError::NoMajority { write } => api.taking_effect(write),
            StrongError::RecoveryUndecided => api.taking_effect(true),
            StrongError::Compacted { floor: compaction_revision, .. } => {
                api.with(|body| body.first_revision = Some(compaction_revision.0))
            }
            StrongError::Corrupt { key: Some(key) } => api.with(|body| body.key = Some(key.text().to_string())),
            StrongError::Future { last, .. } => api.with_revision(last),
            StrongError::Overloaded => {
                api.with_limits(format_args!("{} strong requests in flight", limits::REQUESTS_MAX))
            }
            _ => api,
        }
    }
}

impl From<Exhausted> for ApiError {
    fn from(error: Exhausted) -> Self {
        let message = format!("{error}; nothing was changed: retry with backoff");
        Self::new(Failure::Overloaded, message).retryable(true)
    }
}

impl From<NameError> for ApiError {
    fn from(error: NameError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<NoResponse> for ApiError {
    fn from(error: NoResponse) -> Self {
        Self::new(Failure::NotReady, error.to_string()).retryable(true)
    }
}

impl From<JoinError> for ApiError {
    fn from(error: JoinError) -> Self {
        let (failure, retryable) = match error {
            JoinError::Refused(_) => (Failure::Conflict, false),
            JoinError::NoResponse(_) | JoinError::Unreachable { .. } => (Failure::Timeout, true),
            JoinError::NotNow(_) => (Failure::NotReady, true),
        };
        let api = Self::new(failure, error.to_string()).retryable(retryable);
        if matches!(error, JoinError::NoResponse(_)) { api.with_unknown_outcome() } else { api }
    }
}

impl From<ChangeError> for ApiError {
    fn from(error: ChangeError) -> Self {
        let (failure, retryable) = match error {
            ChangeError::NotAnOwner(_) => (Failure::NotFound, false),
            ChangeError::LastOwner(_)
            | ChangeError::TooMany(_)
            | ChangeError::Nothing
            | ChangeError::Stale { .. }
            | ChangeError::NothingToRevert => (Failure::Conflict, false),
            ChangeError::TooManyActive { .. } | ChangeError::TooManyWaiting { .. } => (Failure::Conflict, true),
            ChangeError::Blocked { has_majority: true, .. } => (Failure::Conflict, false),
            ChangeError::NoMajority { .. } | ChangeError::Blocked { .. } => (Failure::QuorumNotMet, true),
            ChangeError::NoCluster => (Failure::NotReady, true),
            ChangeError::NotUpgraded { .. } => (Failure::UpgradeUnfinished, false),
            ChangeError::Strategies(_) => (Failure::InvalidArgument, false),
        };
        let refusal = Self::new(failure, error.to_string()).retryable(retryable);
        match error {
            ChangeError::Blocked { nodes, remedy, .. } => refusal.with(|body| {
                body.waits_for = Some(nodes.iter().map(ToString::to_string).collect());
                body.remedy = Some(remedy.to_string());
            }),
            ChangeError::NoMajority { .. } => refusal.taking_effect(true),
            _ => refusal,
        }
    }
}

impl From<PlanError> for ApiError {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Change(error) => error.into(),
            PlanError::Region(error @ RegionError::Unknown(_)) => {
                Self::not_found(format!("{error}: `quorate layout show` lists them"))
            }
            PlanError::Region(error @ RegionError::Empty(_)) => {
                Self::conflict(format!("{error}, with that --region. If they have just joined, retry in a moment"))
            }
            PlanError::Region(error @ RegionError::Unresponsive(_)) => {
                Self::conflict(error.to_string()).retryable(true)
            }
            PlanError::Region(error) => Self::conflict(error.to_string()),
        }
    }
}

impl From<BroadcastSendError> for ApiError {
    fn from(error: BroadcastSendError) -> Self {
        let (failure, retryable) = match &error {
            BroadcastSendError::NoCluster => (Failure::NotReady, true),
            BroadcastSendError::Refused(RefusedError::Busy { .. }) => (Failure::Overloaded, true),
            BroadcastSendError::Refused(RefusedError::Reserved { .. } | RefusedError::Bounds(_)) => {
                (Failure::InvalidArgument, false)
            }
        };
        Self::new(failure, error.to_string()).retryable(retryable)
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.body.error.message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut response = json_response(self.text().into());
        *response.status_mut() = self.status();
        response.extensions_mut().insert(self.failure);
        let headers = response.headers_mut();
        if let Some(context) = self.context() {
            insert_context(headers, context);
        }
        if self.failure == Failure::Unauthenticated {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if self.closes {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(protocol) = self.protocol {
            headers.insert(UPGRADE, HeaderValue::from_static(protocol));
            headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::id::NodeId;
    use quorate_core::transaction::TransactionError;

    use super::*;

    #[test]
    fn an_error_says_whether_its_request_may_have_taken_effect() {
        let full = || RequestError::Storage(StorageError::Full);
        let timeout = RequestError::Timeout { coordinator: NodeId::new("n").expect("a good name") };
        for (error, is_unknown, retryable) in [
            (ApiError::of_write(full(), false), true, true),
            (ApiError::of_write(full(), true), true, false),
            (ApiError::of_write(timeout, true), true, false),
            (ApiError::of_write(RequestError::Overloaded, true), false, true),
            (full().into(), false, true),
            (StrongError::Full.into(), false, true),
            (StrongError::NoMajority { write: true }.into(), true, true),
            (StrongError::NoMajority { write: false }.into(), false, true),
            (StrongError::RecoveryUndecided.into(), true, false),
            (ApiError::slow_body(), false, true),
            (ApiError::shutting_down(), false, true),
            (ApiError::interrupted(), true, true),
            (ApiError::response_dropped(), true, true),
        ] {
            let sent: serde_json::Value = serde_json::from_str(&error.text()).expect("JSON");
            assert_eq!(sent["error"]["may_have_taken_effect"], is_unknown, "{sent}");
            assert_eq!(sent["error"]["retryable"], retryable, "{sent}");
            assert!(!is_unknown || error.to_string().matches(" may ").count() == 1, "{sent}");
        }
    }

    #[test]
    fn strong_errors_keep_the_error_code_of_the_core() {
        let (revision, one) = (Revision(7), Revision(1));
        for (error, status) in [
            (StrongError::Transaction(TransactionError::TooManyKeys { keys: 200 }), 400),
            (StrongError::Transaction(TransactionError::TooLarge { bytes: 1 << 30 }), 413),
            (StrongError::Transaction(TransactionError::ReadsTooMuch), 413),
            (StrongError::Transaction(TransactionError::ReturnsTooMuch), 413),
            (StrongError::Transaction(TransactionError::NameReused), 400),
            (StrongError::NotBootstrapped { reason: "soon".into() }, 503),
            (StrongError::NoMajority { write: true }, 503),
            (StrongError::Compacted { revision: one, floor: revision }, 410),
            (StrongError::Future { revision, last: one }, 400),
            (StrongError::Full, 507),
            (StrongError::Overloaded, 429),
            (StrongError::Superseded, 409),
            (StrongError::Corrupt { key: None }, 500),
        ] {
            let (code, retryable, api) = (error.code(), error.is_retryable(), ApiError::from(error));
            assert_eq!(
                (api.failure.code(), api.failure.status().as_u16(), api.body.error.retryable),
                (code, status, retryable)
            );
        }
    }

    #[test]
    fn every_failed_request_has_the_status_of_its_code() {
        let coordinator = NodeId::new("n").expect("a good name");
        for (error, status, code, retryable) in [
            (RequestError::InvalidContext("no".into()), 400, "invalid_argument", false),
            (RequestError::TooLarge { bytes: 2, max: 1 }, 413, "too_large", false),
            (RequestError::TooManySiblings { siblings: 100 }, 422, "too_many_siblings", false),
            (RequestError::WrongType { found: None, needed: None }, 409, "wrong_type", false),
            (RequestError::CounterFull, 413, "too_large", false),
            (RequestError::Overloaded, 429, "overloaded", true),
            (RequestError::NotReady { reason: "soon".into() }, 503, "not_ready", true),
            (RequestError::Timeout { coordinator }, 504, "timeout", true),
            (RequestError::Storage(StorageError::Full), 507, "disk_full", true),
            (RequestError::Storage(StorageError::Io("bad".into())), 500, "storage_failed", true),
        ] {
            let api = ApiError::from(error);
            assert_eq!(
                (api.failure.status().as_u16(), api.failure.code(), api.body.error.retryable),
                (status, code, retryable)
            );
        }
    }
}
