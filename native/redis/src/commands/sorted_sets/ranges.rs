//! Ranges of a sorted set by rank, score or member, and the commands that list, count, store and remove them.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::commands::collection::{bulks, index_range, is, magnitude, remove_names};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::{double, integer};
use crate::object::{Object, SortedSet};
use crate::reply::Reply;

type Scored = (Bytes, f64);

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
    pub(super) fn of(self, set: Option<&SortedSet>) -> impl DoubleEndedIterator<Item = &Scored> + Clone {
        let set = set.map_or(&[][..], Vec::as_slice);
        (0..set.len()).map(move |step| &set[if self == Self::Ascending { step } else { set.len() - 1 - step }])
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
    fn admits(self, item: &Scored, side: Ordering) -> bool {
        let (ordering, is_inclusive) = match self {
            Self::Lowest => (Some(Ordering::Greater), false),
            Self::Highest => (Some(Ordering::Less), false),
            Self::Score { score, is_inclusive } => (item.1.partial_cmp(&score), is_inclusive),
            Self::Member { member, is_inclusive } => (Some(item.0[..].cmp(member)), is_inclusive),
        };
        ordering == Some(side) || is_inclusive && ordering == Some(Ordering::Equal)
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

    /// Returns the members of a range. `args` starts with the key and the range's two ends.
    fn run<'a>(&self, db: &'a mut Database<'_>, args: &[Bytes]) -> Result<Vec<&'a Scored>, Error> {
        let (start, stop) = match self.by {
            By::Rank => {
                let (start, stop, set) = (integer(&args[1])?, integer(&args[2])?, db.sorted_set(&args[0])?);
                let ranks = index_range(start, stop, set.map_or(0, Vec::len));
                return Ok(self.order.of(set).take(ranks.end).skip(ranks.start).collect());
            }
            By::Score => (Bound::score(&args[1])?, Bound::score(&args[2])?),
            By::Member => (Bound::member(&args[1])?, Bound::member(&args[2])?),
        };
        let onwards = if self.order == Order::Ascending { Ordering::Greater } else { Ordering::Less };
        let is_after_start = |item: &&Scored| start.admits(item, onwards);
        let is_before_stop = |item: &&Scored| stop.admits(item, onwards.reverse());
        let all = self.order.of(db.sorted_set(&args[0])?);
        let mut rest = all.clone().skip_while(|item| !is_after_start(item)).peekable();
        // These checks also give Redis's result for a range of members whose scores differ.
        let overlaps = all.clone().next_back().is_some_and(|last| is_after_start(&last))
            && all.clone().next().is_some_and(|first| is_before_stop(&first))
            && rest.peek().is_some_and(is_before_stop);
        if !overlaps || self.offset < 0 {
            return Ok(Vec::new());
        }
        let count = usize::try_from(self.count).unwrap_or(usize::MAX);
        Ok(rest.skip(magnitude(self.offset)).take_while(is_before_stop).take(count).collect())
    }
}

pub(super) fn list_range(db: &mut Database<'_>, args: &[Bytes], fixed: Option<(By, Order)>) -> Result<Reply, Error> {
    let query = Query::parse(&args[4..], fixed, true)?;
    let found = query.run(db, &args[1..])?.into_iter();
    Ok(if query.with_scores {
        Reply::Pairs(found.map(|(member, score)| (Reply::Bulk(member.clone()), Reply::Double(*score))).collect())
    } else {
        Reply::Array(bulks(found.map(|(member, _)| member)))
    })
}

pub(super) fn count_range(db: &mut Database<'_>, args: &[Bytes], by: By) -> Result<Reply, Error> {
    Ok(Reply::count(Query::new(by, Order::Ascending).run(db, &args[1..])?.len()))
}

pub(super) fn zrangestore(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let query = Query::parse(&args[5..], None, false)?;
    let mut set: SortedSet = query.run(db, &args[2..])?.into_iter().cloned().collect();
    if query.order == Order::Descending {
        set.reverse();
    }
    let count = set.len();
    db.put(&args[1], Object::SortedSet(set), Expiry::Never)?;
    Ok(Reply::count(count))
}

pub(super) fn remove_range(db: &mut Database<'_>, args: &[Bytes], by: By) -> Result<Reply, Error> {
    let found = Query::new(by, Order::Ascending).run(db, &args[1..])?;
    let members: Vec<_> = found.into_iter().map(|(member, _)| member.clone()).collect();
    remove_members(db, &args[1], &members).map(Reply::count)
}

/// Removes members, and returns the number of those that existed.
pub(super) fn remove_members(db: &mut Database<'_>, key: &[u8], members: &[Bytes]) -> Result<usize, Error> {
    let mut set = db.sorted_set(key)?.cloned().unwrap_or_default();
    let removed = remove_names(&mut set, members);
    if removed > 0 {
        db.put(key, Object::SortedSet(set), Expiry::Keep)?;
    }
    Ok(removed)
}
