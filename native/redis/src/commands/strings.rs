//! The commands that get and set strings, and parts of them.

use std::ops::Range;

use bytes::Bytes;

use super::expiry::{TimeUnit, UNDER_LWW, invalid_time};
use super::{changes, counters, lcs};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::integer;
use crate::object::{Object, string_too_large};
use crate::reply::Reply;
use crate::spec::{Eventual, Keys, Spec};

const KEY_VALUE_PAIRS: Keys = Keys::Range { last: -1, step: 2 };

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("append", 3, append),
    Spec::writes("decr", 2, |db, args| counters::add(db, &args[1], -1)).merges(changes::decr),
    Spec::writes("decrby", 3, counters::decrby).merges(changes::decrby),
    Spec::reads("get", 2, |db, args| get(db, &args[1])).eventual(Eventual::Yes),
    Spec::writes("getdel", 2, getdel),
    Spec::writes("getex", -2, getex).eventual(Eventual::Yes),
    Spec::reads("getrange", 4, getrange).eventual(Eventual::Yes),
    Spec::writes("getset", 3, getset),
    Spec::writes("incr", 2, |db, args| counters::add(db, &args[1], 1)).merges(changes::incr),
    Spec::writes("incrby", 3, |db, args| counters::add(db, &args[1], integer(&args[2])?)).merges(changes::incrby),
    Spec::writes("incrbyfloat", 3, counters::incrbyfloat),
    Spec::reads("lcs", -3, lcs::lcs).keys(Keys::TWO),
    Spec::reads("mget", -2, mget).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("mset", -3, mset).keys(KEY_VALUE_PAIRS).eventual(Eventual::Yes),
    Spec::writes("msetnx", -3, |db, args| msetnx(db, args, "msetnx")).keys(KEY_VALUE_PAIRS),
    Spec::writes("psetex", 4, |db, args| setex(db, args, TimeUnit::Milliseconds, "psetex")).eventual(Eventual::Yes),
    Spec::writes("set", -3, set).eventual(Eventual::Partly("`NX`, `XX` and `KEEPTTL` under `lww`; not `GET`")),
    Spec::writes("setex", 4, |db, args| setex(db, args, TimeUnit::Seconds, "setex")).eventual(Eventual::Yes),
    Spec::writes("setnx", 3, |db, args| msetnx(db, args, "setnx")).eventual(UNDER_LWW),
    Spec::writes("setrange", 4, setrange),
    Spec::reads("strlen", 2, strlen).eventual(Eventual::Yes),
    Spec::reads("substr", 4, getrange).eventual(Eventual::Yes),
];

/// The options of `SET` and `GETEX`.
#[derive(Default)]
struct Options<'a> {
    /// `XX` or `NX`.
    must_exist: Option<bool>,
    returns_old: bool,
    /// `KEEPTTL` or `PERSIST`, whichever is not the command's default.
    expiry: Option<Expiry>,
    time: Option<(TimeUnit, &'a [u8])>,
}

impl<'a> Options<'a> {
    /// An option may be repeated, and its last argument counts.
    fn parse(args: &'a [Bytes], is_set: bool) -> Result<Self, Error> {
        let (mut options, mut args) = (Self::default(), args.iter());
        while let Some(arg) = args.next() {
            let is = |name: &str| arg.eq_ignore_ascii_case(name.as_bytes());
            if is_set && (is("nx") || is("xx")) && options.must_exist.is_none_or(|earlier| earlier == is("xx")) {
                options.must_exist = Some(is("xx"));
            } else if is_set && is("get") {
                options.returns_old = true;
            } else if is(if is_set { "keepttl" } else { "persist" }) && options.time.is_none() {
                options.expiry = Some(if is_set { Expiry::Keep } else { Expiry::Never });
            } else if let Some(unit) = TimeUnit::of_option(arg)
                && options.expiry.is_none()
                && options.time.is_none_or(|(earlier, _)| earlier == unit)
            {
                options.time = Some((unit, args.next().ok_or(Error::SYNTAX)?));
            } else {
                return Err(Error::SYNTAX);
            }
        }
        Ok(options)
    }

    fn expiry(&self, db: &Database<'_>, command: &str) -> Result<Option<Expiry>, Error> {
        self.time.map_or(Ok(self.expiry), |(unit, time)| positive_expiry(db, unit, time, command).map(Some))
    }
}

