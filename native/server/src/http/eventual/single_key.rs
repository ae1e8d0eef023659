//! The routes that put, change, get and delete one eventual key. They only translate between HTTP and the core's requests.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName};
use hyper::http::Extensions;
use hyper::http::request::Parts;
use quorate_api::{CrdtType, KvSetRequest, LAYOUT, StoredValue, WriteResponse, covers_siblings};
use quorate_core::causality::Version;
use quorate_core::error::RequestError;
use quorate_core::event::OperationKind;
use quorate_core::id::{Key, RequestKey};
use quorate_core::shard::{Operation, Quorum, Reply, Request as CoreRequest, Success};
use quorate_core::value::{ContentType, Value};
use quorate_redis::object;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

use super::{crdt, idempotency};
use crate::http::App;
use crate::http::common::error::ApiError;
use crate::http::common::json_body::Form;
use crate::http::common::query::{Query, key_in_path};
use crate::http::common::response::{self, Document};
use crate::http::middleware::access::check_key;
use crate::http::middleware::headers::list_items;
use crate::http::middleware::{audit, layout_version, unknown_fields};
use crate::http::spec::error_codes::Failure;
use crate::limits::{CHANGE_BODY_BYTES_MAX, IDEMPOTENCY_KEY_BYTES_MAX};
use crate::memory::Account;
use crate::observability::clocks::Clocks;
use crate::observability::trace::{self, RequestName};
use crate::operations;
use crate::runtime::Regions;

/// The path prefix of eventual keys.
pub(crate) const PREFIX: &str = "/api/v1/data/";
/// The content type of a value that was sent without one.
const DEFAULT_CONTENT_TYPE: &str = "application/octet-stream";

/// The fields that hold a value in a batch or a transaction, for error messages.
pub(crate) const VALUE_FIELDS: &str = r#"either "value" (any JSON) or "value_base64" with its "content_type""#;

const NO_VALUE: &str = r#"the body has no "value": it must be {"value": ANY JSON}"#;
const TTL_CONFLICT: &str = "the query and the body have different values for ttl_s: send only one";

/// The default content type of `curl -d`. No form data looks like `{"value": ..}`, so such a body is parsed as JSON.
const CURL_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";

/// The header that lists the fallback nodes that counted towards the quorum.
const FALLBACK: HeaderName = HeaderName::from_static("x-quorate-fallback");

/// The header with the idempotency key of a write.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const PREFER: HeaderName = HeaderName::from_static("prefer");

/// A value to write, and its JSON if the response is to repeat that.
pub(crate) struct PutValue<'a> {
    pub(crate) value: Value,
    pub(crate) json: Option<&'a RawValue>,
}

/// The options of a write that can be set in its body.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct BodyOptions {
    key: Option<String>,
    context: Option<String>,
    merged: Option<bool>,
    ttl_s: Option<u64>,
}

impl BodyOptions {
    /// Returns the TTL from the query or the body.
    pub(crate) fn merge_ttl(&self, in_query: Option<u64>) -> Result<Option<u64>, ApiError> {
        merge_option(in_query, self.ttl_s, TTL_CONFLICT)
    }
}

/// Returns an option that a request can set in two places. If both have one, they must be equal.
fn merge_option<T: PartialEq>(one: Option<T>, other: Option<T>, conflict: &str) -> Result<Option<T>, ApiError> {
    match (one, other) {
        (Some(one), Some(other)) if one != other => Err(ApiError::invalid(conflict)),
        (one, other) => Ok(one.or(other)),
    }
}

impl From<KvSetRequest<'_>> for BodyOptions {
    fn from(KvSetRequest { key, context, merged, ttl_s, .. }: KvSetRequest<'_>) -> Self {
        Self { key, context, merged, ttl_s }
    }
}

/// Every write of one key is parsed as this body, which has the fields of all the others. So a delete with a TTL is
/// rejected, instead of being executed at once.
impl<'a> Form<'a> for KvSetRequest<'a> {
    const FORMAT: &'static str = r#"{"value": ANY JSON}, with a "key" if the path has none"#;
}

