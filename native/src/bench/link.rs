//! The HTTP/1.1 connection of the load to one node. It sends a usual request with one system call, and reads only the status, the
//! context and the body of the answer. A general client takes more processor time, which nodes on the same machine lack.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::pin::Pin;

use httparse::Status;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, Sleep, sleep};

use super::tally::Failure;
use crate::client::{Access, CONTEXT, open_stream};
use crate::config::Endpoint;
use crate::tls::Duplex;

/// The most headers of an answer.
const HEADERS_MAX: usize = 64;
/// The most bytes of an answer.
const ANSWER_BYTES_MAX: usize = 1_024 * 1_024 * 1_024;
/// The most bytes of a body that are copied behind the head.
const COPIED_BYTES_MAX: usize = 128 * 1_024;
/// The least room for one read.
const READ_BYTES: usize = 2_048;

/// A request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) method: &'static str,
    /// The parts of its path, which need no escapes.
    pub(super) path: [&'a str; 2],
    pub(super) context: Option<&'a str>,
    /// The parts of its JSON body. The second one may be large.
    pub(super) body: [&'a [u8]; 2],
}

/// The parts of an answer that the load looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Answer<'a> {
    pub(super) status: u16,
    pub(super) context: Option<&'a str>,
    pub(super) body: &'a [u8],
}

/// A connection that is opened when it is needed.
pub(super) struct Link {
    endpoint: Endpoint,
    access: Access,
    /// The headers that all requests have.
    headers: String,
    stream: Option<Box<dyn Duplex>>,
    /// One timer for all requests: moving it is cheaper than making one.
    timer: Pin<Box<Sleep>>,
    sending: Vec<u8>,
    received: Vec<u8>,
}

/// The places of an answer's parts among the received bytes.
#[derive(Debug)]
struct Places {
    status: u16,
    context: Option<Range<usize>>,
    body: Range<usize>,
    framing: Framing,
    /// True if the server closes the connection after this answer.
    is_last: bool,
}

/// The way in which the end of a body is marked (RFC 9112, section 6.3).
#[derive(Clone, Copy, Debug)]
enum Framing {
    Length(usize),
    Chunks,
    UntilClosed,
}

impl Link {
    /// Must be called inside a tokio runtime.
    pub(super) fn new(endpoint: Endpoint, access: Access) -> Self {
        let token = access.token.as_ref().map(|token| format!("authorization: Bearer {token}\r\n"));
        let headers = format!("host: {}\r\n{}", endpoint.0, token.unwrap_or_default());
        let timer = Box::pin(sleep(access.timeout));
        Self { endpoint, access, headers, stream: None, timer, sending: Vec::new(), received: Vec::new() }
    }

