//! Turns the core's events into log lines: those for operators at `info` or above, the rest at `RUST_LOG=quorate=trace`. This is
//! the only place where events become text.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::id::{Key, NodeId, TraceId};
use quorate_core::limits;
use quorate_core::membership::{Change, ChangeCause, ChangeKind, State};
use quorate_core::message::Envelope;
use quorate_core::shard::{Reply, Success};
use quorate_core::time::Time;
use tracing::field::display;

/// Most nodes whose last join rejection is remembered.
const REFUSALS_MAX: usize = 256;
/// The minimum interval between sibling warnings for one key.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Most keys with a warning in one interval.
const WARNED_MAX: usize = 256;

/// Logs the events of the control plane, and suppresses repeated join rejections.
#[derive(Debug)]
pub(crate) struct Membership {
    me: NodeId,
    refusals: BTreeMap<NodeId, String>,
}

impl Membership {
    pub(crate) const fn new(me: NodeId) -> Self {
        Self { me, refusals: BTreeMap::new() }
    }

    pub(crate) fn log(&mut self, event: &Event) {
        match &event.kind {
            EventKind::JoinRefused { other, reason } => {
                if self.is_new_rejection(other, reason) {
                    tracing::warn!("join rejected between {} and {other}: {reason}", self.me);
                }
            }
            EventKind::JoinedCluster { cluster, through } => {
                self.refusals.clear();
                tracing::info!("joined cluster {cluster} through {through}");
            }
            kind => match line(kind) {
                Some(Line::Info(text)) => tracing::info!("{text}"),
                Some(Line::Warning(text)) => tracing::warn!("{text}"),
                Some(Line::Error(text)) => tracing::error!("{text}"),
                None => tracing::trace!(?event),
            },
        }
    }

    fn is_new_rejection(&mut self, other: &NodeId, reason: &str) -> bool {
        if self.refusals.get(other).is_some_and(|last| last == reason) {
            return false;
        }
        if self.refusals.len() >= REFUSALS_MAX {
            self.refusals.clear();
        }
        self.refusals.insert(other.clone(), reason.into());
        true
    }
}

/// Logs the events of a shard, and rate-limits warnings per key.
#[derive(Debug, Default)]
pub(crate) struct Data {
    /// The time of each key's last warning.
    warned: BTreeMap<Key, Time>,
    /// The last storage error that was logged. A slow or full disk rejects thousands of writes a second.
    failure: Option<(Time, String)>,
}

impl Data {
    pub(crate) fn log(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Conflict { key, siblings } if self.should_warn(event.at, key, *siblings) => tracing::warn!(
                "{key:?} has {siblings} siblings (the limit is {}): clients are writing it without the context of \
                 a read",
                limits::SIBLINGS_MAX
            ),
            EventKind::StorageFailed { reason } => {
                if self.failure.as_ref().is_none_or(|(at, last)| last != reason || event.at >= *at + WARNING_INTERVAL) {
                    self.failure = Some((event.at, reason.clone()));
                    shard(event);
                }
            }
            _ => shard(event),
        }
    }

    /// Returns true if the key has too many siblings and had no warning in the last minute.
    fn should_warn(&mut self, at: Time, key: &Key, siblings: u32) -> bool {
        if usize::try_from(siblings).is_ok_and(|siblings| siblings < limits::SIBLINGS_WARN)
            || self.warned.get(key).is_some_and(|last| at < *last + WARNING_INTERVAL)
        {
            return false;
        }
        if self.warned.len() >= WARNED_MAX {
            self.warned.retain(|_, last| at < *last + WARNING_INTERVAL);
        }
        // Drop further warnings once this minute's limit is reached.
        let has_capacity = self.warned.len() < WARNED_MAX || self.warned.contains_key(key);
        if has_capacity {
            self.warned.insert(key.clone(), at);
        }
        has_capacity
    }
}

fn shard(event: &Event) {
    match &event.kind {
        EventKind::StorageFailed { reason } => tracing::error!("the store failed: {reason}"),
        EventKind::Corrupt { key } => tracing::warn!("the stored object {key:?} is corrupt"),
        EventKind::Healed { key } => tracing::info!("restored the corrupt object {key:?} from its other owners"),
        EventKind::TreeRebuilt { slice } => {
            tracing::warn!("rebuilt the Merkle tree of slice {slice}, which did not match its objects");
        }
        EventKind::Conflict { key, siblings } => tracing::debug!("{key:?} has {siblings} siblings"),
        EventKind::Rejected { from, reason } => tracing::debug!("rejected a message from {from}: {reason}"),
        _ => tracing::trace!(?event),
    }
}

