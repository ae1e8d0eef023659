//! Operations in batches: what a connection sends with `quorate bench --batch`, and what is read from the answer.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tokio::time::sleep;

use super::choice::Choice;
use super::connection::{Connection, RETRY_PAUSE, Shared, judged, name};
use super::link::Request;
use super::pace::Pace;
use super::tally::{Failure, Tally};
use crate::client::{BATCH, Outcome, Refusal};

impl Connection {
    /// Carries out batches of so many operations until nothing more is to begin. Each operation takes as long as its batch.
    pub(super) async fn measure_batches(mut self, pace: &Pace, size: usize) -> Tally {
        let mut tally = Tally::default();
        while let Some(due) = pace.next().await {
            let choices = self.draw(size);
            let failed = self.serve_batch(&choices, due, &mut tally).await;
            let count = u64::try_from(choices.len()).expect("a batch is short");
            self.shared.done.fetch_add(count, Ordering::Relaxed);
            self.shared.failed.fetch_add(failed, Ordering::Relaxed);
            if failed == count {
                self.route.go_on();
                sleep(RETRY_PAUSE).await;
            }
        }
        tally
    }

    /// Operations on different keys: two writes of one key in a batch would make siblings.
    fn draw(&mut self, size: usize) -> Vec<Choice> {
        let mut keys = BTreeSet::new();
        let drawn = (0..size).map(|_| self.shared.mix.draw(&mut self.rng));
        drawn.filter(|choice| keys.insert(choice.key)).collect()
    }

    /// Sends a batch, once. Returns the number of operations that failed.
    async fn serve_batch(&mut self, choices: &[Choice], due: Instant, tally: &mut Tally) -> u64 {
        let body = format!(r#"{{"operations":[{}]}}"#, self.operations(choices));
        let request = Request { method: "POST", path: [BATCH, ""], context: None, body: [b"", body.as_bytes()] };
        let answer = judged(self.route.link(&self.shared.nodes, &name(choices[0].key), true).send(request).await);
        let results = answer.as_ref().map_err(|(failure, _)| failure.clone()).and_then(|answer| {
            let outcomes = Outcome::all_of(answer.body, choices.len());
            outcomes.map_err(|told| Failure { kind: "not_understood".into(), told })
        });
        let took = due.elapsed();
        let mut failed = 0;
        for (place, choice) in choices.iter().enumerate() {
            let outcome = results.as_ref().map_err(Clone::clone).map(|results| &results[place]);
            match outcome.and_then(|outcome| note(&self.shared, *choice, outcome)) {
                Ok(()) => tally.succeeded(choice.is_read, took),
                Err(failure) => {
                    tally.failed(failure);
                    failed += 1;
                }
            }
        }
        failed
    }

    fn operations(&self, choices: &[Choice]) -> String {
        let operation = |choice: &Choice| {
            let key = name(choice.key);
            if choice.is_read {
                return format!(r#"{{"get":"{key}"}}"#);
            }
            let context = self.shared.context(choice.key).filter(|context| !context.is_empty());
            let context = context.map(|context| format!(r#""context":"{context}","#)).unwrap_or_default();
            let (beginning, rest) = self.shared.values.next_body();
            let fields = beginning.trim_start_matches('{');
            format!(r#"{{"put":"{key}",{context}{fields}{rest}"#)
        };
        choices.iter().map(operation).collect::<Vec<_>>().join(",")
    }
}

/// Judges the outcome of an operation, and keeps the context of a write for the next one of its key.
fn note(shared: &Shared, choice: Choice, outcome: &Outcome<'_>) -> Result<(), Failure> {
    if !choice.is_read {
        shared.remember(choice.key, outcome.context.filter(|_| outcome.status == 200));
    }
    if outcome.status == 200 {
        return Ok(());
    }
    Err(match Refusal::in_body(outcome.body.get().as_bytes()) {
        Some(Refusal { code, message }) => Failure { kind: code, told: message },
        None => Failure { kind: format!("status_{}", outcome.status), told: outcome.body.to_string() },
    })
}
