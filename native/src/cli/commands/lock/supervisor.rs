//! The process between `quorate lock` and its command. It reads the lock's expiry time from a pipe, and stops the command with
//! all its descendants if that time comes near or the pipe closes. It never talks to the cluster.
//!
//! Its parent is a guard, which kills the command if the supervisor is killed. The holder cannot do that: after an `exec` it may
//! have other children, whose orphans look like the command's. So only these two new processes send signals.

use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, PipeWriter, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode, ExitStatus};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::{close, setsid};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{WaitOptions, wait};
use rustix::time::clock_gettime;
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

use super::{FAILED, LOST, NOT_EXECUTABLE, NOT_FOUND, SIGNALLED, os, report};

/// The `argv[0]` of the guard.
const GUARD: &str = "quorate-lock-guard";
/// The `argv[0]` of the supervisor.
const SUPERVISOR: &str = "quorate-lock-supervisor";
/// The `argv[0]` of the process that becomes the command.
const LAUNCHER: &str = "quorate-lock-launcher";
/// The longest time from SIGTERM to SIGKILL.
const GRACE_MAX: Duration = Duration::from_secs(10);
/// The interval of SIGKILL, which a process may escape by forking.
const KILL_INTERVAL: Duration = Duration::from_millis(10);
/// The time for which a report of Ctrl-C is awaited after the command has exited and left processes behind.
const INTERRUPT_DELAY_MAX: Duration = Duration::from_secs(1);
/// The longest sleep. Timers pause while the machine is suspended, and the lock's TTL does not.
const SLEEP_MAX: Duration = Duration::from_millis(250);

/// A message from the holder of the lock to the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Message {
    /// The lock is held until this time since boot.
    HeldUntil(Duration),
    /// The lock is lost, for this reason.
    Lost(String),
    /// A signal to forward.
    Signal(i32),
    /// The terminal has sent a signal to the command.
    Interrupted,
    /// The guard was killed, so the command must be too.
    Abort,
}

impl Message {
    pub(super) fn held_until(until: Instant) -> Self {
        // In this order, a pause between the two readings makes the time earlier.
        let now = since_boot();
        Self::HeldUntil(now + until.saturating_duration_since(Instant::now()))
    }
}

fn since_boot() -> Duration {
    clock_gettime(os::CLOCK).try_into().expect("it is not negative")
}

/// The holder's end of the pipe.
pub(super) struct Supervisor(PipeWriter);

impl Supervisor {
    /// Starts the supervisor, which runs the command after the first message. Also returns the guard's future status.
    pub(super) fn start(
        command: &[OsString],
        environment: [(&str, String); 2],
        ttl: Duration,
    ) -> io::Result<(Self, impl Future<Output = io::Result<ExitStatus>>)> {
        // An inherited SIG_IGN would discard exit codes.
        drop(signal(SignalKind::child())?);
        let (reader, writer) = io::pipe()?;
        fcntl_setfd(&reader, FdFlags::empty())?;
        let mut guard = Command::new(os::this_binary()?);
        guard.arg0(GUARD).arg(reader.as_raw_fd().to_string()).arg(ttl.as_secs().to_string());
        let mut child = guard.args(command).envs(environment).spawn()?;
        let ended = tokio::task::spawn_blocking(move || child.wait());
        Ok((Self(writer), async { ended.await? }))
    }

    /// Sends a message. Returns false if the supervisor and the guard have exited.
    pub(super) fn send(&mut self, message: &Message) -> bool {
        let line = serde_json::to_string(message).expect("plain data") + "\n";
        self.0.write_all(line.as_bytes()).is_ok()
    }

    /// Returns the exit code for the guard's status, once the supervisor has exited too.
    pub(super) async fn finish(mut self, status: ExitStatus) -> io::Result<u8> {
        while status.code().is_none() && self.send(&Message::Abort) {
            tokio::time::sleep(KILL_INTERVAL).await;
        }
        Ok(exit_code(GUARD, status))
    }
}

