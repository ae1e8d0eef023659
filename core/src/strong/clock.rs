//! The group's clock, which TTLs are measured by. Each command records it. Between commands every replica counts on from the
//! moment at which it applied the last one, so a new leader neither loses the time since then nor runs ahead of it.

use super::Strong;
use super::draft::decode;
use super::map::Command;
use crate::planted::PlantedBug;
use crate::raft::{Log, Payload, Term};
use crate::storage::Storage;
use crate::time::Time;

/// One replica's estimate of the group's clock.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// A reading in milliseconds, and the local time at which it was taken.
    base: (u64, Time),
    /// The reading of the last command that was applied.
    applied_ms: u64,
    /// The reading of the last command that the log had at the start, and that time. It is applied only after an election.
    logged: Option<(u64, Time)>,
    /// The last term in which this replica has set the clock.
    led: Option<Term>,
}

impl Clock {
    pub(super) const fn new(applied_ms: u64, now: Time) -> Self {
        Self { base: (applied_ms, now), applied_ms, logged: None, led: None }
    }

    fn read(&self, now: Time) -> u64 {
        let (base_ms, at) = self.base;
        base_ms.saturating_add(u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX))
    }
}

/// The clock of the last command in a log.
fn last_reading(log: &Log) -> Option<u64> {
    let commands = log.from(log.start().index.next()).filter_map(|(_, entry)| match &entry.content {
        Payload::Command(command) => Some(command),
        Payload::Empty | Payload::Seats(_) => None,
    });
    decode::<Command>(commands.last()?).ok().map(|command| command.clock_ms)
}

impl<S: Storage> Strong<S> {
    /// The group's clock in milliseconds, as far as this replica can tell.
    pub(super) fn clock_ms(&self) -> u64 {
        self.seat.as_ref().map_or(0, |seat| seat.clock.read(self.effects.now).max(seat.map.state.clock_ms))
    }

    /// Follows the commands that were applied. Returns true if this node has just begun to lead.
    pub(super) fn follow_clock(&mut self) -> bool {
        let (now, leads) = (self.effects.now, self.leads());
        let Some(seat) = &mut self.seat else { return false };
        let (term, applied_ms) = (seat.raft.current_term(), seat.map.state.clock_ms);
        let logged =
            *seat.clock.logged.get_or_insert_with(|| (last_reading(seat.raft.log()).unwrap_or(applied_ms), now));
        let has_led = seat.clock.led == Some(term);
        let begins = leads && !has_led;
        let forgets = begins && self.start.config.has_bug(PlantedBug::IdleClockStops);
        // A leader that followed its own commands would lose the time that each takes to commit.
        if forgets || applied_ms != seat.clock.applied_ms && !has_led {
            seat.clock.base = if applied_ms == logged.0 && !forgets { logged } else { (applied_ms, now) };
        }
        seat.clock.applied_ms = applied_ms;
        if begins {
            seat.clock.led = Some(term);
        }
        begins
    }
}
