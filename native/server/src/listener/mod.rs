//! Accepts the connections of any protocol up to a shared limit, performs the TLS handshake, and closes idle or stalled
//! connections during a shortage of connections or memory.

mod activity;
mod close;
mod linger;
mod presence;
mod stream;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_storage::locked;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout};

pub(crate) use self::activity::Activity;
#[cfg(test)]
pub(crate) use self::activity::IDLE_MIN;
pub(crate) use self::presence::{PendingWrite, Presence};
use self::stream::ClientStream;
use crate::limits::{BACKLOG, CLIENT_MEMORY_DEFAULT, Shares};
use crate::loops::Loops;
use crate::memory::{Account, Memory, SHORTAGE_INTERVAL};
use crate::security::tls::{Accepted, Tls};

/// The pause after `accept` fails, for example because too many files are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The limit on a connection's unsent bytes in the kernel. The default is megabytes, which count towards a container's
/// memory.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 * 1_024;

/// A bound port.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) socket: TcpListener,
    tls: Option<Tls>,
    connections: Arc<Semaphore>,
    /// Notified when the connection limit is reached, so that idle connections close.
    crowded: Arc<Notify>,
    memory: Arc<Memory>,
    loops: Loops,
}

/// A connection after its handshake.
pub(crate) struct Connection {
    pub(crate) accepted: Accepted,
    pub(crate) address: SocketAddr,
    pub(crate) local_address: SocketAddr,
    /// Its slot under the connection limit.
    pub(crate) permit: Arc<OwnedSemaphorePermit>,
    pub(crate) ends: Ends,
}

impl Listener {
    /// Binds a port. Connections beyond `connections_max` wait. Must be called inside a tokio runtime.
    pub(crate) fn bind(address: SocketAddr, connections_max: usize, tls: Option<Tls>) -> io::Result<Self> {
        let connections = Arc::new(Semaphore::new(connections_max));
        let memory = Memory::new(Shares::of(CLIENT_MEMORY_DEFAULT, tls.is_some()));
        Ok(Self {
            socket: listen(address)?,
            tls,
            connections,
            crowded: Arc::default(),
            memory,
            loops: Loops::current(),
        })
    }

    /// Binds another port that shares this one's connection limit and event loops.
    pub(crate) fn beside(&self, address: SocketAddr) -> io::Result<Self> {
        let (connections, crowded) = (self.connections.clone(), self.crowded.clone());
        let (tls, loops) = (self.tls.clone(), self.loops.clone());
        Ok(Self { socket: listen(address)?, tls, connections, crowded, memory: self.memory(), loops })
    }

    /// Spreads the connections over these event loops.
    pub(crate) fn spread_over(self, loops: Loops) -> Self {
        Self { loops, ..self }
    }

    /// Charges the requests of this listener to `memory`.
    pub(crate) fn charging(self, memory: Arc<Memory>) -> Self {
        Self { memory, ..self }
    }

    pub(crate) fn memory(&self) -> Arc<Memory> {
        self.memory.clone()
    }

