//! Read and write options, and the requests built from them. A request stays the same across retries.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use serde::{Deserialize, Serialize};

use crate::api::{
    BatchOperation, CONTEXT, CopyOperation, DATA, LAYOUT, MIRRORS, MirrorClaim, covers_siblings, encoded,
};
use crate::change::{Change, whole_seconds};
use crate::error::Error;
use crate::names::check_key;
use crate::transport::{Connection, ConnectionError, Response};
use crate::value::{Context, Value};

/// The page size of a key listing: the maximum that nodes allow.
const LIMIT: usize = 10_000;
/// The path for listing keys.
const KEYS: &str = "/api/v1/keys";

/// The start of a `PutRequest`. The value follows verbatim, and the node validates it.
const PUT_START: &[u8] = br#"{"value":"#;

/// A quorum size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quorum {
    /// A fixed number of responses.
    Count(u8),
    /// A response from every replica.
    All,
}

/// The regions in which the requests of a client need their quorum.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Regions {
    Local,
    /// The local region, without fallback nodes.
    LocalOwners,
    All,
}

impl Regions {
    /// Returns the part of a query that selects them.
    pub(crate) const fn query(self) -> &'static str {
        match self {
            Self::Local => "",
            Self::LocalOwners => "sloppy=false&",
            Self::All => "regions=all&",
        }
    }
}

/// Options for a read. The defaults are the cluster's.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// The read quorum: the number of responses to wait for.
    pub r: Option<Quorum>,
    /// The number of responses that must come from owners, from 1 to the number of replicas. If it equals `r`, no
    /// fallback node counts.
    pub pr: Option<u8>,
    /// The total timeout, including retries. Defaults to the client's.
    pub timeout: Option<Duration>,
}

/// Options for a write. The defaults are the cluster's.
#[derive(Clone, Debug, Default)]
pub struct WriteOptions {
    /// The causal context of a read: the write replaces exactly the values that the read returned. Without it, the
    /// write replaces whatever a read quorum returns.
    pub context: Option<Context>,
    /// The write quorum: the number of durable replicas to wait for.
    pub w: Option<Quorum>,
    /// The number of durable replicas that must be on owners, from 1 to the number of replicas.
    pub pw: Option<u8>,
    /// Disables the sloppy quorum: the write fails rather than use a fallback node for an unreachable owner.
    pub strict: bool,
    /// The total timeout, including retries. Defaults to the client's.
    pub timeout: Option<Duration>,
}

/// A request that can be retried.
#[derive(Debug)]
pub struct Request {
    /// The key; `None` if the request is not for a single key.
    pub(crate) key: Option<String>,
    method: Method,
    /// The path and query, without the timeout.
    target: String,
    /// The request id in logs, and the idempotency key of a write.
    name: HeaderValue,
    /// The `Accept` header.
    accept: &'static str,
    content_type: Option<HeaderValue>,
    context: Option<HeaderValue>,
    ttl_s: Option<u64>,
    body: Bytes,
    /// True if the body is a value wrapped in JSON.
    is_json: bool,
    /// The session and sequence number of a transaction on strong keys.
    session: Option<(HeaderValue, u64)>,
    /// True for strong keys.
    pub(crate) is_strong: bool,
    /// True for a change, or a put of a CRDT. It is resent only if it certainly had no effect, because a node recognises
    /// an idempotency key only if its quorum has seen the first attempt.
    pub(crate) is_change: bool,
    /// True for the copy of a whole key. Its body is an operation, which is always sent in a batch.
    pub(crate) is_copy: bool,
    /// The time for which the node may wait for a change, beyond any timeout.
    wait: Duration,
}

impl Request {
    /// Builds a read.
    pub fn read(key: &str, options: &ReadOptions) -> Result<Self, Error> {
        let mut request = Self::new(Method::GET, key)?;
        request.set("r", options.r.map(quorum_text));
        request.set("pr", options.pr);
        Ok(request)
    }

