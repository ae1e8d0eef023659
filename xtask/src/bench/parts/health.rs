//! Latency of `GET /health` while all nodes are under full load: a supervisor must not mistake a busy node for a dead
//! one. Each probe opens a new connection, as supervisors do.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_local::http;

use super::{CONNECTIONS, HALF_WRITES, Run, SIZE};
use crate::support::progress::Progress;

/// Interval between probes.
const INTERVAL: Duration = Duration::from_millis(10);
/// Timeout of one probe.
const TIMEOUT: Duration = Duration::from_secs(10);

impl Run<'_> {
    pub(in crate::bench) fn health(&mut self, progress: &mut Progress) -> Result<()> {
        progress.part("health under load", |_| {
            let nodes = self.start(SIZE, "health", &[])?;
            let (ids, address) = (nodes.cluster.process_ids(), nodes.addresses[0]);
            let is_over = AtomicBool::new(false);
            let (outcome, times) = thread::scope(|scope| {
                let prober = scope.spawn(|| probe(address, &is_over));
                let load = self.load(&nodes.addresses, CONNECTIONS, self.length, HALF_WRITES);
                let outcome = load.run(&ids, || Ok(()), |_| Ok(()));
                is_over.store(true, Ordering::Relaxed);
                (outcome, prober.join().expect("the probe thread does not panic"))
            });
            self.add("while `GET /health` is probed", &outcome?)?;
            let mut times = times?;
            ensure!(!times.is_empty(), "no probe was sent");
            times.sort_unstable();
            let part = |percent: usize| times[(times.len() - 1) * percent / 100].as_secs_f64() * 1e3;
            self.remarks.push(format!(
                "`GET /health` under load: median {:.2} ms, 99th percentile {:.2} ms, max {:.2} ms of {} probes",
                part(50),
                part(99),
                part(100),
                times.len()
            ));
            nodes.cluster.stop()
        })
    }
}

fn probe(address: SocketAddr, is_over: &AtomicBool) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let began = Instant::now();
        http::get_json(address, "/health", TIMEOUT)?;
        times.push(began.elapsed());
        thread::sleep(INTERVAL);
    }
    Ok(times)
}
