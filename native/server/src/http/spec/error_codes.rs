//! The kinds of failure, each with its error code, HTTP status and meaning. The details of one failure are in
//! `ApiError`.

use hyper::StatusCode;

/// A kind of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    InvalidArgument,
    FutureRevision,
    UnknownEncoding,
    Unauthenticated,
    Forbidden,
    NotFound,
    MethodNotAllowed,
    SlowBody,
    Siblings,
    Conflict,
    WrongType,
    Superseded,
    Compacted,
    PreconditionFailed,
    TooLarge,
    WrongCluster,
    TooManySiblings,
    Skipped,
    UpgradeRequired,
    Overloaded,
    Internal,
    StorageFailed,
    NotReady,
    QuorumNotMet,
    ShuttingDown,
    UpgradeUnfinished,
    ClockOff,
    Timeout,
    DiskFull,
}

/// A code, its status and its meaning.
type Described = (&'static str, StatusCode, &'static str);

const FUTURE_REVISION: Described =
    ("future_revision", StatusCode::BAD_REQUEST, "the strong keys have not reached this revision yet");
const SIBLINGS: Described = (
    "siblings",
    StatusCode::CONFLICT,
    "the key has siblings, but raw bytes were requested, or a put with their context lacks `merged`",
);
const SKIPPED: Described = (
    "skipped",
    StatusCode::FAILED_DEPENDENCY,
    "the operation of a batch was not executed, because an earlier one on its key failed or took too long",
);
const WRONG_TYPE: Described = (
    "wrong_type",
    StatusCode::CONFLICT,
    "the key has another type than the change needs: delete it, or use another key",
);
const SUPERSEDED: Described = (
    "superseded",
    StatusCode::CONFLICT,
    "the transaction was not applied, because a later one of the same session already was",
);
const COMPACTED: Described = (
    "compacted",
    StatusCode::GONE,
    "the changes after this revision or cursor are no longer kept: list the keys, and start over",
);
const PRECONDITION_FAILED: Described = (
    "precondition_failed",
    StatusCode::PRECONDITION_FAILED,
    "the `If-Match` or `If-None-Match` condition failed; `found` holds the key's current state",
);
const WRONG_CLUSTER: Described = (
    "wrong_cluster",
    StatusCode::MISDIRECTED_REQUEST,
    "the node does not belong to the cluster in `X-Quorate-Cluster`",
);
const UPGRADE_UNFINISHED: Described = (
    "upgrade_unfinished",
    StatusCode::SERVICE_UNAVAILABLE,
    "the request needs a newer cluster version: upgrade all nodes, then run `quorate upgrade finish`",
);
const CLOCK_OFF: Described = (
    "clock_off",
    StatusCode::SERVICE_UNAVAILABLE,
    "the node's clock is skewed, so it cannot set an expiry time: retry on another node",
);

impl Failure {
    /// All kinds, ordered by status.
    pub(crate) const ALL: [Self; 29] = [
        Self::InvalidArgument,
        Self::FutureRevision,
        Self::Unauthenticated,
        Self::Forbidden,
        Self::NotFound,
        Self::MethodNotAllowed,
        Self::SlowBody,
        Self::Siblings,
        Self::Conflict,
        Self::WrongType,
        Self::Superseded,
        Self::Compacted,
        Self::PreconditionFailed,
        Self::TooLarge,
        Self::UnknownEncoding,
        Self::WrongCluster,
        Self::TooManySiblings,
        Self::Skipped,
        Self::UpgradeRequired,
        Self::Overloaded,
        Self::Internal,
        Self::StorageFailed,
        Self::NotReady,
        Self::QuorumNotMet,
        Self::ShuttingDown,
        Self::UpgradeUnfinished,
        Self::ClockOff,
        Self::Timeout,
        Self::DiskFull,
    ];

    /// Returns the code, the status and the meaning.
    const fn described(self) -> Described {
        match self {
            Self::InvalidArgument => (
                "invalid_argument",
                StatusCode::BAD_REQUEST,
                "the request is invalid; the message explains how to correct it",
            ),
            Self::UnknownEncoding => (
                "invalid_argument",
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "the body's `Content-Encoding` is not supported",
            ),
            Self::Unauthenticated => ("unauthenticated", StatusCode::UNAUTHORIZED, "the token is missing or invalid"),
            Self::Forbidden => ("forbidden", StatusCode::FORBIDDEN, "the token or the browser origin lacks permission"),
            Self::NotFound => ("not_found", StatusCode::NOT_FOUND, "the key has no value, or the path does not exist"),
            Self::MethodNotAllowed => (
                "method_not_allowed",
                StatusCode::METHOD_NOT_ALLOWED,
                "the path does not support this method: see the `Allow` header",
            ),
            Self::SlowBody => ("timeout", StatusCode::REQUEST_TIMEOUT, "the request body did not arrive in time"),
            Self::Siblings => SIBLINGS,
            Self::Skipped => SKIPPED,
            Self::Conflict => ("conflict", StatusCode::CONFLICT, "the request conflicts with the cluster's state"),
            Self::WrongCluster => WRONG_CLUSTER,
            Self::WrongType => WRONG_TYPE,
            Self::FutureRevision => FUTURE_REVISION,
            Self::Superseded => SUPERSEDED,
            Self::Compacted => COMPACTED,
            Self::PreconditionFailed => PRECONDITION_FAILED,
            Self::TooLarge => (
                "too_large",
                StatusCode::PAYLOAD_TOO_LARGE,
                "the value exceeds `--max-value-size`, a CRDT is full, or the request is too large",
            ),
            Self::TooManySiblings => (
                "too_many_siblings",
                StatusCode::UNPROCESSABLE_ENTITY,
                "the key has reached the sibling limit: read it, then put one value with the returned context and `merged`",
            ),
            Self::UpgradeRequired => {
                ("upgrade_required", StatusCode::UPGRADE_REQUIRED, "the path requires a WebSocket or peer connection")
            }
            Self::Overloaded => {
                ("overloaded", StatusCode::TOO_MANY_REQUESTS, "the node is overloaded: retry with backoff")
            }
            Self::Internal => ("internal", StatusCode::INTERNAL_SERVER_ERROR, "internal error: see the node's log"),
            Self::StorageFailed => {
                ("storage_failed", StatusCode::INTERNAL_SERVER_ERROR, "a disk failed, or data is corrupt")
            }
            Self::NotReady => {
                ("not_ready", StatusCode::SERVICE_UNAVAILABLE, "the node is not ready: retry on another node")
            }
            Self::QuorumNotMet => {
                ("quorum_not_met", StatusCode::SERVICE_UNAVAILABLE, "too few nodes responded for a quorum")
            }
            Self::ShuttingDown => {
                ("shutting_down", StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down: retry on another node")
            }
            Self::UpgradeUnfinished => UPGRADE_UNFINISHED,
            Self::ClockOff => CLOCK_OFF,
            Self::Timeout => {
                ("timeout", StatusCode::GATEWAY_TIMEOUT, "the request timed out; a write may still have been applied")
            }
            Self::DiskFull => ("disk_full", StatusCode::INSUFFICIENT_STORAGE, "too few nodes have free disk space"),
        }
    }

    /// Returns the machine-readable error code.
    pub(crate) const fn code(self) -> &'static str {
        self.described().0
    }

    /// Returns the HTTP status.
    pub(crate) const fn status(self) -> StatusCode {
        self.described().1
    }

    /// Returns the human-readable meaning.
    pub(crate) const fn about(self) -> &'static str {
        self.described().2
    }
}
