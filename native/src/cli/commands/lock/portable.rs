//! Supervision on macOS, which has no subreapers. Descendants are found by polling the process table, and remembered when
//! their parent exits. One that is orphaned before the next poll escapes.

use std::collections::HashMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;
use std::{env, io, iter, thread};

use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Pid, getpgrp, tcgetpgrp};
use rustix::time::ClockId;
use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

use super::{Received, tree};

/// On macOS, this clock continues while the machine is suspended.
pub(super) const CLOCK: ClockId = ClockId::Monotonic;
/// The directory that names this process's file descriptors.
pub(super) const DESCRIPTORS: &str = "/dev/fd";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn this_binary() -> io::Result<PathBuf> {
    env::current_exe()
}

/// Yields the blocked `signals` as they arrive. The sender is unknown, so in the foreground it is taken to be the terminal.
pub(super) fn receive(signals: SigSet) -> io::Result<impl Iterator<Item = Received>> {
    let is_foreground = || File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()));
    Ok(iter::from_fn(move || signals.wait().ok()).map(move |signal| Received {
        signal,
        is_from_keyboard: matches!(signal, Signal::SIGINT | Signal::SIGQUIT) && is_foreground(),
    }))
}

/// Keeps orphans among the [`descendants`].
pub(super) fn adopt_orphans() -> io::Result<()> {
    let poll = || {
        loop {
            descendants();
            thread::sleep(POLL_INTERVAL);
        }
    };
    thread::Builder::new().spawn(poll).map(drop)
}

pub(super) fn wait_for_orphans() {
    while !descendants().is_empty() {
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the descendants of this process, parents first.
pub(super) fn descendants() -> Vec<Pid> {
    static TRACKER: LazyLock<Mutex<Tracker>> = LazyLock::new(Mutex::default);
    TRACKER.lock().unwrap_or_else(PoisonError::into_inner).poll(Pid::this())
}

/// The known descendants of a process, each with its start time, because process ids are reused.
#[derive(Default)]
struct Tracker(HashMap<Pid, u64>);

impl Tracker {
    fn poll(&mut self, root: Pid) -> Vec<Pid> {
        let Ok(mut system) = System::new() else { return self.0.keys().copied().collect() };
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, ProcessRefreshKind::nothing().without_tasks());
        let id = |pid: sysinfo::Pid| Pid::from_raw(pid.as_u32().cast_signed());
        let live = system.processes().values().filter(|process| process.status() != ProcessStatus::Zombie);
        let live: HashMap<Pid, &Process> = live.map(|process| (id(process.pid()), process)).collect();
        self.0.retain(|pid, started| live.get(pid).is_some_and(|process| process.start_time() == *started));
        let parents = live.iter().filter_map(|(pid, process)| {
            let parent = id(process.parent()?);
            let is_orphan = self.0.contains_key(pid) && !self.0.contains_key(&parent);
            Some((*pid, if is_orphan { root } else { parent }))
        });
        let found = tree::descendants(root, parents);
        self.0 = found.iter().map(|pid| (*pid, live[pid].start_time())).collect();
        found
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_descendant_is_tracked_until_it_exits_even_as_an_orphan() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "sh -c 'cat; :'; :"]).stdin(Stdio::piped());
        let mut shell = quorate_local::Process::spawn(&mut shell).expect("a shell");
        let (root, input, mut tracker) =
            (Pid::from_raw(shell.id().cast_signed()), shell.stdin.take(), Tracker::default());
        let mut wait_for = |count| {
            let found = || Some(tracker.poll(root)).filter(|found| found.len() == count);
            quorate_local::poll(Duration::from_secs(60), POLL_INTERVAL, found).expect("that many descendants")
        };
        let found = wait_for(2);
        nix::sys::signal::kill(found[0], Signal::SIGKILL).expect("it runs");
        shell.wait().expect("it exits after its child");
        assert_eq!(wait_for(1), found[1..]);
        drop(input);
        wait_for(0);
    }
}
