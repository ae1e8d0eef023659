//! The demo's script: runs each phase in turn, and waits for it to complete.

use std::io::Write;
use std::time::{Duration, Instant};

use quorate_api::RingResponse;
use quorate_server::config::Endpoint;
use tokio::time::sleep;

use super::nodes::Nodes;
use super::report::{Phase, Report};
use super::ring;
use super::{DemoArguments, DemoError, views};
use crate::cli::load::{Load, Pace, Written};

/// The background load.
const PACE: Pace = Pace { clients: 4, pause: Duration::from_millis(5) };
/// The number of clients that preload the keys.
const FILLERS: u32 = 16;
/// The duration of the steady state at the start and at the end.
const CALM: Duration = Duration::from_secs(3);
/// The timeout for steps without a bound of their own. It allows for a busy host.
const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The replication factor. With only this many owners, a dead one is not evicted: no node could take over its replicas.
const REPLICAS: u16 = 3;

/// The state of the demo.
pub(super) struct Demo<'a> {
    pub(super) nodes: Nodes,
    pub(super) arguments: &'a DemoArguments,
    start: Instant,
    /// True if no guarantee was violated, or `None` until the demo has finished.
    pub(super) verdict: Option<bool>,
}

impl<'a> Demo<'a> {
    pub(super) fn new(nodes: Nodes, arguments: &'a DemoArguments) -> Self {
        Self { nodes, arguments, start: Instant::now(), verdict: None }
    }

    /// Runs all phases and the final check, and sets the verdict.
    pub(super) async fn run(&mut self, out: &mut impl Write) -> Result<(), DemoError> {
        let mut report = Report::default();
        for _ in 0..self.arguments.nodes() {
            self.nodes.start(self.arguments.regions()[0])?;
        }
        report.steps.push((format!("{} nodes formed a cluster", self.arguments.nodes()), self.settle().await?));
        let page = self.nodes.endpoints()[0].0.to_string();
        self.say(out, &format!("{} nodes formed a cluster: http://{page}/", self.arguments.nodes()))?;
        let (stock, statistics) = Load::fill("stock", self.nodes.endpoints(), FILLERS, self.arguments.keys).await;
        self.say(out, &format!("{} keys preloaded; starting {} clients", stock.count(), PACE.clients))?;
        report.phases.push(Phase { name: "preload".into(), statistics });

        let load = Load::start("show", self.nodes.endpoints(), PACE);
        sleep(CALM).await;
        report.phases.push(Phase { name: "steady state".into(), statistics: load.take_statistics() });
        if self.arguments.regions > 1 {
            self.run_regions(out, &load, &mut report).await?;
        } else {
            self.kill_node(out, &load, &stock, &mut report).await?;
            self.add_node(out, &load, &stock, &mut report).await?;
        }
        sleep(CALM).await;
        let (written, statistics) = load.stop().await;
        report.phases.push(Phase { name: "steady state again".into(), statistics });

        self.say(out, &format!("reading back all {} acknowledged writes", stock.count() + written.count()))?;
        self.wait_for_all("the outboxes are empty", async |node| {
            views::backlog(node).await.is_some_and(|(keys, _)| keys == 0)
        })
        .await?;
        for written in [&stock, &written] {
            report.acknowledged += written.count();
            for region in self.arguments.regions() {
                report.lost.extend(written.read_back(&self.nodes.endpoints_in(region)).await);
            }
        }
        write!(out, "\n{}", report.text())?;
        out.flush()?;
        self.verdict = Some(report.is_good());
        Ok(())
    }

    async fn kill_node(
        &mut self,
        out: &mut impl Write,
        load: &Load,
        stock: &Written,
        report: &mut Report,
    ) -> Result<(), DemoError> {
        let before = self.ring().await?;
        let keys: Vec<_> = stock.keys().chain(load.written().keys()).collect();
        let killed_at = Instant::now();
        let victim = self.nodes.kill(self.nodes.running().count() / 2);
        self.say(out, &format!("{victim} killed; the clients are not notified"))?;
        let found = format!("{victim} declared dead by all other nodes");
        report
            .steps
            .push((found.clone(), self.wait_for_all(&found, async |node| views::is_dead(node, &victim).await).await?));
        self.say(out, &found)?;
        // Stop sending requests to the dead node.
        load.set_endpoints(self.nodes.endpoints());
        if self.arguments.nodes() > REPLICAS {
            self.settle().await?;
            let moved = ring::moved(&before, &self.ring().await?, keys.into_iter());
            let what = format!("{victim} evicted, every key has {REPLICAS} replicas again");
            self.say(out, &what)?;
            report.steps.push((what, killed_at.elapsed()));
            report.moves.push((format!("without {victim}"), moved));
        }
        report.phases.push(Phase { name: format!("{victim} killed"), statistics: load.take_statistics() });
        Ok(())
    }