    /// Runs `serve` for each connection, on a task with its own memory account, until `stop` is set. Then waits for these
    /// tasks. A client that omits TLS gets `needs_tls`.
    pub(crate) async fn run<F: Future<Output = ()> + Send>(
        self,
        needs_tls: Bytes,
        mut stop: watch::Receiver<bool>,
        serve: impl FnOnce(Connection) -> F + Clone + Send + 'static,
    ) {
        // Every connection holds the sender.
        let (open, mut all_ended) = mpsc::channel::<()>(1);
        loop {
            let permit = tokio::select! {
                permit = self.acquire_slot() => permit,
                () = stopped(&mut stop) => break,
            };
            let accepted = tokio::select! {
                accepted = self.socket.accept() => accepted,
                () = stopped(&mut stop) => break,
            };
            let event_loop = self.loops.assign();
            let moved = accepted.and_then(|(stream, address)| Ok((move_to(event_loop, stream)?, address)));
            match moved.and_then(|(stream, address)| Ok((stream.local_addr()?, stream, address))) {
                Ok((local_address, stream, address)) => {
                    let mut ends = Ends { stop: stop.clone(), crowded: self.crowded.clone(), memory: self.memory() };
                    let (tls, needs_tls, serve, open) =
                        (self.tls.clone(), needs_tls.clone(), serve.clone(), open.clone());
                    let presence = Presence::new();
                    let stream = ClientStream::new(stream, presence.clone());
                    let permit = Arc::new(permit);
                    let attendant = Attendant { stream: stream.share(), _permit: permit.clone(), ends: ends.clone() };
                    let task = attendant.attend(move || async move {
                        let Some(accepted) = establish(stream, tls, &needs_tls, &mut ends).await else { return };
                        serve(Connection { accepted, address, local_address, permit, ends }).await;
                    });
                    event_loop.spawn(Account::new(self.memory()).scope(presence.scope(task)).map(|()| drop(open)));
                }
                Err(error) => {
                    tracing::debug!("a connection was not accepted: {error}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop((self.socket, open));
        let _ = all_ended.recv().await;
    }

    /// Waits for a free connection slot, and meanwhile asks idle connections to close.
    async fn acquire_slot(&self) -> OwnedSemaphorePermit {
        loop {
            let permit = self.connections.clone().acquire_owned();
            if let Ok(permit) = timeout(SHORTAGE_INTERVAL, permit).await {
                return permit.expect("the semaphore is never closed");
            }
            self.crowded.notify_waiters();
        }
    }
}

/// The part of a connection that stays with the listener while a protocol serves it.
struct Attendant {
    stream: ClientStream,
    _permit: Arc<OwnedSemaphorePermit>,
    ends: Ends,
}

impl Attendant {
    /// Runs the protocol while it watches the client, and then closes the connection. It takes a closure, because a future
    /// that is passed in would take its space twice.
    async fn attend<F: Future<Output = ()>>(self, protocol: impl FnOnce() -> F) {
        {
            // The set polls its one future only when that was woken, and not for each request.
            let mut watching = FuturesUnordered::from_iter([self.stream.watch(self.ends.memory.clone())]);
            let mut protocol = pin!(protocol());
            tokio::select! {
                // The protocol reads first, so that only what it leaves is read ahead.
                biased;
                () = &mut protocol => {}
                _ = watching.next() => protocol.await,
            }
        }
        if let Some(socket) = self.stream.into_shut_down() {
            linger::linger(socket, self.ends).await;
        }
    }
}

/// Makes an event loop watch a socket.
fn move_to(event_loop: &Handle, stream: TcpStream) -> io::Result<TcpStream> {
    let _entered = event_loop.enter();
    TcpStream::from_std(stream.into_std()?)
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn establish(stream: ClientStream, tls: Option<Tls>, needs_tls: &[u8], ends: &mut Ends) -> Option<Accepted> {
    let handshake = async {
        crate::peer::keep_alive(stream.socket())?;
        // A kernel without the option buffers more.
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(stream.socket()).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        match tls {
            // Boxed, because the TLS handshake is larger than the rest of the task.
            Some(tls) => Box::pin(tls.accept(stream, needs_tls)).await,
            None => Ok(Accepted { stream: Box::new(stream), is_certified: false }),
        }
    };
    let activity = Activity::new();
    let handshake = tokio::select! {
        handshake = handshake => handshake,
        () = must_yield(&ends.crowded, &ends.memory, &activity) => return None,
        () = stopped(&mut ends.stop) => return None,
    };
    handshake.inspect_err(|error| tracing::debug!("a connection ended before it was served: {error}")).ok()
}

/// The signals that close a connection early.
#[derive(Clone)]
pub(crate) struct Ends {
    pub(crate) stop: watch::Receiver<bool>,
    pub(crate) crowded: Arc<Notify>,
    pub(crate) memory: Arc<Memory>,
}

/// The way in which a connection is closed early.
#[derive(PartialEq, Eq)]
pub(crate) enum End {
    /// After the response in progress.
    Graceful,
    AtOnce,
}

impl Ends {
    /// Waits until the connection must close. Each protocol has its own timeouts.
    pub(crate) async fn wait(&mut self, activity: &Mutex<Activity>, timed_out: impl Future<Output = ()>) -> End {
        tokio::select! {
            () = stopped(&mut self.stop) => End::Graceful,
            () = timed_out => End::AtOnce,
            () = must_yield(&self.crowded, &self.memory, activity) => {
                tracing::trace!("an idle or stalled connection is closed in a shortage");
                End::AtOnce
            }
        }
    }
}

/// Returns once connections or memory are short, and this connection holds them without making progress.
async fn must_yield(crowded: &Notify, memory: &Memory, activity: &Mutex<Activity>) {
    let mut noticed_at: Option<Instant> = None;
    loop {
        let lacks_connections = tokio::select! {
            () = crowded.notified() => true,
            () = memory.shortage.notified() => false,
        };
        // Each listener announces each kind of shortage, but a notification stands for a whole interval.
        let counts = noticed_at.is_none_or(|at| at.elapsed() >= SHORTAGE_INTERVAL * 4 / 5);
        let mut activity = locked(activity);
        let mut is_stalled = |activity: &mut Activity| {
            counts && {
                noticed_at = Some(Instant::now());
                activity.is_stalled()
            }
        };
        let must_close = if lacks_connections {
            activity.is_idle() || activity.requests > 0 && is_stalled(&mut activity)
        } else {
            is_stalled(&mut activity) || memory.lacks_buffers() && activity.has_grown() && activity.is_idle()
        };
        if must_close {
            return;
        }
    }
}

/// Returns once the server must shut down.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    // A dropped sender also means shutdown.
    let _ = stop.wait_for(|stop| *stop).await;
}
