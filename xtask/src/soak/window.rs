//! The measurements of one window: the clients' requests and the nodes' resources.

use std::fmt;
use std::time::Duration;

use anyhow::Result;

use super::connection::Request;
use super::flatness::{CPU, DESCRIPTORS, DISK, LATENCY, MEMORY, Series};
use super::regions::NODES;
use crate::support::cluster::{self, Cluster, Plan};
use crate::support::{directory, usage};

const MIB: f64 = 1_048_576.0;

pub(super) fn header() -> String {
    let (wide, narrow) = (7 * usize::from(NODES), 5 * usize::from(NODES) + 1);
    format!(
        "   time  requests  failed   p99 ms{:>wide$}{:>wide$}{:>narrow$}{:>narrow$}   load",
        "memory MiB", "disk MiB", "descriptors", "CPU %"
    )
}

pub(super) struct Window {
    end: Duration,
    requests: usize,
    failed: usize,
    p99_ms: f64,
    nodes: Vec<Resources>,
    /// The load average, which shows whether other processes disturbed the latency.
    load: String,
}

struct Resources {
    memory_mib: f64,
    disk_mib: f64,
    descriptors: f64,
    /// The ID of the process, and its CPU time since its start.
    process: (u32, Duration),
    cpu_percent: f64,
}

/// The samples of each node's memory and disk use during a window, as sums in bytes.
#[derive(Default)]
pub(super) struct Footprint {
    samples: u32,
    memory: [u64; NODES as usize],
    disk: [u64; NODES as usize],
}

impl Footprint {
    pub(super) fn sample(&mut self, plan: &Plan, cluster: &Cluster) -> Result<()> {
        for node in 0..NODES.into() {
            let name = cluster::name(node);
            self.memory[node] += usage::resident_bytes(&[cluster.process_id(&name)?])?;
            self.disk[node] += directory::bytes(&plan.data.join(name))?;
        }
        self.samples += 1;
        Ok(())
    }

    fn mean_mib(&self, sum: u64) -> f64 {
        sum as f64 / f64::from(self.samples) / MIB
    }
}

impl Window {
    /// Measures the window that follows `last`.
    pub(super) fn measure(
        cluster: &Cluster,
        last: Option<&Self>,
        end: Duration,
        mut requests: Vec<Request>,
        footprint: &Footprint,
    ) -> Result<Self> {
        let length = end.saturating_sub(last.map_or(Duration::ZERO, |last| last.end));
        let resources = |node: usize| {
            let id = cluster.process_id(&cluster::name(node))?;
            let cpu_time = usage::cpu_time(&[id])?;
            let before = last.map(|last| last.nodes[node].process).filter(|(last_id, _)| *last_id == id);
            let used = cpu_time.saturating_sub(before.unwrap_or_default().1);
            Ok(Resources {
                memory_mib: footprint.mean_mib(footprint.memory[node]),
                disk_mib: footprint.mean_mib(footprint.disk[node]),
                descriptors: usage::descriptors(id)? as f64,
                process: (id, cpu_time),
                cpu_percent: 100.0 * used.div_duration_f64(length),
            })
        };
        requests.sort_unstable_by_key(|request| request.latency);
        Ok(Self {
            end,
            requests: requests.len(),
            failed: requests.iter().filter(|request| request.failed).count(),
            p99_ms: requests.get(requests.len() * 99 / 100).map_or(f64::INFINITY, |at| at.latency.as_secs_f64() * 1e3),
            nodes: (0..NODES.into()).map(resources).collect::<Result<_>>()?,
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
        write!(out, " ")?;
        self.nodes.iter().try_for_each(|node| write!(out, "{:>5}", node.descriptors))?;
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
    for node in 0..NODES.into() {
        let name = cluster::name(node);
        all.extend([
            series(format!("memory of {name}, MiB"), MEMORY, &|window| window.nodes[node].memory_mib),
            series(format!("disk use of {name}, MiB"), DISK, &|window| window.nodes[node].disk_mib),
            series(format!("file descriptors of {name}"), DESCRIPTORS, &|window| window.nodes[node].descriptors),
            series(format!("CPU use of {name}, %"), CPU, &|window| window.nodes[node].cpu_percent),
        ]);
    }
    all
}
