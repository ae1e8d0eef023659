//! What the commands on hashes, sets, lists and sorted sets share: counts, index ranges, random choice and scans.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use quorate_collection::Kind;

use crate::collection::{Collection, Member};
use crate::database::Database;
use crate::error::Error;
use crate::glob;
use crate::limits::RANDOM_MEMBERS_MAX;
use crate::number::integer;
use crate::reply::Reply;

/// The work of choosing a member at random.
const CHOICE_WORK: usize = 100;
/// The `COUNT` of a scan without one.
const SCAN_COUNT: usize = 10;
/// The work of one step of matching a pattern.
const PATTERN_STEP_WORK: usize = 5;

/// Returns the fields and values that follow the key.
pub(super) fn pairs<'a>(command: &str, args: &'a [Bytes]) -> Result<&'a [[Bytes; 2]], Error> {
    if let (pairs, []) = args[2..].as_chunks() { Ok(pairs) } else { Err(Error::arity(command)) }
}

/// Returns whether an argument is this keyword, in any case.
pub(super) fn is(arg: &[u8], keyword: &str) -> bool {
    arg.eq_ignore_ascii_case(keyword.as_bytes())
}

/// Returns the names of members as the elements of a response.
pub(super) fn names(members: Vec<Member>) -> Vec<Reply> {
    members.into_iter().map(|member| Reply::Bulk(member.name)).collect()
}

/// Returns the absolute value of a client's number.
pub(super) fn magnitude(number: i64) -> usize {
    number.unsigned_abs().try_into().unwrap_or(usize::MAX)
}

/// Parses a count of at least `least`. A malformed one gets the same error as a small one.
pub(super) fn count_from(least: i64, arg: &[u8], error: &str) -> Result<usize, Error> {
    integer(arg).ok().filter(|count| *count >= least).map(magnitude).ok_or_else(|| Error::new(error))
}

/// Parses a count for which 0 means no limit.
pub(super) fn limit(arg: &[u8], option: &str) -> Result<usize, Error> {
    let count = count_from(0, arg, &format!("{option} can't be negative"))?;
    Ok(if count == 0 { usize::MAX } else { count })
}

/// Parses the optional count after the key of a pop.
pub(super) fn pop_count(args: &[Bytes]) -> Result<Option<usize>, Error> {
    match &args[2..] {
        [] => Ok(None),
        [count] => count_from(0, count, "value is out of range, must be positive").map(Some),
        _ => Err(Error::SYNTAX),
    }
}

/// The keys of a command, and its other arguments.
type KeysAndRest<'a> = (&'a [Bytes], &'a [Bytes]);

/// Splits the arguments after a number of keys into those keys and the rest. `None` if there are too few.
pub(super) fn counted_keys(args: &[Bytes]) -> Result<Option<KeysAndRest<'_>>, Error> {
    Ok(args[2..].split_at_checked(count_from(1, &args[1], "numkeys should be greater than 0")?))
}

/// Parses the arguments of `LMPOP` and `ZMPOP` into the keys, the end and the count.
pub(super) fn multi_pop<End>(
    args: &[Bytes],
    parse_end: fn(&[u8]) -> Result<End, Error>,
) -> Result<(&[Bytes], End, usize), Error> {
    let Some((keys, [end, options @ ..])) = counted_keys(args)? else { return Err(Error::SYNTAX) };
    let end = parse_end(end)?;
    match options {
        [] => Ok((keys, end, 1)),
        [option, count, rest @ ..] if is(option, "count") => {
            let count = count_from(1, count, "count should be greater than 0")?;
            if rest.is_empty() { Ok((keys, end, count)) } else { Err(Error::SYNTAX) }
        }
        _ => Err(Error::SYNTAX),
    }
}