pub(crate) async fn put(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    let key = key_in_path(&parts.uri, PREFIX)?;
    let query = Query::of(&parts.uri)?;
    let in_header = parts.headers.get(CONTENT_TYPE).and_then(|name| name.to_str().ok());
    let body = match query.content_type()?.as_deref().or(in_header).and_then(CrdtType::of) {
        Some(_) => crdt::read_body(&parts.headers, body).await?,
        None => app.read_value_body(&parts, body).await?,
    };
    let (put_value, body_options) = parse_write_body(&parts, &query, &body)?;
    app.write(key, Some(put_value), body_options, &query, &parts).await
}

/// Parses the body of a write into its value and its options.
pub(crate) fn parse_write_body<'a>(
    head: &Parts,
    query: &Query,
    body: &'a Bytes,
) -> Result<(PutValue<'a>, BodyOptions), ApiError> {
    let verbatim = |content_type: &str| {
        Ok((PutValue { value: raw_value(content_type, body.clone())?, json: None }, BodyOptions::default()))
    };
    if let Some(content_type) = query.content_type()? {
        return verbatim(&content_type);
    }
    let content_type = head.headers.get(CONTENT_TYPE).map(|value| value.to_str()).transpose();
    let content_type =
        content_type.map_err(|_| ApiError::invalid("the Content-Type header contains invalid characters"))?;
    match content_type {
        Some(name) if is_json(name) => return json_body(&head.extensions, body),
        Some(name) if essence(name).eq_ignore_ascii_case(CURL_CONTENT_TYPE) => {
            let parsed = json_body(&head.extensions, body);
            // Storing it as bytes would drop the option that is malformed or unknown.
            if parsed.is_ok() || has_value_field(body) == Some(true) {
                return parsed;
            }
        }
        _ => {}
    }
    verbatim(content_type.unwrap_or(DEFAULT_CONTENT_TYPE))
}

pub(crate) async fn post(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (head, body) = request.into_parts();
    let key = key_in_path(&head.uri, PREFIX)?;
    check_key(&head.extensions, &key)?;
    let options = app.write_options(&Query::of(&head.uri)?)?;
    let body = app.read_whole_body(&head, body, CHANGE_BODY_BYTES_MAX).await?;
    let mut change = crdt::parse_change(&head.extensions, &body)?;
    change.ttl_s = merge_option(options.ttl_s.map(Some), change.ttl_s, TTL_CONFLICT)?;
    let request = crdt::change_request(key, change, idempotency_key(&head.headers)?)?;
    app.respond_to_write(options.apply(request, request_id_of(&head)), options.regions, None, &head).await
}

pub(crate) async fn delete(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (parts, body) = request.into_parts();
    let key = key_in_path(&parts.uri, PREFIX)?;
    let query = Query::of(&parts.uri)?;
    let body = app.read_value_body(&parts, body).await?;
    let body_options =
        if body.is_empty() { BodyOptions::default() } else { parse_fields(&parts.extensions, &body)?.into() };
    app.write(key, None, body_options, &query, &parts).await
}

pub(crate) async fn get(State(app): State<Arc<App>>, request: Request) -> Result<Response, ApiError> {
    let (parts, _) = request.into_parts();
    let key = key_in_path(&parts.uri, PREFIX)?;
    let query = Query::of(&parts.uri)?;
    app.read(key, &query, &parts).await
}

/// The options of a request that can be set in its query.
#[derive(Clone, Debug)]
pub(crate) struct RequestOptions {
    quorum: Option<Quorum>,
    primaries: Option<u8>,
    timeout: Option<Duration>,
    sloppy: bool,
    pub(crate) regions: Regions,
    /// The TTL of a written value, in seconds.
    pub(crate) ttl_s: Option<u64>,
}

impl RequestOptions {
    pub(crate) fn of_read(query: &Query, replication_factor: u8) -> Result<Self, ApiError> {
        let quorum = query.quorum("r", replication_factor)?;
        let primaries = query.primaries("pr", replication_factor)?;
        let timeout = query.timeout()?;
        let sloppy = query.flag("sloppy")?.unwrap_or(true);
        Ok(Self { quorum, primaries, timeout, sloppy, regions: query.regions()?, ttl_s: None })
    }

