//! A client's connections to the nodes, and its record of everything that it has sent and received.

use std::collections::BTreeMap;
use std::io::{BufReader, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;

use super::wire::{Endpoint, Reply, Socket};
use super::{http, redis};
use crate::history::{Context, Interface, Kind, Operation, Outcome, Request, Stage, now};

/// Longer than the server's own timeouts.
pub(super) const PATIENT: Duration = Duration::from_secs(15);
const INSTANT: Duration = Duration::from_micros(1);

pub(crate) struct Session {
    pub(super) client: usize,
    endpoints: Vec<Endpoint>,
    current: usize,
    sockets: BTreeMap<SocketAddr, Socket>,
    /// How long it waits for a response before it closes the connection.
    pub(super) timeout: Duration,
    pub(super) history: Vec<Operation>,
}

impl Session {
    pub(crate) fn new(client: usize, endpoints: Vec<Endpoint>) -> Self {
        let current = client % endpoints.len();
        Self { client, endpoints, current, sockets: BTreeMap::new(), timeout: PATIENT, history: Vec::new() }
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        self.endpoints[self.current]
    }

    /// Moves on to another node.
    pub(super) const fn skip(&mut self, nodes: usize) {
        self.current = (self.current + nodes) % self.endpoints.len();
    }

    pub(super) fn disconnect(&mut self) {
        self.sockets.clear();
    }

    /// Sends a final read to the next node, and returns it.
    pub(crate) fn read_finally(&mut self, request: Request) -> Operation {
        self.skip(1);
        self.send(vec![request], 0);
        Operation { stage: Stage::Final, ..self.history.pop().expect("it was just recorded") }
    }

    /// Sends requests together, and repeats them on other nodes until all succeed or no retries are left. Returns the
    /// context of the last one.
    pub(super) fn send(&mut self, requests: Vec<Request>, retries: u8) -> Option<Context> {
        let start = now();
        let operation = |request| Operation {
            client: self.client,
            node: 0,
            stage: Stage::Load,
            start,
            end: start,
            request,
            attempts: 0,
            outcome: Outcome::Rejected(String::new()),
        };
        let mut operations: Vec<Operation> = requests.iter().cloned().map(operation).collect();
        let mut token = None;
        for _ in 0..=retries {
            let replies = self.attempt(&requests);
            for (operation, reply) in operations.iter_mut().zip(replies) {
                operation.node = self.endpoint().node;
                operation.end = now();
                token = reply.context;
                record(operation, reply.outcome);
            }
            if operations.iter().all(Operation::is_acknowledged) {
                break;
            }
            self.skip(1);
        }
        order_own_writes(&mut operations);
        let last = operations.last().expect("at least one request");
        let shown = last.shown().map(|shown| last.request.value().map_or_else(|| shown.to_vec(), |value| vec![value]));
        self.history.extend(operations);
        Some(Context { token: token?, shown: shown? })
    }

    fn attempt(&mut self, requests: &[Request]) -> Vec<Reply> {
        let endpoint = self.endpoint();
        let is_redis = requests[0].interface == Interface::Redis;
        let address = match (is_redis, requests[0].key.is_strong()) {
            (false, _) => endpoint.http,
            (true, true) => endpoint.redis_strong,
            (true, false) => endpoint.redis_eventual,
        };
        let Ok(mut socket) = self.connect(address) else {
            return vec![Outcome::Rejected("no connection".into()).into(); requests.len()];
        };
        let exchange = if is_redis { redis::exchange } else { http::exchange };
        match exchange(&mut socket, requests) {
            Ok(replies) => {
                self.sockets.insert(address, socket);
                replies
            }
            // Dropping the socket tells the node that the client has given up.
            Err(error) => {
                let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
                let text = if kind == Some(ErrorKind::WouldBlock) { "gave up".into() } else { error.to_string() };
                vec![Outcome::Unknown(text).into(); requests.len()]
            }
        }
    }

    pub(super) fn connect(&mut self, address: SocketAddr) -> Result<Socket> {
        let socket = match self.sockets.remove(&address) {
            // A request on a connection that the node has closed would needlessly have an unknown outcome.
            Some(socket) if is_open(&socket) => socket,
            _ => BufReader::new(quorate_local::http::connect(address, PATIENT)?),
        };
        socket.get_ref().set_read_timeout(Some(self.timeout))?;
        Ok(socket)
    }
}

fn is_open(socket: &Socket) -> bool {
    let stream = socket.get_ref();
    let peeked = stream.set_nonblocking(true).and_then(|()| stream.peek(&mut [0]));
    peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock) && stream.set_nonblocking(false).is_ok()
}

/// Adds the outcome of an attempt to those of earlier ones.
fn record(operation: &mut Operation, outcome: Outcome) {
    let is_rejected = matches!(outcome, Outcome::Rejected(_));
    if !is_rejected {
        // Strong keys apply a retry once, and clients retry them only with an idempotency key.
        operation.attempts = if operation.request.key.is_strong() { 1 } else { operation.attempts + 1 };
    }
    if !is_rejected || operation.attempts == 0 {
        operation.outcome = outcome;
    }
}

/// Two writes of one key in a batch or a pipeline must run in order. If no other client uses the key, that is the same
/// as a first write that ends before the second starts.
fn order_own_writes(operations: &mut [Operation]) {
    if let [first, second] = operations
        && first.request.key == second.request.key
        && first.request.key.kind == Kind::Own
    {
        first.end = first.start + INSTANT;
        second.start = first.end + INSTANT;
    }
}
