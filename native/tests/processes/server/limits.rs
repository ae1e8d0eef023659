//! The limits that apply to clients, and the bound on their memory use.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_core::limits as core;
use quorate_server::limits::{self as server, Shares};
use serde_json::json;

use crate::support::{Cluster, Node, wait_until};

const MIB: usize = 1 << 20;

fn size(bytes: impl TryInto<usize>) -> String {
    match bytes.try_into().ok().expect("it fits") {
        bytes if bytes % MIB == 0 => format!("{} MiB", bytes / MIB),
        bytes if bytes % 1_024 == 0 => format!("{} KiB", bytes / 1_024),
        bytes => format!("{bytes} bytes"),
    }
}

fn seconds(duration: Duration) -> String {
    format!("{} s", duration.as_secs())
}

type Row = (&'static str, String, &'static str);

const OVERLOADED: &str = "`429 overloaded`";
const INVALID: &str = "`400 invalid_argument`";
const TOO_LARGE: &str = "`413 too_large`";
const WAITS: &str = "the request waits";
const CLOSED: &str = "the connection is closed";
const CURSOR: &str = "the response ends with a cursor";

/// Returns the rows of the table in `docs/limits.md`.
pub(crate) fn rows() -> impl Iterator<Item = Vec<String>> {
    let rows = [memory_rows(), request_rows(), eventual_key_rows(), feed_rows(), strong_key_rows(), cluster_rows()]
        .into_iter()
        .flatten();
    rows.map(|(what, limit, beyond)| vec![what.into(), limit, beyond.into()])
}

fn memory_rows() -> Vec<Row> {
    let [plain, tls] = [false, true].map(|has_tls| Shares::of(server::CLIENT_MEMORY_DEFAULT, has_tls));
    vec![
        ("Memory for clients (`--client-memory`)", size(server::CLIENT_MEMORY_DEFAULT), "see the shares, marked *"),
        ("Connections *", format!("{}; with TLS {}", plain.connections, tls.connections), "new ones wait"),
        ("Connections that wait to be accepted", server::BACKLOG.to_string(), "the kernel drops new ones"),
        (
            "Watches of strong keys, and waits for the change feed *",
            format!("{}; with TLS {}", plain.watches, tls.watches),
            OVERLOADED,
        ),
        ("Requests in progress and unsent responses *", size(plain.request_bytes), WAITS),
        ("Strong values that are being read *", size(plain.strong_read_bytes), WAITS),
        ("Events that watchers have not received *", size(plain.event_bytes), "further events are delayed"),
        ("Connection buffers above 8 KiB *", size(plain.buffer_bytes), "long heads wait, bodies are read slower"),
        ("Requests that wait for memory", server::MEMORY_WAITERS_MAX.to_string(), "the largest gets `429 overloaded`"),
        ("Each wait for memory", seconds(server::MEMORY_WAIT_MAX), OVERLOADED),
        ("Slowest client in a shortage", format!("{}/s", size(server::CLIENT_RATE_MIN)), CLOSED),
    ]
}

fn request_rows() -> Vec<Row> {
    vec![
        ("Request line and headers", size(server::HEAD_BYTES_MAX), "`431`"),
        ("Headers", server::HEADERS_MAX.to_string(), "`431`"),
        ("Query parameters", server::PARAMETERS_MAX.to_string(), INVALID),
        ("Time to send the headers", seconds(server::HEAD_TIMEOUT), CLOSED),
        ("Delay of a body behind 32 KiB/s", seconds(server::BODY_TIMEOUT), "`408`"),
        ("Idle time of a connection", seconds(server::IDLE_MAX), CLOSED),
        (
            "Sending on after an error that closes the connection",
            format!("{}, with pauses of {}", seconds(server::LINGER_MAX), seconds(server::LINGER_SILENCE_MAX)),
            "the connection is reset",
        ),
        ("`timeout_ms`", seconds(core::TIMEOUT_MAX), INVALID),
        ("Key, or prefix of keys", size(core::KEY_BYTES_MAX), INVALID),
        (
            "Value, decompressed (`--max-value-size`)",
            format!("{}; at most {}", size(core::VALUE_BYTES_DEFAULT), size(core::VALUE_BYTES_MAX)),
            TOO_LARGE,
        ),
        ("Content type", size(core::CONTENT_TYPE_BYTES_MAX), INVALID),
        ("Idempotency key", size(server::IDEMPOTENCY_KEY_BYTES_MAX), INVALID),
        ("TTL", format!("{} s", core::TTL_S_MAX), INVALID),
        ("`limit` of a list", server::LIST_KEYS_MAX.to_string(), INVALID),
    ]
}

