//! The commands on lists. None of them blocks.

use std::ops::Range;

use bytes::Bytes;
use quorate_collection::Kind;

use super::collection::{index_range, is, limit, magnitude, multi_pop, names, pop_count};
use crate::collection::Collection;
use crate::database::Database;
use crate::error::Error;
use crate::number::integer;
use crate::reply::Reply;
use crate::spec::{Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::reads("lindex", 3, lindex),
    Spec::writes("linsert", 5, linsert),
    Spec::reads("llen", 2, |db, args| Ok(Reply::count(db.collection(&args[1], Kind::List)?.len()))),
    Spec::writes("lmove", 5, |db, args| lmove(db, args, End::parse(&args[3])?, End::parse(&args[4])?)).keys(Keys::TWO),
    Spec::writes("lmpop", -4, lmpop).keys(Keys::Counted(1)),
    Spec::writes("lpop", -2, |db, args| pop(db, args, "lpop", End::Left)),
    Spec::reads("lpos", -3, lpos),
    Spec::writes("lpush", -3, |db, args| push(db, args, End::Left)),
    Spec::writes("lpushx", -3, |db, args| push_if_exists(db, args, End::Left)),
    Spec::reads("lrange", 4, lrange),
    Spec::writes("lrem", 4, lrem),
    Spec::writes("lset", 4, lset),
    Spec::writes("ltrim", 4, ltrim),
    Spec::writes("rpop", -2, |db, args| pop(db, args, "rpop", End::Right)),
    Spec::writes("rpoplpush", 3, |db, args| lmove(db, args, End::Right, End::Left)).keys(Keys::TWO),
    Spec::writes("rpush", -3, |db, args| push(db, args, End::Right)),
    Spec::writes("rpushx", -3, |db, args| push_if_exists(db, args, End::Right)),
];

/// The elements that a search reads at first, and at most, before it decides whether it needs more.
const SEARCH_WINDOW: Range<usize> = 64..16_384;

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Left,
    Right,
}

impl End {
    fn parse(arg: &[u8]) -> Result<Self, Error> {
        is(arg, "left").then_some(Self::Left).or_else(|| is(arg, "right").then_some(Self::Right)).ok_or(Error::SYNTAX)
    }

    fn push(self, list: &mut Collection<'_>, element: Bytes) {
        list.insert_at(if self == Self::Left { 0 } else { list.len() }, element);
    }

    /// Returns the positions of the elements that are these numbers of steps from this end.
    const fn positions(self, list: &Collection<'_>, steps: Range<usize>) -> Range<usize> {
        match self {
            Self::Left => steps,
            Self::Right => list.len() - steps.end..list.len() - steps.start,
        }
    }

    /// Returns the elements that are these numbers of steps from this end, nearest first.
    fn read(self, list: &Collection<'_>, steps: Range<usize>) -> Vec<Bytes> {
        let elements = list.range(self.positions(list, steps)).into_iter().map(|element| element.name);
        if self == Self::Left { elements.collect() } else { elements.rev().collect() }
    }

    fn pop(self, list: &mut Collection<'_>, count: usize) -> Vec<Bytes> {
        let steps = 0..count.min(list.len());
        let popped = self.read(list, steps.clone());
        list.remove_range(self.positions(list, steps));
        popped
    }

    /// Returns the end from which a command with a signed count searches.
    const fn of_sign(count: i64) -> Self {
        if count < 0 { Self::Right } else { Self::Left }
    }
}

/// Stores a list, and returns its length.
fn store<'a>(db: &mut Database<'a>, key: &[u8], list: Collection<'a>) -> Result<Reply, Error> {
    let len = list.len();
    db.put_collection(key, list)?;
    Ok(Reply::count(len))
}

fn push(db: &mut Database<'_>, args: &[Bytes], end: End) -> Result<Reply, Error> {
    let mut list = db.collection(&args[1], Kind::List)?;
    args[2..].iter().for_each(|element| end.push(&mut list, element.clone()));
    store(db, &args[1], list)
}

fn push_if_exists(db: &mut Database<'_>, args: &[Bytes], end: End) -> Result<Reply, Error> {
    if db.exists(&args[1])? { push(db, args, end) } else { Ok(Reply::Integer(0)) }
}

/// Removes up to `count` elements. Returns `None` if the key does not exist.
fn take(db: &mut Database<'_>, key: &[u8], end: End, count: usize) -> Result<Option<Vec<Reply>>, Error> {
    let mut list = db.collection(key, Kind::List)?;
    if list.is_empty() {
        return Ok(None);
    }
    let popped = end.pop(&mut list, count).into_iter().map(Reply::Bulk).collect();
    if count > 0 {
        store(db, key, list)?;
    }
    Ok(Some(popped))
}

fn pop(db: &mut Database<'_>, args: &[Bytes], command: &str, end: End) -> Result<Reply, Error> {
    if args.len() > 3 {
        return Err(Error::arity(command));
    }
    Ok(match pop_count(args)? {
        Some(count) => take(db, &args[1], end, count)?.map_or(Reply::NilArray, Reply::Array),
        None => take(db, &args[1], end, 1)?.and_then(|mut popped| popped.pop()).unwrap_or(Reply::Nil),
    })
}

fn lmpop(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (keys, end, count) = multi_pop(args, End::parse)?;
    for key in keys {
        if let Some(popped) = take(db, key, end, count)? {
            return Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(popped)]));
        }
    }
    Ok(Reply::NilArray)
}

