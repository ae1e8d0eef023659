//! The rules for reads in `docs/consistency.md`, and for expiry in `docs/crdts.md`, as naive code. A replica is the set of items that it
//! has heard of, and the set of those that it knows to be removed. It uses nothing from the rest of the crate.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The expiry time of what has no TTL. Times are milliseconds, and no two operations have the same one.
pub(super) const NEVER: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Type {
    Plain,
    Counter,
    Set,
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strategy {
    Siblings,
    LastWriterWins,
    /// A key with siblings, as the Redis port shows it.
    Redis,
}

/// A type and a creation time.
type Generation = (Type, u64);

/// A generation, and the last time before a write to it at which a TTL ended. The data of a cohort expires together.
type Cohort = (Type, u64, u64);

const fn generation_of((kind, created, _): Cohort) -> Generation {
    (kind, created)
}

/// A node, and the number of its crashes so far.
pub(super) type Incarnation = (u8, usize);

/// A series of increments: their coordinator, and the time of the first one.
type Run = (Incarnation, u64);

/// Something that an operation has written, at the time in its first field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    /// A plain value, an increment, a member or a field.
    Data(u64, Data),
    /// With the time of the newest data that it has deleted from the Redis port, or 0.
    Tombstone(u64, u64),
    Ttl(u64, Ttl),
}

