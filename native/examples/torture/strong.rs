//! Clients of the strong keys. They all increment and read one counter. For linearizability, each increment must return
//! a unique sum, and no sum may be smaller than one observed before its operation began.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hyper::Method;
use quorate_core::rng::Rng;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::clients::random_index;
use crate::http::{Session, may_have_taken_effect};

/// The number of clients, in addition to those of the eventual keys.
const CLIENTS: u64 = 6;
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
const PAUSE: Duration = Duration::from_millis(30);
/// The timeout for reading the counter after all faults are healed.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// An observed value of the counter, with the times of the request and the response.
#[derive(Clone, Copy, Debug)]
struct Observation {
    invoked: Instant,
    returned: Instant,
    sum: i64,
    is_increment: bool,
}

/// The history of one client.
#[derive(Debug, Default)]
struct CounterHistory {
    observed: Vec<Observation>,
    /// The number of increments without a response. Each may have been applied.
    unknown: i64,
}

/// The running clients.
pub(crate) struct Counters {
    addresses: Vec<SocketAddr>,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<CounterHistory>,
}

impl Counters {
    pub(crate) fn start(addresses: &[SocketAddr], seed: u64) -> Self {
        let (stop, mut tasks) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for number in 0..CLIENTS {
            let rng = Rng::labelled(seed, &format!("counter {number}"));
            tasks.spawn(count(addresses.to_vec(), rng, stop.clone()));
        }
        Self { addresses: addresses.to_vec(), stop, tasks }
    }

    /// Waits for the operations in flight and returns the history of all clients.
    pub(crate) async fn stop(mut self) -> Counted {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = CounterHistory::default();
        while let Some(history) = self.tasks.join_next().await {
            let CounterHistory { observed, unknown } = history.expect("a client does not panic");
            all.observed.extend(observed);
            all.unknown += unknown;
        }
        Counted { addresses: self.addresses, history: all }
    }
}

/// The combined history of all clients.
pub(crate) struct Counted {
    addresses: Vec<SocketAddr>,
    history: CounterHistory,
}

impl Counted {
    /// Returns the number of responses.
    pub(crate) fn responses(&self) -> usize {
        self.history.observed.len()
    }

    /// Returns, for each increment that was not rejected, whether its outcome is unknown.
    pub(crate) fn increments(&self) -> impl Iterator<Item = bool> {
        let acknowledged = self.history.observed.iter().filter(|observed| observed.is_increment);
        acknowledged.map(|_| false).chain((0..self.history.unknown).map(|_| true))
    }

    /// Reads the counter from every node after healing, and checks the history. Returns the violations.
    pub(crate) async fn check(mut self) -> Vec<String> {
        let mut errors = Vec::new();
        if !self.history.observed.iter().any(|observed| observed.is_increment) {
            errors.push("no increment of the strong counter was acknowledged".into());
        }
        for address in &self.addresses {
            let (deadline, mut session) = (Instant::now() + READ_WITHIN, Session::new(*address, REQUEST_TIMEOUT));
            let shown = loop {
                let observed = execute(&mut session, false).await.ok();
                if observed.is_some() || Instant::now() > deadline {
                    break observed;
                }
                sleep(PAUSE).await;
            };
            match shown {
                Some(observed) => self.history.observed.push(observed),
                None => errors.push(format!("{address} cannot read the counter after healing")),
            }
        }
        errors.extend(violations(&self.history));
        errors
    }
}

async fn count(addresses: Vec<SocketAddr>, mut rng: Rng, stop: Arc<AtomicBool>) -> CounterHistory {
    let mut history = CounterHistory::default();
    let mut session = Session::new(addresses[random_index(&mut rng, addresses.len())], REQUEST_TIMEOUT);
    while !stop.load(Ordering::Relaxed) {
        let is_increment = rng.chance(600_000);
        match execute(&mut session, is_increment).await {
            Ok(observed) => history.observed.push(observed),
            Err(is_unknown) => {
                history.unknown += i64::from(is_increment && is_unknown);
                session = Session::new(addresses[random_index(&mut rng, addresses.len())], REQUEST_TIMEOUT);
            }
        }
        sleep(PAUSE).await;
    }
    history
}

