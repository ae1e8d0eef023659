//! Checks counters, sets, maps and changed TTLs against what their clients sent and received. It looks at no store.
//!
//! Each request writes *items*, such as an increment or a member, and may remove those of other requests. A response's
//! version vector tells which earlier requests it had seen. A read must show every acknowledged item that nothing may have
//! removed, and may show an item only as often as it was sent without certainly being removed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::invariant::Invariant;
use super::verdict::Violation;
use crate::causality::{CrdtType, Dot, SiblingSet, VersionVector};
use crate::change::{Change, Edit, Expiry, Text};
use crate::id::{Key, Token};
use crate::sim::ClientOperation;
use crate::sim::clients::ClientCall;
use crate::sim::world::true_wall;
use crate::time::{Time, WallTime};
use crate::value::Value;

/// Keys with this prefix are checked from their first write. Other keys are checked from their first change.
pub(crate) const CRDT_PREFIX: &str = "crdt-";
/// The number of writes to a key beyond which it is no longer checked.
const WRITES_MAX: usize = 200;
/// The number of members or fields of one request that are checked.
const NAMES_MAX: usize = 3;
/// The time around an expiry in which correct clocks may disagree about it.
const MARGIN: Duration = Duration::from_secs(4);

/// Something that a request adds to a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    Increment(i64),
    Member(Text),
    Field(Text),
    /// A field with this value. A concurrent value may hide it.
    FieldValue(Text, Text),
    Plain(Value),
}

/// The response to an acknowledged write.
#[derive(Clone, Debug)]
pub(super) struct Acknowledgement {
    pub(super) dot: Dot,
    /// The writes that it may have seen.
    pub(super) seen: VersionVector,
    /// The writes that it has certainly seen, and removed if it concerns them.
    pub(super) replaced: VersionVector,
    pub(super) expiry: Option<WallTime>,
    /// Its sequence number among all acknowledgements, if a write quorum of owners had it.
    pub(super) strict_order: Option<u64>,
    /// A time before it got its dot, which an earlier attempt may have minted.
    pub(super) written_after: Time,
    pub(super) at: Time,
}

/// One attempt at a write. Without an acknowledgement, its outcome is unknown.
#[derive(Clone, Debug)]
struct Write {
    call: Arc<ClientCall>,
    began: Time,
    acknowledgement: Option<Acknowledgement>,
}

/// The circumstances of a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    /// It must reflect the strict writes up to this sequence number, or all acknowledged writes if `None`.
    pub(super) after: Option<u64>,
    pub(super) began: Time,
    pub(super) now: Time,
    pub(super) are_clocks_right: bool,
    pub(super) last_writer_wins: bool,
    /// True if a write may have had two dots, so that a response may have seen it under the other one.
    pub(super) has_refused_dots: bool,
}

/// The writes to each checked key that may have had an effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct CrdtHistories(BTreeMap<Key, BTreeMap<Token, Arc<Write>>>);

impl Write {
    fn change(&self) -> Option<&Change> {
        match &self.call.operation {
            ClientOperation::Change { change, .. } => Some(change),
            _ => None,
        }
    }

    fn items(&self) -> Vec<Item> {
        match self.change().map(|change| &change.edit) {
            Some(Edit::Add(amount)) => Vec::from([Item::Increment(*amount)]),
            Some(Edit::Set { insert, .. }) => insert.iter().take(NAMES_MAX).cloned().map(Item::Member).collect(),
            Some(Edit::Map { set, .. }) => {
                let both = |(name, value): (&Text, &Text)| {
                    [Item::Field(name.clone()), Item::FieldValue(name.clone(), value.clone())]
                };
                set.iter().take(NAMES_MAX).flat_map(both).collect()
            }
            Some(Edit::Keep | Edit::Remove(_)) => Vec::new(),
            None => self.call.value().map(Item::Plain).into_iter().collect(),
        }
    }

    fn removes(&self, item: &Item) -> bool {
        let Some(Change { edit, replace: false, .. }) = self.change() else { return true };
        match (edit, item) {
            (Edit::Map { set, .. }, Item::FieldValue(name, _)) if set.contains_key(name) => true,
            (
                Edit::Set { remove, .. } | Edit::Map { remove, .. } | Edit::Remove(remove),
                Item::Member(name) | Item::Field(name) | Item::FieldValue(name, _),
            ) => remove.contains(name),
            _ => false,
        }
    }

