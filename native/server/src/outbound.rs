//! HTTP requests to other systems: a trace collector, a registry, an application. Each has its own connection, a
//! timeout and a size limit.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Collected, Full, LengthLimitError, Limited};
use hyper::header::{HOST, USER_AGENT};
use hyper::http::request::Builder;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use quorate_client::transport::{ConnectionError, connect};
use quorate_storage::locked;

use crate::config::Remote;

/// The most characters of an error response that are quoted.
const QUOTED_CHARS_MAX: usize = 200;
/// The most warnings about one system in [`WARNING_INTERVAL`]. Its errors may all differ, by a request ID or a time.
const WARNINGS_MAX: u8 = 3;
const WARNING_INTERVAL: Duration = Duration::from_mins(1);

/// A response with its body, or with the reason why that could not be read.
pub(crate) type RemoteResponse = Response<Result<Bytes, String>>;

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
        let response = self.fetch(request, body, timeout, bytes_max).await?;
        let status = response.status();
        match response.into_body() {
            body if status.is_success() => body,
            Ok(body) => Err(format!("status {status}: {:?}", excerpt(&body))),
            Err(_) => Err(format!("status {status}")),
        }
    }

    /// Sends a request. Returns a response of any status, or the reason why there is none.
    pub(crate) async fn fetch(
        &self,
        request: Builder,
        body: Bytes,
        timeout: Duration,
        bytes_max: usize,
    ) -> Result<RemoteResponse, String> {
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let response = tokio::time::timeout(timeout, self.exchange(request, bytes_max)).await;
        response.unwrap_or_else(|_| Err(format!("no response within {timeout:?}")))
    }

    async fn exchange(&self, request: Request<Full<Bytes>>, bytes_max: usize) -> Result<RemoteResponse, String> {
        let stream = connect(&self.url.endpoint, self.tls.as_ref()).await.map_err(|error| match error {
            ConnectionError::Unreachable { source, .. } => format!("cannot connect: {source}"),
            ConnectionError::Tls { source, .. } => format!("the TLS handshake failed: {source}"),
            other => other.to_string(),
        })?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|error| error.to_string())?;
        let read = async move {
            let response = sender.send_request(request).await.map_err(|error| format!("no HTTP response: {error}"))?;
            let (head, body) = response.into_parts();
            let body = match Limited::new(body, bytes_max).collect().await.map(Collected::to_bytes) {
                Ok(body) => Ok(body),
                Err(error) if error.is::<LengthLimitError>() => Err(format!("the response exceeds {bytes_max} bytes")),
                Err(error) => Err(format!("the response is incomplete: {error}")),
            };
            Ok::<_, String>(Response::from_parts(head, body))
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

/// Returns the start of a body as text.
pub(crate) fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(body).trim().chars().take(QUOTED_CHARS_MAX).collect()
}

/// Logs the first of a series of equal failures, and their end, at a limited rate.
#[derive(Debug, Default)]
pub(crate) struct FailureLog(Mutex<Failures>);

#[derive(Debug, Default)]
struct Failures {
    /// The cause, if the last attempt has failed.
    current: Option<String>,
    /// The last warning, until the end of the failures is logged.
    logged: Option<String>,
    interval_start: Option<Instant>,
    warnings_in_interval: u8,
}

impl FailureLog {
    /// Returns the cause if the last attempt has failed.
    pub(crate) fn current(&self) -> Option<String> {
        locked(&self.0).current.clone()
    }

    /// Notes the result of an attempt to do `what`, and returns its value.
    pub(crate) fn note<T>(&self, what: std::fmt::Arguments<'_>, result: Result<T, String>) -> Option<T> {
        locked(&self.0).current = result.as_ref().err().cloned();
        match &result {
            Err(error) => self.warn(&format!("cannot {what}: {error}")),
            Ok(_) if locked(&self.0).logged.take().is_some() => tracing::info!("able to {what} again"),
            Ok(_) => {}
        }
        result.ok()
    }

    /// Logs a warning, unless it repeats the last one or there were too many.
    pub(crate) fn warn(&self, warning: &str) {
        if locked(&self.0).admit(Instant::now(), warning) {
            tracing::warn!("{warning}");
        }
    }
}

impl Failures {
    fn admit(&mut self, now: Instant, warning: &str) -> bool {
        if self.interval_start.is_none_or(|start| now >= start + WARNING_INTERVAL) {
            self.interval_start = Some(now);
            self.warnings_in_interval = 0;
        }
        if self.logged.as_deref() == Some(warning) || self.warnings_in_interval == WARNINGS_MAX {
            return false;
        }
        self.warnings_in_interval += 1;
        self.logged = Some(warning.into());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_logged_once_and_changing_causes_three_times_a_minute() {
        let mut failures = Failures::default();
        let start = Instant::now();
        for (second, cause, is_logged) in [
            (0, "a", true),
            (1, "a", false),
            (2, "b", true),
            (3, "c", true),
            (4, "d", false),
            (60, "d", true),
            (200, "d", false),
        ] {
            assert_eq!(failures.admit(start + Duration::from_secs(second), cause), is_logged, "{cause} at {second} s");
        }
    }
}
