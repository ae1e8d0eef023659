//! A watch of the strong counter, which must report each of its values once and in order, also across reconnections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{STALL_MAX, Workload, counter};
use crate::soak::connection::{Connection, Lifetime, Socket};
use crate::soak::resp::read_line;

/// The number of events after which a short-lived watch reconnects.
const SHORT_EVENTS: u64 = 3;

pub(super) struct Watcher {
    /// The acknowledged increments of the counter.
    acknowledged: Arc<AtomicU64>,
    stream: Option<Socket>,
    revision: u64,
    value: u64,
    last_event: Instant,
}

impl Watcher {
    pub(super) fn new(acknowledged: Arc<AtomicU64>) -> Self {
        Self { acknowledged, stream: None, revision: 0, value: 0, last_event: Instant::now() }
    }

    fn on_event(&mut self, data: &str) -> Result<()> {
        let event: Value = serde_json::from_str(data)?;
        ensure!(event["changes"][0]["value"] == self.value + 1, "the value {} was followed by {data}", self.value);
        self.revision = event["revision"].as_u64().context("an event has no revision")?;
        (self.value, self.last_event) = (self.value + 1, Instant::now());
        Ok(())
    }

    fn is_behind(&self) -> bool {
        self.value < self.acknowledged.load(Ordering::Relaxed)
    }
}

impl Workload for Watcher {
    /// Reads only while an event is due, so that it never waits on an idle stream.
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        let silence = self.last_event.elapsed();
        ensure!(silence < STALL_MAX, "no event has followed the value {} for {silence:.0?}", self.value);
        if self.stream.is_none() {
            let path = format!("/api/v1/strong/watch?prefix={}&since={}", counter::KEY, self.revision);
            self.stream = connection.stream(&path);
        }
        while self.is_behind()
            && let Some(stream) = &mut self.stream
        {
            let Ok(line) = read_line(stream) else {
                self.stream = None;
                break;
            };
            if let Some(data) = line.strip_prefix("data: ") {
                self.on_event(data)?;
                // Otherwise one refused reconnection would be a large share of a long-lived watch's requests.
                connection.succeeded += 1;
                self.stream
                    .take_if(|_| connection.lifetime == Lifetime::Short && self.value.is_multiple_of(SHORT_EVENTS));
            } else if self.last_event.elapsed() >= STALL_MAX {
                break;
            }
        }
        Ok(())
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        while self.is_behind() {
            self.step(connection)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skipped_or_repeated_value_is_a_violation() {
        for (value, is_valid) in [(7, false), (8, true), (9, false)] {
            let mut watcher = Watcher { value: 7, ..Watcher::new(Arc::default()) };
            let event = format!(r#"{{"revision":20,"changes":[{{"key":"counter","value":{value}}}]}}"#);
            assert_eq!(watcher.on_event(&event).is_ok(), is_valid, "{value}");
        }
    }
}
