//! Batches: several operations in one request. Each behaves like its single-key route, and has its own result.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::Response;
use hyper::StatusCode;
use hyper::http::request::Parts;
use quorate_api::{self as api, BatchOperation, BatchRequest, TtlUnit};
use quorate_core::error::RequestError;
use quorate_core::event::OperationKind;
use quorate_core::id::{Key, RequestKey};
use quorate_core::shard::{Operation, Request as CoreRequest, Success};
use quorate_core::value::Value;

use super::batch_order::{Executed, Skipped};
use super::single_key::{self, PutValue, RequestOptions};
use super::{crdt, idempotency};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::Query;
use crate::http::common::response::{self, Document};
use crate::http::middleware::access::check_key;
use crate::http::middleware::unknown_fields::parse_body;
use crate::http::middleware::{audit, layout_version};
use crate::http::spec::error_codes::Failure;
use crate::http::spec::route::Access;
use crate::limits::{BATCH_BODY_BYTES_MAX, BATCH_OPERATIONS_MAX, BATCH_OVERHEAD_BYTES, BATCH_RESPONSE_BYTES_MAX};
use crate::memory::{Account, OPERATION_BYTES};
use crate::pace::Pace;
use crate::runtime::Regions;

const _: () = assert!(BATCH_OPERATIONS_MAX == api::BATCH_OPERATIONS_MAX);

impl<'a> Form<'a> for BatchRequest<'a> {
    const FORMAT: &'static str =
        r#"{"operations": [{"get": KEY}, {"put": KEY, "value": ANY JSON, "context": CONTEXT}, {"delete": KEY}]}"#;
}

/// Converts an operation to a core request. `name` is the idempotency key for a write that has none of its own.
fn core_request(operation: BatchOperation<'_>, name: Option<RequestKey>) -> Result<CoreRequest, ApiError> {
    let BatchOperation {
        get,
        put,
        post,
        delete,
        value,
        change,
        value_base64,
        content_type,
        context,
        merged,
        ttl_s,
        idempotency_key,
    } = operation;
    let is_bare = value.is_none() && value_base64.is_none() && content_type.is_none() && ttl_s.is_none();
    let own_name = idempotency_key.map(|name| single_key::hash_idempotency_key(name.as_bytes())).transpose()?;
    let name = own_name.or(name);
    let is_merged = merged.unwrap_or(false);
    match (&get, &put, &post, &delete, change) {
        (Some(key), None, None, None, None) if is_bare && context.is_none() && own_name.is_none() => {
            Ok(CoreRequest::get(Key::new(key)?))
        }
        (None, Some(key), None, None, None) => {
            let key = Key::new(key)?;
            let value = single_key::value_in_fields(value, value_base64.as_deref(), content_type.as_deref())?;
            let value = value.ok_or_else(|| ApiError::invalid(format!("a put needs {}", single_key::VALUE_FIELDS)))?;
            Ok(CoreRequest { ttl_s, ..single_key::write_request(key, Some(value), context, is_merged, name)? })
        }
        (None, None, Some(key), None, Some(change)) if is_bare && context.is_none() => {
            crdt::change_request(Key::new(key)?, change, name)
        }
        (None, None, None, Some(key), None) if is_bare => {
            single_key::write_request(Key::new(key)?, None, context, is_merged, name)
        }
        _ => Err(ApiError::invalid(
            "an operation must be {\"get\": KEY}, {\"put\": KEY, \"value\": ANY JSON}, {\"post\": KEY, \
             \"change\": CHANGE} or {\"delete\": KEY}; put and delete also accept \"context\", and all writes \
             \"idempotency_key\"",
        )),
    }
}

/// Converts operations to requests, and charges their memory. `plan` also gets the number of each, from 1.
pub(super) async fn plan_all<T>(
    operations: Vec<T>,
    plan: impl Fn(u128, T) -> Result<CoreRequest, ApiError>,
) -> Result<Vec<Result<CoreRequest, ApiError>>, ApiError> {
    let account = Account::current();
    account.spend(operations.len() * OPERATION_BYTES).await?;
    let (mut planned, mut pace) = (Vec::with_capacity(operations.len()), Pace::default());
    for (number, operation) in (1..).zip(operations) {
        let request = plan(number, operation);
        if let Ok(request) = &request {
            let name_bytes = crdt::name_bytes(request);
            if name_bytes > 0 {
                account.spend(name_bytes).await?;
            }
            pace.after(name_bytes + request.value().map_or(0, |value| value.bytes.len())).await;
        }
        planned.push(request);
    }
    Ok(planned)
}

