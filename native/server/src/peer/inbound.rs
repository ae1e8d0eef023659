//! Inbound peer connections: the handshake and the receive loop. A malformed message closes the connection; no input
//! from a peer can terminate the process.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use subtle::ConstantTimeEq as _;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::ack::{Counted, Progress};
use super::compression::History;
use super::frame::{self, FrameError};
use super::handshake::{self, Acking, HELLO_BYTES_MAX, HandshakeError, Hello, Lane, Offer, Verdict};
use super::secret::{Key, Proof, Side};
use super::{Receive, Shared, Warning, credentials};

/// The timeout for each handshake frame.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout between messages on a connection without keepalives. The sender closes an idle one long before.
const QUIET_TIMEOUT: Duration = Duration::from_secs(300);
/// The size of the read buffer, until the messages of one read fill half of it.
const SMALL_BUFFER_BYTES: usize = 2 * 1_024;
/// Its size from then on, on a bulk lane.
const LARGE_BUFFER_BYTES: usize = 64 * 1_024;

/// Reads the next messages. Returns none if the connection is closed or abandoned.
async fn read_messages(
    stream: &mut BufReader<impl AsyncRead + Unpin>,
    lane: Lane,
    offer: Offer,
) -> Result<Vec<Bytes>, FrameError> {
    if !offer.has_keepalives(lane) {
        let Ok(filled) = timeout(QUIET_TIMEOUT, stream.fill_buf()).await else { return Ok(Vec::new()) };
        filled?;
    }
    frame::read_together(stream, lane.frame_bytes_max()).await
}

async fn read_handshake(stream: &mut (impl AsyncRead + Unpin)) -> Result<Bytes, CloseReason> {
    let frame = timeout(HELLO_TIMEOUT, frame::read(stream, HELLO_BYTES_MAX)).await;
    frame.map_err(|_| CloseReason::NoHello)??.ok_or(CloseReason::NoHello)
}

async fn write_handshake(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> Result<(), CloseReason> {
    let sent = async {
        frame::write(stream, frame).await?;
        stream.flush().await
    };
    Ok(timeout(HELLO_TIMEOUT, sent).await.map_err(|_| CloseReason::NoHello)?.map_err(FrameError::from)?)
}

/// Returns the accepter's proof for the first key that the opener has proven.
fn counterproof(keys: &[Key], proofs: &[Proof], hello: &[u8], challenge: &[u8]) -> Option<Proof> {
    let is_proven = |key: &&Key| {
        let expected = key.proof(Side::Opener, hello, challenge);
        proofs.iter().any(|proof| proof.ct_eq(&expected).into())
    };
    keys.iter().find(is_proven).map(|key| key.proof(Side::Accepter, hello, challenge))
}

/// A handle that closes a connection if one of its messages turns out to be malformed when another thread decodes it.
#[derive(Clone, Debug)]
pub(crate) struct Objection(mpsc::Sender<String>);

impl Objection {
    /// Closes the connection, and counts the message as malformed.
    pub(crate) fn raise(&self, reason: &impl ToString) {
        // Fails only if the connection is already closed or closing.
        let _ = self.0.try_send(reason.to_string());
    }
}

/// The reason why this side closed a connection.
#[derive(Debug, thiserror::Error)]
enum CloseReason {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("no handshake within {} s", HELLO_TIMEOUT.as_secs())]
    NoHello,
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    #[error("{0}")]
    Refused(String),
    #[error("malformed message: {0}")]
    Malformed(String),
}

