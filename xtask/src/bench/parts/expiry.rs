//! A million keys with a TTL: the effect of expiry and garbage collection on clients, and the disk space reclaimed.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_local::usage;
use quorate_local::{http, poll};

use super::{CONNECTIONS, HALF_WRITES, MANY_KEYS, Nodes, REQUEST_TIMEOUT, Run, SIZE, mebibytes};
use crate::bench::load::Load;
use crate::support::progress::Progress;

/// The TTL of the keys, as passed to `quorate bench`. It is longer than it takes to write them all.
const TTL: Duration = Duration::from_secs(300);
const WITH_TTL: &[&str] = &["--read-share=1", "--ttl=300s"];
/// The delay between a value's expiry and its garbage collection: `collect_after` in `core/src/config.rs`.
const COLLECTED_AFTER: Duration = Duration::from_secs(600);
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(600);

impl Run<'_> {
    pub(in crate::bench) fn ends(&mut self, progress: &mut Progress) -> Result<()> {
        let nodes = progress.part("nodes", |_| self.start(SIZE, "ends", &[]))?;
        let began = Instant::now();
        progress.part("a million keys with a TTL", |_| {
            let load = self.load(&nodes.addresses, CONNECTIONS, "1s", WITH_TTL);
            let load = Load { keys: MANY_KEYS, ..load };
            load.run(&nodes.cluster.process_ids(), || Ok(()), |_| Ok(())).map(drop)
        })?;
        let writing = began.elapsed();
        ensure!(writing < TTL, "the first keys expire before the last are written: {} s", writing.as_secs());
        let full = usage::disk_bytes(&self.data)?;
        let (first_expiry, middle) = (began + TTL, writing / 2);
        for (what, begins) in [
            ("before expiry", Instant::now()),
            ("during expiry", first_expiry + middle),
            ("after expiry", first_expiry + writing),
            ("during GC", first_expiry + COLLECTED_AFTER + middle),
        ] {
            progress.part(what, |_| {
                sleep(begins.saturating_duration_since(Instant::now()));
                let load = self.load(&nodes.addresses, CONNECTIONS, self.length, HALF_WRITES);
                let outcome = load.run(&nodes.cluster.process_ids(), || Ok(()), |_| Ok(()))?;
                self.add(&format!("half writes, {what}"), &outcome)
            })?;
        }
        progress.part("waiting for GC to finish", |_| wait_until_collected(&nodes))?;
        self.remarks.push(format!(
            "{MANY_KEYS} keys expire within {} s; the three data directories hold {} before expiry and {} after GC",
            writing.as_secs(),
            mebibytes(full),
            mebibytes(usage::disk_bytes(&self.data)?)
        ));
        nodes.cluster.stop()
    }
}

fn wait_until_collected(nodes: &Nodes) -> Result<()> {
    let waiting = |address| {
        let status = http::get_json(address, "/api/v1/status", REQUEST_TIMEOUT).unwrap_or_default();
        status["collection"]["ended_keys"].as_u64()
    };
    let collected = || nodes.addresses.iter().all(|address| waiting(*address) == Some(0)).then_some(());
    poll(COLLECTION_TIMEOUT, Duration::from_secs(1), collected)
        .context("the expired keys were not garbage collected in time")
}
