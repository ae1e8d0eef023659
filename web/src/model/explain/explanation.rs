//! `Explanation` and the steps of its causal chain.

use quorate_core::event::{Event, EventId, MessageKind};
use quorate_core::time::Time;
use quorate_core::view::OperationView;

/// The icon beside a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    /// A link was cut.
    Cut,
    /// A process was down.
    Down,
    /// A process was paused.
    Paused,
    /// A message was lost.
    Lost,
    /// A message.
    Message(MessageKind),
    /// A hint was stored.
    Hint,
    /// A replica was repaired.
    Repair,
    /// A member was suspected.
    Doubt,
    /// Anything else.
    Plain,
}

/// A step of a causal chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// The time.
    pub(crate) at: Time,
    /// The icon.
    pub(crate) sign: Sign,
    /// The description.
    pub(crate) text: String,
    /// The event that it describes, if any.
    pub(crate) event: Option<EventId>,
}

impl Step {
    /// Builds the step in which a client sends a request.
    pub(super) const fn request(operation: &OperationView, text: String) -> Self {
        Self { at: operation.started_at, sign: Sign::Message(MessageKind::Client), text, event: operation.event }
    }

    pub(super) const fn of(event: &Event, sign: Sign, text: String) -> Self {
        Self { at: event.at, sign, text, event: Some(event.id) }
    }
}

/// An explanation: a question, its answer and the supporting steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Explanation {
    /// The question.
    pub(crate) question: String,
    /// The answer in one sentence.
    pub(crate) answer: String,
    /// The causal chain, in time order.
    pub(crate) steps: Vec<Step>,
}

impl Explanation {
    /// Puts the steps in time order.
    pub(super) fn new(question: impl Into<String>, answer: String, mut steps: Vec<Step>) -> Self {
        steps.sort_by_key(|step| step.at);
        Self { question: question.into(), answer, steps }
    }
}