/// Returns the exit code of the guard or the supervisor, and reports if it was killed.
fn exit_code(name: &str, status: ExitStatus) -> u8 {
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.unwrap_or_else(|| report(FAILED, format_args!("{name} exited ({status}), so the command was killed")))
}

/// Runs the supervisor, and kills the processes that it leaves behind if it is killed.
fn guard(arguments: &[OsString]) -> io::Result<u8> {
    os::adopt_orphans()?;
    let mut supervisor = Command::new(os::this_binary()?).arg0(SUPERVISOR).args(arguments).spawn()?;
    // Signals for the caller's process group must not reach this process.
    setsid()?;
    let status = supervisor.wait()?;
    if status.code().is_none() {
        kill_all(&reap(None).1);
    }
    Ok(exit_code(SUPERVISOR, status))
}

/// Runs the guard, the supervisor or the launcher, if this process is one.
pub(crate) fn run_if_helper() -> Option<ExitCode> {
    let arguments: Vec<OsString> = env::args_os().collect();
    let result = match &arguments[..] {
        [name, arguments @ ..] if name == GUARD => guard(arguments),
        [name, pipe, ttl_s, command @ ..] if name == SUPERVISOR => {
            supervise(pipe.to_str()?.parse().ok()?, Duration::from_secs(ttl_s.to_str()?.parse().ok()?), command)
        }
        [name, program, arguments @ ..] if name == LAUNCHER => launch(program, arguments),
        _ => return None,
    };
    Some(result.unwrap_or_else(|error| report(FAILED, format_args!("the command cannot be started: {error}"))).into())
}

/// Becomes the command. Its settings cannot be made between fork and exec without unsafe code.
fn launch(program: &OsString, arguments: &[OsString]) -> io::Result<u8> {
    // For the case that guard and supervisor are killed together.
    #[cfg(target_os = "linux")]
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    SigSet::empty().thread_set_mask()?;
    let error = Command::new(program).args(arguments).exec();
    let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    Ok(report(code, format_args!("{} cannot be run: {error}", program.display())))
}

enum Event {
    Message(Message),
    HolderExited,
    CommandExited(u8),
    /// No descendant is left.
    AllExited,
}

/// The times at which the command is stopped, derived from the TTL.
#[derive(Clone, Copy)]
struct Schedule {
    /// SIGTERM is sent this long before the lock expires.
    terminate: Duration,
    /// SIGKILL is sent this long before the lock expires, at the latest.
    kill: Duration,
}

/// Runs the command to its end. The signals that the holder forwards stay blocked here, as inherited.
fn supervise(pipe: RawFd, ttl: Duration, command: &[OsString]) -> io::Result<u8> {
    let lines = BufReader::new(File::open(format!("{}/{pipe}", os::DESCRIPTORS))?).lines();
    close(pipe)?;
    let mut messages = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
    let schedule = Schedule { terminate: ttl / 4, kill: ttl / 10 };
    let until = match messages.next() {
        Some(Message::HeldUntil(until)) if since_boot() + schedule.terminate < until => until,
        _ => return Ok(report(LOST, "the lock was lost before the command could start")),
    };
    os::adopt_orphans()?;
    let pid = Command::new(os::this_binary()?).arg0(LAUNCHER).args(command).spawn()?.id();
    // The command stays in the caller's process group and keeps the terminal. Signals for that group must not reach this process.
    setsid()?;
    let (sender, events) = reap(Some(pid));
    thread::spawn(move || {
        messages.map(Event::Message).chain([Event::HolderExited]).try_for_each(|one| sender.send(one))
    });
    Ok(watch(&events, schedule, until))
}

