//! The commands on sets.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_collection::Kind;

use super::changes;
use super::collection::{
    RandomChoice, choose_distinct, counted_keys, is, limit, listed, names, pop_count, remove_members, scan,
};
use crate::collection::{Collection, Member};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::reply::Reply;
use crate::spec::{Eventual, Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("sadd", -3, sadd).merges(changes::sadd),
    Spec::reads("scard", 2, |db, args| Ok(Reply::count(db.collection(&args[1], Kind::Set)?.len())))
        .eventual(Eventual::Yes),
    Spec::reads("sdiff", -2, |db, args| list(db, args, subtract)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("sdiffstore", -3, |db, args| store(db, args, subtract)).keys(Keys::ALL),
    Spec::reads("sinter", -2, |db, args| list(db, args, intersect)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::reads("sintercard", -3, sintercard).keys(Keys::Counted(1)).eventual(Eventual::Yes),
    Spec::writes("sinterstore", -3, |db, args| store(db, args, intersect)).keys(Keys::ALL),
    Spec::reads("sismember", 3, |db, args| Ok(membership(&db.collection(&args[1], Kind::Set)?, &args[2])))
        .eventual(Eventual::Yes),
    Spec::reads("smembers", 2, |db, args| Ok(Reply::Set(names(listed(&db.collection(&args[1], Kind::Set)?)))))
        .eventual(Eventual::Yes),
    Spec::reads("smismember", -3, smismember).eventual(Eventual::Yes),
    Spec::writes("smove", 4, smove).keys(Keys::TWO),
    Spec::writes("spop", -2, spop),
    Spec::reads("srandmember", -2, srandmember).eventual(Eventual::Yes),
    Spec::writes("srem", -3, |db, args| remove_members(db, args, Kind::Set)).merges(changes::srem),
    Spec::reads("sscan", -3, |db, args| scan(db, args, Kind::Set, |_| None)).eventual(Eventual::Yes),
    Spec::reads("sunion", -2, |db, args| list(db, args, unite)).keys(Keys::ALL).eventual(Eventual::Yes),
    Spec::writes("sunionstore", -3, |db, args| store(db, args, unite)).keys(Keys::ALL),
];

fn sadd(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let mut set = db.collection(&args[1], Kind::Set)?;
    let added = args[2..].iter().filter(|name| set.insert(Member::named((*name).clone()))).count();
    if added > 0 {
        db.put_collection(&args[1], set)?;
    }
    Ok(Reply::count(added))
}

fn membership(set: &Collection<'_>, name: &[u8]) -> Reply {
    Reply::count(set.get(name).is_some().into())
}

fn smismember(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let set = db.collection(&args[1], Kind::Set)?;
    Ok(Reply::Array(args[2..].iter().map(|name| membership(&set, name)).collect()))
}

fn smove(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let mut source = db.collection(&args[1], Kind::Set)?;
    if source.is_empty() {
        return Ok(Reply::Integer(0));
    }
    let mut destination = db.collection(&args[2], Kind::Set)?;
    let is_member = source.remove(&args[3]);
    if is_member && args[1] != args[2] {
        // The destination comes first, because only it can exceed the size limit.
        if destination.insert(Member::named(args[3].clone())) {
            db.put_collection(&args[2], destination)?;
        }
        db.put_collection(&args[1], source)?;
    }
    Ok(Reply::count(is_member.into()))
}

fn spop(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let count = pop_count(args)?;
    let mut set = db.collection(&args[1], Kind::Set)?;
    let mut popped = choose_distinct(db, &set, count.unwrap_or(1))?;
    if !popped.is_empty() {
        popped.iter().for_each(|member| _ = set.remove(&member.name));
        db.put_collection(&args[1], set)?;
    }
    Ok(if count.is_some() { Reply::Set(names(popped)) } else { popped.pop().map(|member| member.name).into() })
}

fn srandmember(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    if args.len() > 3 {
        return Err(Error::SYNTAX);
    }
    let choice = RandomChoice::parse(args, "")?;
    let set = db.collection(&args[1], Kind::Set)?;
    choice.reply(db, &set, |_| Reply::Nil)
}

/// Combines the first set with the others. Returns the members in order.
type Operation = fn(Vec<Collection<'_>>) -> Vec<Member>;

fn unite(sets: Vec<Collection<'_>>) -> Vec<Member> {
    let names: BTreeSet<Bytes> = sets.iter().flat_map(Collection::all).map(|member| member.name).collect();
    names.into_iter().map(Member::named).collect()
}

/// Reads only the smallest set whole.
fn intersect(mut sets: Vec<Collection<'_>>) -> Vec<Member> {
    sets.sort_by_key(Collection::len);
    let mut members = sets[0].all();
    members.retain(|member| sets[1..].iter().all(|set| set.get(&member.name).is_some()));
    members
}

fn subtract(sets: Vec<Collection<'_>>) -> Vec<Member> {
    let mut names: BTreeSet<Bytes> = sets[0].all().into_iter().map(|member| member.name).collect();
    for set in &sets[1..] {
        if set.len() < names.len() {
            set.all().iter().for_each(|member| _ = names.remove(&member.name));
        } else {
            names.retain(|name| set.get(name).is_none());
        }
    }
    names.into_iter().map(Member::named).collect()
}

fn combine<'a>(db: &mut Database<'a>, keys: &[Bytes], operation: Operation) -> Result<Collection<'a>, Error> {
    let mut sets = vec![db.collection(&keys[0], Kind::Set)?];
    // A repeated key cannot change the result again, so it costs no work.
    for key in keys[1..].iter().collect::<BTreeSet<_>>() {
        sets.push(db.collection(key, Kind::Set)?);
    }
    Ok(db.new_collection(Kind::Set, operation(sets)))
}

fn list(db: &mut Database<'_>, args: &[Bytes], operation: Operation) -> Result<Reply, Error> {
    Ok(Reply::Set(names(listed(&combine(db, &args[1..], operation)?))))
}

fn store(db: &mut Database<'_>, args: &[Bytes], operation: Operation) -> Result<Reply, Error> {
    let result = combine(db, &args[2..], operation)?;
    let count = result.len();
    db.put(&args[1], result.into(), Expiry::Never)?;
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
