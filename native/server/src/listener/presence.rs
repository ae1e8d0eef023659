//! Whether the client of a connection still waits for its response.
//!
//! A client gives up by closing its connection. One that only closes its sending side, as `nc` does, looks the same, but
//! does so as soon as it has sent its request. So a close counts only after a silence. The kernel measures that: to a node
//! that was paused or overloaded, the request and the close seem to arrive together.

use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use quorate_core::limits::WRITE_LEASE;
use quorate_storage::locked;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::close::{TcpInfo, closed, is_known_closed};

/// The number of clients that have given up, so that no state machine has to poll them.
static DEPARTURES: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CURRENT: Arc<Presence>;
}

/// The state of one client.
#[derive(Debug)]
pub(crate) struct Presence {
    has_closed: AtomicBool,
    has_given_up: AtomicBool,
    exchange: Mutex<Exchange>,
}

/// A request, or a pipeline of them, and the responses.
#[derive(Debug)]
struct Exchange {
    /// The time at which its first bytes were read.
    began: Instant,
    has_response: bool,
}

impl Presence {
    pub(super) fn new() -> Arc<Self> {
        let exchange = Mutex::new(Exchange { began: Instant::now(), has_response: true });
        Arc::new(Self { has_closed: AtomicBool::new(false), has_given_up: AtomicBool::new(false), exchange })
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
        let mut exchange = locked(&self.exchange);
        if exchange.has_response {
            *exchange = Exchange { began: Instant::now(), has_response: false };
        }
    }

    fn note_write(&self) {
        locked(&self.exchange).has_response = true;
    }

    /// Records the client's close. Only the first call decides, because the silence keeps growing afterwards.
    fn note_close(&self, socket: &TcpStream) {
        if self.has_closed.swap(true, Ordering::AcqRel) {
            return;
        }
        let silence = TcpInfo::of(socket).map_or_else(|| self.request_began().elapsed(), |info| info.silence);
        if silence >= WRITE_LEASE {
            self.has_given_up.store(true, Ordering::Release);
            DEPARTURES.fetch_add(1, Ordering::Release);
        }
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
        // The runtime reads a new socket before it has polled it for a close.
        if TcpInfo::of(&socket).is_some_and(|info| info.is_closed) {
            presence.note_close(&socket);
        }
        Self { socket: Arc::new(socket), presence }
    }

    pub(super) fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Returns a future that waits for the client's close, and records it. It keeps the socket open.
    pub(super) fn watch(&self) -> impl Future<Output = ()> + use<> {
        let socket = self.socket.clone();
        let presence = self.presence.clone();
        async move {
            closed(&socket).await;
            presence.note_close(&socket);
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

impl AsyncRead for ClientStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            ready!(self.socket.poll_read_ready(context))?;
            match self.try_read(buffer) {
                Ok(0) => return Poll::Ready(Ok(())),
                Ok(_) => {
                    self.presence.note_read();
                    // A close behind these bytes must be known before their request is executed.
                    if is_known_closed(&self.socket) {
                        self.presence.note_close(&self.socket);
                    }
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