    pub(crate) fn of_write(query: &Query, replication_factor: u8) -> Result<Self, ApiError> {
        let quorum = query.quorum("w", replication_factor)?;
        let primaries = query.primaries("pw", replication_factor)?;
        let timeout = query.timeout()?;
        let sloppy = query.flag("sloppy")?.unwrap_or(true);
        Ok(Self { quorum, primaries, timeout, sloppy, regions: query.regions()?, ttl_s: query.number("ttl_s")? })
    }

    /// Applies these options to a request, and sets the request id that all nodes log.
    pub(crate) fn apply(&self, request: CoreRequest, name: Option<RequestName>) -> CoreRequest {
        let Self { quorum, primaries, timeout, sloppy, ttl_s, .. } = *self;
        let trace = name.map(|name| name.id);
        CoreRequest { quorum, primaries, timeout, sloppy, trace, ttl_s: request.ttl_s.or(ttl_s), ..request }
    }
}

/// Builds a put, or a delete if there is no value. `is_merged` is true if the client has merged the siblings that the
/// context covers, and `name` is its idempotency key.
pub(crate) fn write_request(
    key: Key,
    value: Option<Value>,
    context: Option<String>,
    is_merged: bool,
    name: Option<RequestKey>,
) -> Result<CoreRequest, ApiError> {
    if context.as_deref() == Some("") {
        return Err(ApiError::invalid("the context is empty, and nothing was changed: send the context of a read"));
    }
    if let Some(value) = &value
        && let Some(kind) = CrdtType::of(value.content_type.as_str())
    {
        if context.is_some() {
            return Err(ApiError::invalid(format!(
                "a put of a {} replaces the whole key, and takes no context: send it without one, or POST a change",
                kind.name()
            )));
        }
        return crdt::replacement(key, kind, value, name);
    }
    // A client that has looked only at `value` would erase the other siblings.
    if value.is_some() && !is_merged && context.as_deref().is_some_and(covers_siblings) {
        return Err(ApiError::unmerged());
    }
    let mut request = CoreRequest::write(key, value.map(validate_value).transpose()?, context);
    if let Operation::Write { request_key, .. } = &mut request.operation {
        *request_key = name;
    }
    Ok(request)
}

impl App {
    /// Parses the options of a single write. Many clients send `r` with every request, so it is accepted if the read
    /// before a write meets it anyway.
    fn write_options(&self, query: &Query) -> Result<RequestOptions, ApiError> {
        let factor = self.replication_factor();
        let options = RequestOptions::of_write(query, factor)?;
        let Some(r) = query.primaries("r", factor)? else { return Ok(options) };
        let mut most = self.runtime.replication.newest().r.get();
        if let Some(Quorum::Count(w)) = options.quorum {
            most = most.min(w);
        }
        if r > most {
            return Err(ApiError::invalid(format!(
                "r is {r}, but the read before this write may settle for {most}: omit r, or read first and send the context"
            )));
        }
        Ok(options)
    }

    /// Executes a write, and records its result in the metrics and logs.
    pub(crate) async fn execute(
        &self,
        request: CoreRequest,
        regions: Regions,
        head: &Parts,
    ) -> Result<Success, ApiError> {
        let is_change = request.change().is_some();
        let kind = request.kind();
        let key = request.key.clone();
        let begun = Instant::now();
        audit::begin(&request);
        let reply = self.runtime.charged_request(request, regions, Some(Account::current())).await;
        self.record_outcome(head, kind, &key, &reply, begun.elapsed());
        reply.map_err(|error| ApiError::of_write(error, is_change).in_regions(regions))
    }

    /// Executes and records a read. If there is no memory for its values, waits for memory and retries.
    async fn charged_read(&self, key: &Key, options: &RequestOptions, head: &Parts) -> Result<Success, ApiError> {
        let account = Account::current();
        let begun = Instant::now();
        loop {
            let request = options.apply(CoreRequest::get(key.clone()), request_id_of(head));
            let reply = self.runtime.charged_request(request, options.regions, Some(account.clone())).await;
            if reply.is_ok() || !account.is_refused() {
                self.record_outcome(head, OperationKind::Get, key, &reply, begun.elapsed());
                return reply.map_err(|error| ApiError::from(error).in_regions(options.regions));
            }
            if let Err(exhausted) = account.prepare_retry(0).await {
                self.record_outcome(head, OperationKind::Get, key, &Err(RequestError::Overloaded), begun.elapsed());
                return Err(exhausted.into());
            }
        }
    }