impl<R: Receive> Shared<R> {
    /// Serves a connection until either side closes it.
    pub(super) async fn serve(self: Arc<Self>, mut stream: impl AsyncRead + AsyncWrite + Unpin, offer: Offer) {
        let hello = match self.greet(&mut stream, offer).await {
            Ok(hello) => hello,
            Err(reason) => {
                tracing::debug!("inbound peer handshake failed: {reason}");
                return;
            }
        };
        self.wake_links(&hello.address);
        let ((from, to), progress) = (tokio::io::split(stream), Arc::<Progress>::default());
        let acknowledging = async {
            if offer.acking != Acking::Never {
                // After a failed write there may still be messages to read.
                let _ = progress.acknowledge(to, offer.acking).await;
            }
            pending().await
        };
        // Acknowledgements come first: a busy reader would use up the task's budget in every poll.
        let ended = tokio::select! {
            biased;
            ended = acknowledging => ended,
            () = self.hold_name(&hello, offer) => Ok(()),
            ended = self.listen(Counted(from, progress.clone()), &hello, offer, &progress) => ended,
        };
        if matches!(ended, Err(CloseReason::Frame(FrameError::Silence))) {
            self.callers.note_silence(&hello);
        }
        match ended {
            Ok(()) => {}
            Err(CloseReason::Malformed(reason)) => {
                self.counters.malformed.fetch_add(1, Ordering::Relaxed);
                self.warn_once(&hello.node, Warning::Malformed, &reason);
            }
            Err(reason) => tracing::debug!("connection from {} closed: {reason}", hello.node),
        }
    }

    /// Registers a connection whenever its peer is not foreign. That changes if this node enters another cluster.
    async fn hold_name(&self, hello: &Hello, offer: Offer) {
        let mut cluster = self.cluster.subscribe();
        let enter = || (!self.is_foreign(offer)).then(|| self.callers.enter(hello));
        let mut registration = enter();
        while cluster.changed().await.is_ok() {
            drop(std::mem::replace(&mut registration, enter()));
            self.report_version(&hello.node, &hello.address, offer).await;
        }
    }

    /// Runs the handshake.
    async fn greet(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        offer: Offer,
    ) -> Result<Hello, CloseReason> {
        let first = read_handshake(stream).await?;
        let decoded = handshake::decode::<Hello>(&first);
        let admission = match &decoded {
            Ok(hello) => match self.too_old(offer.max_cluster_version) {
                Some(reason) => Err(reason),
                None => self.admit(stream, hello, &first, offer).await?,
            },
            Err(error) => Err(error.to_string()),
        };
        let node = self.identity.node.clone();
        let verdict = match admission.clone() {
            Ok(proof) => Verdict::Welcome { node, proof },
            Err(reason) => Verdict::Refused { node, reason },
        };
        write_handshake(stream, &handshake::encode(&verdict)).await?;
        match admission {
            Ok(_) => Ok(decoded?),
            Err(reason) => Err(CloseReason::Refused(reason)),
        }
    }

    /// Authenticates the peer, by the cluster secret if there is one. Returns this node's own proof, or the reason for
    /// rejecting the peer.
    async fn admit(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        hello: &Hello,
        first: &[u8],
        offer: Offer,
    ) -> Result<Result<Option<Proof>, String>, CloseReason> {
        if let Some(reason) = self.refusal(hello, offer) {
            return Ok(Err(reason));
        }
        let own = &self.identity.node;
        let admission = match &self.identity.secret {
            None if !hello.has_secret => {
                let proof = if offer.authenticates { self.authenticate(stream, first).await? } else { None };
                let is_admitted = proof.is_some() || self.admits_unauthenticated(hello, offer.max_cluster_version);
                if is_admitted { Ok(proof) } else { Err(credentials::rejection(own, &hello.node)) }
            }
            None => Err(format!(
                "{} has a cluster secret, but {own} has none: start both with the same --peer-secret-file",
                hello.node
            )),
            Some(_) if !hello.has_secret => Err(format!(
                "{own} requires the cluster secret, but {} has none: start both with the same --peer-secret-file",
                hello.node
            )),
            Some(secret) => {
                self.challenge(stream, &secret.known_at(offer.max_cluster_version), first).await?.map(Some).ok_or_else(
                    || {
                        format!(
                            "{own} and {} have different secrets: start both with the same --peer-secret-file",
                            hello.node
                        )
                    },
                )
            }
        };
        if let Err(reason) = &admission {
            self.warn_once(&hello.node, Warning::Unauthenticated, reason);
        }
        Ok(admission)
    }

