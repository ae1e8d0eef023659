//! `quorate lock`: runs a command while a lock is held. This process holds the lock. A second one, the [`supervisor`], runs the
//! command and stops it before the lock can expire, also if this process is killed or paused.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code, reason = "Linux compiles it only to test it"))]
mod portable;
mod supervisor;
mod tree;

use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use nix::sys::signal::Signal;
use quorate_client::strong::{Lock, Waiter};
use quorate_client::{ErrorKind, Value};
use quorate_core::limits;
use quorate_server::config::DurationSetting;
use quorate_server::process::signals;
use serde::Deserialize;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

#[cfg(target_os = "linux")]
use self::linux as os;
#[cfg(not(target_os = "linux"))]
use self::portable as os;
pub(crate) use self::supervisor::run_if_helper;
use self::supervisor::{Message, Supervisor};
use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;

/// Exit code: the lock was lost.
const LOST: u8 = 123;
/// Exit code: the lock was not acquired in time.
const BUSY: u8 = 124;
/// Exit code: `quorate lock` itself failed.
const FAILED: u8 = 125;
/// Exit code: the command cannot be executed.
const NOT_EXECUTABLE: u8 = 126;
/// Exit code: the command does not exist.
const NOT_FOUND: u8 = 127;
/// Added to the number of a signal, as shells do.
const SIGNALLED: u8 = 128;
/// The time for a release after the lock has expired: the cluster is probably unavailable.
const RELEASE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The arguments of `quorate lock`.
#[derive(Args, Debug)]
pub(crate) struct LockArguments {
    /// The name of the lock, a strong key
    name: String,
    /// The lock expires this long after its last renewal, in whole seconds
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_ttl)]
    ttl: Duration,
    /// Give up if the lock is still held after this time [default: wait forever]
    #[arg(long, value_name = "DURATION")]
    wait: Option<DurationSetting>,
    /// Give up at once if the lock is held, or others wait for it
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
    /// Connection options.
    #[command(flatten)]
    client: ClientArguments,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

fn parse_ttl(text: &str) -> Result<Duration, String> {
    let DurationSetting(ttl) = text.parse::<DurationSetting>().map_err(|error| error.to_string())?;
    let is_valid = ttl.subsec_nanos() == 0 && (1..=limits::TTL_S_MAX).contains(&ttl.as_secs());
    is_valid.then_some(ttl).ok_or_else(|| format!("it must be whole seconds, 1s to {}s", limits::TTL_S_MAX))
}

/// The value of a lock that this command or the Rust client has taken.
#[derive(Deserialize)]
struct Holder {
    host: String,
    process: u32,
}

/// A signal that this process has received.
struct Received {
    signal: Signal,
    /// True for Ctrl-C and Ctrl-\, which the terminal also sends to the command.
    is_from_keyboard: bool,
}

/// Runs the command under the lock. Call it before other threads start: they inherit the signal mask.
pub(crate) fn run(arguments: &LockArguments) -> ExitCode {
    let held = receive_signals().and_then(|signals| {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(hold(arguments, signals))
    });
    ExitCode::from(
        held.unwrap_or_else(|error| report(FAILED, format_args!("the command cannot be supervised: {error}"))),
    )
}

fn receive_signals() -> io::Result<UnboundedReceiver<Received>> {
    let forwarded = signals::not_ignored(&[Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT]);
    forwarded.thread_block()?;
    let (received, (sender, receiver)) = (os::receive(forwarded)?, unbounded_channel());
    thread::spawn(move || received.map(|received| sender.send(received)).all(|sent| sent.is_ok()));
    Ok(receiver)
}