/// Increments or reads the counter. On failure, returns whether the request may have taken effect.
async fn execute(session: &mut Session, is_increment: bool) -> Result<Observation, bool> {
    let step = if is_increment { json!({ "add": "count" }) } else { json!({ "get": "count" }) };
    let invoked = Instant::now();
    let body = json!({ "then": [step] }).to_string();
    let response = match session.send(Method::POST, "/api/v1/strong/transaction", None, Some(body)).await {
        Ok(response) if response.status == 200 => response,
        failed => return Err(may_have_taken_effect(&failed)),
    };
    let sum = match &response.body["results"][0] {
        Value::Null => 0,
        result => result["sum"].as_i64().or_else(|| result["value"].as_i64()).ok_or(true)?,
    };
    Ok(Observation { invoked, returned: Instant::now(), sum, is_increment })
}

/// Checks that the observations are consistent with a single order of all increments.
fn violations(history: &CounterHistory) -> Vec<String> {
    let mut errors = Vec::new();
    let mut sums: Vec<i64> =
        history.observed.iter().filter(|observed| observed.is_increment).map(|observed| observed.sum).collect();
    sums.sort_unstable();
    errors.extend(
        sums.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| format!("two increments returned {}", pair[0])),
    );
    let last = history.observed.iter().map(|observed| observed.sum).max().unwrap_or_default();
    let increments = i64::try_from(sums.len()).expect("a count fits 64 bits");
    if last < increments || last > increments + history.unknown {
        let unknown = history.unknown;
        errors
            .push(format!("the counter is at {last} after {increments} increments, and {unknown} without a response"));
    }
    let (mut begun, mut ended) = (history.observed.clone(), history.observed.clone());
    begun.sort_unstable_by_key(|observed| observed.invoked);
    ended.sort_unstable_by_key(|observed| observed.returned);
    let (mut ended, mut known) = (ended.into_iter().peekable(), 0);
    for observed in begun {
        while let Some(before) = ended.next_if(|before| before.returned < observed.invoked) {
            known = known.max(before.sum);
        }
        if observed.sum < known + i64::from(observed.is_increment) {
            errors.push(format!("{} was returned after {known} had been observed", observed.sum));
        }
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a history from tuples of start time, end time, sum and whether the operation is an increment.
    fn history(observed: &[(u64, u64, i64, bool)], unknown: i64) -> CounterHistory {
        let epoch = Instant::now();
        let at = |ms: u64| epoch + Duration::from_millis(ms);
        let observed = observed.iter().map(|(invoked, returned, sum, is_increment)| Observation {
            invoked: at(*invoked),
            returned: at(*returned),
            sum: *sum,
            is_increment: *is_increment,
        });
        CounterHistory { observed: observed.collect(), unknown }
    }

    #[test]
    fn only_linearizable_histories_pass() {
        for (observed, unknown, is_good) in [
            (&[(0, 5, 1, true), (1, 4, 2, true), (6, 7, 2, false)][..], 0, true),
            (&[(0, 5, 1, true), (6, 9, 1, true)], 0, false),
            (&[(0, 5, 2, true), (6, 9, 1, true)], 0, false),
            (&[(0, 5, 1, true), (6, 9, 0, false)], 0, false),
            (&[(0, 5, 1, true), (2, 9, 0, false)], 0, true),
            (&[(0, 5, 2, true)], 0, false),
            (&[(0, 5, 2, true)], 1, true),
        ] {
            let found = violations(&history(observed, unknown));
            assert_eq!(found.is_empty(), is_good, "{observed:?}, {unknown} unknown: {found:?}");
        }
    }
}
