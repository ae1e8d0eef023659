//! Watches on strong keys. If a node stops or hangs, the watch resumes on another node after the last revision seen.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::ROOT;
use super::entry::{self, Change, read_event};
use crate::api::encoded;
use crate::client::Client;
use crate::error::Error;
use crate::transport::{Call, ConnectionError, Streamed, first_success};

/// The idle timeout after which a node is considered dead. Nodes send at least their revision every 10 s.
const SILENCE_MAX: Duration = Duration::from_secs(25);
/// The time in which a node opens a watch, or rejects it for lack of a leader.
const OPEN_TIMEOUT: Duration = Duration::from_secs(6);
/// The pause between attempts to find a responsive node.
const PAUSE: Duration = Duration::from_millis(100);

/// The stream of changes returned by [`super::Strong::watch`]. It delivers each revision once, in order.
#[doc(alias = "watcher")]
pub struct Changes {
    client: Client,
    target: String,
    /// The last revision seen. `None` only until the first node reports one.
    since: Option<u64>,
    stream: Option<Streamed>,
    lines: Events,
    /// Events received but not yet delivered: the revision, and the change as JSON.
    waiting: VecDeque<(u64, String)>,
    /// The number of connection attempts, used to rotate through the nodes.
    tries: usize,
}

impl Changes {
    pub(super) async fn begin(client: Client, prefix: &str, since: Option<u64>) -> Result<Self, Error> {
        let target = format!("{ROOT}/watch?prefix={}", encoded(prefix));
        let stream = None;
        let lines = Events::default();
        let waiting = VecDeque::new();
        let mut changes = Self { client, target, since, stream, lines, waiting, tries: 0 };
        let deadline = Instant::now() + changes.client.0.timeout;
        // Without a revision, changes could be missed between two connections.
        while changes.stream.is_none() || changes.since.is_none() {
            match changes.read().await {
                Err(error) if !error.is_retryable() || Instant::now() >= deadline => return Err(error),
                Err(_) => sleep(PAUSE).await,
                Ok(()) => {}
            }
        }
        Ok(changes)
    }

