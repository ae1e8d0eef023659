//! Fills the placeholders in a lesson's texts from the learner's run, as in "{client} read {value}".

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::event::OperationKind;
use quorate_core::view::OperationView;

use super::evaluate::{Evaluator, Evidence, values};
use crate::schedule::describe;

/// The supported placeholders.
pub(super) const PLACEHOLDERS: [&str; 8] = ["client", "at", "value", "writer", "newer", "after", "node", "number"];

/// The substitute for a placeholder that the run provides no value for.
const UNKNOWN: &str = "…";

/// Returns a text with its placeholders filled.
pub(super) fn fill(text: &str, evaluator: &Evaluator<'_>, evidence: &Evidence) -> String {
    let operation =
        evidence.operation.and_then(|id| evaluator.world.clients.operations().find(|operation| operation.id == id));
    let newer = operation.and_then(|operation| evaluator.replaced_by(operation));
    let mut filled = text.to_string();
    for place in PLACEHOLDERS {
        let mark = format!("{{{place}}}");
        if !filled.contains(&mark) {
            continue;
        }
        let word = match place {
            "client" => operation.map(|operation| name(&operation.client)),
            "at" => operation.map(|operation| operation.node.to_string()),
            "value" => operation.map(shown),
            "writer" => newer.map(|write| name(&write.client)),
            "newer" => newer.map(shown),
            "after" => operation
                .zip(newer)
                .and_then(|(operation, newer)| Some(format_duration(operation.ended_at?.since(newer.ended_at?)))),
            "node" => Some(describe::names(&evidence.nodes)),
            _ => evidence.number.map(|number| number.to_string()),
        };
        filled = filled.replace(&mark, &word.unwrap_or_else(|| UNKNOWN.into()));
    }
    filled
}

/// Formats the values of an operation, each in backticks, which the playground renders as values.
fn shown(operation: &OperationView) -> String {
    let values: Vec<String> = values(operation).into_iter().map(|value| format!("`{value}`")).collect();
    let absent = if operation.operation == OperationKind::Delete { "a tombstone" } else { "nothing" };
    if values.is_empty() { absent.into() } else { values.join(" and ") }
}

/// Capitalises a client's name.
fn name(client: &str) -> String {
    let mut letters = client.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}

/// Formats a duration in milliseconds, or in tenths of a second from one second up.
fn format_duration(duration: Duration) -> String {
    match duration.as_millis() {
        ms @ ..1_000 => format!("{ms} ms"),
        ms => format!("{}.{} s", ms / 1_000, ms / 100 % 10),
    }
}
