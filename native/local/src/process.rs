//! Starts and stops node processes.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::ops::{Deref, DerefMut};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::poll::poll;

/// The timeout for a node to exit after SIGTERM. A graceful shutdown takes at most 10 s.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const LOG_LINES_SHOWN: usize = 10;

/// Returns the command that runs a node. The caller may append further flags.
pub fn serve(binary: impl AsRef<OsStr>, id: &str, port: u16, directory: &Path, seeds: &[impl ToString]) -> Command {
    let mut command = Command::new(binary);
    command.args(["serve", "--node-id", id, "--port", &port.to_string(), "--data-dir"]).arg(directory);
    if !seeds.is_empty() {
        command.arg("--seed-nodes").arg(seeds.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
    }
    command
}

/// Returns the flags that open a node's Redis ports, for strong and for eventual keys.
#[must_use]
pub fn redis_flags([strong, eventual]: [u16; 2]) -> [String; 4] {
    ["--redis-port".into(), strong.to_string(), "--redis-eventual-port".into(), eventual.to_string()]
}

/// On Linux, kills the process of a command when the calling thread ends, also by SIGKILL.
pub(crate) fn die_with_parent(_command: &mut Command) {
    // SAFETY: the closure makes one system call, and allocates nothing.
    #[cfg(target_os = "linux")]
    unsafe {
        _command.pre_exec(|| Ok(rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?));
    }
}

/// Returns the path of libfaketime, if it is installed. In `LD_PRELOAD`, it gives a process a wrong clock.
pub fn libfaketime() -> Option<PathBuf> {
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let directories = [multiarch.as_str(), "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    let paths = directories.map(|directory| Path::new(directory).join("faketime/libfaketimeMT.so.1"));
    paths.into_iter().find(|path| path.exists())
}

/// A child process that is killed on drop.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Runs the command as it is.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        command.spawn().map(Self)
    }

    /// Runs the command with its output appended to `log`. It gets its own process group, so that Ctrl-C reaches only
    /// the caller, and the process is stopped exactly once.
    pub fn spawn_logged(command: &mut Command, log: &Path) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(log)?;
        Self::spawn(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0))
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&mut self, signal: Signal) -> io::Result<()> {
        if self.0.try_wait()?.is_none() {
            kill_process(Pid::from_child(&self.0), signal)?;
        }
        Ok(())
    }

    /// Stops the process, and waits until all its threads have stopped. On a busy machine they run on for a while.
    pub fn pause(&self) -> io::Result<()> {
        let pid = Pid::from_child(&self.0);
        kill_process(pid, Signal::STOP)?;
        // The state is not consumed, so a repeated pause returns too.
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        retry_on_intr(|| waitid(WaitId::Pid(pid), options))?;
        Ok(())
    }

    /// Continues a stopped process.
    pub fn resume(&mut self) -> io::Result<()> {
        self.signal(Signal::CONT)
    }

    /// Waits for the process to exit. Returns `None` if it still runs after `timeout`.
    pub fn wait_within(&mut self, timeout: Duration) -> io::Result<Option<ExitStatus>> {
        poll(timeout, POLL_INTERVAL, || self.0.try_wait().transpose()).transpose()
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors only mean that the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Shuts nodes down gracefully, all at once. Returns the exit status of each, or `None` if it had to be killed after
/// [`STOP_TIMEOUT`].
pub fn terminate(mut processes: Vec<Process>) -> io::Result<Vec<Option<ExitStatus>>> {
    processes.iter_mut().try_for_each(|process| process.signal(Signal::TERM))?;
    let start = Instant::now();
    processes.iter_mut().map(|process| process.wait_within(STOP_TIMEOUT.saturating_sub(start.elapsed()))).collect()
}

/// Returns the last lines of a log, for an error message.
pub fn log_tail(log: &Path) -> String {
    let log = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
}
