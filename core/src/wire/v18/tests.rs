//! The bytes in these tests are those of release 0.3.0.

use alloc::vec;

use super::*;
use crate::change_log::LogPosition;
use crate::hash::Position;
use crate::id::{Address, Key, NodeId};
use crate::message::SeedReport;
use crate::wire::DecodeError;

const V18: ClusterVersion = ClusterVersion::new(18);
const REQUEST: RequestId = RequestId(7);
/// [`REQUEST`] with the mark.
const MARKED: &[u8] = b"\x87\x80\x80\x80\x80\x80\x80\x80\x80\x01";
const LAYOUT: LayoutId = LayoutId { epoch: 1, version: 2, hash: 3 };

fn key() -> Key {
    Key::new("a").expect("valid")
}

fn slice() -> Slice {
    Position::of(&key()).slice()
}

/// Returns an encoded envelope with a message for the key's shard.
fn frame(parts: &[&[u8]]) -> Vec<u8> {
    [&[0, 0, 0, 1, slice().number()][..], &parts.concat()].concat()
}

fn encode(message: ShardMessage, version: ClusterVersion) -> Vec<u8> {
    Envelope { cluster_version: Some(version), ..Envelope::new(None, Message::Shard(slice(), message)) }.encode()
}

#[track_caller]
fn decode(bytes: &[u8]) -> ShardMessage {
    match Envelope::decode(bytes).expect("a valid message").message {
        Message::Shard(_, message) => message,
        other => panic!("not for a shard: {other:?}"),
    }
}

/// Checks that a message has these bytes at version 18, and others at the newest version. Both decode to it.
#[track_caller]
fn assert_travels_as(message: &ShardMessage, parts: &[&[u8]]) {
    let old = frame(parts);
    assert_eq!(encode(message.clone(), V18), old);
    assert_eq!(decode(&old), *message);
    assert!(version_required_by_frame(&old) <= V18);

    let new = encode(message.clone(), ClusterVersion::NEWEST);
    assert_eq!(decode(&new), *message);
    assert!(version_required_by_frame(&new) > V18);
}

#[test]
fn the_forwarded_requests_of_the_release_keep_their_bytes() {
    for line in include_str!("forwards.txt").lines() {
        let byte = |at: usize| u8::from_str_radix(&line[at..at + 2], 16).expect("hexadecimal digits");
        let bytes: Vec<u8> = (0..line.len()).step_by(2).map(byte).collect();
        assert_eq!(decode_all::<Envelope>(&bytes), None, "the two forms cannot be confused");
        assert_eq!(decode_forward(&bytes).expect("a forwarded request").encode(), bytes);
    }
}

#[test]
fn the_flags_of_a_forwarded_request_travel_in_its_hop_count() {
    let body = Request::get(key());
    for (hops, is_retransmission, in_all_regions, count) in
        [(2, false, false, 0x02), (2, false, true, 0x82), (1, true, false, 0x00), (1, true, true, 0x80)]
    {
        let forward = ShardMessage::Forward {
            request: REQUEST,
            hops,
            body: body.clone().into(),
            is_retransmission,
            in_all_regions,
            grant: None,
        };
        assert_travels_as(&forward, &[&[6, 7, count], &codec::encode(&body)]);
    }
}

#[test]
fn the_feed_travels_in_the_prefix_of_a_list_request() {
    let query = LogQuery { after: None, rows_max: 5 };
    let query = FeedMessage::Query { request: REQUEST, layout: LAYOUT, query };
    assert_travels_as(&ShardMessage::Feed(query), &[b"\x0e\0\x07\0\0\0\0\x08", b"AAECAwAF", b"\x01\0\0"]);

    let rows = vec![(LogPosition(9), Some(key()))];
    let page = LogPage { slices: 1, rows, complete_to: LogPosition(9), has_more: true, ..LogPage::default() };
    let page = FeedMessage::Page { request: REQUEST, result: Ok(page) };
    assert_travels_as(&ShardMessage::Feed(page), &[b"\x0e\0\x07\0\0\0\0\x10", b"AQABAQkBAWEJAQAA", b"\x01\0\0"]);
}