/// The identifiers of a client's request in log lines.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestName {
    /// The request id, which is the same on all nodes.
    pub(crate) id: TraceId,
    /// The request's span in a distributed trace, if the client sent one or the request is sampled. Only the node that
    /// received the request has it.
    pub(crate) span: Option<Span>,
}

/// A span, as defined by W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    /// The trace id.
    pub(crate) trace: WholeTraceId,
    /// The span id.
    pub(crate) id: TraceId,
    pub(crate) parent: Option<TraceId>,
    pub(crate) is_sampled: bool,
}

/// The id of a distributed trace: 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WholeTraceId(pub(crate) u128);

impl fmt::Display for WholeTraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Logs the outcome of a client's request, on the node that received it.
pub(crate) fn log_outcome(name: Option<RequestName>, kind: OperationKind, key: &Key, reply: &Reply, took: Duration) {
    let request = name.map(|name| display(name.id));
    // Log collectors expect these two field names.
    let span = name.and_then(|name| name.span);
    let trace_id = span.map(|span| display(span.trace));
    let span_id = span.map(|span| display(span.id));
    let what = operation_text(kind);
    match reply {
        Ok(Success { coordinator, .. }) => {
            tracing::debug!(
                request,
                trace_id,
                span_id,
                "{what} {key:?}: done after {took:.1?}, coordinated by {coordinator}"
            );
        }
        Err(error) => tracing::debug!(request, trace_id, span_id, "{what} {key:?}: failed after {took:.1?}: {error}"),
    }
}

/// Logs a request that another node sends on behalf of a client.
pub(crate) fn log_peer_request(by: &NodeId, envelope: &Envelope) {
    let (Some(request), Some(key)) = (envelope.trace, envelope.message.key()) else { return };
    let what = match envelope.message.kind() {
        MessageKind::Read => "read",
        MessageKind::Write => "write",
        MessageKind::Hint => "hinted write",
        MessageKind::Repair => "repair",
        MessageKind::Forward => "coordination",
        _ => return,
    };
    tracing::debug!(request = display(request), "{what} of {key:?}, requested by {by}");
}

#[derive(Debug, PartialEq, Eq)]
enum Line {
    Info(String),
    Warning(String),
    Error(String),
}

fn line(kind: &EventKind) -> Option<Line> {
    let text = match kind {
        EventKind::Started { boot } => format!("started with boot counter {boot}"),
        EventKind::ActorMinted { reason, .. } => format!("new store identity: {reason}"),
        EventKind::Bootstrapped { cluster } => format!("bootstrapped cluster {cluster}"),
        // A new address or tag is not a state transition.
        EventKind::MemberChanged { change } if change.kind == ChangeKind::Updated => return None,
        EventKind::MemberChanged { change }
            if change.kind == ChangeKind::Died && change.why != ChangeCause::Stopped =>
        {
            return Some(Line::Warning(transition(change)));
        }
        EventKind::MemberChanged { change } => transition(change),
        EventKind::LayoutChanged { version, owners } => format!("layout {version}: {owners} owners"),
        EventKind::TwoLayouts { other, version } => {
            let text = format!("{other} has a different layout {version}: both were forced, and one is discarded");
            return Some(Line::Error(text));
        }
        EventKind::Leaving => "leaving: this node no longer owns any keys and is handing off its data".into(),
        EventKind::Left => "handed off all data and left the cluster permanently".into(),
        EventKind::Synced { objects } => format!("synced all data that this node owns; pulled {objects} objects"),
        EventKind::Stopped => "announcing a graceful shutdown to the cluster".into(),
        EventKind::StorageFailed { reason } => return Some(Line::Error(format!("the store failed: {reason}"))),
        _ => return None,
    };
    Some(Line::Info(text))
}

fn transition(change: &Change) -> String {
    let Change { node, kind, by, why, .. } = change;
    let became = match kind {
        ChangeKind::Joined => "joined",
        ChangeKind::Suspected => "suspected",
        ChangeKind::Died if *why == ChangeCause::Stopped => "stopped",
        ChangeKind::Died => "dead",
        ChangeKind::Refuted => "still alive",
        ChangeKind::Revived => "alive again",
        ChangeKind::Left => "left",
        ChangeKind::Updated => "changed",
    };
    let reason = match why {
        ChangeCause::ProbeTimeout { helpers: 0, .. } => "no response to a direct probe".into(),
        ChangeCause::ProbeTimeout { helpers, nacks } => {
            format!("no response to a direct probe or to {helpers} indirect probes ({nacks} reported failure)")
        }
        ChangeCause::SuspicionTimeout { accusers, waited } => {
            let names: Vec<&str> = accusers.iter().map(NodeId::as_str).collect();
            let waited = waited.as_secs_f32();
            format!("no refutation within {waited:.1} s after {} suspected it", names.join(", "))
        }
        ChangeCause::Gossip { teller } if teller == by => format!("reported by {teller}"),
        ChangeCause::Gossip { teller } => format!("reported by {teller}, detected by {by}"),
        ChangeCause::Stopped => "graceful shutdown".into(),
        ChangeCause::Announced => "announced by the node itself".into(),
        ChangeCause::Accused { state } => format!("refuted a report that it is {}", state_text(*state)),
        ChangeCause::OtherInstance { address, boot } => {
            format!("another process with this name is or was at {address}, with boot counter {boot}")
        }
    };
    format!("{node} {became}: {reason}")
}

