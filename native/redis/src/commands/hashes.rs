//! The commands on hashes.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::changes;
use super::collection::{RandomChoice, bulks, look_up, pairs, remove_names, scan, value_of};
use super::expiry::UNDER_LWW;
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::{LongDouble, integer};
use crate::object::Object;
use crate::reply::Reply;
use crate::spec::{Eventual, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("hdel", -3, hdel).merges(changes::hdel),
    Spec::reads("hexists", 3, |db, args| Ok(Reply::count(field(db, args)?.is_some().into()))).eventual(Eventual::Yes),
    Spec::reads("hget", 3, |db, args| Ok(field(db, args)?.into())).eventual(Eventual::Yes),
    Spec::reads("hgetall", 2, hgetall).eventual(Eventual::Yes),
    Spec::writes("hincrby", 4, hincrby),
    Spec::writes("hincrbyfloat", 4, hincrbyfloat),
    Spec::reads("hkeys", 2, |db, args| Ok(Reply::Array(bulks(fields(db, args)?.map(|(field, _)| field)))))
        .eventual(Eventual::Yes),
    Spec::reads("hlen", 2, |db, args| Ok(Reply::count(fields(db, args)?.len()))).eventual(Eventual::Yes),
    Spec::reads("hmget", -3, hmget).eventual(Eventual::Yes),
    Spec::writes("hmset", -4, |db, args| set_fields(db, &args[1], pairs("hmset", args)?).map(|_| Reply::OK))
        .merges(changes::hset),
    Spec::reads("hrandfield", -2, hrandfield).eventual(Eventual::Yes),
    Spec::reads("hscan", -3, hscan).eventual(Eventual::Yes),
    Spec::writes("hset", -4, |db, args| set_fields(db, &args[1], pairs("hset", args)?).map(Reply::count))
        .merges(changes::hset),
    Spec::writes("hsetnx", 4, hsetnx).merges(changes::hset).eventual(UNDER_LWW),
    Spec::reads("hstrlen", 3, |db, args| Ok(Reply::count(field(db, args)?.map_or(0, |value| value.len()))))
        .eventual(Eventual::Yes),
    Spec::reads("hvals", 2, |db, args| Ok(Reply::Array(bulks(fields(db, args)?.map(|(_, value)| value)))))
        .eventual(Eventual::Yes),
];

/// Returns the value of the field that follows the key.
fn field(db: &mut Database<'_>, args: &[Bytes]) -> Result<Option<Bytes>, Error> {
    Ok(value_of(db.hash(&args[1])?, &args[2]).cloned())
}

fn fields<'a>(db: &'a mut Database<'_>, args: &[Bytes]) -> Result<std::slice::Iter<'a, (Bytes, Bytes)>, Error> {
    Ok(db.hash(&args[1])?.map(|hash| hash.iter()).unwrap_or_default())
}

/// Sets fields to values, and returns the number of new fields.
fn set_fields(db: &mut Database<'_>, key: &[u8], pairs: &[[Bytes; 2]]) -> Result<usize, Error> {
    let mut hash = db.hash(key)?.cloned().unwrap_or_default();
    let mut values: BTreeMap<_, _> = pairs.iter().map(|[field, value]| (&field[..], value)).collect();
    for (field, value) in &mut hash {
        if let Some(new) = values.remove(&field[..]) {
            *value = new.clone();
        }
    }
    let added = values.len();
    hash.extend(pairs.iter().filter_map(|[field, _]| Some((field.clone(), values.remove(&field[..])?.clone()))));
    db.put(key, Object::Hash(hash), Expiry::Keep)?;
    Ok(added)
}

fn hsetnx(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let added = if field(db, args)?.is_some() { 0 } else { set_fields(db, &args[1], pairs("hsetnx", args)?)? };
    Ok(Reply::count(added))
}

fn hdel(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let mut hash = db.hash(&args[1])?.cloned().unwrap_or_default();
    let removed = remove_names(&mut hash, &args[2..]);
    if removed > 0 {
        db.put(&args[1], Object::Hash(hash), Expiry::Keep)?;
    }
    Ok(Reply::count(removed))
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
    Ok(Reply::Map(fields(db, args)?.cloned().map(|(field, value)| (Reply::Bulk(field), Reply::Bulk(value))).collect()))
}

fn hmget(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let values = look_up(db.hash(&args[1])?, &args[2..]);
    Ok(Reply::Array(args[2..].iter().map(|field| values[&field[..]].cloned().into()).collect()))
}

fn hrandfield(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let choice = RandomChoice::parse(args, "withvalues")?;
    let hash = fields(db, args)?.cloned().collect();
    choice.reply(db, hash, Reply::Bulk)
}

fn hscan(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    scan(db, args, |db| Ok(fields(db, args)?.cloned().map(|(field, value)| (field, Some(value))).collect()))
}