    /// Records the result of a request in the metrics and logs.
    pub(crate) fn record_outcome(&self, head: &Parts, kind: OperationKind, key: &Key, reply: &Reply, took: Duration) {
        let error = reply.as_ref().err().map(RequestError::code);
        self.metrics.requested(kind, error, took);
        let not_found = reply.as_ref().is_ok_and(crdt::found_nothing).then_some(Failure::NotFound.code());
        audit::end(kind, key, error.or(not_found));
        trace::log_outcome(request_id_of(head), kind, key, reply, took);
    }

    /// Executes a write and builds its response.
    pub(crate) async fn write(
        &self,
        key: Key,
        put_value: Option<PutValue<'_>>,
        body_options: BodyOptions,
        query: &Query,
        head: &Parts,
    ) -> Result<Response, ApiError> {
        check_key(&head.extensions, &key)?;
        let mut options = self.write_options(query)?;
        options.ttl_s = body_options.merge_ttl(options.ttl_s)?;
        if let Some(other) = body_options.key.filter(|other| other != key.as_str()) {
            return Err(ApiError::invalid(format!(
                "the request is for the key {key:?}, but its body names {other:?}; nothing was changed"
            )));
        }
        let conflict = "the query and the body have different values for merged: send only one";
        let is_merged = merge_option(query.flag("merged")?, body_options.merged, conflict)?.unwrap_or(false);
        let conflict = "the header and the body have different contexts: send only one";
        let context = merge_option(context_header(&head.headers)?, body_options.context, conflict)?;
        let value = put_value.as_ref().map(|put_value| put_value.value.clone());
        let request = write_request(key, value, context, is_merged, idempotency_key(&head.headers)?)?;
        self.respond_to_write(options.apply(request, request_id_of(head)), options.regions, put_value.as_ref(), head)
            .await
    }

    /// Executes a put, a change or a delete, and builds its response.
    async fn respond_to_write(
        &self,
        mut request: CoreRequest,
        regions: Regions,
        put_value: Option<&PutValue<'_>>,
        head: &Parts,
    ) -> Result<Response, ApiError> {
        idempotency::bind_to_content(&mut request, self.runtime.replication.cluster_version());
        crdt::reserve_memory([&request]).await?;
        let key = request.key.clone();
        let is_ttl_change = crdt::is_ttl_change(&request);
        let success = self.execute(request, regions, head).await?;
        let written = self.write_response(&key, put_value, is_ttl_change, &success, head);
        let mut response = written.map_or_else(IntoResponse::into_response, Document::into_response);
        add_routing_headers(&success, head, response.headers_mut());
        Ok(response)
    }

