//! Runs a program in the background, and stops it together with its children.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::support::command::line;

/// A background program and its children, as a process group. The group is terminated on drop.
pub(crate) struct Group(Child);

impl Group {
    pub(crate) fn start(command: &mut Command) -> Result<Self> {
        let started = command.stdin(Stdio::null()).process_group(0).spawn();
        started.map(Self).with_context(|| format!("cannot start `{}`", line(command)))
    }

    /// Returns the program's exit status, or `None` while it is running.
    pub(crate) fn ended(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.0.try_wait()?)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            if let Ok(group) = i32::try_from(self.0.id()) {
                // An error means that it has just exited.
                let _ = killpg(Pid::from_raw(group), Signal::SIGTERM);
            }
            let _ = self.0.wait();
        }
    }
}
