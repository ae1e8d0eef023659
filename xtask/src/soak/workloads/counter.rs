//! A counter that must include every acknowledged increment, and at most those of unknown outcome besides.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, ensure};

use super::{Workload, retry_read};
use crate::soak::connection::Connection;

pub(super) const KEY: &str = "counter";

#[derive(Default)]
pub(super) struct Counter {
    acknowledged: Arc<AtomicU64>,
    unknown: u64,
}

impl Counter {
    pub(super) fn acknowledged(&self) -> Arc<AtomicU64> {
        self.acknowledged.clone()
    }

    fn check(&self, found: &[String]) -> Result<()> {
        let (least, unknown) = (self.acknowledged.load(Ordering::Relaxed), self.unknown);
        let value = if found.is_empty() { Ok(0) } else { found.join(",").parse() };
        ensure!(
            value.is_ok_and(|value| (least..=least + unknown).contains(&value)),
            "the counter is {found:?} after {least} acknowledged increments and {unknown} of unknown outcome"
        );
        Ok(())
    }
}

impl Workload for Counter {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        if connection.increment(KEY).is_some() {
            self.acknowledged.fetch_add(1, Ordering::Relaxed);
        } else {
            self.unknown += 1;
        }
        connection.get(KEY).map_or(Ok(()), |found| self.check(&found))
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        self.check(&retry_read(|| connection.get(KEY))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_is_within_its_bounds() {
        let counter = Counter { acknowledged: Arc::new(5.into()), unknown: 1 };
        for (found, is_valid) in [("", false), ("4", false), ("5", true), ("6", true), ("7", false), ("5 5", false)] {
            let found: Vec<String> = found.split_whitespace().map(str::to_owned).collect();
            assert_eq!(counter.check(&found).is_ok(), is_valid, "{found:?}");
        }
    }
}