    /// Logs a successful write and formats its result.
    pub(crate) fn write_response<'a>(
        &self,
        key: &Key,
        put_value: Option<&PutValue<'_>>,
        is_ttl_change: bool,
        success: &'a Success,
        head: &Parts,
    ) -> Result<Document<'a>, ApiError> {
        if success.changed.is_some() {
            return self.change_response(key, is_ttl_change, success, head);
        }
        let kind = if put_value.is_some() { OperationKind::Put } else { OperationKind::Delete };
        let (event_count, clocks) = self.log_operation(kind, key, put_value.map(|put_value| &put_value.value), success);
        let value_bytes = put_value.map_or(0, |put_value| put_value.value.bytes.len());
        let is_minimal = || list_items(&head.headers, PREFER).any(|preference| preference.trim() == "return=minimal");
        let value = put_value.and_then(|put_value| put_value.json).filter(|_| !is_minimal());
        let response = WriteResponse { value, ..response::written(key, success, &clocks, event_count) };
        Ok(Document::new(&response, Some(&success.context), value_bytes))
    }

    /// Logs a successful change and formats its result.
    fn change_response<'a>(
        &self,
        key: &Key,
        is_ttl_change: bool,
        success: &'a Success,
        head: &Parts,
    ) -> Result<Document<'a>, ApiError> {
        if is_ttl_change && crdt::found_nothing(success) {
            return Err(ApiError::not_found(format!("key {key:?} not found, so its TTL was not changed")));
        }
        let newest = success.set.values().first().map(|(_, version)| *version);
        let stored = newest.and_then(|version| version.value.value());
        // A plain value is not returned, and a batch drops the bytes of CRDTs beyond its limit.
        let crdt_type = stored.and_then(|value| CrdtType::of(value.content_type.as_str()));
        let stored = stored.filter(|value| crdt_type.is_some() && !value.bytes.is_empty());
        let (event_count, clocks) = self.log_operation(OperationKind::Put, key, stored, success);
        let StoredValue { ttl_s, deadline_ms, .. } = newest.map(response::expiry).unwrap_or_default();
        // A context covers only what its response shows. One that covered nothing would let a delete succeed without effect.
        let context = if stored.is_some() || newest.is_none() {
            Some(success.context.as_str())
        } else if head.headers.contains_key(LAYOUT) {
            // The Rust client of 0.3.0 sends this header, and needs the field. No write accepts an empty context.
            Some("")
        } else {
            None
        };
        let response = WriteResponse {
            context,
            crdt_type,
            value: stored.and_then(response::merged_value).map(|(_, json)| json),
            changed: success.changed.map(|changed| changed.count),
            ttl_s,
            deadline_ms,
            ..response::written(key, success, &clocks, event_count)
        };
        Ok(Document::new(&response, context, stored.map_or(0, |value| value.bytes.len())))
    }

    /// Executes a read and builds its response.
    pub(crate) async fn read(&self, key: Key, query: &Query, head: &Parts) -> Result<Response, ApiError> {
        check_key(&head.extensions, &key)?;
        let options = RequestOptions::of_read(query, self.replication_factor())?;
        let is_raw = is_raw(query, &head.headers)?;
        let success = self.charged_read(&key, &options, head).await?;
        let found = if is_raw {
            self.raw_read_response(&key, &success)
        } else {
            self.read_response(&key, &success).map(Document::into_response)
        };
        let mut response = found.unwrap_or_else(IntoResponse::into_response);
        add_routing_headers(&success, head, response.headers_mut());
        Ok(response)
    }

    /// Logs a read that reached its quorum, and formats its result.
    pub(crate) fn read_response<'a>(&self, key: &Key, success: &'a Success) -> Result<Document<'a>, ApiError> {
        let (newest, clocks) = self.record_read(key, success)?;
        Ok(response::found(key, success, &clocks, newest))
    }

    /// Like [`Self::read_response`], for a client that requested the raw value.
    fn raw_read_response(&self, key: &Key, success: &Success) -> Result<Response, ApiError> {
        let (newest, clocks) = self.record_read(key, success)?;
        let count = success.set.value_count();
        match newest.value.value() {
            Some(value) if count == 1 => Ok(response::raw(value, newest.value.expires_at(), &success.context)),
            Some(_) => {
                let error = ApiError::siblings(&response::siblings(success));
                Err(error.with_context(success.context.clone()))
            }
            None => Ok(response::found(key, success, &clocks, newest).into_response()),
        }
    }

    /// Counts and logs a read. Returns the newest value and the key's vector clock.
    fn record_read<'a>(&self, key: &Key, success: &'a Success) -> Result<(&'a Version, Arc<Clocks>), ApiError> {
        let values = success.set.values();
        self.metrics.found(values.len());
        let newest = values.first().map(|(_, version)| *version);
        let newest_value = newest.and_then(|version| version.value.value());
        let (_, clocks) = self.log_operation(OperationKind::Get, key, newest_value, success);
        let absent = || ApiError::not_found(format!("key {key:?} not found"));
        let newest = newest.ok_or_else(|| absent().with_context(success.context.clone()))?;
        Ok((newest, clocks))
    }

    /// Logs an operation. Returns the number of logged operations and the key's vector clock.
    fn log_operation(
        &self,
        kind: OperationKind,
        key: &Key,
        value: Option<&Value>,
        success: &Success,
    ) -> (usize, Arc<Clocks>) {
        let clocks = Arc::new(Clocks::of(success.set.context(), &success.issuers));
        let siblings = success.set.value_count();
        let logged = operations::LoggedOperation { kind, key, value, clocks: clocks.clone(), siblings };
        (self.operations.add(logged), clocks)
    }
}

