//! HTTP requests from the browser, with timeouts. `Session` adds the node's address and the token.

use std::rc::Rc;

use gloo::events::EventListener;
use gloo::timers::callback::Timeout;
use js_sys::{Reflect, Uint8Array};
use quorate_api::{ErrorBody, ErrorResponse};
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, AbortSignal, Headers, ReadableStreamDefaultReader, RequestInit};

/// The content type of JSON.
pub(crate) const JSON: &str = "application/json";
/// The default timeout, in milliseconds.
const TIMEOUT_MS: u32 = 10_000;

/// A request to a node.
#[derive(Clone, Debug)]
#[must_use]
pub(crate) struct Request {
    method: &'static str,
    path: String,
    headers: Vec<(&'static str, String)>,
    body: Option<Vec<u8>>,
    timeout_ms: u32,
    is_opaque: bool,
}

impl Request {
    fn new(method: &'static str, path: String) -> Self {
        Self { method, path, headers: Vec::new(), body: None, timeout_ms: TIMEOUT_MS, is_opaque: false }
    }

    /// Creates a GET request. The path includes the query.
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self::new("GET", path.into())
    }

    /// Creates a POST request.
    pub(crate) fn post(path: impl Into<String>) -> Self {
        Self::new("POST", path.into())
    }

    /// Adds a header.
    pub(crate) fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Sets the body.
    pub(crate) fn bytes(mut self, content_type: &str, body: Vec<u8>) -> Self {
        self.body = Some(body);
        self.header("content-type", content_type)
    }

    /// Sets a JSON body.
    pub(crate) fn json(self, body: &impl Serialize) -> Self {
        self.bytes(JSON, serde_json::to_vec(body).expect("all map keys are strings"))
    }

    /// Sets the timeout. For a stream, it ends when the headers arrive.
    pub(crate) const fn timeout_ms(mut self, timeout_ms: u32) -> Self {
        self.timeout_ms = timeout_ms;
        self
    }

    /// Asks only whether there is a response. It then needs no permission by CORS, and has status 0 and no content.
    pub(crate) const fn opaque(mut self) -> Self {
        self.is_opaque = true;
        self
    }

    fn init(&self, abort: &AbortController) -> Result<RequestInit, JsValue> {
        let init = RequestInit::new();
        let headers = Headers::new()?;
        for (name, value) in &self.headers {
            headers.set(name, value)?;
        }
        init.set_method(self.method);
        init.set_headers(&headers);
        init.set_signal(Some(&abort.signal()));
        if self.is_opaque {
            Reflect::set(&init, &"mode".into(), &"no-cors".into())?;
        }
        if let Some(body) = &self.body {
            init.set_body(&Uint8Array::from(body.as_slice()));
        }
        Ok(init)
    }
}

/// A complete response, of any status.
#[derive(Clone, Debug)]
pub(crate) struct Response {
    /// The status code.
    pub(crate) status: u16,
    /// The body.
    pub(crate) body: Vec<u8>,
    headers: Headers,
}

impl Response {
    /// Returns the value of a header.
    #[must_use]
    pub(crate) fn header(&self, name: &str) -> Option<String> {
        self.headers.get(name).ok().flatten()
    }

    /// Returns the response if its status is 2xx.
    ///
    /// # Errors
    /// Fails with the node's error otherwise.
    pub(crate) fn success(self) -> Result<Self, Error> {
        if (200..300).contains(&self.status) { Ok(self) } else { Err(Error::of(self.status, &self.body)) }
    }

    /// Parses the body.
    ///
    /// # Errors
    /// Fails if the body is not a `T`.
    pub(crate) fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Error> {
        serde_json::from_slice(&self.body)
            .map_err(|error| Error::Invalid(format!("cannot parse the node's response: {error}")))
    }
}

/// The reason why a request failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// No response arrived. A write may or may not have been applied.
    #[error("{0}")]
    NoResponse(String),
    /// The status was not 2xx.
    #[error("{}", .1.error.message)]
    Status(u16, Rc<ErrorResponse>),
    /// The request could not be built, or the response could not be parsed.
    #[error("{0}")]
    Invalid(String),
}

impl Error {
    /// Parses an error response. One that a proxy has sent gets an empty code.
    #[must_use]
    pub(crate) fn of(status: u16, body: &[u8]) -> Self {
        let response = serde_json::from_slice(body).unwrap_or_else(|_| {
            let message = format!("the request failed with HTTP status {status}");
            // A proxy may have passed the request on before it failed.
            let may_have_taken_effect = !(400..500).contains(&status);
            ErrorResponse { error: ErrorBody { message, may_have_taken_effect, ..ErrorBody::default() }, context: None }
        });
        Self::Status(status, Rc::new(response))
    }

