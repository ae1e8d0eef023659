//! Opens a connection to a peer: TCP, TLS, the HTTP upgrade and the handshake.

use std::error::Error as _;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::header::HOST;
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use quorate_core::id::{Address, ClusterId, NodeId};
use rustls::AlertDescription;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};

use super::credentials::Proven;
use super::frame::{self, FrameError};
use super::greeting::DIFFERENT_SECRETS;
use super::handshake::{self, HELLO_BYTES_MAX, HandshakeError, Hello, Lane, Offer, Verdict};
use super::last_dial::{DialOutcome, LastDial};
use super::secret::{Key, Proof, Side};
use super::socket::{Reset, Socket};
use super::{Receive, Shared, Warning, credentials};
use crate::security::tls;

/// The timeout for establishing a TCP connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval between concurrent TCP connection attempts. The kernel retransmits a SYN only after a second or more.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(300);
/// The first timeout of a handshake. It doubles each time it expires: a paused or overloaded peer needs time, not more
/// connections.
const HANDSHAKE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// The longest timeout of a handshake.
const HANDSHAKE_TIMEOUT_MAX: Duration = Duration::from_secs(8);

/// An error while connecting to a peer.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error("cannot connect: {0}")]
    Io(#[from] io::Error),
    #[error("the TLS handshake failed: {0}")]
    Tls(io::Error),
    #[error("the peer rejects this node's certificate ({0:?}): check --tls-cert here, and --tls-ca there")]
    CertificateRejected(AlertDescription),
    #[error("no TCP connection within {} s", CONNECT_TIMEOUT.as_secs())]
    Unreachable,
    #[error("the peer accepts connections, but does not complete the handshake")]
    Unresponsive,
    #[error("the peer is not a quorate node: {0}")]
    NotHttp(hyper::Error),
    #[error("the peer is not a quorate node: status {0} instead of an upgrade")]
    NotUpgraded(StatusCode),
    #[error("{0}")]
    Handshake(#[from] HandshakeError),
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("this node's --peer-secret-file holds no secret")]
    NoSecret,
    #[error("{node} rejected this node: {reason}")]
    Refused { node: NodeId, reason: String },
    #[error("{node} is incompatible: {reason}")]
    TooOld { node: NodeId, reason: String },
}

impl From<hyper::Error> for ConnectError {
    /// In TLS 1.3 a client learns only from its first read that its certificate was rejected.
    fn from(error: hyper::Error) -> Self {
        let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref());
        match cause {
            Some(rustls::Error::AlertReceived(alert)) => Self::CertificateRejected(*alert),
            _ => Self::NotHttp(error),
        }
    }
}

/// An open connection, and the peer at its other end.
pub(super) struct Open {
    pub(super) peer: NodeId,
    pub(super) offer: Offer,
    pub(super) proven: Proven,
    /// The cluster ID that this node has presented.
    pub(super) presented: Option<ClusterId>,
    /// An upper bound of the round trip.
    pub(super) round_trip: Duration,
    pub(super) stream: TokioIo<Upgraded>,
    pub(super) reset: Reset,
}

/// Opens the connections of one link.
pub(super) struct Dialer<R> {
    shared: Arc<Shared<R>>,
    pub(super) address: Address,
    pub(super) lane: Lane,
    pub(super) last: LastDial,
    handshake_timeout: Duration,
}

impl<R: Receive> Dialer<R> {
    pub(super) fn new(shared: Arc<Shared<R>>, address: Address, lane: Lane) -> Self {
        Self { shared, address, lane, last: LastDial::default(), handshake_timeout: HANDSHAKE_TIMEOUT_MIN }
    }

    pub(super) async fn connect(&mut self) -> Result<Open, ConnectError> {
        let result = self.connect_by_any_secret().await;
        self.handshake_timeout = match result {
            Err(ConnectError::Unresponsive) => (self.handshake_timeout * 2).min(HANDSHAKE_TIMEOUT_MAX),
            _ => HANDSHAKE_TIMEOUT_MIN,
        };
        self.record(&result);
        result
    }

