//! An outbound link. It connects on demand, sends in order, and reconnects when its connection breaks or stalls.
//! Messages that cannot be sent soon are dropped and counted: the protocol tolerates loss, and stale messages do harm.

use std::io;
use std::sync::Arc;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::id::{Address, ClusterId, NodeId};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep_until, timeout};

use super::ack::{Acks, Flight, Windowed};
use super::dial::{CONNECT_TIMEOUT, ConnectError, Dialer, Open};
use super::frame::{KEEPALIVE_INTERVAL, Writer};
use super::handshake::{Lane, Offer};
use super::last_dial::LastDial;
use super::{Receive, Shared, locked};

/// The maximum number of parcels queued for one connection. Further ones are dropped.
const QUEUE_PARCELS_MAX: usize = 2_048;
/// The queue size in bytes at which further parcels are dropped.
const QUEUE_BYTES_MAX: usize = 64 * 1_024 * 1_024;
/// A parcel that has waited this long for a connection is dropped. So a link dials only while it is in use.
const PARCEL_AGE_MAX: Duration = CONNECT_TIMEOUT;
/// The backoff after the first failure. It doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The maximum backoff.
const BACKOFF_MAX: Duration = Duration::from_millis(400);
/// The idle timeout of a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The time for which a closing connection waits for the peer to read the rest.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The polling interval while waiting for the queue to drain at shutdown.
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns the time until a keepalive. The connections share a few instants, so that a large idle cluster wakes rarely.
fn until_keepalive() -> Duration {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let past = ORIGIN.elapsed().as_nanos() % (KEEPALIVE_INTERVAL / 3).as_nanos();
    KEEPALIVE_INTERVAL.saturating_sub(Duration::from_nanos_u128(past))
}

/// A batch of messages for one peer. `to` is `None` if the sender knows only the address.
pub(super) struct Parcel {
    pub(super) to: Option<NodeId>,
    pub(super) frames: Vec<Bytes>,
}

impl Parcel {
    fn bytes(&self) -> usize {
        self.frames.iter().map(Bytes::len).sum()
    }
}

/// A parcel in the queue of a link.
struct Queued {
    parcel: Parcel,
    since: Instant,
    _charge: Charge,
}

/// A guard that counts bytes as queued until it is dropped.
struct Charge {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::AcqRel);
    }
}

/// The sending end of a link.
#[derive(Clone)]
pub(super) struct Link {
    queue: mpsc::Sender<Queued>,
    waiting_bytes: Arc<AtomicUsize>,
    /// Cuts a backoff short when the peer is known to be alive.
    woken: Arc<Notify>,
    pub(super) last_dial: LastDial,
}

/// The reason why a parcel was not queued.
pub(super) enum Unsent {
    /// The queue is full. Holds the number of dropped messages.
    Full(usize),
    /// The link has ended, and the parcel needs a new one.
    Ended(Parcel),
}

impl Link {
    /// Starts a link to an address. It ends by itself when idle.
    pub(super) fn start<R: Receive>(shared: Arc<Shared<R>>, address: Address, lane: Lane) -> Self {
        let (queue, waiting) = mpsc::channel(QUEUE_PARCELS_MAX);
        let dialer = Dialer::new(shared.clone(), address, lane);
        let link = Self { queue, waiting_bytes: Arc::default(), woken: Arc::default(), last_dial: dialer.last.clone() };
        let task = Task { queue: Queue { shared, waiting, lane }, dialer, woken: link.woken.clone() };
        tokio::spawn(task.run_to_the_end());
        link
    }

    /// Queues a parcel, unless the queue is full.
    pub(super) fn send(&self, parcel: Parcel) -> Result<(), Unsent> {
        let (bytes, messages) = (parcel.bytes(), parcel.frames.len());
        let before = self.waiting_bytes.fetch_add(bytes, Ordering::AcqRel);
        let charge = Charge { bytes, total: self.waiting_bytes.clone() };
        if before >= QUEUE_BYTES_MAX {
            return Err(Unsent::Full(messages));
        }
        self.queue.try_send(Queued { parcel, since: Instant::now(), _charge: charge }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Unsent::Full(messages),
            mpsc::error::TrySendError::Closed(queued) => Unsent::Ended(queued.parcel),
        })
    }

    /// Waits until the queue has drained.
    pub(super) async fn flushed(&self) {
        while self.waiting_bytes.load(Ordering::Acquire) > 0 {
            tokio::time::sleep(FLUSH_POLL_INTERVAL).await;
        }
    }

    /// Returns true if the link accepts no more parcels.
    pub(super) fn has_ended(&self) -> bool {
        self.queue.is_closed()
    }

    /// Ends the current backoff, if any.
    pub(super) fn wake(&self) {
        self.woken.notify_waiters();
    }
}