    async fn add_node(
        &mut self,
        out: &mut impl Write,
        load: &Load,
        stock: &Written,
        report: &mut Report,
    ) -> Result<(), DemoError> {
        let before = self.ring().await?;
        let keys: Vec<_> = stock.keys().chain(load.written().keys()).collect();
        let newcomer = self.nodes.start(None)?.id.clone();
        self.say(out, &format!("{newcomer} started"))?;
        let took = self.settle().await?;
        load.set_endpoints(self.nodes.endpoints());
        let moved = ring::moved(&before, &self.ring().await?, keys.into_iter());
        let what = format!("{newcomer} joined, rebalancing complete");
        self.say(out, &what)?;
        report.steps.push((what, took));
        report.moves.push((format!("with {newcomer}"), moved));
        report.phases.push(Phase { name: format!("{newcomer} added"), statistics: load.take_statistics() });
        Ok(())
    }

    /// Waits until exactly the running nodes own the ring, and all of them are synced.
    pub(super) async fn settle(&mut self) -> Result<Duration, DemoError> {
        let owners = self.nodes.names();
        let what = format!("{} own the ring", owners.join(", "));
        self.wait_for_all(&what, async |node| views::is_settled(node, &owners).await).await
    }

    /// Waits until a condition holds on every node, and returns the time taken.
    pub(super) async fn wait_for_all(
        &mut self,
        what: &str,
        is_true: impl AsyncFn(&Endpoint) -> bool,
    ) -> Result<Duration, DemoError> {
        let start = Instant::now();
        for endpoint in self.nodes.endpoints() {
            while !is_true(&endpoint).await {
                self.nodes.cluster.check()?;
                // Rebalancing takes longer with more keys.
                let timeout = STEP_TIMEOUT + Duration::from_millis(self.arguments.keys);
                if start.elapsed() > timeout {
                    let (what, logs) = (format!("{what}, as seen by {}", endpoint.0), self.nodes.directory());
                    return Err(DemoError::TooLong { what, timeout, logs });
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(start.elapsed())
    }

    async fn ring(&mut self) -> Result<RingResponse, DemoError> {
        let start = Instant::now();
        loop {
            if let Some(ring) = views::get_json(&self.nodes.endpoints()[0], "/api/v1/ring").await {
                return Ok(ring);
            }
            self.nodes.cluster.check()?;
            if start.elapsed() > STEP_TIMEOUT {
                let (what, logs) = ("a response to GET /api/v1/ring".into(), self.nodes.directory());
                return Err(DemoError::TooLong { what, timeout: STEP_TIMEOUT, logs });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Keeps the cluster running until the process is interrupted.
    pub(super) async fn stay(&mut self, out: &mut impl Write) -> Result<(), DemoError> {
        let page = self.nodes.endpoints()[0].0.to_string();
        writeln!(out, "\nThe cluster is running at http://{page}/   Ctrl-C stops it and deletes its data.")?;
        for region in self.arguments.regions().into_iter().flatten() {
            let endpoints: Vec<_> =
                self.nodes.endpoints_in(Some(region)).into_iter().map(|it| it.0.to_string()).collect();
            writeln!(out, "Region {region}: --endpoint {}", endpoints.join(","))?;
        }
        let [strong, eventual] = self.nodes.cluster.nodes()[0].redis_ports;
        writeln!(
            out,
            "Redis protocol: `redis-cli -p {strong}` for strong keys, `redis-cli -p {eventual}` for eventual keys"
        )?;
        writeln!(out, "Data and logs: {}", self.nodes.directory())?;
        out.flush()?;
        loop {
            self.nodes.cluster.check()?;
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn say(&self, out: &mut impl Write, what: &str) -> Result<(), DemoError> {
        writeln!(out, "{:6.1} s  {what}", self.start.elapsed().as_secs_f64())?;
        Ok(out.flush()?)
    }
}
