//! Batched operations for `quorate bench --batch`: builds the requests and parses the responses.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Instant;

use quorate_api::{BATCH, BatchResponse, BatchResult, ErrorBody};
use tokio::time::sleep;

use super::choice::Choice;
use super::connection::{Connection, RETRY_PAUSE, Shared, check_response, name};
use super::link::Request;
use super::pace::Pace;
use super::tally::{Failure, Tally};

impl Connection {
    /// Executes batches of `size` operations until the run ends. Each operation is recorded with the latency of its
    /// batch.
    pub(super) async fn measure_batches(mut self, pace: &Pace, size: usize) -> Tally {
        let mut tally = Tally::default();
        while let Some(due) = pace.next().await {
            let choices = self.draw(size);
            let failed = self.serve_batch(&choices, due, &mut tally).await;
            let count = u64::try_from(choices.len()).expect("a batch is short");
            self.shared.done.fetch_add(count, Ordering::Relaxed);
            self.shared.failed.fetch_add(failed, Ordering::Relaxed);
            if failed == count {
                self.route.fail_over();
                sleep(RETRY_PAUSE).await;
            }
        }
        tally
    }

    /// Draws operations on distinct keys: two writes of one key in a batch would create siblings.
    fn draw(&mut self, size: usize) -> Vec<Choice> {
        let mut keys = BTreeSet::new();
        let drawn = (0..size).map(|_| self.shared.mix.draw(&mut self.rng));
        drawn.filter(|choice| keys.insert(choice.key)).collect()
    }

    /// Sends a batch without retrying. Returns the number of failed operations.
    async fn serve_batch(&mut self, choices: &[Choice], due: Instant, tally: &mut Tally) -> u64 {
        let body = format!(r#"{{"operations":[{}]}}"#, self.operations(choices));
        let request = Request { method: "POST", path: [BATCH, ""], context: None, body: ["", &body, ""] };
        let response =
            check_response(self.route.link(&self.shared.nodes, &name(choices[0].key), true).send(request).await);
        let results = response.as_ref().map_err(|(failure, _)| failure.clone()).and_then(|response| {
            let outcomes = BatchResponse::parse(response.body, choices.len()).map(|response| response.results);
            outcomes.map_err(|message| Failure { kind: "not_understood".into(), message })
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
            let [opening, value, closing] = self.shared.values.next_body();
            let field = opening.trim_start_matches('{');
            format!(r#"{{"put":"{key}",{context}{field}{value}{closing}"#)
        };
        choices.iter().map(operation).collect::<Vec<_>>().join(",")
    }
}

/// Checks the outcome of an operation, and stores a write's context for the next write of that key.
fn note(shared: &Shared, choice: Choice, outcome: &BatchResult<'_>) -> Result<(), Failure> {
    if !choice.is_read {
        shared.remember(choice.key, outcome.context.filter(|_| outcome.status == 200));
    }
    if outcome.status == 200 {
        return Ok(());
    }
    Err(match ErrorBody::parse(outcome.body.get().as_bytes()) {
        Some(ErrorBody { code, message, .. }) => Failure { kind: code, message },
        None => Failure { kind: format!("status_{}", outcome.status), message: outcome.body.to_string() },
    })
}
