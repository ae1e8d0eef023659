//! Tests the log-based checker against a brute-force search.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use quorate_core::id::Token;
use quorate_core::rng::Rng;
use quorate_core::strong::model::Model;
use quorate_core::time::Time;
use quorate_core::transaction::{
    Op, ReadConsistency, ResponsePayload, Revision, StrongIdempotencyKey, StrongQuery, StrongResponse, Transaction,
};

use super::log::Log;
use crate::clients::strong::key;
use crate::clients::{Sent, StrongClients, StrongInFlight, put};

/// A completed operation, with its start and end times.
struct Finished {
    query: StrongQuery,
    response: StrongResponse,
    began: usize,
    ended: usize,
}

/// The bug of a simulated store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// Reads may be served from a stale state.
    StaleReads,
    /// Writes may be too, and may be lost.
    StaleWrites,
}

fn request(query: StrongQuery, known: Revision) -> StrongInFlight {
    let (client, retry) = ("client".into(), Vec::new());
    StrongInFlight {
        client,
        query,
        retry,
        id: None,
        tries: 0,
        known,
        epoch: 0,
        until: Time::ZERO,
        sent: Sent::default(),
        shown: None,
        appending: None,
    }
}

fn draw_query(rng: &mut Rng, name: StrongIdempotencyKey) -> StrongQuery {
    let (one, other) = if rng.chance(700_000) { (key("a"), key("b")) } else { (key("b"), key("a")) };
    let transaction = match rng.below(6) {
        0 | 1 => return StrongQuery::Get { key: one, at: ReadConsistency::Now },
        2 => Transaction::of([Op::Add { key: one, amount: -1 }, Op::Add { key: other, amount: 1 }].into()),
        3 => Transaction::of([Op::Delete(one)].into()),
        _ => put(one, format!("{}", rng.below(9)), rng.chance(500_000).then(|| Revision(rng.below(3))), None),
    };
    StrongQuery::Transact { name: Some(name), transaction }
}

fn execute(model: &mut Model, query: &StrongQuery) -> StrongResponse {
    let found = match query {
        StrongQuery::Get { key, .. } => ResponsePayload::Key(model.now().get(key).cloned()),
        StrongQuery::Transact { name: Some(name), transaction } => {
            let outcome = model.execute(transaction);
            model.names.insert(name.id.0, (name.number, outcome.clone()));
            ResponsePayload::Outcome(outcome.expect("all values are numbers"))
        }
        _ => unreachable!("no other query is drawn"),
    };
    StrongResponse { revision: model.revision(), clock_ms: 0, found }
}

/// Interleaves the start, effect and end of six operations at random. Returns them, and true if the checker accepted
/// all responses.
fn history(rng: &mut Rng, bug: Bug) -> (Vec<Finished>, bool) {
    let mut log = Log::default();
    let (mut clients, mut states) = (StrongClients::default(), Vec::from([Model::default()]));
    let mut moments: Vec<u64> = (0..6).flat_map(|operation| [operation; 3]).collect();
    rng.shuffle(&mut moments);
    let (mut open, mut finished, mut is_accepted) = (BTreeMap::new(), Vec::new(), true);
    for (moment, operation) in moments.into_iter().enumerate() {
        match open.remove(&operation) {
            None => {
                let query = draw_query(rng, clients.new_name());
                open.insert(operation, (request(query, clients.known), moment, None));
            }
            Some((request, began, None)) => {
                let is_read = matches!(request.query, StrongQuery::Get { .. });
                let is_stale = (bug == Bug::StaleWrites || bug == Bug::StaleReads && is_read) && rng.chance(400_000);
                let mut earlier = rng.pick(&states).expect("the empty one").clone();
                let response = execute(if is_stale { &mut earlier } else { &mut log.model }, &request.query);
                if is_stale && rng.chance(500_000) {
                    execute(&mut log.model, &request.query);
                }
                states.push(log.model.clone());
                open.insert(operation, (request, began, Some(response)));
            }
            Some((request, began, Some(response))) => {
                is_accepted &= log.mismatch(&request, &response).is_none();
                clients.learn(Time::ZERO, Token(operation), &request, &response);
                finished.push(Finished { query: request.query, response, began, ended: moment });
            }
        }
    }
    (finished, is_accepted)
}

/// Returns true if some order of the operations that respects real time produces their responses.
fn has_an_order(model: &Model, left: &[&Finished]) -> bool {
    let may_be_first = |first: usize| {
        let (mut model, mut rest) = (model.clone(), left.to_vec());
        let Finished { query, response, began, .. } = rest.remove(first);
        rest.iter().all(|other| other.ended > *began)
            && execute(&mut model, query) == *response
            && has_an_order(&model, &rest)
    };
    left.is_empty() || (0..left.len()).any(may_be_first)
}

#[test]
fn the_checker_rejects_non_linearizable_histories_and_accepts_those_of_a_correct_store() {
    for (bug, refused_expected) in [(Bug::None, 0..=0), (Bug::StaleReads, 10..=1_000), (Bug::StaleWrites, 100..=2_000)]
    {
        let mut refused = 0;
        for seed in 0..2_000 {
            let (finished, is_accepted) = history(&mut Rng::labelled(seed, "history"), bug);
            let has_an_order = has_an_order(&Model::default(), &finished.iter().collect::<Vec<_>>());
            // With faulty writes the checker is stricter: a response may fit some order, but not that of the log.
            let may_differ = bug == Bug::StaleWrites && !is_accepted;
            assert!(is_accepted == has_an_order || may_differ, "seed {seed} with {bug:?}: accepted is {is_accepted}");
            refused += u32::from(!has_an_order);
        }
        assert!(refused_expected.contains(&refused), "{refused} histories with {bug:?} have no order");
    }
}
