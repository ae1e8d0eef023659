//! Translates messages to and from the bytes of release 0.3.0, which has cluster version 18. Delete this module once
//! that release is no longer supported.
//!
//! That release lacks several messages, and sends each in the fields of another:
//!
//! | message | travels as |
//! | --- | --- |
//! | `Forward` | its first three fields, with two flags in the hop count |
//! | `Feed` | a list request without parts that wants values, with the message as Base64 in its prefix |
//! | `Scan` | a list request without parts, with the range in its prefix |
//! | `Scanned` | a list response with empty sets, which ends at the slice's last position if the run is finished |
//! | `Probe`, `Inventory` | a `Verify` under the default layout id, which no cluster has |
//! | `Probed` | the rejection of that `Verify` |
//! | `Offer` | a `HandOff` under a layout id that has only the fingerprint |
//! | `SeedPoll` | the response to a reserved user query, from a node without a cluster |
//!
//! Both forms are always decoded, because nodes learn of a new cluster version at different times. A seed poll is always
//! sent in the old form, because the release of a seed is unknown.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Addressee, Head, decode_all};
use crate::broadcast::{BroadcastMessage, QueryId, Reply};
use crate::causality::SiblingSet;
use crate::change_log::{LogPage, LogQuery};
use crate::cluster_version::ClusterVersion;
use crate::codec;
use crate::hash::Slice;
use crate::id::RequestId;
use crate::layout::LayoutId;
use crate::listing::{IndexRun, KeyRange};
use crate::merkle::Sum;
use crate::message::{
    Envelope, FeedMessage, ListFilter, ListMessage, ListResponse, Listed, Message, NodeMessage, Rejection, ShardMessage,
};
use crate::request::Request;

/// The position of `Forward` among the variants of [`ShardMessage`].
const FORWARD: u32 = 6;
/// The hop count of a retransmission. A first attempt never has it.
const RETRANSMISSION: u8 = 0;
/// The bit of the hop count that marks a request for all regions.
const ALL_REGIONS: u8 = 1 << 7;
/// The layout id of a message that only borrows another's fields.
const NO_LAYOUT: LayoutId = LayoutId { epoch: 0, version: 0, hash: 0 };
/// The query id of a seed poll.
const SEED_POLL: QueryId = QueryId(u64::MAX);
/// The bit that is set in the request id of a scan or a probe. Their responses can look exactly like others, but echo the
/// id. A shard's own ids never have this bit.
const MARK: u64 = 1 << 63;

/// An envelope with a forwarded request.
#[derive(Serialize, Deserialize)]
struct OldForward<R> {
    head: Head,
    variant: u32,
    request: RequestId,
    hops: u8,
    body: R,
}

/// A [`FeedMessage`] without its request id.
#[derive(Serialize, Deserialize)]
enum OldFeedMessage {
    Query(LayoutId, LogQuery),
    Page(Result<LogPage, Rejection>),
}

/// Returns true if a receiver that is known to support this version may run release 0.3.0.
pub(super) fn is_needed(supported: Option<ClusterVersion>) -> bool {
    supported.is_none_or(|version| version < ClusterVersion::OWN_MESSAGES)
}

/// Appends an envelope in the old form.
pub(super) fn append(envelope: &Envelope, buffer: &mut Vec<u8>) {
    let Envelope { cluster, cause, trace, .. } = *envelope;
    let old = match &envelope.message {
        // A lease is granted only in a cluster that no longer admits that release.
        Message::Shard(
            slice,
            ShardMessage::Forward { request, hops, body, is_retransmission, in_all_regions, grant: None },
        ) => {
            let mut hops = if *is_retransmission { RETRANSMISSION } else { *hops };
            if *in_all_regions {
                hops |= ALL_REGIONS;
            }
            let head = (cluster, cause, trace, Addressee::Shard(*slice));
            return codec::append(&OldForward { head, variant: FORWARD, request: *request, hops, body }, buffer);
        }
        Message::Shard(slice, message) => downgrade(*slice, message).map(|old| Message::Shard(*slice, old)),
        Message::Node(NodeMessage::SeedPoll(report)) => {
            let reply = Reply::Response(codec::encode(report).into());
            Some(Message::Node(NodeMessage::Broadcast(BroadcastMessage::Reply { id: SEED_POLL, reply })))
        }
        Message::Node(_) | Message::Strong(_) => None,
    };
    match old {
        Some(message) => codec::append(&Envelope { message, ..*envelope }, buffer),
        None => codec::append(envelope, buffer),
    }
}

