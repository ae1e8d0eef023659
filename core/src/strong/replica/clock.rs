//! The group's clock, against which TTLs are measured. Each command records it. Between commands, every replica
//! extrapolates from the moment it applied the last one, so a new leader neither loses that time nor runs ahead.

use crate::planted::planted;
use crate::raft::{Log, LogId, Raft, Term};
use crate::strong::state_machine::StateMachine;
use crate::time::Time;

/// One replica's estimate of the group's clock.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// A reading in milliseconds, and the local time at which it was taken.
    base: (u64, Time),
    /// The last applied command. Its reading would not identify it: a new leader may repeat that much later.
    applied: LogId,
    /// The last command in the log at startup, and the startup time. That command is applied only after an election.
    logged: Option<(Option<LogId>, Time)>,
    /// The last term in which this replica has set the clock.
    led: Option<Term>,
}

impl Clock {
    pub(super) const fn new(map: &StateMachine, now: Time) -> Self {
        Self { base: (map.state.clock_ms, now), applied: map.last_command, logged: None, led: None }
    }

    pub(super) fn read(&self, now: Time) -> u64 {
        let (base_ms, at) = self.base;
        base_ms.saturating_add(u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX))
    }

    /// Updates the clock from the applied commands. Returns true if this member has just begun to lead.
    pub(super) fn follow(&mut self, now: Time, raft: &Raft, map: &StateMachine, leads: bool) -> bool {
        let (term, applied_ms) = (raft.current_term(), map.state.clock_ms);
        let (logged, started) = *self.logged.get_or_insert_with(|| (last_command(raft.log()), now));
        let has_led = self.led == Some(term);
        let begins = leads && !has_led;
        // A leader that synced to its own commands would lose the time that each takes to commit.
        if map.last_command != self.applied && !has_led {
            self.base = (applied_ms, if logged == Some(map.last_command) { started } else { now });
        }
        self.applied = map.last_command;
        if begins {
            self.led = Some(term);
            planted!(map.bugs, IdleClockStops, self.base = (applied_ms, now));
        }
        begins
    }
}

fn last_command(log: &Log) -> Option<LogId> {
    let (index, entry) = log.from(log.start().index.next()).filter(|(_, entry)| entry.command().is_some()).last()?;
    Some(LogId { term: entry.term, index })
}