    pub(super) const fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Sends a request once, and waits for its answer.
    ///
    /// # Errors
    /// [`Failure`] if no answer came in time. The next request opens another connection.
    pub(super) async fn send(&mut self, request: Request<'_>) -> Result<Answer<'_>, Failure> {
        let Self { endpoint, access, headers, stream: kept, timer, sending, received } = self;
        let address = endpoint.0.as_str();
        let rest = write_beginning(sending, &request, headers);
        timer.as_mut().reset(Instant::now() + access.timeout);
        let exchange = async {
            let refused = |error| failure("no_connection", format!("no connection to {address}: {error}"));
            let mut stream = match kept.take() {
                Some(stream) => stream,
                None => Box::pin(open_stream(address, access.tls.as_ref())).await.map_err(refused)?,
            };
            let sent = async {
                stream.write_all(sending).await?;
                stream.write_all(rest).await?;
                stream.flush().await
            };
            // A server may refuse a request, and close the connection, before it has all of the body.
            let is_sent = sent.await.is_ok();
            let places = receive(&mut stream, received).await;
            let places =
                places.map_err(|error| failure("connection_broken", format!("{address} broke off: {error}")))?;
            *kept = (is_sent && !places.is_last).then_some(stream);
            Ok(places)
        };
        let late = || format!("{address} has not answered within {} ms", access.timeout.as_millis());
        let places: Places = tokio::select! {
            biased;
            places = exchange => places?,
            () = timer => return Err(failure("no_answer", late())),
        };
        Ok(places.answer(received))
    }
}

fn failure(kind: &str, told: String) -> Failure {
    Failure { kind: kind.into(), told }
}

/// Writes a request. Returns the second part of its body instead of copying it, if that is large.
fn write_beginning<'a>(bytes: &mut Vec<u8>, request: &Request<'a>, headers: &str) -> &'a [u8] {
    let Request { method, path: [directory, name], context, body } = *request;
    bytes.clear();
    let mut add = |parts: &[&str]| parts.iter().for_each(|part| bytes.extend_from_slice(part.as_bytes()));
    add(&[method, " ", directory, name, " HTTP/1.1\r\n", headers]);
    if let Some(context) = context {
        add(&[CONTEXT, ": ", context, "\r\n"]);
    }
    let length = body[0].len() + body[1].len();
    if length > 0 {
        add(&["content-type: application/json\r\ncontent-length: ", &length.to_string(), "\r\n"]);
    }
    add(&["\r\n"]);
    bytes.extend_from_slice(body[0]);
    if body[1].len() > COPIED_BYTES_MAX {
        return body[1];
    }
    bytes.extend_from_slice(body[1]);
    &[]
}

/// Reads one answer. The chunks of a body are moved together.
async fn receive(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>) -> io::Result<Places> {
    bytes.clear();
    let mut places = loop {
        fill(stream, bytes, bytes.len() + 1).await?;
        if let Some(places) = Places::of_head(bytes)? {
            break places;
        }
    };
    let start = places.body.start;
    places.body.end = match places.framing {
        Framing::Length(length) => fill(stream, bytes, start.saturating_add(length)).await?,
        Framing::Chunks => join_chunks(stream, bytes, start).await?,
        Framing::UntilClosed => loop {
            match fill(stream, bytes, bytes.len() + 1).await {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break bytes.len(),
                read => read?,
            };
        },
    };
    Ok(places)
}

/// Reads until there are at least so many bytes, and returns that number.
async fn fill(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>, length: usize) -> io::Result<usize> {
    if length > ANSWER_BYTES_MAX {
        return Err(malformed("it is longer than 1 GiB"));
    }
    while bytes.len() < length {
        bytes.reserve(READ_BYTES.max(length - bytes.len()));
        if stream.read_buf(bytes).await? == 0 {
            return Err(io::Error::new(
                ErrorKind::UnexpectedEof,
                "the connection closed before the answer was complete",
            ));
        }
    }
    Ok(length)
}

/// Reads the chunks that begin at an offset, and the trailers. Returns the end of the body.
async fn join_chunks(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>, start: usize) -> io::Result<usize> {
    let (mut end, mut at) = (start, start);
    loop {
        let Status::Complete((line, length)) = httparse::parse_chunk_size(&bytes[at..]).map_err(malformed)? else {
            fill(stream, bytes, bytes.len() + 1).await?;
            continue;
        };
        let (first, length) = (at + line, usize::try_from(length).unwrap_or(usize::MAX));
        if length == 0 {
            while !bytes[at..].ends_with(b"\r\n\r\n") {
                fill(stream, bytes, bytes.len() + 1).await?;
            }
            return Ok(end);
        }
        at = fill(stream, bytes, (first + "\r\n".len()).saturating_add(length)).await?;
        bytes.copy_within(first..first + length, end);
        end += length;
    }
}

fn malformed(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("its answer cannot be read as HTTP/1.1: {reason}"))
}

