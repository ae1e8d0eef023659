//! Partitions without privileges: each node advertises a TCP relay, which can cut its connections to the other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

/// The request with which a node opens a connection to a peer.
const PEER_REQUEST: &[u8] = b"GET /internal/peer ";
/// The most bytes that are searched for the sender. Its first frame after the request has its advertised address.
const OPENING_BYTES_MAX: usize = 4_096;

/// The relays of a cluster. A node is identified by the address of its relay.
#[derive(Clone, Debug, Default)]
pub(crate) struct Network(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    relays: Vec<SocketAddr>,
    isolated: BTreeSet<SocketAddr>,
    connections: BTreeMap<u64, Connection>,
    accepted: u64,
    is_closed: bool,
}

#[derive(Debug)]
struct Connection {
    /// `None` for a client, and until a node has identified itself.
    from: Option<SocketAddr>,
    to: SocketAddr,
    sockets: [Arc<TcpStream>; 2],
}

impl State {
    /// Closes the connections of the isolated nodes.
    fn cut(&mut self) {
        let is_isolated = |node: &SocketAddr| self.isolated.contains(node);
        self.connections.retain(|_, Connection { from, to, sockets }| {
            let is_cut = is_isolated(to) || from.as_ref().is_some_and(is_isolated);
            if is_cut {
                sockets.iter().for_each(|socket| drop(socket.shutdown(Shutdown::Both)));
            }
            !is_cut
        });
    }
}

impl Network {
    /// Relays the connections of a listener to a node, until [`Self::close`]. Returns the address to advertise.
    pub(crate) fn add(&self, listener: TcpListener, node: SocketAddr) -> io::Result<SocketAddr> {
        let relay = listener.local_addr()?;
        self.state().relays.push(relay);
        let network = self.clone();
        thread::Builder::new().spawn(move || {
            for client in listener.incoming().take_while(|_| !network.state().is_closed).flatten() {
                let network = network.clone();
                // After any failure the connection is closed, and its node opens another.
                drop(thread::Builder::new().spawn(move || network.serve(client, relay, node)));
            }
        })?;
        Ok(relay)
    }

    pub(crate) fn isolate(&self, relay: SocketAddr) {
        let mut state = self.state();
        state.isolated.insert(relay);
        state.cut();
    }

    pub(crate) fn heal(&self) {
        self.state().isolated.clear();
    }

    /// Frees the ports of the relays.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.is_closed = true;
        // A connection wakes the thread that accepts it.
        state.relays.iter().for_each(|relay| drop(TcpStream::connect(relay)));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, client: TcpStream, relay: SocketAddr, node: SocketAddr) -> io::Result<()> {
        let client = Arc::new(client);
        let server = Arc::new(TcpStream::connect(node)?);
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let mut state = self.state();
        state.accepted += 1;
        let name = state.accepted;
        state.connections.insert(name, Connection { from: None, to: relay, sockets: [client.clone(), server.clone()] });
        state.cut();
        drop(state);
        let result = thread::scope(|scope| {
            thread::Builder::new().spawn_scoped(scope, || {
                let _ = io::copy(&mut &*server, &mut &*client);
                client.shutdown(Shutdown::Both)
            })?;
            let sent = self.identify(name, &client, &server).and_then(|()| io::copy(&mut &*client, &mut &*server));
            server.shutdown(if sent.is_ok() { Shutdown::Write } else { Shutdown::Both })
        });
        self.state().connections.remove(&name);
        result
    }

    /// Relays the start of a connection, until it is known whether a node has opened it, and which.
    fn identify(&self, name: u64, mut client: &TcpStream, mut server: &TcpStream) -> io::Result<()> {
        let mut opening = [0; OPENING_BYTES_MAX];
        let mut length = 0;
        loop {
            let read = client.read(&mut opening[length..])?;
            let seen = &opening[..length + read];
            let is_peer = seen.iter().zip(PEER_REQUEST).all(|(a, b)| a == b);
            let mut state = self.state();
            let from = if is_peer { sender(seen, &state.relays) } else { None };
            if let Some(connection) = state.connections.get_mut(&name) {
                connection.from = from;
            }
            // Before the frame is passed on, so that the handshake of an isolated node never completes.
            state.cut();
            drop(state);
            server.write_all(&seen[length..])?;
            if read == 0 || !is_peer || from.is_some() {
                return Ok(());
            }
            length += read;
        }
    }
}

/// Returns the relay whose address appears after the head of a request.
fn sender(opening: &[u8], relays: &[SocketAddr]) -> Option<SocketAddr> {
    let text = String::from_utf8_lossy(opening);
    let (_, frames) = text.split_once("\r\n\r\n")?;
    relays.iter().copied().find(|relay| frames.contains(&relay.to_string()))
}