    fn is_put(&self) -> bool {
        matches!(self.call.operation, ClientOperation::Put { .. })
    }

    fn has_context(&self) -> bool {
        matches!(
            self.call.operation,
            ClientOperation::Put { informed: true, .. } | ClientOperation::Delete { informed: true, .. }
        )
    }

    /// Returns the number of members or fields that it writes.
    fn entries(&self) -> u64 {
        match self.change().map(|change| &change.edit) {
            Some(Edit::Set { insert, .. }) => insert.len() as u64,
            Some(Edit::Map { set, .. }) => set.len() as u64,
            _ => 0,
        }
    }

    fn changes_expiry(&self) -> bool {
        self.call.options.ttl_s.is_some() || self.change().is_some_and(|change| change.expiry != Expiry::Keep)
    }

    /// Returns the earliest time at which its TTL can end.
    fn earliest_expiry(&self) -> Option<Time> {
        let is_absolute = self.change().is_some_and(|change| matches!(change.expiry, Expiry::At(_)));
        self.call
            .options
            .ttl_s
            .or_else(|| is_absolute.then_some(0))
            .map(|ttl_s| self.began + Duration::from_secs(ttl_s))
    }

    /// Returns its acknowledgement if the read must reflect it.
    fn reflected(&self, reading: Reading) -> Option<&Acknowledgement> {
        let is_before =
            |order: Option<u64>| reading.after.is_none_or(|after| order.is_some_and(|order| order <= after));
        self.acknowledgement.as_ref().filter(|acknowledged| is_before(acknowledged.strict_order))
    }

    fn is_among(&self, dots: &VersionVector) -> bool {
        self.acknowledgement.as_ref().is_some_and(|acknowledged| dots.covers(acknowledged.dot))
    }

    fn is_acknowledged_before(&self, time: Time) -> bool {
        self.acknowledgement.as_ref().is_some_and(|acknowledged| acknowledged.at + MARGIN <= time)
    }
}

/// The writes to one key, as one read must see them.
struct History<'a> {
    writes: Vec<&'a Write>,
    reading: Reading,
}