/// Executes the operations of a batch.
pub(crate) async fn execute(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    let query = Query::of(&parts.uri)?;
    let replication_factor = app.replication_factor();
    let read = RequestOptions::of_read(&query, replication_factor)?;
    let write = RequestOptions::of_write(&query, replication_factor)?;
    let name = single_key::idempotency_key(&parts.headers)?;
    let unit = query.ttl_unit()?;
    let timeout = query.bounded_timeout()?.unwrap_or(app.settings.core.request_timeout);
    let cluster_version = app.runtime.replication.cluster_version();
    let operation_bytes_max = app.settings.core.value_bytes_max.div_ceil(3) * 4 + BATCH_OVERHEAD_BYTES;
    let bytes_max = operation_bytes_max.max(BATCH_BODY_BYTES_MAX);
    let body = app.read_whole_body(&parts, body, bytes_max).await;
    let body = body.map_err(|error| error.of_batch(bytes_max))?;
    let BatchRequest { operations } = parse_body(&parts.extensions, &body)?;
    let may_write = app.may(Access::Write, &parts.headers).await;
    let plan = |place: u128, operation: BatchOperation<'_>| {
        let mut request = core_request(operation, name.map(|name| RequestKey(name.0.wrapping_add(place))))?;
        if unit == TtlUnit::Milliseconds {
            request.ttl_ms = request.ttl_s.take();
        }
        idempotency::bind_to_content(&mut request, cluster_version);
        let audit_denial = |_: &ApiError| {
            audit::begin(&request);
            audit::end(request.kind(), &request.key, Some("forbidden"));
        };
        check_key(&parts.extensions, &request.key).inspect_err(audit_denial)?;
        match &request.operation {
            Operation::Get => Ok(read.apply(request, single_key::request_id_of(&parts))),
            Operation::Write { .. } | Operation::Change { .. } => {
                may_write.clone().inspect_err(audit_denial)?;
                Ok(write.apply(request, single_key::request_id_of(&parts)))
            }
        }
    };
    let planned = plan_all(operations, plan).await?;
    crdt::reserve_memory(planned.iter().flatten()).await?;
    Ok(app.execute_all(planned, read.regions, timeout, &parts).await)
}

/// The parts of a request that are needed to format its result.
struct Submitted {
    kind: OperationKind,
    key: Key,
    value: Option<Value>,
    is_change: bool,
    is_ttl_change: bool,
    is_copy: bool,
}

impl Submitted {
    fn of(request: &CoreRequest) -> Self {
        Self {
            kind: request.kind(),
            key: request.key.clone(),
            value: request.value().cloned(),
            is_change: request.change().is_some(),
            is_ttl_change: crdt::is_ttl_change(request),
            is_copy: request.change().is_some_and(|change| change.whole().is_some()),
        }
    }
}

/// Audits an operation that was not executed, and returns its error.
fn skipped(submitted: &Submitted, reason: Skipped) -> ApiError {
    audit::end(submitted.kind, &submitted.key, Some(Failure::Skipped.code()));
    ApiError::skipped(match reason {
        Skipped::AfterFailedWrite => "an earlier write of this key in the batch has failed: resolve that first",
        Skipped::OutOfTime => "the earlier operations on this key have used up the batch's timeout: send it again",
    })
}

