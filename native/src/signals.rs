//! The signals that ask a node for something else than its end. None of them ever ends it. Also which signals a
//! process ignores.

use std::{fs, io};

use nix::sys::signal::{SigSet, Signal as SignalName};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::reload::Reloads;

/// Keeps SIGHUP waiting until the signals are caught: by default it ends the process. To be called on the thread that catches them.
pub fn hold() {
    // A system that refuses has the default for some milliseconds more.
    let _ = hangup_alone().thread_block();
}

/// Those of the signals that this process does not ignore, as it does SIGHUP under `nohup`.
pub(crate) fn not_ignored(signals: &[SignalName]) -> SigSet {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    let is_heeded = |signal: &SignalName| match mask {
        Some(ignored) => ignored & (1 << (*signal as u32 - 1)) == 0,
        None => *signal != SignalName::SIGHUP,
    };
    signals.iter().copied().filter(is_heeded).collect()
}

fn hangup_alone() -> SigSet {
    SigSet::from_iter([SignalName::SIGHUP])
}

/// Signals that are caught from now on.
#[derive(Debug)]
pub struct ReloadSignals {
    hangup: Signal,
    /// Other servers begin new logs, or more, at these.
    unused: [Signal; 2],
}

impl ReloadSignals {
    /// Catches them. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// The error of the system.
    pub fn catch() -> io::Result<Self> {
        let unused = [signal(SignalKind::user_defined1())?, signal(SignalKind::user_defined2())?];
        let hangup = signal(SignalKind::hangup())?;
        hangup_alone().thread_unblock()?;
        Ok(Self { hangup, unused })
    }

    /// Obeys them until the end of the process, also those that came before.
    pub async fn obey(self, reloads: Reloads) {
        let (mut hangup, [mut first, mut second]) = (self.hangup, self.unused);
        loop {
            let other = tokio::select! {
                _ = hangup.recv() => None,
                _ = first.recv() => Some("SIGUSR1"),
                _ = second.recv() => Some("SIGUSR2"),
            };
            match other {
                None => reloads.reload().await,
                Some(name) => tracing::info!("{name} changes nothing; SIGHUP has all files read again"),
            }
        }
    }
}
