//! No setting is accepted without effect: every flag of `quorate serve` is changed across a restart.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;

use serde_json::json;

use self::Effect::{Applied, Logged, Rejected, Reported, Served};
use crate::security::trust::Certificates;
use crate::support::{Cluster, Node, TIMEOUT, eventually, free_port, http, outcome, quorate, wait_until};

/// The observable result of changed flags.
#[derive(Clone, Copy)]
enum Effect {
    /// The node behaves accordingly.
    Applied(fn(&Node) -> bool),
    /// The response at this path contains this text.
    Served(&'static str, &'static str),
    /// The log contains this text.
    Logged(&'static str),
    /// The node exits with this text.
    Rejected(&'static str),
    /// The log and the status name a command, and this text is in the layout only after it has run.
    Reported(&'static str),
}

/// The flags that one restart sets. `FREE` is a free port, `OWN` the node's port, and `OTHER` that of another cluster.
type Restart = &'static [(&'static str, Effect)];

/// The restarts of a single node that has data.
const ALONE: &[Restart] = &[
    &[("--node-id other", Rejected("belongs to node alone"))],
    &[("--cluster other", Rejected("started with cluster other"))],
    &[("--replication-factor 2", Rejected("replication factor 2"))],
    &[("--read-quorum 1", Rejected("read quorum 1"))],
    &[("--write-quorum 3", Rejected("write quorum 3"))],
    &[("--placement tokens:9", Rejected("placement tokens:9"))],
    &[("--strategy a=lww", Rejected("a=lww"))],
    &[("--storage btree", Rejected("--storage lsm, not btree"))],
    &[("--storage memory", Rejected("--storage lsm, not memory"))],
    &[("--probe-timeout 2s", Rejected("shorter than the probe interval"))],
    &[("--listen 0.0.0.0", Rejected("add --insecure"))],
    &[("--listen 0.0.0.0 --insecure", Rejected("add --advertise"))],
    &[
        ("--port FREE", Served("/ready", "true")),
        ("--kv-port FREE", Applied(|node| http::send(port(node, "--kv-port"), "GET", "/health", &[], b"").is_ok())),
        ("--redis-port FREE", Applied(|node| serves_redis(port(node, "--redis-port")))),
        ("--redis-eventual-port FREE", Applied(|node| serves_redis(port(node, "--redis-eventual-port")))),
        ("--redis-standby-offset 0", Applied(|node| !body(node, "/gossip/members").contains("standby"))),
        ("--tag rack=7", Served("/gossip/members", r#""rack":"7""#)),
        ("--gossip-interval 150ms", Served("/gossip/status", "150ms")),
        ("--probe-interval 1s", Served("/gossip/status", r#""probe_interval":"1s""#)),
        ("--suspicion-multiplier 9", Served("/gossip/status", r#""suspicion_timeout":"9s""#)),
        ("--durability os", Served("/status", r#""durability":"os""#)),
        ("--shards 33", Served("/metrics", "shard-32")),
        ("--cache-size 17MiB", Logged("caching up to 17 MiB")),
        ("--client-memory 99MiB", Logged("99 MiB for clients")),
        ("--max-value-size 10", Applied(|node| node.write("large", &json!("x".repeat(20))).status == 413)),
        ("--allow-origin https://example.org", Applied(|node| may_write_from(node, "https://example.org"))),
        ("--dashboard-write", Applied(|node| may_write_from(node, &format!("http://{}", node.address())))),
        ("--audit-log audit", Applied(|node| file(node, "audit").contains("from-a-page"))),
        ("--initial-nodes a,b", Logged("--initial-nodes has no effect without")),
        ("--region us", Logged("--rename-region default=us")),
        ("--peer-compression off", Logged("compression of peer traffic: Off")),
        ("--raft-heartbeat-interval 50ms", Served("/api/v1/strong/status", r#""heartbeat_ms":50,"#)),
        ("--raft-election-timeout 100ms", Served("/api/v1/strong/status", r#""election_timeout_ms":100,"#)),
        ("--raft-log-size 2MiB", Served("/api/v1/strong/status", r#""log_bytes":2097152,"#)),
        ("--strong-history 1h", Served("/api/v1/strong/status", r#""history_s":3600}"#)),
        ("--response-compression", Applied(|node| node.get("/ready").header("vary") == Some("Accept-Encoding"))),
        ("--audit-chain", Applied(|node| file(node, "audit").starts_with(r#"{"prev":"000"#))),
        ("--otlp-endpoint http://127.0.0.1:FREE --trace-sample-ratio 1", Logged("cannot export spans")),
        ("--query-handler load=http://127.0.0.1:FREE", Applied(calls_query_handler)),
    ],
    &[
        ("--advertise localhost:OWN", Served("/gossip/members", "localhost:")),
        ("--config config", Served("/gossip/members", "from-the-file")),
        ("--seed-node 127.0.0.1:OTHER", Served("/ready", "another cluster runs at its seeds")),
        ("--initial-nodes a,b", Logged("this node already has a cluster")),
    ],
    &[("--discovery-service dns://localhost:OTHER", Served("/ready", "another cluster runs at its seeds"))],
    &[
        ("--discovery-service etcd://localhost:OTHER/a --discovery-token-file tokens", Logged("cannot register in")),
        ("--discovery-tls-ca own-ca.pem", Logged("the TLS handshake failed")),
    ],
    &[("--tokens-file tokens --jwt-keys-file tokens --jwt-issuer a --jwt-audience b", Rejected("JSON Web Key Set"))],
    &[
        ("--tokens-file tokens", Applied(|node| node.read("key").status == 401)),
        ("--log-file log", Applied(|node| file(node, "log").contains("listens on"))),
        ("--log-format json", Applied(|node| file(node, "log").starts_with('{'))),
        ("--insecure", Applied(|node| file(node, "log").contains("--insecure has no effect"))),
    ],
    &[("--tls-cert own-cert.pem --tls-key own-key.pem --tls-ca own-ca.pem", Applied(serves_tls))],
    &[
        ("--data-dir empty", Applied(|node| node.read("key").status == 404)),
        ("--gossip false", Served("/internal/peer", "--gossip false")),
    ],
    &[
        ("--storage memory --data-dir unused", Logged("--data-dir has no effect with --storage memory")),
        ("--durability sync", Logged("--durability has no effect")),
        ("--cache-size 17MiB", Logged("--cache-size has no effect")),
        ("--storage-compression lz4", Logged("--storage-compression has no effect")),
    ],
];

/// The restarts of one of four nodes. The last node is down, and the layout has changed a strategy.
const IN_A_CLUSTER: &[Restart] = &[
    &[("--gossip false", Logged("run `quorate leave`"))],
    &[("--peer-secret-file secret", Logged("has none"))],
    &[("--hints-max 1 --shards 1", Applied(refuses_hints))],
    &[
        ("--evict-after 0s", Applied(|node| !body(node, "/gossip/members").contains("node-4"))),
        ("--zone rack-7", Reported("rack-7")),
        ("--weight 2", Reported(r#""weight":2"#)),
        ("--strategy new:=lww,kept:=lww", Reported(r#"{"kept:":"lww","new:":"lww"}"#)),
    ],
    &[("--stay-when-left", Applied(stays_after_leaving))],
];

fn port(node: &Node, flag: &str) -> u16 {
    node.flag(flag).parse().expect("a port")
}

fn path(node: &Node, name: &str) -> PathBuf {
    node.directory.with_file_name(name)
}

fn file(node: &Node, name: &str) -> String {
    fs::read_to_string(path(node, name)).unwrap_or_default()
}

fn body(node: &Node, path: &str) -> String {
    String::from_utf8(node.get(path).body).expect("text")
}

fn serves_redis(port: u16) -> bool {
    let (mut stream, mut reply) = (TcpStream::connect(("127.0.0.1", port)).expect("connects"), [0; 5]);
    stream.write_all(b"PING\r\n").and_then(|()| stream.read_exact(&mut reply)).is_ok() && reply == *b"+PONG"
}

fn serves_tls(node: &Node) -> bool {
    node.cli(&["status", "--tls-ca", path(node, "own-ca.pem").to_str().expect("text")]).is_ok()
}

fn may_write_from(node: &Node, origin: &str) -> bool {
    let headers = [("Origin", origin), ("Content-Type", "application/json")];
    node.request("PUT", "/api/v1/data/from-a-page", &headers, br#"{"value":1}"#).status == 200
}

fn calls_query_handler(node: &Node) -> bool {
    node.post("/gossip/query", &json!({ "name": "load", "timeout_ms": 100 }));
    node.log().contains("cannot get a response to the query load")
}

fn refuses_hints(node: &Node) -> bool {
    (0..30).for_each(|key| drop(node.write(&key.to_string(), &json!(1))));
    node.metric(r#"quorate_hints_total{outcome="refused"}"#) > 0
}

fn stays_after_leaving(node: &Node) -> bool {
    node.request("POST", "/gossip/leave", &[], b"");
    node.log().contains("waiting for the process to be stopped")
}

/// Runs the command that the node suggests for a flag.
fn follow_advice(node: &Node, flag: &str, applied: &str) {
    let advice = || {
        let status = node.cli(&["status"]).expect("responds");
        status.split('`').find(|part| part.starts_with(&format!("quorate layout apply {flag}"))).map(str::to_owned)
    };
    let command = eventually(flag, TIMEOUT, advice);
    node.wait_log(&command);
    assert!(!body(node, "/api/v1/layout").contains(applied));
    assert!(!node.cli(&["members"]).expect("responds").contains(applied));
    let words: Vec<_> = command.split(' ').skip(1).map(|word| word.trim_matches('\'')).chain(["--yes"]).collect();
    node.wait_ready();
    node.cli(&words).expect(&command);
    wait_until(&command, || body(node, "/api/v1/layout").contains(applied) && advice().is_none());
}

/// Starts a stopped node with the flags, checks their effects, and stops it.
fn restart(node: &mut Node, rows: Restart, other: &Node) {
    let fill = |flags: &str| {
        let ports = [("FREE", free_port()), ("OWN", node.port), ("OTHER", other.port)];
        ports.iter().fold(flags.to_owned(), |flags, (name, port)| flags.replace(name, &port.to_string()))
    };
    let line = rows.iter().map(|(flags, _)| fill(flags)).collect::<Vec<_>>().join(" ");
    let flags: Vec<&str> = line.split(' ').collect();
    // The unchanged settings are in the environment, so that flags can override them.
    let mut command = quorate(&["serve"]);
    command.args(&flags).current_dir(path(node, ".")).env("QUORATE_DATA_DIR", &node.directory);
    command.env("QUORATE_NODE_ID", &node.id).env("QUORATE_PORT", node.port.to_string());
    node.set_flags(&flags);
    if flags.contains(&"--port") {
        node.port = port(node, "--port");
    }
    fs::write(node.log_path(), "").expect("truncates");
    node.spawn(command);
    wait_until("the node listens or exits", || !node.is_running() || TcpStream::connect(node.address()).is_ok());
    for &(flags, effect) in rows {
        match effect {
            Applied(holds) => wait_until(flags, || holds(node)),
            Served(path, text) => wait_until(flags, || body(node, path).contains(text)),
            Logged(text) => node.wait_log(text),
            Rejected(text) => {
                // A file may yet be corrected, so a service manager retries.
                let code = if flags.contains("-file") { 1 } else { 2 };
                return assert!(node.wait_exit().code() == Some(code) && node.log().contains(text), "{flags}");
            }
            Reported(applied) => follow_advice(node, flags.split(' ').next().expect("a flag"), applied),
        }
    }
    assert!(node.terminate().success(), "{line}");
}

#[test]
fn every_flag_is_applied_rejected_or_reported_after_a_restart() {
    let (_, help, _) = outcome(&mut quorate(&["serve", "--help"]));
    let listed = help.lines().filter_map(|line| line.strip_prefix("      --")?.split([' ', '[']).next());
    let words = ALONE.iter().chain(IN_A_CLUSTER).copied().flatten().flat_map(|(flags, _)| flags.split(' '));
    let covered: BTreeSet<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
    assert_eq!(covered, listed.filter(|flag| *flag != "check").collect(), "every flag needs a row");

    let mut cluster = Cluster::settled(4);
    let alone = &mut cluster.node("alone", &[]);
    let [member, other, _, down] = &mut cluster.nodes[..] else { unreachable!() };
    alone.start_and_wait(&[]);
    fs::write(path(alone, "config"), "[tag]\nsource = 'from-the-file'").expect("writes");
    fs::write(path(alone, "tokens"), "admin admin-token-01234567890").expect("writes");
    fs::write(path(member, "secret"), "correct horse battery staple").expect("writes");
    Certificates::make(&path(alone, "."), "own");
    assert_eq!(alone.write("key", &json!(1)).status, 200);
    member.cli(&["layout", "apply", "--strategy", "old:=lww,kept:=lww", "--yes"]).expect("is applied");
    down.terminate();
    for (node, restarts) in [(alone, ALONE), (member, IN_A_CLUSTER)] {
        node.terminate();
        restarts.iter().for_each(|rows| restart(node, rows, other));
    }
}
