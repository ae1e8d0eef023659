//! The server's limits that affect clients. `docs/limits.md` lists them with those of the core.

use std::time::Duration;

use quorate_core::limits::{CRDT_BYTES_MAX, CRDT_ENTRIES_MAX, CRDT_RESTORE_FACTOR};

const KIB: usize = 1_024;
const MIB: usize = 1_024 * KIB;

/// Longest time for which a request to the change feed waits.
pub const FEED_WAIT_MAX: Duration = Duration::from_secs(60);
/// Most requests that read the change feed at a time; further ones queue.
pub const FEED_READS_MAX: usize = 16;
/// Default of `--client-memory`, in bytes.
pub const CLIENT_MEMORY_DEFAULT: usize = 640 * MIB;
/// Smallest allowed `--client-memory`, in bytes.
pub(crate) const CLIENT_MEMORY_MIN: usize = 32 * MIB;
/// Longest time that a request waits for client memory to become available.
pub const MEMORY_WAIT_MAX: Duration = Duration::from_secs(10);
/// Most requests waiting for client memory. Each holds the start of its body, in the node and in the kernel.
pub const MEMORY_WAITERS_MAX: usize = 1_024;
/// Minimum transfer rate, in bytes per second, at which a client keeps its connection while the node is short of memory
/// or connections.
pub const CLIENT_RATE_MIN: usize = 256 * KIB;
/// Listen backlog: most connections that the kernel queues until they are accepted.
pub const BACKLOG: u32 = 4_096;
/// Largest HTTP request line and headers together, in bytes.
pub const HEAD_BYTES_MAX: usize = 64 * KIB;
/// Most headers in an HTTP request. This is hyper's default, which it parses without allocating.
pub const HEADERS_MAX: usize = 100;
/// Most parameters in the query string of a URL.
pub const PARAMETERS_MAX: usize = 100;
/// Timeout for receiving the request line and headers of an HTTP request.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest time by which the body of an HTTP request may fall behind the slowest supported upload.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// Idle timeout of a client connection. It exceeds those of load balancers (at most 600 s), so that they never send a
/// request on a closing connection.
pub const IDLE_MAX: Duration = Duration::from_secs(650);
/// Longest time for which a closing connection discards input, so that its client receives the last response.
pub const LINGER_MAX: Duration = Duration::from_secs(10);
/// The silence that ends it earlier.
pub const LINGER_SILENCE_MAX: Duration = Duration::from_secs(5);
/// Longest idempotency key, in bytes.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
/// Most operations in a batch request.
pub const BATCH_OPERATIONS_MAX: usize = 1_000;
/// Largest body of a batch request, in bytes, unless the largest value needs more.
pub const BATCH_BODY_BYTES_MAX: usize = 16 * MIB;
/// Bytes by which an operation may exceed the largest value in Base64, for its key, its context and JSON syntax.
pub const BATCH_OVERHEAD_BYTES: usize = MIB;
/// Size of a batch response, in bytes, after which no more values are added.
pub const BATCH_RESPONSE_BYTES_MAX: usize = 16 * MIB;
/// Size of the sets and maps that the changes of a batch return, in bytes, after which their values are omitted.
pub const BATCH_CHANGED_BYTES_MAX: usize = MIB;
/// Most prefixes that mirrors may claim on a node.
pub(crate) const MIRROR_CLAIMS_MAX: usize = 256;
/// Largest body of such a claim, in bytes.
pub(crate) const MIRROR_CLAIM_BYTES_MAX: usize = 32 * 1_024;
/// Largest body of a change to a CRDT, in bytes. JSON escapes can make it six times as large as the change.
pub const CHANGE_BODY_BYTES_MAX: usize = MIB;
/// Largest body of a put of a CRDT, in bytes: the largest set or map with every byte escaped, and its punctuation.
pub(crate) const CRDT_BODY_BYTES_MAX: usize = 6 * CRDT_RESTORE_FACTOR * (CRDT_BYTES_MAX + CRDT_ENTRIES_MAX);
/// Most keys in one response to a list request.
pub const LIST_KEYS_MAX: usize = 10_000;
/// Most eventual keys that one request deletes by prefix.
pub const DELETED_KEYS_MAX: usize = 250;
/// Size of keys and values, in bytes, after which a list of strong keys is truncated.
pub const STRONG_LIST_BYTES_MAX: usize = 8 * MIB;
/// Most concurrent clients of `/gossip/events`.
pub const LISTENERS_MAX: usize = 128;
/// Most concurrent WebSocket clients of `/ws`.
pub const VIEWERS_MAX: usize = 64;
/// Longest message from a WebSocket client of `/ws`, in bytes. A message names at most a few keys.
pub const VIEWER_MESSAGE_BYTES_MAX: usize = 32 * KIB;

/// The measured memory use of a connection: hyper's two buffers, its task, and a small request.
const CONNECTION_BYTES: usize = 24 * KIB;
/// The memory use of a connection including TLS state and buffers.
const TLS_CONNECTION_BYTES: usize = 40 * KIB;

/// The division of `--client-memory`. The shares are fixed, so that no kind of load starves another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    /// Most connections.
    pub connections: usize,
    /// Most watches of strong keys. The other connections remain for requests and peers.
    pub watches: usize,
    /// Bytes of requests in progress and of responses that are not sent yet.
    pub request_bytes: usize,
    /// Bytes of strong values that are being read.
    pub strong_read_bytes: usize,
    /// Bytes of events that watchers have not received.
    pub event_bytes: usize,
    /// Bytes of connection buffers beyond the initial ones.
    pub buffer_bytes: usize,
}

impl Shares {
    /// Returns the part of the memory for strong reads that linearizable reads of one key may take.
    #[must_use]
    pub(crate) const fn quorum_read_bytes(&self) -> usize {
        self.strong_read_bytes / 8 * 7
    }

    /// Divides `bytes` into shares.
    #[must_use]
    pub const fn of(bytes: usize, has_tls: bool) -> Self {
        let connections = bytes / 2 / if has_tls { TLS_CONNECTION_BYTES } else { CONNECTION_BYTES };
        Self {
            connections,
            watches: connections - connections / 4,
            request_bytes: bytes / 4,
            strong_read_bytes: bytes / 8,
            event_bytes: bytes / 16,
            buffer_bytes: bytes / 16,
        }
    }
}
