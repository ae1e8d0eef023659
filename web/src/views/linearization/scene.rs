//! The history of the key on display, its time axis, and the order that the viewer's points give it.

use quorate_core::event::OperationKind;
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView};

use super::checker::{self, Call, Value};
use crate::model::Model;
use crate::render::draw_list::Token;
use crate::text::format;
use crate::views::common::drawing::Facts;

/// The most operations on display. They are the first ones, because only a prefix of a history can be checked alone.
pub(super) const OPERATIONS_MAX: usize = 8;
/// The time between two ends of intervals that takes half as much width as an endless one, in nanoseconds.
const HALF_WIDTH_NS: f64 = 40e6;
/// The share of the axis by which an open interval outlasts all others.
const MARGIN: f64 = 0.04;

pub(super) struct Bar<'a> {
    pub(super) operation: &'a OperationView,
    /// Its ends, as shares of the time axis.
    pub(super) span: [f64; 2],
    /// The index of its call. An operation that neither returned nor changed anything has none.
    pub(super) call: Option<usize>,
    pub(super) label: String,
}

#[derive(Default)]
pub(super) struct Scene<'a> {
    pub(super) bars: Vec<Bar<'a>>,
    pub(super) calls: Vec<Call>,
    /// The point of each call, as a share of the time axis.
    pub(super) points: Vec<f64>,
    /// The calls, sorted by their points.
    pub(super) order: Vec<usize>,
    pub(super) is_truncated: bool,
    clients: Vec<String>,
}

impl<'a> Scene<'a> {
    pub(super) fn of(model: &'a Model, now: Time) -> Self {
        let key = model.key_on_display();
        let mut operations: Vec<_> = model.operations.values().filter(|it| Some(&it.key) == key.as_ref()).collect();
        operations.sort_by_key(|operation| operation.started_at);
        let is_strong = operations.last().map(|latest| latest.is_strong);
        operations.retain(|operation| Some(operation.is_strong) == is_strong);
        let mut scene = Self { is_truncated: operations.len() > OPERATIONS_MAX, ..Self::default() };
        let now = operations.get(OPERATIONS_MAX).map_or(now, |next| next.started_at);
        operations.truncate(OPERATIONS_MAX);
        let end = |operation: &OperationView| operation.ended_at.map_or(now, |end| end.min(now));
        let share = axis(operations.iter().flat_map(|operation| [operation.started_at, end(operation)]).collect());
        for (index, operation) in operations.into_iter().enumerate() {
            let (call, label) = call_of(operation, now);
            let is_open = call.as_ref().is_some_and(|call| call.end.is_none());
            let span = [share(operation.started_at), if is_open { share(now) + MARGIN } else { share(end(operation)) }];
            scene.bars.push(Bar { operation, span, call: call.as_ref().map(|_| scene.calls.len()), label });
            if let Some(call) = call {
                scene.order.push(scene.calls.len());
                scene.calls.push(call);
                let percent = f64::from(model.focus.annotations.point(index));
                scene.points.push(span[0] + (span[1] - span[0]) * percent / 100.0);
                scene.clients.push(format::sentence(&operation.client));
            }
        }
        scene.order.sort_by(|one, other| scene.points[*one].total_cmp(&scene.points[*other]));
        scene
    }

    fn name(&self, call: usize) -> String {
        let Call { is_write, value, .. } = &self.calls[call];
        format!("{} {}", if *is_write { "write" } else { "read" }, value_text(value.as_deref()))
    }

    fn order_text(&self) -> String {
        Vec::from_iter(self.order.iter().map(|call| self.name(*call))).join(" → ")
    }

    /// Judges the viewer's points.
    pub(super) fn verdict(&self) -> (Token, [String; 2]) {
        let order = self.order_text();
        let Some(&(read, held)) = checker::contradictions(&self.calls, &self.order).first() else {
            return (Token::Ink, ["This order explains every read".into(), order]);
        };
        let (client, name, held) = (&self.clients[read], self.name(read), value_text(held));
        (Token::Lost, [format!("{client} {name}, but the register held {held}"), order])
    }