    /// Challenges the peer, and returns this node's proof if the peer's is valid.
    async fn challenge(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        secrets: &[Key],
        first: &[u8],
    ) -> Result<Option<Proof>, CloseReason> {
        let challenge = self.send_challenge(stream).await?;
        let proof: Proof = handshake::decode(&read_handshake(stream).await?)?;
        Ok(counterproof(secrets, &[proof], first, &challenge))
    }

    /// Returns this node's proof if the peer proves a credential that both have.
    async fn authenticate(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        first: &[u8],
    ) -> Result<Option<Proof>, CloseReason> {
        let challenge = self.send_challenge(stream).await?;
        let proofs: Vec<Proof> = handshake::decode(&read_handshake(stream).await?)?;
        Ok(counterproof(&self.credentials.keys(), &proofs, first, &challenge))
    }

    async fn send_challenge(&self, stream: &mut (impl AsyncWrite + Unpin)) -> Result<Vec<u8>, CloseReason> {
        let nonce = handshake::nonce().map_err(FrameError::from)?;
        let challenge = handshake::encode(&Verdict::Challenge { node: self.identity.node.clone(), nonce });
        write_handshake(stream, &challenge).await?;
        Ok(challenge)
    }

    /// Returns the reason for rejecting the peer's identity, if any. The core parses the start of these texts.
    fn refusal(&self, hello: &Hello, offer: Offer) -> Option<String> {
        let own = &self.identity;
        if hello.cluster != own.cluster {
            return Some(format!(
                "it belongs to cluster {}, but {} to cluster {}: give both the same --cluster",
                own.cluster, hello.node, hello.cluster
            ));
        }
        // Names are unique only within a cluster, and polls and join requests must pass between clusters.
        if self.is_foreign(offer) {
            return None;
        }
        // If a node reaches itself through another address, the core detects that.
        let is_duplicate = hello.node == own.node && hello.instance != own.instance;
        let holder = if is_duplicate { Some(own.address.clone()) } else { self.callers.duplicate(hello) };
        holder.map(|holder| {
            format!(
                "the name {} is taken by the node at {holder}: give the one at {} another --node-id",
                hello.node, hello.address
            )
        })
    }

    async fn listen(
        &self,
        stream: impl AsyncRead + Unpin,
        hello: &Hello,
        offer: Offer,
        progress: &Progress,
    ) -> Result<(), CloseReason> {
        self.report_version(&hello.node, &hello.address, offer).await;
        let (mut stream, mut is_small) = (BufReader::with_capacity(SMALL_BUFFER_BYTES, stream), true);
        let (objection, mut objected) = mpsc::channel(1);
        let (objection, mut history) = (Objection(objection), History::default());
        loop {
            let frames = tokio::select! {
                biased;
                Some(reason) = objected.recv() => return Err(CloseReason::Malformed(reason)),
                frames = read_messages(&mut stream, hello.lane, offer) => frames?,
            };
            if frames.is_empty() {
                return Ok(());
            }
            if let Some(reason) = self.too_old(offer.max_cluster_version) {
                return Err(CloseReason::Refused(reason));
            }
            if hello.lane == Lane::View && self.is_foreign(offer) {
                // Unlike the core's messages, these carry no cluster ID.
                continue;
            }
            let is_busy = || frames.iter().map(Bytes::len).sum::<usize>() >= SMALL_BUFFER_BYTES / 2;
            if is_small && hello.lane.is_bulk() && stream.buffer().is_empty() && is_busy() {
                (stream, is_small) = (BufReader::with_capacity(LARGE_BUFFER_BYTES, stream.into_inner()), false);
            }
            let frames = match hello.lane {
                Lane::Data => history.unpack(frames).map_err(|reason| CloseReason::Malformed(reason.into()))?,
                _ => frames,
            };
            self.counters.received.fetch_add(frames.len().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
            let receiving = self.receiver.receive(&hello.node, hello.lane, frames, &objection);
            progress.blocked_by(receiving).await.map_err(CloseReason::Malformed)?;
        }
    }
}