/// Returns the display name of a member's state.
pub(crate) const fn state_text(state: State) -> &'static str {
    match state {
        State::Alive => "alive",
        State::Suspect => "suspected",
        State::Dead => "dead",
        State::Left => "left",
    }
}

/// Returns the name of an operation in logs, metrics and the API.
pub(crate) const fn operation_text(kind: OperationKind) -> &'static str {
    match kind {
        OperationKind::Get => "get",
        OperationKind::Put => "put",
        OperationKind::Delete => "delete",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        name.parse().expect("a good name")
    }

    #[test]
    fn each_member_transition_is_one_readable_line() {
        let waited = Duration::from_millis(4_000);
        let accusers = vec![node("node-1"), node("node-3")];
        for (kind, why, expected) in [
            (ChangeKind::Joined, ChangeCause::Announced, "node-2 joined: announced by the node itself"),
            (
                ChangeKind::Suspected,
                ChangeCause::ProbeTimeout { helpers: 2, nacks: 1 },
                "node-2 suspected: no response to a direct probe or to 2 indirect probes (1 reported failure)",
            ),
            (
                ChangeKind::Died,
                ChangeCause::SuspicionTimeout { accusers, waited },
                "node-2 dead: no refutation within 4.0 s after node-1, node-3 suspected it",
            ),
            (ChangeKind::Died, ChangeCause::Stopped, "node-2 stopped: graceful shutdown"),
            (
                ChangeKind::Suspected,
                ChangeCause::Gossip { teller: node("node-1") },
                "node-2 suspected: reported by node-1",
            ),
            (
                ChangeKind::Revived,
                ChangeCause::Gossip { teller: node("a") },
                "node-2 alive again: reported by a, detected by node-1",
            ),
            (
                ChangeKind::Refuted,
                ChangeCause::Accused { state: State::Dead },
                "node-2 still alive: refuted a report that it is dead",
            ),
        ] {
            let change = Change { node: node("node-2"), kind, incarnation: 1, by: node("node-1"), why };
            let level = if expected.starts_with("node-2 dead") { Line::Warning } else { Line::Info };
            assert_eq!(line(&EventKind::MemberChanged { change }), Some(level(expected.into())));
        }
    }

    #[test]
    fn sibling_warnings_are_limited_to_one_per_key_and_minute() {
        let mut log = Data::default();
        let second = |number: u64| Time::ZERO + Duration::from_secs(number);
        let key = |name: &str| Key::new(name).expect("a good key");
        for (at, name, siblings, expected) in [
            (0, "a", 24, false),
            (1, "a", 25, true),
            (2, "a", 26, false),
            (2, "b", 100, true),
            (60, "a", 27, false),
            (61, "a", 28, true),
            (62, "a", 24, false),
        ] {
            assert_eq!(log.should_warn(second(at), &key(name), siblings), expected, "{name} at {at} s");
        }
        let warned = (0..1_000).filter(|number| log.should_warn(second(90), &key(&format!("k{number}")), 30)).count();
        assert_eq!(warned, WARNED_MAX - 1, "one key already had a warning in this minute");
        assert!(log.should_warn(second(200), &key("later"), 30), "entries expire after a minute");
    }

    #[test]
    fn a_repeated_rejection_is_logged_once() {
        let mut log = Membership::new(node("me"));
        assert!(log.is_new_rejection(&node("a"), "taken"));
        assert!(!log.is_new_rejection(&node("a"), "taken"));
        assert!(log.is_new_rejection(&node("a"), "another cluster"));
        assert!(log.is_new_rejection(&node("b"), "taken"));
        for number in 0..1_000 {
            assert!(log.is_new_rejection(&node(&format!("n{number}")), "taken"));
        }
        assert!(log.refusals.len() <= REFUSALS_MAX);
    }
}
