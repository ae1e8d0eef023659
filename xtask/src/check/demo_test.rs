//! Tests the demo by running it as a user would, twice on the same data.
//!
//! It uses free ports and its own directory, so that it does not disturb a running demo.

use std::io::{BufRead, BufReader, Read, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::{Ports, Process, Signal, http};

use crate::demo::{CLUSTER_READY, WEB_UI_READY};
use crate::support::cluster::SIZE;
use crate::support::directory;
use crate::support::progress::Progress;
use crate::support::workspace::{self, Workspace};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The ports for HTTP, followed by those for the Redis protocol.
const PORTS: u16 = 3 * SIZE;

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    let data = workspace.target().join("rehearsal");
    directory::remove(&data)?;
    let port = Ports::XTASK.take(PORTS)?;
    let first = progress.part("first demo", |_| demo(workspace, port, &data))?;
    let second = progress.part("second demo, same data", |_| demo(workspace, port, &data))?;
    ensure!(first == second, "the second demo runs cluster {second}, although its data belongs to {first}");

    progress.part("a port in use", |_| {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, port + SIZE - 1))?;
        let output = command(workspace, port, &data)?.stdin(Stdio::null()).output()?;
        let message = String::from_utf8_lossy(&output.stderr);
        let expected = format!("port {} cannot be used", taken.local_addr()?.port());
        ensure!(!output.status.success() && message.contains(&expected), "expected the error `{expected}`: {message}");
        Ok(())
    })
}

/// Runs one demo, stops it with SIGINT, and returns the cluster ID.
fn demo(workspace: &Workspace, port: u16, data: &Path) -> Result<String> {
    let mut demo = Process::spawn(command(workspace, port, data)?.stdin(Stdio::null()).stdout(Stdio::piped()))?;
    let mut lines = BufReader::new(demo.stdout.take().context("its output is a pipe")?).lines();
    let outcome = await_line(&mut lines, CLUSTER_READY)
        .and_then(|()| await_line(&mut lines, &format!("  redis-cli -p {} ", port + SIZE)))
        .and_then(|()| (port + SIZE..port + PORTS).try_for_each(ping))
        .and_then(|()| cluster_id((Ipv4Addr::LOCALHOST, port).into()))
        .and_then(|id| await_line(&mut lines, WEB_UI_READY).map(|()| id));
    demo.signal(Signal::INT)?;
    // Read to EOF, so that the demo cannot block on a full pipe.
    let rest: Vec<String> = lines.collect::<std::io::Result<_>>()?;
    let status = demo.wait()?;
    let id = outcome?;
    ensure!(status.success(), "the demo exited with {status} after Ctrl-C: {}", rest.join("\n"));
    for offset in 0..PORTS {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port + offset)).context("a node outlived the demo")?;
    }
    Ok(id)
}

/// Waits for a line with the given prefix. No timeout is needed: the demo exits if its cluster does not form in time.
fn await_line<R: Read>(lines: &mut std::io::Lines<BufReader<R>>, prefix: &str) -> Result<()> {
    let mut seen = String::new();
    for line in lines {
        let line = line?;
        if line.starts_with(prefix) {
            return Ok(());
        }
        seen.push_str(&line);
        seen.push('\n');
    }
    bail!("the demo exited without printing {prefix:?}:\n{seen}")
}

fn command(workspace: &Workspace, port: u16, data: &Path) -> Result<Command> {
    let mut command = Command::new(workspace::this_binary()?);
    command
        .args(["demo", "--tested", "--port"])
        .arg(port.to_string())
        .arg("--redis-port")
        .arg((port + SIZE).to_string())
        .arg("--data")
        .arg(data)
        .current_dir(workspace.root());
    Ok(command)
}

fn ping(port: u16) -> Result<()> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    stream.write_all(b"PING\r\n")?;
    await_line(&mut BufReader::new(stream).lines(), "+PONG")
}

fn cluster_id(address: SocketAddr) -> Result<String> {
    let status = http::get_json(address, "/api/v1/status", REQUEST_TIMEOUT)?;
    let id = status["cluster"]["id"].as_str().context("the status has no cluster id")?;
    Ok(id.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(output: &str) -> std::result::Result<(), String> {
        let mut lines = BufReader::new(output.as_bytes()).lines();
        await_line(&mut lines, CLUSTER_READY).map_err(|error| error.to_string())
    }

    #[test]
    fn waits_for_the_ready_line() {
        assert_eq!(outcome("building\nThe three-node cluster is ready. Open …\nmore"), Ok(()));
        let error = outcome("building\nerror: no disk\n").expect_err("the line is missing");
        assert_eq!(
            error,
            "the demo exited without printing \"The three-node cluster is ready.\":\nbuilding\nerror: no disk\n"
        );
    }
}