/// Adds the headers that report the layout version and the fallback nodes that served a request.
fn add_routing_headers(success: &Success, head: &Parts, headers: &mut HeaderMap) {
    layout_version::add_header(&head.headers, headers, success.layout_version);
    let fallbacks: Vec<&str> = success.responders.fallbacks.iter().map(|pair| pair.fallback.as_str()).collect();
    if !fallbacks.is_empty() {
        headers.insert(FALLBACK, fallbacks.join(", ").parse().expect("node names are printable ASCII"));
    }
}

/// Returns the id of a request in the logs.
pub(crate) fn request_id_of(head: &Parts) -> Option<RequestName> {
    head.extensions.get().copied()
}

pub(crate) fn json_body<'a>(request: &Extensions, bytes: &'a Bytes) -> Result<(PutValue<'a>, BodyOptions), ApiError> {
    match parse_fields(request, bytes) {
        Ok(body) => Ok((json_value(bytes, body.value)?, body.into())),
        // The client has probably sent its value bare, so its fields are not misspelt options.
        Err(_) if has_value_field(bytes) == Some(false) => Err(ApiError::invalid(NO_VALUE)),
        Err(error) => Err(error),
    }
}

/// Parses the JSON body of any write of one key, and rejects the fields that its route does not take.
pub(super) fn parse_fields<'a>(request: &Extensions, bytes: &'a [u8]) -> Result<KvSetRequest<'a>, ApiError> {
    let body: KvSetRequest<'_> = unknown_fields::parse_body(request, bytes)?;
    for (name, is_set) in
        [("key", body.key.is_some()), ("context", body.context.is_some()), ("merged", body.merged.is_some())]
    {
        if is_set {
            unknown_fields::check_field(request, name)?;
        }
    }
    Ok(body)
}

/// Returns whether a JSON object has the field `value`, or `None` if the body is not a JSON object.
fn has_value_field(body: &[u8]) -> Option<bool> {
    #[derive(Deserialize)]
    struct Object {
        #[serde(default, deserialize_with = "quorate_api::present")]
        value: Option<IgnoredAny>,
    }
    let body = crate::text::without_mark(body).trim_ascii_start();
    if !body.starts_with(b"{") {
        return None;
    }
    Some(serde_json::from_slice::<Object>(body).ok()?.value.is_some())
}

/// Returns the value of a JSON body, as a slice of its bytes.
pub(crate) fn json_value<'a>(body: &Bytes, json: Option<&'a RawValue>) -> Result<PutValue<'a>, ApiError> {
    match json {
        Some(value) => Ok(PutValue { value: Value::json(body.slice_ref(value.get().as_bytes())), json }),
        None => Err(ApiError::invalid(NO_VALUE)),
    }
}

/// Returns the value in the fields of a batch or a transaction; `None` if there is none. It is copied, because a slice
/// would keep the whole body in memory.
pub(crate) fn value_in_fields(
    json: Option<&RawValue>,
    base64: Option<&str>,
    content_type: Option<&str>,
) -> Result<Option<Value>, ApiError> {
    match (json, base64, content_type) {
        (None, None, None) => Ok(None),
        (Some(json), None, None) => Ok(Some(Value::json(Bytes::copy_from_slice(json.get().as_bytes())))),
        (None, Some(text), content_type) => {
            let invalid = |error| ApiError::invalid(format!("\"value_base64\" is not valid Base64: {error}"));
            let bytes = STANDARD.decode(text).map_err(invalid)?;
            raw_value(content_type.unwrap_or(DEFAULT_CONTENT_TYPE), bytes.into()).map(Some)
        }
        _ => Err(ApiError::invalid(format!("a value must be {VALUE_FIELDS}"))),
    }
}

pub(crate) fn raw_value(content_type: &str, bytes: Bytes) -> Result<Value, ApiError> {
    let content_type = ContentType::new(content_type).map_err(|error| ApiError::invalid(error.to_string()))?;
    Ok(Value { content_type, bytes })
}

/// Checks the value of a put. That of a condition is not checked, so that it can match a malformed one.
pub(crate) fn validate_value(value: Value) -> Result<Value, ApiError> {
    object::checked(value).map_err(ApiError::invalid)
}

fn is_json(content_type: &str) -> bool {
    essence(content_type).eq_ignore_ascii_case("application/json")
}

