//! The commands on named keys of any type. The server implements those on whole databases, such as `SCAN`.

use bytes::Bytes;

use super::changes;
use super::expiry::{TimeUnit, expire, persist, ttl};
use crate::database::Database;
use crate::error::Error;
use crate::key::database_number;
use crate::number::integer;
use crate::reply::Reply;
use crate::spec::{Eventual, Keys, Spec};

const CONDITIONS_UNDER_LWW: Eventual = Eventual::Partly("`NX`, `XX`, `GT` and `LT` under `lww`");

pub(super) const COMMANDS: &[Spec] = &[
    Spec { foreign_key: copy_destination, ..Spec::writes("copy", -3, copy).keys(Keys::TWO) },
    Spec::writes("del", -2, del).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::reads("exists", -2, exists).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("expire", -3, |db, args| expire(db, args, TimeUnit::Seconds))
        .merges(|args, now_ms| changes::expire(args, TimeUnit::Seconds, now_ms))
        .eventual(CONDITIONS_UNDER_LWW),
    Spec::writes("expireat", -3, |db, args| expire(db, args, TimeUnit::UnixSeconds))
        .merges(|args, now_ms| changes::expire(args, TimeUnit::UnixSeconds, now_ms))
        .eventual(CONDITIONS_UNDER_LWW),
    Spec::reads("expiretime", 2, |db, args| ttl(db, args, TimeUnit::UnixSeconds)).eventual(Eventual::Yes),
    Spec::reads("memory", -2, memory_usage).keys(Keys::AfterSubcommand).eventual(Eventual::Yes),
    Spec { foreign_key: move_destination, ..Spec::writes("move", 3, move_key) },
    Spec::writes("persist", 2, persist).merges(changes::persist),
    Spec::writes("pexpire", -3, |db, args| expire(db, args, TimeUnit::Milliseconds))
        .merges(|args, now_ms| changes::expire(args, TimeUnit::Milliseconds, now_ms))
        .eventual(CONDITIONS_UNDER_LWW),
    Spec::writes("pexpireat", -3, |db, args| expire(db, args, TimeUnit::UnixMilliseconds))
        .merges(|args, now_ms| changes::expire(args, TimeUnit::UnixMilliseconds, now_ms))
        .eventual(CONDITIONS_UNDER_LWW),
    Spec::reads("pexpiretime", 2, |db, args| ttl(db, args, TimeUnit::UnixMilliseconds)).eventual(Eventual::Yes),
    Spec::reads("pttl", 2, |db, args| ttl(db, args, TimeUnit::Milliseconds)).eventual(Eventual::Yes),
    Spec::writes("rename", 3, |db, args| rename(db, args, true).map(|_| Reply::OK)).keys(Keys::TWO),
    Spec::writes("renamenx", 3, |db, args| Ok(Reply::Integer(rename(db, args, false)?.into()))).keys(Keys::TWO),
    Spec::reads("touch", -2, exists).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::reads("ttl", 2, |db, args| ttl(db, args, TimeUnit::Seconds)).eventual(Eventual::Yes),
    Spec::reads("type", 2, type_of).eventual(Eventual::Yes),
    Spec::writes("unlink", -2, del).keys(Keys::ALL).eventual(Eventual::Yes),
];

const SAME_KEY: Error = Error::fixed("ERR source and destination objects are the same");

fn exists(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    args[1..].iter().map(|key| db.exists(key).map(i64::from)).sum::<Result<_, _>>().map(Reply::Integer)
}

fn del(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    args[1..].iter().map(|key| db.delete(key).map(i64::from)).sum::<Result<_, _>>().map(Reply::Integer)
}

fn type_of(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    Ok(Reply::Status(db.type_of(&args[1])?.unwrap_or("none").into()))
}

/// Returns the bytes of a key and its stored value. They are counted, so `SAMPLES` has no effect.
fn memory_usage(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    if !args[1].eq_ignore_ascii_case(b"usage") {
        let given = String::from_utf8_lossy(&args[1]);
        return Err(db.budget.reject(Error::new(format_args!("unknown subcommand '{given:.128}'. Supported: USAGE"))));
    }
    let [_, _, key, options @ ..] = args else { return Err(Error::arity("memory|usage")) };
    for option in options.chunks(2) {
        if !matches!(option, [name, count] if name.eq_ignore_ascii_case(b"samples") && integer(count)? >= 0) {
            return Err(Error::SYNTAX);
        }
    }
    Ok(db.stored_bytes(key)?.map_or(Reply::Nil, |bytes| Reply::count(key.len() + bytes)))
}

