//! A client's sockets: sends each request to the next node, over HTTP or RESP, and records its latency.

use std::io::{BufRead, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_local::http;
use serde_json::Value;

use super::resp;
use crate::support::cluster::Plan;

/// Longer than the server's own timeout.
const TIMEOUT: Duration = Duration::from_secs(15);

pub(super) type Socket = BufReader<TcpStream>;

/// The kind of keys, and the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Eventual,
    Strong,
    RedisEventual,
    RedisStrong,
}

/// How long a socket stays open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// Until it fails.
    Long,
    /// For one request, or for a few events of a watch.
    Short,
}

/// A completed request.
pub(super) struct Request {
    pub(super) latency: Duration,
    pub(super) failed: bool,
}

pub(super) struct Connection {
    pub(super) api: Api,
    pub(super) lifetime: Lifetime,
    pub(super) succeeded: u64,
    pub(super) failed: u64,
    pub(super) last_error: String,
    nodes: Vec<(SocketAddr, Option<Socket>)>,
    current: usize,
    requests: Sender<Request>,
}

impl Connection {
    /// `index` spreads the clients' first requests over the nodes.
    pub(super) fn new(plan: &Plan, api: Api, lifetime: Lifetime, index: usize, requests: Sender<Request>) -> Self {
        let port = |node| match (api, plan.redis_ports(node)) {
            (Api::RedisStrong, Some([port, _])) | (Api::RedisEventual, Some([_, port])) => port,
            _ => plan.first_port + node,
        };
        let nodes = (0..plan.size).map(|node| ((Ipv4Addr::LOCALHOST, port(node)).into(), None)).collect();
        Self { api, lifetime, succeeded: 0, failed: 0, last_error: String::new(), nodes, current: index, requests }
    }

    /// Sends `request`, such as `GET /path`. Returns the JSON response, which is null for 404, or `None` if the outcome
    /// is unknown.
    pub(super) fn http(&mut self, request: &str, body: Option<&Value>) -> Option<Value> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let mut head = format!("{request} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {}\r\n", body.len());
        if !body.is_empty() {
            // Nothing is retried, but nodes must forget these keys in time.
            let unique = format!("{:?}-{}", std::thread::current().id(), self.succeeded + self.failed);
            head += &format!("Content-Type: application/json\r\nIdempotency-Key: {unique}\r\n");
        }
        self.exchange(&format!("{head}\r\n{body}"), read_response)
    }

    /// Sends a Redis command. Returns the strings and integers of the response, or `None` if the outcome is unknown.
    pub(super) fn redis(&mut self, command: &[&str]) -> Option<Vec<String>> {
        self.exchange(&resp::encode(command), resp::read)
    }

    /// Opens a stream of server-sent events.
    pub(super) fn stream(&mut self, path: &str) -> Option<Socket> {
        // An HTTP/1.0 response is never chunked.
        self.exchange_on_socket(&format!("GET {path} HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n"), |socket| {
            let (status, _) = read_head(socket)?;
            ensure!(status == 200, "status {status}");
            Ok(())
        })
        .map(|((), socket)| socket)
    }

    fn exchange<T>(&mut self, request: &str, read: impl FnOnce(&mut Socket) -> Result<T>) -> Option<T> {
        let (response, socket) = self.exchange_on_socket(request, read)?;
        self.nodes[self.current].1 = (self.lifetime == Lifetime::Long).then_some(socket);
        Some(response)
    }

    fn exchange_on_socket<T>(
        &mut self,
        request: &str,
        read: impl FnOnce(&mut Socket) -> Result<T>,
    ) -> Option<(T, Socket)> {
        let began = Instant::now();
        let outcome = self.next_socket().and_then(|mut socket| {
            socket.get_mut().write_all(request.as_bytes())?;
            Ok((read(&mut socket)?, socket))
        });
        // Fails only once the test has ended.
        let _ = self.requests.send(Request { latency: began.elapsed(), failed: outcome.is_err() });
        match &outcome {
            Ok(_) => self.succeeded += 1,
            Err(error) => (self.failed, self.last_error) = (self.failed + 1, format!("{error:#}")),
        }
        outcome.ok()
    }

    /// Skips nodes that are down.
    fn next_socket(&mut self) -> Result<Socket> {
        let connected = (0..self.nodes.len()).find_map(|_| {
            self.current = (self.current + 1) % self.nodes.len();
            let (address, open) = &mut self.nodes[self.current];
            open.take().or_else(|| http::connect(*address, TIMEOUT).ok().map(BufReader::new))
        });
        connected.context("no node accepts connections")
    }
}

/// Returns the status and the content length.
fn read_head(socket: &mut impl BufRead) -> Result<(u16, usize)> {
    let status = resp::read_line(socket)?.split(' ').nth(1).context("the response is not HTTP")?.parse()?;
    let mut length = 0;
    while let Some((name, value)) = resp::read_line(socket)?.split_once(": ") {
        if name.eq_ignore_ascii_case("content-length") {
            length = value.parse()?;
        }
    }
    Ok((status, length))
}

fn read_response(socket: &mut impl BufRead) -> Result<Value> {
    let (status, length) = read_head(socket)?;
    let mut body = vec![0; length];
    socket.read_exact(&mut body)?;
    if status == 404 {
        return Ok(Value::Null);
    }
    ensure!(status == 200, "status {status}: {}", String::from_utf8_lossy(&body));
    Ok(serde_json::from_slice(&body)?)
}
