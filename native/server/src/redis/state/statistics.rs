//! The counters of one port, for `INFO`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_redis::number::integer;

use crate::redis::protocol::responses::{skip, split_line};

/// The most error codes that are counted separately. Scripts can invent them.
const ERROR_CODES_MAX: usize = 128;
const ERROR_CODE_BYTES_MAX: usize = 32;

#[derive(Default)]
pub(crate) struct Statistics {
    counts: Mutex<Counts>,
    pub(crate) input_bytes: AtomicUsize,
    pub(crate) output_bytes: AtomicUsize,
}

#[derive(Clone, Default)]
pub(crate) struct Counts {
    pub(crate) commands: BTreeMap<&'static str, Calls>,
    pub(crate) error_codes: BTreeMap<String, u64>,
    pub(crate) errors: u64,
    pub(crate) hits: usize,
    pub(crate) misses: usize,
}

/// The calls of one command.
#[derive(Clone, Default)]
pub(crate) struct Calls {
    /// Includes those that failed, but not those that were rejected.
    pub(crate) executed: u64,
    pub(crate) failed: u64,
    pub(crate) rejected: u64,
    pub(crate) time: Duration,
}

impl Statistics {
    pub(crate) fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.input_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn sent(&self, bytes: usize) {
        self.output_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts a command with this number of keys, by the first of the responses.
    pub(crate) fn count(&self, name: &'static str, keys: usize, responses: &[u8], time: Duration) {
        let error = split_line(responses).0.strip_prefix(b"-");
        let (hits, lookups) = if error.is_some() { (0, 0) } else { lookups(name, keys, responses) };
        let counts = &mut *self.counts();
        counts.hits += hits;
        counts.misses += lookups.saturating_sub(hits);
        if let Some(error) = error {
            counts.count_error(code_of(error));
        }
        if name == "unknown" {
            return;
        }
        let calls = counts.commands.entry(name).or_default();
        if error.is_some_and(is_rejection) {
            calls.rejected += 1;
        } else {
            calls.executed += 1;
            calls.failed += u64::from(error.is_some());
            calls.time += time;
        }
    }
}

impl Counts {
    fn count_error(&mut self, code: &str) {
        self.errors += 1;
        if self.error_codes.len() < ERROR_CODES_MAX || self.error_codes.contains_key(code) {
            *self.error_codes.entry(code.into()).or_default() += 1;
        }
    }
}

fn code_of(error: &[u8]) -> &str {
    let is_code =
        |word: &&[u8]| (1..=ERROR_CODE_BYTES_MAX).contains(&word.len()) && word.iter().all(u8::is_ascii_uppercase);
    error.split(|byte| *byte == b' ').next().filter(is_code).and_then(|code| str::from_utf8(code).ok()).unwrap_or("ERR")
}

fn is_rejection(error: &[u8]) -> bool {
    matches!(code_of(error), "NOAUTH" | "NOPERM" | "TRYAGAIN" | "CLUSTERDOWN" | "MOVED" | "OOM")
        || error.starts_with(b"ERR wrong number of arguments")
}

/// Returns the hits and the lookups of a command. A miss is the response to an absent key, because responses are all that
/// the leader returns.
fn lookups(name: &str, keys: usize, responses: &[u8]) -> (usize, usize) {
    let (line, rest) = split_line(responses);
    let number = || line.get(1..).and_then(|digits| usize::try_from(integer(digits).ok()?).ok()).unwrap_or(0);
    let is_empty = |line: &[u8]| matches!(line, b"_" | b"$-1" | b"*-1" | b"*0" | b"~0" | b"%0");
    let found_elements = || {
        let elements = std::iter::successors(Some(rest), |rest| Some(skip(rest))).take(number());
        elements.map(|rest| split_line(rest).0).filter(|line| !is_empty(line) && *line != b":0").count()
    };
    let is_hit = match name {
        "get" | "getdel" | "getex" | "getset" | "hget" | "hgetall" | "hkeys" | "hrandfield" | "hvals" | "lindex"
        | "lpos" | "lrange" | "smembers" | "srandmember" | "zrandmember" | "zrange" | "zrangebylex"
        | "zrangebyscore" | "zrank" | "zrevrange" | "zrevrangebylex" | "zrevrangebyscore" | "zrevrank" | "zscore" => {
            !is_empty(line)
        }
        "getrange" | "hexists" | "hlen" | "hstrlen" | "llen" | "scard" | "sismember" | "strlen" | "substr"
        | "zcard" | "zcount" | "zlexcount" => number() > 0,
        "hmget" | "smismember" | "zmscore" => found_elements() > 0,
        // The cursor is one of the elements.
        "hscan" | "sscan" | "zscan" => found_elements() > 1,
        "expiretime" | "pexpiretime" | "pttl" | "ttl" => line != b":-2",
        "type" => line != b"+none",
        "mget" => return (found_elements(), number()),
        "exists" | "touch" => return (number(), keys),
        _ => return (0, 0),
    };
    (is_hit.into(), 1)
}

/// Measures the time that a connection spends on its commands.
pub(crate) struct Stopwatch(Mutex<Instant>);

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    pub(crate) fn elapsed(&self) -> Duration {
        quorate_storage::locked(&self.0).elapsed()
    }

    /// Restarts it, and returns each command's share of the time.
    pub(crate) fn lap(&self, commands: usize) -> Duration {
        let now = Instant::now();
        let begun = std::mem::replace(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner), now);
        now.duration_since(begun) / u32::try_from(commands.max(1)).unwrap_or(u32::MAX)
    }
}