async fn hold(arguments: &LockArguments, mut signals: UnboundedReceiver<Received>) -> io::Result<u8> {
    let name = &arguments.name;
    let mut waiter = None;
    let waited = tokio::select! {
        acquired = acquire(arguments, &mut waiter) => Ok(acquired),
        Some(Received { signal, .. }) = signals.recv() => Err(signal),
    };
    if let Some(waiter) = waiter {
        waiter.leave().await;
    }
    let acquired = match waited {
        Ok(acquired) => acquired,
        Err(signal) => return Ok(SIGNALLED + signal as u8),
    };
    let lock = match acquired {
        Ok(Some(lock)) => lock,
        Ok(None) => return Ok(report(BUSY, format_args!("the lock {name:?} is held; the command was not run"))),
        Err(error) => return Ok(report(FAILED, format_args!("{error}; the command was not run"))),
    };
    let code = supervise(arguments, &lock, signals).await;
    let left = lock.lease().borrow().map(|until| until.saturating_duration_since(Instant::now()));
    let reason = match timeout(left.unwrap_or_default().max(RELEASE_TIMEOUT_MIN), lock.release()).await {
        _ if matches!(code, Ok(LOST)) => return code,
        Ok(Ok(true)) => return code,
        Ok(Ok(false)) => return Ok(report(LOST, format_args!("the lock {name:?} was lost before its release"))),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the cluster does not respond".into(),
    };
    Ok(report(code?, format_args!("warning: the lock {name:?} may stay until its TTL expires: {reason}")))
}

/// Waits for the lock. The `waiter` outlives this future, so that it can leave the queue after a signal.
async fn acquire(arguments: &LockArguments, waiter: &mut Option<Waiter>) -> Result<Option<Lock>, ClientError> {
    let wait = if arguments.no_wait { Some(Duration::ZERO) } else { arguments.wait.map(|DurationSetting(wait)| wait) };
    let deadline = wait.and_then(|wait| Instant::now().checked_add(wait));
    let strong = arguments.client.connect().await?.strong();
    let announce = |value: Option<&Value>| {
        let holder = value.and_then(|value| serde_json::from_slice(&value.bytes).ok());
        let holder = holder.map(|Holder { host, process }| format!(", which process {process} on {host:?} holds"));
        console::note(format_args!("quorate: waiting for the lock {:?}{}", arguments.name, holder.unwrap_or_default()));
    };
    Ok(waiter.insert(Waiter::new(strong, &arguments.name, arguments.ttl)).acquire(deadline, announce).await?)
}

/// Returns the message that explains why a lock is lost.
fn lost(lock: &Lock) -> Message {
    Message::Lost(match lock.rejection() {
        Some(error) if error.kind() == ErrorKind::Unauthenticated => {
            format!(
                "the lock's renewal was rejected: {error}. For a token that expires, use --token-file and keep it current"
            )
        }
        Some(error) => format!("the lock's renewal was rejected: {error}"),
        None => "the lock was deleted or overwritten, or has expired".into(),
    })
}

/// Sends lease updates and signals to the supervisor until the command exits. Returns the exit code.
async fn supervise(arguments: &LockArguments, lock: &Lock, mut signals: UnboundedReceiver<Received>) -> io::Result<u8> {
    let environment =
        [("QUORATE_LOCK_NAME", arguments.name.clone()), ("QUORATE_FENCING_TOKEN", lock.fencing_token().to_string())];
    let (mut supervisor, ended) = Supervisor::start(&arguments.command, environment, arguments.ttl)?;
    let (mut lease, mut is_lost) = (lock.lease(), false);
    lease.mark_changed();
    let (mut ended, mut revoked) = (std::pin::pin!(ended), std::pin::pin!(lock.revoked()));
    loop {
        let message = tokio::select! {
            status = &mut ended => return supervisor.finish(status?).await,
            _ = lease.changed(), if !is_lost => lease.borrow_and_update().map_or_else(|| lost(lock), Message::held_until),
            () = &mut revoked, if !is_lost => lost(lock),
            Some(Received { signal, is_from_keyboard }) = signals.recv() => {
                if is_from_keyboard { Message::Interrupted } else { Message::Signal(signal as i32) }
            }
        };
        is_lost |= matches!(message, Message::Lost(_));
        supervisor.send(&message);
    }
}

/// Prints a message, and returns the exit code.
fn report(code: u8, message: impl Display) -> u8 {
    // The exit code remains if standard error is closed.
    let _ = writeln!(io::stderr(), "quorate: {message}");
    code
}
