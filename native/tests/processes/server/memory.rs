//! The bound on the memory that requests for eventual keys can take, over HTTP and Redis.

use std::io::Write as _;
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use crate::eventual::changes::retain;
use crate::redis::client::{Value, encode};
use crate::redis::{eventual, open_ports};
use crate::support::{Cluster, Node};

const MIB: usize = 1 << 20;
const FLAGS: [&str; 6] = ["--client-memory", "32MiB", "--cache-size", "16MiB", "--shards", "1"];
/// The total of `docs/limits.md` for those flags: the client memory, the cache, and the values in flight of one shard.
const TOTAL_BYTES: u64 = (32 + 16 + 64) << 20;

enum Load {
    /// A method and path, and a compressed body.
    Http(String, Vec<u8>),
    /// Encoded commands, and their number.
    Redis(Vec<u8>, usize),
}

fn http(line: &str, body: &str) -> Load {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body.as_bytes()).expect("writes");
    Load::Http(line.to_owned(), if body.is_empty() { Vec::new() } else { encoder.finish().expect("ends") })
}

fn batch(route: &str, operation: &serde_json::Value, count: usize) -> Load {
    let operations = vec![operation.to_string(); count].join(",");
    http(&format!("POST /api/v1/{route}"), &format!(r#"{{"operations":[{operations}]}}"#))
}

/// Returns a pipeline of commands, which are separated by commas.
fn redis(lines: &str) -> Load {
    let commands: Vec<_> = lines.split(',').map(|line| encode(&line.split_whitespace().collect::<Vec<_>>())).collect();
    Load::Redis(commands.concat(), commands.len())
}

/// Repeats a text, with a number in place of `#`.
fn numbered(text: &str, count: usize) -> String {
    (0..count).map(|number| text.replace('#', &number.to_string())).collect()
}

impl Load {
    /// Sends it, and returns the messages of its errors.
    fn send(&self, node: &Node) -> Vec<String> {
        match self {
            Self::Http(line, body) => {
                let (method, path) = line.split_once(' ').expect("a method and a path");
                let headers = [("Content-Encoding", "gzip"), ("Content-Type", "application/json")];
                let response = node.request(method, path, if body.is_empty() { &[] } else { &headers }, body);
                if response.status == 200 { Vec::new() } else { vec![response.message()] }
            }
            Self::Redis(commands, count) => {
                let mut client = eventual(node);
                // A node that closes the connection has sent the reason.
                let _ = client.stream().write_all(commands);
                let responses = (0..*count).map_while(|_| client.try_read());
                responses.filter(|one| matches!(one, Value::Error(_))).map(|error| error.to_string()).collect()
            }
        }
    }
}

/// Returns the small requests that take the most memory, each with the number of its clients.
fn cases(cursor: &str) -> Vec<(&'static str, usize, Load)> {
    let value = json!({ "key": "written", "value": "v".repeat(MIB - 100) }).to_string();
    let names: Vec<_> = (0..10_000).map(|name| name.to_string()).collect();
    let get = |path: &str| http(&format!("GET {path}"), "");
    let removal = json!({ "post": "absent", "change": { "remove": names } });
    let copied = json!({ "key": "absent", "values": [{ "type": "set", "value": names }] });
    vec![
        ("get", 32, get("/api/v1/data/redis%2F0%2Flarge0")),
        ("short get", 32, get("/kv/get?key=redis/0/large0")),
        ("replicas", 400, get("/api/v1/replicas?key=redis/0/large0")),
        ("list", 16, get("/api/v1/keys?values=true")),
        ("sorted list", 16, get("/api/v1/keys?values=true&order=key")),
        ("feed", 16, get(&format!("/api/v1/changes?since={cursor}"))),
        ("batch of gets", 4, batch("batch", &json!({ "get": "redis/0/large0" }), 200)),
        ("change", 64, http("POST /api/v1/data/absent", &json!({ "remove": names }).to_string())),
        ("batch of changes", 8, batch("batch", &removal, 30)),
        ("batch of empty names", 2, batch("batch", &json!({ "change": { "remove": vec![""; 10_000] } }), 500)),
        ("copy", 8, batch("copy", &copied, 30)),
        ("MGET of absent keys", 12, redis(&format!("MGET {}", numbered("# ", 10_000)))),
        ("SUNION of absent keys", 4, redis(&format!("SUNION {}", numbered("# ", 10_000)))),
        ("MGET of values", 16, redis(&format!("MGET {}", numbered("large# ", 8)))),
        ("MGET of one value", 32, redis(&format!("MGET{}", " large0".repeat(7)))),
        ("EXISTS", 16, redis(&format!("EXISTS {}", numbered("large# ", 8)))),
        ("pipelined GET", 16, redis(&format!("{} PING", numbered("GET large#,", 8)))),
        ("pipelined HRANDFIELD", 4, redis(&format!("{} PING", numbered("HRANDFIELD hash# -60 WITHVALUES,", 16)))),
        ("HMGET", 64, redis(&format!("HMGET hash0{}", " f".repeat(60)))),
        ("SREM", 64, redis(&format!("SREM absent{}", " m".repeat(30_000)))),
        ("MULTI", 32, redis(&format!("MULTI,{} DISCARD", "GET k,".repeat(10_000)))),
        ("KEYS", 32, redis("KEYS *")),
        ("put", 48, http("PUT /api/v1/data/written", &value)),
        ("short put", 48, http("POST /kv/set", &value)),
        ("MSET", 16, redis(&format!("MSET{}", format!(" written {}", "v".repeat(MIB)).repeat(2)))),
        ("DEL", 16, redis(&format!("DEL {}", numbered("large# ", 8)))),
        ("delete by prefix", 32, http("DELETE /api/v1/keys?all=true", "")),
    ]
}

#[test]
fn no_request_for_eventual_keys_takes_a_node_beyond_its_memory() {
    let cluster = Cluster::start_with(1, &FLAGS, open_ports);
    let node = &cluster.nodes[0];
    retain(&cluster, "1h");
    let cursor = node.get("/api/v1/changes?since=now").json()["cursor"].take();
    let large = numbered(&format!("SET large# {},", "v".repeat(MIB)), 8);
    let hashes = numbered(&format!("HSET hash# f {},", "v".repeat(60_000)), 16);
    assert_eq!(redis(&format!("{large}{hashes} PING")).send(node), [""; 0]);
    let before = node.resident_bytes();
    for (name, clients, load) in cases(cursor.as_str().expect("a cursor")) {
        let refusals: Vec<String> = thread::scope(|scope| {
            let clients: Vec<_> = (0..clients).map(|_| scope.spawn(|| load.send(node))).collect();
            clients.into_iter().flat_map(|client| client.join().expect(name)).collect()
        });
        let grown = node.peak_above(before);
        assert!(grown < TOTAL_BYTES, "{name}: the peak grew by {} MiB", grown >> 20);
        for refusal in refusals {
            let names_limit = ["--client-memory", "limit", "at most"].iter().any(|word| refusal.contains(word));
            assert!(names_limit, "{name}: {refusal}");
        }
    }
    assert_eq!(eventual(node).run("SET k v"), "+OK");
}
