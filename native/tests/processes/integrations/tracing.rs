//! Spans over OTLP, decoded by OpenTelemetry's own protobuf definitions for Python.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::{Server, has_python_module, python};
use crate::redis::{eventual, open_ports, strong};
use crate::support::{Cluster, Node, TIMEOUT, eventually, free_port, wait_until};

/// Prints the spans of concatenated requests, which protobuf merges into one.
const DECODE: &str = r#"
import json, sys
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
request = ExportTraceServiceRequest.FromString(open(sys.argv[1], "rb").read())
values = lambda pairs: {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in pairs}
print(json.dumps([
    {"name": span.name, "trace": span.trace_id.hex(), "id": span.span_id.hex(), "parent": span.parent_span_id.hex(),
     "kind": span.kind, "error": span.status.message, "start": span.start_time_unix_nano, "end": span.end_time_unix_nano,
     **values(spans.resource.attributes), **values(span.attributes)}
    for spans in request.resource_spans for scope in spans.scope_spans for span in scope.spans]))
"#;

struct Collector {
    server: Server,
    received: Vec<u8>,
}

impl Collector {
    /// Waits for a server span that matches, and returns it with its children.
    fn trace(&mut self, is_wanted: impl Fn(&Value) -> bool) -> (Value, Vec<Value>) {
        let file = tempfile::NamedTempFile::new().expect("a file");
        eventually("the span is exported", TIMEOUT, || {
            for (target, headers, body) in self.server.requests.try_iter() {
                assert_eq!(
                    (&*target, headers["content-type"].as_bytes()),
                    ("/v1/traces", &b"application/x-protobuf"[..])
                );
                self.received.extend(body);
            }
            fs::write(file.path(), &self.received).expect("writes");
            let spans = python(DECODE, &[file.path().to_str().expect("text")]).as_array()?.clone();
            let server = spans.iter().find(|span| span["kind"] == 2 && is_wanted(span))?.clone();
            let is_child = |span: &Value| span["parent"] == server["id"] && span["trace"] == server["trace"];
            Some((server.clone(), spans.into_iter().filter(is_child).collect()))
        })
    }
}

