//! HTTP requests to other systems: a trace collector, a registry, an application. Each has its own connection, a
//! timeout and a size limit.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Collected, Full, LengthLimitError, Limited};
use hyper::header::{HOST, USER_AGENT};
use hyper::http::request::Builder;
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use quorate_client::transport::{ConnectionError, connect};
use quorate_storage::locked;

use crate::config::Remote;

/// The most characters of an error response that are quoted.
const QUOTED_CHARS_MAX: usize = 200;

impl Remote {
    /// Starts a request for a path and query.
    pub(crate) fn request(&self, method: Method, target: &str) -> Builder {
        let agent = concat!("quorate/", env!("CARGO_PKG_VERSION"));
        Request::builder().method(method).uri(target).header(HOST, &self.url.authority).header(USER_AGENT, agent)
    }

    /// Sends a request. Returns the body of a successful response, or the cause of the failure.
    pub(crate) async fn send(
        &self,
        request: Builder,
        body: Bytes,
        timeout: Duration,
        bytes_max: usize,
    ) -> Result<Bytes, String> {
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let response = tokio::time::timeout(timeout, self.exchange(request, bytes_max)).await;
        response.unwrap_or_else(|_| Err(format!("no response within {timeout:?}")))
    }

    async fn exchange(&self, request: Request<Full<Bytes>>, bytes_max: usize) -> Result<Bytes, String> {
        let stream = connect(&self.url.endpoint, self.tls.as_ref()).await.map_err(|error| match error {
            ConnectionError::Unreachable { source, .. } => format!("cannot connect: {source}"),
            ConnectionError::Tls { source, .. } => format!("the TLS handshake failed: {source}"),
            other => other.to_string(),
        })?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| error.to_string())?;
        let read = async move {
            let response = sender.send_request(request).await.map_err(|error| format!("no HTTP response: {error}"))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), bytes_max).collect().await.map(Collected::to_bytes);
            match body {
                Ok(body) if status.is_success() => Ok(body),
                Ok(body) => Err(format!("status {status}: {:?}", excerpt(&body))),
                Err(_) if !status.is_success() => Err(format!("status {status}")),
                Err(error) if error.is::<LengthLimitError>() => Err(format!("the response exceeds {bytes_max} bytes")),
                Err(error) => Err(format!("the response is incomplete: {error}")),
            }
        };
        // An error of the connection also reaches the reader.
        let drive = async {
            let _ = connection.await;
            std::future::pending().await
        };
        tokio::select! {
            result = read => result,
            never = drive => never,
        }
    }
}

fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).trim().chars().take(QUOTED_CHARS_MAX).collect()
}

/// Logs the first of a series of equal failures, and their end.
#[derive(Debug, Default)]
pub(crate) struct FailureLog(Mutex<Option<String>>);

impl FailureLog {
    /// Returns the cause if the last attempt has failed.
    pub(crate) fn current(&self) -> Option<String> {
        locked(&self.0).clone()
    }

    /// Notes the result of an attempt to do `what`, and returns its value.
    pub(crate) fn note<T>(&self, what: std::fmt::Arguments<'_>, result: Result<T, String>) -> Option<T> {
        let mut last = locked(&self.0);
        match &result {
            Err(error) if last.as_ref() != Some(error) => tracing::warn!("cannot {what}: {error}"),
            Ok(_) if last.is_some() => tracing::info!("able to {what} again"),
            _ => {}
        }
        *last = result.as_ref().err().cloned();
        result.ok()
    }
}
