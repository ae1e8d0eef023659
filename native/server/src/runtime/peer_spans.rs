//! Finds the peer messages of sampled requests among a state machine's traffic, and times them. The core knows nothing
//! of traces, so messages are matched by what they carry.

use std::collections::HashMap;
use std::time::Duration;

use quorate_core::id::{Key, NodeId, RequestId, Token, TraceId};
use quorate_core::message::{Envelope, FeedMessage, ListMessage, Message, ShardMessage, StrongMessage};
use quorate_core::raft::{self, Index};
use quorate_core::shard::Request;
use quorate_core::time::Time;

use crate::observability::spans::{Recording, WeakRecording};

/// The time for which a trace waits for a peer's response, unless the request itself still does.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// The response that ends a request to a peer.
#[derive(Clone, Copy)]
enum Response {
    To(RequestId),
    /// A follower's acknowledgement of a heartbeat round and an index.
    Appended(u64, Index),
}

impl Response {
    fn covers(self, awaited: Self) -> bool {
        match (self, awaited) {
            (Self::To(id), Self::To(awaited)) => id == awaited,
            (Self::Appended(round, index), Self::Appended(least_round, last)) => round >= least_round && index >= last,
            _ => false,
        }
    }
}

struct Pending {
    awaited: Response,
    sent_at: Time,
    recording: Recording,
}

/// A request for strong keys. These are batched, so it is attributed the first fitting message to each peer.
struct StrongRequest {
    recording: Recording,
    writes: bool,
    contacted: Vec<NodeId>,
}

#[derive(Default)]
pub(super) struct PeerSpans {
    /// Requests for eventual keys, whose messages carry their request ID and key.
    eventual: HashMap<(TraceId, Key), WeakRecording>,
    strong: HashMap<Token, StrongRequest>,
    /// The request that has caused the current step, by itself or by a peer's response. It identifies a listing.
    cause: Option<Recording>,
    pending: HashMap<NodeId, Vec<Pending>>,
    sweep_due: Time,
}

impl PeerSpans {
    pub(super) fn add_eventual(&mut self, request: &mut Request, recording: Option<&Recording>) {
        if let Some(recording) = recording {
            // Redis commands have no request ID.
            let id = *request.trace.get_or_insert(TraceId(0));
            self.eventual.insert((id, request.key.clone()), recording.downgrade());
        }
    }

    pub(super) fn add_listing(&mut self, recording: Option<Recording>) {
        self.cause = recording;
    }

    pub(super) fn add_strong(&mut self, token: Token, writes: bool, recording: Option<Recording>) {
        self.strong
            .extend(recording.map(|recording| (token, StrongRequest { recording, writes, contacted: Vec::new() })));
    }

    pub(super) fn end_strong(&mut self, token: Token) {
        if !self.strong.is_empty() {
            self.strong.remove(&token);
        }
    }

    pub(super) fn on_send(&mut self, now: Time, to: &NodeId, envelope: &Envelope) {
        if self.eventual.is_empty() && self.strong.is_empty() && self.cause.is_none() {
            return;
        }
        let Some((action, awaited)) = as_request(&envelope.message) else { return };
        let mut add = |recording: Recording| {
            recording.note_request(to, action);
            self.pending.entry(to.clone()).or_default().push(Pending { awaited, sent_at: now, recording });
        };
        if let Message::Strong(message) = &envelope.message {
            for request in self.strong.values_mut() {
                if may_serve(message, request.writes) && !request.contacted.contains(to) {
                    request.contacted.push(to.clone());
                    add(request.recording.clone());
                }
            }
        } else if let Some(name) = envelope.trace.zip(envelope.message.key().cloned()) {
            self.eventual.get(&name).and_then(WeakRecording::upgrade).into_iter().for_each(add);
        } else if matches!(envelope.message, Message::Shard(_, ShardMessage::List(_) | ShardMessage::Feed(_))) {
            self.cause.clone().into_iter().for_each(add);
        }
    }

    pub(super) fn on_receive(&mut self, from: &NodeId, envelope: &Envelope) {
        if self.pending.is_empty() {
            return;
        }
        let Some((pending, (response, is_ok))) = self.pending.get_mut(from).zip(as_response(&envelope.message)) else {
            return;
        };
        for Pending { recording, .. } in pending.extract_if(.., |pending| response.covers(pending.awaited)) {
            recording.note_outcome(from, (!is_ok).then_some("rejected"));
            self.cause = Some(recording);
        }
    }

