//! Supervision with Linux's own facilities: subreapers, `signalfd` and `/proc`.

use std::path::PathBuf;
use std::{fs, io};

use nix::libc::SI_KERNEL;
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;
use rustix::time::ClockId;

use super::{Received, tree};

/// A clock that continues while the machine is suspended.
pub(super) const CLOCK: ClockId = ClockId::Boottime;
/// The directory that names this process's file descriptors.
pub(super) const DESCRIPTORS: &str = "/proc/self/fd";

/// Returns this binary, even if its file was replaced by an upgrade.
pub(super) fn this_binary() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

/// Yields the blocked `signals` as they arrive.
pub(super) fn receive(signals: SigSet) -> io::Result<impl Iterator<Item = Received>> {
    Ok(SignalFd::with_flags(&signals, SfdFlags::SFD_CLOEXEC)?.filter_map(|info| {
        let signal = Signal::try_from(info.ssi_signo.cast_signed()).ok()?;
        Some(Received { signal, is_from_keyboard: info.ssi_code == SI_KERNEL && signal != Signal::SIGHUP })
    }))
}

/// Keeps orphans among the [`descendants`].
pub(super) fn adopt_orphans() -> io::Result<()> {
    Ok(prctl::set_child_subreaper(true)?)
}

/// Returns at once: adopted orphans are children, which the caller has reaped.
pub(super) const fn wait_for_orphans() {}

/// Returns the descendants of this process, parents first.
pub(super) fn descendants() -> Vec<Pid> {
    let parents = fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
        Some((pid, parent_in(&fs::read(entry.path().join("stat")).ok()?)?))
    });
    tree::descendants(Pid::this(), parents)
}

/// Parses `PID (NAME) STATE PARENT ...`. The name may contain any bytes.
fn parent_in(stat: &[u8]) -> Option<Pid> {
    let fields = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    fields.split_whitespace().nth(1)?.parse().ok().map(Pid::from_raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_is_parsed_for_any_process_name() {
        for stat in [&b"9 (sh) S 7 9 9"[..], b"9 (a) S 1 (b) R 7 9 9", b"9 (\xff\n) Z 7 9 9"] {
            assert_eq!(parent_in(stat), Some(Pid::from_raw(7)), "{stat:?}");
        }
    }
}