/// Returns the existing positions from `start` to `stop` inclusive. Negative ones count from the end.
pub(super) fn index_range(start: i64, stop: i64, len: usize) -> Range<usize> {
    let start = if start < 0 { len.saturating_sub(magnitude(start)) } else { magnitude(start) };
    let end = if stop < 0 { (len + 1).saturating_sub(magnitude(stop)) } else { magnitude(stop).saturating_add(1) };
    start.min(end).min(len)..end.min(len)
}

/// Runs `HDEL`, `SREM` or `ZREM`.
pub(super) fn remove_members(db: &mut Database<'_>, args: &[Bytes], kind: Kind) -> Result<Reply, Error> {
    let mut collection = db.collection(&args[1], kind)?;
    let removed = args[2..].iter().filter(|name| collection.remove(name)).count();
    if removed > 0 {
        db.put_collection(&args[1], collection)?;
    }
    Ok(Reply::count(removed))
}

/// Returns all members. A set of integers is in numeric order: Redis promises none, but applications rely on this one.
pub(super) fn listed(collection: &Collection<'_>) -> Vec<Member> {
    let mut members = collection.all();
    if collection.kind() == Kind::Set && members.iter().all(|member| integer(&member.name).is_ok()) {
        members.sort_by_cached_key(|member| integer(&member.name).ok());
    }
    members
}

/// Returns `count` distinct members, or all if there are no more.
pub(super) fn choose_distinct(
    db: &mut Database<'_>,
    collection: &Collection<'_>,
    count: usize,
) -> Result<Vec<Member>, Error> {
    if count >= collection.len() {
        return Ok(listed(collection));
    }
    db.charge(count * CHOICE_WORK)?;
    // A Fisher-Yates shuffle that stores only the ranks which it has swapped.
    let mut swapped = BTreeMap::new();
    let mut chosen = Vec::new();
    for last in (collection.len() - count..collection.len()).rev() {
        let place = db.random_below(last + 1);
        let replacement = swapped.get(&last).copied().unwrap_or(last);
        chosen.extend(collection.at(swapped.insert(place, replacement).unwrap_or(place)));
    }
    Ok(chosen)
}

/// The arguments of `SRANDMEMBER`, `HRANDFIELD` and `ZRANDMEMBER`.
pub(super) struct RandomChoice {
    /// A negative count allows repetitions.
    count: Option<i64>,
    with_values: bool,
}

impl RandomChoice {
    /// `values_option` is the keyword that asks for the value of each member.
    pub(super) fn parse(args: &[Bytes], values_option: &str) -> Result<Self, Error> {
        let count = args.get(2).map(|count| integer(count)).transpose()?;
        if count == Some(i64::MIN) {
            return Err(Error::new(format_args!("value is out of range, value must between -{0} and {0}", i64::MAX)));
        }
        match (count, args.get(3..).unwrap_or_default()) {
            (_, []) => Ok(Self { count, with_values: false }),
            (Some(number), [option]) if is(option, values_option) => {
                let is_in_range = number.abs() <= i64::MAX / 2;
                is_in_range
                    .then_some(Self { count, with_values: true })
                    .ok_or(Error::fixed("ERR value is out of range"))
            }
            _ => Err(Error::SYNTAX),
        }
    }

    /// Chooses among the members of a collection. `value` is what the option adds to each.
    pub(super) fn reply(
        &self,
        db: &mut Database<'_>,
        collection: &Collection<'_>,
        value: fn(&Member) -> Reply,
    ) -> Result<Reply, Error> {
        let count = magnitude(self.count.unwrap_or(1));
        let mut chosen = if self.count.is_none_or(|count| count >= 0) || collection.is_empty() {
            choose_distinct(db, collection, count)?
        } else if count <= RANDOM_MEMBERS_MAX {
            db.charge(count * CHOICE_WORK)?;
            (0..count).filter_map(|_| collection.at(db.random_below(collection.len()))).collect()
        } else {
            return Err(db.budget.reject(Error::new(format_args!(
                "value is out of range: a negative count may ask for at most {RANDOM_MEMBERS_MAX} members"
            ))));
        };
        Ok(match self.count {
            None => chosen.pop().map(|member| member.name).into(),
            Some(_) if self.with_values => {
                Reply::Pairs(chosen.iter().map(|member| (Reply::Bulk(member.name.clone()), value(member))).collect())
            }
            Some(_) => Reply::Array(names(chosen)),
        })
    }
}