    /// Ends a step. Returns the state machine's wake-up time, or an earlier one at which responses may be overdue.
    pub(super) fn end_step(&mut self, now: Time, wake: Option<Time>) -> Option<Time> {
        self.cause = None;
        if self.pending.is_empty() && self.eventual.is_empty() {
            return wake;
        }
        if now >= self.sweep_due {
            self.sweep_due = now + SWEEP_INTERVAL;
            let is_overdue = |pending: &mut Pending| match now.since(pending.sent_at) {
                waited if pending.recording.is_finished() => waited >= RESPONSE_TIMEOUT,
                // Its client may be gone.
                waited => waited > quorate_core::limits::TIMEOUT_MAX,
            };
            self.pending.retain(|peer, all| {
                all.extract_if(.., is_overdue).for_each(|late| late.recording.note_outcome(peer, Some("no response")));
                !all.is_empty()
            });
            self.eventual.retain(|_, recording| recording.upgrade().is_some());
        }
        wake.map(|at| at.min(self.sweep_due))
    }
}

fn as_request(message: &Message) -> Option<(&'static str, Response)> {
    let (action, id) = match message {
        Message::Shard(_, message) => match message {
            ShardMessage::Read { request, .. } => ("read", request),
            ShardMessage::Write { request, .. } | ShardMessage::Propose { request, .. } => ("write", request),
            ShardMessage::Hint { request, .. } => ("hint", request),
            ShardMessage::Forward { request, .. } => ("forward", request),
            ShardMessage::List(
                ListMessage::Request { request, .. }
                | ListMessage::Lookup { request, .. }
                | ListMessage::Scan { request, .. },
            )
            | ShardMessage::Feed(FeedMessage::Query { request, .. }) => ("list", request),
            _ => return None,
        },
        Message::Strong(message) => match &**message {
            StrongMessage::Request { request, .. } => ("forward", request),
            StrongMessage::ForwardWrite { grant, .. } => ("forward", &grant.request),
            StrongMessage::ReadIndex { request } => ("read index", request),
            StrongMessage::Raft { message: raft::Message::AppendEntries(append), .. } => {
                let count = append.entries.len() as u64;
                let (action, last) =
                    if count > 0 { ("append", append.previous.index.0 + count) } else { ("heartbeat", 0) };
                return Some((action, Response::Appended(append.round, Index(last))));
            }
            _ => return None,
        },
        Message::Node(_) => return None,
    };
    Some((action, Response::To(*id)))
}

/// Returns the response that a message is, and whether the peer has succeeded.
fn as_response(message: &Message) -> Option<(Response, bool)> {
    let (id, is_ok) = match message {
        Message::Shard(_, message) => match message {
            ShardMessage::Response { request, result } => (request, result.is_ok()),
            ShardMessage::ForwardResponse { request, reply } => (request, reply.is_ok()),
            ShardMessage::ChangeResponse { request, .. } => (request, true),
            ShardMessage::List(ListMessage::Response { request, result }) => (request, result.is_ok()),
            ShardMessage::List(ListMessage::Scanned { request, result }) => (request, result.is_ok()),
            ShardMessage::Feed(FeedMessage::Page { request, result }) => (request, result.is_ok()),
            _ => return None,
        },
        Message::Strong(message) => match &**message {
            StrongMessage::Response { request, reply } => (request, reply.is_ok()),
            StrongMessage::ReadAt { request, .. } => (request, true),
            StrongMessage::Raft { message: raft::Message::Appended(response), .. } => {
                return Some((Response::Appended(response.round, response.matched.ok()?), true));
            }
            _ => return None,
        },
        Message::Node(_) => return None,
    };
    Some((Response::To(*id), is_ok))
}

/// Returns true if a request to a peer can be on behalf of a strong write, or of a strong read.
fn may_serve(message: &StrongMessage, writes: bool) -> bool {
    match message {
        StrongMessage::Request { body, .. } | StrongMessage::ForwardWrite { body, .. } => body.query.writes() == writes,
        StrongMessage::Raft { message: raft::Message::AppendEntries(append), .. } if writes => {
            !append.entries.is_empty()
        }
        _ => !writes,
    }
}
