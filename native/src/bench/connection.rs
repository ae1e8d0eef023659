//! One connection: draws operations, sends them one after the other, and notes what becomes of each. After a failure it goes on
//! to the next node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use quorate_core::id::Key;
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use super::BenchError;
use super::choice::{Choice, Mix, stream};
use super::pace::Pace;
use super::route::{Nodes, Route};
use super::tally::{Failure, Tally};
use crate::client::{Answer, Refusal, TryError};

/// Before going on after a failure where no timetable says when, so that nodes that refuse are not drowned.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// How long a key may refuse to be written before the measuring.
const PREPARE_PATIENCE: Duration = Duration::from_secs(5);
/// The text that fills a value up to its size.
const FILLER: &str = "abcdefghijklmnopqrstuvwxyz";

/// The values that are written.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Values {
    pub(super) bytes: usize,
    pub(super) ttl_s: Option<u64>,
}

/// What all connections share.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) nodes: Nodes,
    pub(super) mix: Mix,
    values: Values,
    /// What the last write of each key has seen; nothing for blind writes.
    contexts: Option<Vec<Mutex<Option<HeaderValue>>>>,
    next_key: AtomicU64,
    written: AtomicU64,
    pub(super) done: AtomicU64,
    pub(super) failed: AtomicU64,
}

impl Shared {
    pub(super) fn new(nodes: Nodes, mix: Mix, values: Values, is_blind: bool) -> Self {
        let contexts = (!is_blind).then(|| (0..mix.keys()).map(|_| Mutex::default()).collect());
        let zero = AtomicU64::default;
        let (next_key, written, done, failed) = (zero(), zero(), zero(), zero());
        Self { nodes, mix, values, contexts, next_key, written, done, failed }
    }

    /// How many operations were done until now, and how many of them failed.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.done.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed))
    }

    /// What comes now is counted from nothing.
    pub(super) fn reset_progress(&self) {
        self.done.store(0, Ordering::Relaxed);
        self.failed.store(0, Ordering::Relaxed);
    }

    pub(super) fn context(&self, key: u64) -> Option<&Mutex<Option<HeaderValue>>> {
        self.contexts.as_ref()?.get(usize::try_from(key).expect("one of the keys"))
    }

    fn body(&self) -> Bytes {
        format!("{{{}}}", self.written()).into()
    }

    /// The fields of a write that say what is written.
    pub(super) fn written(&self) -> String {
        let ttl = self.values.ttl_s.map(|ttl_s| format!(r#","ttl_s":{ttl_s}"#)).unwrap_or_default();
        format!(r#""value":"{}"{ttl}"#, self.text())
    }

    /// A text of the wanted size that no other write has, as far as there is room for that.
    fn text(&self) -> String {
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        let mut text = format!("{number:016x}").chars().rev().collect::<String>();
        text.push_str(&FILLER.repeat(self.values.bytes.div_ceil(FILLER.len())));
        text.truncate(self.values.bytes);
        text
    }
}

/// One connection.
pub(super) struct Connection {
    pub(super) shared: Arc<Shared>,
    pub(super) route: Route,
    pub(super) rng: ChaCha8Rng,
}

impl Connection {
    pub(super) fn new(shared: Arc<Shared>, number: u32) -> Self {
        let route = Route::new(usize::try_from(number).expect("a few"));
        Self { route, rng: stream(number), shared }
    }

    /// Writes keys that nobody has written yet, until all are.
    pub(super) async fn prepare(mut self) -> Result<(), BenchError> {
        loop {
            let key = self.shared.next_key.fetch_add(1, Ordering::Relaxed);
            if key >= self.shared.mix.keys() {
                return Ok(());
            }
            let start = Instant::now();
            while let Err((failure, is_final)) = self.serve(Choice { key, is_read: false }).await {
                if is_final || start.elapsed() > PREPARE_PATIENCE {
                    return Err(BenchError::Prepare { key: name(key).to_string(), reason: failure.told });
                }
                self.route.go_on();
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Carries out what is due until nothing more is to begin.
    pub(super) async fn measure(mut self, pace: Arc<Pace>) -> Tally {
        let mut tally = Tally::default();
        while let Some(due) = pace.next().await {
            let choice = self.shared.mix.draw(&mut self.rng);
            match self.serve(choice).await {
                Ok(()) => tally.succeeded(choice.is_read, due.elapsed()),
                Err((failure, _)) => {
                    tally.failed(failure);
                    self.route.go_on();
                    if pace.is_closed() {
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
        }
        tally
    }

    /// One operation, tried once; where it failed, also whether it would always fail.
    async fn serve(&mut self, choice: Choice) -> Result<(), (Failure, bool)> {
        let served = if choice.is_read {
            let key = name(choice.key);
            judged(self.route.session(&self.shared.nodes, &key, true).read(key.as_str()).await).map(drop)
        } else {
            self.write(choice.key).await
        };
        self.shared.done.fetch_add(1, Ordering::Relaxed);
        self.shared.failed.fetch_add(u64::from(served.is_err()), Ordering::Relaxed);
        served
    }

    async fn write(&mut self, key: u64) -> Result<(), (Failure, bool)> {
        let (name, body) = (name(key), self.shared.body());
        let session = self.route.session(&self.shared.nodes, &name, false);
        let Some(place) = self.shared.context(key) else {
            return judged(session.put(name.as_str(), body, None).await).map(drop);
        };
        let context = place.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let answer = judged(session.put(name.as_str(), body, context.as_ref()).await);
        // Copied, for it would hold the whole answer. Whoever has failed has seen nothing: the next write finds out by itself.
        let seen = answer.as_ref().ok().and_then(Answer::context);
        let seen = seen.and_then(|context| HeaderValue::from_bytes(context.as_bytes()).ok());
        *place.lock().unwrap_or_else(PoisonError::into_inner) = seen;
        answer.map(drop)
    }
}

pub(super) fn name(key: u64) -> Key {
    Key::new(&format!("bench-{key}")).expect("a good key")
}

/// The answer, if it is a success; else what it is, and whether it would always be that.
pub(super) fn judged(tried: Result<Answer, TryError>) -> Result<Answer, (Failure, bool)> {
    let answer = match tried {
        Ok(answer) if answer.status.is_success() => return Ok(answer),
        Ok(answer) => answer,
        Err(error) => {
            let kind = match &error {
                TryError::Connect { .. } => "no_connection",
                TryError::Broken { .. } => "connection_broken",
                TryError::Timeout { .. } => "no_answer",
            };
            return Err((Failure { kind: kind.into(), told: error.to_string() }, false));
        }
    };
    let refusal = Refusal::in_body(&answer.body);
    let kind = refusal.map_or_else(|| format!("status_{}", answer.status.as_u16()), |refusal| refusal.code);
    let is_final = answer.status.is_client_error() && answer.status != StatusCode::TOO_MANY_REQUESTS;
    Err((Failure { kind, told: answer.told() }, is_final))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::client::Access;

    #[test]
    fn values_have_their_size_and_differ() {
        for size in [0, 1, 15, 16, 17, 100, 5_000] {
            let values = Values { bytes: size, ttl_s: None };
            let shared = Shared::new(Nodes::new(Vec::new(), Access::default()), Mix::new(1, None, 0.0), values, true);
            let values = [shared.body(), shared.body()].map(|body| {
                let body: Value = serde_json::from_slice(&body).expect("JSON");
                body["value"].as_str().expect("a text").to_owned()
            });
            assert!(values.iter().all(|value| value.len() == size), "{values:?}");
            assert_eq!(values[0] != values[1], size > 0, "{values:?}");
        }
    }
}
