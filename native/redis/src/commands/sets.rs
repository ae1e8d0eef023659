//! The commands on sets.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::changes;
use super::collection::{RandomChoice, bulks, choose_distinct, counted_keys, is, limit, pop_count, scan};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::integer;
use crate::object::{Object, Set};
use crate::reply::Reply;
use crate::spec::{Eventual, Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("sadd", -3, |db, args| change(db, args, |set, member| set.insert(member.clone())))
        .merges(changes::sadd),
    Spec::reads("scard", 2, |db, args| Ok(Reply::count(db.set(&args[1])?.map_or(0, Set::len)))).eventual(Eventual::Yes),
    Spec::reads("sdiff", -2, |db, args| list(db, args, subtract)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("sdiffstore", -3, |db, args| store(db, args, subtract)).keys(Keys::ALL),
    Spec::reads("sinter", -2, |db, args| list(db, args, intersect)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::reads("sintercard", -3, sintercard).keys(Keys::Counted(1)).eventual(Eventual::Yes),
    Spec::writes("sinterstore", -3, |db, args| store(db, args, intersect)).keys(Keys::ALL),
    Spec::reads("sismember", 3, |db, args| Ok(membership(db.set(&args[1])?, &args[2]))).eventual(Eventual::Yes),
    Spec::reads("smembers", 2, |db, args| list(db, args, unite)).eventual(Eventual::Yes),
    Spec::reads("smismember", -3, smismember).eventual(Eventual::Yes),
    Spec::writes("smove", 4, smove).keys(Keys::TWO),
    Spec::writes("spop", -2, spop),
    Spec::reads("srandmember", -2, srandmember).eventual(Eventual::Yes),
    Spec::writes("srem", -3, |db, args| change(db, args, Set::remove::<Bytes>)).merges(changes::srem),
    Spec::reads("sscan", -3, sscan).eventual(Eventual::Yes),
    Spec::reads("sunion", -2, |db, args| list(db, args, unite)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("sunionstore", -3, |db, args| store(db, args, unite)).keys(Keys::ALL),
];

/// Returns a copy of a set, which is empty if the key does not exist.
fn load(db: &mut Database<'_>, key: &[u8]) -> Result<Set, Error> {
    Ok(db.set(key)?.cloned().unwrap_or_default())
}

/// Returns the members, in numeric order if all are integers. Redis promises no order, but applications rely on this one.
fn members(set: Set) -> Vec<Bytes> {
    let mut members: Vec<_> = set.into_iter().collect();
    if members.iter().all(|member| integer(member).is_ok()) {
        members.sort_by_cached_key(|member| integer(member).ok());
    }
    members
}

/// Adds or removes each member after the key, and counts those for which `apply` reports a change.
fn change(db: &mut Database<'_>, args: &[Bytes], apply: fn(&mut Set, &Bytes) -> bool) -> Result<Reply, Error> {
    let mut set = load(db, &args[1])?;
    let changed = args[2..].iter().filter(|member| apply(&mut set, member)).count();
    if changed > 0 {
        db.put(&args[1], Object::Set(set), Expiry::Keep)?;
    }
    Ok(Reply::count(changed))
}

fn membership(set: Option<&Set>, member: &[u8]) -> Reply {
    Reply::count(set.is_some_and(|set| set.contains(member)).into())
}

fn smismember(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let set = db.set(&args[1])?;
    Ok(Reply::Array(args[2..].iter().map(|member| membership(set, member)).collect()))
}

fn smove(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let Some(mut source) = db.set(&args[1])?.cloned() else { return Ok(Reply::Integer(0)) };
    let mut destination = load(db, &args[2])?;
    let is_member = source.remove(&args[3]);
    if is_member && args[1] != args[2] {
        // The destination comes first, because only it can exceed the size limit.
        if destination.insert(args[3].clone()) {
            db.put(&args[2], Object::Set(destination), Expiry::Keep)?;
        }
        db.put(&args[1], Object::Set(source), Expiry::Keep)?;
    }
    Ok(Reply::count(is_member.into()))
}

fn spop(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let count = pop_count(args)?;
    let mut set = load(db, &args[1])?;
    let mut popped = choose_distinct(db, members(set.clone()), count.unwrap_or(1));
    if !popped.is_empty() {
        popped.iter().for_each(|member| _ = set.remove(member));
        db.put(&args[1], Object::Set(set), Expiry::Keep)?;
    }
    Ok(if count.is_some() { Reply::Set(bulks(&popped)) } else { popped.pop().into() })
}

fn srandmember(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    if args.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let choice = RandomChoice::parse(args, "")?;
    let members = members(load(db, &args[1])?).into_iter().map(|member| (member, ())).collect();
    choice.reply(db, members, |()| Reply::Nil)
}

fn sscan(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    scan(db, args, |db| Ok(members(load(db, &args[1])?).into_iter().map(|member| (member, None)).collect()))
}

/// Combines the result so far with one more set.
type Operation = fn(&mut Set, &Set);

fn unite(result: &mut Set, other: &Set) {
    result.extend(other.iter().cloned());
}

fn intersect(result: &mut Set, other: &Set) {
    result.retain(|member| other.contains(member));
}

fn subtract(result: &mut Set, other: &Set) {
    other.iter().for_each(|member| _ = result.remove(member));
}

fn combine(db: &mut Database<'_>, keys: &[Bytes], operation: Operation) -> Result<Set, Error> {
    let mut result = load(db, &keys[0])?;
    // A repeated key cannot change the result again, so it costs no work.
    for key in keys[1..].iter().collect::<BTreeSet<_>>() {
        operation(&mut result, db.set(key)?.unwrap_or(&Set::new()));
    }
    Ok(result)
}

fn list(db: &mut Database<'_>, args: &[Bytes], operation: Operation) -> Result<Reply, Error> {
    Ok(Reply::Set(bulks(&members(combine(db, &args[1..], operation)?))))
}

fn store(db: &mut Database<'_>, args: &[Bytes], operation: Operation) -> Result<Reply, Error> {
    let result = combine(db, &args[2..], operation)?;
    let count = result.len();
    db.put(&args[1], Object::Set(result), Expiry::Never)?;
    Ok(Reply::count(count))
}

fn sintercard(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let too_few = Error::fixed("ERR Number of keys can't be greater than number of args");
    let (keys, options) = counted_keys(args)?.ok_or(too_few)?;
    let mut most = usize::MAX;
    for option in options.chunks(2) {
        match option {
            [name, count] if is(name, "limit") => most = limit(count, "LIMIT")?,
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok(Reply::count(combine(db, keys, intersect)?.len().min(most)))
}
