//! The time and memory that a running script may still use. Once it has exceeded a limit, every check fails.

use std::cell::Cell;
use std::fmt;
use std::time::{Duration, Instant};

use mlua::Lua;

use crate::clock::cpu_time;
use crate::limits::{BATCH_SCRIPT_TIME_MAX, SCRIPT_MEMORY_MAX, SCRIPT_TIME_MAX};

/// A limit that aborts a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    Time,
    BatchTime,
    Memory,
    /// The script needs something that only Redis has.
    Unsupported(&'static str),
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time => write!(f, "the script exceeded {} ms of CPU time", SCRIPT_TIME_MAX.as_millis()),
            Self::BatchTime => write!(
                f,
                "the script exceeded the {} ms of CPU time that a transaction has for all its scripts",
                BATCH_SCRIPT_TIME_MAX.as_millis()
            ),
            Self::Unsupported(reason) => f.write_str(reason),
            Self::Memory => write!(f, "the script exceeded {} MiB of memory", SCRIPT_MEMORY_MAX >> 20),
        }
    }
}

#[derive(Clone, Copy)]
struct Deadline {
    /// The thread's CPU time at which `limit` is exceeded.
    cpu_time: Duration,
    limit: Limit,
    /// The earliest moment at which that can happen. Reading the CPU time is a system call, and reading this clock is not.
    earliest: Instant,
}

#[derive(Default)]
pub(super) struct Budget {
    deadline: Cell<Option<Deadline>>,
    /// The most memory that Lua and Rust may hold together. The database has its own, smaller limit for writes.
    memory_max: Cell<usize>,
    exceeded: Cell<Option<Limit>>,
}

impl Budget {
    /// Starts the budget of a script. `batch_started` is the CPU time at which the first script of its batch started.
    pub(super) fn start(&self, lua: &Lua, batch_started: &mut Option<Duration>) {
        let now = cpu_time();
        let (own, shared) = (now + SCRIPT_TIME_MAX, *batch_started.get_or_insert(now) + BATCH_SCRIPT_TIME_MAX);
        let (cpu_time, limit) = if own <= shared { (own, Limit::Time) } else { (shared, Limit::BatchTime) };
        self.deadline.set(Some(Deadline { cpu_time, limit, earliest: Instant::now() + cpu_time.saturating_sub(now) }));
        self.memory_max.set(lua.used_memory() + SCRIPT_MEMORY_MAX);
    }

    /// Ends the budget, and returns the limit that the script has exceeded.
    pub(super) fn finish(&self, lua: &Lua) -> Option<Limit> {
        // Fails only for a state with a foreign allocator.
        let _ = lua.set_memory_limit(0);
        self.deadline.set(None);
        self.exceeded.take()
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.exceeded.get().is_some()
    }

    /// Aborts the script, and returns the error that unwinds it.
    pub(super) fn exceed(&self, limit: Limit) -> mlua::Error {
        self.exceeded.set(self.exceeded.get().or(Some(limit)));
        mlua::Error::runtime("the script is aborted")
    }

    pub(super) fn check_time(&self) -> mlua::Result<()> {
        if let Some(limit) = self.exceeded.get() {
            return Err(self.exceed(limit));
        }
        let Some(deadline) = self.deadline.get().filter(|deadline| deadline.earliest <= Instant::now()) else {
            return Ok(());
        };
        let left = deadline.cpu_time.checked_sub(cpu_time()).ok_or_else(|| self.exceed(deadline.limit))?;
        self.deadline.set(Some(Deadline { earliest: Instant::now() + left, ..deadline }));
        Ok(())
    }

    /// Returns the memory that is left for a buffer outside Lua.
    pub(super) fn memory_left(&self, lua: &Lua) -> usize {
        self.memory_max.get().saturating_sub(lua.used_memory())
    }

    /// Checks the time, and that a buffer of this size fits into the memory that is left.
    pub(super) fn check(&self, lua: &Lua, buffer_bytes: usize) -> mlua::Result<()> {
        if buffer_bytes >= self.memory_left(lua) { Err(self.exceed(Limit::Memory)) } else { self.check_time() }
    }

    /// Applies the memory limit to Lua's allocator.
    pub(super) fn limit_memory(&self, lua: &Lua) -> mlua::Result<()> {
        self.check(lua, 0)?;
        lua.set_memory_limit(self.memory_max.get()).map(drop)
    }
}
