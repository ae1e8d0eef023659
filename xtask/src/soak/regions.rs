//! The cluster of the soak test: a home region and a remote one, with the change feed enabled.

use std::process::Command;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_local::http;

use crate::support::cluster::{Cluster, Plan, SIZE};
use crate::support::command;

/// The nodes of both regions.
pub(super) const NODES: u16 = 2 * SIZE;

const REMOTE: &str = "remote";
/// The feed's logs reach their full size within the warm-up.
const FEED_RETENTION: &str = "10m";
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Regions<'a> {
    home: &'a Plan,
    /// The addresses of all nodes, with the flags of the remote ones.
    pub(super) all: Plan,
}

impl<'a> Regions<'a> {
    /// The remote nodes take the ports after those of `home`.
    pub(super) fn of(home: &'a Plan) -> Self {
        let flags = [&home.flags[..], &[format!("--region={REMOTE}")]].concat();
        Self { home, all: Plan { size: NODES, first_redis_port: None, flags, ..home.clone() } }
    }

    pub(super) fn start(&self, interrupted: &Receiver<()>) -> Result<Cluster> {
        let mut cluster = self.home.start()?;
        cluster.wait_until_ready(interrupted)?;
        self.wait_until_serving(self.home)?;
        cluster.grow(&self.all)?;
        cluster.wait_until_ready(interrupted)?;
        for change in [["--feed-retention", FEED_RETENTION], ["--add-region", REMOTE]] {
            let mut apply = Command::new(&self.home.binary);
            apply.args(["layout", "apply", "--yes", "--endpoint", &self.home.addresses()[0].to_string()]);
            command::output(apply.args(change))?;
        }
        self.wait_until_serving(&self.all)?;
        Ok(cluster)
    }

    fn wait_until_serving(&self, plan: &Plan) -> Result<()> {
        let is_ready = |address| http::get_json(address, "/ready", POLL_INTERVAL).is_ok();
        let all_ready = || plan.addresses().into_iter().all(is_ready).then_some(());
        quorate_local::poll(READY_TIMEOUT, POLL_INTERVAL, all_ready)
            .with_context(|| format!("a node is not ready; see the logs in {}", self.home.data.display()))
    }

    /// Returns the plan with which a node restarts.
    pub(super) fn plan_of(&self, node: usize) -> &Plan {
        if node < SIZE.into() { self.home } else { &self.all }
    }

    /// Returns a plan whose addresses are those of the remote region.
    pub(super) fn remote_endpoints(&self) -> Plan {
        Plan { first_port: self.all.first_port + SIZE, size: SIZE, ..self.all.clone() }
    }
}
