//! Requests that are part of a distributed trace (W3C Trace Context).

use serde_json::json;

use crate::support::{Cluster, wait_until};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const PARENT: (&str, &str) = ("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");

#[test]
fn a_request_is_found_by_its_trace_id_in_the_logs_of_all_nodes() {
    let cluster = Cluster::start_with(3, &["--log-format", "json"], |node| node.log_filter = "quorate=debug");
    let [first, others @ ..] = &cluster.nodes[..] else { panic!("there are three") };
    let headers = [PARENT, ("Content-Type", "application/json")];
    let response =
        first.request("PUT", "/api/v1/data/cart", &headers, json!({ "value": "milk" }).to_string().as_bytes());
    assert_eq!((response.status, response.header("x-request-id")), (200, Some(&TRACE[16..])), "{response:?}");
    let trace_response = response.header("traceresponse").expect("the response names the trace");
    let span = trace_response
        .strip_prefix(&format!("00-{TRACE}-"))
        .and_then(|rest| rest.strip_suffix("-00"))
        .expect(trace_response);

    let logged = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
    let lines: Vec<_> = first.log().lines().map(logged).filter(|line| line["trace_id"] == TRACE).collect();
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_eq!((&lines[0]["request"], &lines[0]["span_id"]), (&json!(TRACE[16..]), &json!(span)));
    for node in others {
        wait_until("each other owner logs its part", || {
            let log = node.log();
            let mut lines = log.lines().map(logged).filter(|line| line["request"] == TRACE[16..]);
            lines.any(|line| line["message"].as_str().is_some_and(|text| text.contains("\"cart\"")))
        });
    }

    for (header, value) in [PARENT, ("traceparent", "no trace")] {
        let named =
            first.request("GET", "/api/v1/data/cart", &[(header, value), ("X-Request-Id", "00000000000000ff")], b"");
        assert_eq!((named.status, named.header("x-request-id")), (200, Some("00000000000000ff")));
        assert_eq!(named.header("traceresponse").is_some(), (header, value) == PARENT, "{named:?}");
    }
}
