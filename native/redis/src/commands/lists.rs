//! The commands on lists. None of them blocks.

use bytes::Bytes;

use super::collection::{bulks, index_range, is, limit, magnitude, multi_pop, pop_count};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::integer;
use crate::object::{List, Object};
use crate::reply::Reply;
use crate::spec::{Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::reads("lindex", 3, lindex),
    Spec::writes("linsert", 5, linsert),
    Spec::reads("llen", 2, |db, args| Ok(Reply::count(db.list(&args[1])?.map_or(0, List::len)))),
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Left,
    Right,
}

impl End {
    fn parse(arg: &[u8]) -> Result<Self, Error> {
        is(arg, "left").then_some(Self::Left).or_else(|| is(arg, "right").then_some(Self::Right)).ok_or(Error::SYNTAX)
    }

    fn push(self, list: &mut List, element: Bytes) {
        if self == Self::Left { list.push_front(element) } else { list.push_back(element) }
    }

    fn pop(self, list: &mut List) -> Option<Bytes> {
        if self == Self::Left { list.pop_front() } else { list.pop_back() }
    }
}

/// Stores a list, and returns its length.
fn store(db: &mut Database<'_>, key: &[u8], list: List) -> Result<Reply, Error> {
    let len = list.len();
    db.put(key, Object::List(list), Expiry::Keep)?;
    Ok(Reply::count(len))
}

fn push(db: &mut Database<'_>, args: &[Bytes], end: End) -> Result<Reply, Error> {
    let mut list = db.list(&args[1])?.cloned().unwrap_or_default();
    args[2..].iter().for_each(|element| end.push(&mut list, element.clone()));
    store(db, &args[1], list)
}

fn push_if_exists(db: &mut Database<'_>, args: &[Bytes], end: End) -> Result<Reply, Error> {
    if db.exists(&args[1])? { push(db, args, end) } else { Ok(Reply::Integer(0)) }
}

/// Removes up to `count` elements. Returns `None` if the key does not exist.
fn take(db: &mut Database<'_>, key: &[u8], end: End, count: usize) -> Result<Option<Vec<Reply>>, Error> {
    let Some(mut list) = db.list(key)?.cloned() else { return Ok(None) };
    let popped = std::iter::from_fn(|| end.pop(&mut list)).take(count).map(Reply::Bulk).collect();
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
    let mut source = db.list(&args[1])?.cloned().unwrap_or_default();
    let Some(element) = from.pop(&mut source) else { return Ok(Reply::Nil) };
    if args[1] == args[2] {
        to.push(&mut source, element.clone());
    } else {
        // The destination comes first, because only it can exceed the size limit.
        let mut destination = db.list(&args[2])?.cloned().unwrap_or_default();
        to.push(&mut destination, element.clone());
        store(db, &args[2], destination)?;
    }
    store(db, &args[1], source)?;
    Ok(Reply::Bulk(element))
}

/// Parses an index, and returns its position if the list has it.
fn position(list: &List, index: &[u8]) -> Result<Option<usize>, Error> {
    let index = integer(index)?;
    Ok(index_range(index, index, list.len()).next())
}

fn lindex(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let Some(list) = db.list(&args[1])? else { return Ok(Reply::Nil) };
    Ok(position(list, &args[2])?.map(|at| list[at].clone()).into())
}

fn lset(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let mut list = db.list(&args[1])?.cloned().ok_or(Error::fixed("ERR no such key"))?;
    let at = position(&list, &args[2])?.ok_or(Error::fixed("ERR index out of range"))?;
    list[at] = args[3].clone();
    store(db, &args[1], list).map(|_| Reply::OK)
}

fn linsert(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let offset = ["before", "after"].iter().position(|side| is(&args[2], side)).ok_or(Error::SYNTAX)?;
    let Some(mut list) = db.list(&args[1])?.cloned() else { return Ok(Reply::Integer(0)) };
    let Some(pivot) = list.iter().position(|element| *element == args[3]) else { return Ok(Reply::Integer(-1)) };
    list.insert(pivot + offset, args[4].clone());
    store(db, &args[1], list)
}

/// Returns the elements between the two indexes after the key.
fn slice(db: &mut Database<'_>, args: &[Bytes]) -> Result<List, Error> {
    let (start, stop) = (integer(&args[2])?, integer(&args[3])?);
    let slice = |list: &List| list.range(index_range(start, stop, list.len())).cloned().collect();
    Ok(db.list(&args[1])?.map(slice).unwrap_or_default())
}

fn lrange(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    Ok(Reply::Array(bulks(&slice(db, args)?)))
}

fn ltrim(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let kept = slice(db, args)?;
    store(db, &args[1], kept).map(|_| Reply::OK)
}

/// Returns the positions of an element among the first `len_max` elements, from the right if `direction` is negative.
fn occurrences(list: &List, element: &[u8], direction: i64, len_max: usize) -> impl Iterator<Item = usize> {
    let positions = (0..list.len()).map(move |step| if direction < 0 { list.len() - 1 - step } else { step });
    positions.take(len_max).filter(move |at| list[*at] == element)
}

fn lrem(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let count = integer(&args[2])?;
    let list = db.list(&args[1])?.cloned().unwrap_or_default();
    let most = if count == 0 { usize::MAX } else { magnitude(count) };
    let mut removed: Vec<_> = occurrences(&list, &args[3], count, usize::MAX).take(most).collect();
    if !removed.is_empty() {
        removed.sort_unstable();
        let kept = list.into_iter().enumerate().filter(|(at, _)| removed.binary_search(at).is_err());
        store(db, &args[1], kept.map(|(_, element)| element).collect())?;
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
    let found = db.list(&args[1])?.into_iter().flat_map(|list| occurrences(list, &args[2], rank, len_max));
    let mut found = found.skip(magnitude(rank) - 1).map(Reply::count);
    Ok(match count {
        Some(count) => Reply::Array(found.take(count).collect()),
        None => found.next().unwrap_or(Reply::Nil),
    })
}
