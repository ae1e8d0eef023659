//! Each recipient of a query replies once, and queries complete in time.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::{Cluster, SECOND, event_name, members, name};
use crate::broadcast::{
    Audience, BroadcastMessage, HEALTH, Notification, Query, QueryId, QueryRequest, QueryResult, RefusedError, Reply,
};
use crate::id::NodeId;
use crate::limits;
use crate::time::Time;

fn query_request(text: &str, timeout: Duration, to: Audience) -> QueryRequest {
    QueryRequest { name: event_name(text), payload: Bytes::from_static(b"?"), timeout, to }
}

impl Cluster {
    fn send_query(&mut self, place: usize, request: QueryRequest) -> Result<QueryId, RefusedError> {
        self.call(place, |gossip, now, members, out| gossip.send_query(now, request, members, out))
    }

    fn query_result(&self, place: usize) -> Option<(Time, &QueryResult)> {
        self.nodes[place].notifications.iter().find_map(|(at, notification)| match notification {
            Notification::Responses(result) => Some((*at, result)),
            _ => None,
        })
    }

    /// Returns the queries delivered to a node.
    fn incoming_queries(&self, place: usize) -> Vec<(NodeId, QueryId)> {
        let delivered = self.nodes[place].notifications.iter().filter_map(|(_, notification)| match notification {
            Notification::Query { from, id, .. } => Some((from.clone(), *id)),
            _ => None,
        });
        delivered.collect()
    }

    /// Makes every node except the `silent` ones reply to its queries.
    fn respond_to_all(&mut self, silent: &[usize]) {
        for place in (0..self.nodes.len()).filter(|place| !silent.contains(place)) {
            for (from, id) in self.incoming_queries(place) {
                let text = alloc::format!("n{place}");
                let said = self.call(place, |g, now, _, out| g.respond(now, &from, id, Bytes::from(text), out));
                assert_eq!(said, Ok(()));
            }
        }
    }
}

#[test]
fn a_health_query_reaches_50_members_with_25_percent_loss() {
    for seed in 0..5 {
        let mut cluster = Cluster::started(50, seed, 250_000);
        for place in 0..50 {
            cluster.call(place, |gossip, _, _, _| gossip.set_ready(place != 3));
        }
        let begin = cluster.now;
        let id = cluster.send_query(0, query_request(HEALTH, 10 * SECOND, Audience::All)).expect("asked");
        cluster.run(12 * SECOND);
        let (at, result) = cluster.query_result(0).expect("completed");
        assert_eq!((result.id, result.missing.len(), result.replies.len()), (id, 0, 50));
        assert!(at.since(begin) < 9 * SECOND, "completes once all have replied: {:?}", at.since(begin));
        for (node, reply) in &result.replies {
            let Reply::Health(health) = reply else { panic!("{node} replied {reply:?}") };
            assert_eq!((health.is_ready, health.alive, health.dead), (*node != name("n3"), 50, 0));
        }
    }
}

#[test]
fn a_retried_query_is_delivered_once() {
    let mut cluster = Cluster::started(5, 1, 500_000);
    cluster.send_query(2, query_request("which version?", 20 * SECOND, Audience::All)).expect("asked");
    cluster.run(8 * SECOND);
    assert!((0..5).all(|place| cluster.incoming_queries(place).len() == 1), "once per node, including the sender");
    cluster.respond_to_all(&[]);
    cluster.run(10 * SECOND);
    let (_, result) = cluster.query_result(2).expect("completed");
    let mut said: Vec<_> = result.replies.clone();
    said.sort_by(|one, other| one.0.cmp(&other.0));
    let expected = (0..5).map(|place| alloc::format!("n{place}"));
    let expected: Vec<_> = expected.map(|text| (name(&text), Reply::Response(Bytes::from(text)))).collect();
    assert_eq!((said, result.missing.len()), (expected, 0));
}

