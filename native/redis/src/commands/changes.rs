//! What commands mean on eventual keys: changes to CRDTs, which merge with concurrent ones and need no read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::change::{Change, Edit, Expiry, Text};
use quorate_core::time::WallTime;

use super::expiry::{TimeUnit, expiry_time};
use super::{collection, counters};
use crate::crdt::{to_json, to_text};
use crate::error::Error;
use crate::number::integer;

pub(super) fn incr(_: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Add(1).into())
}

pub(super) fn decr(_: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Add(-1).into())
}

pub(super) fn incrby(args: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Add(integer(&args[2])?).into())
}

pub(super) fn decrby(args: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Add(counters::negated(&args[2])?).into())
}

pub(super) fn sadd(args: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Set { insert: names(args), remove: BTreeSet::new() }.into())
}

pub(super) fn srem(args: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Set { insert: BTreeSet::new(), remove: names(args) }.into())
}

/// Also for `HMSET` and `HSETNX`. The last value of a field counts.
pub(super) fn hset(args: &[Bytes], _: i64) -> Result<Change, Error> {
    let pairs = collection::pairs(&String::from_utf8_lossy(&args[0]).to_ascii_lowercase(), args)?;
    let mut set = BTreeMap::new();
    set.extend(pairs.iter().map(|[field, value]| (to_text(field), to_json(value))));
    Ok(Edit::Map { set, remove: BTreeSet::new() }.into())
}

pub(super) fn hdel(args: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Edit::Map { set: BTreeMap::new(), remove: names(args) }.into())
}

/// Leaves the conditions, such as `NX`, to the caller.
pub(super) fn expire(args: &[Bytes], unit: TimeUnit, now_ms: i64) -> Result<Change, Error> {
    let at = WallTime(expiry_time(args, unit, now_ms)?.try_into().unwrap_or(0));
    Ok(Change { expiry: Expiry::At(at), ..Change::default() })
}

pub(super) fn persist(_: &[Bytes], _: i64) -> Result<Change, Error> {
    Ok(Change { expiry: Expiry::Never, ..Change::default() })
}

/// Returns the members or fields after the key.
fn names(args: &[Bytes]) -> BTreeSet<Text> {
    args[2..].iter().map(|name| to_text(name)).collect()
}
