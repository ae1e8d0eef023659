//! `/ws`: the live view of a cluster through one of its nodes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::support::socket::Watcher;
use crate::support::{Cluster, TIMEOUT};
use quorate_core::event::{Event, EventKind, OperationKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::membership::State;
use quorate_core::view::{LiveMessage, WatchView};
use serde_json::json;

fn names(message: &LiveMessage) -> BTreeSet<String> {
    message.nodes.iter().map(|report| report.node.to_string()).collect()
}

fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("a valid name")
}

#[test]
fn one_node_shows_the_whole_cluster_and_a_write_from_its_request_to_its_quorum() {
    let cluster = Cluster::start(3, &[]);
    let mut watcher = Watcher::open(&cluster.nodes[0], "");
    let hello = watcher.hello();
    assert_eq!(names(&hello), ["node-1", "node-2", "node-3"].map(String::from).into());
    for report in &hello.nodes {
        let view = report.view.as_ref().expect("every node reports its view");
        assert!(view.not_ready.is_none() && view.members.len() == 3, "{view:?}");
        assert!(report.load.is_some());
    }
    let (server, ring) = (hello.server.expect("the hello describes the server"), hello.ring.expect("a ring"));
    assert_eq!((server.node, ring.owners.len(), ring.tokens.len()), (node("node-1"), 3, 450));

    assert_eq!(cluster.nodes[1].write("cart", &json!("milk")).status, 200);
    let mut events: Vec<Event> = Vec::new();
    let is_about = |event: &Event, name: &str| event.kind.key().is_some_and(|key| key.as_str() == name);
    watcher.until("all three replicas have stored the write", |message| {
        events.extend(message.events.iter().cloned());
        let stored = |event: &&Event| matches!(event.kind, EventKind::Stored { .. }) && is_about(event, "cart");
        let met = |event: &Event| matches!(event.kind, EventKind::QuorumMet { operation: OperationKind::Put, .. });
        (events.iter().filter(stored).count() == 3 && events.iter().any(met)).then_some(())
    });
    // The causal chain of each replica's write leads back to the request, on whichever node it is stored.
    let request =
        events.iter().find(|event| matches!(event.kind, EventKind::Requested { .. })).expect("the request is reported");
    for stored in events.iter().filter(|event| matches!(event.kind, EventKind::Stored { .. })) {
        let mut cause = Some(stored.id);
        while let Some(event) = cause.filter(|id| *id != request.id) {
            cause = events.iter().find(|known| known.id == event).expect("the causal chain is complete").cause;
        }
        assert_eq!(cause, Some(request.id), "{stored:?}");
    }
}

#[test]
fn the_replicas_of_a_watched_key_are_shown_and_follow_its_writes() {
    let cluster = Cluster::start(3, &[]);
    let mut watcher = Watcher::open(&cluster.nodes[2], "");
    watcher.hello();
    let key = Key::new("cart").expect("a valid key");
    watcher.subscribe(&WatchView { keys: vec![key.clone()], slice: Some(3) });
    for value in ["milk", "bread"] {
        cluster.nodes[0].write("cart", &json!(value));
        watcher.until("all owners show the value", |message| {
            let view = message.keys.iter().find(|view| view.key == key)?;
            let shown = view.replicas.iter().flat_map(|replica| &replica.versions);
            let count = shown.filter(|version| version.value.as_deref() == Some(value)).count();
            (count == 3 && view.primaries.len() == 3).then_some(())
        });
    }
}

#[test]
fn a_late_watcher_sees_which_nodes_detected_a_death() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.nodes[2].kill();
    cluster.nodes[0].wait_status("node-3", "dead", TIMEOUT);
    cluster.nodes[1].wait_status("node-3", "dead", TIMEOUT);
    let hello = Watcher::open(&cluster.nodes[0], "").hello();
    let changes = hello.events.iter().filter_map(|event| match &event.kind {
        EventKind::MemberChanged { change } if change.node == node("node-3") => Some((&event.node, change)),
        _ => None,
    });
    let reporters: BTreeSet<&NodeId> = changes.map(|(reporter, _)| reporter).collect();
    assert!(reporters.contains(&node("node-1")) && reporters.contains(&node("node-2")), "{reporters:?}");
    let dead =
        hello.nodes.iter().find(|report| report.node == node("node-3")).expect("the dead node is still a member");
    assert!(dead.view.as_ref().is_some_and(|view| view.not_ready.is_some()));
    let seen = hello.nodes.iter().filter_map(|report| report.view.as_ref()).flat_map(|view| &view.members);
    assert_eq!(seen.filter(|member| member.state == State::Dead).count(), 2);
}

#[test]
fn a_reconnecting_watcher_resumes_its_stream() {
    let cluster = Cluster::start(1, &[]);
    let mut watcher = Watcher::open(&cluster.nodes[0], "");
    let stream = watcher.hello().server.expect("the hello describes the server").stream;
    let last = watcher.next().seq;
    drop(watcher);
    let mut again = Watcher::open(&cluster.nodes[0], &format!("?stream={stream}&since={last}"));
    assert_eq!(again.next().seq, last + 1);
    let mut other = Watcher::open(&cluster.nodes[0], &format!("?stream={}&since={last}", stream ^ 1));
    other.hello();
}

#[test]
fn plain_requests_and_foreign_origins_are_rejected() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let plain = node.get("/ws");
    assert_eq!((plain.status, plain.code().as_str()), (426, "upgrade_required"));
    let upgrade = [("Connection", "Upgrade"), ("Upgrade", "websocket"), ("Sec-WebSocket-Version", "13")];
    let key = ("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==");
    let from = |origin| node.request("GET", "/ws", &[&upgrade[..], &[key, ("Origin", origin)]].concat(), b"");
    assert_eq!(from("http://evil.example").status, 403);
}

#[test]
fn watchers_that_never_read_affect_neither_memory_nor_latency() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let load = |count: u32| {
        let mut took: Vec<Duration> = (0..count)
            .map(|number| {
                let begun = Instant::now();
                assert_eq!(node.write(&format!("k{}", number % 50), &json!("x".repeat(100))).status, 200);
                begun.elapsed()
            })
            .collect();
        took.sort_unstable();
        took[took.len() / 2]
    };
    load(200);
    let (memory, latency) = (node.resident_bytes(), load(300));
    let stalled: Vec<Watcher> = (0..20).map(|_| Watcher::open(node, "")).collect();
    let watched = load(1_500);
    let grown = node.resident_bytes().saturating_sub(memory);
    drop(stalled);
    assert!(grown < 48 * 1_024 * 1_024, "{grown} bytes more");
    assert!(watched < latency * 3 + Duration::from_millis(5), "{watched:?} after {latency:?}");
}