/// Parses an expiry time. Unlike `EXPIRE`, the commands on strings accept only positive numbers.
fn positive_expiry(db: &Database<'_>, unit: TimeUnit, time: &[u8], command: &str) -> Result<Expiry, Error> {
    let time = integer(time)?;
    unit.to_unix_ms(time, db.now_ms()).filter(|_| time > 0).map(Expiry::At).ok_or_else(|| invalid_time(command))
}

fn get(db: &mut Database<'_>, key: &[u8]) -> Result<Reply, Error> {
    Ok(db.string(key)?.cloned().into())
}

fn getdel(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let old = get(db, &args[1])?;
    db.delete(&args[1])?;
    Ok(old)
}

fn getex(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let options = Options::parse(&args[2..], false)?;
    let Some(value) = db.string(&args[1])?.cloned() else { return Ok(Reply::Nil) };
    db.set_expiry(&args[1], options.expiry(db, "getex")?.unwrap_or(Expiry::Keep))?;
    Ok(Reply::Bulk(value))
}

fn getset(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let old = get(db, &args[1])?;
    db.put(&args[1], Object::String(args[2].clone()), Expiry::Never)?;
    Ok(old)
}

fn mget(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let value = |key: &Bytes| if db.type_of(key)? == Some("string") { get(db, key) } else { Ok(Reply::Nil) };
    args[1..].iter().map(value).collect::<Result<_, _>>().map(Reply::Array)
}

fn set(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (key, options) = (&args[1], Options::parse(&args[3..], true)?);
    let expiry = options.expiry(db, "set")?.unwrap_or(Expiry::Never);
    let old = options.returns_old.then(|| get(db, key)).transpose()?;
    if let Some(must_exist) = options.must_exist
        && db.exists(key)? != must_exist
    {
        return Ok(old.unwrap_or(Reply::Nil));
    }
    db.put(key, Object::String(args[2].clone()), expiry)?;
    Ok(old.unwrap_or(Reply::OK))
}

fn setex(db: &mut Database<'_>, args: &[Bytes], unit: TimeUnit, command: &str) -> Result<Reply, Error> {
    db.put(&args[1], Object::String(args[3].clone()), positive_expiry(db, unit, &args[2], command)?)?;
    Ok(Reply::OK)
}

fn mset(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    set_pairs(db, args, "mset", true).map(|_| Reply::OK)
}

fn msetnx(db: &mut Database<'_>, args: &[Bytes], command: &str) -> Result<Reply, Error> {
    set_pairs(db, args, command, false).map(|was_set| Reply::Integer(was_set.into()))
}

/// Sets all keys or none. Returns true if it has set them.
fn set_pairs(db: &mut Database<'_>, args: &[Bytes], command: &str, may_replace: bool) -> Result<bool, Error> {
    let (pairs, []) = args[1..].as_chunks::<2>() else { return Err(Error::arity(command)) };
    for [key, value] in pairs {
        check_length(db, value.len())?;
        if db.exists(key)? && !may_replace {
            return Ok(false);
        }
    }
    for [key, value] in pairs {
        db.put(key, Object::String(value.clone()), Expiry::Never)?;
    }
    Ok(true)
}

fn strlen(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    Ok(Reply::count(db.string_or_empty(&args[1])?.len()))
}

fn getrange(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (start, end) = (integer(&args[2])?, integer(&args[3])?);
    let value = db.string_or_empty(&args[1])?;
    let range = if is_reversed_from_end(start, end) { 0..0 } else { clamp_range(start, end, value.len()) };
    Ok(Reply::Bulk(value.slice(range)))
}

/// Returns whether a range is empty although [`clamp_range`] may move both of its ends to the first element.
pub(super) const fn is_reversed_from_end(start: i64, end: i64) -> bool {
    start < 0 && start > end
}

/// Resolves an inclusive range whose negative ends count from `length`. Unlike in a list, an end before the first element
/// selects that element.
pub(super) fn clamp_range(start: i64, end: i64, length: usize) -> Range<usize> {
    let resolve = |index: i64| {
        let distance = usize::try_from(index.unsigned_abs()).unwrap_or(usize::MAX);
        if index < 0 { length.saturating_sub(distance) } else { distance.min(length) }
    };
    let end = length.min(resolve(end) + 1);
    resolve(start).min(end)..end
}

fn append(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let old = db.string_or_empty(&args[1])?;
    overwrite(db, &args[1], &old, old.len(), &args[2]).map(Reply::count)
}

