//! The transport between nodes. Connections share the HTTP port, are upgraded from HTTP, and carry opaque frames. Each
//! lane has one connection from each event loop that sends on it. Messages may be dropped, in which case they are counted.

mod ack;
mod callers;
mod compression;
mod credentials;
mod dial;
mod frame;
mod greeting;
mod handshake;
mod inbound;
mod last_dial;
mod link;
mod secret;
mod socket;
mod upgrade;
mod window;

use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use bytes::Bytes;
use callers::Callers;
use credentials::Members;
pub(crate) use credentials::PeerCredentials;
use dial::{ConnectError, Dialer};
use handshake::Offer;
#[cfg(any(test, fuzzing))]
pub(crate) use handshake::read_any as read_first_frame;
use hyper::HeaderMap;
use link::{Link, Parcel, Unsent};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::{Address, ClusterId, ClusterName, NodeId};
use quorate_core::node::{Invitee, JoinError};
use quorate_storage::locked;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::config::PeerCompression;
use crate::loops::Loops;
pub(crate) use handshake::{Lane, PATH, UPGRADE};
pub(crate) use inbound::Objection;
pub(crate) use last_dial::{Dial, DialOutcome};
pub(crate) use secret::{Secret, SecretError};
pub(crate) use upgrade::upgrade;

/// The maximum number of outbound links of an event loop, including idle ones.
const LINKS_MAX: usize = 4_096;
/// The maximum number of warnings about peers that are remembered to suppress repeats.
const WARNINGS_MAX: usize = 1_024;

/// The identity that this node presents to its peers.
#[derive(Clone, Debug)]
pub(crate) struct PeerIdentity {
    /// The node's name.
    pub(crate) node: NodeId,
    /// The name of its cluster.
    pub(crate) cluster: ClusterName,
    /// Its advertised address.
    pub(crate) address: Address,
    /// A random id of this process, new at each start.
    pub(crate) instance: u64,
}

/// A handler for inbound messages and peer events.
pub(crate) trait Receive: Send + Sync + 'static {
    /// Handles messages that arrived together, in order, and waits for capacity if necessary. Returning an error closes
    /// their connection, as does raising `objection` later.
    fn receive(
        &self,
        from: &NodeId,
        lane: Lane,
        frames: Vec<Bytes>,
        objection: &Objection,
    ) -> impl Future<Output = Result<(), String>> + Send;

    /// Reports the highest cluster version that a peer supports, before any of its messages.
    fn max_version(&self, node: &NodeId, cluster_version: ClusterVersion) -> impl Future<Output = ()> + Send;

    /// Reports that the peer at `address` has rejected this node.
    fn refused(&self, by: &NodeId, address: &Address, reason: &str) -> impl Future<Output = ()> + Send;
}

/// Message counters since the process started.
#[derive(Debug, Default)]
pub(crate) struct PeerCounters {
    /// Written to a connection.
    pub(crate) sent: AtomicU64,
    /// Dropped for lack of a connection or of queue capacity.
    pub(crate) dropped: AtomicU64,
    /// Read from a connection.
    pub(crate) received: AtomicU64,
    /// Received, but could not be decoded.
    pub(crate) malformed: AtomicU64,
}

/// The connections of one node, and the number of the event loop whose links this handle sends on.
pub(crate) struct Peers<R>(Arc<Shared<R>>, usize);

impl<R> Clone for Peers<R> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), self.1)
    }
}

/// A kind of warning about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Warning {
    Malformed,
    Unauthenticated,
    TooOld,
}

struct Shared<R> {
    identity: PeerIdentity,
    /// The ID of this node's cluster. It can change while the node is empty.
    cluster: watch::Sender<Option<ClusterId>>,
    receiver: R,
    counters: PeerCounters,
    callers: Callers,
    credentials: PeerCredentials,
    members: Members,
    compression: Mutex<compression::Policy>,
    /// The addresses of members.
    book: RwLock<HashMap<NodeId, Address>>,
    links: Vec<Links>,
    warned: Mutex<HashSet<(NodeId, Warning)>>,
    /// The cluster version that peers must support. Older releases are rejected.
    needed: AtomicU16,
}

/// The outbound links of one event loop.
struct Links {
    event_loop: Handle,
    open: Mutex<HashMap<(Address, Lane), Link>>,
}

impl<R: Receive> Peers<R> {
    /// Creates a transport without connections. The handle sends from the first loop.
    pub(crate) fn new(identity: PeerIdentity, credentials: PeerCredentials, receiver: R, loops: &Loops) -> Self {
        let links = |event_loop: &Handle| Links { event_loop: event_loop.clone(), open: Mutex::default() };
        let shared = Shared {
            credentials,
            members: Members::default(),
            identity,
            cluster: watch::Sender::new(None),
            receiver,
            counters: PeerCounters::default(),
            callers: Callers::default(),
            compression: Mutex::default(),
            book: RwLock::default(),
            links: loops.handles().iter().map(links).collect(),
            warned: Mutex::default(),
            needed: AtomicU16::new(ClusterVersion::OLDEST.number()),
        };
        Self(Arc::new(shared), 0)
    }