impl Item {
    const fn run(&self) -> Option<Run> {
        if let Self::Data(_, data) = self { data.run } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Data {
    generation: Generation,
    written: u64,
    run: Option<Run>,
    name: char,
    number: i64,
    expiry: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ttl {
    time: u64,
    expiry: u64,
    /// False for the TTL of a plain value.
    is_change: bool,
    /// Orders a TTL and its copies, which are otherwise equally new. `None` for the TTL of a plain value.
    writer: Option<Incarnation>,
    since: u64,
    live: Vec<Generation>,
    /// What these generations had before these times.
    expired: Vec<(Generation, u64)>,
}

/// A value in a response.
#[derive(Clone, Debug)]
pub(super) struct Shown {
    pub(super) kind: Type,
    pub(super) text: String,
    pub(super) expiry: u64,
    time: u64,
    cohorts: Vec<Cohort>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Keep,
    Add(Type, char),
    Remove(char),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Context(BTreeSet<Item>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Replica {
    items: BTreeSet<Item>,
    removed: BTreeSet<Item>,
}

impl Replica {
    pub(super) fn merge(&mut self, other: &Self) {
        self.removed.extend(other.removed.iter().cloned());
        self.items.extend(other.items.iter().cloned());
        self.items.retain(|item| !self.removed.contains(item));
    }

    fn remove(&mut self, is_removed: impl Fn(&Item) -> bool) {
        self.removed.extend(self.items.extract_if(.., is_removed));
    }

    /// Removes data. An increment takes the earlier ones of its run with it.
    fn remove_data(&mut self, is_removed: impl Fn(&Data) -> bool) {
        let removed: Vec<Data> = self.data().map(|(_, data)| data).filter(is_removed).collect();
        let goes_with = |data: &Data, other: &Data| {
            data == other || data.run.is_some() && data.run == other.run && data.written < other.written
        };
        self.remove(|item| matches!(item, Item::Data(_, data) if removed.iter().any(|other| goes_with(data, other))));
    }

    /// Yields the data, oldest first.
    fn data(&self) -> impl Iterator<Item = (u64, Data)> {
        self.items.iter().filter_map(|item| if let Item::Data(time, data) = item { Some((*time, *data)) } else { None })
    }

    fn tombstones(&self) -> impl Iterator<Item = (u64, u64)> {
        self.items
            .iter()
            .filter_map(|item| if let Item::Tombstone(time, of) = item { Some((*time, *of)) } else { None })
    }

    /// Yields the times at which a TTL ceases or begins to apply to new data.
    fn cuts(&self) -> impl Iterator<Item = u64> {
        self.items.iter().flat_map(|item| match item {
            Item::Data(_, data) => Vec::from([data.expiry]),
            Item::Ttl(_, ttl) => ttl
                .expired
                .iter()
                .filter(|(of, _)| of.0 != Type::Plain)
                .map(|(_, until)| *until)
                .chain([ttl.expiry])
                .collect(),
            Item::Tombstone(..) => Vec::new(),
        })
    }

    fn cohort(&self, data: &Data) -> Cohort {
        let (kind, created) = data.generation;
        (kind, created, self.cuts().filter(|cut| *cut <= data.written).fold(created, u64::max))
    }

    fn cohorts(&self) -> BTreeSet<Cohort> {
        self.data().map(|(_, data)| self.cohort(&data)).collect()
    }

    /// Returns the expiry time that its own TTLs give a cohort, and those TTLs, oldest first.
    fn ttls(&self, cohort @ (kind, created, from): Cohort) -> (u64, Vec<(Ttl, &Item)>) {
        let generation = generation_of(cohort);
        let (mut expiry, mut ttls) = (NEVER, Vec::new());
        for item in &self.items {
            match item {
                Item::Ttl(_, ttl) => ttls.push((ttl.clone(), item)),
                Item::Data(_, data) if data.generation == generation => expiry = data.expiry,
                Item::Data(since, data) if kind == Type::Counter && data.generation.0 == Type::Plain => {
                    let (expiry, mut changes) = self.ttls(self.cohort(data));
                    let (time, expired) =
                        changes.pop().map_or((*since, Vec::new()), |(ttl, _)| (ttl.time, ttl.expired));
                    let (writer, since, live) = (None, *since, Vec::new());
                    ttls.push((Ttl { time, expiry, is_change: false, writer, since, live, expired }, item));
                }
                _ => {}
            }
        }
        ttls.sort();
        ttls.retain(|(ttl, _)| {
            let is_written_later = from >= ttl.expiry;
            let was_expired = ttl.expired.iter().any(|(of, until)| *of == generation && from < *until);
            let overlaps = ttl.since < expiry && (kind != Type::Plain || created < ttl.time);
            let applies = !is_written_later && !was_expired && (ttl.live.contains(&generation) || overlaps);
            expiry = if applies { ttl.expiry } else { expiry };
            applies
        });
        (expiry, ttls)
    }

    /// No addition expires before what it was added to.
    fn expiry(&self, cohort: Cohort) -> u64 {
        let earlier =
            self.cohorts().into_iter().filter(|one| generation_of(*one) == generation_of(cohort) && *one < cohort);
        earlier.map(|one| self.ttls(one).0).fold(self.ttls(cohort).0, u64::max)
    }

    pub(super) fn expired(&self, now: u64) -> Vec<Cohort> {
        self.cohorts().into_iter().filter(|cohort| self.expiry(*cohort) <= now).collect()
    }

    /// Returns the generations with expired data, each with the time before which that was written.
    fn expired_until(&self, now: u64) -> Vec<(Generation, u64)> {
        let expired = self.expired(now);
        let until = |cohort: &Cohort| {
            let next_cut = self.cuts().filter(|cut| *cut > cohort.2).min().unwrap_or(NEVER);
            let is_live = |one: &Cohort| generation_of(*one) == generation_of(*cohort) && !expired.contains(one);
            let first_live = self.cohorts().into_iter().find(is_live).map_or(NEVER, |one| one.2);
            (generation_of(*cohort), next_cut.max(self.expiry(*cohort)).min(first_live))
        };
        expired.iter().map(until).collect::<BTreeMap<_, _>>().into_iter().collect()
    }

    /// Returns the highest number of increments in one run.
    pub(super) fn longest_run(&self) -> usize {
        let runs = || self.items.iter().filter_map(Item::run);
        runs().map(|run| runs().filter(|other| *other == run).count()).max().unwrap_or(0)
    }

    /// Merges some cohorts into one value.
    fn show(&self, kind: Type, cohorts: Vec<Cohort>) -> Option<Shown> {
        let data = || self.data().filter(|(_, data)| cohorts.contains(&self.cohort(data)));
        let (time, _) = data().last()?;
        let join = |text: fn((char, i64)) -> String| {
            let newest: BTreeMap<char, i64> = data().map(|(_, data)| (data.name, data.number)).collect();
            newest.into_iter().map(text).collect::<Vec<_>>().join(",")
        };
        let text = match kind {
            Type::Plain | Type::Counter => data().map(|(_, data)| data.number).sum::<i64>().to_string(),
            Type::Set => format!("[{}]", join(|(name, _)| format!("\"{name}\""))),
            Type::Map => format!("{{{}}}", join(|(name, number)| format!("\"{name}\":{number}"))),
        };
        let expiry = cohorts.iter().map(|cohort| self.expiry(*cohort)).max()?;
        Some(Shown { kind, text, expiry, time, cohorts })
    }

    /// Returns the values that a read shows, newest first.
    pub(super) fn read(&self, now: u64, strategy: Strategy) -> Vec<Shown> {
        let (all, is_lww) = (self.cohorts(), strategy == Strategy::LastWriterWins);
        let of_type = |kind| all.iter().copied().filter(move |cohort| cohort.0 == kind);
        let deleted = self.tombstones().map(|(time, of)| if is_lww { time } else { of }).max().unwrap_or(0);
        let mut plain: Vec<Cohort> = of_type(Type::Plain).filter(|(_, time, _)| *time > deleted).rev().collect();
        plain.truncate(if is_lww { 1 } else { usize::MAX });
        let mut shown = Vec::new();
        for kind in [Type::Counter, Type::Set, Type::Map] {
            let (mut live, expired): (Vec<_>, _) = of_type(kind).partition(|one| self.expiry(*one) > now);
            if kind == Type::Counter && !live.is_empty() {
                live.extend(plain.iter().position(|one| self.expiry(*one) > now).map(|base| plain.remove(base)));
            }
            shown.extend(self.show(kind, if live.is_empty() { expired } else { live }));
        }
        shown.extend(plain.into_iter().filter_map(|one| self.show(Type::Plain, Vec::from([one]))));
        shown.retain(|value| is_lww || value.time > deleted || value.expiry > now);
        shown.sort_by_key(|value| NEVER - value.time);
        shown.truncate(if strategy == Strategy::Siblings { usize::MAX } else { 1 });
        shown.retain(|value| value.expiry > now);
        shown
    }

    /// Returns the context of a read. It includes what is removed already. If part of the key is hidden, that is only
    /// the earlier increments of the runs that it shows.
    pub(super) fn context(&self, now: u64) -> Context {
        let expired = self.expired(now);
        let is_plain = |item: &Item| {
            matches!(item, Item::Tombstone(..) | Item::Data(_, Data { generation: (Type::Plain, _), .. }))
        };
        let is_increment = |item: &Item| item.run().is_some();
        let has_history =
            expired.is_empty() || self.items.iter().all(is_plain) && !self.removed.iter().any(is_increment);
        let shown = self.items.iter().filter(|item| match item {
            Item::Data(_, data) => !expired.contains(&self.cohort(data)),
            Item::Tombstone(..) => true,
            Item::Ttl(..) => has_history,
        });
        let runs: Vec<Run> = shown.clone().filter_map(Item::run).collect();
        let removed =
            self.removed.iter().filter(|item| has_history || item.run().is_some_and(|run| runs.contains(&run)));
        let earlier = self.items.iter().filter(|item| item.run().is_some_and(|run| runs.contains(&run)));
        Context(shown.chain(removed).chain(earlier).cloned().collect())
    }

    /// Returns the newest run of an incarnation that has no increments left in another generation.
    fn open_run(&self, incarnation: Incarnation, generation: Generation) -> Option<Run> {
        let is_open = |run: &Run| self.data().all(|(_, data)| data.run != Some(*run) || data.generation == generation);
        self.items.union(&self.removed).filter_map(Item::run).filter(|run| run.0 == incarnation && is_open(run)).max()
    }

    /// Returns the cohorts of an earlier state that still have data.
    fn left_of(&self, before: &Self) -> BTreeSet<Cohort> {
        self.data()
            .filter(|(time, data)| before.items.contains(&Item::Data(*time, *data)))
            .map(|(_, data)| before.cohort(&data))
            .collect()
    }

    /// Removes the TTLs that `may_go`, except those that applied to the cohorts of `before` that are `kept`.
    fn remove_ttls(
        &mut self,
        before: &Self,
        now: u64,
        writer: Incarnation,
        kept: &BTreeSet<Cohort>,
        may_go: impl Fn(&Item) -> bool,
    ) {
        let mut needed = Vec::new();
        for &cohort in before.cohorts().intersection(kept) {
            let generation = generation_of(cohort);
            let expiry = before.expiry(cohort);
            let (_, mut ttls) = before.ttls(cohort);
            ttls.reverse();
            ttls.truncate(if expiry > now { usize::MAX } else { 1 });
            if ttls.iter().any(|(_, item)| !self.items.contains(item)) {
                let (writer, live, expired) =
                    (Some(writer), Vec::from([generation]), Vec::from([(generation, cohort.2)]));
                let copy = Ttl { is_change: true, expiry, writer, since: NEVER, live, expired, ..ttls[0].0 };
                self.items.insert(Item::Ttl(now, copy));
            }
            needed.extend(ttls.into_iter().map(|(_, item)| item));
        }
        self.remove(|item| {
            matches!(item, Item::Ttl(time, _) if *time < now) && may_go(item) && !needed.contains(&item)
        });
    }

    /// Puts a number with an expiry time, or deletes.
    pub(super) fn write(
        &mut self,
        now: u64,
        incarnation: Incarnation,
        strategy: Strategy,
        value: Option<(i64, u64)>,
        context: Option<&Context>,
    ) {
        let before = self.clone();
        let covers =
            |item: &Item| strategy == Strategy::LastWriterWins || context.is_none_or(|read| read.0.contains(item));
        self.removed.extend(context.into_iter().flat_map(|read| read.0.difference(&before.items)).cloned());
        self.remove(|item| covers(item) && !matches!(item, Item::Ttl(..)));
        self.remove_ttls(&before, now, incarnation, &self.left_of(&before), |item| value.is_some() || covers(item));
        let has_counter = self.cohorts().iter().any(|one| one.0 == Type::Counter);
        let deleted =
            before.items.iter().filter(|item| strategy == Strategy::Redis && covers(item)).map(|item| match item {
                Item::Data(_, data) if data.generation.0 == Type::Counter && has_counter => 0,
                Item::Data(time, _) | Item::Tombstone(_, time) => *time,
                Item::Ttl(..) => 0,
            });
        self.items.insert(match value {
            Some((number, expiry)) => Item::Data(
                now,
                Data { generation: (Type::Plain, now), written: now, run: None, name: ' ', number, expiry },
            ),
            None => Item::Tombstone(now, deleted.max().unwrap_or(0)),
        });
    }

    fn hide_upto(&mut self, now: u64, time: u64) {
        let deleted = self.tombstones().map(|(_, of)| of).fold(time, u64::max);
        self.remove(|item| matches!(item, Item::Tombstone(..)));
        self.items.insert(Item::Tombstone(now, deleted));
    }

    /// Applies a change. Returns false if the key has the wrong type.
    pub(super) fn change(
        &mut self,
        now: u64,
        incarnation: Incarnation,
        strategy: Strategy,
        edit: Edit,
        number: i64,
        expiry: Option<u64>,
    ) -> bool {
        let (before, expired, shown) = (self.clone(), self.expired(now), self.read(now, strategy).into_iter().next());
        let (found, newest, shown) = shown.map_or((None, 0, Vec::new()), |one| (Some(one.kind), one.time, one.cohorts));
        let mut target = None;
        match (edit, found) {
            (Edit::Keep, None) => return true,
            (Edit::Keep, _) => {}
            (Edit::Remove(name), None | Some(Type::Set | Type::Map)) => {
                self.remove_data(|data| data.name == name && shown.contains(&before.cohort(data)));
                if *self == before {
                    return true;
                }
                self.hide_upto(now, if strategy == Strategy::Redis { newest } else { 0 });
            }
            (Edit::Add(kind, name), _)
                if found.is_none_or(|own| own == kind || (own, kind) == (Type::Plain, Type::Counter)) =>
            {
                let plain = self.cohorts().into_iter().rfind(|one| one.0 == Type::Plain);
                if let (Strategy::Redis, Type::Counter, None, Some((_, time, _))) = (strategy, kind, found, plain) {
                    self.hide_upto(now, time - 1);
                }
                let longest =
                    shown.iter().filter(|one| one.0 == kind).max_by_key(|one| (self.expiry(**one), one.2, one.1));
                let cohort = longest.copied().unwrap_or((kind, now, now));
                let generation = generation_of(cohort);
                target = Some(cohort);
                self.remove_data(|data| {
                    kind != Type::Counter && data.name == name && shown.contains(&before.cohort(data))
                });
                let run = (kind == Type::Counter)
                    .then(|| self.open_run(incarnation, generation).unwrap_or((incarnation, now)));
                self.items.insert(Item::Data(now, Data { generation, written: now, run, name, number, expiry: NEVER }));
            }
            _ => return false,
        }
        let plain = self.cohorts().into_iter().filter(|one| one.0 == Type::Plain).map(|(_, time, _)| time);
        let winner =
            plain.chain(self.tombstones().map(|(time, _)| time)).max().filter(|_| strategy == Strategy::LastWriterWins);
        self.remove(|item| matches!(item, Item::Tombstone(time, 0) if *time < now && Some(*time) != winner));
        let is_hidden = |one: &Cohort| !shown.contains(one) && !expired.contains(one);
        self.remove_data(|data| {
            strategy != Strategy::Siblings && data.written < now && is_hidden(&before.cohort(data))
        });
        let left = self.left_of(&before).into_iter().chain(target);
        let (renewed, kept): (BTreeSet<_>, _) = left.partition(|one| expiry.is_some() && !expired.contains(one));
        self.remove_ttls(&before, now, incarnation, &kept, |_| true);
        if let Some((expiry, since)) = expiry.zip(renewed.iter().map(|(.., from)| *from).min()) {
            let live = renewed.into_iter().map(generation_of).collect();
            let expired = before.expired_until(now);
            let ttl = Ttl { time: now, expiry, is_change: true, writer: Some(incarnation), since, live, expired };
            self.items.insert(Item::Ttl(now, ttl));
        }
        true
    }

    /// Removes what all owners have confirmed to be expired by `confirmed`, after a write at `now`.
    pub(super) fn remove_expired(&mut self, now: u64, incarnation: Incarnation, confirmed: u64) {
        let (before, expired) = (self.clone(), self.expired(confirmed));
        self.remove_data(|data| expired.contains(&before.cohort(data)));
        self.remove_ttls(&before, now, incarnation, &self.left_of(&before), |_| !expired.is_empty());
    }
}
