//! What can be asked about a key, and what is sent for it: the same however often it is tried.

use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_core::id::Key;
use quorate_core::shard::Quorum;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::error::Error;
use super::session::{Answer, BATCH, CONTEXT, DATA, Session, TryError};
use super::value::{Context, Value};
use crate::http;

/// Most keys of one page: as many as nodes give.
const LIMIT: usize = 10_000;
/// The path of lists of keys.
const KEYS: &str = "/api/v1/keys";
/// Everything that may mean something in a path or a query.
pub(super) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// How a read is done. The defaults are the cluster's.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// Answers to wait for.
    pub r: Option<Quorum>,
    /// Responses of owners to wait for, 1 to the number of replicas. With as many as `r`, no fallback node counts.
    pub pr: Option<u8>,
    /// How long it may take in all, tries included. Defaults to the client's.
    pub timeout: Option<Duration>,
}

/// How a write is done. The defaults are the cluster's.
#[derive(Clone, Debug, Default)]
pub struct WriteOptions {
    /// What it replaces: exactly what a read has seen. Without it, whatever a read quorum finds.
    pub context: Option<Context>,
    /// Durable copies to wait for.
    pub w: Option<Quorum>,
    /// Durable copies at owners to wait for, 1 to the number of copies.
    pub pw: Option<u8>,
    /// Whether the write is to fail rather than let another node stand in for an owner that is away.
    pub strict: bool,
    /// How long it may take in all, tries included. Defaults to the client's.
    pub timeout: Option<Duration>,
}

/// One request, to be sent until it is answered.
#[derive(Debug)]
pub(super) struct Ask {
    /// The key that it is about; `None` if it is about many.
    pub(super) key: Option<Key>,
    method: Method,
    /// Path and query, but for how long it may take.
    target: String,
    /// What the logs call it, and a write is known by if it comes twice.
    name: HeaderValue,
    /// In which form the answer is wanted.
    accept: &'static str,
    content_type: Option<HeaderValue>,
    context: Option<HeaderValue>,
    ttl_s: Option<u64>,
    body: Bytes,
    /// True if the body is JSON with a value in it.
    is_json: bool,
    /// The session of a transaction on strong keys, and its number there.
    session: Option<(HeaderValue, u64)>,
    /// True for strong keys.
    pub(super) is_strong: bool,
    /// The number of operations if it is a batch, else 0.
    pub(super) batched: usize,
}

/// The body of a write of JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WriteBody<'a> {
    #[serde(borrow)]
    value: &'a RawValue,
}

impl Ask {
    pub(super) fn read(key: &str, options: &ReadOptions) -> Result<Self, Error> {
        let mut ask = Self::new(Method::GET, key)?;
        ask.set("r", options.r.map(quorum_text));
        ask.set("pr", options.pr);
        Ok(ask)
    }

