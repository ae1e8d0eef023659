//! Classifies messages and events by `Traffic`, the kinds that a lesson can show or hide.

use quorate_core::event::{EventKind, MessageKind};
use quorate_sim::lesson::Traffic;

use super::StageView;
use super::filter::Family;

/// Returns the kind of traffic of a message.
#[must_use]
pub(crate) fn of_message(kind: MessageKind) -> Traffic {
    match kind {
        MessageKind::Join | MessageKind::Layout => Traffic::Layout,
        _ => of_family(Family::of(kind)),
    }
}

/// Returns the kind of traffic of an event; `None` if it concerns a whole node, such as a crash.
#[must_use]
pub(crate) fn of_event(kind: &EventKind) -> Option<Traffic> {
    match kind {
        EventKind::LayoutChanged { .. } => Some(Traffic::Layout),
        EventKind::Synced { .. } => Some(Traffic::Repair),
        _ => kind.message().map(of_message).or_else(|| Family::of_event(kind).map(of_family)),
    }
}

/// Returns true if automatic speed slows down for a message in this view.
pub(super) fn is_followed(kind: MessageKind, view: StageView) -> bool {
    match (view, of_message(kind)) {
        (StageView::Gossip, traffic) => traffic == Traffic::Gossip,
        (StageView::Merkle, Traffic::Repair) | (StageView::Raft | StageView::Ring, Traffic::Raft) => true,
        (_, traffic) => {
            matches!(traffic, Traffic::Client | Traffic::Replica | Traffic::Hint) || kind == MessageKind::Repair
        }
    }
}

const fn of_family(family: Family) -> Traffic {
    match family {
        Family::Client => Traffic::Client,
        Family::Copy => Traffic::Replica,
        Family::Hint => Traffic::Hint,
        Family::Repair => Traffic::Repair,
        Family::Gossip => Traffic::Gossip,
        Family::Raft => Traffic::Raft,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{event, node};
    use crate::model::Model;
    use crate::model::filter::Filter;

    #[test]
    fn the_diagram_hides_what_a_lesson_is_not_about_unless_the_filter_names_it() {
        let sent = |message| EventKind::Sent { to: node("B"), message, key: None };
        let kinds = [MessageKind::Write, MessageKind::Vote, MessageKind::Probe, MessageKind::Layout].map(sent);
        let events: Vec<_> =
            kinds.into_iter().chain([EventKind::Crashed]).map(|kind| event(1, None, 1, "A", kind)).collect();
        for (traffic, filter, shown) in [
            (None, "", [true, true, true, true, true]),
            (Some(vec![]), "", [false, false, false, false, true]),
            (Some(vec![Traffic::Replica]), "", [true, false, false, false, true]),
            (Some(vec![Traffic::Raft, Traffic::Layout]), "", [false, true, false, true, true]),
            (Some(vec![Traffic::Replica]), "node:B", [true, false, false, false, false]),
            (Some(vec![Traffic::Replica]), "kind:gossip", [false, false, true, true, false]),
        ] {
            let mut model = Model::default();
            (model.focus.traffic, model.camera.filter) = (traffic, Filter::read(filter));
            let found: Vec<_> = events.iter().map(|event| model.diagram_shows_event(event, None)).collect();
            assert_eq!(found, shown, "{:?}, {filter}", model.focus.traffic);
        }
    }
}
