//! Collects what an HTTP request adds to the audit log.
//!
//! The trail of a request is task-local, so that the few places through which all changes pass can add to it.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::SocketAddr;

use axum::extract::Request;
use axum::response::Response;
use quorate_core::event::OperationKind;
use quorate_core::id::Key;
use quorate_core::shard::Request as CoreRequest;
use quorate_core::transaction::{Op, OpResult, ResponsePayload, StrongQuery, StrongReply, StrongResponse};
use serde_json::{Map, Value};

use crate::http::common::query::{Query, key_in_path};
use crate::http::spec::error_codes::Failure;
use crate::http::spec::route::{Access, Parameter, Route};
use crate::http::spec::schema::Field;
use crate::http::transport::server::ClientAddress;
use crate::observability::audit::{AuditLog, Entry};
use crate::observability::trace::RequestName;
use crate::security::tokens::Token;
use crate::text;

/// The result of a request whose client disconnected before the response.
const UNKNOWN: &str = "unknown";
const OK: &str = "ok";
/// The most characters logged of a query parameter. No key is longer.
const PARAMETER_CHARS_MAX: usize = 1_024;

tokio::task_local! {
    static TRAIL: RefCell<Trail>;
}

impl AuditLog {
    /// Starts the trail of a request; `None` if its route changes nothing.
    pub(crate) fn trail(&self, route: &'static Route, request: &Request) -> Option<Trail> {
        if route.access.role().is_none() || !route.changes_state() {
            return None;
        }
        // A mirror renews its claim twice a second, and the keys that it writes have their own lines.
        if route.path == quorate_api::MIRRORS {
            return None;
        }
        let query = if route.writes_keys { None } else { Query::of(request.uri()).ok() };
        let names = route.about.parameters.iter().map(|Parameter(name, ..)| *name).filter(|name| *name != "timeout_ms");
        let parameter = |name: &str| {
            Some((name.into(), query.as_ref()?.get(name)?.chars().take(PARAMETER_CHARS_MAX).collect::<String>().into()))
        };
        let key = route.path.strip_suffix("{*key}").and_then(|prefix| key_in_path(request.uri(), prefix).ok());
        Some(Trail {
            log: self.clone(),
            route,
            request_id: request.extensions().get::<RequestName>().map(|name| name.id.to_string()),
            client: request.extensions().get::<ClientAddress>().map(|client| client.0),
            token: None,
            parameters: names.filter_map(parameter).collect(),
            key,
            pending: VecDeque::new(),
            has_lines: false,
            result: UNKNOWN,
        })
    }
}

/// The audit state of one request. Dropping it writes the remaining lines.
pub(crate) struct Trail {
    log: AuditLog,
    route: &'static Route,
    request_id: Option<String>,
    client: Option<SocketAddr>,
    token: Option<Token>,
    parameters: Map<String, Value>,
    /// The key in the path, or the one that the token does not allow.
    key: Option<Key>,
    /// The changes that are in flight.
    pending: VecDeque<Change>,
    has_lines: bool,
    result: &'static str,
}

struct Change {
    action: &'static str,
    key: String,
    /// The position in its branch of a transaction.
    index: usize,
    /// True for an operation in the `else` of a transaction.
    is_alternative: bool,
}

impl Trail {
    /// Records the changes that the handler of the request makes, and its result.
    pub(crate) async fn follow(self, handler: impl Future<Output = Response>) -> Response {
        let followed = async {
            let response = handler.await;
            let result = response.extensions().get::<Failure>().map_or(OK, |failure| failure.code());
            with_trail(|trail| trail.result = result);
            response
        };
        TRAIL.scope(RefCell::new(self), followed).await
    }

    /// Returns the action for a line that describes the whole request.
    fn action(&self) -> &'static str {
        match (self.route.method, self.route.path) {
            (_, "/kv/set") => "put",
            (_, "/kv/delete") => "delete",
            ("delete", path) if path.ends_with("/keys") => "delete_prefix",
            ("post", path) if path.ends_with("{*key}") => "change",
            (method, path) if path.ends_with("{*key}") => method,
            (_, path) => path.strip_prefix("/api/v1/").unwrap_or_else(|| path.trim_start_matches('/')),
        }
    }

    fn write(&mut self, action: &str, key: Option<&str>, result: &str, revision: Option<u64>) {
        let Route { method, path, .. } = *self.route;
        let keyspace = if path.starts_with("/api/v1/strong/") { "strong" } else { "eventual" };
        self.log.write(&Entry {
            request_id: self.request_id.as_deref(),
            client: self.client,
            token: self.token.as_ref(),
            method: &method.to_ascii_uppercase(),
            route: &path.replace("{*", "{"),
            action,
            keyspace: key.map(|_| keyspace),
            key,
            parameters: Some(&self.parameters).filter(|parameters| !parameters.is_empty()),
            result,
            revision,
        });
        self.has_lines = true;
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        for Change { action, key, .. } in std::mem::take(&mut self.pending) {
            self.write(action, Some(&key), UNKNOWN, None);
        }
        // A batch or a transaction may only have read.
        if !self.has_lines && (self.route.access != Access::Read || !matches!(self.result, OK | UNKNOWN)) {
            let key = self.key.take();
            self.write(self.action(), key.as_ref().map(Key::as_str), self.result, None);
        }
    }
}

