//! The history view: client operations as intervals in rows, each with a verdict. Pure; positions are fractions of the
//! width. A verdict rests only on the trace, and an operation in flight has none yet.

use std::collections::BTreeMap;

use quorate_core::event::EventKind;
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView};

use crate::model::Model;
use crate::model::freshness::Sight;
use crate::text::format;

/// Minimum width of an interval, as a fraction of the total, so that it stays visible and clickable.
const WIDTH_MIN: f64 = 0.008;
/// Right margin, as a fraction of the total width.
const MARGIN: f64 = 0.02;

/// The verdict on an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Still in flight.
    Open,
    /// Succeeded.
    Fine,
    /// A read that returned siblings.
    Several,
    /// A stale read: a newer value had already been acknowledged.
    Old,
    /// Failed, and the client received the error.
    Failed,
    /// Violated a guarantee: an acknowledged write was lost, or a deleted value reappeared.
    Broken,
}

impl Verdict {
    /// Returns its label, its symbol and its CSS class.
    const fn look(self) -> [&'static str; 3] {
        match self {
            Self::Open => ["in flight", "…", "open"],
            Self::Fine => ["ok", "✓", "fine"],
            Self::Several => ["siblings", "≠", "warn"],
            Self::Old => ["stale read", "↺", "warn"],
            Self::Failed => ["failed", "×", "bad"],
            Self::Broken => ["violation", "!", "bad"],
        }
    }

    /// Returns a short label.
    #[must_use]
    pub(crate) const fn word(self) -> &'static str {
        self.look()[0]
    }

    /// Returns a symbol that conveys the verdict without colour.
    #[must_use]
    pub(crate) const fn sign(self) -> &'static str {
        self.look()[1]
    }

    /// Returns the CSS class.
    #[must_use]
    pub(crate) const fn class(self) -> &'static str {
        self.look()[2]
    }

    /// Determines the verdict on an operation.
    #[must_use]
    pub(crate) fn of(model: &Model, operation: &OperationView) -> Self {
        if violates_guarantee(model, operation) {
            return Self::Broken;
        }
        match &operation.outcome {
            None => Self::Open,
            Some(OutcomeView::Failed { code, .. }) if code != "not_found" => Self::Failed,
            Some(OutcomeView::Failed { .. } | OutcomeView::Written) => Self::Fine,
            Some(OutcomeView::Found(_)) if Sight::is_old(operation, &model.operations) => Self::Old,
            Some(OutcomeView::Found(values)) if values.len() > 1 => Self::Several,
            Some(OutcomeView::Found(_)) => Self::Fine,
        }
    }
}

/// Returns whether an invariant violation concerns the version that this operation wrote.
fn violates_guarantee(model: &Model, operation: &OperationView) -> bool {
    let log = model.trace.log();
    let about: Vec<_> = model.violations.iter().filter(|broken| broken.key.as_ref() == Some(&operation.key)).collect();
    if about.is_empty() {
        return false;
    }
    let Some(root) = operation.event.and_then(|event| log.number(event)) else { return false };
    log.future(root).into_iter().filter_map(|number| log.get(number)).any(|event| match &event.kind {
        EventKind::Minted { dot, .. } => about.iter().any(|broken| broken.dot == Some(*dot)),
        _ => false,
    })
}

/// An operation in its row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Interval {
    /// The id of the operation.
    pub(crate) id: u64,
    /// The start, as a fraction of the total width.
    pub(crate) left: f64,
    /// The width, as a fraction of the total.
    pub(crate) width: f64,
    /// The verdict.
    pub(crate) verdict: Verdict,
    /// The short label.
    pub(crate) label: String,
    /// The full description.
    pub(crate) sentence: String,
}

/// A row of intervals that do not overlap.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    /// The client. Rows of the same client are adjacent.
    pub(crate) client: String,
    /// The intervals, from left to right.
    pub(crate) intervals: Vec<Interval>,
}

/// The rows and the time range that they cover.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct History {
    /// The rows.
    pub(crate) rows: Vec<Row>,
    /// The time at the left edge.
    pub(crate) start: Time,
    /// The time at the right edge.
    pub(crate) end: Time,
}

