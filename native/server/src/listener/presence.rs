//! Whether the client of a connection still waits for its response.
//!
//! A client gives up by closing its connection. One that only closes its sending side, as `nc` does, looks the same, but
//! does so as soon as it has sent its request. So a close counts only after a silence.

use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use quorate_core::limits::WRITE_LEASE;
use quorate_storage::locked;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

/// The number of clients that have given up, so that no state machine has to poll them.
static DEPARTURES: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CURRENT: Arc<Presence>;
}

/// The state of one client.
#[derive(Debug)]
pub(crate) struct Presence {
    has_given_up: AtomicBool,
    exchange: Mutex<Exchange>,
}

/// A request, or a pipeline of them, and the responses.
#[derive(Debug)]
struct Exchange {
    /// The time at which its first bytes were read.
    began: Instant,
    /// The time at which bytes were last read or written.
    active_at: Instant,
    has_response: bool,
}

impl Presence {
    pub(super) fn new() -> Arc<Self> {
        let now = Instant::now();
        let exchange = Exchange { began: now, active_at: now, has_response: true };
        Arc::new(Self { has_given_up: AtomicBool::new(false), exchange: Mutex::new(exchange) })
    }

    /// Runs a connection with this as the current presence.
    pub(super) fn scope<F: Future>(self: Arc<Self>, connection: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, connection)
    }

    /// Returns the presence of the calling task's client, if it has one.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Returns a number that grows whenever a client gives up.
    pub(crate) fn departures() -> u64 {
        DEPARTURES.load(Ordering::Acquire)
    }

    pub(crate) fn has_given_up(&self) -> bool {
        self.has_given_up.load(Ordering::Acquire)
    }

    /// Returns the time at which this node began to read the client's current request.
    pub(crate) fn request_began(&self) -> Instant {
        locked(&self.exchange).began
    }

    fn note_read(&self) {
        let now = Instant::now();
        let mut exchange = locked(&self.exchange);
        if exchange.has_response {
            exchange.began = now;
        }
        exchange.active_at = now;
        exchange.has_response = false;
    }

    fn note_write(&self) {
        let mut exchange = locked(&self.exchange);
        exchange.active_at = Instant::now();
        exchange.has_response = true;
    }

    fn note_close(&self) {
        if locked(&self.exchange).active_at.elapsed() >= WRITE_LEASE {
            self.give_up();
        }
    }

    fn give_up(&self) {
        self.has_given_up.store(true, Ordering::Release);
        DEPARTURES.fetch_add(1, Ordering::Release);
    }
}

/// A client's socket, which keeps its presence up to date. It is shared, because the protocols do not read while they
/// execute a request, and would miss the close.
#[derive(Debug)]
pub(super) struct ClientStream {
    socket: Arc<TcpStream>,
    presence: Arc<Presence>,
}

impl ClientStream {
    pub(super) fn new(socket: TcpStream, presence: Arc<Presence>) -> Self {
        Self { socket: Arc::new(socket), presence }
    }

    pub(super) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Counts a close that has already arrived as giving up. The silence before it passed in the accept queue.
    pub(super) async fn note_early_close(&self) {
        // Any timeout gives the runtime a turn to poll the new socket.
        if tokio::time::timeout(Duration::from_millis(1), closed(&self.socket)).await.is_ok() {
            self.presence.give_up();
        }
    }

    /// Returns a future that waits for the client's close, and records it. It keeps the socket open.
    pub(super) fn watch(&self) -> impl Future<Output = ()> + use<> {
        let socket = self.socket.clone();
        let presence = self.presence.clone();
        async move {
            closed(&socket).await;
            presence.note_close();
        }
    }

    /// Reads what has arrived. After a short read the socket counts as not ready, which saves a system call.
    fn try_read(&self, buffer: &mut ReadBuf<'_>) -> io::Result<usize> {
        let mut read = Err(io::ErrorKind::WouldBlock.into());
        let _ = self.socket.try_io(Interest::READABLE, || {
            read = self.socket.try_read_buf(buffer);
            let is_short = matches!(read, Ok(1..)) && buffer.remaining() > 0;
            if is_short { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        read
    }

    fn poll_write_with(
        &self,
        context: &mut Context<'_>,
        write: impl Fn(&TcpStream) -> io::Result<usize>,
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.socket.poll_write_ready(context))?;
            match write(&self.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => {
                    self.presence.note_write();
                    return Poll::Ready(written);
                }
            }
        }
    }
}

/// Returns once the client has closed its side, even if unread bytes precede that.
#[cfg(target_os = "linux")]
async fn closed(socket: &TcpStream) {
    // The socket is not registered for urgent data, so only a close is reported.
    let _ = socket.ready(Interest::PRIORITY).await;
}

/// Returns once the client has closed its side. Here, only polling shows that behind unread bytes.
#[cfg(not(target_os = "linux"))]
async fn closed(socket: &TcpStream) {
    while socket.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        tokio::time::sleep(WRITE_LEASE / 10).await;
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.socket.poll_read_ready(context))?;
            match self.try_read(buffer) {
                Ok(0) => return Poll::Ready(Ok(())),
                Ok(_) => {
                    self.presence.note_read();
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_with(context, |socket| socket.try_write(bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_with(context, |socket| socket.try_write_vectored(slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(socket2::SockRef::from(self.socket()).shutdown(Shutdown::Write))
    }
}