fn eventual_key_rows() -> Vec<Row> {
    let siblings = format!("{}, or {}", core::SIBLINGS_MAX, size(core::SIBLING_BYTES_MAX));
    let entries = format!("{}, or {}", core::CRDT_ENTRIES_MAX, size(core::CRDT_BYTES_MAX));
    let in_flight = format!("{}, or {} of values", core::REQUESTS_MAX, size(core::VALUE_BYTES_IN_FLIGHT_MAX));
    let listed = format!("{} rows, or {}", core::LIST_ROWS_MAX, size(core::LIST_BYTES_MAX));
    vec![
        ("Siblings of a key", siblings, "`422 too_many_siblings`"),
        ("Members of a set, or fields of a map", entries, "additions get `413 too_large`"),
        ("Entries of a counter, about one per store", core::COUNTER_RUNS_MAX.to_string(), TOO_LARGE),
        ("Body of a change", size(server::CHANGE_BODY_BYTES_MAX), TOO_LARGE),
        (
            "Sets and maps that the changes of a batch return",
            size(server::BATCH_CHANGED_BYTES_MAX),
            "`value` is omitted",
        ),
        ("Requests in flight per shard", in_flight, OVERLOADED),
        ("Writes without a context that wait for one key", core::KEY_WAITERS_MAX.to_string(), OVERLOADED),
        ("Changes without an idempotency key that wait for one key", core::KEY_CHANGES_MAX.to_string(), OVERLOADED),
        ("Operations of a batch", server::BATCH_OPERATIONS_MAX.to_string(), INVALID),
        (
            "Body of a batch",
            format!(
                "{}, or {} more than the largest value in Base64",
                size(server::BATCH_BODY_BYTES_MAX),
                size(server::BATCH_OVERHEAD_BYTES)
            ),
            TOO_LARGE,
        ),
        ("Response to a batch", size(server::BATCH_RESPONSE_BYTES_MAX), "further reads get `429 overloaded`"),
        ("Lists in progress per shard", core::LISTINGS_MAX.to_string(), OVERLOADED),
        (
            "Sorted lists in progress",
            core::SORTED_LISTINGS_MAX.to_string(),
            "the request waits until its timeout, then `429 overloaded`",
        ),
        ("Data that one list reads", listed, CURSOR),
        ("Eventual keys that one request deletes by prefix", server::DELETED_KEYS_MAX.to_string(), CURSOR),
    ]
}

fn feed_rows() -> Vec<Row> {
    let trimmed = "the oldest entries are trimmed";
    vec![
        ("Retention of the change feed", format!("{} s", core::FEED_RETENTION_S_MAX), INVALID),
        ("The same on a full disk", seconds(core::FEED_RETENTION_ON_FULL_DISK), trimmed),
        ("Log of the change feed on a node", size(core::FEED_LOG_BYTES_MAX), trimmed),
        ("`wait_ms`", seconds(server::FEED_WAIT_MAX), INVALID),
        (
            "Reads of the change feed in progress",
            server::FEED_READS_MAX.to_string(),
            "the request waits until its timeout, then `429 overloaded`",
        ),
    ]
}

