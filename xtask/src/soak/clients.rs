//! Runs each workload in a thread of its own at a fixed rate, and collects the results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};

use super::connection::{Connection, Request};
use super::workloads::Client;
use crate::support::cluster::Plan;

/// Restarts fail a few requests. A client with more failures has checked too little.
const FAILED_PERCENT_MAX: u64 = 5;

/// The running clients. They stop when this is dropped.
pub(super) struct Clients {
    threads: Vec<JoinHandle<Result<u64>>>,
    requests: Receiver<Request>,
    stopped: Arc<AtomicBool>,
}

impl Clients {
    /// Starts each group of clients on the nodes of its plan.
    pub(super) fn start<const N: usize>(groups: [(&Plan, Vec<Client>); N]) -> Self {
        let ((sender, requests), stopped) = (mpsc::channel(), Arc::new(AtomicBool::new(false)));
        let spawn = |(index, (plan, client)): (usize, (&Plan, Client))| {
            let connection = Connection::new(plan, client.api, client.lifetime, index, sender.clone());
            let (name, stopped) = (format!("{}, {:?}", client.name, client.api), stopped.clone());
            thread::spawn(move || drive(client, connection, &stopped).context(name))
        };
        let clients =
            groups.into_iter().flat_map(|(plan, clients)| clients.into_iter().map(move |client| (plan, client)));
        Self { threads: clients.enumerate().map(spawn).collect(), requests, stopped }
    }

    /// Returns the requests that have completed since the last call.
    pub(super) fn take_requests(&self) -> Vec<Request> {
        self.requests.try_iter().collect()
    }

    /// Fails if a client has found a violation.
    pub(super) fn check(&mut self) -> Result<()> {
        self.threads.extract_if(.., |thread| thread.is_finished()).try_for_each(|thread| join(thread).map(drop))
    }

    /// Stops the load, waits for the final checks, and returns a summary.
    pub(super) fn finish(&mut self) -> Result<String> {
        self.stopped.store(true, Ordering::Relaxed);
        let succeeded: u64 = self.threads.drain(..).map(join).sum::<Result<_>>()?;
        Ok(format!("nothing was lost in {succeeded} responses and watch events"))
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
    }
}

fn join(thread: JoinHandle<Result<u64>>) -> Result<u64> {
    thread.join().map_err(|_| anyhow!("a client panicked"))?
}

/// Returns the number of successful responses and watch events.
fn drive(mut client: Client, mut connection: Connection, stopped: &AtomicBool) -> Result<u64> {
    let (interval, mut due) = (Duration::from_secs(1) / client.steps_per_second, Instant::now());
    while !stopped.load(Ordering::Relaxed) {
        client.workload.step(&mut connection)?;
        // Missed steps are skipped, so the rate is never exceeded.
        due = (due + interval).max(Instant::now());
        thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    client.workload.finish(&mut connection)?;
    let Connection { succeeded, failed, last_error, .. } = connection;
    let all = succeeded + failed;
    ensure!(failed * 100 <= all * FAILED_PERCENT_MAX, "{failed} of {all} requests failed, the last with: {last_error}");
    Ok(succeeded)
}