fn watch(events: &Receiver<Event>, schedule: Schedule, mut until: Duration) -> u8 {
    let mut was_signalled = false;
    let reason = loop {
        let left = until.saturating_sub(since_boot() + schedule.terminate);
        match events.recv_timeout(left.min(SLEEP_MAX)) {
            Ok(Event::Message(Message::HeldUntil(renewed))) => until = renewed,
            Ok(Event::Message(Message::Signal(number))) => {
                was_signalled = true;
                Signal::try_from(number).into_iter().for_each(signal_all);
            }
            Ok(Event::Message(Message::Interrupted)) => was_signalled = true,
            Ok(Event::Message(Message::Lost(reason))) => break reason,
            Ok(Event::Message(Message::Abort)) => {
                kill_all(events);
                return FAILED;
            }
            Ok(Event::HolderExited) => break "`quorate lock` was killed".into(),
            Ok(Event::CommandExited(code)) => {
                // Processes left by an interrupted command are unfinished work. Otherwise they are daemons, started on
                // purpose.
                if was_signalled || code > SIGNALLED || is_interrupted_late(events) {
                    stop(events, schedule, until);
                }
                return code;
            }
            Ok(Event::AllExited) => return FAILED,
            Err(_) if left.is_zero() => break "the lock could not be renewed in time".into(),
            Err(_) => {}
        }
    };
    stop(events, schedule, until);
    // Report only after stopping the command: standard error may block.
    report(LOST, format_args!("{reason}; the command was stopped"))
}

/// Returns whether the holder reports a signal right after the command's exit. The terminal signals both at once, and the
/// command may react first. Returns at once if no descendant is left.
fn is_interrupted_late(events: &Receiver<Event>) -> bool {
    let until = Instant::now() + INTERRUPT_DELAY_MAX;
    loop {
        match events.recv_timeout(until.saturating_duration_since(Instant::now())) {
            Ok(Event::Message(Message::Interrupted | Message::Signal(_))) => return true,
            Ok(Event::AllExited) | Err(_) => return false,
            Ok(_) => {}
        }
    }
}

/// Stops all descendants, and returns when none is left.
fn stop(events: &Receiver<Event>, schedule: Schedule, until: Duration) {
    let grace = (schedule.terminate - schedule.kill).min(GRACE_MAX);
    let kill_at = until.saturating_sub(schedule.kill).min(since_boot() + grace);
    if since_boot() < kill_at {
        signal_all(Signal::SIGTERM);
        signal_all(Signal::SIGCONT);
    }
    while let Some(left) = kill_at.checked_sub(since_boot()) {
        if let Ok(Event::AllExited) = events.recv_timeout(left.min(SLEEP_MAX)) {
            return;
        }
    }
    kill_all(events);
}

fn signal_all(signal: Signal) {
    for pid in os::descendants() {
        // It may have just exited.
        let _ = kill(pid, signal);
    }
}

fn kill_all(events: &Receiver<Event>) {
    loop {
        signal_all(Signal::SIGKILL);
        if let Ok(Event::AllExited) = events.recv_timeout(KILL_INTERVAL) {
            return;
        }
    }
}

/// Reaps children and adopted orphans on a thread, until none is left. Returns the channel of its events.
fn reap(command: Option<u32>) -> (Sender<Event>, Receiver<Event>) {
    let (sender, events) = channel();
    let other = sender.clone();
    thread::spawn(move || {
        loop {
            match wait(WaitOptions::empty()) {
                Ok(Some((pid, status))) if command == Some(pid.as_raw_nonzero().get().cast_unsigned()) => {
                    let signalled = status.terminating_signal().map(|signal| i32::from(SIGNALLED) + signal);
                    let code = status.exit_status().or(signalled).and_then(|code| u8::try_from(code).ok());
                    sender.send(Event::CommandExited(code.unwrap_or(FAILED)))?;
                }
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(_) => {
                    os::wait_for_orphans();
                    return sender.send(Event::AllExited);
                }
            }
        }
    });
    (other, events)
}