/// Lays out the operations of a model.
#[must_use]
pub(crate) fn layout(model: &Model) -> History {
    let now = model.playback.now;
    let start = model.operations.values().map(|operation| operation.started_at).min().unwrap_or(now);
    let whole = now.since(start).as_secs_f64().max(1e-9) * (1.0 + MARGIN);
    let share = |at: Time| at.since(start).as_secs_f64() / whole;
    let mut clients: BTreeMap<&str, Vec<Row>> = BTreeMap::new();
    let mut operations: Vec<_> = model.operations.values().filter(|operation| operation.started_at <= now).collect();
    operations.sort_by_key(|operation| operation.started_at);
    for operation in operations {
        let end = operation.ended_at.filter(|ended| *ended <= now).unwrap_or(now);
        let left = share(operation.started_at);
        let interval = Interval {
            id: operation.id,
            left,
            width: (share(end) - left).max(WIDTH_MIN),
            verdict: Verdict::of(model, operation),
            label: format!("{} {}", format::operation_verb(operation), format::short(operation.key.as_str(), 14)),
            sentence: sentence(model, operation),
        };
        let rows = clients.entry(&operation.client).or_default();
        let is_free = |row: &&mut Row| row.intervals.last().is_none_or(|last| last.left + last.width <= left);
        match rows.iter_mut().find(is_free) {
            Some(row) => row.intervals.push(interval),
            None => rows.push(Row { client: operation.client.clone(), intervals: vec![interval] }),
        }
    }
    History { rows: clients.into_values().flatten().collect(), start, end: now }
}

fn sentence(model: &Model, operation: &OperationView) -> String {
    let took = |ended: Time| format!("took {}", format::duration(ended.since(operation.started_at)));
    let took = operation.ended_at.map_or_else(|| "still running".into(), took);
    let (verb, at) = (format::operation_verb(operation), format::moment(operation.started_at));
    format!("{}: {verb} {} at {at}, {took}: {}", operation.client, operation.key, Verdict::of(model, operation).word())
}

