//! Tests of a backlog of list and feed queries, which builds up while the disk is slow.

use super::*;
use crate::change_log::LogQuery;
use crate::id::RequestId;
use crate::limits;
use crate::message::{FeedMessage, ListFilter, ListMessage, ListPart};
use crate::prefetch::Prefetch;

impl Prefetch for Disk {
    fn is_loaded(&self, _: &mut dyn FnMut()) -> bool {
        !self.is_cold
    }
}

fn list_query(cluster: &Cluster, key: &Key, request: RequestId) -> ShardMessage {
    let (at, layout) = (Position::of(key), cluster.rings.id);
    let wanted = ListFilter { prefix: String::new(), values: false, rows_max: limits::STEP_ROWS_MAX };
    let parts = Vec::from([ListPart { first: at, last: at, known: None }]);
    ShardMessage::List(ListMessage::Ask { request, layout, under: cluster.rings.layout().version(), wanted, parts })
}

fn feed_query(cluster: &Cluster, _: &Key, request: RequestId) -> ShardMessage {
    FeedMessage::Query(cluster.rings.id, LogQuery { after: None, rows_max: 1 }).into_message(request)
}

#[test]
fn a_backlog_is_served_in_order_without_delay_and_one_query_per_step() {
    for query in [list_query, feed_query] {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        cluster.shards.get_mut(&node("a")).expect("it runs").enable_prefetch();
        cluster.disk("a").is_cold = true;
        let context = &mut cluster.shards.get_mut(&node("b")).expect("it runs").context;
        let requests: Vec<RequestId> = (0..1_000).map(|_| context.next_request_id()).collect();
        for request in &requests {
            let envelope = envelope(&key, query(&cluster, &key, *request));
            cluster.step("a", Input::Message { from: node("b"), envelope });
        }
        cluster.run(10);
        assert_eq!(cluster.sent, []);

        cluster.disk("a").is_cold = false;
        cluster.now = cluster.now + Duration::from_millis(10);
        cluster.step("a", Input::Timer);
        assert_eq!(cluster.sent.len(), 1);
        cluster.run(0);
        let responses = cluster.sent.iter().map(|(_, _, message)| match message {
            ShardMessage::List(ListMessage::Ask { request, .. } | ListMessage::Answer { request, .. }) => *request,
            other => panic!("not a response: {other:?}"),
        });
        assert_eq!(responses.collect::<Vec<_>>(), requests);
    }
}