/// Returns a media type without its parameters.
fn essence(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

/// Returns true if a read is for the stored bytes.
pub(crate) fn is_raw(query: &Query, headers: &HeaderMap) -> Result<bool, ApiError> {
    Ok(query.flag("raw")?.unwrap_or_else(|| wants_bytes(headers)))
}

/// Returns true if the client accepts raw bytes but not JSON.
fn wants_bytes(headers: &HeaderMap) -> bool {
    let accepts =
        |wanted: &str| list_items(headers, ACCEPT).any(|offered| essence(offered).eq_ignore_ascii_case(wanted));
    accepts(DEFAULT_CONTENT_TYPE) && !accepts("application/json")
}

/// Returns the causal context in the header of a request, if it has one.
pub(crate) fn context_header(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let invalid = |_| ApiError::invalid("the X-Quorate-Context header contains invalid characters");
    let context = headers.get(response::CONTEXT).map(|value| value.to_str().map_err(invalid)).transpose()?;
    Ok(context.map(|context| context.trim().to_owned()))
}

/// Returns the idempotency key from the request's header, hashed for the core.
pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<RequestKey>, ApiError> {
    headers.get(IDEMPOTENCY_KEY).map(|value| hash_idempotency_key(value.as_bytes())).transpose()
}

/// Validates and hashes an idempotency key, which may be any text.
pub(crate) fn hash_idempotency_key(name: &[u8]) -> Result<RequestKey, ApiError> {
    if name.is_empty() || name.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        return Err(ApiError::invalid(format!(
            "an idempotency key must be 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes long"
        )));
    }
    let hash = Sha256::digest(name);
    let (first, _) = hash.split_first_chunk::<16>().expect("a SHA-256 has 32 bytes");
    Ok(RequestKey(u128::from_be_bytes(*first)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_json_body_needs_a_value_which_may_be_null_and_is_kept_verbatim() {
        for (body, expected) in [
            (r#"{"value":"John Doe"}"#, Some(r#""John Doe""#)),
            (r#"{"value": {"a":[1, 2.50]}, "context":"t"}"#, Some(r#"{"a":[1, 2.50]}"#)),
            (r#"{"value":null}"#, Some("null")),
            (r#"{"value":12345678901234567890123}"#, Some("12345678901234567890123")),
            (r#"{"val":1}"#, None),
            (r#"{"value":}"#, None),
            ("[1]", None),
            ("", None),
        ] {
            let (body, expected) = (Bytes::from(body), expected.map(Value::json));
            let value = json_body(&Extensions::new(), &body).ok().map(|(put_value, _)| put_value.value);
            assert_eq!(value, expected, "{body:?}");
        }
    }

    #[test]
    fn deeply_nested_json_does_not_overflow_the_stack() {
        let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        let body = format!(r#"{{"value":{deep}}}"#).into();
        let (put_value, _) = json_body(&Extensions::new(), &body).expect("JSON");
        assert_eq!(response::json_of(&put_value.value).expect("JSON").get(), deep);
    }

    #[test]
    fn raw_bytes_are_returned_only_if_the_client_accepts_them_and_not_json() {
        for (accept, expected) in [
            ("application/octet-stream", true),
            ("text/html, Application/Octet-Stream;q=0.5", true),
            ("application/json, application/octet-stream", false),
            ("*/*", false),
            ("", false),
        ] {
            let headers = [(ACCEPT, accept.parse().expect("good"))].into_iter().collect();
            assert_eq!(wants_bytes(&headers), expected, "{accept:?}");
        }
    }

    #[test]
    fn the_error_for_an_invalid_body_shows_the_expected_format() {
        let error = format!("{:?}", json_body(&Extensions::new(), &"milk".into()).map(drop).expect_err("no JSON"));
        assert!(error.contains("ANY JSON") && error.contains("line 1 column 1"), "{error}");
    }

    #[test]
    fn content_types_are_json_whatever_their_parameters() {
        for (name, expected) in [
            ("application/json", true),
            ("Application/JSON; charset=utf-8", true),
            ("application/jsonl", false),
            ("text/json", false),
        ] {
            assert_eq!(is_json(name), expected, "{name}");
        }
    }
}
