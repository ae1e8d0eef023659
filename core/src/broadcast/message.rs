//! Wire messages for user events and queries, and their bounds checks. Payloads are opaque.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::event::{CLOCK_MAX, EventTimestamp, Summary, UserEvent};
use crate::id::{EventName, NodeId};
use crate::limits;

/// The id of a query, chosen at random by its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QueryId(pub u64);

/// A query, as sent to one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The query id.
    pub(crate) id: QueryId,
    /// The query name.
    pub(crate) name: EventName,
    /// The payload, at most [`limits::EVENT_BYTES_MAX`].
    pub(crate) payload: Bytes,
    /// The sender's timeout in milliseconds, at most [`limits::TIMEOUT_MAX`].
    pub(crate) timeout_ms: u32,
}

/// A member's health report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// Set if the member serves requests.
    pub is_ready: bool,
    /// Its Lifeguard local health score: 0 (healthy) to `LOCAL_HEALTH_WORST`.
    pub local_health: u8,
    /// The number of members that it considers alive, including itself.
    pub alive: u32,
    /// The number of members that it suspects.
    pub suspect: u32,
    /// The number of members that it considers dead.
    pub dead: u32,
}

/// A member's reply to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The application's response, at most [`limits::EVENT_BYTES_MAX`].
    Response(Bytes),
    /// The response to `quorate.health`.
    Health(Health),
    /// The name starts with `quorate.` but is not a built-in query of this release. A later release may define it.
    Unknown,
    /// The application has failed to respond, so the member counts as missing. Requires `ClusterVersion::FAILED_QUERIES`.
    Failed,
}

/// A broadcast message between two members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BroadcastMessage {
    /// A batch of at most `limits::EVENTS_PER_MESSAGE_MAX` events, in ascending timestamp order.
    Events {
        /// The events.
        events: Vec<UserEvent>,
        /// Set if they are sent by anti-entropy rather than by gossip.
        is_late: bool,
    },
    /// Anti-entropy, step 1: a digest of the sender's log. A receiver with the same digest does not respond.
    Summary {
        /// The sender's clock.
        clock: u64,
        /// The digest of its log.
        summary: Summary,
    },
    /// Step 2: the timestamps that the sender holds. The receiver sends the events that the sender lacks, and requests
    /// those that it lacks itself.
    Have {
        /// The sender's clock.
        clock: u64,
        /// At most [`limits::EVENTS_REMEMBERED`] timestamps, in ascending order.
        stamps: Vec<EventTimestamp>,
    },
    /// Step 3: the timestamps that the sender lacks.
    Want {
        /// At most [`limits::EVENTS_REMEMBERED`] timestamps, in ascending order.
        stamps: Vec<EventTimestamp>,
    },
    /// A query. It is retried until a reply arrives.
    Query(Query),
    /// The reply to a query.
    Reply {
        /// The query id.
        id: QueryId,
        /// The reply.
        reply: Reply,
    },
}

/// A protocol violation in a broadcast message. The whole message is dropped and no state changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BroadcastError {
    /// The message carries this node's own id as its sender.
    #[error("received a message with this node's own id: two processes use the same node id")]
    OwnName,
    /// A count exceeds its limit.
    #[error("{found} {what} in one message, at most {max} are allowed")]
    TooMany {
        /// The kind of item counted.
        what: &'static str,
        /// The actual count.
        found: usize,
        /// The limit.
        max: usize,
    },
    /// Timestamps are not strictly ascending, or a clock value is out of range.
    #[error("timestamps must be strictly ascending and at most {CLOCK_MAX}")]
    Stamps,
    /// A timeout is out of range.
    #[error("invalid timeout of {found_ms} ms: it must be 1 ms to {:?}", limits::TIMEOUT_MAX)]
    Timeout {
        /// The timeout in milliseconds.
        found_ms: u32,
    },
}

impl BroadcastMessage {
    /// Checks every bound. A message that passes is safe to handle, whatever its content.
    pub(crate) fn check(&self) -> Result<(), BroadcastError> {
        match self {
            Self::Events { events, .. } => {
                at_most("events", events.len(), limits::EVENTS_PER_MESSAGE_MAX)?;
                check_ascending(events.iter().map(|event| &event.stamp))?;
                events.iter().try_for_each(|event| check_payload(&event.payload))
            }
            Self::Summary { clock, .. } => check_clock(*clock),
            Self::Have { clock, stamps: timestamps } => {
                check_clock(*clock)?;
                check_timestamps(timestamps)
            }
            Self::Want { stamps: timestamps } => check_timestamps(timestamps),
            Self::Query(query) => {
                check_timeout(query.timeout_ms)?;
                check_payload(&query.payload)
            }
            Self::Reply { reply: Reply::Response(bytes), .. } => check_payload(bytes),
            Self::Reply { .. } => Ok(()),
        }
    }
}

fn at_most(what: &'static str, found: usize, max: usize) -> Result<(), BroadcastError> {
    if found > max { Err(BroadcastError::TooMany { what, found, max }) } else { Ok(()) }
}

pub(super) fn check_payload(payload: &Bytes) -> Result<(), BroadcastError> {
    at_most("bytes of payload", payload.len(), limits::EVENT_BYTES_MAX)
}

pub(super) fn check_timeout(timeout_ms: u32) -> Result<(), BroadcastError> {
    let is_good = timeout_ms > 0 && Duration::from_millis(timeout_ms.into()) <= limits::TIMEOUT_MAX;
    if is_good { Ok(()) } else { Err(BroadcastError::Timeout { found_ms: timeout_ms }) }
}

const fn check_clock(clock: u64) -> Result<(), BroadcastError> {
    if clock > CLOCK_MAX { Err(BroadcastError::Stamps) } else { Ok(()) }
}

fn check_timestamps(timestamps: &[EventTimestamp]) -> Result<(), BroadcastError> {
    at_most("stamps", timestamps.len(), limits::EVENTS_REMEMBERED)?;
    check_ascending(timestamps.iter())
}

fn check_ascending<'a>(timestamps: impl Iterator<Item = &'a EventTimestamp> + Clone) -> Result<(), BroadcastError> {
    let is_good = timestamps.clone().is_sorted_by(|one, other| one < other)
        && timestamps.into_iter().all(|s| s.time <= CLOCK_MAX);
    if is_good { Ok(()) } else { Err(BroadcastError::Stamps) }
}

/// The result of a completed query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResult {
    /// The query id.
    pub id: QueryId,
    /// The replies, in order of arrival.
    pub replies: Vec<(NodeId, Reply)>,
    /// The recipients that did not reply, or whose application failed.
    pub missing: Vec<NodeId>,
}
