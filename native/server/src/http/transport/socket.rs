//! The socket of an HTTP connection: it records the client's activity, and limits the growth of hyper's buffers.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures_util::future::BoxFuture;
use quorate_storage::locked;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use crate::http::common::error::ApiError;
use crate::limits::HEAD_BYTES_MAX;
use crate::listener::{Activity, Presence};
use crate::memory::{Charge, Pool};
use crate::security::tls::Duplex;

/// hyper's read buffer stays at its initial 8 KiB while no read fills it.
const SMALL_READ_BYTES: usize = 8_000;
/// The charge for buffers that have grown. hyper keeps them until the connection closes.
const GROWN_BYTES: usize = 2 * HEAD_BYTES_MAX;
/// The largest response whose head and body are copied into one buffer.
const JOINED_BYTES_MAX: usize = 1_536;
/// The first byte of every response. It can be sent before the response is known, to find out if the client has gone.
const PROBE: &[u8] = b"H";

/// A request, from its head to the end of its response.
pub(crate) struct Busy(Arc<Mutex<Activity>>);

impl Busy {
    pub(crate) fn begin(activity: Arc<Mutex<Activity>>) -> Self {
        {
            let mut activity = locked(&activity);
            activity.requests += 1;
            activity.head_since = None;
            activity.head_bytes = 0;
            activity.blocked.read = false;
            activity.debt = 0;
        }
        Self(activity)
    }

    pub(crate) fn upgrade(&self) {
        locked(&self.0).is_upgraded = true;
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut activity = locked(&self.0);
        activity.requests -= 1;
        activity.since = Instant::now();
    }
}

/// A socket that records its activity.
pub(crate) struct Watched {
    stream: Box<dyn Duplex>,
    activity: Arc<Mutex<Activity>>,
    buffers: Arc<Pool>,
    /// The pending request for a larger buffer, which a long head needs.
    growing: Option<BoxFuture<'static, Option<Charge>>>,
    presence: Arc<Presence>,
    /// True if the first byte of the next response was sent as a [`PROBE`].
    is_ahead: bool,
    /// The unsent part of the response to a head that is too long.
    rejection: Option<Bytes>,
}

impl Watched {
    pub(crate) fn new(stream: Box<dyn Duplex>, activity: Arc<Mutex<Activity>>, buffers: Arc<Pool>) -> Self {
        let presence = Presence::current();
        Self { stream, activity, buffers, growing: None, presence, is_ahead: false, rejection: None }
    }

    /// Prepares a write of hyper. Returns true if its first byte has been sent already.
    fn begin_write(&mut self) -> bool {
        // Any write serves as a probe, and a later one could fall into the middle of a response.
        self.presence.note_probe();
        std::mem::take(&mut self.is_ahead)
    }

    /// Sends a probe if one is needed, and flushes. hyper flushes only when it has written all that it holds, so its next
    /// write begins the response.
    fn poll_probe_and_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.presence.needs_probe() && !self.is_ahead {
            self.is_ahead = ready!(Pin::new(&mut self.stream).poll_write(context, PROBE))? > 0;
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Returns the maximum size of the next read, or 0 if the head is too long. A body can pass through a small buffer,
    /// but a long head cannot.
    fn poll_allowance(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        let mut activity = locked(&self.activity);
        if activity.is_upgraded {
            return Poll::Ready(usize::MAX);
        }
        if !activity.has_grown() && activity.head_bytes >= SMALL_READ_BYTES {
            // The client waits for the node now, so it is not stalled.
            activity.blocked.read = false;
            let growing = self.growing.get_or_insert_with(|| Box::pin(self.buffers.clone().take(GROWN_BYTES, 0)));
            activity.buffers = ready!(growing.as_mut().poll(context));
            self.growing = None;
        }
        let bytes_max = if activity.has_grown() { HEAD_BYTES_MAX } else { SMALL_READ_BYTES };
        Poll::Ready(bytes_max.saturating_sub(activity.head_bytes))
    }

    /// Rejects a head that is too long, and shuts the connection down. hyper's own response would not name the limit.
    fn poll_reject_head(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let unsent = self.rejection.get_or_insert_with(head_too_large);
        while !unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, unsent))? {
                0 => break,
                bytes => unsent.advance(bytes),
            }
        }
        ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
        Poll::Ready(Err(io::Error::other("the request head is too long")))
    }

    fn note_write(&self, written: &Poll<io::Result<usize>>) {
        let mut activity = locked(&self.activity);
        activity.blocked.write = written.is_pending();
        match written {
            Poll::Ready(Ok(bytes)) => {
                activity.since = Instant::now();
                activity.moved = activity.moved.saturating_add(*bytes);
            }
            // Output piles up now. If that cannot be charged, the shortage closes the connections that are stalled.
            Poll::Pending if !activity.has_grown() && !activity.is_upgraded => {
                activity.buffers = self.buffers.try_take(GROWN_BYTES);
            }
            _ => {}
        }
    }
}

fn head_too_large() -> Bytes {
    let body = ApiError::head_too_large().text();
    let response = format!(
        "HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{body}",
        body.len()
    );
    response.into()
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let allowance = ready!(self.poll_allowance(context));
        if allowance == 0 {
            return self.poll_reject_head(context);
        }
        let before = buffer.filled().len();
        // Unlike a slice of the buffer, this does not have to zero it first.
        let read = Pin::new(&mut (&mut self.stream).take(allowance as u64)).poll_read(context, buffer);
        let mut activity = locked(&self.activity);
        let bytes = buffer.filled().len() - before;
        activity.blocked.read = read.is_pending();
        activity.note_read(bytes);
        // A body can do without a larger buffer, so it leaves half of them to long heads and to responses.
        if bytes == allowance && !activity.has_grown() && self.buffers.used() < self.buffers.capacity() / 2 {
            activity.buffers = self.buffers.take_spare(GROWN_BYTES);
        }
        read
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.begin_write() {
            return Poll::Ready(Ok(PROBE.len()));
        }
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.note_write(&written);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.begin_write() {
            return Poll::Ready(Ok(PROBE.len()));
        }
        // Writing one buffer is faster than a vectored write.
        if parts.len() > 1 && parts.iter().map(|part| part.len()).sum::<usize>() <= JOINED_BYTES_MAX {
            let mut joined = io::Cursor::new([0; JOINED_BYTES_MAX]);
            let length = io::Write::write_vectored(&mut joined, parts)?;
            return self.poll_write(context, &joined.get_ref()[..length]);
        }
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.note_write(&written);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS buffers writes, and blocks here instead.
        let flushed = self.poll_probe_and_flush(context);
        match flushed {
            Poll::Pending => self.note_write(&Poll::Pending),
            Poll::Ready(_) => locked(&self.activity).blocked.write = false,
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