/// Sends a request within the trace of this number, and returns the trace's ID.
fn traced(node: &Node, line: &str, number: u32, flags: &str) -> String {
    let (trace, (method, path)) = (format!("{number:032x}"), line.split_once(' ').expect("two words"));
    let headers =
        [("traceparent", &*format!("00-{trace}-00f067aa0ba902b7-{flags}")), ("Content-Type", "application/json")];
    let response = node.request(method, path, &headers, if method == "PUT" { br#"{"value":"secret"}"# } else { b"" });
    assert!(
        response.status == 200 && response.header("traceresponse").is_some_and(|text| text.ends_with(flags)),
        "{response:?}"
    );
    trace
}

fn peers(children: &[Value]) -> BTreeSet<&str> {
    children.iter().map(|span| span["quorate.peer"].as_str().expect("a peer")).collect()
}

#[test]
fn a_request_has_a_server_span_with_a_child_for_each_contacted_peer() {
    if !has_python_module("opentelemetry.proto") {
        return;
    }
    let mut collector =
        Collector { server: Server::start(|_, _| Some((StatusCode::OK, "".into()))), received: Vec::new() };
    let flags = ["--otlp-endpoint", &collector.server.url, "--trace-sample-ratio", "1"];
    let cluster = Cluster::start_with(3, &flags, open_ports);
    cluster.wait_voters();
    let node = &cluster.nodes[0];
    let unsampled = traced(node, "PUT /api/v1/data/secret", 1, "00");
    for (number, (line, name, least)) in (2..).zip([
        ("PUT /api/v1/data/secret", "PUT /api/v1/data/{key}", 2),
        ("GET /api/v1/data/secret?r=3", "GET /api/v1/data/{key}", 2),
        ("GET /api/v1/keys?prefix=secret", "GET /api/v1/keys", 1),
        ("PUT /api/v1/strong/data/secret", "PUT /api/v1/strong/data/{key}", 1),
        ("GET /api/v1/strong/data/secret", "GET /api/v1/strong/data/{key}", 1),
    ]) {
        let trace = traced(node, line, number, "01");
        let (server, children) = collector.trace(|span| span["trace"] == trace);
        let found = ["name", "parent", "service.name", "service.instance.id", "http.response.status_code"]
            .map(|field| &server[field]);
        assert_eq!(json!(found), json!([name, "00f067aa0ba902b7", "quorate", "node-1", 200]));
        assert!(children.len() >= least && peers(&children).len() == children.len(), "{line}: {children:?}");
        assert!(peers(&children).is_subset(&["node-2", "node-3"].into()), "{children:?}");
        assert!(children.iter().all(|child| child["start"].as_u64() >= server["start"].as_u64()
            && child["end"].as_u64() > child["start"].as_u64()));
        assert!(children.iter().any(|child| child["error"] == ""), "{line}: {children:?}");
    }
    for (mut client, keyspace, least) in [(eventual(node), "eventual", 2), (strong(node), "strong", 1)] {
        assert_eq!(client.run("SET secret-2 secret"), "+OK");
        let (server, children) = collector.trace(|span| span["name"] == "SET" && span["quorate.keyspace"] == keyspace);
        assert!(server["parent"] == "" && children.len() >= least, "{server} {children:?}");
    }

    cluster.nodes[2].signal("STOP");
    let trace = traced(node, "PUT /api/v1/data/secret-3", 9, "01");
    let (_, children) = collector.trace(|span| span["trace"] == trace);
    assert!(
        children.iter().any(|span| span["quorate.peer"] == "node-3" && span["error"] == "no response"),
        "{children:?}"
    );
    let has = |bytes: &[u8]| collector.received.windows(bytes.len()).any(|part| part == bytes);
    assert!(!has(b"secret") && !has(&u128::from_str_radix(&unsampled, 16).expect("digits").to_be_bytes()));
}

#[test]
fn the_standard_variables_configure_an_export_that_is_retried_until_it_succeeds() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let collector = Server::start(|_, _| match REQUESTS.fetch_add(1, Ordering::Relaxed) {
        0 => Some((StatusCode::SERVICE_UNAVAILABLE, "sesame must wait".into())),
        _ => Some((StatusCode::OK, "".into())),
    });
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(root.path(), "a", &[]);
    let mut command = node.command(&[]);
    command.envs([
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &*collector.url),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-api-key=sesame"),
        ("OTEL_SERVICE_NAME", "session-store"),
        ("OTEL_TRACES_SAMPLER", "parentbased_always_off"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "1"),
    ]);
    node.spawn(command);
    node.wait_ready();
    let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    node.request("GET", "/api/v1/whoami", &[("traceparent", parent), ("tracestate", "vendor=kept")], b"");
    for _ in 0..2 {
        let (target, headers, body) = collector.requests.recv_timeout(TIMEOUT).expect("an export");
        assert_eq!((&*target, headers["x-api-key"].as_bytes()), ("/v1/traces", &b"sesame"[..]));
        let body = String::from_utf8_lossy(&body);
        assert!(body.contains("session-store") && body.contains("vendor=kept"), "{body}");
    }
    node.wait_log("able to export spans");
    node.wait_log("OTEL_BSP_MAX_QUEUE_SIZE is ignored");
    assert!(node.log().contains("*** must wait") && !node.log().contains("sesame"), "{}", node.log());
    assert_eq!(node.metric("quorate_spans_dropped_total"), 0);
}

#[test]
fn a_dead_or_stalled_collector_costs_only_spans() {
    let (root, stalled) = (tempfile::tempdir().expect("a directory"), Server::start(|_, _| None));
    for (name, url) in [("dead", format!("http://127.0.0.1:{}", free_port())), ("stalled", stalled.url.clone())] {
        let mut node = Node::new(root.path(), name, &["--otlp-endpoint", &url, "--trace-sample-ratio", "1"]);
        open_ports(&mut node);
        node.start_and_wait(&[]);
        // Each of these exceeds the queue, and would never end if a request waited for its span.
        wait_until("spans are dropped", || {
            let mut client = strong(&node);
            client.send(&vec![vec!["PING"]; 10_000]);
            (0..10_000).for_each(|_| assert_eq!(client.read().to_string(), "+PONG"));
            node.metric("quorate_spans_dropped_total") > 0
        });
        assert_eq!(node.write("key", &json!(1)).status, 200);
        assert!(node.terminate().success());
    }
}
