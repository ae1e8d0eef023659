//! The group's clock, against which TTLs are measured. Each command records it. Between commands, every replica
//! extrapolates from the moment it applied the last one, so a new leader neither loses that time nor runs ahead.

use crate::planted::planted;
use crate::raft::{Log, LogId, Raft, Term};
use crate::strong::state_machine::StateMachine;
use crate::time::Time;

/// Returns the end of the millisecond that a reading names. TTLs count from there, because a key expires at the start of
/// a millisecond, and would otherwise do so early.
pub(in crate::strong) const fn rounded_up(clock_ms: u64) -> u64 {
    clock_ms.saturating_add(1)
}

/// A value of the group's clock, and the local time at which it had at least that value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) clock_ms: u64,
    pub(super) at: Time,
}

impl Reading {
    pub(super) fn read(self, now: Time) -> u64 {
        self.clock_ms.saturating_add(u64::try_from(now.since(self.at).as_millis()).unwrap_or(u64::MAX))
    }
}

/// One replica's estimate of the group's clock.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    base: Reading,
    /// The last applied command. Its reading would not identify it: a new leader may repeat that much later.
    applied: LogId,
    /// The last command in the log at startup, and the startup time. That command is applied only after an election.
    logged: Option<(Option<LogId>, Time)>,
    /// The last term in which this replica has set the clock.
    led: Option<Term>,
}

impl Clock {
    pub(super) const fn new(map: &StateMachine, now: Time) -> Self {
        let base = Reading { clock_ms: map.state.clock_ms, at: now };
        Self { base, applied: map.last_command, logged: None, led: None }
    }

    pub(super) fn read(&self, now: Time) -> u64 {
        self.base.read(now)
    }

    /// Sets the clock forward to a reading, unless it is past that.
    pub(super) fn raise(&mut self, to: Reading) {
        if to.clock_ms > self.read(to.at) {
            self.base = to;
        }
    }

    /// Updates the clock from the applied commands. Returns true if this member has just begun to lead.
    pub(super) fn follow(&mut self, now: Time, raft: &Raft, map: &StateMachine, leads: bool) -> bool {
        let (term, applied_ms) = (raft.current_term(), map.state.clock_ms);
        let (logged, started) = *self.logged.get_or_insert_with(|| (last_command(raft.log()), now));
        let has_led = self.led == Some(term);
        let begins = leads && !has_led;
        // A leader that synced to its own commands would lose the time that each takes to commit.
        if map.last_command != self.applied && !has_led {
            let at = if logged == Some(map.last_command) { started } else { now };
            self.base = Reading { clock_ms: applied_ms, at };
        }
        self.applied = map.last_command;
        if begins {
            self.led = Some(term);
            planted!(map.bugs, IdleClockStops, self.base = Reading { clock_ms: applied_ms, at: now });
        }
        begins
    }
}

pub(super) fn last_command(log: &Log) -> Option<LogId> {
    let (index, entry) = log.from(log.start().index.next()).filter(|(_, entry)| entry.command().is_some()).last()?;
    Some(LogId { term: entry.term, index })
}
