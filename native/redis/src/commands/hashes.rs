//! The commands on hashes.

use bytes::Bytes;
use quorate_collection::Kind;

use super::changes;
use super::collection::{RandomChoice, names, pairs, remove_members, scan};
use super::expiry::UNDER_LWW;
use crate::collection::Member;
use crate::database::Database;
use crate::error::Error;
use crate::number::{LongDouble, integer};
use crate::reply::Reply;
use crate::spec::{Eventual, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("hdel", -3, |db, args| remove_members(db, args, Kind::Hash)).merges(changes::hdel),
    Spec::reads("hexists", 3, |db, args| Ok(Reply::count(field(db, args)?.is_some().into()))).eventual(Eventual::Yes),
    Spec::reads("hget", 3, |db, args| Ok(field(db, args)?.into())).eventual(Eventual::Yes),
    Spec::reads("hgetall", 2, hgetall).eventual(Eventual::Yes),
    Spec::writes("hincrby", 4, hincrby),
    Spec::writes("hincrbyfloat", 4, hincrbyfloat),
    Spec::reads("hkeys", 2, |db, args| Ok(Reply::Array(names(fields(db, args)?)))).eventual(Eventual::Yes),
    Spec::reads("hlen", 2, |db, args| Ok(Reply::count(db.collection(&args[1], Kind::Hash)?.len())))
        .eventual(Eventual::Yes),
    Spec::reads("hmget", -3, hmget).eventual(Eventual::Yes),
    Spec::writes("hmset", -4, |db, args| set_fields(db, &args[1], pairs("hmset", args)?).map(|_| Reply::OK))
        .merges(changes::hset),
    Spec::reads("hrandfield", -2, hrandfield).eventual(Eventual::Yes),
    Spec::reads("hscan", -3, |db, args| scan(db, args, Kind::Hash, |field| Some(field.value.clone())))
        .eventual(Eventual::Yes),
    Spec::writes("hset", -4, |db, args| set_fields(db, &args[1], pairs("hset", args)?).map(Reply::count))
        .merges(changes::hset),
    Spec::writes("hsetnx", 4, hsetnx).merges(changes::hset).eventual(UNDER_LWW),
    Spec::reads("hstrlen", 3, |db, args| Ok(Reply::count(field(db, args)?.map_or(0, |value| value.len()))))
        .eventual(Eventual::Yes),
    Spec::reads("hvals", 2, |db, args| Ok(Reply::Array(fields(db, args)?.iter().map(value).collect())))
        .eventual(Eventual::Yes),
];

/// Returns the value of the field that follows the key.
fn field(db: &mut Database<'_>, args: &[Bytes]) -> Result<Option<Bytes>, Error> {
    Ok(db.collection(&args[1], Kind::Hash)?.get(&args[2]).map(|field| field.value.clone()))
}

fn fields(db: &mut Database<'_>, args: &[Bytes]) -> Result<Vec<Member>, Error> {
    Ok(db.collection(&args[1], Kind::Hash)?.all())
}

fn value(field: &Member) -> Reply {
    Reply::Bulk(field.value.clone())
}

/// Sets fields to values, and returns the number of new fields.
fn set_fields(db: &mut Database<'_>, key: &[u8], pairs: &[[Bytes; 2]]) -> Result<usize, Error> {
    let mut hash = db.collection(key, Kind::Hash)?;
    let mut added = 0;
    for [name, value] in pairs.iter().cloned() {
        added += usize::from(hash.insert(Member { name, value, score: 0.0 }));
    }
    db.put_collection(key, hash)?;
    Ok(added)
}

fn hsetnx(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let added = if field(db, args)?.is_some() { 0 } else { set_fields(db, &args[1], pairs("hsetnx", args)?)? };
    Ok(Reply::count(added))
}

fn hincrby(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let increment = integer(&args[3])?;
    let value = field(db, args)?.map_or(Ok(0), |value| integer(&value));
    let value = value.map_err(|_| Error::fixed("ERR hash value is not an integer"))?;
    let sum = value.checked_add(increment).ok_or(Error::OVERFLOW)?;
    set_fields(db, &args[1], &[[args[2].clone(), sum.to_string().into()]])?;
    Ok(Reply::Integer(sum))
}

fn hincrbyfloat(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let increment = db.long_double(&args[3])?;
    if !increment.is_finite() {
        return Err(Error::fixed("ERR value is NaN or Infinity"));
    }
    let value = field(db, args)?.map_or(Ok(LongDouble::ZERO), |value| db.long_double(&value));
    let sum = Bytes::from(value.map_err(|_| Error::fixed("ERR hash value is not a float"))?.sum_text(increment)?);
    set_fields(db, &args[1], &[[args[2].clone(), sum.clone()]])?;
    Ok(Reply::Bulk(sum))
}

fn hgetall(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let pair = |field: Member| (Reply::Bulk(field.name), Reply::Bulk(field.value));
    Ok(Reply::Map(fields(db, args)?.into_iter().map(pair).collect()))
}

fn hmget(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let hash = db.collection(&args[1], Kind::Hash)?;
    Ok(Reply::Array(args[2..].iter().map(|name| hash.get(name).map_or(Reply::Nil, value)).collect()))
}

fn hrandfield(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let choice = RandomChoice::parse(args, "withvalues")?;
    let hash = db.collection(&args[1], Kind::Hash)?;
    choice.reply(db, &hash, value)
}