    /// Returns a handle that sends from another loop. Its messages keep their order only among themselves.
    pub(crate) fn on_loop(&self, index: usize) -> Self {
        Self(self.0.clone(), index)
    }

    fn links(&self) -> &Links {
        &self.0.links[self.1]
    }

    /// Sets the address of a node.
    pub(crate) fn set_address(&self, node: NodeId, address: Address) {
        self.0.book.write().unwrap_or_else(PoisonError::into_inner).insert(node, address);
    }

    /// Sets the peers whose traffic is compressed.
    pub(crate) fn set_compression(&self, mode: PeerCompression) {
        if mode != PeerCompression::default() {
            tracing::info!("compression of peer traffic: {mode:?} (--peer-compression)");
        }
        locked(&self.0.compression).mode = mode;
    }

    /// Sets the members of the other regions.
    pub(crate) fn set_remote(&self, members: HashSet<NodeId>) {
        locked(&self.0.compression).remote = members;
    }

    /// Sets the cluster version that peers must support.
    pub(crate) fn set_needed(&self, cluster_version: ClusterVersion) {
        self.0.needed.store(cluster_version.number(), Ordering::Relaxed);
    }

    /// Sets the ID of this node's cluster. Outbound connections that have presented another one are closed.
    pub(crate) fn set_cluster(&self, cluster: Option<ClusterId>) {
        self.0.cluster.send_replace(cluster);
    }

    /// Sets the key by which the members of this node's cluster authenticate each other.
    pub(crate) fn set_member_key(&self, key: [u8; 32]) {
        *locked(&self.0.members.key) = Some(secret::Key::new(&key));
    }

    /// Sets the nodes that the member key authenticates.
    pub(crate) fn set_trusted(&self, members: HashMap<NodeId, Address>) {
        let mut trusted = locked(&self.0.members.trusted);
        let has_lost = trusted.keys().any(|node| !members.contains_key(node));
        *trusted = members;
        drop(trusted);
        if has_lost {
            self.0.credentials.revocations.announce();
        }
    }

    /// Asks the node at an address for its name, by a handshake without messages.
    pub(crate) async fn identify(&self, address: Address) -> Result<Invitee, JoinError> {
        let mut dialer = Dialer::new(self.0.clone(), address.clone(), Lane::Membership);
        match Box::pin(dialer.connect()).await {
            Ok(open) => Ok(Invitee { node: open.peer, address, cluster: open.offer.cluster }),
            Err(error @ (ConnectError::Refused { .. } | ConnectError::TooOld { .. })) => {
                Err(JoinError::Refused(error.to_string()))
            }
            Err(error) => Err(JoinError::Unreachable { address, cause: error.to_string() }),
        }
    }

    /// Sends a batch of messages to a member. Drops them if its address is unknown or the queue is full.
    pub(crate) fn send(&self, to: &NodeId, lane: Lane, frames: Vec<Bytes>) {
        let address = self.0.book().get(to).cloned();
        match address {
            Some(address) => self.0.send(self.links(), Some(to), address, lane, frames),
            None => self.0.dropped(frames.len()),
        }
    }

    /// Sends a message to whichever node listens at `address`.
    pub(crate) fn contact(&self, address: Address, frame: Bytes) {
        self.0.send(self.links(), None, address, Lane::Membership, vec![frame]);
    }

    /// Waits until all messages queued for connected peers have been written.
    pub(crate) async fn flushed(&self) {
        for links in &self.0.links {
            let open: Vec<Link> = locked(&links.open).values().cloned().collect();
            for link in open {
                link.flushed().await;
            }
        }
    }

    /// Returns true if a node has an open connection to this one.
    pub(crate) fn is_connected(&self, node: &NodeId) -> bool {
        self.0.callers.contains(node)
    }

    /// Returns the latest result of connecting to an address, on any lane.
    pub(crate) fn last_dial(&self, address: &Address) -> Option<Dial> {
        self.0.links_to(address).iter().filter_map(|link| link.last_dial.get()).max_by_key(|dial| dial.since)
    }

    /// Returns true if any node has an open connection to this one.
    pub(crate) fn has_connections(&self) -> bool {
        !self.0.callers.is_empty()
    }

    /// Returns the message counters.
    #[must_use]
    pub(crate) fn counters(&self) -> &PeerCounters {
        &self.0.counters
    }
}

