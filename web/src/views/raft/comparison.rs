//! Compares eventual and strong keys: pairs the requests that a client sent to both at the same time, with their
//! responses. Pure.

use quorate_core::event::OperationKind;
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::OperationView;
use quorate_sim::{Action, ClientOperation, RequestOptions, Schedule, Setting, Step, StrongOperation, node_name};

use crate::model::{Model, outcome};
use crate::text::format;

/// Maximum difference between the start times of a pair.
const TOGETHER_NS: u64 = 1_000_000;
/// Number of most recent pairs to show.
const PAIRS_MAX: usize = 6;

/// A request sent to both kinds of key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    /// The description of the request.
    pub(crate) asked: String,
    /// The response for the eventual key.
    pub(crate) eventual: Response,
    /// The response for the strong key.
    pub(crate) strong: Response,
}

/// The response to one request of a pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    /// The id of the operation.
    pub(crate) operation: u64,
    /// A summary of the response.
    pub(crate) said: String,
    /// The CSS class of the outcome.
    pub(crate) class: &'static str,
}

impl Response {
    fn of(model: &Model, operation: &OperationView) -> Self {
        let (said, class) = outcome::summary(operation, &model.operations);
        let said = if said == "quorum not met" { "failed: no majority".into() } else { said };
        Self { operation: operation.id, said, class }
    }
}

/// Returns the most recent pairs, oldest first.
#[must_use]
pub(crate) fn pairs(model: &Model) -> Vec<Pair> {
    let is_same = |eventual: &OperationView, strong: &OperationView| {
        (&eventual.client, &eventual.node, &eventual.key, eventual.operation)
            == (&strong.client, &strong.node, &strong.key, strong.operation)
            && strong.started_at.0.abs_diff(eventual.started_at.0) <= TOGETHER_NS
    };
    let (strong, eventual): (Vec<_>, Vec<_>) = model.operations.values().partition(|operation| operation.is_strong);
    let pair = |eventual: &&OperationView| {
        let strong = strong.iter().find(|strong| is_same(eventual, strong))?;
        let value = eventual.value.as_ref().map(|value| format!(" {}", format::short(value, 16))).unwrap_or_default();
        let verb = format::verb(eventual.operation);
        Some(Pair {
            asked: format!("{} at {}: {verb} {}{value}", eventual.client, eventual.node, eventual.key),
            eventual: Response::of(model, eventual),
            strong: Response::of(model, strong),
        })
    };
    let mut pairs: Vec<Pair> = eventual.iter().filter_map(pair).collect();
    pairs.drain(..pairs.len().saturating_sub(PAIRS_MAX));
    pairs
}

/// Builds the same request for the eventual and the strong key.
fn both(client: &str, node: &NodeId, kind: OperationKind, value: &str) -> [Action; 2] {
    let key = Key::new("lock").expect("a short key");
    let name = key.to_string();
    let (eventual, strong) = if kind == OperationKind::Get {
        (ClientOperation::Get { key }, StrongOperation::Get { key: name })
    } else {
        let value = || value.to_owned();
        (
            ClientOperation::Put { key, value: value(), informed: false },
            StrongOperation::Put { key: name, value: value(), informed: false, ttl_ms: None },
        )
    };
    let (client, node, options) = (client.to_owned(), node.clone(), RequestOptions::default());
    [
        Action::Client { client: client.clone(), node: node.clone(), operation: eventual, options },
        Action::Strong { client, node, operation: strong, retry: Vec::new() },
    ]
}

/// Returns an example run and its end time: two clients take the same lock on opposite sides of a partition, and a
/// third reads it after the partition heals.
#[must_use]
pub(crate) fn example() -> (Schedule, Time) {
    let node = node_name;
    let at = |ms, actions: Vec<Action>| actions.into_iter().map(move |action| Step { at: Time::from_ms(ms), action });
    let put = |client, target: u8, value| both(client, &node(target), OperationKind::Put, value).to_vec();
    let steps = at(3_000, vec![Action::Partition { groups: vec![vec![node(0), node(1)]] }])
        // By then each side has declared the other dead.
        .chain(at(10_000, [put("alice", 0, "Alice"), put("bob", 4, "Bob")].concat()))
        .chain(at(16_000, vec![Action::Heal]))
        .chain(at(24_000, both("carol", &node(3), OperationKind::Get, "").to_vec()));
    let setting = Setting::playground().with_optimistic_writes();
    (Schedule { setting, steps: steps.collect() }, Time::from_ms(24_200))
}

#[cfg(test)]
mod tests {
    use quorate_sim::player::Command;

    use super::*;
    use crate::fixture::Run;

    #[test]
    fn a_partition_leaves_two_owners_of_an_eventual_lock_and_one_of_a_strong_lock() {
        let (schedule, end) = example();
        let mut run = Run::new(Setting::default(), Vec::new());
        run.send(Command::Open(schedule, end));
        let model = run.model;
        // Siblings are unordered.
        let sorted = |said: String| {
            let mut values: Vec<&str> = said.split(" | ").collect();
            values.sort_unstable();
            values.join(" | ")
        };
        let said: Vec<_> =
            pairs(&model).into_iter().map(|pair| (pair.asked, sorted(pair.eventual.said), pair.strong.said)).collect();
        let expected = [
            ("alice at A: put lock Alice", "ok", "failed: no majority"),
            ("bob at E: put lock Bob", "ok", "ok"),
            ("carol at D: get lock", "Alice | Bob", "Bob"),
        ];
        assert_eq!(said, expected.map(|(target, eventual, strong)| (target.into(), eventual.into(), strong.into())));
    }
}