/// The reason why a connection is no longer used.
enum Ended {
    /// It broke, or it stalled and the peer is unreachable.
    Broken,
    /// It stalled, and this new one works.
    Replaced(Box<Open>),
    /// This node has entered another cluster since the handshake, or a credential was revoked.
    Outdated,
    /// The link is idle.
    Unused,
}

struct Task<R> {
    queue: Queue<R>,
    dialer: Dialer<R>,
    woken: Arc<Notify>,
}

impl<R: Receive> Task<R> {
    async fn run_to_the_end(mut self) {
        self.run().await;
        self.queue.waiting.close();
        self.queue.shared.forget_ended(&self.dialer.address, self.dialer.lane);
        while let Some(queued) = self.queue.waiting.recv().await {
            self.queue.discard(&queued);
        }
    }

    async fn run(&mut self) {
        let mut backoff = BACKOFF_MIN;
        loop {
            let Ok(Some(first)) = timeout(IDLE_TIMEOUT, self.queue.waiting.recv()).await else { return };
            let Some(first) = self.queue.skip_stale(Some(first)) else { continue };
            match Box::pin(self.dialer.connect()).await {
                Ok(open) => {
                    let opened = Instant::now();
                    match self.send_over(open, first).await {
                        Ended::Unused => return,
                        Ended::Outdated => continue,
                        Ended::Broken | Ended::Replaced(_) => {}
                    }
                    if opened.elapsed() > BACKOFF_MAX {
                        backoff = BACKOFF_MIN;
                    }
                }
                Err(error) => {
                    self.queue.discard(&first);
                    drop(first);
                    if let ConnectError::Refused { node, reason } = &error {
                        self.queue.shared.receiver.refused(node, &self.dialer.address, reason).await;
                    }
                    // The timeout has served as the backoff. A further delay would slow recovery from a partition.
                    if matches!(error, ConnectError::Unreachable | ConnectError::Unresponsive) {
                        continue;
                    }
                }
            }
            self.pause(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Sends over a connection and over those that replace it.
    async fn send_over(&mut self, mut open: Open, first: Queued) -> Ended {
        let mut first = Some(first);
        loop {
            let Open { peer, offer, proven, presented, round_trip, stream, reset } = open;
            tracing::debug!("connected to {peer} at {} ({:?})", self.dialer.address, self.dialer.lane);
            let flight = Flight::new(self.dialer.lane.is_bulk(), round_trip);
            let (from, to) = tokio::io::split(stream);
            let (mut acks, mut to) = (Acks::new(from, &flight), Writer::new(Windowed(to, &flight)));
            let next = self.queue.skip_stale(first.take());
            let shared = self.queue.shared.clone();
            let ended = tokio::select! {
                biased;
                () = shared.until_revoked(&peer, &proven) => Ended::Outdated,
                ended = supervise(&mut self.dialer, &mut acks) => ended,
                ended = self.queue.pump(&mut to, (&peer, offer), presented, next) => ended,
            };
            if matches!(ended, Ended::Outdated) {
                let closing = async {
                    let _ = to.shutdown().await;
                    while acks.next().await.is_ok() {}
                };
                let _ = timeout(CLOSE_TIMEOUT, closing).await;
            }
            if !matches!(ended, Ended::Unused) {
                reset.on_close();
            }
            match ended {
                Ended::Replaced(new) => open = *new,
                ended => return ended,
            }
        }
    }

    /// Backs off, and drops the parcels that arrive meanwhile.
    async fn pause(&mut self, duration: Duration) {
        let woken = self.woken.clone();
        let until = Instant::now() + duration;
        let early = woken.notified();
        tokio::pin!(early);
        loop {
            tokio::select! {
                () = sleep_until(until) => return,
                () = &mut early => return,
                queued = self.queue.waiting.recv() => match queued {
                    Some(queued) => self.queue.discard(&queued),
                    None => return,
                },
            }
        }
    }
}

/// Watches a connection, and dials a new one while it is stalled. The stalled one stays in use until the new one has completed
/// its handshake, so a peer that is only paused or overloaded keeps it and loses no message.
async fn supervise<R: Receive>(dialer: &mut Dialer<R>, acks: &mut Acks<'_, impl AsyncRead + Unpin>) -> Ended {
    while acks.stalled().await.is_ok() {
        tokio::select! {
            biased;
            ack = acks.next() => if ack.is_err() { break },
            dialed = Box::pin(dialer.connect()) => match dialed {
                Ok(open) => return Ended::Replaced(Box::new(open)),
                Err(ConnectError::Unresponsive) => {}
                Err(_) => break,
            },
        }
    }
    Ended::Broken
}

/// The receiving end of a link's queue.
struct Queue<R> {
    shared: Arc<Shared<R>>,
    waiting: mpsc::Receiver<Queued>,
    lane: Lane,
}

impl<R> Queue<R> {
    /// Sends parcels, and keepalives between them, until a write fails or the connection is unused or outdated.
    async fn pump(
        &mut self,
        to: &mut Writer<impl AsyncWrite + Unpin>,
        (peer, offer): (&NodeId, Offer),
        presented: Option<ClusterId>,
        mut next: Option<Queued>,
    ) -> Ended {
        let (mut used, mut cluster) = (Instant::now(), self.shared.cluster.subscribe());
        let has_keepalives = self.lane.has_keepalives();
        let silence_max = || if has_keepalives { until_keepalive() } else { IDLE_TIMEOUT };
        let outdated = async { cluster.wait_for(|cluster| *cluster != presented).await.is_ok() };
        tokio::pin!(outdated);
        loop {
            if let Some(queued) = next.take() {
                used = Instant::now();
                if self.shared.too_old(offer.max_cluster_version).is_some() {
                    self.discard(&queued);
                    return Ended::Broken;
                }
                to.compresses =
                    offer.accepts_lz4 && self.lane.has_values() && locked(&self.shared.compression).compresses(peer);
                if self.write_waiting(to, peer, queued).await.is_err() {
                    return Ended::Broken;
                }
            }
            let received = tokio::select! {
                biased;
                _ = &mut outdated => return Ended::Outdated,
                received = timeout(silence_max(), self.waiting.recv()) => received,
            };
            match received {
                Ok(Some(queued)) => next = Some(queued),
                Ok(None) => return Ended::Unused,
                Err(_) if used.elapsed() >= IDLE_TIMEOUT => return Ended::Unused,
                Err(_) => {
                    if to.write(&[]).await.is_err() || to.flush().await.is_err() {
                        return Ended::Broken;
                    }
                }
            }
        }
    }

    /// Writes a parcel and all that wait behind it, and flushes once.
    async fn write_waiting(
        &mut self,
        to: &mut Writer<impl AsyncWrite + Unpin>,
        peer: &NodeId,
        mut queued: Queued,
    ) -> io::Result<()> {
        loop {
            if queued.parcel.to.as_ref().is_some_and(|to| to != peer) {
                // Another node has taken over the address.
                self.discard(&queued);
            } else {
                for frame in &queued.parcel.frames {
                    to.write(frame).await?;
                    self.shared.counters.sent.fetch_add(1, Ordering::Relaxed);
                }
            }
            match self.waiting.try_recv() {
                Ok(next) => queued = next,
                // The last parcel counts as queued until it has been flushed.
                Err(_) => return to.flush().await,
            }
        }
    }

    /// Drops stale parcels, starting with `first`, and returns the first fresh one.
    fn skip_stale(&mut self, mut first: Option<Queued>) -> Option<Queued> {
        loop {
            let queued = first.take().or_else(|| self.waiting.try_recv().ok())?;
            if queued.since.elapsed() < PARCEL_AGE_MAX {
                return Some(queued);
            }
            self.discard(&queued);
        }
    }

    /// Counts the messages of a parcel as dropped.
    fn discard(&self, queued: &Queued) {
        self.shared.dropped(queued.parcel.frames.len());
    }
}