/// Returns true if it has renamed the key.
fn rename(db: &mut Database<'_>, args: &[Bytes], may_replace: bool) -> Result<bool, Error> {
    let (source, destination) = (&args[1], &args[2]);
    let entry = db.entry(source)?.ok_or(Error::fixed("ERR no such key"))?;
    if db.exists(destination)? && !may_replace || source == destination {
        return Ok(false);
    }
    db.delete(source)?;
    db.put_entry(destination, entry)?;
    Ok(true)
}

fn move_destination(args: &[Bytes]) -> Option<(u8, &Bytes)> {
    Some((database_number(args.get(2)?).ok()?, args.get(1)?))
}

fn move_key(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (key, database) = (&args[1], database_number(&args[2])?);
    if database == db.selected {
        return Err(SAME_KEY);
    }
    let Some(entry) = db.entry(key)? else { return Ok(Reply::Integer(0)) };
    if db.in_database(database, |db| db.exists(key))? {
        return Ok(Reply::Integer(0));
    }
    db.delete(key)?;
    db.in_database(database, |db| db.put_entry(key, entry))?;
    Ok(Reply::Integer(1))
}

/// Returns the argument of `DB`, and whether `REPLACE` is given.
fn copy_options(options: &[Bytes]) -> Result<(Option<u8>, bool), Error> {
    let (mut database, mut may_replace, mut options) = (None, false, options.iter());
    while let Some(option) = options.next() {
        if option.eq_ignore_ascii_case(b"replace") {
            may_replace = true;
        } else if option.eq_ignore_ascii_case(b"db") {
            database = Some(database_number(options.next().ok_or(Error::SYNTAX)?)?);
        } else {
            return Err(Error::SYNTAX);
        }
    }
    Ok((database, may_replace))
}

fn copy_destination(args: &[Bytes]) -> Option<(u8, &Bytes)> {
    Some((copy_options(args.get(3..)?).ok()?.0?, args.get(2)?))
}

fn copy(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (source, destination, (database, may_replace)) = (&args[1], &args[2], copy_options(&args[3..])?);
    let database = database.unwrap_or(db.selected);
    if database == db.selected && source == destination {
        return Err(SAME_KEY);
    }
    if !may_replace && db.in_database(database, |db| db.exists(destination))? {
        return Ok(Reply::Integer(0));
    }
    let Some(entry) = db.copy_of_entry(source)? else { return Ok(Reply::Integer(0)) };
    db.in_database(database, |db| db.put_entry(destination, entry))?;
    Ok(Reply::Integer(1))
}

#[cfg(test)]
mod tests {
    use crate::transcript::check;

    #[test]
    fn renamed_and_copied_keys_keep_their_ttl() {
        check(&[
            ("RENAME a a", "-ERR no such key"),
            ("SET a 1 EX 9", "+OK"),
            ("SET b 2", "+OK"),
            ("RENAME a a", "+OK"),
            ("RENAMENX a b", ":0"),
            ("RENAMENX a c", ":1"),
            ("COPY c b", ":0"),
            ("COPY c b REPLACE", ":1"),
            ("TTL b", ":9"),
            ("TYPE a", "+none"),
            ("TYPE b", "+string"),
            ("EXISTS a b b c", ":3"),
            ("DEL a b b c", ":2"),
        ]);
    }

    #[test]
    fn memory_usage_is_the_size_of_the_key_and_its_stored_value() {
        check(&[
            ("MEMORY USAGE key", "$-1"),
            ("RPUSH key ab", ":1"),
            ("MEMORY USAGE key SAMPLES 0", ":15"),
            ("MEMORY USAGE key SAMPLES", "-ERR syntax"),
            ("MEMORY USAGE", "-ERR wrong number"),
            ("MEMORY DOCTOR", "-ERR unknown subcommand 'DOCTOR'"),
        ]);
    }

    #[test]
    fn keys_move_between_databases() {
        check(&[
            ("SET a 1", "+OK"),
            ("MOVE a 0", "-ERR source and destination"),
            ("MOVE a 16", "-ERR DB index is out of range"),
            ("COPY a a DB 1 DB 2", ":1"),
            ("MOVE a 2", ":0"),
            ("MOVE a 1", ":1"),
            ("EXISTS a", ":0"),
        ]);
    }
}
