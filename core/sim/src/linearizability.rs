//! Decides whether the history of a register is linearizable, by Wing and Gong's search.

use alloc::collections::BTreeSet;
use alloc::vec;

/// The most calls in a history.
pub const CALLS_MAX: usize = 128;

/// What a call does to a register. `None` is the empty register, as it is at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect<V> {
    /// Returns this value.
    Read(Option<V>),
    /// Stores this value.
    Write(Option<V>),
    /// Finds the first value, and stores the second.
    Swap(Option<V>, Option<V>),
    /// Finds another value than this one.
    Mismatch(Option<V>),
}

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call<V> {
    /// The time of its request.
    pub start: u64,
    /// The time of its response. Without one, it takes effect at any later time, or never.
    pub end: Option<u64>,
    /// What it does.
    pub effect: Effect<V>,
}

impl<V: Copy + Eq> Effect<V> {
    fn is_possible(self, held: Option<V>) -> bool {
        match self {
            Self::Write(_) => true,
            Self::Read(value) | Self::Swap(value, _) => held == value,
            Self::Mismatch(value) => held != value,
        }
    }

    const fn after(self, held: Option<V>) -> Option<V> {
        match self {
            Self::Write(value) | Self::Swap(_, value) => value,
            Self::Read(_) | Self::Mismatch(_) => held,
        }
    }
}

/// Returns true if some order of the calls respects real time, and explains every response.
///
/// # Panics
/// If there are more than [`CALLS_MAX`].
#[must_use]
pub fn is_linearizable<V: Copy + Ord>(calls: &[Call<V>]) -> bool {
    assert!(calls.len() <= CALLS_MAX, "a history of {} calls", calls.len());
    // A state is the set of calls that have taken effect, and the register's value.
    let mut seen = BTreeSet::new();
    let mut open = vec![(0_u128, None)];
    while let Some((done, held)) = open.pop() {
        let remaining = calls.iter().enumerate().filter(|(index, _)| done & (1 << index) == 0);
        let Some(first_end) = remaining.clone().filter_map(|(_, call)| call.end).min() else { return true };
        for (index, call) in remaining.filter(|(_, call)| call.start <= first_end && call.effect.is_possible(held)) {
            let next = (done | 1 << index, call.effect.after(held));
            if seen.insert(next) {
                open.push(next);
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;
    use proptest::{collection, option};

    use super::*;

    prop_compose! {
        fn call()(
            start in 0..8_u64, length in option::weighted(0.8, 0..4_u64), kind in 0..4_usize,
            [one, other] in [option::weighted(0.8, 0..2_u8), option::weighted(0.8, 0..2_u8)],
        ) -> Call<u8> {
            let effect = [Effect::Read(one), Effect::Write(one), Effect::Swap(one, other), Effect::Mismatch(one)][kind];
            Call { start, end: length.map(|length| start + length), effect }
        }
    }

    /// Tries every order of the calls, and every subset of those without a response.
    fn has_an_order(calls: &[Call<u8>], held: Option<u8>) -> bool {
        let goes_first = |index: usize| {
            let mut rest: Vec<_> = calls.into();
            let call = rest.remove(index);
            let after = match call.effect {
                Effect::Write(value) => value,
                Effect::Swap(from, to) if from == held => to,
                Effect::Read(value) if value == held => held,
                Effect::Mismatch(value) if value != held => held,
                _ => return false,
            };
            rest.iter().all(|other| other.end.is_none_or(|end| end >= call.start)) && has_an_order(&rest, after)
        };
        calls.iter().all(|call| call.end.is_none()) || (0..calls.len()).any(goes_first)
    }

    proptest! {
        #[test]
        fn the_search_agrees_with_trying_every_order(calls in collection::vec(call(), 0..7)) {
            prop_assert_eq!(is_linearizable(&calls), has_an_order(&calls, None));
        }
    }
}
