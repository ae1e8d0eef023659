//! Ranges of a sorted set by rank, score or member, and the commands that list, count, store and remove them.

use std::cmp::Ordering;
use std::ops::Range;

use bytes::Bytes;
use quorate_collection::Kind;

use crate::collection::{Collection, Key, Member};
use crate::commands::collection::{index_range, is, magnitude, names};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::{double, integer};
use crate::reply::Reply;

/// What the two ends of a range name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    Member,
}

/// The order in which a command visits the members.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Ascending,
    Descending,
}

impl Order {
    /// Converts ranks to positions in this order, or those back to ranks.
    pub(super) const fn mirror(self, set: &Collection<'_>, range: Range<usize>) -> Range<usize> {
        match self {
            Self::Ascending => range,
            Self::Descending => set.len().saturating_sub(range.end)..set.len().saturating_sub(range.start),
        }
    }

    /// Returns the members with these ranks, in this order.
    pub(super) fn read(self, set: &Collection<'_>, ranks: Range<usize>) -> Vec<Member> {
        let mut members = set.range(ranks);
        if self == Self::Descending {
            members.reverse();
        }
        members
    }
}

/// One end of a range of scores or members.
#[derive(Clone, Copy)]
enum Bound<'a> {
    Lowest,
    Highest,
    Score { score: f64, is_inclusive: bool },
    Member { member: &'a [u8], is_inclusive: bool },
}

impl<'a> Bound<'a> {
    fn score(arg: &[u8]) -> Result<Self, Error> {
        let (text, is_inclusive) = arg.strip_prefix(b"(").map_or((arg, true), |text| (text, false));
        // Unlike a score, a bound may be empty, start with spaces, and overflow.
        let lenient = |text: &[u8]| str::from_utf8(text).ok()?.parse().ok().filter(|score: &f64| !score.is_nan());
        let trimmed = text.trim_ascii_start();
        let score = if text.is_empty() { Some(0.0) } else { double(trimmed).ok().or_else(|| lenient(trimmed)) };
        Ok(Self::Score { score: score.ok_or(Error::fixed("ERR min or max is not a float"))?, is_inclusive })
    }

    fn member(arg: &'a [u8]) -> Result<Self, Error> {
        match arg {
            b"-" => Ok(Self::Lowest),
            b"+" => Ok(Self::Highest),
            [bracket @ (b'(' | b'['), member @ ..] => Ok(Self::Member { member, is_inclusive: *bracket == b'[' }),
            _ => Err(Error::fixed("ERR min or max not valid string range item")),
        }
    }

    /// Returns whether an item is on this side of the bound, or on an inclusive bound.
    fn admits(self, (other_score, name): Key<'_>, side: Ordering) -> bool {
        let (ordering, is_inclusive) = match self {
            Self::Lowest => (Some(Ordering::Greater), false),
            Self::Highest => (Some(Ordering::Less), false),
            Self::Score { score, is_inclusive } => (other_score.partial_cmp(&score), is_inclusive),
            Self::Member { member, is_inclusive } => (Some(name.cmp(member)), is_inclusive),
        };
        ordering == Some(side) || is_inclusive && ordering == Some(Ordering::Equal)
    }

    /// Returns the rank at which a range starts or ends, if it lies on this side of the bound. For a bound on members,
    /// all scores are taken to equal the first, as Redis requires.
    fn rank_in(self, set: &Collection<'_>, side: Ordering) -> usize {
        let is_before = |key: Key<'_>| self.admits(key, side) == (side == Ordering::Less);
        if !matches!(self, Self::Member { .. }) {
            return set.count_before(is_before);
        }
        let common = set.at(0).map_or(0.0, |first| first.score);
        set.count_before(|key| key.0 < common || key.0 == common && is_before(key))
    }
}

/// How a command reads a range.
struct Query {
    by: By,
    order: Order,
    offset: i64,
    /// A negative count means all.
    count: i64,
    with_scores: bool,
}

impl Query {
    const fn new(by: By, order: Order) -> Self {
        Self { by, order, offset: 0, count: -1, with_scores: false }
    }

    /// Parses the options after a range. `fixed` is what the name of an older command has already decided.
    fn parse(mut options: &[Bytes], fixed: Option<(By, Order)>, allows_scores: bool) -> Result<Self, Error> {
        let (by, order) = fixed.unwrap_or((By::Rank, Order::Ascending));
        let mut query = Self::new(by, order);
        while let [option, rest @ ..] = options {
            options = rest;
            match rest {
                _ if allows_scores && is(option, "withscores") => query.with_scores = true,
                [offset, count, rest @ ..] if is(option, "limit") => {
                    (query.offset, query.count, options) = (integer(offset)?, integer(count)?, rest);
                }
                _ if fixed.is_some() => return Err(Error::SYNTAX),
                _ if query.order == Order::Ascending && is(option, "rev") => query.order = Order::Descending,
                _ if query.by == By::Rank && is(option, "byscore") => query.by = By::Score,
                _ if query.by == By::Rank && is(option, "bylex") => query.by = By::Member,
                _ => return Err(Error::SYNTAX),
            }
        }
        match query.by {
            By::Rank if query.count != -1 => Err(Error::fixed(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            )),
            By::Member if query.with_scores => {
                Err(Error::fixed("ERR syntax error, WITHSCORES not supported in combination with BYLEX"))
            }
            _ => Ok(query),
        }
    }

