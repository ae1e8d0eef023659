//! The rules for watches and for the change feed.

use super::verdict::{Rule, Verdict};
use crate::history::{Action, Operation, Stage};

/// The consumers that follow each key: one in each region.
const CONSUMERS: usize = 2;

/// Checks that the watch of a counter reports each of its values, up to the final one.
pub(super) fn check_watch(history: &[Operation], verdict: &mut Verdict) {
    let mut last = 0;
    for event in history.iter().filter(|event| event.request.action == Action::Follow) {
        let Some(&[value]) = event.shown() else { continue };
        if event.stage != Stage::Carried {
            verdict.cover(Rule::Watch, 1);
            if value != last + 1 {
                verdict.violate(Rule::Watch, &format!("the event after {last} is"), &[event]);
            }
        }
        last = value;
    }
    for read in history.iter().filter(|read| read.stage == Stage::Final) {
        if read.shown().is_some_and(|shown| *shown.first().unwrap_or(&0) != last) {
            verdict.violate(Rule::Watch, &format!("the watch has stopped at {last}"), &[read]);
        }
    }
}

/// Checks that each consumer has received each acknowledged put, or a later one. One client writes ever greater values.
pub(super) fn check_feed(history: &[Operation], verdict: &mut Verdict) {
    for put in history.iter().filter(|put| put.stage == Stage::Load && put.is_acknowledged()) {
        let Some(value) = put.request.value() else { continue };
        let reports = |entry: &&Operation| {
            entry.request.action == Action::Follow && entry.shown().into_iter().flatten().any(|shown| *shown >= value)
        };
        let mut consumers: Vec<usize> = history.iter().filter(reports).map(|entry| entry.client).collect();
        consumers.sort_unstable();
        consumers.dedup();
        verdict.cover(Rule::Feed, 1);
        if consumers.len() < CONSUMERS {
            verdict.violate(Rule::Feed, &format!("only the clients {consumers:?} have received"), &[put]);
        }
    }
}