/// Runs `HSCAN`, `SSCAN` or `ZSCAN`. As in Redis, the first page of a small collection holds everything. `value` is what
/// follows the name of a member.
pub(super) fn scan(
    db: &mut Database<'_>,
    args: &[Bytes],
    kind: Kind,
    value: fn(&Member) -> Option<Bytes>,
) -> Result<Reply, Error> {
    let cursor = parse_cursor(&args[2]).ok_or(Error::fixed("ERR invalid cursor"))?;
    let collection = db.collection(&args[1], kind)?;
    let mut count = SCAN_COUNT;
    let mut pattern = None;
    // Redis ignores the options if the key does not exist.
    for option in args[3..].chunks(2).filter(|_| !collection.is_empty()) {
        match option {
            [name, given] if is(name, "count") && integer(given)? > 0 => count = magnitude(integer(given)?),
            [name, glob] if is(name, "match") => pattern = Some(glob).filter(|glob| *glob != "*"),
            _ => return Err(Error::SYNTAX),
        }
    }
    let (next, mut members) =
        if collection.is_paged() { collection.scan(cursor, count) } else { (0, listed(&collection)) };
    if let Some(pattern) = pattern {
        let steps_max = db.work_left() / PATTERN_STEP_WORK;
        let (mut steps, mut is_complete) = (steps_max, true);
        members.retain(|member| {
            let matches = glob::matches_within(pattern, &member.name, &mut steps);
            is_complete &= matches.is_some();
            matches == Some(true)
        });
        db.charge(if is_complete { (steps_max - steps) * PATTERN_STEP_WORK } else { usize::MAX })?;
    }
    let page = members.iter().flat_map(|member| std::iter::once(member.name.clone()).chain(value(member)));
    Ok(Reply::Array(vec![Reply::text(next.to_string()), Reply::Array(page.map(Reply::Bulk).collect())]))
}

