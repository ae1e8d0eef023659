//! Finds the moments at which a node executes the wrong line of an exercise's rule.

use quorate_core::event::{Event, EventKind, MessageKind, OperationKind};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::OutcomeView;
use serde::Deserialize;

use crate::model::Model;

/// The occasion on which a rule is executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Occasion {
    WriteQuorum,
    ReadQuorum,
    HintReceived,
    VersionReceived,
    WriteAcknowledged,
    VoteGranted,
    AppendAcknowledged,
    AcknowledgementCounted,
    StrongRead,
}

impl Occasion {
    /// Returns the node that executed the rule last, and the time, if that was since the student's latest action.
    pub(crate) fn latest(self, model: &Model) -> Option<(&NodeId, Time)> {
        let now = model.playback.now;
        let since = model.record.steps.iter().rfind(|step| step.at <= now)?.at;
        let latest = if self == Self::StrongRead {
            let mut reads =
                model.operations.values().filter(|read| matches!(read.outcome, Some(OutcomeView::Found(_))));
            reads.next_back().and_then(|read| Some((read.coordinator.as_ref().unwrap_or(&read.node), read.ended_at?)))
        } else {
            let mut events = model.trace.log().between(since, now).rev().map(|(_, event)| event);
            events.find(|event| self.is_at(model, event)).map(|event| (&event.node, event.at))
        };
        latest.filter(|(_, at)| *at >= since)
    }

    fn is_at(self, model: &Model, event: &Event) -> bool {
        use EventKind::{Delivered, QuorumMet, Sent};
        match (self, &event.kind) {
            (Self::WriteQuorum, QuorumMet { operation, .. }) => *operation != OperationKind::Get,
            (Self::ReadQuorum, QuorumMet { operation, .. }) => *operation == OperationKind::Get,
            (Self::VersionReceived, Delivered { message, .. }) => {
                matches!(message, MessageKind::Write | MessageKind::Repair | MessageKind::HandOff)
            }
            // The response to a pre-vote, and a refusal, are messages of the same kind.
            (Self::VoteGranted, Sent { message: MessageKind::Vote, to, .. }) => {
                let voter = model.view.strong.as_ref().and_then(|group| group.member(&event.node));
                voter.is_some_and(|voter| voter.vote.as_ref() == Some(to))
            }
            (Self::HintReceived, Delivered { message: MessageKind::Hint, .. })
            | (Self::WriteAcknowledged, Sent { message: MessageKind::WriteResponse, .. })
            | (Self::AppendAcknowledged, Sent { message: MessageKind::Appended, .. })
            | (Self::AcknowledgementCounted, Delivered { message: MessageKind::Appended, .. }) => true,
            _ => false,
        }
    }
}