impl<'a> History<'a> {
    fn others(&self, write: &'a Write) -> impl Iterator<Item = &'a Write> {
        self.writes.iter().copied().filter(move |other| !core::ptr::eq(*other, write))
    }

    fn may_be_removed(&self, write: &'a Write, item: &Item) -> bool {
        let own = write.acknowledgement.as_ref();
        // Under last-writer-wins, a plain value and any concurrent write may hide each other.
        let may_hide = |other: &Write| self.reading.last_writer_wins && (other.is_put() || write.is_put());
        self.others(write).filter(|other| other.removes(item) || may_hide(other)).any(|other| {
            let may_hide = may_hide(other);
            match &other.acknowledgement {
                _ if own.is_some_and(|own| other.is_among(&own.replaced)) && !self.reading.has_refused_dots => false,
                Some(theirs) if !may_hide && own.is_some_and(|own| theirs.at < own.written_after) => false,
                Some(theirs) if !may_hide => write.is_among(&theirs.seen) || self.reading.has_refused_dots,
                _ => true,
            }
        })
    }

    fn is_removed(&self, write: &'a Write, item: &Item) -> bool {
        let Some(own) = &write.acknowledgement else { return false };
        let dots = (0..write.entries().max(1)).map(|index| Dot { counter: own.dot.counter + index, ..own.dot });
        self.others(write).filter(|other| other.removes(item)).any(|other| match other.reflected(self.reading) {
            // A context can cover some versions of a write and not the others.
            Some(theirs) if other.has_context() => {
                // A counter's dots are superseded by increments too, so they do not show what the context had.
                !matches!(item, Item::Increment(_))
                    && !self.reading.has_refused_dots
                    && dots.clone().all(|dot| theirs.replaced.covers(dot))
            }
            // A plain write that gets a second dot has seen more than it has reset.
            Some(_)
                if other.change().is_none() && self.reading.has_refused_dots && matches!(item, Item::Increment(_)) =>
            {
                false
            }
            // Combined changes that got new dots all report the same one.
            Some(theirs) => own.dot != theirs.dot && theirs.replaced.covers(own.dot),
            None => false,
        })
    }

    /// Returns true if a TTL may have ended before a later request changed it.
    fn may_have_expired(&self) -> bool {
        self.writes.iter().any(|write| {
            let Some(expiry) = write.earliest_expiry() else { return false };
            let has_replaced =
                |other: &Write| other.reflected(self.reading).is_some_and(|theirs| write.is_among(&theirs.replaced));
            // A change that finds the key expired deletes it.
            let is_harmless = |other: &Write| {
                other.change().is_some_and(|change| change.edit == Edit::Keep) || other.is_acknowledged_before(expiry)
            };
            let is_extended = self.others(write).any(|other| other.changes_expiry() && has_replaced(other))
                && self.others(write).all(is_harmless);
            !self.reading.are_clocks_right || expiry <= self.reading.now + MARGIN && !is_extended
        })
    }

    /// Returns true if the key's last TTL has ended, and applies to this write.
    fn has_expired(&self, write: &Write) -> bool {
        self.writes.iter().filter(|last| last.changes_expiry() && self.reading.are_clocks_right).any(|last| {
            let (Some(own), Some(earliest)) = (last.reflected(self.reading), last.earliest_expiry()) else {
                return false;
            };
            let has_ended = own.expiry.is_some_and(|expiry| expiry.after(MARGIN) <= true_wall(self.reading.began));
            let mut rivals = self.others(last).filter(|other| other.changes_expiry() || other.is_put());
            // Then nothing has removed the TTL, so it applies to concurrent writes too.
            let only_adds = |other: &&Write| {
                other.is_acknowledged_before(earliest)
                    && other
                        .change()
                        .is_some_and(|change| !change.replace && matches!(change.edit, Edit::Keep | Edit::Add(_)))
            };
            has_ended
                && (!last.is_put() || core::ptr::eq(*last, write))
                && rivals.all(|other| other.is_among(&own.replaced))
                && (write.is_among(&own.replaced) || self.writes.iter().all(only_adds))
        })
    }

    /// Returns the invariant that is violated if a read shows an item so many times.
    fn judge(&self, item: &Item, times: usize) -> Option<(Invariant, &'static str)> {
        let writers: Vec<&Write> = self.writes.iter().copied().filter(|write| write.items().contains(item)).collect();
        let merges = if matches!(item, Item::Increment(_)) { Invariant::CountersAreExact } else { Invariant::AddsWin };
        if times == 0 {
            let stays =
                |write: &&'a Write| write.reflected(self.reading).is_some() && !self.may_be_removed(write, item);
            let is_lost =
                !matches!(item, Item::FieldValue(..)) && writers.iter().any(stays) && !self.may_have_expired();
            return is_lost.then_some((merges, "is missing, although it was acknowledged and nothing has removed it"));
        }
        let kept: Vec<&Write> = writers.iter().copied().filter(|write| !self.is_removed(write, item)).collect();
        if times > writers.len() {
            Some((merges, "is included more often than it was sent"))
        } else if times > kept.len() {
            Some((Invariant::DeletedStaysDeleted, "is included after its removal was acknowledged"))
        } else {
            let unexpired = kept.iter().filter(|write| !self.has_expired(write)).count();
            (times > unexpired).then_some((Invariant::EndedStaysEnded, "is included after its TTL has ended"))
        }
    }
}

impl CrdtHistories {
    pub(crate) fn has(&self, key: &Key) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn prune(&mut self, gone: &BTreeSet<Key>) {
        self.0.retain(|key, _| !gone.contains(key));
    }

    /// Records that a client sends a write. Returns true if its key is checked here.
    pub(super) fn begin(&mut self, token: Token, call: &Arc<ClientCall>, began: Time) -> bool {
        let (key, is_change) = (call.key(), matches!(call.operation, ClientOperation::Change { .. }));
        if !is_change && !self.has(key) && !key.as_str().starts_with(CRDT_PREFIX) {
            return false;
        }
        let writes = self.0.entry(key.clone()).or_default();
        if writes.len() <= WRITES_MAX {
            writes.insert(token, Arc::new(Write { call: call.clone(), began, acknowledgement: None }));
        }
        true
    }

    /// Records that a write has certainly had no effect.
    pub(super) fn cancel(&mut self, key: &Key, token: Token) {
        self.0.get_mut(key).filter(|writes| writes.len() <= WRITES_MAX).and_then(|writes| writes.remove(&token));
    }