fn with_trail(record: impl FnOnce(&mut Trail)) {
    // Most requests have no trail.
    let _ = TRAIL.try_with(|trail| record(&mut trail.borrow_mut()));
}

/// Records the token of the request.
pub(crate) fn identify(token: &Token) {
    with_trail(|trail| trail.token = Some(token.clone()));
}

/// Records the fields of a JSON body that cannot hold a value, unless the request writes keys.
pub(crate) fn note_body(body: &[u8], known: &[Field]) {
    with_trail(|trail| {
        if trail.route.writes_keys {
            return;
        }
        let Ok(fields) = serde_json::from_slice::<Map<_, _>>(text::without_mark(body)) else { return };
        let is_safe = |name: &str| known.iter().any(|field| field.name == name && !field.is_any);
        trail.parameters.extend(fields.into_iter().filter(|(name, _)| is_safe(name)));
    });
}

/// Records the key that the token does not allow, in case the whole request is rejected for it.
pub(crate) fn deny(key: &Key) {
    with_trail(|trail| trail.key = Some(key.clone()));
}

/// Records the start of an operation on an eventual key.
pub(crate) fn begin(request: &CoreRequest) {
    let action = match request.kind() {
        OperationKind::Get => return,
        OperationKind::Put if request.change().is_some_and(|change| !change.replace) => "change",
        OperationKind::Put => "put",
        OperationKind::Delete => "delete",
    };
    with_trail(|trail| {
        trail.pending.push_back(Change { action, key: request.key.as_str().into(), index: 0, is_alternative: false });
    });
}

/// Records the end of the oldest operation on an eventual key, with the code of its error.
pub(crate) fn end(kind: OperationKind, key: &Key, error: Option<&str>) {
    if kind == OperationKind::Get {
        return;
    }
    with_trail(|trail| {
        let index = trail.pending.iter().position(|change| change.key == key.as_str());
        if let Some(Change { action, .. }) = index.and_then(|index| trail.pending.remove(index)) {
            trail.write(action, Some(key.as_str()), error.unwrap_or(OK), None);
        }
    });
}

/// Records the start of a request for strong keys.
pub(crate) fn begin_strong(query: &StrongQuery) {
    let StrongQuery::Transact { transaction, .. } = query else { return };
    let change = |(index, operation): (usize, &Op), is_alternative| {
        let action = match operation {
            _ if operation.key().is_reserved() => return None,
            Op::Get(_) => return None,
            Op::Put { .. } => "put",
            Op::Delete(_) => "delete",
            Op::Add { .. } => "add",
            Op::Renew { .. } => "renew",
        };
        Some(Change { action, key: String::from_utf8_lossy(operation.key().as_bytes()).into(), index, is_alternative })
    };
    with_trail(|trail| {
        trail.pending.extend(transaction.then.iter().enumerate().filter_map(|operation| change(operation, false)));
        trail.pending.extend(transaction.otherwise.iter().enumerate().filter_map(|operation| change(operation, true)));
    });
}

/// Records the end of a request for strong keys. `None` means that it was not executed, because the node is shutting down.
pub(crate) fn end_strong(reply: Option<&StrongReply>) {
    with_trail(|trail| {
        for Change { action, key, index, is_alternative } in std::mem::take(&mut trail.pending) {
            let (result, revision) = match reply {
                Some(Ok(StrongResponse { found: ResponsePayload::Outcome(outcome), .. })) => {
                    match (outcome.succeeded, is_alternative) {
                        (true, true) => continue,
                        (false, false) => (Failure::PreconditionFailed.code(), None),
                        _ if matches!(
                            outcome.results.get(index),
                            Some(OpResult::Deleted(false) | OpResult::Renewed(false))
                        ) =>
                        {
                            (Failure::NotFound.code(), None)
                        }
                        _ => (OK, Some(outcome.revision.0)),
                    }
                }
                Some(Ok(_)) => (UNKNOWN, None),
                Some(Err(error)) => (error.code(), None),
                None => (Failure::ShuttingDown.code(), None),
            };
            trail.write(action, Some(&key), result, revision);
        }
    });
}