impl Places {
    /// Reads the head of an answer; `None` if it is incomplete.
    fn of_head(bytes: &[u8]) -> io::Result<Option<Self>> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(end) = head.parse(bytes).map_err(malformed)? else { return Ok(None) };
        let named = |name: &str| head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        let says = |name, value: &[u8]| named(name).is_some_and(|header| header.value.eq_ignore_ascii_case(value));
        let number = |text| str::from_utf8(text).ok()?.parse().ok();
        let status = head.code.unwrap_or_default();
        let framing = match named("content-length") {
            _ if matches!(status, 204 | 304) => Framing::Length(0),
            _ if says("transfer-encoding", b"chunked") => Framing::Chunks,
            Some(length) => Framing::Length(number(length.value).ok_or_else(|| malformed("its length is no number"))?),
            None => Framing::UntilClosed,
        };
        let context = named(CONTEXT).filter(|header| !header.value.is_empty()).map(|header| {
            let start = header.value.as_ptr().addr() - bytes.as_ptr().addr();
            start..start + header.value.len()
        });
        let is_last =
            head.version == Some(0) || says("connection", b"close") || matches!(framing, Framing::UntilClosed);
        Ok(Some(Self { status, context, body: end..end, framing, is_last }))
    }

    fn answer(self, bytes: &[u8]) -> Answer<'_> {
        let context = self.context.and_then(|place| str::from_utf8(&bytes[place]).ok());
        Answer { status: self.status, context, body: &bytes[self.body] }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::*;

    /// Reads an answer that arrives in pieces of a size.
    async fn read(text: &'static str, piece_bytes: usize, bytes: &mut Vec<u8>) -> io::Result<Places> {
        let (mut server, mut client) = tokio::io::duplex(piece_bytes);
        tokio::spawn(async move { server.write_all(text.as_bytes()).await });
        receive(&mut client, bytes).await
    }

    #[tokio::test]
    async fn answers_of_nodes_and_of_proxies_are_read_in_any_pieces() {
        let answer = |status, context, body: &'static str| Answer { status, context, body: body.as_bytes() };
        let chunked =
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{\"\r\nA;x=y\r\na\":\r\n\r\n12}\r\n0\r\n\r\n";
        for (text, expected, is_last) in [
            (
                "HTTP/1.1 200 OK\r\nX-Quorate-Context: AQ\r\ncontent-length: 2\r\n\r\n{}",
                answer(200, Some("AQ"), "{}"),
                false,
            ),
            ("HTTP/1.1 429 No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", answer(429, None, ""), true),
            ("HTTP/1.1 204 No Content\r\n\r\n", answer(204, None, ""), false),
            (chunked, answer(200, None, "{\"a\":\r\n\r\n12}"), false),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n", answer(200, None, ""), false),
            ("HTTP/1.0 502 Bad Gateway\r\n\r\nto the end", answer(502, None, "to the end"), true),
        ] {
            for piece_bytes in [1, 7, 4_096] {
                let mut bytes = Vec::new();
                let places = read(text, piece_bytes, &mut bytes).await.expect(text);
                assert_eq!((places.is_last, places.answer(&bytes)), (is_last, expected), "{text}");
            }
        }
    }

    #[tokio::test]
    async fn anything_else_is_an_error_with_its_reason() {
        for (text, reason) in [
            ("SSH-2.0-OpenSSH_9.2\r\n", "cannot be read as HTTP/1.1"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n{}", "closed before"),
            ("HTTP/1.1 200 OK\r\ncontent-length: many\r\n\r\n", "no number"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 18446744073709551615\r\n\r\n", "1 GiB"),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nffffffffffffffff\r\n", "1 GiB"),
        ] {
            let error = read(text, 4_096, &mut Vec::new()).await.expect_err(text);
            assert!(error.to_string().contains(reason), "{text}: {error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_request_to_a_silent_server_waits_for_its_whole_time() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let endpoint = silent.local_addr().expect("bound").to_string().parse().expect("an endpoint");
        let timeout = Duration::from_secs(10);
        let mut link = Link::new(endpoint, Access { timeout, ..Access::default() });
        for _ in 0..2 {
            let begun = Instant::now();
            let answer = link.send(Request { method: "GET", path: ["/", ""], context: None, body: [b"", b""] }).await;
            assert_eq!(answer.expect_err("no answer").kind, "no_answer");
            assert!(begun.elapsed() >= timeout);
        }
    }
}