    /// Records an acknowledgement. Dots for which `is_forgotten` holds may have been pruned from its version vector.
    pub(super) fn acknowledge(
        &mut self,
        key: &Key,
        token: Token,
        mut new: Acknowledgement,
        is_forgotten: impl Fn(Dot) -> bool,
    ) {
        let Some(writes) = self.0.get_mut(key) else { return };
        let dots = writes.values().filter_map(|write| Some(write.acknowledgement.as_ref()?.dot));
        dots.filter(|dot| is_forgotten(*dot)).for_each(|dot| _ = new.seen.insert(dot));
        writes.get_mut(&token).into_iter().for_each(|write| Arc::make_mut(write).acknowledgement = Some(new.clone()));
    }

    /// Checks a reader's view of a key.
    pub(super) fn check(&self, key: &Key, set: &SiblingSet, reading: Reading) -> Option<Violation> {
        let writes = self.0.get(key).filter(|writes| writes.len() <= WRITES_MAX)?;
        let history = History { writes: writes.values().map(|write| &**write).collect(), reading };
        let items: BTreeSet<Item> = history.writes.iter().flat_map(|write| write.items()).collect();
        let values: Vec<&Value> = set.live().filter_map(|(_, version)| version.value.value()).collect();
        let of_type = |kind| values.iter().find(|value| CrdtType::of(&value.content_type) == Some(kind));
        let has = |kind, text: String| {
            of_type(kind).is_some_and(|value| String::from_utf8_lossy(&value.bytes).contains(&text))
        };
        let number = of_type(CrdtType::Counter).and_then(|value| value.integer()).unwrap_or(0);
        let violation = |(invariant, problem): (Invariant, String)| Violation {
            invariant,
            at: reading.now,
            key: Some(key.clone()),
            dot: None,
            detail: format!("in {key:?}, {problem}"),
        };
        let counts = key.as_str().starts_with(CRDT_PREFIX).then(|| increments_in(number, &items)).flatten();
        if counts.as_ref().is_some_and(|(_, rest)| *rest != 0) {
            return Some(violation((Invariant::CountersAreExact, format!("{number} is no sum of the increments"))));
        }
        items.iter().find_map(|item| {
            let times = match item {
                Item::Increment(amount) => *counts.as_ref()?.0.get(amount)?,
                Item::Member(name) => has(CrdtType::Set, format!("\"{}\"", plain(name)?)).into(),
                Item::Field(name) => has(CrdtType::Map, format!("\"{}\":", plain(name)?)).into(),
                Item::FieldValue(name, value) => has(CrdtType::Map, format!("\"{}\":{value}", plain(name)?)).into(),
                Item::Plain(value) => values.contains(&value).into(),
            };
            let (invariant, problem) = history.judge(item, times)?;
            Some(violation((invariant, format!("{item:?} {problem}"))))
        })
    }
}

/// Returns a name if it is the same in JSON.
fn plain(name: &Text) -> Option<&Text> {
    Some(name).filter(|name| name.chars().all(|character| character.is_alphanumeric() || character == '-'))
}

/// Returns how often a number includes each increment, and the remainder. That can be decided if their sizes are different
/// powers of four.
fn increments_in(number: i64, items: &BTreeSet<Item>) -> Option<(BTreeMap<i64, usize>, i128)> {
    let amounts = items.iter().filter_map(|item| if let Item::Increment(amount) = item { Some(*amount) } else { None });
    let mut by_size = BTreeMap::new();
    for amount in amounts {
        let size = amount.unsigned_abs();
        if !size.is_power_of_two() || size.trailing_zeros() % 2 == 1 || by_size.insert(size, amount).is_some() {
            return None;
        }
    }
    let (mut rest, mut counts) = (i128::from(number), BTreeMap::new());
    for amount in by_size.into_values() {
        let times = (rest / i128::from(amount)).rem_euclid(4);
        rest -= times * i128::from(amount);
        counts.insert(amount, usize::try_from(times).expect("less than four"));
    }
    Some((counts, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_of_powers_of_four_shows_how_often_it_includes_each() {
        let items = [1, -4, 16].map(Item::Increment).into();
        for (number, times, rest) in [(0, [0, 0, 0], 0), (13, [1, 1, 1], 0), (-8, [0, 2, 0], 0), (65, [1, 0, 0], 64)] {
            let expected = [1, -4, 16].into_iter().zip(times).collect();
            assert_eq!(increments_in(number, &items), Some((expected, rest)), "{number}");
        }
        assert_eq!(increments_in(3, &[1, 2].map(Item::Increment).into()), None);
    }
}
