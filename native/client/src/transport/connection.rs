//! A persistent connection to one node, and single attempts of requests over it. Retries are up to the caller.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper::http::request::Builder;
use hyper::{HeaderMap, Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::pin::ClusterPin;
use super::tls::{self, Duplex, TlsClient};
use super::token::Token;
use crate::api::CLUSTER;

/// The timeout of a TCP connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The route for probes. It needs no token.
pub const PROBE: &str = "/health";
/// The slowest upload that completes, in bytes per second. Buffers and tunnels hide its progress from the sender.
pub const UPLOAD_RATE_MIN: u32 = 32 * 1_024;
/// The size from which a request body is given time for its upload.
const UPLOAD_BYTES_MIN: usize = 64 * 1_024;
/// The longest silence in a response that has already been arriving for a while.
const STALL_MAX: Duration = Duration::from_secs(30);

type Sender = SendRequest<Full<Bytes>>;

/// The credentials for a cluster.
#[derive(Clone, Debug, Default)]
pub struct Access {
    /// The access token, if the nodes require one.
    pub token: Option<Token>,
    /// The TLS settings; `None` for plain connections.
    pub tls: Option<TlsClient>,
    /// The cluster that a node must belong to before it is sent a request; `None` for any.
    pub pin: Option<ClusterPin>,
}

/// A connection to one node, opened lazily.
#[derive(Debug)]
pub struct Connection {
    endpoint: String,
    access: Access,
    sender: Option<Sender>,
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
    /// An endpoint belongs to another cluster; nothing was executed.
    #[error("{endpoint} belongs to another cluster than the one that this client has connected to (wrong_cluster)")]
    WrongCluster { endpoint: String },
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

    /// Sends one request, and reads the response. It times out once the node has been silent for `limit`.
    ///
    /// # Errors
    /// [`ConnectionError`]. The next request opens a new connection.
    pub async fn send(&mut self, request: Builder, body: Bytes, limit: Duration) -> Result<Response, ConnectionError> {
        // The sender is put back only on success, so it is not reused after a timeout, an error or a cancellation.
        let kept = self.sender.take();
        let (sender, response) = self.start(kept, request, body, limit).await?;
        let response = Response::collect(response, &self.endpoint, limit).await?;
        self.sender = Some(sender);
        Ok(response)
    }

    /// Connects, and verifies the node's cluster.
    ///
    /// # Errors
    /// [`ConnectionError`].
    pub async fn open(&mut self, limit: Duration) -> Result<(), ConnectionError> {
        let kept = self.sender.take();
        self.sender = Some(self.verified(kept, limit).await?);
        Ok(())
    }

    fn authorization(&self) -> Option<HeaderValue> {
        self.access.token.as_ref()?.header().try_into().ok()
    }

    /// Sends a request, over `kept` or a new connection, and returns once the head of the response has arrived.
    pub(super) async fn start(
        &self,
        kept: Option<Sender>,
        mut request: Builder,
        body: Bytes,
        limit: Duration,
    ) -> Result<(Sender, hyper::Response<Incoming>), ConnectionError> {
        if let Some(authorization) = self.authorization() {
            request = request.header(AUTHORIZATION, authorization);
        }
        let upload = upload_time(body.len());
        let mut sender = match within(limit, &self.endpoint, async { Ok(if_usable(kept).await) }).await? {
            // Before an upload, a probe detects a hanging node sooner than the longer timeout would.
            Some(sender) if upload.is_zero() => sender,
            kept => Box::pin(self.verified(kept, limit)).await?,
        };
        let exchange = self.exchange(&mut sender, request, body);
        let response = within(limit.saturating_add(upload), &self.endpoint, exchange).await?;
        Ok((sender, response))
    }

    /// Sends a request that names the pinned cluster.
    async fn exchange(
        &self,
        sender: &mut Sender,
        mut request: Builder,
        body: Bytes,
    ) -> Result<hyper::Response<Incoming>, ConnectionError> {
        let Self { endpoint, access, .. } = self;
        if let Some(id) = access.pin.as_ref().and_then(ClusterPin::id) {
            request = request.header(CLUSTER, id);
        }
        let request = request.header(HOST, endpoint).body(Full::new(body));
        let request = request.expect("targets are encoded, and headers are validated");
        let response = sender.send_request(request).await.map_err(broken(endpoint))?;
        if let Some(pin) = &access.pin {
            if response.status() == StatusCode::MISDIRECTED_REQUEST {
                return Err(self.foreign(pin, response.headers()));
            }
            pin.learn(endpoint, response.headers());
        }
        Ok(response)
    }

    /// Returns `kept` if it is still open, or else a new connection.
    async fn connected(&self, kept: Option<Sender>) -> Result<Sender, ConnectionError> {
        if let Some(sender) = if_usable(kept).await {
            return Ok(sender);
        }
        let stream = TokioIo::new(connect(&self.endpoint, self.access.tls.as_ref()).await?);
        let (mut sender, connection) = handshake(stream).await.map_err(broken(&self.endpoint))?;
        tokio::spawn(connection);
        sender.ready().await.map_err(broken(&self.endpoint))?;
        Ok(sender)
    }

    /// Returns a connection to a node of the pinned cluster. No error leaves the outcome of a request unknown.
    async fn verified(&self, kept: Option<Sender>, limit: Duration) -> Result<Sender, ConnectionError> {
        let Some(pin) = &self.access.pin else { return within(limit, &self.endpoint, self.connected(kept)).await };
        // A proxy may close the connection after each response.
        let verify = async { self.connected(Some(self.verify(pin, kept, limit).await?)).await };
        within(limit, &self.endpoint, verify).await.map_err(|error| match error {
            ConnectionError::Broken { source, .. } => self.unreachable(source.to_string()),
            ConnectionError::Timeout { .. } => self.unreachable(format!("it did not respond within {limit:.1?}")),
            error => error,
        })
    }

    /// Checks the node's cluster with a probe, which carries no token.
    async fn verify(&self, pin: &ClusterPin, kept: Option<Sender>, limit: Duration) -> Result<Sender, ConnectionError> {
        let mut sender = self.connected(kept).await?;
        let response = self.exchange(&mut sender, Request::get(PROBE), Bytes::new()).await?;
        let response = Response::collect(response, &self.endpoint, limit).await?;
        let is_accepted = match response.headers.get(CLUSTER) {
            Some(found) => Some(found) == pin.id().as_ref(),
            // An address that is merely advertised may lead anywhere, and must not be sent the token.
            None if !pin.is_endpoint(&self.endpoint) => false,
            // The node has no cluster yet, or a proxy has responded. Each request still names the pinned cluster.
            None => pin.id().is_none() || !response.status.is_server_error(),
        };
        if is_accepted { Ok(sender) } else { Err(self.foreign(pin, &response.headers)) }
    }

    /// Returns the error for a response from outside the pinned cluster.
    fn foreign(&self, pin: &ClusterPin, headers: &HeaderMap) -> ConnectionError {
        if pin.is_endpoint(&self.endpoint) && headers.contains_key(CLUSTER) {
            return ConnectionError::WrongCluster { endpoint: self.endpoint.clone() };
        }
        self.unreachable("it does not identify itself as a node of this cluster".into())
    }

    fn unreachable(&self, reason: String) -> ConnectionError {
        ConnectionError::Unreachable { endpoint: self.endpoint.clone(), source: io::Error::other(reason) }
    }
}

/// Drops a connection that the node has closed. Sending on it would cause an unknown outcome.
async fn if_usable(kept: Option<Sender>) -> Option<Sender> {
    let mut sender = kept?;
    sender.ready().await.is_ok().then_some(sender)
}

/// Returns the time that a request body adds to the timeout.
fn upload_time(bytes: usize) -> Duration {
    if bytes < UPLOAD_BYTES_MIN { Duration::ZERO } else { Duration::from_secs(bytes as u64) / UPLOAD_RATE_MIN }
}

impl Response {
    /// Reads a body for as long as it keeps arriving.
    pub(super) async fn collect(
        response: hyper::Response<Incoming>,
        endpoint: &str,
        limit: Duration,
    ) -> Result<Self, ConnectionError> {
        let (head, mut body) = response.into_parts();
        let mut chunks = Vec::new();
        // After a packet loss, TCP delivers nothing until the retransmission has passed the link's queue.
        let begun = Instant::now();
        let silence_max = || limit.max(begun.elapsed().saturating_mul(2).min(STALL_MAX));
        while let Some(frame) = within(silence_max(), endpoint, async { Ok(body.frame().await) }).await? {
            chunks.extend(frame.map_err(broken(endpoint))?.into_data().ok());
        }
        let body = if chunks.len() == 1 { chunks.swap_remove(0) } else { chunks.concat().into() };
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

async fn within<T>(
    limit: Duration,
    endpoint: &str,
    work: impl Future<Output = Result<T, ConnectionError>>,
) -> Result<T, ConnectionError> {
    timeout(limit, work).await.map_err(|_| ConnectionError::Timeout { endpoint: endpoint.into(), limit })?
}

pub(super) fn broken(endpoint: &str) -> impl FnOnce(hyper::Error) -> ConnectionError {
    move |source| ConnectionError::Broken { endpoint: endpoint.into(), source }
}
