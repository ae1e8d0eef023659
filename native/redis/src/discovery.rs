//! Finds the keys that scripts use without declaring them. A key that has not been read looks absent, and the script
//! goes on, so that one attempt usually finds them all. Its result is discarded, and the next attempt reads those keys.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::limits::PROGRAM_KEYS_MAX;
use quorate_core::transaction::StrongKey;
use serde::{Deserialize, Serialize};

use crate::clock;
use crate::collection::UsedPages;
use crate::error::Error;
use crate::limits::{DISCOVERY_ATTEMPTS_MAX, DISCOVERY_TIME_MAX};

/// What the scripts of a batch may do beyond their declared keys, and what their earlier attempts have left. It is sent
/// to the leader, so its encoding must not change.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Scope {
    /// The prefixes of the client's token; `None` allows all keys.
    pub(crate) prefixes: Option<Vec<String>>,
    /// True if the response must name the undeclared keys that were written.
    pub(crate) reports_keys: bool,
    /// True if an attempt ends at the first key that has not been read.
    pub(crate) is_exact: bool,
    pub(crate) attempts: u32,
    /// The CPU time of these attempts.
    pub(crate) spent: Duration,
    /// The results of `TIME` in the previous attempt.
    pub(crate) times_us: Vec<u64>,
}

/// The state of one attempt.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// `None` if the client's node runs a release that does not send the token's prefixes.
    pub(crate) scope: Option<Scope>,
    /// The keys that the batch declares, and those that its scripts have used.
    pub(crate) used: BTreeSet<StrongKey>,
    /// The keys that have been read, in order.
    pub(crate) read: Vec<StrongKey>,
    /// The undeclared keys that scripts have written, each with the index of its step.
    pub(crate) written: BTreeSet<(usize, StrongKey)>,
    /// The index of the running step.
    pub(crate) step: usize,
    pub(crate) times_us: Vec<u64>,
    pub(crate) pages: UsedPages,
}

impl Discovery {
    /// Checks and records a script's use of a key that it has not declared.
    pub(crate) fn add(&mut self, key: &StrongKey, writes: bool) -> Result<(), Error> {
        let name = key.text();
        let Some(Scope { prefixes, reports_keys, is_exact, .. }) = &self.scope else {
            return Err(Error::new(format_args!("Script attempted to access the key '{name}', which is not in KEYS")));
        };
        if prefixes.as_ref().is_some_and(|prefixes| !prefixes.iter().any(|prefix| name.starts_with(prefix))) {
            return Err(Error(format!("NOPERM the key {name:?} is outside the token's prefixes").into()));
        }
        if self.used.len() >= PROGRAM_KEYS_MAX && !self.used.contains(key) {
            return Err(Error::new(format_args!("a script or transaction may use at most {PROGRAM_KEYS_MAX} keys")));
        }
        if writes && *reports_keys {
            self.written.insert((self.step, key.clone()));
        }
        self.used.insert(key.clone());
        if *is_exact && self.read.binary_search(key).is_err() {
            return Err(Error::fixed("ERR the key has not been read"));
        }
        Ok(())
    }

    /// Returns the Unix time in microseconds for the next script that reads it.
    pub(crate) fn next_time_us(&mut self) -> u64 {
        let earlier = self.scope.as_ref().and_then(|scope| scope.times_us.get(self.times_us.len()));
        *self.times_us.push_mut(earlier.copied().unwrap_or_else(clock::unique_us))
    }

    /// Returns the keys and the scope of the next attempt, after one that has taken `time`.
    pub(crate) fn next_attempt(self, time: Duration) -> Result<(Vec<StrongKey>, Scope), Error> {
        let mut scope = Scope { times_us: self.times_us, ..self.scope.unwrap_or_default() };
        (scope.attempts, scope.spent) = (scope.attempts.saturating_add(1), scope.spent.saturating_add(time));
        if scope.attempts >= DISCOVERY_ATTEMPTS_MAX || scope.spent > DISCOVERY_TIME_MAX {
            return Err(Error::new(format_args!(
                "the script keeps using further keys that it has not declared, or further pages of large collections, after \
                 {DISCOVERY_ATTEMPTS_MAX} runs or {DISCOVERY_TIME_MAX:?} of CPU time: pass the keys in KEYS, and read many \
                 members with one command, such as HMGET"
            )));
        }
        Ok((self.used.into_iter().chain(self.pages.keys).collect(), scope))
    }
}