/// Parses what C's `strtoul` accepts, and ignores its sign.
fn parse_cursor(arg: &[u8]) -> Option<u64> {
    match arg {
        [] => Some(0),
        [b'+' | b'-', b'+', ..] => None,
        [b'+' | b'-', digits @ ..] | digits => str::from_utf8(digits).ok()?.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use quorate_core::transaction::Snapshot;

    use super::*;
    use crate::batch::Batch;
    use crate::limits::{SMALL_BYTES_MAX, SMALL_MEMBERS_MAX};
    use crate::transcript::{batch, check, command};

    const TOO_LARGE: &str = "-ERR a collection holds at most 1000 members and 65536 bytes";

    #[test]
    fn without_pages_a_command_that_exceeds_the_member_limit_changes_nothing() {
        let members =
            |step: usize| (0..SMALL_MEMBERS_MAX * step).map(|at| format!(" {}", at / step)).collect::<String>();
        check(&[
            (&format!("HSET hash{}", members(2)), ":1000"),
            ("HSET hash 0 changed new 1", TOO_LARGE),
            ("HINCRBY hash new 1", TOO_LARGE),
            ("HINCRBY hash 0 5", ":5"),
            (&format!("ZADD zset{}", members(2)), ":1000"),
            ("ZADD zset 5 0 1 new", TOO_LARGE),
            ("ZINCRBY zset 2 0", "$1 2"),
            (&format!("SADD set{}", members(1)), ":1000"),
            ("SADD other new", ":1"),
            ("SMOVE other set new", TOO_LARGE),
            ("SUNIONSTORE other other set", TOO_LARGE),
            ("SMEMBERS other", "*1 $3 new"),
            (&format!("RPUSH list{}", members(1)), ":1000"),
            ("RPUSH source new", ":1"),
            ("RPOPLPUSH source list", TOO_LARGE),
            ("LINSERT list BEFORE 5 new", TOO_LARGE),
            ("LLEN source", ":1"),
            ("RPOPLPUSH list list", "$3 999"),
        ]);
    }

    #[test]
    fn without_pages_a_command_that_exceeds_the_byte_limit_changes_nothing() {
        let large = "x".repeat(SMALL_BYTES_MAX - 1);
        check(&[
            (&format!("HSET hash ab {large}"), TOO_LARGE),
            (&format!("HSET hash a {large}"), ":1"),
            (&format!("RPUSH list a {large}"), ":2"),
            ("LSET list 0 ab", TOO_LARGE),
            ("LINDEX list 0", "$1 a"),
        ]);
    }

    #[test]
    fn huge_counts_cost_nothing() {
        const TOO_MANY: &str = "-ERR value is out of range: a negative count may ask for at most 10000 members";
        check(&[
            ("SRANDMEMBER set -9223372036854775807", "*0"),
            ("SADD set a", ":1"),
            ("SRANDMEMBER set -9223372036854775807", TOO_MANY),
            ("SRANDMEMBER set -10000", &format!("*10000{}", " $1 a".repeat(RANDOM_MEMBERS_MAX))),
            ("SPOP set 9223372036854775807", "*1 $1 a"),
            ("HSET hash a 1", ":1"),
            ("HRANDFIELD hash -10001 WITHVALUES", TOO_MANY),
            ("ZADD zset 1 a", ":1"),
            ("ZRANDMEMBER zset -10001", TOO_MANY),
            ("ZMPOP 9223372036854775807 zset MIN", "-ERR syntax error"),
            ("RPUSH list a", ":1"),
            ("LPOS list a RANK -9223372036854775808", "$-1"),
        ]);
    }

    #[test]
    fn a_set_of_integers_is_in_numeric_order() {
        check(&[
            ("SADD set 10 -1 9 -2", ":4"),
            ("SMEMBERS set", "*4 $2 -2 $2 -1 $1 9 $2 10"),
            ("SSCAN set 0 MATCH [19]*", "*2 $1 0 *2 $1 9 $2 10"),
        ]);
    }

    /// Runs commands, and returns the strings in their responses.
    fn strings(seed: u64, lines: &[&str]) -> Vec<String> {
        let batch = Batch { seed, ..batch(lines.iter().copied().map(command).collect()) };
        let reply = String::from_utf8(batch.run(&Snapshot::default()).reply.into()).unwrap();
        reply.lines().filter(|line| !line.starts_with(['*', '$', ':'])).map(str::to_owned).collect()
    }

    #[test]
    fn every_member_can_be_chosen_with_its_own_value() {
        let cases = [
            (["SADD k a1 b2 c3", "SPOP k"], 1),
            (["SADD k a1 b2 c3", "SRANDMEMBER k -1"], 1),
            (["HSET k a 1 b 2 c 3", "HRANDFIELD k 2 WITHVALUES"], 2),
            (["ZADD k 1 a 2 b 3 c", "ZRANDMEMBER k -2 WITHSCORES"], 2),
        ];
        for (lines, width) in cases {
            let chosen: Vec<_> = (0..50).flat_map(|seed| strings(seed, &lines)).collect();
            let distinct: BTreeSet<_> = chosen.chunks(width).map(<[String]>::concat).collect();
            assert_eq!(Vec::from_iter(distinct), ["a1", "b2", "c3"], "{lines:?}");
        }
    }

    proptest! {
        #[test]
        fn spop_removes_the_distinct_members_that_it_returns(seed: u64, count in 0..7) {
            let mut members = strings(seed, &["SADD k a b c d e", &format!("SPOP k {count}"), "SMEMBERS k"]);
            members.sort();
            prop_assert_eq!(members, ["a", "b", "c", "d", "e"]);
        }
    }
}
