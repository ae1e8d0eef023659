//! Counters, sets, maps and changes to TTLs.

mod clients;
mod http;
pub(crate) mod partition;
mod retries;

use crate::support::Node;
use crate::support::http::Response;

/// Sends a change. `target` is a key, with an optional query.
pub(crate) fn change(node: &Node, target: &str, body: &str) -> Response {
    node.request("POST", &format!("/api/v1/data/{target}"), &[], body.as_bytes())
}

/// Replaces a key by a CRDT.
pub(crate) fn replace(node: &Node, target: &str, kind: &str, body: &str) -> Response {
    let content_type = format!("application/vnd.quorate.{kind}+json");
    node.request("PUT", &format!("/api/v1/data/{target}"), &[("Content-Type", &content_type)], body.as_bytes())
}
