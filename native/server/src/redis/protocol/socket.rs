//! A client's socket with its buffers. It keeps reading while responses cannot be sent, because many clients send a whole
//! pipeline before they read.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_storage::locked;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::listener::Activity;
use crate::memory::{Account, Exhausted, UNCHARGED_BYTES};
use crate::redis::limits::PIPELINE_BYTES_MAX;
use crate::security::tls::Duplex;

/// The size of each buffer of an idle connection.
const BUFFER_BYTES: usize = 4 * 1_024;
/// The size up to which the input buffer grows to take all that has arrived.
const READ_AHEAD_BYTES: usize = 256 * 1_024;
/// The time for the last message of TLS.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) struct Socket {
    stream: Box<dyn Duplex>,
    input: Vec<u8>,
    /// The bytes at the start of `input` that have been parsed.
    consumed: usize,
    /// The responses that have not been sent.
    pub(crate) output: Vec<u8>,
    /// True once the client has closed its sending side.
    has_ended: bool,
    activity: Arc<Mutex<Activity>>,
    /// The memory of the input, and of the commands that wait for their execution.
    account: Arc<Account>,
    /// The part of it for those commands.
    held_bytes: usize,
}

/// The reason why no more input comes.
pub(crate) enum Ended {
    /// The client has closed the connection, or the node is shutting down.
    Closed,
    OutOfMemory(Exhausted),
}

impl Socket {
    pub(crate) fn new(stream: Box<dyn Duplex>, activity: Arc<Mutex<Activity>>, account: Arc<Account>) -> Self {
        let input = Vec::with_capacity(BUFFER_BYTES);
        Self { stream, input, consumed: 0, output: Vec::new(), has_ended: false, activity, account, held_bytes: 0 }
    }

    /// Returns the input that has not been parsed.
    pub(crate) fn unread(&self) -> &[u8] {
        &self.input[self.consumed..]
    }

    /// Consumes all input but the last `count` bytes.
    pub(crate) const fn leave(&mut self, count: usize) {
        self.consumed = self.input.len() - count;
    }

    /// Raises the charge for parsed commands to about `bytes`, if the memory is free.
    pub(crate) fn try_hold(&mut self, bytes: usize) -> bool {
        // Rounding down keeps small commands from waiting, and most of a pipeline from locking the pool.
        let bytes = bytes - bytes % UNCHARGED_BYTES;
        let is_granted = bytes <= self.held_bytes || self.account.try_hold_input(self.input.capacity() + bytes);
        if is_granted {
            self.held_bytes = self.held_bytes.max(bytes);
        }
        is_granted
    }

    /// Like [`Self::try_hold`], but waits for the memory.
    pub(crate) async fn hold(&mut self, bytes: usize) -> Result<(), Exhausted> {
        if !self.try_hold(bytes) {
            self.account.hold_input(self.input.capacity() + bytes).await?;
            self.held_bytes = bytes;
        }
        Ok(())
    }

    /// Waits for more input. `held_bytes` is the memory of unfinished commands and transactions.
    pub(crate) async fn fill(
        &mut self,
        held_bytes: usize,
        is_within_command: bool,
        stop: &AtomicBool,
    ) -> Result<(), Ended> {
        self.input.drain(..std::mem::take(&mut self.consumed));
        let capacity = match self.input.len() {
            length if length == self.input.capacity() => 2 * length,
            length => self.input.capacity().min(BUFFER_BYTES.max(4 * length)),
        };
        self.held_bytes = held_bytes;
        let total = capacity + held_bytes;
        self.account.hold_input(total).await.map_err(Ended::OutOfMemory)?;
        self.input.shrink_to(capacity);
        self.input.reserve_exact(capacity - self.input.len());
        // An idle connection is never stalled, unless it holds memory that others may need.
        locked(&self.activity).await_request(is_within_command || !self.input.is_empty(), total > UNCHARGED_BYTES);
        let read = poll_fn(|context| match stop.load(Ordering::Relaxed) {
            true => Poll::Ready(Ok(0)),
            false => self.poll_read(context),
        });
        let Ok(mut bytes @ 1..) = read.await else { return Err(Ended::Closed) };
        while self.input.len() == self.input.capacity()
            && self.grow(READ_AHEAD_BYTES)
            && let Poll::Ready(Ok(more @ 1..)) = poll_fn(|context| Poll::Ready(self.poll_read(context))).await
        {
            bytes += more;
        }
        locked(&self.activity).begin_request(bytes);
        Ok(())
    }

    /// Reads into the free part of the input buffer.
    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.has_ended {
            return Poll::Ready(Ok(0));
        }
        let read = ready!(pin!(self.stream.read_buf(&mut self.input)).poll(context));
        self.has_ended = !matches!(read, Ok(1..));
        Poll::Ready(read)
    }

    /// Doubles the input buffer, if it stays within `bytes_max` and the memory is free.
    fn grow(&mut self, bytes_max: usize) -> bool {
        let capacity = self.input.capacity();
        let is_granted = 2 * capacity <= bytes_max && self.account.try_hold_input(2 * capacity + self.held_bytes);
        if is_granted {
            self.input.reserve_exact(2 * capacity - self.input.len());
        }
        is_granted
    }

    /// Sends all responses.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            return Ok(());
        }
        let (mut sent, mut was_blocked) = (0, false);
        poll_fn(|context| {
            let before = sent;
            let written = self.poll_write(context, &mut sent);
            let received = if written.is_pending() { self.read_ahead(context) } else { 0 };
            if written.is_pending() || was_blocked {
                locked(&self.activity).note_transfer(sent - before + received, written.is_pending());
                was_blocked = true;
            }
            written
        })
        .await?;
        self.output.clear();
        if self.output.capacity() > BUFFER_BYTES {
            self.output = Vec::new();
        }
        Ok(())
    }

    fn poll_write(&mut self, context: &mut Context<'_>, sent: &mut usize) -> Poll<io::Result<()>> {
        while *sent < self.output.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.output[*sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                bytes => *sent += bytes,
            }
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Reads what has arrived, and returns its size.
    fn read_ahead(&mut self, context: &mut Context<'_>) -> usize {
        let mut bytes = 0;
        while (self.input.len() < self.input.capacity() || self.reserve_capacity())
            && let Poll::Ready(Ok(more @ 1..)) = self.poll_read(context)
        {
            bytes += more;
        }
        bytes
    }

    fn reserve_capacity(&mut self) -> bool {
        // Moving the rest is linear overall only if at least as much was consumed.
        if self.consumed < self.input.len() / 2 {
            return self.grow(PIPELINE_BYTES_MAX);
        }
        self.input.drain(..std::mem::take(&mut self.consumed));
        true
    }

    /// Sends the last responses, and shuts the connection down. The listener discards what the client still sends.
    pub(crate) async fn close(mut self) -> io::Result<()> {
        self.flush().await?;
        timeout(SHUTDOWN_TIMEOUT, self.stream.shutdown()).await?
    }
}
