//! The checkers of the strong keys: the one that follows the log against trying every order, and that of lists.

use super::operation::{key, put};
use super::*;
use crate::rng::Rng;
use crate::sim::{Action, Setting};
use crate::transaction::{Deed, Moment, Transaction};

/// A finished operation, with the moments at which it began and ended.
struct Finished {
    query: StrongQuery,
    answer: StrongAnswer,
    began: usize,
    ended: usize,
}

/// The way in which a store fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    None,
    /// Reads may be answered from an earlier state.
    StaleReads,
    /// So may writes, and these may be lost.
    StaleWrites,
}

fn asked(query: StrongQuery, known: Revision) -> StrongAsked {
    let (client, retry) = ("client".into(), Vec::new());
    StrongAsked {
        client,
        query,
        retry,
        tries: 0,
        known,
        epoch: 0,
        until: Time::ZERO,
        sent: Sent::default(),
        shown: None,
        appending: None,
    }
}

fn draw_query(rng: &mut Rng, name: TransactionName) -> StrongQuery {
    let (one, other) = if rng.chance(700_000) { (key("a"), key("b")) } else { (key("b"), key("a")) };
    let transaction = match rng.below(6) {
        0 | 1 => return StrongQuery::Get { key: one, at: Moment::Now },
        2 => Transaction::of([Deed::Add { key: one, amount: -1 }, Deed::Add { key: other, amount: 1 }].into()),
        3 => Transaction::of([Deed::Delete(one)].into()),
        _ => put(one, format!("{}", rng.below(9)), rng.chance(500_000).then(|| Revision(rng.below(3))), None),
    };
    StrongQuery::Transact { name: Some(name), transaction }
}

fn carry_out(model: &mut Model, query: &StrongQuery) -> StrongAnswer {
    let found = match query {
        StrongQuery::Get { key, .. } => Found::Key(model.now().get(key).cloned()),
        StrongQuery::Transact { name: Some(name), transaction } => {
            let outcome = model.carry_out(transaction);
            model.names.insert(name.id.0, (name.number, outcome.clone()));
            Found::Outcome(outcome.expect("all values are numbers"))
        }
        _ => unreachable!("no other query is drawn"),
    };
    StrongAnswer { revision: model.revision(), clock_ms: 0, found }
}

/// Lets six operations begin, take effect and end in a random order. Returns them, and true if the checker took all answers.
fn history(rng: &mut Rng, flaw: Flaw) -> (Vec<Finished>, bool) {
    let (mut clients, mut states) = (StrongClients::default(), Vec::from([Model::default()]));
    let mut moments: Vec<u64> = (0..6).flat_map(|operation| [operation; 3]).collect();
    rng.shuffle(&mut moments);
    let (mut open, mut finished, mut is_taken) = (BTreeMap::new(), Vec::new(), true);
    for (moment, operation) in moments.into_iter().enumerate() {
        match open.remove(&operation) {
            None => {
                let query = draw_query(rng, clients.new_name());
                open.insert(operation, (asked(query, clients.known), moment, None));
            }
            Some((asked, began, None)) => {
                let is_read = matches!(asked.query, StrongQuery::Get { .. });
                let is_stale =
                    (flaw == Flaw::StaleWrites || flaw == Flaw::StaleReads && is_read) && rng.chance(400_000);
                let mut earlier = rng.pick(&states).expect("the empty one").clone();
                let answer = carry_out(if is_stale { &mut earlier } else { &mut clients.model }, &asked.query);
                if is_stale && rng.chance(500_000) {
                    carry_out(&mut clients.model, &asked.query);
                }
                states.push(clients.model.clone());
                open.insert(operation, (asked, began, Some(answer)));
            }
            Some((asked, began, Some(answer))) => {
                is_taken &= clients.judge(&asked, &answer).is_none();
                clients.learn(Token(operation), &asked, &answer);
                finished.push(Finished { query: asked.query, answer, began, ended: moment });
            }
        }
    }
    (finished, is_taken)
}

/// True if the operations give their answers in some order in which none comes before one that ended before it began.
fn has_an_order(model: &Model, left: &[&Finished]) -> bool {
    let may_be_first = |first: usize| {
        let (mut model, mut rest) = (model.clone(), left.to_vec());
        let Finished { query, answer, began, .. } = rest.remove(first);
        rest.iter().all(|other| other.ended > *began)
            && carry_out(&mut model, query) == *answer
            && has_an_order(&model, &rest)
    };
    left.is_empty() || (0..left.len()).any(may_be_first)
}

#[test]
fn the_checker_takes_no_history_without_an_order_and_every_one_of_a_correct_store() {
    for (flaw, refused_expected) in
        [(Flaw::None, 0..=0), (Flaw::StaleReads, 10..=1_000), (Flaw::StaleWrites, 100..=2_000)]
    {
        let mut refused = 0;
        for seed in 0..2_000 {
            let (finished, is_taken) = history(&mut Rng::labelled(seed, "history"), flaw);
            let has_an_order = has_an_order(&Model::default(), &finished.iter().collect::<Vec<_>>());
            // The checker knows more where writes fail: an answer may fit some order, and not that of the log.
            let may_differ = flaw == Flaw::StaleWrites && !is_taken;
            assert!(is_taken == has_an_order || may_differ, "seed {seed} with {flaw:?}: taken is {is_taken}");
            refused += u32::from(!has_an_order);
        }
        assert!(refused_expected.contains(&refused), "{refused} histories with {flaw:?} have no order");
    }
}

#[test]
fn appends_that_meet_are_all_in_the_list_and_a_wrong_list_is_refused() {
    let mut world = World::unrecorded(&Setting { nodes: 3, strong: true, ..Setting::default() });
    for numbers in [&[][..], &[1], &[2, 3]] {
        for &number in numbers {
            let (node, operation) = (crate::sim::node_name(0), StrongOperation::Append { key: "list".into(), number });
            world.apply(&Action::Strong { client: format!("client {number}"), node, operation, retry: Vec::new() });
        }
        world.run_until(world.now() + Duration::from_secs(10));
    }
    assert!(world.violations().is_empty(), "{:?}", world.violations());
    let stored = world.strong.model.now()[&key("list")].clone();
    assert!(["[1, 2, 3]", "[1, 3, 2]"].map(Value::json).contains(&stored.value), "{stored:?}");

    let appending = Some(world.strong.appended.begin(key("list"), 4));
    let asked = StrongAsked { appending, ..asked(StrongQuery::Get { key: key("list"), at: Moment::Now }, Revision(0)) };
    for (list, fault) in [
        ("[1, 2, 3]", None),
        ("[1, 3, 9, 2]", None),
        ("[1, 2, 3, 2]", Some("twice")),
        ("[1, 3]", Some("lacks")),
        ("[2, 1, 3]", Some("earlier")),
    ] {
        let found = Found::Key(Some(Stored { value: Value::json(list), ..stored.clone() }));
        let judged = world.strong.appended.judge(&asked, &StrongAnswer { revision: Revision(3), clock_ms: 0, found });
        assert_eq!(judged.is_some(), fault.is_some(), "{list}: {judged:?}");
        assert!(judged.zip(fault).is_none_or(|(judged, fault)| judged.contains(fault)), "{list}");
    }
}