/// Returns the message in whose fields another travels, or `None` if it travels as itself.
fn downgrade(slice: Slice, message: &ShardMessage) -> Option<ShardMessage> {
    let old = match *message {
        ShardMessage::Feed(FeedMessage::Query { request, layout, query }) => {
            feed_as_list(request, &OldFeedMessage::Query(layout, query))
        }
        ShardMessage::Feed(FeedMessage::Page { request, ref result }) => {
            feed_as_list(request, &OldFeedMessage::Page(result.clone()))
        }
        ShardMessage::List(ListMessage::Scan { request, layout, under, ref range, rows_max }) => {
            let wanted = ListFilter { prefix: range_text(range), values: false, rows_max };
            ShardMessage::List(ListMessage::Request {
                request: marked(request),
                layout,
                under,
                wanted,
                parts: Vec::new(),
            })
        }
        ShardMessage::List(ListMessage::Scanned { request, ref result }) => {
            let result = result.clone().map(|run| run_as_list(slice, run));
            ShardMessage::List(ListMessage::Response { request, result })
        }
        ShardMessage::Probe { request } => {
            ShardMessage::Verify { request: marked(request), layout: NO_LAYOUT, entries: Vec::new() }
        }
        ShardMessage::Probed { request } => ShardMessage::Verified { request, result: Err(Rejection::Layout) },
        ShardMessage::Inventory { request, ref entries } => {
            ShardMessage::Verify { request, layout: NO_LAYOUT, entries: entries.clone() }
        }
        ShardMessage::Offer { request, layout_fingerprint, ref key, ref set } => {
            let layout = LayoutId { hash: layout_fingerprint, ..NO_LAYOUT };
            ShardMessage::HandOff { request, layout, key: key.clone(), set: set.clone() }
        }
        _ => return None,
    };
    Some(old)
}

/// Decodes a forwarded request in the old form, which is too short for the new one.
pub(super) fn decode_forward(bytes: &[u8]) -> Option<Envelope> {
    let OldForward::<Box<Request>> { head, variant, request, hops: count, body } = decode_all(bytes)?;
    let ((cluster, cause, trace, Addressee::Shard(slice)), FORWARD) = (head, variant) else { return None };
    let hops = count & !ALL_REGIONS;
    let forward = ShardMessage::Forward {
        request,
        hops: hops.max(1),
        body,
        is_retransmission: hops == RETRANSMISSION,
        in_all_regions: count & ALL_REGIONS != 0,
        grant: None,
    };
    Some(Envelope { cause, trace, ..Envelope::new(cluster, Message::Shard(slice, forward)) })
}

/// Replaces a decoded message with the one that travels in its fields, if there is one.
pub(super) fn upgrade(mut envelope: Envelope) -> Envelope {
    let new = match &envelope.message {
        Message::Shard(slice, message) => upgrade_shard_message(*slice, message).map(|new| Message::Shard(*slice, new)),
        Message::Node(NodeMessage::Broadcast(BroadcastMessage::Reply {
            id: SEED_POLL,
            reply: Reply::Response(payload),
        })) if envelope.cluster.is_none() => {
            postcard::from_bytes(payload).ok().map(|report| Message::Node(NodeMessage::SeedPoll(Box::new(report))))
        }
        Message::Node(_) | Message::Strong(_) => None,
    };
    if let Some(message) = new {
        envelope.message = message;
    }
    envelope
}