/// Returns the operation that a key press moves to: the previous or next in the row, or the nearest in the row above or
/// below.
#[must_use]
pub(crate) fn step(history: &History, from: Option<u64>, key: &str) -> Option<u64> {
    let newest = || history.rows.iter().filter_map(|row| row.intervals.last()).max_by(|a, b| a.left.total_cmp(&b.left));
    let place = history.rows.iter().enumerate().find_map(|(row, found)| {
        found.intervals.iter().position(|interval| Some(interval.id) == from).map(|at| (row, at))
    });
    let Some((row, at)) = place else { return newest().map(|interval| interval.id) };
    let here = history.rows.get(row)?.intervals.get(at)?;
    let goal = match key {
        "ArrowLeft" => history.rows.get(row)?.intervals.get(at.checked_sub(1)?),
        "ArrowRight" => history.rows.get(row)?.intervals.get(at + 1),
        "ArrowUp" | "ArrowDown" => {
            let row = if key == "ArrowUp" { row.checked_sub(1)? } else { row + 1 };
            let apart = |interval: &&Interval| (interval.left - here.left).abs();
            history.rows.get(row)?.intervals.iter().min_by(|a, b| apart(a).total_cmp(&apart(b)))
        }
        "End" => newest(),
        _ => None,
    };
    goal.map(|interval| interval.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, event, key};
    use quorate_core::causality::Dot;
    use quorate_core::id::ActorId;
    use quorate_sim::{Invariant, Violation};

    type OperationRow<'a> = (u64, &'a str, u64, Option<u64>, Option<OutcomeView>);

    /// Builds a model from rows of id, client, start and end in milliseconds, and outcome.
    fn model(table: &[OperationRow<'_>]) -> Model {
        let mut fixture = cluster(3);
        for (id, client, start, end, outcome) in table {
            fixture = fixture.put(*id, outcome.clone());
            let put = fixture.view.operations.last_mut().expect("just put");
            (put.client, put.started_at, put.ended_at) =
                ((*client).into(), Time::from_ms(*start), end.map(Time::from_ms));
        }
        crate::fixture::model(fixture)
    }

    #[test]
    fn operations_are_grouped_by_client_and_never_overlap() {
        let done = || Some(OutcomeView::Written);
        let history = layout(&model(&[
            (1, "bob", 2_000, Some(2_100), done()),
            (2, "alice", 2_050, Some(2_300), done()),
            (3, "alice", 2_100, Some(2_150), done()),
            (4, "alice", 2_320, None, None),
        ]));
        let ids = |row: &Row| Vec::from_iter(row.intervals.iter().map(|interval| interval.id));
        let rows: Vec<_> = history.rows.iter().map(|row| (row.client.as_str(), ids(row))).collect();
        assert_eq!(rows, [("alice", vec![2, 4]), ("alice", vec![3]), ("bob", vec![1])]);
        for row in &history.rows {
            assert!(row.intervals.windows(2).all(|pair| pair[0].left + pair[0].width <= pair[1].left + 1e-9));
            assert!(row.intervals.iter().all(|one| one.left >= 0.0 && one.left + one.width <= 1.0 && one.width > 0.0));
        }
        assert_eq!((history.start.as_ms(), history.end.as_ms()), (2_000, 2_400));
    }

    #[test]
    fn each_outcome_has_its_verdict() {
        let failed = |code: &str| OutcomeView::Failed { code: code.into(), message: String::new() };
        for (outcome, verdict) in [
            (None, Verdict::Open),
            (Some(OutcomeView::Written), Verdict::Fine),
            (Some(failed("not_found")), Verdict::Fine),
            (Some(failed("quorum_not_met")), Verdict::Failed),
            (Some(OutcomeView::Found(vec!["a".into(), "b".into()])), Verdict::Several),
        ] {
            let end = outcome.is_some().then_some(2_200);
            let model = model(&[(1, "alice", 2_100, end, outcome)]);
            assert_eq!(Verdict::of(&model, &model.operations[&1]), verdict);
        }
        let signs = [Verdict::Open, Verdict::Fine, Verdict::Several, Verdict::Old, Verdict::Failed, Verdict::Broken];
        let distinct: std::collections::BTreeSet<_> = signs.iter().map(|verdict| verdict.sign()).collect();
        assert_eq!(distinct.len(), signs.len(), "no verdict is conveyed by colour alone");
    }

    #[test]
    fn a_violation_is_matched_to_its_operation_by_dot() {
        let dot = Dot { actor: ActorId(1), counter: 4 };
        let minted = EventKind::Minted { key: key("cart"), dot, replaces: Default::default(), request: None };
        let mut fixture = cluster(3).put(7, Some(OutcomeView::Written)).put(8, Some(OutcomeView::Written));
        let request = event(1, None, 2_400, "A", EventKind::Stored { key: key("cart") });
        fixture.view.operations[0].event = Some(request.id);
        let mut model =
            crate::views::testing::model_with(fixture, vec![request, event(2, Some(1), 2_400, "A", minted)]);
        model.violations = vec![Violation {
            invariant: Invariant::AcknowledgedIsKept,
            at: Time::from_ms(2_400),
            key: Some(key("cart")),
            dot: Some(dot),
            detail: "no node has it".into(),
        }];
        let verdicts: Vec<_> = model.operations.values().map(|operation| Verdict::of(&model, operation)).collect();
        assert_eq!(verdicts, [Verdict::Broken, Verdict::Fine]);
    }

    #[test]
    fn arrows_go_along_a_row_and_to_the_nearest_of_another() {
        let done = || Some(OutcomeView::Written);
        let history = layout(&model(&[
            (1, "alice", 2_000, Some(2_010), done()),
            (2, "alice", 2_200, Some(2_210), done()),
            (3, "bob", 2_190, Some(2_195), done()),
        ]));
        for (from, key, to) in [
            (None, "ArrowLeft", Some(2)),
            (Some(2), "ArrowLeft", Some(1)),
            (Some(1), "ArrowLeft", None),
            (Some(1), "ArrowRight", Some(2)),
            (Some(2), "ArrowDown", Some(3)),
            (Some(3), "ArrowUp", Some(2)),
            (Some(1), "End", Some(2)),
            (Some(1), "x", None),
        ] {
            assert_eq!(step(&history, from, key), to, "{from:?} {key}");
        }
    }
}