    /// Builds a write, or a delete if `value` is `None`.
    pub fn write(key: &str, value: Option<Value>, options: WriteOptions) -> Result<Self, Error> {
        let method = if value.is_some() { Method::PUT } else { Method::DELETE };
        let mut request = Self::new(method, key)?;
        request.set("w", options.w.map(quorum_text));
        request.set("pw", options.pw);
        request.set("sloppy", options.strict.then_some(false));
        let header = |text: &str, what: &str| {
            HeaderValue::from_str(text).map_err(|_| Error::invalid(format!("{text:?} is not a valid {what}")))
        };
        request.context = options.context.map(|context| header(context.as_str(), "context")).transpose()?;
        if let Some(value) = value {
            request.content_type = Some(header(&value.content_type, "content type")?);
            request.is_change = value.crdt_type().is_some();
            request.is_json = value.is_json();
            request.body =
                if value.is_json() { [PUT_START, &value.bytes[..], b"}"].concat().into() } else { value.bytes };
        }
        Ok(request)
    }

    /// Builds a change to a CRDT or a TTL.
    pub(crate) fn change(key: &str, change: Change, options: WriteOptions) -> Result<Self, Error> {
        if options.context.is_some() {
            return Err(Error::invalid("a change merges without a context: remove it from the options"));
        }
        let body = change.into_json()?.into();
        let content_type = Some(HeaderValue::from_static("application/json"));
        let request = Self::write(key, None, options)?.in_full();
        Ok(Self { method: Method::POST, content_type, body, is_change: true, ..request })
    }

    /// Sets the TTL of the written value, rounded up to whole seconds.
    #[must_use]
    pub fn with_ttl(mut self, ttl: Duration) -> Self {
        self.ttl_s = Some(whole_seconds(ttl));
        self.set("ttl_s", self.ttl_s);
        self
    }

    /// Makes a write of bytes store them with this content type. Only so does JSON keep its surrounding whitespace.
    #[must_use]
    pub fn with_content_type(mut self, content_type: &str) -> Self {
        self.set("content_type", Some(encoded(content_type)));
        self
    }

    /// Builds a request for a page of the keys with a prefix, with their values.
    #[must_use]
    pub fn list_with_values(prefix: &str, after: Option<&str>, limit: usize) -> Self {
        let mut request = Self::for_prefix(prefix, after);
        request.set("limit", Some(limit));
        request.set("values", Some(true));
        request
    }

    /// Builds a request for a page of the keys with a prefix.
    pub(crate) fn list(prefix: &str, after: Option<&str>) -> Self {
        let mut request = Self::for_prefix(prefix, after);
        request.set("limit", Some(LIMIT));
        request
    }

    /// Makes a listing sorted, and limits it to a range.
    pub fn sorted(mut self, from: Option<&str>, to: Option<&str>) -> Self {
        self.set("order", Some("key"));
        self.set("from", from.map(encoded));
        self.set("to", to.map(encoded));
        self
    }

    /// Builds a request for the next page of the change feed.
    pub(crate) fn changes(prefix: &str, since: &str, wait: Duration) -> Self {
        let prefix = encoded(prefix);
        let since = encoded(since);
        let wait_ms = wait.as_millis();
        let target = format!("/api/v1/changes?prefix={prefix}&since={since}&wait_ms={wait_ms}&");
        Self { wait, ..Self::about(Method::GET, None, target) }
    }

    /// Builds a request that deletes the next page of the keys that the parameter `keys` selects.
    pub(crate) fn delete_page(keys: &str, after: Option<&str>) -> Self {
        let mut request = Self::about(Method::DELETE, None, format!("{KEYS}?{keys}&"));
        request.set("after", after);
        request
    }

    /// Builds a read of strong keys. `target` must end with `?` or `&`.
    #[must_use]
    pub fn get(target: String) -> Self {
        Self { is_strong: true, ..Self::about(Method::GET, None, target) }.in_full()
    }

    /// Builds an idempotent request without a body that changes strong keys. `target` must end with `?` or `&`.
    pub(crate) fn change_strong(method: Method, target: String) -> Self {
        Self { method, ..Self::get(target) }
    }

    /// Builds an idempotent request with a body that changes strong keys. `target` must end with `?` or `&`.
    #[must_use]
    pub fn upload(target: String, json: String) -> Self {
        let content_type = Some(HeaderValue::from_static("application/json"));
        Self { content_type, body: json.into(), ..Self::change_strong(Method::POST, target) }
    }

    /// Builds a transaction on strong keys, with its session and sequence number.
    pub(crate) fn post(target: String, json: String, session: (HeaderValue, u64)) -> Self {
        Self { session: Some(session), ..Self::upload(target, json) }
    }

