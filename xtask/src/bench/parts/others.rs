//! Compares three nodes with etcd and Valkey, back to back under the same workload. Both must be on the `PATH`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use quorate_local::{Ports, Process, http};
use serde_json::json;

use super::speed::{Line, Servers};
use super::{CONNECTIONS, READS, REQUEST_TIMEOUT, Run, SETTLE_TIMEOUT, SIZE, WRITES, wait_until};
use crate::bench::load::Client;
use crate::support::directory;
use crate::support::progress::Progress;

/// Flags that make the load generator for other stores read.
pub(super) const OTHER_READS: &[&str] = &["--reads"];

/// The processes of another store, which are killed on drop.
pub(super) struct Other {
    processes: Vec<Process>,
    /// The servers that clients connect to.
    addresses: Vec<SocketAddr>,
}

impl Other {
    pub(super) fn servers<'a>(&'a self, program: &'a Path, store: &'a str) -> Servers<'a> {
        let ids = self.processes.iter().map(|process| process.id()).collect();
        Servers { client: Client::Other(program, store), addresses: &self.addresses, ids }
    }

    /// Returns the etcd servers with the leader as the only endpoint, which saves a hop.
    pub(super) fn etcd_leader<'a>(&'a self, program: &'a Path) -> Result<Servers<'a>> {
        let is_leader = |address: &SocketAddr| {
            let status =
                http::send_json(*address, "POST /v3/maintenance/status", &[], Some(&json!({})), REQUEST_TIMEOUT);
            status.is_ok_and(|status| !status["leader"].is_null() && status["leader"] == status["header"]["member_id"])
        };
        let leader = self.addresses.iter().position(is_leader).context("etcd has no leader")?;
        Ok(Servers { addresses: &self.addresses[leader..=leader], ..self.servers(program, "etcd") })
    }
}

/// A row's name and its flags for the load generator.
type Workload<'a> = (&'a str, &'a [&'a str]);
/// A workload for Quorate, and the workload and servers that are measured right after it.
type Pair<'a> = (Workload<'a>, Workload<'a>, &'a Servers<'a>);

impl Run<'_> {
    /// Compares durable writes and reads with etcd, and durable writes with Valkey.
    pub(in crate::bench) fn others(&mut self, progress: &mut Progress, program: &Path) -> Result<()> {
        let nodes = progress.part("nodes, etcd, Valkey", |_| self.start(SIZE, "beside-others", &[]))?;
        let (etcd, valkey) = (start_etcd(&self.data.join("etcd"))?, start_valkey(&self.data.join("valkey"))?);
        let (etcd, valkey) = (etcd.servers(program, "etcd"), valkey.servers(program, "redis"));
        let pairs = [
            (("durable writes, then etcd", WRITES), ("etcd: writes", &[][..]), &etcd),
            (("reads, then etcd", READS), ("etcd: linearizable reads", OTHER_READS), &etcd),
            (("durable writes, then Valkey", WRITES), ("Valkey: writes, WAIT 1", &[]), &valkey),
        ];
        self.run_rounds(progress, |run| run.measure_pairs(&run.nodes_of(&nodes), &pairs))?;
        nodes.cluster.stop()
    }

    /// Measures pairs of workloads, and returns the table rows.
    pub(super) fn measure_pairs(&self, own: &Servers<'_>, pairs: &[Pair<'_>]) -> Result<Vec<Line>> {
        let mut lines = Vec::new();
        for &((what, flags), (other_what, other_flags), servers) in pairs {
            let ours = self.measure_load(own, what, CONNECTIONS, flags)?;
            let theirs = self.measure_load(servers, other_what, CONNECTIONS, other_flags)?;
            lines.extend([(what.to_owned(), ours, Some(theirs)), (other_what.to_owned(), theirs, None)]);
        }
        Ok(lines)
    }
}

pub(super) fn start_etcd(data: &Path) -> Result<Other> {
    let first = Ports::XTASK.take(2 * SIZE)?;
    let at = |offset: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, first + offset));
    let members: Vec<String> = (0..SIZE).map(|number| format!("m{number}=http://{}", at(SIZE + number))).collect();
    let mut etcd = Other { processes: Vec::new(), addresses: (0..SIZE).map(at).collect() };
    for number in 0..SIZE {
        let (client, peer) = (format!("http://{}", at(number)), format!("http://{}", at(SIZE + number)));
        let mut command = Command::new("etcd");
        command.args(["--name", &format!("m{number}"), "--log-level", "error"]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &members.join(","), "--data-dir"]).arg(data.join(number.to_string()));
        etcd.processes.push(start(command)?);
    }
    let is_ready = |address: &SocketAddr| http::get_json(*address, "/health", REQUEST_TIMEOUT).is_ok();
    wait_until("etcd is ready", SETTLE_TIMEOUT, || etcd.addresses.iter().all(is_ready))?;
    Ok(etcd)
}

/// Starts a primary, which serves the clients and syncs every write to disk, and two replicas.
pub(super) fn start_valkey(data: &Path) -> Result<Other> {
    let first = Ports::XTASK.take(SIZE)?;
    let mut valkey = Other { processes: Vec::new(), addresses: vec![(Ipv4Addr::LOCALHOST, first).into()] };
    for number in 0..SIZE {
        let directory = data.join(number.to_string());
        directory::create(&directory)?;
        let mut command = Command::new("valkey-server");
        command.args(["--port", &(first + number).to_string(), "--bind", "127.0.0.1", "--dir"]).arg(directory);
        command.args(["--save", "", "--appendonly", "yes", "--appendfsync", "always"]);
        if number > 0 {
            command.args(["--replicaof", "127.0.0.1", &first.to_string()]);
        }
        valkey.processes.push(start(command)?);
    }
    let cli = |arguments: &[&str]| {
        let output = Command::new("valkey-cli").args(["-p", &first.to_string()]).args(arguments).output();
        output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
    };
    let replicas = || cli(&["INFO", "replication"]).matches("state=online").count();
    wait_until("Valkey is ready", SETTLE_TIMEOUT, || replicas() == usize::from(SIZE - 1))?;
    Ok(valkey)
}

fn start(mut command: Command) -> Result<Process> {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let program = command.get_program().to_owned();
    Process::spawn(&mut command).with_context(|| format!("cannot start {}: is it installed?", program.display()))
}
