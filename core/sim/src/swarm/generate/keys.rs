//! The keys of a generated run. Dots, Merkle trees and sync marks are kept per slice, so keys in the same slice
//! interact. With one slice per key, none of that would be tested.

use alloc::format;
use alloc::vec::Vec;

use quorate_core::hash::{Position, Slice};
use quorate_core::id::Key;
use quorate_core::rng::Rng;

/// The number of keys that most operations use.
const HOT_KEYS: usize = 4;
/// The number of rarely used keys.
const COLD_KEYS: usize = 60;
/// The possible numbers of slices that hold a run's keys; `None` leaves them wherever they hash.
const SLICES: [Option<usize>; 4] = [Some(1), Some(2), Some(8), None];

/// The keys that clients request.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    hot: Vec<Key>,
    cold: Vec<Key>,
}

impl Keys {
    /// Draws the keys, and the number of slices that they lie in.
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let count = *rng.pick(&SLICES).expect("the list is not empty");
        let slices: Option<Vec<Slice>> = count.map(|count| {
            let names = (0..count).map(|number| format!("slice {number} of {}", rng.u64()));
            names.map(|name| slice_of(&key(&name))).collect()
        });
        let names = |kind: &str, count: usize| {
            (0..count).map(|number| named_in(&format!("{kind}-{number}"), slices.as_deref())).collect()
        };
        Self { hot: names("hot", HOT_KEYS), cold: names("cold", COLD_KEYS) }
    }

    /// Returns `count` equally likely keys in one slice.
    pub(super) fn in_one_slice(count: usize) -> Self {
        let slices = [slice_of(&key("one"))];
        let keys: Vec<Key> = (0..count).map(|number| named_in(&format!("row-{number}"), Some(&slices))).collect();
        Self { hot: keys.clone(), cold: keys }
    }

    /// Picks a key, favouring the hot ones.
    pub(super) fn pick(&self, rng: &mut Rng) -> Key {
        let keys = if rng.below(10) < 5 { &self.hot } else { &self.cold };
        rng.pick(keys).expect("the list is not empty").clone()
    }
}

/// Returns the name with the first numeric suffix that puts it in one of the slices, or unchanged if there are none.
pub(super) fn named_in(name: &str, slices: Option<&[Slice]>) -> Key {
    let Some(slices) = slices else { return key(name) };
    let mut names = (0_u32..).map(|number| key(&format!("{name}.{number}")));
    names.find(|key| slices.contains(&slice_of(key))).expect("one name in 64 lies in a slice")
}

fn slice_of(key: &Key) -> Slice {
    Position::of(key).slice()
}

fn key(name: &str) -> Key {
    Key::new(name).expect("a valid key")
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn in_most_runs_many_keys_share_a_slice() {
        let mut sharing = 0;
        for seed in 0..40 {
            let keys = Keys::draw(&mut Rng::labelled(seed, "keys"));
            let names: BTreeSet<&Key> = keys.hot.iter().chain(&keys.cold).collect();
            assert_eq!(names.len(), HOT_KEYS + COLD_KEYS, "all are different");
            let slices: BTreeSet<Slice> = names.into_iter().map(slice_of).collect();
            sharing += usize::from(slices.len() <= 8);
        }
        assert!((20..40).contains(&sharing), "{sharing} of 40 runs");
    }
}
