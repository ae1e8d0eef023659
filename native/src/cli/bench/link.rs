//! A minimal HTTP/1.1 client for the load generator. It sends a typical request with one system call, and parses only
//! the status, context and body of the response. A general-purpose client would take CPU time from nodes on the same
//! host.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::pin::Pin;

use httparse::Status;
use quorate_api::{CLUSTER, CONTEXT};
use quorate_client::transport::{Access, ConnectionError, Endpoint, connect};
use quorate_server::security::tls::Duplex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, Sleep, sleep};

use super::REQUEST_TIMEOUT;
use super::tally::Failure;

/// The headers that general-purpose clients add to every request.
const USUAL_HEADERS: &str = concat!("user-agent: quorate-bench/", env!("CARGO_PKG_VERSION"), "\r\naccept: */*\r\n");
/// The maximum number of headers in a response.
const HEADERS_MAX: usize = 64;
/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 1_024 * 1_024 * 1_024;
/// The largest body that is copied into the buffer that holds the request head.
const COPIED_BYTES_MAX: usize = 128 * 1_024;
/// The minimum free buffer space for a read.
const READ_BYTES: usize = 2_048;

/// A request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) method: &'static str,
    /// The parts of its path, which need no escapes.
    pub(super) path: [&'a str; 2],
    pub(super) context: Option<&'a str>,
    /// The parts of its JSON body. The second one may be large.
    pub(super) body: [&'a str; 3],
}

/// The parts of a response that the load generator uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Response<'a> {
    pub(super) status: u16,
    pub(super) context: Option<&'a str>,
    pub(super) body: &'a [u8],
}

/// A lazily opened connection.
pub(super) struct Link {
    endpoint: Endpoint,
    access: Access,
    /// The headers common to all requests.
    headers: String,
    stream: Option<Box<dyn Duplex>>,
    /// One timer for all requests: resetting it is cheaper than creating one.
    timer: Pin<Box<Sleep>>,
    sending: Vec<u8>,
    received: Vec<u8>,
}

/// The offsets of a response's parts in the receive buffer.
#[derive(Debug)]
struct Offsets {
    status: u16,
    context: Option<Range<usize>>,
    body: Range<usize>,
    framing: Framing,
    /// True if the server closes the connection after this response.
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
        let token = access.token.as_ref().map(|token| format!("authorization: {}\r\n", token.header()));
        let cluster = access.pin.as_ref().and_then(|pin| Some(format!("{CLUSTER}: {}\r\n", pin.text()?)));
        let (token, cluster) = (token.unwrap_or_default(), cluster.unwrap_or_default());
        let headers = format!("host: {}\r\n{USUAL_HEADERS}{token}{cluster}", endpoint.as_ref());
        let timer = Box::pin(sleep(REQUEST_TIMEOUT));
        Self { endpoint, access, headers, stream: None, timer, sending: Vec::new(), received: Vec::new() }
    }

    pub(super) const fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Sends a request without retrying, and waits for the response.
    ///
    /// # Errors
    /// [`Failure`] if no response arrives in time. The next request opens a new connection.
    pub(super) async fn send(&mut self, request: Request<'_>) -> Result<Response<'_>, Failure> {
        let Self { endpoint, access, headers, stream: kept, timer, sending, received } = self;
        let address = endpoint.as_ref();
        let rest = write_beginning(sending, &request, headers);
        timer.as_mut().reset(Instant::now() + REQUEST_TIMEOUT);
        let exchange = async {
            let refused = |error: ConnectionError| failure("no_connection", error.to_string());
            let mut stream = match kept.take() {
                Some(stream) => stream,
                None => Box::pin(connect(address, access.tls.as_ref())).await.map_err(refused)?,
            };
            let sent = async {
                stream.write_all(sending).await?;
                for part in rest {
                    stream.write_all(part.as_bytes()).await?;
                }
                stream.flush().await
            };
            // A server may reject a request and close the connection before it has read the whole body.
            let is_sent = sent.await.is_ok();
            let places = receive(&mut stream, received).await;
            let places = places
                .map_err(|error| failure("connection_broken", format!("request to {address} failed: {error}")))?;
            *kept = (is_sent && !places.is_last).then_some(stream);
            Ok(places)
        };
        let late = || format!("{address} did not respond within {} ms", REQUEST_TIMEOUT.as_millis());
        let places: Offsets = tokio::select! {
            biased;
            places = exchange => places?,
            () = timer => return Err(failure("no_answer", late())),
        };
        Ok(places.response(received))
    }
}

fn failure(kind: &str, message: String) -> Failure {
    Failure { kind: kind.into(), message }
}

/// Serialises a request. If its body is large, returns the last two parts instead of copying them.
fn write_beginning<'a>(bytes: &mut Vec<u8>, request: &Request<'a>, headers: &str) -> [&'a str; 2] {
    let Request { method, path: [directory, name], context, body } = *request;
    bytes.clear();
    let mut add = |parts: &[&str]| parts.iter().for_each(|part| bytes.extend_from_slice(part.as_bytes()));
    add(&[method, " ", directory, name, " HTTP/1.1\r\n", headers]);
    if let Some(context) = context {
        add(&[CONTEXT, ": ", context, "\r\n"]);
    }
    let length = body.iter().map(|part| part.len()).sum::<usize>();
    if length > 0 {
        add(&["content-type: application/json\r\ncontent-length: ", &length.to_string(), "\r\n"]);
    }
    add(&["\r\n", body[0]]);
    if body[1].len() > COPIED_BYTES_MAX {
        return [body[1], body[2]];
    }
    add(&body[1..]);
    [""; 2]
}