#[test]
fn a_query_reaches_only_its_audience() {
    let tags = [(String::from("role"), String::from("web"))].into();
    let nodes = ["n3", "n1", "n3", "n9"].map(name).to_vec();
    for (to, expected, missing) in [
        (Audience::Tags(tags), &["n0", "n5"][..], &[][..]),
        (Audience::Nodes(nodes), &["n1", "n3"], &["n9"]),
        (Audience::Nodes(Vec::new()), &[], &[]),
    ] {
        let mut cluster = Cluster::started(8, 2, 0);
        cluster.send_query(4, query_request(HEALTH, SECOND, to)).expect("asked");
        cluster.run(SECOND);
        let (_, result) = cluster.query_result(4).expect("completed");
        let mut said: Vec<_> = result.replies.iter().map(|(node, _)| node.as_str()).collect();
        said.sort_unstable();
        assert_eq!(said, expected);
        assert_eq!(result.missing.iter().map(NodeId::as_str).collect::<Vec<_>>(), missing);
    }
}

#[test]
fn a_query_times_out_on_silent_members_and_does_not_wait_for_dead_ones() {
    let mut cluster = Cluster::started(6, 3, 0);
    let begin = cluster.now;
    cluster.send_query(0, query_request("anyone?", 3 * SECOND, Audience::All)).expect("asked");
    cluster.run(SECOND);
    cluster.respond_to_all(&[4]);
    cluster.run(3 * SECOND);
    let (at, result) = cluster.query_result(0).expect("completed");
    assert_eq!((at.since(begin), result.replies.len(), &result.missing[..]), (3 * SECOND, 5, &[name("n4")][..]));

    let mut cluster = Cluster::started(6, 3, 0);
    let begin = cluster.now;
    cluster.send_query(0, query_request("anyone?", 30 * SECOND, Audience::All)).expect("asked");
    cluster.run(SECOND);
    cluster.respond_to_all(&[4]);
    cluster.run(SECOND);
    assert!(cluster.query_result(0).is_none(), "n4 may still respond");
    cluster.nodes[0].members = members(0, 6, &[4]);
    cluster.run(SECOND);
    let (at, result) = cluster.query_result(0).expect("completed");
    assert!(at.since(begin) < 3 * SECOND && result.missing == [name("n4")], "{result:?}");
}

#[test]
fn an_unknown_reserved_query_gets_an_unknown_reply() {
    let mut cluster = Cluster::started(2, 4, 0);
    let query = query_request("quorate.mood", SECOND, Audience::All);
    assert!(matches!(cluster.send_query(0, query), Err(RefusedError::Reserved { .. })));
    // As sent by a later release with more built-in queries.
    let query = Query { id: QueryId(7), name: event_name("quorate.mood"), payload: Bytes::new(), timeout_ms: 1_000 };
    let (handled, out) = cluster.receive(1, "n0", BroadcastMessage::Query(query));
    assert_eq!(handled, Ok(()));
    let unknown = BroadcastMessage::Reply { id: QueryId(7), reply: Reply::Unknown };
    assert_eq!((out.sends, out.notifications), ([(name("n0"), unknown)].to_vec(), Vec::new()));
}

#[test]
fn finished_queries_do_not_count_against_the_limits() {
    let mut cluster = Cluster::started(2, 6, 0);
    for _ in 0..=limits::INCOMING_QUERIES_MAX {
        cluster.send_query(0, query_request(HEALTH, limits::TIMEOUT_MAX, Audience::All)).expect("accepted");
        cluster.run(SECOND / 10);
        let (_, result) = cluster.query_result(0).expect("completed");
        assert_eq!(result.replies.len(), 2, "{result:?}");
        cluster.nodes[0].notifications.clear();
    }
}

#[test]
fn too_many_queries_are_rejected() {
    let mut cluster = Cluster::started(3, 5, 0);
    for _ in 0..limits::OUTGOING_QUERIES_MAX {
        cluster.send_query(0, query_request("anyone?", SECOND, Audience::All)).expect("asked");
    }
    assert!(matches!(
        cluster.send_query(0, query_request("anyone?", SECOND, Audience::All)),
        Err(RefusedError::Busy { .. })
    ));
    cluster.run(2 * SECOND);
    cluster.send_query(0, query_request("anyone?", SECOND, Audience::All)).expect("accepted after the others time out");
    for timeout in [Duration::ZERO, 61 * SECOND] {
        assert!(matches!(
            cluster.send_query(0, query_request("anyone?", timeout, Audience::All)),
            Err(RefusedError::Bounds(_))
        ));
    }
}