#[test]
fn an_index_scan_travels_as_a_list_request_without_parts() {
    let bounded = (KeyRange::with_prefix("a"), &b"\x041:ab"[..]);
    let unbounded = (KeyRange::default(), &b"\x020:"[..]);
    for (range, text) in [bounded, unbounded] {
        let scan =
            ShardMessage::List(ListMessage::Scan { request: REQUEST, layout: LAYOUT, under: 2, range, rows_max: 5 });
        let fields = [b"\x01\x02\x03\x02", text, b"\0\x05\0"].concat();
        assert_eq!(encode(scan.clone(), V18), frame(&[b"\x0e\0", MARKED, &fields]));
        assert_eq!(decode(&frame(&[b"\x0e\0\x07", &fields])), scan);
    }
}

#[test]
fn a_list_request_without_parts_that_is_neither_is_rejected() {
    let bytes = frame(&[b"\x0e\0\x07\x01\x02\x03\x02\x039:a\0\x05\0"]);
    assert!(matches!(Envelope::decode(&bytes), Err(DecodeError::Content(_))));
}

#[test]
fn the_response_to_a_scan_is_recognised_by_its_request_id() {
    let run = |keys, is_finished| Ok(Some(IndexRun { keys, is_finished }));
    let object = [&b"\x01\x01a"[..], &codec::encode(&SiblingSet::default())].concat();
    let listed =
        |objects: &[u8], upto| [b"\0\x01\x01", objects, b"\0", &codec::encode(&(upto, Sum::EMPTY)), b"\0\0"].concat();
    for (result, fields) in [
        (run(vec![key()], false), listed(&object, slice().first())),
        (run(vec![key()], true), listed(&object, slice().last())),
        // The same as the listing of an empty slice.
        (run(vec![], true), listed(b"\0", slice().last())),
        (Ok(None), vec![0, 0, 0, 0]),
        (Err(Rejection::NotSynced), vec![1, 3]),
    ] {
        let response = ShardMessage::List(ListMessage::Scanned { request: REQUEST, result });
        let unmarked = frame(&[b"\x0e\x01\x07", &fields]);
        assert_eq!(encode(response.clone(), V18), unmarked);
        assert_eq!(decode(&frame(&[b"\x0e\x01", MARKED, &fields])), response);
        assert!(matches!(decode(&unmarked), ShardMessage::List(ListMessage::Response { .. })));
    }
}

#[test]
fn the_response_to_a_probe_is_recognised_by_its_request_id() {
    let probe = ShardMessage::Probe { request: REQUEST };
    assert_eq!(encode(probe.clone(), V18), frame(&[b"\x0a", MARKED, b"\0\0\0\0"]));
    assert_eq!(decode(&frame(&[b"\x0a\x07\0\0\0\0"])), probe);

    let response = ShardMessage::Probed { request: REQUEST };
    let unmarked = frame(&[b"\x0b\x07\x01\0"]);
    assert_eq!(encode(response.clone(), V18), unmarked);
    assert_eq!(decode(&frame(&[b"\x0b", MARKED, b"\x01\0"])), response);
    assert_eq!(decode(&unmarked), ShardMessage::Verified { request: REQUEST, result: Err(Rejection::Layout) });
}

#[test]
fn inventories_and_offers_travel_under_layouts_that_no_cluster_has() {
    let inventory = ShardMessage::Inventory { request: REQUEST, entries: vec![(key(), Sum::EMPTY)] };
    assert_travels_as(&inventory, &[b"\x0a\x07\0\0\0\x01\x01a", &codec::encode(&Sum::EMPTY)]);

    let set = SiblingSet::default();
    let offer = ShardMessage::Offer {
        request: REQUEST,
        layout_fingerprint: LAYOUT.fingerprint(),
        key: key(),
        set: set.clone(),
    };
    assert_travels_as(&offer, &[b"\x05\x07\0\0\x01\x01a", &codec::encode(&set)]);
}

#[test]
fn a_seed_poll_travels_as_the_response_to_a_user_query() {
    let report = SeedReport {
        is_response: false,
        polled: Address::new("s").expect("valid"),
        node: NodeId::new("n").expect("valid"),
        address: Address::new("a").expect("valid"),
        nonce: 5,
        cluster: None,
        is_established: false,
        defers: true,
        others: Vec::new(),
    };
    let poll = Envelope::new(None, Message::Node(NodeMessage::SeedPoll(Box::new(report))));
    let reply = Reply::Response(b"\0\x01s\x01n\x01a\x05\0\0\x01\0"[..].into());
    let carrier = NodeMessage::Broadcast(BroadcastMessage::Reply { id: QueryId(u64::MAX), reply });
    let bytes = codec::encode(&Envelope::new(None, Message::Node(carrier)));
    assert_eq!(poll.encode(), bytes);
    assert_eq!(Envelope::decode(&bytes), Ok(poll));
}