fn setrange(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let offset = usize::try_from(integer(&args[2])?).map_err(|_| Error::fixed("ERR offset is out of range"))?;
    let old = db.string_or_empty(&args[1])?;
    let length = if args[3].is_empty() { old.len() } else { overwrite(db, &args[1], &old, offset, &args[3])? };
    Ok(Reply::count(length))
}

/// Sets a key to `old` with `part` at `offset`, and fills any gap with zeros. Returns the new length.
pub(super) fn overwrite(
    db: &mut Database<'_>,
    key: &[u8],
    old: &[u8],
    offset: usize,
    part: &[u8],
) -> Result<usize, Error> {
    let end = offset.saturating_add(part.len());
    let length = end.max(old.len());
    check_length(db, length)?;
    let mut new = vec![0; length];
    new[..old.len()].copy_from_slice(old);
    new[offset..end].copy_from_slice(part);
    db.put(key, Object::String(new.into()), Expiry::Keep)?;
    Ok(length)
}

fn check_length(db: &Database<'_>, length: usize) -> Result<(), Error> {
    /// Above this size, Redis has the same error.
    const REDIS_STRING_BYTES_MAX: usize = 512 * 1_024 * 1_024;
    if length <= db.string_bytes_max {
        return Ok(());
    }
    let error = string_too_large(db.string_bytes_max);
    Err(if length > REDIS_STRING_BYTES_MAX { error } else { db.budget.reject(error) })
}

#[cfg(test)]
mod tests {
    use crate::transcript::check;

    #[test]
    fn set_follows_its_options() {
        check(&[
            ("SET k a XX", "$-1"),
            ("SET k a NX nx GET EX x EX 9", "$-1"),
            ("SET k b NX GET", "$1 a"),
            ("SET k c KEEPTTL", "+OK"),
            ("PTTL k", ":9000"),
            ("GETEX k PXAT 1000005", "$1 c"),
            ("PTTL k", ":5"),
            ("GETSET k d", "$1 c"),
            ("PTTL k", ":-1"),
            ("SET k e EXAT 1000 GET", "$1 d"),
            ("GETEX k EX 0", "$-1"),
            ("PSETEX k 20 f", "+OK"),
            ("GETEX k PERSIST", "$1 f"),
            ("PTTL k", ":-1"),
            ("GETDEL k", "$1 f"),
            ("GET k", "$-1"),
            ("SET k v NX XX", "-ERR syntax"),
            ("SET k v EX x PX 1", "-ERR syntax"),
            ("SET k v EX 1 KEEPTTL", "-ERR syntax"),
            ("SET k v PERSIST", "-ERR syntax"),
            ("SET k v EX", "-ERR syntax"),
            ("SET k v PX 9223372036854775807", "-ERR invalid expire time in 'set' command"),
            ("SETEX k 0 v", "-ERR invalid expire time in 'setex' command"),
        ]);
    }

    #[test]
    fn several_keys_are_set_together_or_not_at_all() {
        check(&[
            ("MSET a 1 b 2 a 3", "+OK"),
            ("MSETNX c 1 b 1", ":0"),
            ("SETNX d 4", ":1"),
            ("MSET c 1 d", "-ERR wrong number of arguments for 'mset' command"),
            (&format!("MSET c 1 d {}", "x".repeat(1_048_577)), "-ERR string exceeds"),
            ("MGET a b c d", "*4 $1 3 $1 2 $-1 $1 4"),
        ]);
    }

    #[test]
    fn parts_of_strings_are_read_and_written() {
        check(&[
            ("SETRANGE k 9223372036854775807 ", ":0"),
            ("EXISTS k", ":0"),
            ("SETRANGE k 9223372036854775807 x", "-ERR string exceeds"),
            ("SETRANGE k -1 x", "-ERR offset is out of range"),
            ("SETRANGE k 1 bc", ":3"),
            ("APPEND k de", ":5"),
            ("GETRANGE k -9223372036854775808 9223372036854775807", "$5 \0bcde"),
            ("SETRANGE k 0 a", ":5"),
            ("SUBSTR k 1 -2", "$3 bcd"),
            ("GETRANGE k 0 -9", "$1 a"),
            ("GETRANGE k -8 -9", "$0 "),
            ("GETRANGE k 5 9", "$0 "),
            ("STRLEN k", ":5"),
        ]);
    }
}
