//! Sequential requests over a persistent connection. There are no retries, so each recorded outcome is that of a single
//! attempt.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request};
use quorate_api::CONTEXT;
use quorate_client::transport::{Access, Connection, ConnectionError};
use serde_json::Value;

/// A connection to one node, opened on demand.
pub(crate) struct Session {
    connection: Connection,
    request_timeout: Duration,
}

/// A node's response.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) context: Option<String>,
    pub(crate) body: Value,
}

/// The reason for a missing response.
#[derive(Debug)]
pub(crate) enum RequestError {
    /// Nothing was sent.
    NotReached(String),
    /// The request may have been sent.
    NoResponse(String),
}

/// Returns true unless a failed write promises that it had no effect (`docs/api.md`, "Errors").
pub(crate) fn may_have_taken_effect(failed: &Result<Response, RequestError>) -> bool {
    match failed {
        Ok(response) => matches!(
            response.body["error"]["code"].as_str(),
            None | Some("quorum_not_met" | "timeout" | "disk_full" | "storage_failed")
        ),
        Err(error) => matches!(error, RequestError::NoResponse(_)),
    }
}

impl Session {
    /// Creates a session with a node and a timeout for each request.
    pub(crate) fn new(address: SocketAddr, request_timeout: Duration) -> Self {
        Self { connection: Connection::new(address.to_string(), Access::default()), request_timeout }
    }

    /// Sends one request. The body, if any, is JSON.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        context: Option<&str>,
        body: Option<String>,
    ) -> Result<Response, RequestError> {
        // A request over a connection that the node has closed would have an unknown outcome.
        if !self.connection.is_open() {
            self.connection = Connection::new(self.connection.endpoint(), Access::default());
        }
        let mut request = Request::builder().method(method).uri(path);
        if let Some(context) = context {
            request = request.header(CONTEXT, context);
        }
        if body.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        match self.connection.send(request, body.unwrap_or_default().into(), self.request_timeout).await {
            Ok(response) => Ok(Response {
                status: response.status.as_u16(),
                context: response.headers.get(CONTEXT).and_then(|value| value.to_str().ok()).map(str::to_owned),
                body: serde_json::from_slice(&response.body).unwrap_or_default(),
            }),
            Err(error @ ConnectionError::Unreachable { .. }) => Err(RequestError::NotReached(error.to_string())),
            Err(error) => Err(RequestError::NoResponse(error.to_string())),
        }
    }

    /// Fetches a JSON document. Returns `None` unless the status is 200.
    pub(crate) async fn get(&mut self, path: &str) -> Option<Value> {
        let response = self.send(Method::GET, path, None, None).await.ok()?;
        (response.status == 200).then_some(response.body)
    }
}
