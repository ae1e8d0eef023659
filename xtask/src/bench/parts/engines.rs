//! Both storage engines with several times more data than their caches hold, with and without the page cache.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_local::usage;

use super::scale::{LOADS, fill, raw_bytes};
use super::speed::Line;
use super::{Nodes, Run, SIZE, mebibytes};
use crate::bench::table::grouped;
use crate::support::progress::Progress;

const KEYS: u32 = 500_000;
const SMALL_CACHE: &str = "--cache-size=16MiB";
/// After a single eviction, the load would read files of this size back within one measurement.
const EVICTION_INTERVAL: Duration = Duration::from_millis(100);

impl Run<'_> {
    pub(in crate::bench) fn engines(&mut self, progress: &mut Progress) -> Result<()> {
        let (keys, raw) = (grouped(KEYS.into()), mebibytes(raw_bytes(KEYS)));
        self.remarks.push(format!("each node: {keys} keys, {raw} of keys and values, `{SMALL_CACHE}`"));
        ["lsm", "btree"].into_iter().try_for_each(|engine| self.engine(progress, engine))
    }

    fn engine(&mut self, progress: &mut Progress, engine: &str) -> Result<()> {
        let mut plan = self.plan(SIZE, engine, &["--storage", engine])?;
        let nodes = self.start_plan(&plan)?;
        let began = Instant::now();
        progress.part(&format!("loading {engine}"), |_| fill(&nodes.addresses, 0..KEYS))?;
        let rate = grouped(f64::from(KEYS) / began.elapsed().as_secs_f64());
        // The shutdown flushes all rows to the engine.
        nodes.cluster.stop()?;
        let disk = usage::disk_bytes(&plan.data)? / u64::from(SIZE);
        plan.flags.push(SMALL_CACHE.into());
        let nodes = self.start_plan(&plan)?;
        self.run_rounds(progress, |run| run.on_all_keys(&nodes, engine))?;
        let memory = usage::resident_bytes(&nodes.cluster.process_ids())? / u64::from(SIZE);
        self.run_rounds(progress, |run| {
            without_page_cache(&plan.data, || run.on_all_keys(&nodes, &format!("{engine}, evicted")))
        })?;
        self.remarks.push(format!(
            "`{engine}`: loaded at {rate} keys/s; per node, {} of memory and {} on disk ({} bytes per key)",
            mebibytes(memory),
            mebibytes(disk),
            disk / u64::from(KEYS)
        ));
        nodes.cluster.stop()
    }

    fn on_all_keys(&self, nodes: &Nodes, store: &str) -> Result<Vec<Line>> {
        let measure = |(load, flags)| Ok((format!("{store}: {load}"), self.on_keys(nodes, load, KEYS, flags)?, None));
        LOADS.into_iter().map(measure).collect()
    }
}

/// Keeps evicting the files below a directory while `measure` runs.
fn without_page_cache<T>(directory: &Path, measure: impl FnOnce() -> Result<T>) -> Result<T> {
    let (running, finished) = mpsc::channel::<()>();
    evict(directory)?;
    thread::scope(|scope| {
        let evictor = scope.spawn(move || -> Result<()> {
            while finished.recv_timeout(EVICTION_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                evict(directory)?;
            }
            Ok(())
        });
        let measured = measure();
        drop(running);
        evictor.join().expect("the evictor does not panic").and(measured)
    })
}

/// Drops the files below a directory from the page cache, except those that are deleted meanwhile.
fn evict(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            evict(&path)?;
        }
        #[cfg(target_os = "linux")]
        if let Ok(file) = fs::File::open(&path) {
            rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
    }
    Ok(())
}
