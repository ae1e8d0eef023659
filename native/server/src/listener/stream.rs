//! A client's socket, which keeps its [`Presence`] up to date. The protocols do not read while they execute a request, so
//! the socket is shared with a future that watches for the close.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{self, IoSlice};
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use quorate_core::limits::WRITE_LEASE;
use quorate_storage::locked;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::close::{TcpInfo, closed, is_known_closed};
use super::presence::Presence;
use crate::memory::Memory;

/// The unit in which a backlog is read and charged.
const CHUNK_BYTES: usize = 64 * 1_024;

#[derive(Debug)]
pub(super) struct ClientStream(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    socket: TcpStream,
    presence: Arc<Presence>,
    /// What was read ahead of the protocol.
    backlog: Mutex<VecDeque<Bytes>>,
    /// True once the protocol has sent its last response.
    is_shut_down: AtomicBool,
}

impl Shared {
    fn note_close(&self) {
        self.presence.note_close(|| TcpInfo::of(&self.socket).map(|info| info.silence));
    }

    /// Reads ahead while a write is held up. A close waits behind all that its client has sent, so otherwise a large
    /// pipeline would hide it.
    async fn reveal_close(&self, memory: &Memory) -> Infallible {
        loop {
            let began = self.presence.until_stalled().await;
            if self.read_chunk(memory).is_ok() {
                self.presence.note_backlog();
            }
            self.read_ahead(began, memory).await;
        }
    }

    async fn read_ahead(&self, write_began: Instant, memory: &Memory) {
        while self.presence.oldest_write() == Some(write_began) {
            match self.read_chunk(memory) {
                Ok(()) => tokio::task::yield_now().await,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let _ = timeout(WRITE_LEASE, self.socket.readable()).await;
                }
                Err(_) => sleep(WRITE_LEASE).await,
            }
        }
    }

    /// Moves some bytes from the socket to the backlog.
    fn read_chunk(&self, memory: &Memory) -> io::Result<()> {
        // The other half is for connections that make progress.
        let has_space = memory.buffers.used() < memory.buffers.capacity() / 2;
        let charge = memory.buffers.take_spare(CHUNK_BYTES).filter(|_| has_space);
        let mut charge = charge.ok_or(io::ErrorKind::OutOfMemory)?;
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        if self.socket.try_read_buf(&mut chunk)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.presence.note_read();
        chunk.shrink_to_fit();
        charge.shrink_to(chunk.len().max(CHUNK_BYTES / 64));
        locked(&self.backlog).push_back(charge.attach(chunk.into()));
        Ok(())
    }
}

impl ClientStream {
    pub(super) fn new(socket: TcpStream, presence: Arc<Presence>) -> Self {
        let shared = Shared { socket, presence, backlog: Mutex::default(), is_shut_down: AtomicBool::new(false) };
        // The runtime reads a new socket before it has polled it for a close.
        if TcpInfo::of(&shared.socket).is_some_and(|info| info.is_closed) {
            shared.note_close();
        }
        Self(Arc::new(shared))
    }

    /// Returns another handle of the same socket.
    pub(super) fn share(&self) -> Self {
        Self(self.0.clone())
    }

    /// Returns the socket if the protocol has shut it down in order, and nothing else uses it.
    pub(super) fn into_shut_down(self) -> Option<TcpStream> {
        let Shared { socket, is_shut_down, .. } = Arc::into_inner(self.0)?;
        is_shut_down.into_inner().then_some(socket)
    }

    pub(super) fn socket(&self) -> &TcpStream {
        &self.0.socket
    }

    /// Returns a future that records the client's close, and then its reset. It keeps the socket open, and must run on
    /// the task that reads this stream.
    pub(super) fn watch(&self, memory: Arc<Memory>) -> impl Future<Output = ()> + use<> {
        let shared = self.0.clone();
        async move {
            tokio::select! {
                () = closed(&shared.socket) => shared.note_close(),
                never = shared.reveal_close(&memory) => match never {},
            }
            if shared.socket.ready(Interest::ERROR).await.is_ok() {
                shared.presence.note_reset();
            }
        }
    }

    /// Returns false if there is no backlog.
    fn read_backlog(&self, buffer: &mut ReadBuf<'_>) -> bool {
        let mut backlog = locked(&self.0.backlog);
        let Some(chunk) = backlog.front_mut() else { return false };
        buffer.put_slice(&chunk.split_to(chunk.len().min(buffer.remaining())));
        if chunk.is_empty() {
            backlog.pop_front();
        }
        true
    }

    /// Reads what has arrived. After a short read the socket counts as not ready, which saves a system call.
    fn try_read(&self, buffer: &mut ReadBuf<'_>) -> io::Result<usize> {
        let mut read = Err(io::ErrorKind::WouldBlock.into());
        let _ = self.0.socket.try_io(Interest::READABLE, || {
            read = self.0.socket.try_read_buf(buffer);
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
            ready!(self.0.socket.poll_write_ready(context))?;
            match write(&self.0.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => {
                    self.0.presence.note_response();
                    return Poll::Ready(written);
                }
            }
        }
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.read_backlog(buffer) {
            return Poll::Ready(Ok(()));
        }
        loop {
            ready!(self.0.socket.poll_read_ready(context))?;
            match self.try_read(buffer) {
                Ok(0) => return Poll::Ready(Ok(())),
                Ok(_) => {
                    self.0.presence.note_read();
                    // A close behind these bytes must be known before their request is executed.
                    if is_known_closed(&self.0.socket) {
                        self.0.note_close();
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
        self.0.is_shut_down.store(true, Ordering::Relaxed);
        Poll::Ready(socket2::SockRef::from(self.socket()).shutdown(Shutdown::Write))
    }
}