fn lmove(db: &mut Database<'_>, args: &[Bytes], from: End, to: End) -> Result<Reply, Error> {
    let mut source = db.collection(&args[1], Kind::List)?;
    let Some(element) = from.pop(&mut source, 1).pop() else { return Ok(Reply::Nil) };
    if args[1] == args[2] {
        to.push(&mut source, element.clone());
    } else {
        // The destination comes first, because only it can exceed the size limit.
        let mut destination = db.collection(&args[2], Kind::List)?;
        to.push(&mut destination, element.clone());
        store(db, &args[2], destination)?;
    }
    store(db, &args[1], source)?;
    Ok(Reply::Bulk(element))
}

/// Parses an index, and returns its position if the list has it.
fn position(list: &Collection<'_>, index: &[u8]) -> Result<Option<usize>, Error> {
    let index = integer(index)?;
    Ok(index_range(index, index, list.len()).next())
}

fn lindex(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let list = db.collection(&args[1], Kind::List)?;
    if list.is_empty() {
        return Ok(Reply::Nil);
    }
    Ok(position(&list, &args[2])?.and_then(|at| list.at(at)).map(|element| element.name).into())
}

fn lset(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let mut list = db.collection(&args[1], Kind::List)?;
    if list.is_empty() {
        return Err(Error::fixed("ERR no such key"));
    }
    let at = position(&list, &args[2])?.ok_or(Error::fixed("ERR index out of range"))?;
    list.replace_at(at, args[3].clone());
    store(db, &args[1], list).map(|_| Reply::OK)
}

fn linsert(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let offset = ["before", "after"].iter().position(|side| is(&args[2], side)).ok_or(Error::SYNTAX)?;
    let mut list = db.collection(&args[1], Kind::List)?;
    if list.is_empty() {
        return Ok(Reply::Integer(0));
    }
    let Some(pivot) = occurrences(&list, &args[3], End::Left, usize::MAX, 1).pop() else {
        return Ok(Reply::Integer(-1));
    };
    list.insert_at(pivot + offset, args[4].clone());
    store(db, &args[1], list)
}

/// Returns a list, and the positions between the two indexes after its key.
fn slice<'a>(db: &mut Database<'a>, args: &[Bytes]) -> Result<(Collection<'a>, Range<usize>), Error> {
    let (start, stop) = (integer(&args[2])?, integer(&args[3])?);
    let list = db.collection(&args[1], Kind::List)?;
    let positions = index_range(start, stop, list.len());
    Ok((list, positions))
}

fn lrange(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (list, positions) = slice(db, args)?;
    Ok(Reply::Array(names(list.range(positions))))
}

fn ltrim(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (mut list, kept) = slice(db, args)?;
    list.remove_range(kept.end..list.len());
    list.remove_range(0..kept.start);
    store(db, &args[1], list).map(|_| Reply::OK)
}

/// Returns the first `most` positions of an element within `len_max` elements from an end. It reads little more of a
/// large list than it must.
fn occurrences(list: &Collection<'_>, element: &[u8], end: End, len_max: usize, most: usize) -> Vec<usize> {
    let len = list.len().min(len_max);
    let mut found = Vec::new();
    let mut done = 0;
    while done < len && found.len() < most {
        let steps = done..len.min(done + done.clamp(SEARCH_WINDOW.start, SEARCH_WINDOW.end));
        let elements = end.read(list, steps.clone());
        // The next attempt has the missing pages, and may need no others.
        if elements.len() < steps.len() {
            break;
        }
        done = steps.end;
        let matches = steps.zip(elements).filter(|(_, other)| other == element);
        found.extend(matches.map(|(step, _)| end.positions(list, step..step + 1).start));
    }
    found.truncate(most);
    found
}

fn lrem(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let count = integer(&args[2])?;
    let mut list = db.collection(&args[1], Kind::List)?;
    let most = if count == 0 { usize::MAX } else { magnitude(count) };
    let mut removed = occurrences(&list, &args[3], End::of_sign(count), usize::MAX, most);
    if !removed.is_empty() {
        removed.sort_unstable();
        removed.iter().rev().for_each(|at| list.remove_range(*at..at + 1));
        store(db, &args[1], list)?;
    }
    Ok(Reply::count(removed.len()))
}

fn lpos(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    const RANK_ZERO: Error = Error::fixed(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start \
         from the end of the list",
    );
    let (mut rank, mut count, mut len_max) = (1, None, usize::MAX);
    for option in args[3..].chunks(2) {
        match option {
            [name, value] if is(name, "rank") => {
                rank = Some(integer(value)?).filter(|rank| *rank != 0).ok_or(RANK_ZERO)?;
            }
            [name, value] if is(name, "count") => count = Some(limit(value, "COUNT")?),
            [name, value] if is(name, "maxlen") => len_max = limit(value, "MAXLEN")?,
            _ => return Err(Error::SYNTAX),
        }
    }
    let skipped = magnitude(rank) - 1;
    let most = skipped.saturating_add(count.unwrap_or(1));
    let found = occurrences(&db.collection(&args[1], Kind::List)?, &args[2], End::of_sign(rank), len_max, most);
    let mut found = found.into_iter().skip(skipped).map(Reply::count);
    Ok(match count {
        Some(_) => Reply::Array(found.collect()),
        None => found.next().unwrap_or(Reply::Nil),
    })
}
