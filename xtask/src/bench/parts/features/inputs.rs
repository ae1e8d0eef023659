//! Random names and values. Each is a function of its index, so that a response can be checked without a copy of the
//! data.

use fastrand::Rng;

/// Values are slices of a random text, because this program is not optimised and would draw them too slowly.
const TEXT_BYTES: usize = 1 << 20;

pub(super) struct Inputs {
    seed: u64,
    text: String,
}

impl Inputs {
    pub(super) fn draw(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let text = (0..TEXT_BYTES).map(|_| random.alphanumeric()).collect();
        Self { seed: random.u64(..), text }
    }

    fn hash(&self, index: usize) -> u32 {
        Rng::with_seed(self.seed ^ index as u64).u32(..)
    }

    /// Returns a unique key. The order of keys is unrelated to their indexes.
    pub(super) fn key(&self, index: usize) -> String {
        format!("{:08x}{index:x}", self.hash(index))
    }

    /// Returns a unique member of a collection. Members sort by their indexes, so that a million load in seconds.
    pub(super) fn member(&self, index: usize) -> String {
        format!("{index:07}{:08x}", self.hash(index))
    }

    /// Returns letters and digits, which need no escaping in JSON.
    pub(super) fn value(&self, index: usize, bytes: usize) -> &str {
        let start = self.hash(index) as usize % (TEXT_BYTES - bytes);
        &self.text[start..start + bytes]
    }

    /// Returns another value on each call.
    pub(super) fn new_value(&self, bytes: usize) -> &str {
        self.value(fastrand::usize(..), bytes)
    }
}