    /// Records an attempt, and logs its error unless that repeats the previous one.
    fn record(&self, result: &Result<Open, ConnectError>) {
        let is_new = self.last.record(match result {
            Ok(open) => DialOutcome::Connected(open.peer.clone()),
            Err(ConnectError::Refused { .. }) => DialOutcome::Rejected,
            Err(error) => DialOutcome::Failed(error.to_string()),
        });
        match result {
            // The address belongs to another service, or a node is misconfigured. The other lanes would repeat it.
            Err(
                error @ (ConnectError::Tls(_) | ConnectError::CertificateRejected(_) | ConnectError::NotUpgraded(_)),
            ) if is_new && self.lane == Lane::Membership => {
                tracing::warn!("{}: {error}", self.address);
            }
            Err(error) if is_new => tracing::debug!("{} ({:?}): {error}", self.address, self.lane),
            _ => {}
        }
    }

    /// Tries the secrets in turn: during a rotation, the peer may have only some of them.
    async fn connect_by_any_secret(&self) -> Result<Open, ConnectError> {
        let mut secrets = self.shared.secret_keys().into_iter();
        let first = secrets.next();
        if first.is_none() && self.shared.credentials.secret.is_some() {
            return Err(ConnectError::NoSecret);
        }
        let mut result = self.connect_by(first).await;
        while let Err(ConnectError::Refused { reason, .. }) = &result
            && reason.contains(DIFFERENT_SECRETS)
            && let Some(secret) = secrets.next()
        {
            result = self.connect_by(Some(secret)).await;
        }
        result
    }

    async fn connect_by(&self, secret: Option<Key>) -> Result<Open, ConnectError> {
        let connecting = async {
            let addresses: Vec<SocketAddr> = lookup_host(self.address.as_str()).await?.collect();
            first_of_attempts(|| TcpStream::connect(&addresses[..])).await
        };
        let stream = timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| ConnectError::Unreachable)??;
        let handshake = self.handshake(Socket::new(stream)?, secret);
        timeout(self.handshake_timeout, handshake).await.unwrap_or(Err(ConnectError::Unresponsive))
    }

    async fn handshake(&self, socket: Socket, secret: Option<Key>) -> Result<Open, ConnectError> {
        let authorities = self.shared.credentials.revocations.authorities();
        let (reset, presented, began) = (socket.reset(), *self.shared.cluster.borrow(), Instant::now());
        let response = self.request_upgrade(socket, presented).await?;
        let upgraded = Instant::now();
        let offer = Offer::of(response.headers(), self.shared.requires_tokens());
        let max_cluster_version = offer.max_cluster_version;
        let mut stream = TokioIo::new(hyper::upgrade::on(response).await?);
        let hello = handshake::encode(&Hello {
            cluster: self.shared.identity.cluster.clone(),
            node: self.shared.identity.node.clone(),
            instance: self.shared.identity.instance,
            address: self.shared.identity.address.clone(),
            lane: self.lane.announced(),
            nonce: handshake::nonce()?,
            has_secret: secret.is_some(),
        });
        let first = exchange(&mut stream, &hello).await?;
        let (peer, token) = match (&secret, self.shared.exchanges_tokens(offer)) {
            (None, false) => (welcome(&first)?.0, None),
            (None, true) => self.prove_token(&mut stream, &hello, &first).await?,
            (Some(secret), false) => (prove_secret(&mut stream, &hello, &first, secret).await?, None),
            (Some(secret), true) => {
                prove_secret(&mut stream, &hello, &first, secret).await?;
                let second = read(&mut stream).await?;
                self.prove_token(&mut stream, &hello, &second).await?
            }
        };
        if let Some(reason) = self.shared.too_old(max_cluster_version) {
            self.shared.warn_once(&peer, Warning::TooOld, &reason);
            return Err(ConnectError::TooOld { node: peer, reason });
        }
        if token.is_none() && !self.shared.dials_without_token(&peer, max_cluster_version) {
            let reason = credentials::rejection(&self.shared.identity.node, &peer);
            return Err(ConnectError::Refused { node: peer, reason });
        }
        let round_trip = upgraded.elapsed().min(upgraded - began);
        self.shared.report_version(&peer, offer).await;
        Ok(Open { peer, offer, proven: Proven { authorities, secret, token }, presented, round_trip, stream, reset })
    }

    async fn request_upgrade(
        &self,
        socket: Socket,
        cluster: Option<ClusterId>,
    ) -> Result<Response<hyper::body::Incoming>, ConnectError> {
        let stream = tls::over(self.shared.credentials.tls.as_ref(), socket, self.address.as_str()).await;
        let stream = stream.map_err(ConnectError::Tls)?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection.with_upgrades());
        let request = Request::get(handshake::PATH).header(HOST, self.address.as_str()).body(Body::empty());
        let mut request = request.expect("an address of visible ASCII makes a header");
        request.headers_mut().extend(self.shared.offer(cluster));
        let response = sender.send_request(request).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(ConnectError::NotUpgraded(response.status()));
        }
        Ok(response)
    }

    /// Responds to a challenge with a proof of each key. Returns the peer, and the key that it has proven in turn.
    async fn prove_token(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        hello: &[u8],
        challenge: &[u8],
    ) -> Result<(NodeId, Option<Key>), ConnectError> {
        let Verdict::Challenge { node, .. } = handshake::decode(challenge)? else {
            return Ok((welcome(challenge)?.0, None));
        };
        let keys = self.shared.token_keys(&node);
        let proofs: Vec<Proof> = keys.iter().map(|key| key.proof(Side::Opener, hello, challenge)).collect();
        let (_, proof) = welcome(&exchange(stream, &handshake::encode(&proofs)).await?)?;
        let is_proven = |key: &Key| proof.is_some_and(|proof| key.is_proof(&proof, Side::Accepter, hello, challenge));
        Ok((node, keys.into_iter().find(is_proven)))
    }
}