    /// Builds the copy of a whole key, for [`crate::Client::execute_many`].
    #[must_use]
    pub fn copy(operation: &CopyOperation<'_>, replaces: bool) -> Self {
        let target = if replaces { "?replace=true&" } else { "?" };
        let body = serde_json::to_vec(operation).expect("plain data").into();
        let request = Self::about(Method::POST, Some(operation.key.to_string()), target.into());
        Self { body, is_change: true, is_copy: true, ..request }
    }

    /// Builds a mirror's claim to a prefix.
    #[must_use]
    pub fn claim(prefix: &str, claim: &MirrorClaim) -> Self {
        let content_type = Some(HeaderValue::from_static("application/json"));
        let body = serde_json::to_vec(claim).expect("plain data").into();
        let request = Self::about(Method::POST, None, format!("{MIRRORS}?prefix={}&", encoded(prefix)));
        Self { content_type, body, is_change: true, ..request.in_full() }
    }

    fn for_prefix(prefix: &str, after: Option<&str>) -> Self {
        let target = format!("{KEYS}?prefix={}&", encoded(prefix));
        let mut request = Self::about(Method::GET, None, target);
        request.set("after", after);
        request
    }

    /// Requests the full JSON response instead of the bare value.
    #[must_use]
    pub fn in_full(self) -> Self {
        Self { accept: "application/json", ..self }
    }

    /// Returns true if the request has no side effects.
    pub(crate) fn is_read(&self) -> bool {
        self.method == Method::GET
    }

    /// Returns true for a put that replaces siblings. This client never shows one of them as the value, so its caller has
    /// merged them. Other puts omit the flag, which release 0.3.0 rejects in a batch.
    fn is_merged(&self) -> bool {
        let context = self.context.as_ref().and_then(|context| context.to_str().ok());
        self.method == Method::PUT && context.is_some_and(covers_siblings)
    }

    fn has_idempotency_key(&self) -> bool {
        !self.is_read() && !self.is_change
    }

    /// Adapts the error of an attempt to the kind of request.
    pub(crate) fn failed(&self, error: Error) -> Error {
        match (self.is_read(), self.is_change) {
            (true, _) => error.of_a_read(),
            // The caller repeats it. It must learn of every attempt that may still take effect.
            (false, true) if self.is_copy && error.may_appear() => error.of_a_write().permanent(),
            (false, true) => error.of_a_change(),
            (false, false) => error.of_a_write(),
        }
    }

    /// Returns the query string, without the timeout.
    pub(crate) fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }

    /// Encodes the request as a batch operation. Returns `None` if the value is invalid JSON, which would fail the
    /// whole batch.
    pub(crate) fn operation(&self) -> Option<String> {
        if self.is_copy {
            return String::from_utf8(self.body.to_vec()).ok();
        }
        let key = Some(self.key.clone()?);
        let mut operation = BatchOperation::default();
        let text = |header: &HeaderValue| header.to_str().unwrap_or_default().to_owned();
        if self.method == Method::POST {
            operation.post = key;
            operation.change = Some(serde_json::from_slice(&self.body).ok()?);
            return serde_json::to_string(&operation).ok();
        }
        match self.method {
            Method::GET => operation.get = key,
            Method::PUT => operation.put = key,
            _ => operation.delete = key,
        }
        operation.idempotency_key = self.has_idempotency_key().then(|| text(&self.name));
        operation.context = self.context.as_ref().map(text);
        operation.ttl_s = self.ttl_s;
        operation.merged = self.is_merged().then_some(true);
        if self.is_json {
            operation.value =
                Some(serde_json::from_slice(self.body.strip_prefix(PUT_START)?.strip_suffix(b"}")?).ok()?);
        } else if let Some(name) = &self.content_type {
            operation.value_base64 = Some(STANDARD.encode(&self.body));
            operation.content_type = Some(text(name));
        }
        serde_json::to_string(&operation).ok()
    }

    fn new(method: Method, key: &str) -> Result<Self, Error> {
        let target = format!("{DATA}{}?", encoded(key));
        check_key(key).map_err(Error::invalid)?;
        Ok(Self::about(method, Some(key.into()), target))
    }

    fn about(method: Method, key: Option<String>, target: String) -> Self {
        Self {
            key,
            method,
            target,
            name: random_id(),
            accept: "application/octet-stream",
            content_type: None,
            context: None,
            ttl_s: None,
            body: Bytes::new(),
            is_json: false,
            session: None,
            is_strong: false,
            is_change: false,
            is_copy: false,
            wait: Duration::ZERO,
        }
    }

    pub(crate) fn set(&mut self, name: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.target += &format!("{name}={}&", value.to_string());
        }
    }

    /// Sends the request once. The node's timeout is slightly shorter than the client's, so that it can report what it
    /// was waiting for.
    pub(crate) async fn send(
        &self,
        connection: &mut Connection,
        layout: u64,
        regions: Regions,
        limit: Duration,
    ) -> Result<Response, ConnectionError> {
        let timeout_ms = (limit - limit / 10).as_millis().max(1);
        let regions = if self.key.is_some() && !self.is_strong { regions.query() } else { "" };
        let merged = if self.is_merged() { "merged=true&" } else { "" };
        let mut head = hyper::Request::builder()
            .method(&self.method)
            .uri(format!("{}{regions}{merged}timeout_ms={timeout_ms}", self.target))
            .header(ACCEPT, self.accept)
            .header(LAYOUT, layout)
            .header("x-request-id", &self.name);
        head = match &self.session {
            Some((id, number)) => head.header("idempotency-key", id).header("idempotency-number", *number),
            None if self.has_idempotency_key() => head.header("idempotency-key", &self.name),
            None => head,
        };
        if self.is_json && self.accept != "application/json" {
            head = head.header("prefer", "return=minimal");
        }
        for (name, value) in [(CONTENT_TYPE.as_str(), &self.content_type), (CONTEXT, &self.context)] {
            if let Some(value) = value {
                head = head.header(name, value);
            }
        }
        connection.send(head, self.body.clone(), limit + self.wait).await
    }
}