impl App {
    /// Executes the valid requests, and responds with the result of every operation.
    pub(super) async fn execute_all(
        &self,
        planned: Vec<Result<CoreRequest, ApiError>>,
        regions: Regions,
        timeout: Duration,
        head: &Parts,
    ) -> Response {
        let submitted: Vec<_> =
            planned.iter().map(|request| request.as_ref().map(Submitted::of).map_err(Clone::clone)).collect();
        let requests: Vec<CoreRequest> = planned.into_iter().flatten().collect();
        requests.iter().for_each(audit::begin);
        let Executed { replies, budget, exhausted } = self.execute_in_order(requests, regions, timeout).await;
        let mut replies = replies.into_iter();
        let mut outcomes = Outcomes::new(submitted.len());
        let (mut layout, mut pace) = (None, Pace::default());
        for submitted in submitted {
            let outcome = submitted.and_then(|submitted| {
                let reply = replies.next().expect("every request has a reply");
                let (reply, took) = reply.map_err(|reason| skipped(&submitted, reason))?;
                self.record_outcome(head, submitted.kind, &submitted.key, &reply, took);
                match *reply {
                    Err(RequestError::Overloaded) if submitted.kind == OperationKind::Get => Err(match exhausted {
                        Some(exhausted) => exhausted.into(),
                        None if budget.is_spent() => ApiError::batch_response_too_large(BATCH_RESPONSE_BYTES_MAX),
                        None => RequestError::Overloaded.into(),
                    }),
                    Err(error) if submitted.kind != OperationKind::Get => {
                        Err(ApiError::of_write(error, submitted.is_change))
                    }
                    reply => Ok((submitted, reply?)),
                }
            });
            let start = outcomes.0.len();
            match outcome {
                Ok((submitted, success)) => {
                    layout = layout.max(Some(success.layout_version));
                    self.add_success(&submitted, &success, head, &mut outcomes);
                }
                Err(error) => outcomes.add_error(&error.in_regions(regions)),
            }
            pace.after(outcomes.0.len() - start).await;
        }
        let mut response = response::json_response(outcomes.end());
        if let Some(version) = layout {
            layout_version::add_header(&head.headers, response.headers_mut(), version);
        }
        response
    }

    /// Adds the outcome of an operation that succeeded.
    fn add_success(&self, submitted: &Submitted, success: &Success, head: &Parts, outcomes: &mut Outcomes) {
        let Submitted { kind, key, value, is_ttl_change, .. } = submitted;
        match kind {
            _ if submitted.is_copy => {
                let written = success.changed.is_some_and(|changed| changed.dot.is_some());
                outcomes.add(&Document::new(&api::Copied { written }, None, 0));
            }
            OperationKind::Get if outcomes.is_full() => {
                outcomes.add_error(&ApiError::batch_response_too_large(BATCH_RESPONSE_BYTES_MAX));
            }
            OperationKind::Get => match self.read_response(key, success) {
                Ok(found) => outcomes.add(&found),
                Err(error) => outcomes.add_error(&error),
            },
            OperationKind::Put | OperationKind::Delete => {
                let given =
                    value.as_ref().map(|value| PutValue { value: value.clone(), json: response::json_of(value) });
                match self.write_response(key, given.as_ref(), *is_ttl_change, success, head) {
                    Ok(written) => outcomes.add(&written),
                    Err(error) => outcomes.add_error(&error),
                }
            }
        }
    }
}

/// A [`api::BatchResponse`], serialised incrementally so that its size is known after each result.
struct Outcomes(Vec<u8>);

impl Outcomes {
    /// The usual size of an outcome.
    const USUAL_BYTES: usize = 768;

    fn new(count: usize) -> Self {
        let mut text = Vec::with_capacity(count * Self::USUAL_BYTES);
        text.extend_from_slice(br#"{"results":["#);
        Self(text)
    }

    const fn is_full(&self) -> bool {
        self.0.len() > BATCH_RESPONSE_BYTES_MAX
    }

    fn add(&mut self, document: &Document<'_>) {
        self.add_text(StatusCode::OK, document.context, &document.text);
    }

    fn add_error(&mut self, error: &ApiError) {
        self.add_text(error.status(), error.context(), error.text().as_bytes());
    }

    fn add_text(&mut self, status: StatusCode, context: Option<&str>, body: &[u8]) {
        let separator = if self.0.ends_with(b"[") { "" } else { "," };
        // A context is Base64.
        let context = context.map_or(Cow::Borrowed(""), |context| format!(r#""context":"{context}","#).into());
        let head = format!(r#"{separator}{{"status":{},{context}"body":"#, status.as_u16());
        self.0.extend_from_slice(head.as_bytes());
        self.0.extend_from_slice(body);
        self.0.push(b'}');
    }

    fn end(mut self) -> Vec<u8> {
        self.0.extend_from_slice(b"]}");
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_incremental_response_equals_the_serialised_type() {
        let mut outcomes = Outcomes::new(2);
        outcomes.add(&Document::new(&1, Some("context"), 0));
        outcomes.add_error(&ApiError::invalid("no"));
        let text = outcomes.end();
        assert_eq!(response::json_text(&api::BatchResponse::parse(&text, 2).expect("two results"), 0), text);
    }
}