    /// Without a value it deletes.
    pub(super) fn write(key: &str, value: Option<Value>, options: WriteOptions) -> Result<Self, Error> {
        let method = if value.is_some() { Method::PUT } else { Method::DELETE };
        let mut ask = Self::new(method, key)?;
        ask.set("w", options.w.map(quorum_text));
        ask.set("pw", options.pw);
        ask.set("sloppy", options.strict.then_some(false));
        let header = |text: &str, what: &str| {
            HeaderValue::from_str(text).map_err(|_| Error::invalid(format!("{text:?} is no {what}")))
        };
        ask.context = options.context.map(|context| header(context.as_str(), "context")).transpose()?;
        if let Some(value) = value {
            ask.content_type = Some(header(&value.content_type, "content type")?);
            ask.is_json = value.is_json();
            ask.body =
                if value.is_json() { [br#"{"value":"#, &value.bytes[..], b"}"].concat().into() } else { value.bytes };
        }
        Ok(ask)
    }

    /// The value that is written ends after this time, in whole seconds.
    pub(super) fn for_only(mut self, ttl: Duration) -> Self {
        self.ttl_s = Some(ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0));
        self.set("ttl_s", self.ttl_s);
        self
    }

    /// A page of the keys with a prefix, with their values.
    pub(super) fn list_with_values(prefix: &str, after: Option<&str>) -> Self {
        let mut ask = Self::list(prefix, after);
        ask.set("values", Some(true));
        ask
    }

    /// A page of the keys with a prefix.
    pub(super) fn list(prefix: &str, after: Option<&str>) -> Self {
        let mut ask = Self::about_many(Method::GET, prefix, after);
        ask.set("limit", Some(LIMIT));
        ask
    }

    /// The deletion of the next keys with a prefix.
    pub(super) fn delete_all(prefix: &str, after: Option<&str>) -> Self {
        Self::about_many(Method::DELETE, prefix, after)
    }

    /// A read of strong keys; `target` ends where a parameter can follow.
    pub(super) fn get(target: String) -> Self {
        Self { is_strong: true, ..Self::about(Method::GET, None, target) }.in_full()
    }

    /// A change of strong keys that has no body and may be repeated; `target` ends where a parameter can follow.
    pub(super) fn change_strong(method: Method, target: String) -> Self {
        Self { method, ..Self::get(target) }
    }

    /// A transaction on strong keys, with its session and its number there.
    pub(super) fn post(target: String, json: String, (session, number): (HeaderValue, u64)) -> Self {
        let content_type = Some(HeaderValue::from_static("application/json"));
        let ask = Self::about(Method::POST, None, target).in_full();
        Self { content_type, session: Some((session, number)), body: json.into(), is_strong: true, ..ask }
    }

    /// A batch of writes to one key, as the JSON of each operation.
    pub(super) fn batch(key: &Key, operations: &[String]) -> Self {
        let content_type = Some(HeaderValue::from_static("application/json"));
        let body = format!(r#"{{"operations":[{}]}}"#, operations.join(",")).into();
        let ask = Self::about(Method::POST, Some(key.clone()), format!("{BATCH}?")).in_full();
        Self { content_type, body, batched: operations.len(), ..ask }
    }

    fn about_many(method: Method, prefix: &str, after: Option<&str>) -> Self {
        let target = format!("{KEYS}?prefix={}&", utf8_percent_encode(prefix, RESERVED));
        let mut ask = Self::about(method, None, target);
        ask.set("after", after);
        ask
    }

    /// The answer is to tell all about the key, as JSON, and not only what is there.
    pub(super) fn in_full(self) -> Self {
        Self { accept: "application/json", ..self }
    }

    /// Whether it changes nothing.
    pub(super) fn is_read(&self) -> bool {
        self.method == Method::GET
    }

    /// The options in the query, but for how long it may take.
    pub(super) fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }

    /// The same as an operation of a batch; `None` if the value only claims to be JSON: it would spoil the batch.
    pub(super) fn operation(&self) -> Option<String> {
        let key = serde_json::Value::from(self.key.as_ref()?.as_str());
        if self.is_read() {
            return Some(format!(r#"{{"get":{key}}}"#));
        }
        let text = |header: &HeaderValue| serde_json::Value::from(header.to_str().unwrap_or_default());
        let verb = if self.method == Method::PUT { "put" } else { "delete" };
        let mut operation = format!(r#"{{"{verb}":{key},"idempotency_key":{}"#, text(&self.name));
        if let Some(context) = &self.context {
            operation += &format!(r#","context":{}"#, text(context));
        }
        if let Some(ttl_s) = self.ttl_s {
            operation += &format!(r#","ttl_s":{ttl_s}"#);
        }
        match &self.content_type {
            None => {}
            Some(_) if self.is_json => {
                let body: WriteBody<'_> = serde_json::from_slice(&self.body).ok()?;
                operation += &format!(r#","value":{}"#, body.value);
            }
            Some(name) => {
                let bytes = STANDARD.encode(&self.body);
                operation += &format!(r#","value_base64":"{bytes}","content_type":{}"#, text(name));
            }
        }
        Some(operation + "}")
    }

    fn new(method: Method, key: &str) -> Result<Self, Error> {
        let target = format!("{DATA}{}?", utf8_percent_encode(key, RESERVED));
        let key = Key::new(key).map_err(|error| Error::invalid(error.to_string()))?;
        Ok(Self::about(method, Some(key), target))
    }

    fn about(method: Method, key: Option<Key>, target: String) -> Self {
        let (name, body) = (random_name(), Bytes::new());
        let accept = "application/octet-stream";
        let (content_type, context, ttl_s, session) = (None, None, None, None);
        let (is_json, is_strong, batched) = (false, false, 0);
        Self {
            key,
            method,
            target,
            name,
            accept,
            content_type,
            context,
            ttl_s,
            body,
            is_json,
            session,
            is_strong,
            batched,
        }
    }

    /// The same with a quorum of owners alone.
    pub(super) fn strictly(mut self) -> Self {
        self.set("sloppy", Some(false));
        self
    }

    fn set(&mut self, name: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.target += &format!("{name}={}&", value.to_string());
        }
    }

    /// Sends it once. The node is given a little less time than the answer has, so that it can say what it waits for.
    pub(super) async fn send(&self, session: &mut Session, layout: u64, limit: Duration) -> Result<Answer, TryError> {
        let patience_ms = (limit - limit / 10).as_millis().max(1);
        let mut request = Request::builder()
            .method(&self.method)
            .uri(format!("{}timeout_ms={patience_ms}", self.target))
            .header(ACCEPT, self.accept)
            .header(http::LAYOUT_HEADER, layout)
            .header("x-request-id", &self.name);
        request = match &self.session {
            Some((id, number)) => request.header("idempotency-key", id).header("idempotency-number", *number),
            None if self.method != Method::GET => request.header("idempotency-key", &self.name),
            None => request,
        };
        for (name, value) in [(CONTENT_TYPE.as_str(), &self.content_type), (CONTEXT, &self.context)] {
            if let Some(value) = value {
                request = request.header(name, value);
            }
        }
        session.send(request, Body::from(self.body.clone()), limit).await
    }
}

fn quorum_text(quorum: Quorum) -> String {
    match quorum {
        Quorum::Count(count) => count.to_string(),
        Quorum::All => "all".into(),
    }
}

/// 32 hexadecimal digits that no other request has.
pub(super) fn random_name() -> HeaderValue {
    let name = format!("{:016x}{:016x}", super::random(), super::random());
    HeaderValue::try_from(name).expect("digits fit a header")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_asked_is_in_the_target() {
        let options = WriteOptions { w: Some(Quorum::All), pw: Some(2), strict: true, ..WriteOptions::default() };
        let ask = Ask::write("a/b ä", Some("x".into()), options).expect("good");
        assert_eq!(ask.target, "/api/v1/data/a%2Fb%20%C3%A4?w=all&pw=2&sloppy=false&");
        assert_eq!(ask.body, r#"{"value":"x"}"#);
        let bytes = Ask::write("k", Some(vec![1, 2].into()), WriteOptions::default()).expect("good");
        assert_eq!(bytes.body, [1, 2][..]);
        assert_ne!(ask.name, bytes.name, "two writes have two names");
    }

    #[test]
    fn an_operation_of_a_batch_says_the_same() {
        let json = |text: &'static str| Value::of_json(text);
        for (value, expected) in [
            (Some(json("[1, 2.50]")), Some(r#""value":[1, 2.50]}"#)),
            (Some(vec![1, 2].into()), Some(r#""value_base64":"AQI=","content_type":"application/octet-stream"}"#)),
            (None, Some(r#"","context":"c"}"#)),
            (Some(json("[1")), None),
            (Some(json(r#"1,"ttl_s":5"#)), None),
        ] {
            let options = WriteOptions { context: Some("c".to_owned().into()), ..WriteOptions::default() };
            let operation = Ask::write("a\"b", value.clone(), options).expect("good").operation();
            let is_right =
                |text: &str, end: &str| text.contains(r#":"a\"b","idempotency_key":""#) && text.ends_with(end);
            assert_eq!(operation.is_some(), expected.is_some(), "{value:?}");
            assert!(operation.iter().zip(expected).all(|(text, end)| is_right(text, end)), "{operation:?}");
        }
    }

    #[test]
    fn what_cannot_be_asked_is_said_before_anything_is_sent() {
        let context = |text: &str| WriteOptions { context: Some(text.to_owned().into()), ..WriteOptions::default() };
        for error in [
            Ask::read("", &ReadOptions::default()).expect_err("refused"),
            Ask::read(&"k".repeat(1_025), &ReadOptions::default()).expect_err("refused"),
            Ask::write("k", None, context("a\nb")).expect_err("refused"),
        ] {
            assert_eq!(error.kind(), super::super::ErrorKind::InvalidArgument, "{error}");
            assert!(!error.may_appear());
        }
    }
}
