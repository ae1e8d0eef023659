//! Explains why a read did or did not return a concurrent write. Either result is correct.

use quorate_core::event::{EventKind, MessageKind};
use quorate_core::view::{OperationView, OutcomeView};

use super::{Explanation, Sign, Step, missed_write};
use crate::model::Model;
use crate::model::freshness::write_meanwhile;
use crate::text::format;

/// Explains the result of a read that overlaps a write.
#[must_use]
pub(crate) fn overlap(model: &Model, read: &OperationView) -> Option<Explanation> {
    let (write, is_shown) = write_meanwhile(read, &model.operations)?;
    let (writer, reader) = (&write.client, &read.client);
    let what = match &write.value {
        Some(value) => format::short(value, 24),
        None => "the deletion".into(),
    };
    let timing = match write.ended_at {
        Some(ended) => {
            format!("{writer} got “ok” {} after {reader}’s read began", format::duration(ended.since(read.started_at)))
        }
        None => format!("{writer} has not got “ok” yet"),
    };
    let (question, rule) = if is_shown {
        (format!("Why did {reader} see {what} already?"), "A write may be seen before it is acknowledged")
    } else {
        (
            format!("Why did {reader} not see {what} yet?"),
            "Until a write is acknowledged, a read may also return the previous value",
        )
    };
    let answer = format!("The read and the write were concurrent: {timing}. {rule}.");
    Some(Explanation::new(question, answer, steps(model, read, write)))
}

/// Lists the two requests, and when each node that served the read stored the write.
fn steps(model: &Model, read: &OperationView, write: &OperationView) -> Vec<Step> {
    let step = |at, text| Step { at, sign: Sign::Message(MessageKind::Client), text, event: None };
    let began = match &write.value {
        Some(value) => format!("{} began to write {}.", write.client, format::short(value, 40)),
        None => format!("{} began to delete it.", write.client),
    };
    let result = match &read.outcome {
        Some(OutcomeView::Found(values)) if values.is_empty() => "nothing".into(),
        Some(OutcomeView::Found(values)) => {
            format::list(&values.iter().map(|value| format::short(value, 24)).collect::<Vec<_>>())
        }
        _ => "nothing yet".into(),
    };
    let mut steps = vec![Step::request(write, began), Step::request(read, format!("{} began to read.", read.client))];
    steps.extend(read.ended_at.map(|at| step(at, format!("{} got: {result}.", read.client))));
    steps.extend(write.ended_at.map(|at| step(at, format!("{} got “ok”.", write.client))));
    let root = write.event.and_then(|event| model.trace.log().number(event));
    let stored = root.map(|root| missed_write::events(model, root)).unwrap_or_default().into_iter().filter(|event| {
        matches!(event.kind, EventKind::Stored { .. }) && read.votes.iter().any(|vote| vote.node == event.node)
    });
    steps.extend(
        stored.map(|event| Step::of(event, Sign::Message(MessageKind::Write), format!("{} stored it.", event.node))),
    );
    steps
}
