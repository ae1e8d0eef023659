//! Handling of SIGHUP, SIGUSR1 and SIGUSR2, none of which stops a node, and detection of ignored signals.

use std::{fs, io};

use nix::sys::signal::{SigSet, Signal as SignalName};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::process::reload::Reloads;

/// Blocks SIGHUP, which by default kills the process, until the handlers are installed. Call it on the thread that
/// installs them.
pub fn hold() {
    // If this fails, the default action applies for a few more milliseconds.
    let _ = hangup_alone().thread_block();
}

/// Returns those of `signals` that this process does not ignore. Under `nohup`, for example, it ignores SIGHUP.
/// Without `/proc`, SIGHUP is left out, and so keeps the action that the process has inherited.
pub fn not_ignored(signals: &[SignalName]) -> SigSet {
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

/// The installed signal handlers.
#[derive(Debug)]
pub struct ReloadSignals {
    hangup: Signal,
    /// SIGUSR1 and SIGUSR2, which other servers use for log rotation and more.
    unused: [Signal; 2],
}

impl ReloadSignals {
    /// Installs the handlers. Must be called inside a tokio runtime.
    pub fn catch() -> io::Result<Self> {
        let unused = [signal(SignalKind::user_defined1())?, signal(SignalKind::user_defined2())?];
        let hangup = signal(SignalKind::hangup())?;
        hangup_alone().thread_unblock()?;
        Ok(Self { hangup, unused })
    }

    /// Handles signals until the process exits, including those that are already pending.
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
                Some(name) => tracing::info!("ignoring {name}; send SIGHUP to reload all files"),
            }
        }
    }
}
