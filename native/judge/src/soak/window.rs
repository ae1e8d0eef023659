//! The measurements of one window: the clients' requests and the nodes' resources.

use std::fmt;
use std::time::Duration;

use anyhow::Result;
use quorate_local::usage::{self, Descriptors};

use super::flatness::{CPU, DATA_FILES, DESCRIPTORS, DISK, LATENCY, MEMORY, Series};
use crate::cluster::Cluster;
use crate::history::{Action, Operation, now};

const MIB: f64 = 1_048_576.0;

pub(super) fn header(nodes: usize) -> String {
    let wide = 7 * nodes;
    let narrow = 5 * nodes + 1;
    format!(
        "   time  requests  failed   p99 ms{:>wide$}{:>wide$}{:>narrow$}{:>narrow$}{:>narrow$}{:>narrow$}   load",
        "memory MiB", "disk MiB", "sockets", "open data files", "other descriptors", "CPU %"
    )
}

pub(super) struct Window {
    end: Duration,
    pub(super) requests: usize,
    pub(super) failed: usize,
    p99_ms: f64,
    nodes: Vec<Resources>,
    /// The load average, which shows whether other processes disturbed the latency.
    load: String,
}

struct Resources {
    memory_mib: f64,
    disk_mib: f64,
    descriptors: Descriptors,
    cpu_percent: f64,
}

/// The samples of a window.
pub(super) struct Footprint {
    start: Duration,
    samples: u32,
    nodes: Vec<Sums>,
}

struct Sums {
    /// The ID of the process at the start of the window, and its CPU time until then.
    process: (u32, Duration),
    memory_bytes: u64,
    disk_bytes: u64,
}

impl Footprint {
    pub(super) fn begin(cluster: &mut Cluster) -> Result<Self> {
        let mut nodes = Vec::new();
        for node in &mut cluster.nodes {
            let id = node.process()?.id();
            nodes.push(Sums { process: (id, usage::cpu_time(&[id])?), memory_bytes: 0, disk_bytes: 0 });
        }
        Ok(Self { start: now(), samples: 0, nodes })
    }

    pub(super) fn sample(&mut self, cluster: &mut Cluster) -> Result<()> {
        for (node, sums) in cluster.nodes.iter_mut().zip(&mut self.nodes) {
            sums.memory_bytes += usage::resident_bytes(&[node.process()?.id()])?;
            sums.disk_bytes += usage::disk_bytes(&node.directory)?;
        }
        self.samples += 1;
        Ok(())
    }

    fn mean_mib(&self, sum: u64) -> f64 {
        sum as f64 / f64::from(self.samples) / MIB
    }
}

impl Window {
    pub(super) fn measure(
        cluster: &mut Cluster,
        end: Duration,
        operations: &[Operation],
        footprint: &Footprint,
    ) -> Result<Self> {
        let mut nodes = Vec::new();
        for (node, sums) in cluster.nodes.iter_mut().zip(&footprint.nodes) {
            let id = node.process()?.id();
            let before = if id == sums.process.0 { sums.process.1 } else { Duration::ZERO };
            let used = usage::cpu_time(&[id])?.saturating_sub(before);
            nodes.push(Resources {
                memory_mib: footprint.mean_mib(sums.memory_bytes),
                disk_mib: footprint.mean_mib(sums.disk_bytes),
                descriptors: usage::descriptors(id, &node.directory)?,
                cpu_percent: 100.0 * used.div_duration_f64(now() - footprint.start),
            });
        }
        let requests = || operations.iter().filter(|operation| operation.request.action != Action::Follow);
        let mut latencies: Vec<Duration> = requests().map(|request| request.end - request.start).collect();
        latencies.sort_unstable();
        Ok(Self {
            end,
            requests: latencies.len(),
            failed: requests().filter(|request| request.has_failed()).count(),
            p99_ms: latencies.get(latencies.len() * 99 / 100).map_or(f64::INFINITY, |p99| p99.as_secs_f64() * 1e3),
            nodes,
            load: usage::load_average()?,
        })
    }
}

impl fmt::Display for Window {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.end.as_secs();
        write!(out, "{:>4}:{:02}", seconds / 60, seconds % 60)?;
        write!(out, "{:>10}{:>8}{:>9.1}", self.requests, self.failed, self.p99_ms)?;
        self.nodes.iter().try_for_each(|node| write!(out, "{:>7.1}", node.memory_mib))?;
        self.nodes.iter().try_for_each(|node| write!(out, "{:>7.1}", node.disk_mib))?;
        let kinds: [fn(Descriptors) -> usize; 3] = [|all| all.sockets, |all| all.data_files, |all| all.others];
        for kind in kinds {
            write!(out, " ")?;
            self.nodes.iter().try_for_each(|node| write!(out, "{:>5}", kind(node.descriptors)))?;
        }
        write!(out, " ")?;
        self.nodes.iter().try_for_each(|node| write!(out, "{:>5.0}", node.cpu_percent))?;
        write!(out, "{:>7}", self.load)
    }
}

/// Returns each measured quantity over time.
pub(super) fn series(windows: &[Window]) -> Vec<Series> {
    let series = |name, tolerance, value: &dyn Fn(&Window) -> f64| Series {
        name,
        tolerance,
        samples: windows.iter().map(|window| (window.end, value(window))).collect(),
    };
    let mut all = vec![series("p99 latency, ms".to_owned(), LATENCY, &|window| window.p99_ms)];
    for node in 0..windows[0].nodes.len() {
        let name = format!("node-{}", node + 1);
        all.extend([
            series(format!("memory of {name}, MiB"), MEMORY, &|window| window.nodes[node].memory_mib),
            series(format!("disk use of {name}, MiB"), DISK, &|window| window.nodes[node].disk_mib),
            series(format!("sockets of {name}"), DESCRIPTORS, &|window| window.nodes[node].descriptors.sockets as f64),
            series(format!("open data files of {name}"), DATA_FILES, &|window| {
                window.nodes[node].descriptors.data_files as f64
            }),
            series(format!("other descriptors of {name}"), DESCRIPTORS, &|window| {
                window.nodes[node].descriptors.others as f64
            }),
            series(format!("CPU use of {name}, %"), CPU, &|window| window.nodes[node].cpu_percent),
        ]);
    }
    all
}
