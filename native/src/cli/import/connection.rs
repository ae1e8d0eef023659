//! A RESP2 connection to the source. Unlike a general client, it discards what exceeds a response's budget: a key can
//! grow to gigabytes after it was measured.

use std::io::{self, ErrorKind};
use std::str::FromStr;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use quorate_client::TlsClient;
use quorate_client::transport::tls::{self, Duplex};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The most bytes in one read or write, and in a line.
const CHUNK_BYTES: usize = 64 * 1_024;
/// The error that replaces a response which exceeds its budget.
pub(super) const OVERSIZED: &str = "the response is too large";

/// The strings and numbers of a response, with nested arrays flattened and without nils; or its error.
pub(super) type Reply = Result<Vec<Bytes>, String>;

/// The memory that a response may take.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    /// Longer strings are truncated.
    pub(super) string_bytes: usize,
    pub(super) total_bytes: usize,
}

impl Budget {
    pub(super) const DEFAULT: Self = Self::of(16 * 1_024 * 1_024);

    pub(super) const fn of(total_bytes: usize) -> Self {
        Self { string_bytes: usize::MAX, total_bytes }
    }
}

pub(super) struct Connection {
    stream: Box<dyn Duplex>,
    input: BytesMut,
    output: Vec<u8>,
    /// The longest time without progress.
    timeout: Duration,
    database: u32,
}

impl Connection {
    pub(super) async fn open(address: &str, client: Option<&TlsClient>, timeout: Duration) -> io::Result<Self> {
        let socket = within(timeout, TcpStream::connect(address)).await?;
        socket.set_nodelay(true)?;
        let failed =
            |error| io::Error::other(format!("the TLS handshake failed: {error}; check the port and --source-ca"));
        let stream = within(timeout, tls::over(client, socket, address)).await.map_err(failed)?;
        Ok(Self { stream, input: BytesMut::new(), output: Vec::new(), timeout, database: 0 })
    }

    /// Adds a command to the pipeline, which the next [`Self::read`] sends.
    pub(super) fn queue(&mut self, command: &[&[u8]]) {
        self.output.extend(quorate_collection::encode(command.len(), command));
    }

    pub(super) async fn call(&mut self, command: &[&[u8]]) -> io::Result<Reply> {
        self.queue(command);
        self.read(Budget::DEFAULT).await
    }

    /// Runs a command that returns text.
    pub(super) async fn text(&mut self, command: &[&[u8]]) -> io::Result<Result<String, String>> {
        Ok(self.call(command).await?.map(|items| String::from_utf8_lossy(&items.join(&b' ')).into_owned()))
    }

    /// Selects a database. Sends nothing if it is selected already, because a read-only user may lack `SELECT`.
    pub(super) async fn select(&mut self, database: u32) -> io::Result<Result<(), String>> {
        if database != self.database
            && let Err(error) = self.call(&[b"SELECT", database.to_string().as_bytes()]).await?
        {
            return Ok(Err(error));
        }
        self.database = database;
        Ok(Ok(()))
    }

    /// Reads the next response.
    pub(super) async fn read(&mut self, budget: Budget) -> io::Result<Reply> {
        for chunk in std::mem::take(&mut self.output).chunks(CHUNK_BYTES) {
            within(self.timeout, self.stream.write_all(chunk)).await?;
            within(self.timeout, self.stream.flush()).await?;
        }
        let (mut items, mut error, mut pending, mut spent) = (Vec::new(), None, 1_usize, 0_usize);
        let mut admit = |bytes: usize| {
            spent = spent.saturating_add(bytes).saturating_add(size_of::<Bytes>());
            spent <= budget.total_bytes
        };
        while pending > 0 {
            pending -= 1;
            match &self.line().await?[..] {
                b"$-1" | b"*-1" => {}
                [b'*', count @ ..] => pending = pending.saturating_add(number(count)?),
                [b'-', text @ ..] => error = Some(String::from_utf8_lossy(text).into_owned()),
                [b'+' | b':', text @ ..] => items.extend(admit(text.len()).then(|| Bytes::copy_from_slice(text))),
                [b'$', length @ ..] => {
                    let length: usize = number(length)?;
                    let kept = Some(length.min(budget.string_bytes)).filter(|kept| admit(*kept));
                    let string = self.string(length, kept.unwrap_or(0)).await?;
                    items.extend(kept.map(|_| string));
                }
                _ => return Err(malformed()),
            }
        }
        Ok(if spent > budget.total_bytes { Err(OVERSIZED.into()) } else { error.map_or(Ok(items), Err) })
    }

    /// Reads a response that is a number.
    pub(super) async fn read_number<T: FromStr>(&mut self) -> io::Result<Result<T, String>> {
        match self.read(Budget::DEFAULT).await? {
            Ok(items) => number(items.first().map_or(&b"0"[..], |item| item)).map(Ok),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Reads a bulk string, and returns its first `kept` bytes.
    async fn string(&mut self, mut length: usize, kept: usize) -> io::Result<Bytes> {
        let mut string = Vec::with_capacity(kept);
        while length > 0 {
            if self.input.is_empty() {
                self.fill().await?;
            }
            let available = length.min(self.input.len());
            string.extend_from_slice(&self.input[..available.min(kept - string.len())]);
            self.input.advance(available);
            length -= available;
        }
        if self.line().await?.is_empty() { Ok(string.into()) } else { Err(malformed()) }
    }

    async fn line(&mut self) -> io::Result<BytesMut> {
        loop {
            if let Some(end) = self.input.windows(2).position(|pair| pair == b"\r\n") {
                let line = self.input.split_to(end);
                self.input.advance(2);
                return Ok(line);
            }
            if self.input.len() > CHUNK_BYTES {
                return Err(malformed());
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.input.reserve(CHUNK_BYTES);
        match within(self.timeout, self.stream.read_buf(&mut self.input)).await? {
            0 => Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection")),
            _ => Ok(()),
        }
    }
}

async fn within<T>(timeout: Duration, operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(ErrorKind::TimedOut, format!("no response within {timeout:?} (--source-timeout)"));
    tokio::time::timeout(timeout, operation).await.map_err(late)?
}

fn number<T: FromStr>(text: &[u8]) -> io::Result<T> {
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(malformed)
}

pub(super) fn malformed() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "its response is not that of a Redis server")
}
