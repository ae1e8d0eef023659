//! Clients that append numbers to lists, each by a read and a conditional write. They are judged without the log or the
//! model: a list has every number that was acknowledged before it was asked for, in that order, and no number twice.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::operation::put;
use super::{StrongAsked, World};
use crate::sim::network::HostIndex;
use crate::transaction::{Done, Found, Outcome, Revision, Stored, StrongAnswer, StrongKey, StrongQuery};

/// The conditional writes after which a client gives up.
const WRITES_MAX: u32 = 4;

/// An append under way.
#[derive(Clone, Debug)]
pub(super) struct Appending {
    key: StrongKey,
    number: u64,
    writes_left: u32,
    /// The number of appends that were acknowledged when it began.
    after: usize,
}

/// The acknowledged appends, in the order of their answers.
#[derive(Clone, Debug, Default)]
pub(super) struct Appended(Vec<Appending>);

impl Appended {
    pub(super) const fn begin(&self, key: StrongKey, number: u64) -> Appending {
        Appending { key, number, writes_left: WRITES_MAX, after: self.0.len() }
    }

    /// The fault of the list that an answer shows, if there is one.
    pub(super) fn judge(&self, asked: &StrongAsked, answer: &StrongAnswer) -> Option<String> {
        let (appending, list) = (asked.appending.as_ref()?, numbers(shown(answer)?));
        let place = |other: &Appending| list.iter().position(|number| *number == other.number);
        let earlier = |than: &Appending| self.0.iter().take(than.after).filter(|other| other.key == appending.key);
        let fault = if list.iter().collect::<BTreeSet<_>>().len() < list.len() {
            "has a number twice"
        } else if earlier(appending).any(|other| place(other).is_none()) {
            "lacks an acknowledged number"
        } else if earlier(appending).any(|later| earlier(later).any(|other| place(other) > place(later))) {
            "has a number before one that was acknowledged earlier"
        } else {
            return None;
        };
        Some(format!("the list {list:?}, which {fault}"))
    }
}

/// The row of the list that a read or a refused write shows; `None` after a write that succeeded.
fn shown(answer: &StrongAnswer) -> Option<Option<&Stored>> {
    match &answer.found {
        Found::Key(stored) => Some(stored.as_ref()),
        Found::Outcome(Outcome { results, .. }) => match results.first()? {
            Done::Found(stored) => Some(stored.as_ref()),
            _ => None,
        },
        _ => None,
    }
}

fn numbers(stored: Option<&Stored>) -> Vec<u64> {
    let text = stored.map(|stored| String::from_utf8_lossy(&stored.value.bytes)).unwrap_or_default();
    text.split(['[', ',', ']']).filter_map(|number| number.trim().parse().ok()).collect()
}

impl World {
    /// Notes an append that succeeded, or writes the list that the answer shows with one more number.
    pub(super) fn go_on_appending(&mut self, asked: &StrongAsked, host: HostIndex, answer: &StrongAnswer) {
        let Some(appending) = asked.appending.clone().filter(|_| asked.epoch == self.strong.epoch) else { return };
        let Some(stored) = shown(answer) else { return self.strong.appended.0.push(appending) };
        let Some(writes_left) = appending.writes_left.checked_sub(1) else { return };
        let mut list = numbers(stored);
        list.push(appending.number);
        let seen = stored.map_or(Revision(0), |stored| stored.revision);
        let transaction = put(appending.key.clone(), format!("{list:?}"), Some(seen), None);
        let query = StrongQuery::Transact { name: Some(self.strong.new_name()), transaction };
        let (known, appending) = (self.strong.known, Some(Appending { writes_left, ..appending }));
        self.ask_strong(host, StrongAsked { query, known, tries: 0, appending, ..asked.clone() });
    }
}