/// Reads one response. A chunked body is reassembled in place.
async fn receive(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>) -> io::Result<Offsets> {
    bytes.clear();
    let mut places = loop {
        fill(stream, bytes, bytes.len() + 1).await?;
        if let Some(places) = Offsets::of_head(bytes)? {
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

/// Reads until the buffer holds at least `length` bytes, and returns `length`.
async fn fill(stream: &mut (impl AsyncRead + Unpin), bytes: &mut Vec<u8>, length: usize) -> io::Result<usize> {
    if length > RESPONSE_BYTES_MAX {
        return Err(malformed("it is longer than 1 GiB"));
    }
    while bytes.len() < length {
        bytes.reserve(READ_BYTES.max(length - bytes.len()));
        if stream.read_buf(bytes).await? == 0 {
            return Err(io::Error::new(
                ErrorKind::UnexpectedEof,
                "the connection closed before the response was complete",
            ));
        }
    }
    Ok(length)
}

/// Reads the chunks from offset `start`, and the trailers. Returns the end of the body.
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
    io::Error::new(ErrorKind::InvalidData, format!("invalid HTTP/1.1 response: {reason}"))
}

impl Offsets {
    /// Parses the head of a response. Returns `None` if it is incomplete.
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
            Some(length) => Framing::Length(number(length.value).ok_or_else(|| malformed("invalid content-length"))?),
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

    fn response(self, bytes: &[u8]) -> Response<'_> {
        let context = self.context.and_then(|place| str::from_utf8(&bytes[place]).ok());
        Response { status: self.status, context, body: &bytes[self.body] }
    }
}

#[cfg(test)]
mod tests {

    use tokio::net::TcpListener;

    use super::*;

    /// Reads a response that arrives in pieces of `piece_bytes`.
    async fn read(text: &'static str, piece_bytes: usize, bytes: &mut Vec<u8>) -> io::Result<Offsets> {
        let (mut server, mut client) = tokio::io::duplex(piece_bytes);
        tokio::spawn(async move { server.write_all(text.as_bytes()).await });
        receive(&mut client, bytes).await
    }

    #[tokio::test]
    async fn responses_of_nodes_and_proxies_are_parsed_however_they_are_split() {
        let response = |status, context, body: &'static str| Response { status, context, body: body.as_bytes() };
        let chunked =
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{\"\r\nA;x=y\r\na\":\r\n\r\n12}\r\n0\r\n\r\n";
        for (text, expected, is_last) in [
            (
                "HTTP/1.1 200 OK\r\nX-Quorate-Context: AQ\r\ncontent-length: 2\r\n\r\n{}",
                response(200, Some("AQ"), "{}"),
                false,
            ),
            ("HTTP/1.1 429 No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", response(429, None, ""), true),
            ("HTTP/1.1 204 No Content\r\n\r\n", response(204, None, ""), false),
            (chunked, response(200, None, "{\"a\":\r\n\r\n12}"), false),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n", response(200, None, ""), false),
            ("HTTP/1.0 502 Bad Gateway\r\n\r\nto the end", response(502, None, "to the end"), true),
        ] {
            for piece_bytes in [1, 7, 4_096] {
                let mut bytes = Vec::new();
                let places = read(text, piece_bytes, &mut bytes).await.expect(text);
                assert_eq!((places.is_last, places.response(&bytes)), (is_last, expected), "{text}");
            }
        }
    }

    #[tokio::test]
    async fn a_malformed_response_fails_with_the_reason() {
        for (text, reason) in [
            ("SSH-2.0-OpenSSH_9.2\r\n", "invalid HTTP/1.1 response"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\n{}", "closed before"),
            ("HTTP/1.1 200 OK\r\ncontent-length: many\r\n\r\n", "invalid content-length"),
            ("HTTP/1.1 200 OK\r\ncontent-length: 18446744073709551615\r\n\r\n", "1 GiB"),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nffffffffffffffff\r\n", "1 GiB"),
        ] {
            let error = read(text, 4_096, &mut Vec::new()).await.expect_err(text);
            assert!(error.to_string().contains(reason), "{text}: {error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_request_to_a_silent_server_waits_for_the_full_timeout() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let endpoint = silent.local_addr().expect("bound").to_string().parse().expect("an endpoint");
        let mut link = Link::new(endpoint, Access::default());
        for _ in 0..2 {
            let begun = Instant::now();
            let response = link.send(Request { method: "GET", path: ["/", ""], context: None, body: [""; 3] }).await;
            assert_eq!(response.expect_err("a timeout").kind, "no_answer");
            assert!(begun.elapsed() >= REQUEST_TIMEOUT);
        }
    }
}
