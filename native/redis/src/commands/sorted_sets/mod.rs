//! The commands on sorted sets. Those on ranges are in `ranges`.

mod ranges;

use std::collections::BTreeMap;

use bytes::Bytes;

use self::ranges::{By, Order, count_range, list_range, remove_members, remove_range, zrangestore};
use super::collection::{RandomChoice, is, look_up, multi_pop, pop_count, scan, value_of};
use crate::database::{Database, Expiry};
use crate::error::Error;
use crate::number::{double, format_double};
use crate::object::{Object, SortedSet};
use crate::reply::Reply;
use crate::spec::{Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("zadd", -4, |db, args| add(db, args, AddOptions::default())),
    Spec::reads("zcard", 2, |db, args| Ok(Reply::count(db.sorted_set(&args[1])?.map_or(0, Vec::len)))),
    Spec::reads("zcount", 4, |db, args| count_range(db, args, By::Score)),
    Spec::writes("zincrby", 4, |db, args| add(db, args, AddOptions { increments: true, ..AddOptions::default() })),
    Spec::reads("zlexcount", 4, |db, args| count_range(db, args, By::Member)),
    Spec::writes("zmpop", -4, zmpop).keys(Keys::Counted(1)),
    Spec::reads("zmscore", -3, zmscore),
    Spec::writes("zpopmax", -2, |db, args| pop(db, args, Order::Descending)),
    Spec::writes("zpopmin", -2, |db, args| pop(db, args, Order::Ascending)),
    Spec::reads("zrandmember", -2, zrandmember),
    Spec::reads("zrange", -4, |db, args| list_range(db, args, None)),
    Spec::reads("zrangebylex", -4, |db, args| list_range(db, args, Some((By::Member, Order::Ascending)))),
    Spec::reads("zrangebyscore", -4, |db, args| list_range(db, args, Some((By::Score, Order::Ascending)))),
    Spec::writes("zrangestore", -5, zrangestore).keys(Keys::TWO),
    Spec::reads("zrank", 3, |db, args| rank(db, args, Order::Ascending)),
    Spec::writes("zrem", -3, zrem),
    Spec::writes("zremrangebylex", 4, |db, args| remove_range(db, args, By::Member)),
    Spec::writes("zremrangebyrank", 4, |db, args| remove_range(db, args, By::Rank)),
    Spec::writes("zremrangebyscore", 4, |db, args| remove_range(db, args, By::Score)),
    Spec::reads("zrevrange", -4, |db, args| list_range(db, args, Some((By::Rank, Order::Descending)))),
    Spec::reads("zrevrangebylex", -4, |db, args| list_range(db, args, Some((By::Member, Order::Descending)))),
    Spec::reads("zrevrangebyscore", -4, |db, args| list_range(db, args, Some((By::Score, Order::Descending)))),
    Spec::reads("zrevrank", 3, |db, args| rank(db, args, Order::Descending)),
    Spec::reads("zscan", -3, zscan),
    Spec::reads("zscore", 3, |db, args| Ok(score_reply(value_of(db.sorted_set(&args[1])?, &args[2])))),
];

fn score_reply(score: Option<&f64>) -> Reply {
    score.copied().map_or(Reply::Nil, Reply::Double)
}

/// The options of `ZADD`.
#[derive(Clone, Copy, Default)]
struct AddOptions {
    only_new: bool,
    only_existing: bool,
    only_greater: bool,
    only_less: bool,
    counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// Takes the options from the front of `args`, and returns the scores and members that follow them.
    fn parse<'a>(&mut self, mut args: &'a [Bytes]) -> Result<Vec<(f64, &'a Bytes)>, Error> {
        while let [arg, rest @ ..] = args {
            let options = [
                ("nx", &mut self.only_new),
                ("xx", &mut self.only_existing),
                ("gt", &mut self.only_greater),
                ("lt", &mut self.only_less),
                ("ch", &mut self.counts_changes),
                ("incr", &mut self.increments),
            ];
            let Some((_, option)) = options.into_iter().find(|(name, _)| is(arg, name)) else { break };
            (*option, args) = (true, rest);
        }
        let (pairs @ [_, ..], []) = args.as_chunks() else { return Err(Error::SYNTAX) };
        if self.only_new && self.only_existing {
            Err(Error::fixed("ERR XX and NX options at the same time are not compatible"))
        } else if u8::from(self.only_new) + u8::from(self.only_greater) + u8::from(self.only_less) > 1 {
            Err(Error::fixed("ERR GT, LT, and/or NX options at the same time are not compatible"))
        } else if self.increments && pairs.len() > 1 {
            Err(Error::fixed("ERR INCR option supports a single increment-element pair"))
        } else {
            pairs.iter().map(|[score, member]| Ok((double(score)?, member))).collect()
        }
    }

    /// Returns the score that a member gets, or `None` if a condition excludes it.
    fn new_score(self, old: Option<f64>, given: f64) -> Result<Option<f64>, Error> {
        let Some(old) = old else { return Ok((!self.only_existing).then_some(given)) };
        let new = if self.increments { old + given } else { given };
        if self.only_new || self.only_greater && new <= old || self.only_less && new >= old {
            return Ok(None);
        }
        if new.is_nan() { Err(Error::fixed("ERR resulting score is not a number (NaN)")) } else { Ok(Some(new)) }
    }
}

