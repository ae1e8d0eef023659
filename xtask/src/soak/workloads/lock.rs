//! Clients that contend for a lock, which must never have two holders, and must not stay taken.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::{STALL_MAX, Workload};
use crate::soak::connection::Connection;

const KEY: &str = "lock";
const TTL: Duration = Duration::from_secs(3);
/// One acquisition in this many is never released, so that the lock expires.
const ABANDON_EVERY: u64 = 40;

/// What the contenders know together.
#[derive(Default)]
pub(super) struct Lock {
    /// The holder, and the earliest time at which its TTL can pass.
    held: Option<(String, Instant)>,
    last_acquired: Option<Instant>,
}

impl Lock {
    fn acquired(&mut self, holder: &str, until: Instant, now: Instant) -> Result<()> {
        // After a late response, the lock may already have passed to another holder.
        if now < until {
            if let Some((other, other_until)) = self.held.replace((holder.to_owned(), until)) {
                ensure!(other_until <= now, "{holder} acquired the lock while {other} held it");
            }
            self.last_acquired = Some(now);
        }
        Ok(())
    }
}

pub(super) struct Contender {
    name: &'static str,
    lock: Arc<Mutex<Lock>>,
    acquisitions: u64,
    attempts: u64,
    /// The value to release at the next step. Each attempt has its own, so a delayed release cannot affect a later one.
    holding: Option<String>,
}

impl Contender {
    pub(super) fn new(name: &'static str, lock: Arc<Mutex<Lock>>) -> Self {
        Self { name, lock, acquisitions: 0, attempts: 0, holding: None }
    }
}

impl Workload for Contender {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        let lock = || self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(holder) = self.holding.take() {
            lock().held.take_if(|(held_by, _)| *held_by == holder);
            connection.release(KEY, &holder);
            return Ok(());
        }
        self.attempts += 1;
        let (holder, sent) = (format!("{}-{}", self.name, self.attempts), Instant::now());
        if connection.acquire(KEY, &holder, TTL) == Some(true) {
            lock().acquired(&holder, sent + TTL, Instant::now())?;
            self.acquisitions += 1;
            self.holding = (!self.acquisitions.is_multiple_of(ABANDON_EVERY)).then_some(holder);
        }
        let idle = lock().last_acquired.get_or_insert(sent).elapsed();
        ensure!(idle < STALL_MAX, "no client has acquired the lock for {idle:.0?}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_holders_are_a_violation_only_within_both_ttls() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (until, now, is_valid) in [(5, 2, false), (6, 3, true), (1, 2, true)] {
            let mut lock = Lock::default();
            lock.acquired("a", at(3), at(0)).expect("the lock is free");
            assert_eq!(lock.acquired("b", at(until), at(now)).is_ok(), is_valid, "until {until}, at {now}");
        }
    }
}
