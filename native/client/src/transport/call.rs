//! `Call`, one request over a connection of its own, with a response that may be a stream; and health probes.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use tokio::time::sleep;

use super::connection::{Access, Connection, ConnectionError, PROBE, Response, broken};
use super::pin::ClusterPin;
use super::tls::TlsClient;

/// The timeout of a GET request.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of other requests: longer than any timeout of the server.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(70);
/// The pause between probes of a node whose stream is idle.
const PROBE_INTERVAL: Duration = Duration::from_millis(700);
/// The time after which a node that ignores a probe counts as hanging.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request to be sent.
#[derive(Clone, Debug)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// The path and query, encoded.
    pub target: String,
    /// The headers, which must be valid.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Bytes,
    /// The cluster that it is for; `None` for any.
    pub pin: Option<ClusterPin>,
}

impl Call {
    /// Creates a GET request.
    pub fn get(target: impl Into<String>) -> Self {
        Self { method: Method::GET, target: target.into(), headers: Vec::new(), body: Bytes::new(), pin: None }
    }

    /// Sends the request and reads the whole response.
    pub async fn send(self, endpoint: impl AsRef<str>, tls: Option<&TlsClient>) -> Result<Response, ConnectionError> {
        let limit = if self.method == Method::GET { READ_TIMEOUT } else { CHANGE_TIMEOUT };
        connection(endpoint.as_ref(), tls, self.pin.clone()).send(self.head(), self.body, limit).await
    }

    /// Sends the request, and returns once the head of the response has arrived.
    pub async fn stream(self, endpoint: impl AsRef<str>, tls: Option<&TlsClient>) -> Result<Streamed, ConnectionError> {
        let endpoint = endpoint.as_ref();
        let connection = connection(endpoint, tls, self.pin.clone());
        let (_, response) = connection.start(None, self.head(), self.body, READ_TIMEOUT).await?;
        Ok(Streamed { status: response.status(), endpoint: endpoint.into(), response })
    }

    fn head(&self) -> Builder {
        let request = Request::builder().method(&self.method).uri(&self.target);
        self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value))
    }
}

fn connection(endpoint: &str, tls: Option<&TlsClient>, pin: Option<ClusterPin>) -> Connection {
    Connection::new(endpoint, Access { token: None, tls: tls.cloned(), pin })
}

/// A response whose body is read incrementally.
#[derive(Debug)]
pub struct Streamed {
    /// The status.
    pub status: StatusCode,
    /// The node's address.
    pub endpoint: String,
    response: hyper::Response<Incoming>,
}

impl Streamed {
    /// Returns the next chunk, or `None` at the end.
    ///
    /// # Errors
    /// [`ConnectionError::Broken`].
    pub async fn next(&mut self) -> Result<Option<Bytes>, ConnectionError> {
        while let Some(frame) = self.response.frame().await {
            if let Ok(bytes) = frame.map_err(broken(&self.endpoint))?.into_data() {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }

    /// As [`Self::next`], and probes the node meanwhile.
    ///
    /// # Errors
    /// Also [`ConnectionError::Timeout`], if the node hangs.
    pub async fn next_probing(&mut self, tls: Option<&TlsClient>) -> Result<Option<Bytes>, ConnectionError> {
        let endpoint = self.endpoint.clone();
        tokio::select! {
            biased;
            next = self.next() => next,
            () = until_hanging(&endpoint, tls) => Err(ConnectionError::Timeout { endpoint, limit: PROBE_TIMEOUT }),
        }
    }

    /// Reads the rest of the body.
    ///
    /// # Errors
    /// [`ConnectionError::Broken`].
    pub async fn into_response(self) -> Result<Response, ConnectionError> {
        Response::collect(self.response, &self.endpoint, READ_TIMEOUT).await
    }
}

/// Returns true if a probe times out. A refused connection does not count as a hang.
pub async fn is_hanging(endpoint: impl AsRef<str>, tls: Option<&TlsClient>) -> bool {
    probe_times_out(&mut connection(endpoint.as_ref(), tls, None)).await
}

/// Probes a node over one connection, and returns once a probe times out.
pub async fn until_hanging(endpoint: impl AsRef<str>, tls: Option<&TlsClient>) {
    let mut connection = connection(endpoint.as_ref(), tls, None);
    loop {
        sleep(PROBE_INTERVAL).await;
        if probe_times_out(&mut connection).await {
            return;
        }
    }
}

async fn probe_times_out(connection: &mut Connection) -> bool {
    let probe = connection.send(Request::builder().uri(PROBE), Bytes::new(), PROBE_TIMEOUT);
    matches!(probe.await, Err(ConnectionError::Timeout { .. }))
}