fn add(db: &mut Database<'_>, args: &[Bytes], mut options: AddOptions) -> Result<Reply, Error> {
    let pairs = options.parse(&args[2..])?;
    let set = db.sorted_set(&args[1])?;
    let stored = look_up(set, pairs.iter().map(|(_, member)| *member));
    let (mut changes, mut count, mut last) = (BTreeMap::new(), 0, None);
    for (given, member) in pairs {
        let old = changes.get(member).or_else(|| stored[&member[..]]).copied();
        last = options.new_score(old, given)?;
        if let Some(new) = last.filter(|new| Some(*new) != old) {
            // The addition turns -0 into 0, as Redis's small sorted sets do.
            changes.insert(member, new + 0.0);
            count += usize::from(old.is_none() || options.counts_changes);
        }
    }
    if !changes.is_empty() {
        let unchanged = set.into_iter().flatten().filter(|(member, _)| !changes.contains_key(member)).cloned();
        let mut set: SortedSet =
            unchanged.chain(changes.iter().map(|(member, score)| ((*member).clone(), *score))).collect();
        set.sort_by(|(a, a_score), (b, b_score)| a_score.total_cmp(b_score).then_with(|| a.cmp(b)));
        db.put(&args[1], Object::SortedSet(set), Expiry::Keep)?;
    }
    Ok(if options.increments { score_reply(last.as_ref()) } else { Reply::count(count) })
}

fn zrem(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    remove_members(db, &args[1], &args[2..]).map(Reply::count)
}

fn zmscore(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let scores = look_up(db.sorted_set(&args[1])?, &args[2..]);
    Ok(Reply::Array(args[2..].iter().map(|member| score_reply(scores[&member[..]])).collect()))
}

fn rank(db: &mut Database<'_>, args: &[Bytes], order: Order) -> Result<Reply, Error> {
    let rank = order.of(db.sorted_set(&args[1])?).position(|(member, _)| *member == args[2]);
    Ok(rank.map_or(Reply::Nil, Reply::count))
}

/// Removes the first `count` members, and returns them with their scores.
fn take(db: &mut Database<'_>, key: &[u8], order: Order, count: usize) -> Result<Vec<(Reply, Reply)>, Error> {
    let (members, scores): (Vec<_>, Vec<_>) = order.of(db.sorted_set(key)?).take(count).cloned().unzip();
    remove_members(db, key, &members)?;
    Ok(members.into_iter().map(Reply::Bulk).zip(scores.into_iter().map(Reply::Double)).collect())
}

fn pop(db: &mut Database<'_>, args: &[Bytes], order: Order) -> Result<Reply, Error> {
    Ok(match pop_count(args)? {
        Some(count) => Reply::Pairs(take(db, &args[1], order, count)?),
        None => Reply::Array(take(db, &args[1], order, 1)?.into_iter().flat_map(<[Reply; 2]>::from).collect()),
    })
}

fn zmpop(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let (keys, order, count) = multi_pop(args, |end| {
        let order = is(end, "min").then_some(Order::Ascending);
        order.or_else(|| is(end, "max").then_some(Order::Descending)).ok_or(Error::SYNTAX)
    })?;
    for key in keys {
        let popped = take(db, key, order, count)?;
        if !popped.is_empty() {
            let pairs = popped.into_iter().map(|(member, score)| Reply::Array(vec![member, score]));
            return Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(pairs.collect())]));
        }
    }
    Ok(Reply::NilArray)
}

fn zrandmember(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let choice = RandomChoice::parse(args, "withscores")?;
    let set = db.sorted_set(&args[1])?.cloned().unwrap_or_default();
    choice.reply(db, set, Reply::Double)
}

fn zscan(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    // Only here does Redis write whole scores up to 2^62 without an exponent.
    let is_integer = |score: f64| score.fract() == 0.0 && score.abs() <= (1_u64 << 62) as f64;
    let text = |score: f64| if is_integer(score) { format!("{score:.0}") } else { format_double(score) };
    scan(db, args, |db| {
        let set = db.sorted_set(&args[1])?.into_iter().flatten();
        Ok(set.map(|(member, score)| (member.clone(), Some(text(*score).into()))).collect())
    })
}