    pub(super) fn facts(&self) -> Facts {
        let mut facts = Facts::default();
        let contradicted = checker::contradictions(&self.calls, &self.order);
        facts.set("contradicted", contradicted.first().map_or("none", |(read, _)| &self.clients[*read]));
        facts.set("linearizable", if checker::is_linearizable(&self.calls) { "yes" } else { "no" });
        facts.set("order", self.order_text());
        self.bars.iter().for_each(|bar| facts.set(format!("last.{}", bar.operation.client), &bar.label));
        facts
    }
}

pub(super) fn value_text(value: Value<'_>) -> String {
    format::short(value.unwrap_or("nothing"), 14)
}

/// Returns an operation's call and its label, as they were at a time.
fn call_of(operation: &OperationView, now: Time) -> (Option<Call>, String) {
    let (start, end) = (operation.started_at.0, operation.ended_at.filter(|end| *end <= now).map(|end| end.0));
    let is_write = operation.operation != OperationKind::Get;
    let (verb, written) = (if is_write { "write" } else { "read" }, operation.value.clone());
    let (end, value, note) = match end.and(operation.outcome.as_ref()) {
        Some(OutcomeView::Written) => (end, written, ""),
        Some(OutcomeView::Found(values)) => (end, (!values.is_empty()).then(|| values.join(" | ")), ""),
        Some(OutcomeView::Failed { code, .. }) if code == "not_found" => (end, None, ""),
        Some(OutcomeView::Failed { code, .. }) if is_write && code != "precondition_failed" => {
            (None, written, " failed")
        }
        None if is_write => (None, written, " …"),
        outcome => return (None, format!("{verb} {}", outcome.map_or("…", |_| "failed"))),
    };
    let label = format!("{verb} {}{note}", value_text(value.as_deref()));
    (Some(Call { start, end, is_write, value }), label)
}

/// Returns a time axis that keeps the order of these times and shortens long gaps.
fn axis(mut times: Vec<Time>) -> impl Fn(Time) -> f64 {
    times.sort_unstable();
    let width = move |until: Time| {
        let gaps = times.windows(2).filter(|pair| pair[1] <= until).map(|pair| (pair[1].0 - pair[0].0) as f64);
        gaps.map(|gap| gap / (gap + HALF_WIDTH_NS)).sum::<f64>()
    };
    let total = width(Time(u64::MAX)).max(2.0) / (1.0 - MARGIN);
    move |at| width(at) / total
}

#[cfg(test)]
mod tests {
    use quorate_sim::script::Instruction;
    use quorate_sim::{Action, Setting};

    use super::*;
    use crate::fixture::{Run, get, put};
    use crate::views::testing::{crash, split, wait};

    #[test]
    fn a_failed_write_may_have_no_effect_a_failed_read_is_ignored_and_siblings_fit_no_register() {
        let (write, read) = (|at, value| put("alice", at, "cart", value), |at| get("bob", at, "cart"));
        for (actions, calls, is_linearizable) in [
            (vec![read("A"), crash("A"), write("A", "milk"), read("A"), read("B")], 3, true),
            (vec![split(&["A", "B"]), write("A", "milk"), write("C", "eggs"), Action::Heal, read("A")], 3, false),
            (vec![write("A", "milk"); OPERATIONS_MAX + 1], OPERATIONS_MAX, true),
        ] {
            let steps = actions.iter().flat_map(|action| [Instruction::Do(action.clone()), wait(6_000)]).collect();
            let model = Run::new(Setting { nodes: 4, ..Setting::default() }, steps).model;
            let found = Scene::of(&model, model.playback.now).calls;
            assert_eq!((found.len(), checker::is_linearizable(&found)), (calls, is_linearizable), "{found:?}");
        }
    }
}
