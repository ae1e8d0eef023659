//! The interface between a lab and the JavaScript that runs the student's nodes: calls and replies in JSON.
//!
//! A session trusts none of its calls, and is a pure function of them. So the page can record the calls in its sandbox,
//! and take the verdict from a second session that replays them outside.

use alloc::format;
use alloc::string::{String, ToString};
use core::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::grader::{Grader, Job, Progress, Report};
use super::history::Response;
use super::run::Run;
use super::trace::{EventKind, describe_message};

/// All but `Next` speak for the node of the latest input.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    /// Asks for the next input, the end of the run, or the beginning of the next.
    Next,
    Send {
        dest: String,
        body: String,
    },
    Respond {
        msg_id: usize,
        body: Value,
    },
    Timer {
        number: u32,
        ms: f64,
    },
    Sync {
        number: u32,
    },
    Random,
    Log(String),
    Show(String),
    /// `what` continues a sentence that starts with the node's name.
    Fail {
        what: String,
        line: Option<u32>,
    },
    /// A mistake that belongs to no node and no time.
    Reject {
        sentence: String,
        line: Option<u32>,
    },
}

/// The grading of one solution.
pub struct Session {
    grader: Grader,
    run: Option<Run>,
    /// True between two runs.
    is_resting: bool,
}

impl Session {
    /// Starts a [`Job`], given as JSON.
    ///
    /// # Errors
    /// The job is malformed, or its seeds are out of range.
    pub fn new(job: &str) -> Result<Self, String> {
        let job: Job = serde_json::from_str(job).map_err(|error| error.to_string())?;
        Ok(Self { grader: Grader::new(job)?, run: None, is_resting: true })
    }

    /// Handles a call. The reply to any but `next` is `"failed"` once the run has failed.
    pub fn call(&mut self, call: &str) -> String {
        let reply = match (serde_json::from_str(call), &mut self.run) {
            (Ok(Call::Next), _) => return self.next(),
            (_, None) => Value::Null,
            (Ok(call), Some(run)) => apply(run, call),
            (Err(error), Some(run)) => {
                run.fail(&format!("passed an invalid argument: {error}"), None);
                Value::Null
            }
        };
        if self.run.as_ref().is_none_or(Run::has_failed) { r#""failed""#.into() } else { reply.to_string() }
    }

    /// Returns how far the job has come.
    #[must_use]
    pub fn progress(&self) -> Progress {
        self.grader.progress()
    }

    /// Returns the result, once the last run has ended.
    #[must_use]
    pub fn report(&self) -> Option<&Report> {
        self.grader.report()
    }

    fn next(&mut self) -> String {
        if self.is_resting {
            self.run = self.grader.advance(self.run.take());
            self.is_resting = self.run.is_none();
            return self.run.as_ref().map(|run| json!({ "ids": run.nodes() })).unwrap_or_default().to_string();
        }
        let next = self.run.as_mut().and_then(Run::next_input);
        self.is_resting = next.is_none();
        serde_json::to_string(&next).expect("an input is serialisable")
    }
}

fn apply(run: &mut Run, call: Call) -> Value {
    run.count_call();
    match call {
        Call::Next => {}
        Call::Send { dest, body } => run.send(&dest, &body),
        Call::Respond { msg_id, body } => match Response::deserialize(&body) {
            Ok(response) => run.respond(msg_id, response, &body),
            Err(error) => {
                run.fail(&format!("sent a client a malformed response, {}: {error}", describe_message(body)), None);
            }
        },
        Call::Timer { number, ms } => {
            run.set_timer(number, Duration::try_from_secs_f64(ms.max(0.0) / 1_000.0).unwrap_or(Duration::MAX));
        }
        Call::Sync { number } => run.sync(number),
        Call::Random => return run.random().into(),
        Call::Log(text) => run.note_own(EventKind::Log, text),
        Call::Show(text) => run.note_own(EventKind::State, text),
        Call::Fail { what, line } => run.fail(&what, line),
        Call::Reject { sentence, line } => run.reject(&sentence, line),
    }
    Value::Null
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_sequence_of_calls_passes_without_serving_the_clients() {
        let job = r#"{"lab": "counter", "scope": {"seeds": {"first": 0, "count": 1}}, "explain": false}"#;
        for (between, reason) in [
            (r#""random""#, "must serve a request"),
            (r#"{"passed": true}"#, "invalid argument"),
            (r#"{"respond": {"msg_id": 99, "body": {"type": "add_ok"}}}"#, "must serve a request"),
            (r#"{"timer": {"number": 1, "ms": -1e300}}"#, "must serve a request"),
        ] {
            let mut session = Session::new(job).expect("a valid job");
            while session.report().is_none() {
                session.call(between);
                session.call(r#""next""#);
            }
            let failure = session.report().and_then(|report| report.failure.clone()).expect("it fails");
            assert!(failure.reason.contains(reason), "{between}: {}", failure.reason);
        }
    }
}