    /// Returns the revision up to which all changes have been delivered. It also advances when no watched key changes.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.waiting.front().map_or(self.since, |(revision, _)| Some(revision - 1)).unwrap_or_default()
    }

    /// Waits for the next change, and keeps retrying while no node responds. It is cancel safe: dropping the future
    /// loses no change.
    ///
    /// # Errors
    /// [`crate::ErrorKind::Compacted`] if changes were compacted before they were read, and any other error
    /// that is not retryable.
    pub async fn next(&mut self) -> Result<Change, Error> {
        self.next_event().await.map(Change::from)
    }

    /// As [`Self::next`], but distinguishes expired keys from deleted ones.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub async fn next_event(&mut self) -> Result<entry::Event, Error> {
        read_event(self.next_text().await?.as_bytes())
    }

    /// Returns the next change as JSON.
    #[doc(hidden)]
    pub async fn next_text(&mut self) -> Result<String, Error> {
        loop {
            if let Some((_, json)) = self.waiting.pop_front() {
                return Ok(json);
            }
            match self.read().await {
                Err(error) if !error.is_retryable() => return Err(error),
                Err(_) => sleep(PAUSE).await,
                Ok(()) => {}
            }
        }
    }

    /// Reads the next chunk of the stream, and reconnects to another node if the stream has closed.
    async fn read(&mut self) -> Result<(), Error> {
        if self.stream.is_none() {
            self.lines = Events::default();
            self.stream = Some(self.connect().await?);
        }
        let Some(stream) = &mut self.stream else { return Ok(()) };
        let shared = &self.client.0;
        let probes = shared.probes_watches.load(Ordering::Relaxed) && shared.layout().nodes.len() > 1;
        let next = async {
            if probes { stream.next_probing(shared.nodes.access().tls.as_ref()).await } else { stream.next().await }
        };
        let next = timeout(SILENCE_MAX, next).await;
        if matches!(next, Err(_) | Ok(Err(ConnectionError::Timeout { .. }))) {
            shared.nodes.hangs(&stream.endpoint);
        }
        let Ok(Ok(Some(bytes))) = next else {
            self.stream = None;
            return Err(Error::broken("the node closed the watch stream"));
        };
        for Event { id, data } in self.lines.take(&bytes) {
            if self.since.is_some_and(|since| id <= since) {
                continue;
            }
            self.waiting.extend(data.map(|json| (id, json)));
            self.since = Some(id);
        }
        Ok(())
    }

    async fn connect(&mut self) -> Result<Streamed, Error> {
        let mut endpoints = self.client.0.all_nodes();
        let first = self.tries % endpoints.len().max(1);
        endpoints.rotate_left(first);
        self.client.0.nodes.sort(&mut endpoints);
        self.tries += 1;
        let since = self.since.map(|since| format!("&since={since}")).unwrap_or_default();
        let mut call = Call::get(format!("{}{since}", self.target));
        let access = self.client.0.nodes.access();
        call.headers.extend(access.token.as_ref().map(|token| ("authorization", token.header())));
        call.pin.clone_from(&access.pin);
        let broken = |error: ConnectionError| Error::broken(error.to_string());
        let attempts = endpoints.iter().map(|endpoint| call.clone().stream(endpoint, access.tls.as_ref())).collect();
        let opened = timeout(OPEN_TIMEOUT, first_success(attempts)).await;
        let (_, stream) = opened
            .map_err(|_| Error::broken("no node opened the watch in time"))?
            .map_err(|errors| self.failure(errors))?;
        if stream.status.is_success() {
            return Ok(stream);
        }
        let refusal = stream.into_response().await.map_err(broken)?;
        Err(Error::of_response(&refusal))
    }

    /// Returns the error once every node has failed. It ends the watch if all endpoints belong to another cluster.
    fn failure(&self, mut errors: Vec<ConnectionError>) -> Error {
        let is_foreign = |error: &ConnectionError| matches!(error, ConnectionError::WrongCluster { .. });
        let is_replaced = errors.iter().filter(|error| is_foreign(error)).count() >= self.client.0.endpoints.len();
        errors.sort_by_key(is_foreign);
        let error = errors.pop().expect("a client has an endpoint");
        if is_replaced { Error::from(error).permanent() } else { Error::broken(error.to_string()) }
    }
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Changes(after {:?})", self.since)
    }
}

/// A server-sent event.
#[derive(Debug, PartialEq, Eq)]
struct Event {
    id: u64,
    data: Option<String>,
}

/// An incremental parser for server-sent events.
#[derive(Debug, Default)]
struct Events(Vec<u8>);

impl Events {
    /// Appends bytes, and returns the events that they complete.
    fn take(&mut self, bytes: &[u8]) -> Vec<Event> {
        self.0.extend_from_slice(bytes);
        let mut events = Vec::new();
        // A long event arrives in many chunks, so search only the newest for its end.
        let mut taken = 0;
        let mut searched = self.0.len().saturating_sub(bytes.len() + 1);
        while let Some(end) = self.0[searched..].windows(2).position(|pair| pair == b"\n\n") {
            searched += end + 2;
            events.extend(event_of(&String::from_utf8_lossy(&self.0[taken..searched])));
            taken = searched;
        }
        self.0.drain(..taken);
        events
    }
}

fn event_of(text: &str) -> Option<Event> {
    let fields = |name: &'static str| text.lines().filter_map(move |line| line.strip_prefix(name));
    let id = fields("id: ").next()?.parse().ok()?;
    let data: Vec<&str> = fields("data: ").collect();
    Some(Event { id, data: (!data.is_empty()).then(|| data.join("\n")) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_reassembled_from_chunks() {
        let text = ":\n\nid: 7\n\nid: 9\ndata: [1,\ndata: \"\u{e4}\"]\n\nid: 10\n\n";
        let event = |id, data: Option<&str>| Event { id, data: data.map(str::to_owned) };
        let expected = [event(7, None), event(9, Some("[1,\n\"\u{e4}\"]")), event(10, None)];
        for length in 1..=text.len() {
            let mut events = Events::default();
            let found: Vec<Event> = text.as_bytes().chunks(length).flat_map(|piece| events.take(piece)).collect();
            assert_eq!(found, expected, "pieces of {length} bytes");
        }
    }
}
