//! Executes the requests of a batch in rounds, so that those for one key take effect in order. A batch that names no
//! key twice has one round.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use quorate_core::error::RequestError;
use quorate_core::id::Key;
use quorate_core::shard::{Operation, Request};

use crate::commuting::Commuting;
use crate::http::App;
use crate::limits::BATCH_RESPONSE_BYTES_MAX;
use crate::memory::{Account, Exhausted};
use crate::runtime::{Regions, ReplyBudget, TimedReply};

/// No round starts with less than the timeout divided by this. Its writes would end with unknown outcomes.
const LAST_ROUND_DIVISOR: u32 = 10;

/// The reason why a request was not executed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Skipped {
    /// An earlier write of its key may still take effect, or be retried.
    AfterFailedWrite,
    /// The earlier requests for its key have used up the batch's timeout.
    OutOfTime,
}

/// The results of the requests of a batch.
pub(super) struct Executed {
    /// One for each request, in order.
    pub(super) replies: Vec<Result<TimedReply, Skipped>>,
    /// The budget of the reads.
    pub(super) budget: ReplyBudget,
    /// `Some` once there was no memory for the reads.
    pub(super) exhausted: Option<Exhausted>,
}

/// Divides requests into rounds. Each keeps its index in the batch.
fn rounds(requests: Vec<Request>) -> Vec<Vec<(usize, Request)>> {
    let mut rounds: Vec<Vec<(usize, Request)>> = Vec::new();
    // The latest round of each key, and its requests in that round.
    let mut latest: HashMap<Key, (usize, Commuting)> = HashMap::with_capacity(requests.len());
    for (index, request) in requests.into_iter().enumerate() {
        let own = Commuting::of(&request);
        let round = if let Some((round, earlier)) = latest.get_mut(&request.key) {
            if !earlier.join(&own) {
                *round += 1;
                *earlier = own;
            }
            *round
        } else {
            latest.insert(request.key.clone(), (0, own));
            0
        };
        if round == rounds.len() {
            rounds.push(Vec::new());
        }
        rounds[round].push((index, request));
    }
    rounds
}

impl App {
    /// Executes requests. All rounds share one timeout, so that no write starts after the client has given up.
    pub(super) async fn execute_in_order(
        &self,
        requests: Vec<Request>,
        regions: Regions,
        timeout: Duration,
    ) -> Executed {
        let begun = Instant::now();
        let mut executed = Executed {
            replies: requests.iter().map(|_| Err(Skipped::OutOfTime)).collect(),
            budget: ReplyBudget::new(BATCH_RESPONSE_BYTES_MAX, Account::current()),
            exhausted: None,
        };
        let mut blocked: HashSet<Key> = HashSet::new();
        for round in rounds(requests) {
            let left = timeout.saturating_sub(begun.elapsed());
            let mut started = Vec::with_capacity(round.len());
            let mut requests = Vec::with_capacity(round.len());
            for (index, request) in round {
                let is_read = request.operation == Operation::Get;
                if blocked.contains(&request.key) {
                    executed.replies[index] = Err(Skipped::AfterFailedWrite);
                } else if is_read && executed.exhausted.is_some() {
                    executed.replies[index] = Ok((Box::new(Err(RequestError::Overloaded)), Duration::ZERO));
                } else if left > timeout / LAST_ROUND_DIVISOR {
                    started.push((index, request.key.clone(), is_read));
                    requests.push(Request { timeout: Some(left), ..request });
                }
            }
            let replies = self.execute_round(requests, regions, &mut executed).await;
            for ((index, key, is_read), reply) in started.into_iter().zip(replies) {
                // Such a write could take effect after the ones that follow it: by itself, or when it is retried.
                let may_come_later = |error: &RequestError| error.may_have_taken_effect() || error.is_retryable();
                if !is_read && (*reply.0).as_ref().is_err_and(may_come_later) {
                    blocked.insert(key);
                }
                executed.replies[index] = Ok(reply);
            }
        }
        executed
    }

    /// Executes requests concurrently. If there is no memory for the values that are read, it waits for some and repeats
    /// the reads, never the writes. A round writes no key that it reads, so a repeated read keeps its place in the order.
    async fn execute_round(
        &self,
        requests: Vec<Request>,
        regions: Regions,
        executed: &mut Executed,
    ) -> Vec<TimedReply> {
        let account = Account::current();
        let is_read = |(_, request): &(usize, &Request)| request.operation == Operation::Get;
        let (places, reads): (Vec<usize>, Vec<Request>) =
            requests.iter().enumerate().filter(is_read).map(|(place, request)| (place, request.clone())).unzip();
        let spent = account.spent();
        let budget = &executed.budget;
        let left = budget.left();
        let mut replies = self.runtime.batch(requests, regions, budget).await;
        while !reads.is_empty() && account.is_refused() {
            for place in &places {
                *replies[*place].0 = Err(RequestError::Overloaded);
            }
            if let Err(exhausted) = account.prepare_retry(spent).await {
                executed.exhausted = Some(exhausted);
                break;
            }
            budget.refund_to(left);
            for (place, reply) in places.iter().zip(self.runtime.batch(reads.clone(), regions, budget).await) {
                replies[*place] = reply;
            }
        }
        replies
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use quorate_core::change::Edit;

    use super::*;

    #[test]
    fn changes_of_a_set_share_a_round_until_one_names_a_member_again() {
        let insert = |member: &str| {
            let edit = Edit::Set { insert: [member.into()].into(), remove: BTreeSet::new() };
            Request::change_of(Key::new("cart").expect("a valid key"), edit.into())
        };
        let rounds = rounds(["milk", "eggs", "milk", "tea"].map(insert).into());
        let indices: Vec<Vec<usize>> =
            rounds.iter().map(|round| round.iter().map(|(index, _)| *index).collect()).collect();
        assert_eq!(indices, [[0, 1], [2, 3]]);
    }
}