/// Responds to a challenge with a proof of the secret, which the peer must prove in turn. Returns the peer.
async fn prove_secret(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    hello: &[u8],
    challenge: &[u8],
    secret: &Key,
) -> Result<NodeId, ConnectError> {
    let (node, proof) = match handshake::decode(challenge)? {
        Verdict::Challenge { .. } => {
            welcome(&exchange(stream, &handshake::encode(&secret.proof(Side::Opener, hello, challenge))).await?)?
        }
        Verdict::Welcome { .. } | Verdict::Refused { .. } => (welcome(challenge)?.0, None),
    };
    if proof.is_some_and(|proof| secret.is_proof(&proof, Side::Accepter, hello, challenge)) {
        return Ok(node);
    }
    let reason = "it did not authenticate with the cluster secret: start both with the same --peer-secret-file";
    Err(ConnectError::Refused { node, reason: reason.into() })
}

/// Decodes a verdict that must accept the connection. Returns the peer and its proof.
fn welcome(frame: &[u8]) -> Result<(NodeId, Option<Proof>), ConnectError> {
    match handshake::decode(frame)? {
        Verdict::Welcome { node, proof } => Ok((node, proof)),
        Verdict::Refused { node, reason } => Err(ConnectError::Refused { node, reason }),
        Verdict::Challenge { .. } => Err(HandshakeError::Malformed.into()),
    }
}

/// Starts an attempt every [`ATTEMPT_INTERVAL`], and returns the outcome of the first to finish. Earlier attempts keep
/// running, so a long round trip still succeeds.
async fn first_of_attempts<F: Future>(attempt: impl Fn() -> F) -> F::Output {
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.push(attempt());
        tokio::select! {
            biased;
            Some(outcome) = attempts.next() => return outcome,
            () = sleep(ATTEMPT_INTERVAL) => {}
        }
    }
}

/// Sends one frame of the handshake, and reads the response.
async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &[u8]) -> Result<Bytes, ConnectError> {
    frame::write(stream, request).await?;
    stream.flush().await?;
    read(stream).await
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, ConnectError> {
    Ok(frame::read(stream, HELLO_BYTES_MAX).await?.ok_or(HandshakeError::Malformed)?)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    /// Uses a virtual clock. An attempt that starts during the partition never completes.
    #[tokio::test(start_paused = true)]
    async fn a_connection_is_established_soon_after_a_partition_heals() {
        for (partition_ms, round_trip_ms) in [(0, 1), (0, 1_500), (1, 1), (1_050, 1), (1_050, 300)] {
            let healed = Instant::now() + Duration::from_millis(partition_ms);
            let round_trip = Duration::from_millis(round_trip_ms);
            let attempt =
                || async move { if Instant::now() < healed { pending().await } else { sleep(round_trip).await } };
            first_of_attempts(attempt).await;
            assert!(healed.elapsed() <= ATTEMPT_INTERVAL + round_trip, "{partition_ms} ms, {round_trip:?}");
        }
    }
}
