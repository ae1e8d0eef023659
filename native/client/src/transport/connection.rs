//! A persistent connection to one node, and single attempts of requests over it. Retries are up to the caller.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST};
use hyper::http::request::Builder;
use hyper::{HeaderMap, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::tls::{self, Duplex, TlsClient};

/// The timeout of a TCP connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The credentials for a cluster.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// The access token, if the nodes require one.
    pub token: Option<String>,
    /// The TLS settings; `None` for plain connections.
    pub tls: Option<TlsClient>,
}

/// A connection to one node, opened lazily.
#[derive(Debug)]
pub struct Connection {
    endpoint: String,
    access: Access,
    sender: Option<SendRequest<Full<Bytes>>>,
}

/// A complete response.
#[derive(Debug, Default)]
pub struct Response {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

/// The reason why there is no response.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the fields are the endpoint and the cause")]
pub enum ConnectionError {
    /// No connection; nothing was sent.
    #[error("cannot connect to {endpoint}: {source}")]
    Unreachable { endpoint: String, source: io::Error },
    /// The TLS handshake failed; nothing was sent.
    #[error("the TLS handshake with {endpoint} failed: {source}")]
    Tls { endpoint: String, source: io::Error },
    /// The connection broke. The request may have been applied.
    #[error("the connection to {endpoint} broke before the response arrived: {source}")]
    Broken { endpoint: String, source: hyper::Error },
    /// No response in time. The request may have been applied.
    #[error("{endpoint} did not respond within {} s", limit.as_millis() as f64 / 1e3)]
    Timeout { endpoint: String, limit: Duration },
}

impl Connection {
    /// Creates a connection to `host:port`.
    #[must_use]
    pub fn new(endpoint: impl AsRef<str>, access: Access) -> Self {
        Self { endpoint: endpoint.as_ref().to_owned(), access, sender: None }
    }

    /// Returns the node's address.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns true if the connection is established, and not known to be closed.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.sender.as_ref().is_some_and(|sender| !sender.is_closed())
    }

    /// Sends one request, and waits at most `limit` for the whole response, including the time to connect.
    ///
    /// # Errors
    /// [`ConnectionError`]. The next request opens a new connection.
    pub async fn send(&mut self, request: Builder, body: Bytes, limit: Duration) -> Result<Response, ConnectionError> {
        // The sender is put back only on success, so it is not reused after a timeout, an error or a cancellation.
        let kept = self.sender.take();
        let exchange = async {
            let (sender, response) = self.start(kept, request, body).await?;
            Ok((sender, Response::collect(response, &self.endpoint).await?))
        };
        let (sender, response) = within(limit, &self.endpoint, exchange).await?;
        self.sender = Some(sender);
        Ok(response)
    }

    /// Sends a request, over `kept` or a new connection, and returns once the head of the response has arrived.
    pub(super) async fn start(
        &self,
        mut kept: Option<SendRequest<Full<Bytes>>>,
        request: Builder,
        body: Bytes,
    ) -> Result<(SendRequest<Full<Bytes>>, hyper::Response<Incoming>), ConnectionError> {
        let Self { endpoint, access, .. } = self;
        let mut request = request.header(HOST, endpoint);
        if let Some(token) = &access.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request = request.body(Full::new(body)).expect("targets are encoded, and headers are validated");
        // Nothing has been sent yet, so a connection that the node has closed must not cause an unknown outcome.
        if let Some(sender) = &mut kept
            && sender.ready().await.is_err()
        {
            kept = None;
        }
        let mut sender = match kept {
            Some(sender) => sender,
            None => {
                let stream = TokioIo::new(connect(endpoint, access.tls.as_ref()).await?);
                let (mut sender, connection) = handshake(stream).await.map_err(broken(endpoint))?;
                tokio::spawn(connection);
                sender.ready().await.map_err(broken(endpoint))?;
                sender
            }
        };
        let response = sender.send_request(request).await.map_err(broken(endpoint))?;
        Ok((sender, response))
    }
}

impl Response {
    pub(super) async fn collect(response: hyper::Response<Incoming>, endpoint: &str) -> Result<Self, ConnectionError> {
        let (head, body) = response.into_parts();
        let body = body.collect().await.map_err(broken(endpoint))?.to_bytes();
        Ok(Self { status: head.status, headers: head.headers, body })
    }

    /// Formats the status and the start of the body for an error message.
    #[must_use]
    pub fn summary(&self) -> String {
        summary(self.status.as_u16(), &self.body)
    }
}

/// Formats a status and the start of a response body for an error message.
#[must_use]
pub fn summary(status: u16, body: &[u8]) -> String {
    const SHOWN_MAX: usize = 200;
    let text: String = String::from_utf8_lossy(body).chars().take(SHOWN_MAX).collect();
    format!("{status} {text}")
}

/// Opens a stream to `host:port`, with TLS if that is configured.
///
/// # Errors
/// [`ConnectionError::Unreachable`] or [`ConnectionError::Tls`].
pub async fn connect(endpoint: &str, tls: Option<&TlsClient>) -> Result<Box<dyn Duplex>, ConnectionError> {
    let open = async {
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(endpoint)).await??;
        stream.set_nodelay(true).map(|()| stream)
    };
    let stream = open.await.map_err(|source| ConnectionError::Unreachable { endpoint: endpoint.into(), source })?;
    let secure = async { timeout(HANDSHAKE_TIMEOUT, tls::over(tls, stream, endpoint)).await? };
    secure.await.map_err(|source| ConnectionError::Tls { endpoint: endpoint.into(), source })
}

pub(super) async fn within<T>(
    limit: Duration,
    endpoint: &str,
    work: impl Future<Output = Result<T, ConnectionError>>,
) -> Result<T, ConnectionError> {
    timeout(limit, work).await.map_err(|_| ConnectionError::Timeout { endpoint: endpoint.into(), limit })?
}

pub(super) fn broken(endpoint: &str) -> impl FnOnce(hyper::Error) -> ConnectionError {
    move |source| ConnectionError::Broken { endpoint: endpoint.into(), source }
}
