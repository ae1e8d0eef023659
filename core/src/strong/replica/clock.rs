//! The group's clock, against which TTLs are measured. Each command records it. Between commands, every replica
//! extrapolates from the moment it applied the last one, so a new leader neither loses that time nor runs ahead.

use crate::planted::planted;
use crate::raft::{Log, Raft, Term};
use crate::strong::state_machine::{Command, StateMachine, decode};
use crate::time::Time;

/// One replica's estimate of the group's clock.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// A reading in milliseconds, and the local time at which it was taken.
    base: (u64, Time),
    /// The reading of the last applied command.
    applied_ms: u64,
    /// The reading of the last command in the log at startup, and the startup time. That command is applied only after
    /// an election.
    logged: Option<(u64, Time)>,
    /// The last term in which this replica has set the clock.
    led: Option<Term>,
}

impl Clock {
    pub(super) const fn new(applied_ms: u64, now: Time) -> Self {
        Self { base: (applied_ms, now), applied_ms, logged: None, led: None }
    }

    pub(super) fn read(&self, now: Time) -> u64 {
        let (base_ms, at) = self.base;
        base_ms.saturating_add(u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX))
    }

    /// Updates the clock from the applied commands. Returns true if this member has just begun to lead.
    pub(super) fn follow(&mut self, now: Time, raft: &Raft, map: &StateMachine, leads: bool) -> bool {
        let (term, applied_ms) = (raft.current_term(), map.state.clock_ms);
        let logged = *self.logged.get_or_insert_with(|| (last_reading(raft.log()).unwrap_or(applied_ms), now));
        let has_led = self.led == Some(term);
        let begins = leads && !has_led;
        // A leader that synced to its own commands would lose the time that each takes to commit.
        if applied_ms != self.applied_ms && !has_led {
            self.base = if applied_ms == logged.0 { logged } else { (applied_ms, now) };
        }
        self.applied_ms = applied_ms;
        if begins {
            self.led = Some(term);
            planted!(map.bugs, IdleClockStops, self.base = (applied_ms, now));
        }
        begins
    }
}

/// Returns the clock reading of the last command in a log.
fn last_reading(log: &Log) -> Option<u64> {
    let commands = log.from(log.start().index.next()).filter_map(|(_, entry)| entry.command());
    decode::<Command>(commands.last()?).ok().map(|command| command.clock_ms)
}
