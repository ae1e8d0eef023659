//! The network between the nodes. Each node sits behind a proxy and advertises the proxy's address. The proxy
//! identifies a dialler by the address in its handshake, and can partition or delay each direction separately. It never
//! modifies the data. Clients bypass it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The maximum number of bytes forwarded at once.
const CHUNK_BYTES: usize = 64 * 1_024;
/// The number of initial bytes that are searched for the dialler's address.
const HELLO_BYTES_MAX: usize = 8 * 1_024;

/// A fault on one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// Blocks all traffic and closes open connections.
    Cut,
    /// Stalls all traffic without any error.
    Silent,
    /// Delays traffic by this duration.
    Slow(Duration),
}

/// All links between the nodes.
pub(crate) struct Network {
    links: Arc<Links>,
    /// Dropping this stops the proxies.
    _proxies: JoinSet<()>,
}

struct Links {
    /// The advertised address of each node.
    addresses: Vec<SocketAddr>,
    link_faults: Mutex<BTreeMap<(usize, usize), LinkFault>>,
    changed: watch::Sender<()>,
}

impl Network {
    /// Starts a proxy in front of each of these listen addresses.
    pub(crate) async fn start(nodes: &[SocketAddr]) -> io::Result<Self> {
        let mut listeners = Vec::new();
        for _ in nodes {
            listeners.push(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?);
        }
        let addresses = listeners.iter().map(TcpListener::local_addr).collect::<io::Result<_>>()?;
        let links = Arc::new(Links { addresses, link_faults: Mutex::default(), changed: watch::Sender::new(()) });
        let mut proxies = JoinSet::new();
        for (to, (listener, node)) in listeners.into_iter().zip(nodes.iter().copied()).enumerate() {
            proxies.spawn(serve(links.clone(), to, listener, node));
        }
        Ok(Self { links, _proxies: proxies })
    }

    /// Returns the advertised address of a node.
    pub(crate) fn address(&self, node: usize) -> SocketAddr {
        self.links.addresses[node]
    }

    /// Injects a fault on one direction of a link. Faults on other directions stay.
    pub(crate) fn link_fault(&self, from: usize, to: usize, link_fault: LinkFault) {
        self.links.change(|link_faults| _ = link_faults.insert((from, to), link_fault));
    }

    /// Removes all faults.
    pub(crate) fn heal(&self) {
        self.links.change(BTreeMap::clear);
    }
}

impl Links {
    fn change(&self, how: impl FnOnce(&mut BTreeMap<(usize, usize), LinkFault>)) {
        how(&mut self.link_faults.lock().unwrap_or_else(PoisonError::into_inner));
        self.changed.send_replace(());
    }

    fn fault_of(&self, from: Option<usize>, to: usize) -> Option<LinkFault> {
        let link_faults = self.link_faults.lock().unwrap_or_else(PoisonError::into_inner);
        link_faults.get(&(from?, to)).copied()
    }

    /// Identifies the dialler of a connection to `to` by the advertised address in the first bytes that it sent.
    fn dialler(&self, to: usize, prefix: &[u8]) -> Option<usize> {
        (0..self.addresses.len()).filter(|node| *node != to).find(|node| {
            let address = self.addresses[*node].to_string();
            prefix.windows(address.len()).any(|window| window == address.as_bytes())
        })
    }
}

async fn serve(links: Arc<Links>, to: usize, listener: TcpListener, node: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((dialled, _)) = accepted {
                    connections.spawn(connect(links.clone(), to, dialled, node));
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Proxies one connection until either side closes it or its direction is partitioned.
async fn connect(links: Arc<Links>, to: usize, dialled: TcpStream, node: SocketAddr) {
    let Ok(reached) = TcpStream::connect(node).await else { return };
    // Without TCP_NODELAY the proxy itself would add latency.
    if dialled.set_nodelay(true).and_then(|()| reached.set_nodelay(true)).is_err() {
        return;
    }
    let ((from_dialler, mut to_dialler), (mut from_node, to_node)) = (dialled.into_split(), reached.into_split());
    tokio::select! {
        _ = forward(&links, to, from_dialler, to_node) => {}
        _ = io::copy(&mut from_node, &mut to_dialler) => {}
    }
}

/// Forwards the dialler's bytes, subject to the faults on the link.
async fn forward(links: &Links, to: usize, mut from: OwnedReadHalf, mut node: OwnedWriteHalf) -> io::Result<()> {
    let mut changed = links.changed.subscribe();
    let mut chunk = vec![0; CHUNK_BYTES];
    let (mut dialler, mut prefix) = (None, Vec::new());
    loop {
        let link_fault = links.fault_of(dialler, to);
        if link_fault == Some(LinkFault::Cut) {
            return Ok(());
        }
        let count = tokio::select! {
            count = from.read(&mut chunk) => count?,
            _ = changed.changed() => continue,
        };
        if count == 0 {
            return Ok(());
        }
        if dialler.is_none() && prefix.len() < HELLO_BYTES_MAX {
            prefix.extend_from_slice(&chunk[..count]);
            dialler = links.dialler(to, &prefix);
        }
        while links.fault_of(dialler, to) == Some(LinkFault::Silent) && changed.changed().await.is_ok() {}
        match links.fault_of(dialler, to) {
            Some(LinkFault::Cut) => return Ok(()),
            Some(LinkFault::Slow(delay)) => sleep(delay).await,
            Some(LinkFault::Silent) | None => {}
        }
        node.write_all(&chunk[..count]).await?;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    /// Returns a listener that plays the part of a node.
    async fn node() -> (SocketAddr, TcpListener) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        (listener.local_addr().expect("bound"), listener)
    }

    #[tokio::test]
    async fn a_partition_affects_only_its_direction() {
        let ((first, _first), (second, listener), (third, _third)) = (node().await, node().await, node().await);
        let network = Network::start(&[first, second, third]).await.expect("proxies");
        network.link_fault(0, 1, LinkFault::Cut);
        for (from, passes) in [(0, false), (2, true)] {
            let mut dialled = TcpStream::connect(network.address(1)).await.expect("a proxy");
            let hello = format!("to {}, from {}", network.address(1), network.address(from));
            dialled.write_all(hello.as_bytes()).await.expect("sent");
            let (mut reached, _) = listener.accept().await.expect("dialled");
            let mut received = vec![0; hello.len()];
            let came = reached.read_exact(&mut received).await.is_ok();
            assert_eq!((came, came && received == hello.as_bytes()), (passes, passes), "from {from}");
            if passes {
                network.link_fault(from, 1, LinkFault::Cut);
                assert_eq!(reached.read(&mut received).await.expect("the end"), 0, "open connections are closed");
            }
        }
    }

    #[tokio::test]
    async fn a_stalled_link_delivers_once_healed() {
        let ((first, _first), (second, listener)) = (node().await, node().await);
        let network = Network::start(&[first, second]).await.expect("proxies");
        network.link_fault(0, 1, LinkFault::Silent);
        let mut dialled = TcpStream::connect(network.address(1)).await.expect("a proxy");
        let hello = format!("from {}", network.address(0));
        dialled.write_all(hello.as_bytes()).await.expect("sent");
        let (mut reached, _) = listener.accept().await.expect("dialled");
        let mut received = vec![0; hello.len()];
        let held_back = timeout(Duration::from_millis(50), reached.peek(&mut received)).await;
        assert!(held_back.is_err(), "data crossed a stalled link");
        network.heal();
        reached.read_exact(&mut received).await.expect("the data arrives");
        assert_eq!(received, hello.as_bytes());
    }
}
