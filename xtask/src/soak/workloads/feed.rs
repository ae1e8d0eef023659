//! A producer of writes, and consumers of the change feed, which must receive each acknowledged one without starting over.

use std::collections::{HashMap, VecDeque};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{STALL_MAX, Workload};
use crate::soak::connection::Connection;

/// So many that a key is overwritten only after [`STALL_MAX`]. Otherwise its next entry would hide a missing one.
const KEYS: u64 = 1_000;

/// An acknowledged write.
#[derive(Clone, Debug)]
struct Write {
    key: String,
    value: u64,
    began: Instant,
}

pub(super) struct Producer {
    prefix: &'static str,
    value: u64,
    consumers: Vec<Sender<Write>>,
}

impl Producer {
    pub(super) const fn new(prefix: &'static str) -> Self {
        Self { prefix, value: 0, consumers: Vec::new() }
    }

    pub(super) fn consumer(&mut self) -> Consumer {
        let (sender, acknowledged) = mpsc::channel();
        self.consumers.push(sender);
        Consumer { prefix: self.prefix, acknowledged, position: None, newest: HashMap::new(), missing: VecDeque::new() }
    }
}

impl Workload for Producer {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        self.value += 1;
        let write =
            Write { key: format!("{}{}", self.prefix, self.value % KEYS), value: self.value, began: Instant::now() };
        if connection.put(&write.key, &write.value.to_string(), None).is_some() {
            // Fails only once a consumer has finished.
            self.consumers.iter().for_each(|consumer| _ = consumer.send(write.clone()));
        }
        Ok(())
    }
}

pub(super) struct Consumer {
    prefix: &'static str,
    acknowledged: Receiver<Write>,
    /// The cursor, and the time of the first one. Earlier writes need not be in the feed.
    position: Option<(String, Instant)>,
    /// The highest value that the feed has reported for each key.
    newest: HashMap<String, u64>,
    missing: VecDeque<Write>,
}

impl Consumer {
    /// Reads the next page. Returns true if there are more.
    fn read_page(&mut self, connection: &mut Connection) -> Result<bool> {
        let since = self.position.as_ref().map_or("now", |(cursor, _)| cursor);
        let request = format!("GET /api/v1/changes?prefix={}&since={since}&limit=10000", self.prefix);
        let Some(page) = connection.http(&request, None) else { return Ok(false) };
        self.on_page(&page)?;
        Ok(page["more"] == true)
    }

    fn on_page(&mut self, page: &Value) -> Result<()> {
        for entry in page["changes"].as_array().into_iter().flatten() {
            let values = entry["values"].as_array().into_iter().flatten();
            let value = values.filter_map(|version| version["value"].as_str()?.parse::<u64>().ok()).max();
            let (key, value) = entry["key"].as_str().zip(value).with_context(|| format!("no one wrote {entry}"))?;
            self.newest.entry(key.to_owned()).and_modify(|newest| *newest = value.max(*newest)).or_insert(value);
        }
        let cursor = page["cursor"].as_str().with_context(|| format!("no cursor in {page}"))?;
        let start = self.position.as_ref().map_or_else(Instant::now, |(_, start)| *start);
        self.position = Some((cursor.to_owned(), start));
        Ok(())
    }

    /// Returns the oldest acknowledged write that the feed has not reported.
    fn oldest_missing(&mut self) -> Option<&Write> {
        let (_, start) = self.position.as_ref()?;
        self.missing.extend(self.acknowledged.try_iter().filter(|write| write.began > *start));
        self.missing.retain(|write| self.newest.get(&write.key).is_none_or(|newest| *newest < write.value));
        self.missing.front()
    }
}

impl Workload for Consumer {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        // A page may pass less than a second of the logs, so one for each step would fall behind.
        let began = Instant::now();
        while self.read_page(connection)? && began.elapsed() < STALL_MAX {}
        if let Some(Write { key, value, began }) = self.oldest_missing() {
            let (waited, error) = (began.elapsed(), &connection.last_error);
            ensure!(waited < STALL_MAX, "the feed lacks {key} = {value} after {waited:.0?}; last error: {error}");
        }
        Ok(())
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        let caught_up = || match self.step(connection) {
            Ok(()) if self.oldest_missing().is_some() => None,
            outcome => Some(outcome),
        };
        quorate_local::poll(STALL_MAX, Duration::from_millis(100), caught_up).context("the feed does not catch up")?
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_write_is_missing_until_the_feed_reports_it_or_a_newer_one() {
        for (key, value, is_missing) in [("a", "6", true), ("b", "7", true), ("a", "7", false), ("a", "8", false)] {
            let mut producer = Producer::new("");
            let mut consumer = producer.consumer();
            consumer.on_page(&json!({"cursor": "1"})).expect("valid");
            let write = Write { key: "a".into(), value: 7, began: Instant::now() + Duration::from_secs(1) };
            producer.consumers[0].send(write).expect("open");
            let page = json!({"cursor": "2", "changes": [{"key": key, "values": [{"value": value}]}]});
            consumer.on_page(&page).expect("valid");
            assert_eq!(consumer.oldest_missing().is_some(), is_missing, "{key} = {value}");
        }
    }
}