    /// Returns the status code, if a response arrived.
    #[must_use]
    pub(crate) const fn status(&self) -> Option<u16> {
        if let Self::Status(status, _) = self { Some(*status) } else { None }
    }

    /// Returns the error response.
    #[must_use]
    pub(crate) fn body(&self) -> Option<&ErrorResponse> {
        if let Self::Status(_, body) = self { Some(body) } else { None }
    }

    /// Returns the API's error code.
    #[must_use]
    pub(crate) fn code(&self) -> Option<&str> {
        self.body().map(|body| body.error.code.as_str())
    }

    /// Returns true if the request certainly changed nothing.
    #[must_use]
    pub(crate) fn changed_nothing(&self) -> bool {
        self.body().is_some_and(|body| !body.error.may_have_taken_effect)
    }
}

/// Aborts a request when it is dropped.
pub(crate) struct AbortGuard(AbortController);

impl Drop for AbortGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The body of a streaming response. Dropping it aborts the request.
pub(crate) struct Chunks {
    reader: ReadableStreamDefaultReader,
    abort: AbortGuard,
}

impl Chunks {
    /// Returns the next chunk, or `None` once the stream has ended or broken.
    pub(crate) async fn next(&self) -> Option<Vec<u8>> {
        let result = JsFuture::from(self.reader.read()).await.ok()?;
        Some(Reflect::get(&result, &"value".into()).ok()?.dyn_into::<Uint8Array>().ok()?.to_vec())
    }

    /// Returns a guard that ends the stream when it is dropped, even during [`Self::next`].
    #[must_use]
    pub(crate) fn abort_guard(&self) -> AbortGuard {
        AbortGuard(self.abort.0.clone())
    }
}

/// A request whose response headers have arrived.
pub(super) struct Exchange {
    response: web_sys::Response,
    abort: AbortController,
    base: String,
    _timeout: Timeout,
    _on_failover: Option<EventListener>,
}

impl Exchange {
    /// Sends a request to the node at `base`, and waits for the response headers. `failover` ends the wait like a
    /// timeout.
    pub(super) async fn start(base: &str, request: &Request, failover: Option<AbortSignal>) -> Result<Self, Error> {
        let invalid = |_| Error::Invalid("a request header contains characters that HTTP does not allow".into());
        let abort = AbortController::new().map_err(invalid)?;
        let init = request.init(&abort).map_err(invalid)?;
        let timed = abort.clone();
        let timeout = Timeout::new(request.timeout_ms, move || timed.abort());
        if failover.as_ref().is_some_and(AbortSignal::aborted) {
            abort.abort();
        }
        let abandoned = abort.clone();
        let on_failover = failover.map(|signal| EventListener::once(&signal, "abort", move |_| abandoned.abort()));
        let fetch = gloo::utils::window().fetch_with_str_and_init(&format!("{base}{}", request.path), &init);
        let response = JsFuture::from(fetch).await.map_err(|_| no_response(base, &abort))?;
        Ok(Self {
            response: response.unchecked_into(),
            abort,
            base: base.to_owned(),
            _timeout: timeout,
            _on_failover: on_failover,
        })
    }

    pub(super) fn status(&self) -> u16 {
        self.response.status()
    }

    /// Reads the whole body.
    pub(super) async fn finish(self) -> Result<Response, Error> {
        let failed = |_| no_response(&self.base, &self.abort);
        let buffer = JsFuture::from(self.response.array_buffer().map_err(failed)?).await.map_err(failed)?;
        Ok(Response {
            status: self.status(),
            body: Uint8Array::new(&buffer).to_vec(),
            headers: self.response.headers(),
        })
    }

    /// Cancels the timeout, and returns the body as a stream.
    pub(super) fn into_chunks(self) -> Result<Chunks, Error> {
        let body = self.response.body().ok_or_else(|| Error::Invalid("the response has no body".into()))?;
        Ok(Chunks { reader: body.get_reader().unchecked_into(), abort: AbortGuard(self.abort) })
    }
}

fn no_response(base: &str, abort: &AbortController) -> Error {
    let cause = if abort.signal().aborted() { "did not respond in time" } else { "is not reachable" };
    Error::NoResponse(format!("the node at {base} {cause}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_changed_nothing_only_if_the_node_says_so_or_a_proxy_rejects_it() {
        let shutting_down = |may_have_taken_effect| {
            let error = ErrorBody { code: "shutting_down".into(), may_have_taken_effect, ..ErrorBody::default() };
            Error::of(503, json!({ "error": error }).to_string().as_bytes())
        };
        assert!(shutting_down(false).changed_nothing());
        assert!(!shutting_down(true).changed_nothing());
        assert!(Error::of(413, b"<html>").changed_nothing());
        assert!(!Error::of(504, b"<html>").changed_nothing());
        assert!(!Error::NoResponse(String::new()).changed_nothing());
    }
}