fn strong_key_rows() -> Vec<Row> {
    let history = format!("{} revisions, or {}", core::STRONG_HISTORY_MAX, size(core::STRONG_HISTORY_BYTES_MAX));
    vec![
        ("Strong requests in flight", core::REQUESTS_MAX.to_string(), OVERLOADED),
        ("Conditions and steps of a transaction", core::TRANSACTION_KEYS_MAX.to_string(), INVALID),
        ("Keys and values of a transaction, or of a strong write", size(core::TRANSACTION_BYTES_MAX), TOO_LARGE),
        ("Existing values that a transaction touches", size(core::TRANSACTION_READ_BYTES_MAX), TOO_LARGE),
        ("Values that a transaction returns", size(core::TRANSACTION_RETURNED_BYTES_MAX), TOO_LARGE),
        ("Values recorded for retries", size(core::STRONG_RESULTS_BYTES_MAX), "a retry gets `503 quorum_not_met`"),
        ("Response to a list of strong keys", size(server::STRONG_LIST_BYTES_MAX), CURSOR),
        ("History of strong keys", history, "older revisions are compacted"),
    ]
}

fn cluster_rows() -> Vec<Row> {
    vec![
        ("Clients of `/gossip/events`", server::LISTENERS_MAX.to_string(), OVERLOADED),
        ("Clients of `/ws`", server::VIEWERS_MAX.to_string(), OVERLOADED),
        ("Message to `/ws`", size(server::VIEWER_MESSAGE_BYTES_MAX), CLOSED),
        ("Name of an event or query", size(core::EVENT_NAME_BYTES_MAX), INVALID),
        ("Payload of an event or query", size(core::EVENT_BYTES_MAX), INVALID),
        ("Events that a node has yet to gossip", core::EVENTS_UNSENT_MAX.to_string(), OVERLOADED),
        ("Queries in flight", core::OUTGOING_QUERIES_MAX.to_string(), OVERLOADED),
        ("Replication factor", core::REPLICATION_MAX.to_string(), "the node does not start"),
        ("Tags of a node", format!("{}, of {}", core::TAGS_MAX, size(core::TAG_BYTES_MAX)), "the node does not start"),
    ]
}

/// Sends the start of a request, and reads nothing.
fn stall(node: &Node, line: &str, rest: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).expect("connects");
    stream.write_all(format!("{line} HTTP/1.1\r\nHost: localhost\r\n{rest}").as_bytes()).expect("writes");
    stream
}

#[test]
fn every_route_rejects_a_prefix_that_is_longer_than_any_key() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let prefix = "x".repeat(core::KEY_BYTES_MAX);
    assert_eq!(node.get(&format!("/api/v1/keys?prefix={prefix}")).status, 200);
    let interface = node.get("/openapi.json?all=true").json();
    let mut targets = vec![("GET".to_owned(), "/api/v1/keys?order=key&".to_owned())];
    for (path, methods) in interface["paths"].as_object().expect("paths") {
        for (method, about) in methods.as_object().expect("methods") {
            let mut parameters = about["parameters"].as_array().into_iter().flatten();
            // The prefix of the Merkle tree selects positions.
            if parameters.any(|parameter| parameter["name"] == "prefix") && !path.contains("merkle") {
                targets.push((method.to_uppercase(), format!("{path}?")));
            }
        }
    }
    assert!(targets.len() > 8, "{targets:?}");
    for (method, target) in targets {
        let response = node.request(&method, &format!("{target}prefix={prefix}x"), &[], b"");
        let message = response.message();
        assert!(response.status == 400 && message.contains("at most 1024"), "{method} {target}: {message}");
    }
}

