//! What the commands on hashes, sets, lists and sorted sets share: counts, index ranges, random choice and scans.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;

use crate::database::Database;
use crate::error::Error;
use crate::glob;
use crate::limits::RANDOM_MEMBERS_MAX;
use crate::number::integer;
use crate::reply::Reply;

/// The work of choosing a member at random.
const CHOICE_WORK: usize = 100;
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

/// Returns byte strings as the elements of a response.
pub(super) fn bulks<'a>(items: impl IntoIterator<Item = &'a Bytes>) -> Vec<Reply> {
    items.into_iter().cloned().map(Reply::Bulk).collect()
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

/// Returns the value of each name. It reads `pairs` once, however many names there are.
pub(super) fn look_up<'a, 'b, T>(
    pairs: Option<&'a Vec<(Bytes, T)>>,
    names: impl IntoIterator<Item = &'b Bytes>,
) -> BTreeMap<&'b [u8], Option<&'a T>> {
    let mut found: BTreeMap<_, _> = names.into_iter().map(|name| (&name[..], None)).collect();
    for (name, value) in pairs.into_iter().flatten() {
        if let Some(slot) = found.get_mut(&name[..]) {
            *slot = Some(value);
        }
    }
    found
}

/// Returns the value of one name.
pub(super) fn value_of<'a, T>(pairs: Option<&'a Vec<(Bytes, T)>>, name: &[u8]) -> Option<&'a T> {
    pairs?.iter().find(|(other, _)| other == name).map(|(_, value)| value)
}

/// Removes the pairs with these names, and returns their number.
pub(super) fn remove_names<T>(pairs: &mut Vec<(Bytes, T)>, names: &[Bytes]) -> usize {
    let (names, before) = (names.iter().collect::<BTreeSet<_>>(), pairs.len());
    pairs.retain(|(name, _)| !names.contains(name));
    before - pairs.len()
}

/// Returns `count` distinct items, or all if there are no more.
pub(super) fn choose_distinct<T>(db: &mut Database<'_>, mut items: Vec<T>, count: usize) -> Vec<T> {
    if count >= items.len() {
        return items;
    }
    (0..count).map(|_| items.swap_remove(db.random_below(items.len()))).collect()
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

    /// Chooses among members with their values.
    pub(super) fn reply<T: Clone>(
        &self,
        db: &mut Database<'_>,
        pairs: Vec<(Bytes, T)>,
        value: fn(T) -> Reply,
    ) -> Result<Reply, Error> {
        let count = magnitude(self.count.unwrap_or(1));
        let chosen = if self.count.is_none_or(|count| count >= 0) || pairs.is_empty() {
            choose_distinct(db, pairs, count)
        } else if count <= RANDOM_MEMBERS_MAX {
            db.charge(count * CHOICE_WORK)?;
            (0..count).map(|_| pairs[db.random_below(pairs.len())].clone()).collect()
        } else {
            return Err(db.budget.reject(Error::new(format_args!(
                "value is out of range: a negative count may ask for at most {RANDOM_MEMBERS_MAX} members"
            ))));
        };
        let mut chosen = chosen.into_iter();
        Ok(match self.count {
            None => chosen.next().map(|(member, _)| member).into(),
            Some(_) if self.with_values => {
                Reply::Pairs(chosen.map(|(member, other)| (Reply::Bulk(member), value(other))).collect())
            }
            Some(_) => Reply::Array(chosen.map(|(member, _)| Reply::Bulk(member)).collect()),
        })
    }
}

/// The members of a collection, each with its value unless it is a set. Empty if the key does not exist.
pub(super) type Scanned = Vec<(Bytes, Option<Bytes>)>;

/// Runs `HSCAN`, `SSCAN` or `ZSCAN`. As for Redis's small collections, the first page holds everything.
pub(super) fn scan(
    db: &mut Database<'_>,
    args: &[Bytes],
    read: impl FnOnce(&mut Database<'_>) -> Result<Scanned, Error>,
) -> Result<Reply, Error> {
    if !is_cursor(&args[2]) {
        return Err(Error::fixed("ERR invalid cursor"));
    }
    let (mut members, mut pattern) = (read(db)?, None);
    // Redis ignores the options if the key does not exist.
    for option in args[3..].chunks(2).filter(|_| !members.is_empty()) {
        match option {
            [name, count] if is(name, "count") && integer(count)? > 0 => {}
            [name, glob] if is(name, "match") => pattern = Some(glob).filter(|glob| *glob != "*"),
            _ => return Err(Error::SYNTAX),
        }
    }
    if let Some(pattern) = pattern {
        let steps_max = db.work_left() / PATTERN_STEP_WORK;
        let (mut steps, mut is_complete) = (steps_max, true);
        members.retain(|(member, _)| {
            let matches = glob::matches_within(pattern, member, &mut steps);
            is_complete &= matches.is_some();
            matches == Some(true)
        });
        db.charge(if is_complete { (steps_max - steps) * PATTERN_STEP_WORK } else { usize::MAX })?;
    }
    let page = bulks(members.iter().flat_map(|(member, value)| std::iter::once(member).chain(value)));
    Ok(Reply::Array(vec![Reply::text("0"), Reply::Array(page)]))
}

/// Returns whether C's `strtoul` accepts all of an argument.
fn is_cursor(arg: &[u8]) -> bool {
    let digits = if let [b'+' | b'-', digits @ ..] = arg { digits } else { arg };
    let is_number = |digits: &str| !digits.starts_with('+') && digits.parse::<u64>().is_ok();
    arg.is_empty() || str::from_utf8(digits).is_ok_and(is_number)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_core::transaction::Snapshot;

    use super::*;
    use crate::batch::Batch;
    use crate::limits::{COLLECTION_BYTES_MAX, MEMBERS_MAX};
    use crate::transcript::{batch, check, command};

    const TOO_LARGE: &str = "-ERR a collection holds at most 1000 members and 65536 bytes";

    #[test]
    fn a_command_that_exceeds_the_member_limit_changes_nothing() {
        let members = |step: usize| (0..MEMBERS_MAX * step).map(|at| format!(" {}", at / step)).collect::<String>();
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
    fn a_command_that_exceeds_the_byte_limit_changes_nothing() {
        let large = "x".repeat(COLLECTION_BYTES_MAX - 1);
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
