//! Summarises an operation's outcome in a few words, for lists of operations.

use std::collections::BTreeMap;

use quorate_core::view::{OperationView, OutcomeView};

use super::freshness::Sight;
use crate::text::format;

/// Summarises the outcome of an operation and returns its CSS class. A stale read is labelled as such.
#[must_use]
pub(crate) fn summary(operation: &OperationView, operations: &BTreeMap<u64, OperationView>) -> (String, &'static str) {
    let (said, class) = match &operation.outcome {
        None if operation.votes.is_empty() => return ("sent".into(), "open"),
        None => return (format::count(operation.votes.len(), "response"), "open"),
        Some(OutcomeView::Written) => return ("ok".into(), "ok"),
        Some(OutcomeView::Failed { code, .. }) => return (code.replace('_', " "), "bad"),
        Some(OutcomeView::Found(values)) => match values.as_slice() {
            [] => (format::nothing(operation.absence).into(), "ok"),
            [one] => (format::short(one, 24), "ok"),
            several => {
                let shown: Vec<_> = several.iter().map(|value| format::short(value, 12)).collect();
                (shown.join(" | "), "warn")
            }
        },
    };
    // The label comes first, because a list may truncate the value.
    if Sight::is_old(operation, operations) { (format!("stale: {said}"), "warn") } else { (said, class) }
}