#[test]
fn each_rejection_names_its_limit() {
    let cluster = Cluster::start(1, &["--max-value-size", "4KiB"]);
    let node = &cluster.nodes[0];
    let put = json!({ "put": "k", "value": "x".repeat(4_096) });
    let query = format!("/api/v1/data/k?{}", "a&".repeat(server::PARAMETERS_MAX + 1));
    for (response, status, limit) in [
        (node.request("PUT", "/api/v1/strong/data/k", &[], &[7; 4_097]), 413, "4096"),
        (node.post("/api/v1/strong/transaction", &json!({ "then": [put] })), 413, "4096"),
        (node.post("/api/v1/strong/transaction", &json!({ "then": [{ "get": "k" }], "else": [put] })), 413, "4096"),
        (node.request("POST", "/gossip/event", &[], &vec![b' '; 70_000]), 413, "65536"),
        (node.get(&query), 400, "100 parameters"),
    ] {
        assert_eq!(response.status, status, "{}", response.message());
        assert!(response.message().contains(limit), "{}", response.message());
    }
    let line = "GET /health";
    let filler = server::HEAD_BYTES_MAX - line.len() - " HTTP/1.1\r\nHost: localhost\r\nX: ".len();
    let mut response = String::new();
    stall(node, line, &format!("X: {}", "x".repeat(filler))).read_to_string(&mut response).expect("reads");
    assert!(response.starts_with("HTTP/1.1 431") && response.contains("65536 bytes"), "{response}");
    assert_eq!(node.request("GET", "/health", &[("X", &"x".repeat(60_000))], &[]).status, 200);
    for (headers, status) in [(server::HEADERS_MAX, "200"), (server::HEADERS_MAX + 1, "431")] {
        let mut start = [0; 12];
        stall(node, line, &format!("{}\r\n", "X: x\r\n".repeat(headers - 1))).read_exact(&mut start).expect("reads");
        assert!(start.ends_with(status.as_bytes()), "{headers} headers");
    }
}

#[test]
fn stalled_clients_neither_exhaust_the_memory_nor_starve_others() {
    let cluster = Cluster::start(1, &["--client-memory", "32MiB"]);
    let node = &cluster.nodes[0];
    let (value, raw) = (vec![7; MIB], [("Accept", "application/octet-stream")]);
    let paths = ["/api/v1/data/large", "/api/v1/strong/data/large"];
    for path in paths {
        wait_until("a write", || node.request("PUT", path, &[], &value).status == 200);
    }
    let before = node.peak_resident_bytes();
    let upload = format!("Content-Length: {MIB}\r\n\r\n{}", "x".repeat(5_000));
    let download = "Accept: application/octet-stream\r\n\r\n";
    let mut stalled = Vec::new();
    for _ in 0..100 {
        stalled.extend(paths.map(|path| stall(node, &format!("GET {path}"), download)));
        stalled.push(stall(node, "PUT /api/v1/data/other", &upload));
        stalled.push(stall(node, "GET /health", &format!("X: {}", "x".repeat(20_000))));
    }
    assert_eq!(node.get("/health").status, 200);
    for path in ["/api/v1/data/medium", "/api/v1/strong/data/medium"] {
        assert_eq!(node.request("PUT", path, &[], &value[..MIB / 2]).status, 200, "{path}");
        assert_eq!(node.request("GET", path, &raw, &[]).body.len(), MIB / 2, "{path}");
    }
    let grown = node.peak_above(before);
    assert!(grown < 100 << 20, "the peak grew by {grown} bytes");
}

/// One thread allocates each value, and another frees it.
#[test]
fn the_memory_of_a_value_that_was_read_is_reused() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    for path in ["/api/v1/data/large", "/api/v1/strong/data/large"] {
        wait_until("a write", || node.request("PUT", path, &[], &vec![7; MIB]).status == 200);
        let before = node.peak_resident_bytes();
        for _ in 0..100 {
            assert_eq!(node.request("GET", path, &[("Accept", "application/octet-stream")], &[]).body.len(), MIB);
        }
        let grown = node.peak_above(before);
        assert!(grown < 40 << 20, "the peak grew by {grown} bytes for {path}");
    }
}

#[test]
fn a_small_compressed_batch_is_not_parsed_into_a_large_one() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let before = node.peak_resident_bytes();
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    write!(encoder, r#"{{"operations":[{}{{}}]}}"#, "{},".repeat(400_000)).expect("writes");
    let response =
        node.request("POST", "/api/v1/batch", &[("Content-Encoding", "gzip")], &encoder.finish().expect("ends"));
    assert!(response.message().contains("1 to 1000 operations, not 400001"), "{}", response.message());
    let grown = node.peak_above(before);
    assert!(grown < 40 << 20, "the peak grew by {grown} bytes");
}
