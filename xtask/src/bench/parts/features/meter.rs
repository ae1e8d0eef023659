//! Measures the CPU time, wall-clock time and disk traffic of some work.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_local::usage;

/// The duration for which an operation is repeated.
const DURATION: Duration = Duration::from_millis(500);
/// The interval in which processes must be idle before a measurement.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Idle nodes use a few percent of a core, and write almost nothing.
const IDLE_CORES: f64 = 0.15;
const IDLE_BYTES: u64 = 64 << 10;

/// The total cost of some units of work.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    pub(super) units: usize,
    pub(super) cpu: Duration,
    pub(super) wall: Duration,
    pub(super) bytes_read: u64,
    pub(super) bytes_written: u64,
}

/// The kernel's counters, summed over some processes.
#[derive(Default)]
struct Counters {
    cpu: Duration,
    read: u64,
    written: u64,
    dirtied: u64,
}

impl Counters {
    fn of(ids: &[u32]) -> Result<Self> {
        Ok(Self {
            cpu: cpu_time(ids)?,
            read: usage::bytes_read(ids)?,
            written: usage::bytes_written(ids)?,
            dirtied: usage::bytes_dirtied(ids)?,
        })
    }

    fn cost_since(&self, before: &Self) -> Cost {
        Cost {
            cpu: self.cpu.saturating_sub(before.cpu),
            bytes_read: self.read - before.read,
            // Each is too high: the first by large HTTP responses, the second by the unchanged parts of folios.
            bytes_written: (self.written - before.written).min(self.dirtied - before.dirtied),
            ..Cost::default()
        }
    }
}

/// Returns what processes have used since they started.
pub(super) fn since_start(ids: &[u32]) -> Result<Cost> {
    Ok(Counters::of(ids)?.cost_since(&Counters::default()))
}

/// Reads the CPU clocks, because /proc counts in steps of 10 ms, which is more than some features take in total.
#[cfg(target_os = "linux")]
fn cpu_time(ids: &[u32]) -> Result<Duration> {
    let mut total = Duration::ZERO;
    for id in ids {
        let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw((*id).try_into()?))?;
        total += Duration::from(clock.now()?);
    }
    Ok(total)
}

#[cfg(not(target_os = "linux"))]
fn cpu_time(ids: &[u32]) -> Result<Duration> {
    Ok(usage::cpu_time(ids)?)
}

/// Returns what processes use during `work`, which returns the number of its units.
pub(super) fn during(ids: &[u32], work: impl FnOnce() -> Result<usize>) -> Result<Cost> {
    let before = Counters::of(ids)?;
    let began = Instant::now();
    let units = work()?;
    let wall = began.elapsed();
    Ok(Cost { units, wall, ..Counters::of(ids)?.cost_since(&before) })
}

/// Like [`during`], but first waits for the end of background work.
pub(super) fn measure(ids: &[u32], work: impl FnOnce() -> Result<usize>) -> Result<Cost> {
    wait_until_idle(ids, IDLE_INTERVAL)?;
    during(ids, work)
}

/// Like [`measure`], but adds the CPU time of the commands that `work` runs.
pub(super) fn measure_with_commands(ids: &[u32], work: impl FnOnce() -> Result<usize>) -> Result<Cost> {
    let before = usage::children_cpu_time()?;
    let mut cost = measure(ids, work)?;
    cost.cpu += usage::children_cpu_time()?.saturating_sub(before);
    Ok(cost)
}

/// Waits for an interval without flushes, compactions or other background work.
pub(super) fn wait_until_idle(ids: &[u32], interval: Duration) -> Result<()> {
    let began = Instant::now();
    loop {
        let cost = during(ids, || {
            thread::sleep(interval);
            Ok(0)
        })?;
        let cores = cost.cpu.div_duration_f64(cost.wall);
        if cores <= IDLE_CORES && cost.bytes_written <= IDLE_BYTES {
            return Ok(());
        }
        ensure!(
            began.elapsed() < IDLE_TIMEOUT,
            "without clients, the nodes still use {cores:.2} cores after {IDLE_TIMEOUT:?}"
        );
    }
}

/// Repeats an operation for a fixed duration, and at least once. Returns the sum of its units.
pub(super) fn repeat(mut operation: impl FnMut() -> Result<usize>) -> Result<usize> {
    let began = Instant::now();
    let mut units = operation()?;
    while began.elapsed() < DURATION {
        units += operation()?;
    }
    Ok(units)
}

/// Runs `work` for each client on its own thread, with a generator seeded by this thread's. Returns the sum of the units.
pub(super) fn in_parallel<C: Send>(clients: Vec<C>, work: impl Fn(&mut C) -> Result<usize> + Sync) -> Result<usize> {
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for mut client in clients {
            let seed = fastrand::u64(..);
            let work = &work;
            threads.push(scope.spawn(move || {
                fastrand::seed(seed);
                work(&mut client)
            }));
        }
        threads.into_iter().map(|thread| thread.join().expect("clients do not panic")).sum()
    })
}

/// Calls `operation` once for each index below `count`, on whichever client is free. Returns `count`.
pub(super) fn for_each_index<C: Send>(
    clients: Vec<C>,
    count: usize,
    operation: impl Fn(&mut C, usize) -> Result<()> + Sync,
) -> Result<usize> {
    let next = AtomicUsize::new(0);
    in_parallel(clients, |client| {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indexes.take_while(|index| *index < count).map(|index| operation(client, index).map(|()| 1)).sum()
    })
}
