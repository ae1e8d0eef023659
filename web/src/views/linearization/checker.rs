//! Judges the history of a register, and an order that the viewer has chosen for it.

use quorate_sim::linearizability::{self, Effect};

/// The value of a register; `None` if it is empty, as it is at first.
pub(super) type Value<'a> = Option<&'a str>;

/// A completed read, or a write. A write that may or may not have taken effect never ends, so it can come last.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) start: u64,
    pub(super) end: Option<u64>,
    pub(super) is_write: bool,
    pub(super) value: Option<String>,
}

pub(super) fn is_linearizable(calls: &[Call]) -> bool {
    let calls = calls.iter().map(|Call { start, end, is_write, value }| {
        let effect = if *is_write { Effect::Write(value.as_deref()) } else { Effect::Read(value.as_deref()) };
        // The viewer places a point for every call, so one without a response takes effect after all others.
        linearizability::Call { start: *start, end: end.or(Some(u64::MAX)), effect }
    });
    linearizability::is_linearizable(&Vec::from_iter(calls))
}

/// Returns the reads that an order contradicts, each with the value that the register holds at that point.
pub(super) fn contradictions<'a>(calls: &'a [Call], order: &[usize]) -> Vec<(usize, Value<'a>)> {
    let (mut held, mut found) = (None, Vec::new());
    for &index in order {
        let value = calls[index].value.as_deref();
        if calls[index].is_write {
            held = value;
        } else if value != held {
            found.push((index, held));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::{collection, option};

    use super::*;

    prop_compose! {
        fn call()(
            start in 0..8_u64, length in option::weighted(0.9, 0..4_u64),
            is_write in any::<bool>(), value in option::weighted(0.8, "[01]"),
        ) -> Call {
            Call { start, end: length.map(|length| start + length), is_write, value }
        }
    }

    proptest! {
        #[test]
        fn the_search_agrees_with_trying_every_permutation(calls in collection::vec(call(), 0..6)) {
            let count = calls.len();
            let digits = |number: usize| (0..count as u32).rev().map(|at| number / count.pow(at) % count).collect();
            let may_follow = |later: usize, earlier: usize| {
                later != earlier && calls[later].end.is_none_or(|end| end >= calls[earlier].start)
            };
            let mut allowed: Vec<Vec<usize>> = (0..count.pow(count as u32)).map(digits).collect();
            allowed.retain(|order| (0..count).all(|at| order[..at].iter().all(|other| may_follow(order[at], *other))));
            prop_assert_eq!(is_linearizable(&calls), allowed.iter().any(|it| contradictions(&calls, it).is_empty()));
        }
    }
}
