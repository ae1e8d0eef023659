//! Tests of a shard whose rows must be loaded before it reads them.

use super::*;
use crate::change_log::LogQuery;
use crate::id::RequestId;
use crate::layout::ChangeSet;
use crate::limits;
use crate::message::{FeedMessage, ListFilter, ListMessage, ListPart};
use crate::prefetch::Prefetch;

pub(super) type ScanRange = (Space, Vec<u8>, Option<Vec<u8>>);

impl Disk {
    /// Like a real disk, this one loads no more than the range of a scan.
    pub(super) fn note_scan(&self, space: Space, from: &[u8], to: Option<&[u8]>) {
        let covers = |(of, first, end): &ScanRange| {
            *of == space && **first <= *from && end.as_deref().is_none_or(|end| to.is_some_and(|to| to <= end))
        };
        if self.dry_run.get().is_some() && !self.loaded.borrow().iter().rev().any(covers) {
            self.loaded.borrow_mut().push((space, from.to_vec(), to.map(<[u8]>::to_vec)));
            self.dry_run.set(Some(false));
        }
    }
}

impl Prefetch for Disk {
    fn is_loaded(&self, reads: &mut dyn FnMut()) -> bool {
        if self.is_cold {
            return false;
        }
        self.dry_run.set(Some(true));
        reads();
        self.dry_run.take() == Some(true)
    }
}

/// A scan whose range grows with the clock would never be loaded, and its job would poll forever.
#[test]
fn every_background_job_gets_its_rows_loaded() {
    let timers_and_messages = |has_prefetch: bool| {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        let feed = ChangeSet { feed_retention: Some(Duration::from_secs(5)), ..ChangeSet::default() };
        let layout = cluster.rings.layout().with_all(&feed, &cluster.config.cluster).expect("it is valid");
        (cluster.rings, cluster.config) = (Rings::settled(layout, &cluster.config.cluster), Config::default());
        for name in ["a", "b", "c"] {
            cluster.restart(name);
            cluster.shards.get_mut(&node(name)).filter(|_| has_prefetch).into_iter().for_each(Shard::enable_prefetch);
        }
        cluster.send_request("a", with_ttl(1, put(&key, "1"))).expect("it is written");
        cluster.run(20_000);
        cluster.counter
    };
    let [without, with] = [false, true].map(timers_and_messages);
    assert!(with < 3 * without, "{with} instead of {without}");
}

fn list_query(cluster: &Cluster, key: &Key, request: RequestId) -> ShardMessage {
    let (at, layout) = (Position::of(key), cluster.rings.id);
    let wanted = ListFilter { prefix: String::new(), values: false, rows_max: limits::STEP_ROWS_MAX };
    let parts = Vec::from([ListPart { first: at, last: at, known: None }]);
    ShardMessage::List(ListMessage::Request { request, layout, under: cluster.rings.layout().version(), wanted, parts })
}

fn feed_query(cluster: &Cluster, _: &Key, request: RequestId) -> ShardMessage {
    let query = LogQuery { after: None, rows_max: 1 };
    ShardMessage::Feed(FeedMessage::Query { request, layout: cluster.rings.id, query })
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
        cluster.disk("a").loaded.get_mut().extend(Space::ALL.map(|space| (space, Vec::new(), None)));
        cluster.now = cluster.now + Duration::from_millis(10);
        cluster.step("a", Input::Timer);
        assert_eq!(cluster.sent.len(), 1);
        cluster.run(0);
        let responses = cluster.sent.iter().map(|(_, _, message)| match message {
            ShardMessage::List(ListMessage::Response { request, .. })
            | ShardMessage::Feed(FeedMessage::Page { request, .. }) => *request,
            other => panic!("not a response: {other:?}"),
        });
        assert_eq!(responses.collect::<Vec<_>>(), requests);
    }
}

#[test]
fn a_probe_does_not_overtake_a_query_that_waits_for_its_rows() {
    let (mut cluster, key) = start(&["a", "b", "c"]);
    cluster.shards.get_mut(&node("a")).expect("it runs").enable_prefetch();
    cluster.disk("a").is_cold = true;
    let request = cluster.shards.get_mut(&node("b")).expect("it runs").context.next_request_id();
    let probe = ShardMessage::Probe { request };
    for message in [list_query(&cluster, &key, request), probe] {
        cluster.step("a", Input::Message { from: node("b"), envelope: envelope(&key, message) });
    }
    cluster.run(10);
    assert_eq!(cluster.sent, []);

    cluster.disk("a").is_cold = false;
    cluster.run(10);
    assert!(matches!(cluster.sent[..], [(.., ShardMessage::List(_)), (.., ShardMessage::Probed { .. })]));
}

#[test]
fn reads_that_have_waited_for_the_disk_hold_a_bounded_size_of_values() {
    const MIB: usize = 1 << 20;
    let (mut cluster, key) = start(&["a", "b", "c"]);
    cluster.send_request("a", put(&key, &"1".repeat(MIB))).expect("it is written");
    cluster.run(1_000);
    cluster.shards.get_mut(&node("a")).expect("it runs").enable_prefetch();
    cluster.disk("a").is_cold = true;
    cluster.silent(&["b", "c"]);
    let reads = [1, 2].map(|quorum| (0..200).map(|_| cluster.request("a", of(quorum, get(&key)))).collect::<Vec<_>>());

    cluster.disk("a").is_cold = false;
    cluster.now = cluster.now + Duration::from_millis(10);
    cluster.step("a", Input::Timer);
    assert_eq!(cluster.replies.len(), 8, "the responses of one step");
    cluster.step("a", Input::Timer);
    assert_eq!(cluster.replies.len(), 16, "the next step needs no pause");
    cluster.run(100);
    assert!(reads[0].iter().all(|token| cluster.replies[token].is_ok()));
    let refused = reads[1].iter().filter(|token| cluster.replies.get(token) == Some(&Err(RequestError::Overloaded)));
    assert_eq!(refused.count(), 8, "192 wait for their quorum");
}