fn quorum_text(quorum: Quorum) -> String {
    match quorum {
        Quorum::Count(count) => count.to_string(),
        Quorum::All => "all".into(),
    }
}

/// Returns a unique id of 32 hexadecimal digits.
pub(crate) fn random_id() -> HeaderValue {
    let name = format!("{:016x}{:016x}", random(), random());
    HeaderValue::try_from(name).expect("digits fit a header")
}

/// Returns an unpredictable number.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_and_options_are_encoded_in_the_target() {
        let options = WriteOptions { w: Some(Quorum::All), pw: Some(2), strict: true, ..WriteOptions::default() };
        let request = Request::write("a/b ä", Some("x".into()), options).expect("good");
        assert_eq!(request.target, "/api/v1/data/a%2Fb%20%C3%A4?w=all&pw=2&sloppy=false&");
        assert_eq!(request.body, r#"{"value":"x"}"#);
        let bytes = Request::write("k", Some(vec![1, 2].into()), WriteOptions::default()).expect("good");
        assert_eq!(bytes.body, [1, 2][..]);
        assert_ne!(request.name, bytes.name, "each write has its own idempotency key");
    }

    #[test]
    fn a_batch_operation_matches_the_single_request() {
        let json = |text: &'static str| Value::of_json(text);
        for (value, expected) in [
            (Some(json("[1, 2.50]")), Some(r#""put":"a\"b","value":[1, 2.50]"#)),
            (
                Some(vec![1, 2].into()),
                Some(r#""put":"a\"b","value_base64":"AQI=","content_type":"application/octet-stream""#),
            ),
            (None, Some(r#""delete":"a\"b""#)),
            (Some(json("[1")), None),
            (Some(json(r#"1,"ttl_s":5"#)), None),
        ] {
            let options = WriteOptions { context: Some("c".to_owned().into()), ..WriteOptions::default() };
            let request = Request::write("a\"b", value, options).expect("good");
            let whole = |fields| format!(r#"{{{fields},"context":"c","idempotency_key":{:?}}}"#, request.name);
            assert_eq!(request.operation(), expected.map(whole));
        }
    }

    #[test]
    fn invalid_requests_are_rejected_before_sending() {
        let context = |text: &str| WriteOptions { context: Some(text.to_owned().into()), ..WriteOptions::default() };
        for error in [
            Request::read("", &ReadOptions::default()).expect_err("refused"),
            Request::read(&"k".repeat(1_025), &ReadOptions::default()).expect_err("refused"),
            Request::write("k", None, context("a\nb")).expect_err("refused"),
        ] {
            assert_eq!(error.kind(), crate::ErrorKind::InvalidArgument, "{error}");
            assert!(!error.may_appear());
        }
    }
}
