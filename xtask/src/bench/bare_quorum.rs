//! Starts and stops the processes of the bare quorum, the benchmark baseline in `native/examples/bare_quorum.rs`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quorate_local::{Ports, Process, http, poll};

use crate::support::directory;

const READY_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The running processes, which are killed on drop.
pub(crate) struct Bare {
    processes: Vec<Process>,
    addresses: Vec<SocketAddr>,
}

impl Bare {
    /// Starts `size` processes. If `data` is given, they write their journals there.
    pub(crate) fn start(binary: &Path, size: u16, data: Option<&Path>) -> Result<Self> {
        let first = Ports::XTASK.take(2 * size)?;
        let at = |offset: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, first + offset));
        let mut bare = Self { processes: Vec::new(), addresses: (0..size).map(at).collect() };
        for number in 0..size {
            let peers: Vec<_> =
                (0..size).filter(|other| *other != number).map(|other| at(size + other).to_string()).collect();
            let mut command = Command::new(binary);
            command.args(["--http", &at(number).to_string(), "--listen", &at(size + number).to_string()]);
            command.args(["--peers", &peers.join(",")]).stdin(Stdio::null());
            if let Some(data) = data {
                directory::create(data)?;
                command.arg("--journal").arg(data.join(format!("journal-{number}")));
            }
            let process = Process::spawn(&mut command).with_context(|| format!("cannot start {}", binary.display()))?;
            bare.processes.push(process);
        }
        bare.wait_until_ready()?;
        Ok(bare)
    }

    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    pub(crate) fn process_ids(&self) -> Vec<u32> {
        self.processes.iter().map(|process| process.id()).collect()
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        for (process, address) in self.processes.iter_mut().zip(&self.addresses) {
            let ready = || http::get_json(*address, "/ready", REQUEST_TIMEOUT);
            if poll(READY_TIMEOUT, POLL_INTERVAL, || ready().ok()).is_none() {
                if let Some(status) = process.try_wait()? {
                    bail!("a bare quorum process exited ({status})");
                }
                ready().with_context(|| format!("the bare quorum is not ready at {address}"))?;
            }
        }
        Ok(())
    }
}