impl<R: Receive> Shared<R> {
    fn send(
        self: &Arc<Self>,
        links: &Links,
        to: Option<&NodeId>,
        address: Address,
        lane: Lane,
        mut frames: Vec<Bytes>,
    ) {
        frames.retain(|frame| {
            let fits = u32::try_from(frame.len()).is_ok_and(|length| length <= lane.frame_bytes_max());
            if !fits {
                let length = frame.len();
                tracing::warn!("dropped a message of {length} bytes for {address}: it exceeds the frame size limit");
                self.dropped(1);
            }
            fits
        });
        let mut parcel = Parcel { to: to.cloned(), frames };
        // A link that ended while idle is replaced once. The new one cannot have ended yet.
        for _ in 0..2 {
            let Some(link) = self.link(links, &address, lane) else { break };
            match link.send(parcel) {
                Ok(()) => return,
                Err(Unsent::Full(count)) => return self.dropped(count),
                Err(Unsent::Ended(unsent)) => parcel = unsent,
            }
            self.forget_ended(&address, lane);
        }
        self.dropped(parcel.frames.len());
    }

    /// Reports a peer's cluster version, unless the peer only shares its name with a member.
    async fn report_version(&self, node: &NodeId, offer: Offer) {
        let is_namesake = self.is_foreign(offer) && self.book().contains_key(node);
        if !is_namesake {
            self.receiver.max_version(node, offer.max_cluster_version).await;
        }
    }

    fn link(self: &Arc<Self>, of_loop: &Links, address: &Address, lane: Lane) -> Option<Link> {
        let mut links = locked(&of_loop.open);
        if let Some(link) = links.get(&(address.clone(), lane)) {
            return Some(link.clone());
        }
        if links.len() >= LINKS_MAX {
            return None;
        }
        let _runtime = of_loop.event_loop.enter();
        let link = Link::start(self.clone(), address.clone(), lane);
        links.insert((address.clone(), lane), link.clone());
        Some(link)
    }
}

impl<R> Shared<R> {
    /// Returns this side's headers of the HTTP upgrade.
    fn offer(&self, cluster: Option<ClusterId>) -> HeaderMap {
        let accepts_lz4 = locked(&self.compression).mode != PeerCompression::Off;
        handshake::offer(self.requires_tokens(), accepts_lz4, cluster)
    }

    /// Returns true if a peer is known to belong to another cluster.
    fn is_foreign(&self, offer: Offer) -> bool {
        self.cluster.borrow().zip(offer.cluster).is_some_and(|(ours, theirs)| ours != theirs)
    }

    /// Returns the reason for rejecting a peer that supports cluster versions only up to `supported`, if that is too
    /// old.
    fn too_old(&self, supported: ClusterVersion) -> Option<String> {
        let needed = self.needed.load(Ordering::Relaxed);
        (supported.number() < needed).then(|| {
            format!(
                "its release does not support cluster version {needed}: run a newer release. A rolling upgrade needs \
                 `quorate upgrade finish` on 0.3.0 first. Otherwise stop all nodes, copy their directories, and upgrade \
                 them together"
            )
        })
    }

    /// Counts dropped messages.
    fn dropped(&self, messages: usize) {
        self.counters.dropped.fetch_add(messages.try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Ends the backoff of all links to `address`, after an inbound connection has shown that the node is alive.
    fn wake_links(&self, address: &Address) {
        self.links_to(address).iter().for_each(Link::wake);
    }

    fn links_to(&self, address: &Address) -> Vec<Link> {
        let mut found = Vec::new();
        for links in &self.links {
            let open = locked(&links.open);
            found.extend(Lane::ALL.into_iter().filter_map(|lane| open.get(&(address.clone(), lane)).cloned()));
        }
        found
    }

    fn forget_ended(&self, address: &Address, lane: Lane) {
        let place = (address.clone(), lane);
        for links in &self.links {
            let mut open = locked(&links.open);
            if open.get(&place).is_some_and(Link::has_ended) {
                open.remove(&place);
            }
        }
    }

    fn book(&self) -> RwLockReadGuard<'_, HashMap<NodeId, Address>> {
        self.book.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn warn_once(&self, peer: &NodeId, warning: Warning, reason: &str) {
        let mut warned = locked(&self.warned);
        if warned.len() < WARNINGS_MAX && warned.insert((peer.clone(), warning)) {
            let what = match warning {
                Warning::Malformed => "sent a malformed message",
                Warning::Unauthenticated => "failed to authenticate",
                Warning::TooOld => "is incompatible",
            };
            tracing::warn!("{peer} {what} ({reason}); connection closed, further warnings are suppressed");
        }
    }
}

/// Disables Nagle's algorithm, and enables TCP keepalive to detect a host that vanishes without closing the connection.
pub(crate) fn keep_alive(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let probes = TcpKeepalive::new().with_time(Duration::from_secs(10)).with_interval(Duration::from_secs(5));
    SockRef::from(stream).set_tcp_keepalive(&probes)
}

#[cfg(test)]
mod tests;