    /// Returns a sorted set, and the ranks of a range in it. `args` starts with the key and the range's two ends.
    fn run<'a>(&self, db: &mut Database<'a>, args: &[Bytes]) -> Result<(Collection<'a>, Range<usize>), Error> {
        let (start, stop) = match self.by {
            By::Rank => {
                let (start, stop) = (integer(&args[1])?, integer(&args[2])?);
                let set = db.collection(&args[0], Kind::SortedSet)?;
                let ranks = self.order.mirror(&set, index_range(start, stop, set.len()));
                return Ok((set, ranks));
            }
            By::Score => (Bound::score(&args[1])?, Bound::score(&args[2])?),
            By::Member => (Bound::member(&args[1])?, Bound::member(&args[2])?),
        };
        let set = db.collection(&args[0], Kind::SortedSet)?;
        if self.offset < 0 {
            return Ok((set, 0..0));
        }
        let found = if self.by == By::Member && set.is_small() {
            self.walk(&set, start, stop)
        } else {
            self.seek(&set, start, stop)
        };
        let count = found.len().min(usize::try_from(self.count).unwrap_or(usize::MAX));
        let ranks = if count == 0 { 0..0 } else { self.order.mirror(&set, found.start..found.start + count) };
        Ok((set, ranks))
    }

    /// Returns the positions between two bounds, in the query's order and after its offset.
    fn seek(&self, set: &Collection<'_>, start: Bound<'_>, stop: Bound<'_>) -> Range<usize> {
        let (low, high) = if self.order == Order::Ascending { (start, stop) } else { (stop, start) };
        let found = self.order.mirror(set, low.rank_in(set, Ordering::Greater)..high.rank_in(set, Ordering::Less));
        found.start.saturating_add(magnitude(self.offset))..found.end
    }

    /// Like [`Self::seek`], but also gives Redis's result for a range of members whose scores differ.
    fn walk(&self, set: &Collection<'_>, start: Bound<'_>, stop: Bound<'_>) -> Range<usize> {
        let onwards = if self.order == Order::Ascending { Ordering::Greater } else { Ordering::Less };
        let is_after_start = |member: &Member| start.admits((member.score, &member.name), onwards);
        let is_before_stop = |member: &Member| stop.admits((member.score, &member.name), onwards.reverse());
        let all = self.order.read(set, 0..set.len());
        let Some(first) = all.iter().position(is_after_start) else { return 0..0 };
        if !all.last().is_some_and(is_after_start) || !is_before_stop(&all[0]) || !is_before_stop(&all[first]) {
            return 0..0;
        }
        let from = first.saturating_add(magnitude(self.offset)).min(all.len());
        from..from + all[from..].iter().take_while(|member| is_before_stop(member)).count()
    }
}

pub(super) fn list_range(db: &mut Database<'_>, args: &[Bytes], fixed: Option<(By, Order)>) -> Result<Reply, Error> {
    let query = Query::parse(&args[4..], fixed, true)?;
    let (set, ranks) = query.run(db, &args[1..])?;
    let found = query.order.read(&set, ranks);
    Ok(if query.with_scores {
        Reply::Pairs(found.into_iter().map(|member| (Reply::Bulk(member.name), Reply::Double(member.score))).collect())
    } else {
        Reply::Array(names(found))
    })
}

pub(super) fn count_range(db: &mut Database<'_>, args: &[Bytes], by: By) -> Result<Reply, Error> {
    let (_, ranks) = Query::new(by, Order::Ascending).run(db, &args[1..])?;
    Ok(Reply::count(ranks.len()))
}

pub(super) fn zrangestore(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (set, ranks) = Query::parse(&args[5..], None, false)?.run(db, &args[2..])?;
    let stored = db.new_collection(Kind::SortedSet, set.range(ranks.clone()));
    db.put(&args[1], stored.into(), Expiry::Never)?;
    Ok(Reply::count(ranks.len()))
}

pub(super) fn remove_range(db: &mut Database<'_>, args: &[Bytes], by: By) -> Result<Reply, Error> {
    let (mut set, ranks) = Query::new(by, Order::Ascending).run(db, &args[1..])?;
    if !ranks.is_empty() {
        set.remove_range(ranks.clone());
        db.put_collection(&args[1], set)?;
    }
    Ok(Reply::count(ranks.len()))
}
