//! The values that the benchmark writes: random letters and digits, which compress no better than users' data.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rand_distr::{Alphanumeric, Distribution as _};

use super::choice::stream;

/// The number of different values. Each is a slice of one random text, so that making it costs nothing.
const OFFSETS: usize = 1 << 20;
/// The distance between consecutive values. It is odd, so every offset is used.
const STRIDE: usize = 648_055;

/// A generator of values.
#[derive(Debug)]
pub(super) struct Values {
    text: String,
    bytes: usize,
    /// The part of a body after the value.
    closing: String,
    offset: AtomicUsize,
}

impl Values {
    pub(super) fn new(bytes: usize, ttl: Option<Duration>) -> Self {
        let text = Alphanumeric.sample_iter(stream()).take(OFFSETS + bytes).map(char::from).collect();
        let ttl_s = ttl.map(|ttl| ttl.as_millis().div_ceil(1_000));
        let ttl = ttl_s.map(|ttl_s| format!(r#","ttl_s":{ttl_s}"#)).unwrap_or_default();
        Self { text, bytes, closing: format!(r#""{ttl}}}"#), offset: AtomicUsize::new(0) }
    }

    /// Returns the JSON body of the next write, in three parts. The second one is the value.
    pub(super) fn next_body(&self) -> [&str; 3] {
        let offset = self.offset.fetch_add(STRIDE, Ordering::Relaxed) % OFFSETS;
        [r#"{"value":""#, &self.text[offset..offset + self.bytes], &self.closing]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_body_has_the_requested_size_and_ttl() {
        let cases =
            [(0, None, None), (1, Some(500), Some(1)), (100, Some(60_000), Some(60)), (2 * OFFSETS, None, None)];
        for (size, ttl_ms, ttl_s) in cases {
            let values = Values::new(size, ttl_ms.map(Duration::from_millis));
            let body: Value = serde_json::from_str(&values.next_body().concat()).expect("JSON");
            assert_eq!((body["value"].as_str().map(str::len), body["ttl_s"].as_u64()), (Some(size), ttl_s));
        }
    }

    #[test]
    fn consecutive_values_do_not_compress() {
        for size in [100, 10_000] {
            let values = Values::new(size, None);
            let block: String = (0..50).map(|_| values.next_body()[1]).collect();
            assert!(lz4_flex::compress(block.as_bytes()).len() > block.len() * 9 / 10, "{size} bytes");
        }
    }
}
