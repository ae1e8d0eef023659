//! The commands on sorted sets. Those on ranges are in `ranges`.

mod ranges;

use bytes::Bytes;
use quorate_collection::Kind;

use self::ranges::{By, Order, count_range, list_range, remove_range, zrangestore};
use super::collection::{RandomChoice, is, multi_pop, pop_count, remove_members, scan};
use crate::collection::Member;
use crate::database::Database;
use crate::error::Error;
use crate::number::{double, format_double};
use crate::reply::Reply;
use crate::spec::{Keys, Spec};

pub(super) const COMMANDS: &[Spec] = &[
    Spec::writes("zadd", -4, |db, args| add(db, args, AddOptions::default())),
    Spec::reads("zcard", 2, |db, args| Ok(Reply::count(db.collection(&args[1], Kind::SortedSet)?.len()))),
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
    Spec::writes("zrem", -3, |db, args| remove_members(db, args, Kind::SortedSet)),
    Spec::writes("zremrangebylex", 4, |db, args| remove_range(db, args, By::Member)),
    Spec::writes("zremrangebyrank", 4, |db, args| remove_range(db, args, By::Rank)),
    Spec::writes("zremrangebyscore", 4, |db, args| remove_range(db, args, By::Score)),
    Spec::reads("zrevrange", -4, |db, args| list_range(db, args, Some((By::Rank, Order::Descending)))),
    Spec::reads("zrevrangebylex", -4, |db, args| list_range(db, args, Some((By::Member, Order::Descending)))),
    Spec::reads("zrevrangebyscore", -4, |db, args| list_range(db, args, Some((By::Score, Order::Descending)))),
    Spec::reads("zrevrank", 3, |db, args| rank(db, args, Order::Descending)),
    Spec::reads("zscan", -3, zscan),
    Spec::reads("zscore", 3, |db, args| {
        Ok(db.collection(&args[1], Kind::SortedSet)?.get(&args[2]).map_or(Reply::Nil, score))
    }),
];

const fn score(member: &Member) -> Reply {
    Reply::Double(member.score)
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
    let mut set = db.collection(&args[1], Kind::SortedSet)?;
    let mut has_changed = false;
    let mut count = 0;
    let mut last = None;
    for (given, name) in pairs {
        let old = set.get(name).map(|member| member.score);
        last = options.new_score(old, given)?;
        if let Some(new) = last.filter(|new| Some(*new) != old) {
            // The addition turns -0 into 0, as Redis's small sorted sets do.
            set.insert(Member { score: new + 0.0, ..Member::named(name.clone()) });
            has_changed = true;
            count += usize::from(old.is_none() || options.counts_changes);
        }
    }
    if has_changed {
        db.put_collection(&args[1], set)?;
    }
    Ok(if options.increments { last.map_or(Reply::Nil, Reply::Double) } else { Reply::count(count) })
}

fn zmscore(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    let set = db.collection(&args[1], Kind::SortedSet)?;
    Ok(Reply::Array(args[2..].iter().map(|name| set.get(name).map_or(Reply::Nil, score)).collect()))
}

fn rank(db: &mut Database<'_>, args: &[Bytes], order: Order) -> Result<Reply, Error> {
    let set = db.collection(&args[1], Kind::SortedSet)?;
    let Some(member) = set.get(&args[2]) else { return Ok(Reply::Nil) };
    let rank = set.count_before(|key| key < (member.score, &member.name[..]));
    Ok(Reply::count(order.mirror(&set, rank..rank + 1).start))
}

/// Removes the first `count` members, and returns them with their scores.
fn take(db: &mut Database<'_>, key: &[u8], order: Order, count: usize) -> Result<Vec<(Reply, Reply)>, Error> {
    let mut set = db.collection(key, Kind::SortedSet)?;
    let ranks = order.mirror(&set, 0..count.min(set.len()));
    let members = order.read(&set, ranks.clone());
    if !ranks.is_empty() {
        set.remove_range(ranks);
        db.put_collection(key, set)?;
    }
    Ok(members.into_iter().map(|member| (Reply::Bulk(member.name), Reply::Double(member.score))).collect())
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
    let set = db.collection(&args[1], Kind::SortedSet)?;
    choice.reply(db, &set, score)
}

fn zscan(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    scan(db, args, Kind::SortedSet, |&Member { score, .. }| {
        // Only here does Redis write whole scores up to 2^62 without an exponent.
        let is_integer = score.fract() == 0.0 && score.abs() <= (1_u64 << 62) as f64;
        Some(if is_integer { format!("{score:.0}") } else { format_double(score) }.into())
    })
}