/// Reverses [`downgrade`]. A malformed list request stays one without parts, which validation rejects.
fn upgrade_shard_message(slice: Slice, message: &ShardMessage) -> Option<ShardMessage> {
    let new = match *message {
        ShardMessage::List(ListMessage::Request { request, ref wanted, ref parts, .. })
            if parts.is_empty() && wanted.values =>
        {
            ShardMessage::Feed(match codec::unpack(&wanted.prefix)? {
                OldFeedMessage::Query(layout, query) => FeedMessage::Query { request, layout, query },
                OldFeedMessage::Page(result) => FeedMessage::Page { request, result },
            })
        }
        ShardMessage::List(ListMessage::Request { request, layout, under, ref wanted, ref parts })
            if parts.is_empty() =>
        {
            let range = parse_range(&wanted.prefix)?;
            ShardMessage::List(ListMessage::Scan { request, layout, under, range, rows_max: wanted.rows_max })
        }
        ShardMessage::List(ListMessage::Response { request, ref result }) => {
            let request = unmarked(request)?;
            let result = result.as_ref().map(|response| list_as_run(slice, response)).map_err(Rejection::clone);
            ShardMessage::List(ListMessage::Scanned { request, result })
        }
        ShardMessage::Verify { request, layout: NO_LAYOUT, ref entries } if entries.is_empty() => {
            ShardMessage::Probe { request }
        }
        ShardMessage::Verify { request, layout: NO_LAYOUT, ref entries } => {
            ShardMessage::Inventory { request, entries: entries.clone() }
        }
        ShardMessage::Verified { request, .. } => ShardMessage::Probed { request: unmarked(request)? },
        ShardMessage::HandOff { request, layout: LayoutId { epoch: 0, version: 0, hash }, ref key, ref set } => {
            ShardMessage::Offer { request, layout_fingerprint: hash, key: key.clone(), set: set.clone() }
        }
        _ => return None,
    };
    Some(new)
}

const fn marked(request: RequestId) -> RequestId {
    RequestId(request.0 | MARK)
}

/// Reverses [`marked`]. Returns `None` for an id without the mark.
const fn unmarked(request: RequestId) -> Option<RequestId> {
    if request.0 & MARK == 0 { None } else { Some(RequestId(request.0 & !MARK)) }
}

fn feed_as_list(request: RequestId, message: &OldFeedMessage) -> ShardMessage {
    let wanted = ListFilter { prefix: codec::pack(message), values: true, rows_max: 0 };
    ShardMessage::List(ListMessage::Request { request, layout: NO_LAYOUT, under: 0, wanted, parts: Vec::new() })
}

/// Returns the length of a range's start, a colon, and both bounds.
fn range_text(range: &KeyRange) -> String {
    let (from, to) = range.bounds();
    format!("{}:{from}{}", from.len(), to.unwrap_or_default())
}

/// Reverses [`range_text`].
fn parse_range(text: &str) -> Option<KeyRange> {
    let (length, bounds) = text.split_once(':')?;
    let (from, to) = bounds.split_at_checked(length.parse().ok()?)?;
    let range = KeyRange::default().starting_at(from);
    Some(if to.is_empty() { range } else { range.ending_before(to) })
}

fn run_as_list(slice: Slice, run: Option<IndexRun>) -> ListResponse {
    let mut parts = Vec::new();
    if let Some(IndexRun { keys, is_finished }) = run {
        let objects = keys.into_iter().map(|key| (key, SiblingSet::default())).collect();
        let upto = if is_finished { slice.last() } else { slice.first() };
        parts.push(Listed::Objects { objects, lost: Vec::new(), upto, sum: Sum::EMPTY });
    }
    ListResponse { parts, rows: 0, bytes: 0 }
}

/// Reverses [`run_as_list`].
fn list_as_run(slice: Slice, response: &ListResponse) -> Option<IndexRun> {
    let Listed::Objects { objects, upto, .. } = response.parts.last()? else { return None };
    let keys = objects.iter().map(|(key, _)| key.clone()).collect();
    Some(IndexRun { keys, is_finished: *upto == slice.last() })
}

/// Returns the lowest cluster version that can decode an encoded envelope.
///
/// # Panics
/// If the bytes are not an envelope in either form.
#[cfg(any(test, feature = "inspection"))]
#[must_use]
pub fn version_required_by_frame(bytes: &[u8]) -> ClusterVersion {
    match decode_all::<Envelope>(bytes) {
        Some(envelope) if matches!(envelope.message, Message::Shard(_, ShardMessage::Forward { .. })) => {
            super::required_version(&envelope).max(ClusterVersion::OWN_MESSAGES)
        }
        Some(envelope) => super::required_version(&envelope),
        None => super::required_version(&decode_all::<OldForward<Request>>(bytes).expect("an envelope")),
    }
}

#[cfg(test)]
mod tests;
