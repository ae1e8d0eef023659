//! Classifies messages and events by `Traffic`, the kinds that a lesson can show or hide.

use quorate_core::event::{EventKind, MessageKind};
use quorate_core::sim::lesson::Traffic;

use super::filter::Family;

/// Returns the kind of traffic of a message.
#[must_use]
pub fn of_message(kind: MessageKind) -> Traffic {
    match kind {
        MessageKind::Join | MessageKind::Layout => Traffic::Layout,
        MessageKind::RequestVote
        | MessageKind::Vote
        | MessageKind::AppendEntries
        | MessageKind::Appended
        | MessageKind::Seat
        | MessageKind::Snapshot => Traffic::Raft,
        _ => of_family(Family::of(kind)),
    }
}

/// Returns the kind of traffic of an event; `None` if it concerns a whole node, such as a crash.
#[must_use]
pub fn of_event(kind: &EventKind) -> Option<Traffic> {
    match kind {
        EventKind::LayoutChanged { .. } => Some(Traffic::Layout),
        EventKind::Synced { .. } => Some(Traffic::Repair),
        _ => kind.message().map(of_message).or_else(|| Family::of_event(kind).map(of_family)),
    }
}

const fn of_family(family: Family) -> Traffic {
    match family {
        Family::Client => Traffic::Client,
        Family::Copy => Traffic::Replica,
        Family::Hint => Traffic::Hint,
        Family::Repair => Traffic::Repair,
        Family::Gossip => Traffic::Gossip,
    }
}
