//! `cargo xtask demo`: goes from a fresh clone to three running nodes, and then builds their web UI.
//!
//! It touches only data that it created. The nodes' directories are kept when the demo exits, and the next demo reuses
//! them.

use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::build::server;
use crate::support::cluster::{Cluster, Plan, SIZE};
use crate::support::process_group::Group;
use crate::support::progress::Progress;
use crate::support::tools;
use crate::support::workspace::{Workspace, this_binary};

/// Interval at which the running nodes are checked.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);
/// Start of the line that announces the running nodes.
pub(crate) const CLUSTER_READY: &str = "The three-node cluster is ready.";
/// Start of the line that announces the web UI.
pub(crate) const WEB_UI_READY: &str = "The web UI is ready.";

#[derive(Args)]
pub(crate) struct Options {
    /// The first of three consecutive ports on 127.0.0.1, one per node
    #[arg(long, default_value_t = 8081)]
    port: u16,
    /// The first of six consecutive ports for the Redis protocol: three for strong keys, then three for eventual keys
    #[arg(long, default_value_t = 7381)]
    redis_port: u16,
    /// Directory for the nodes' data and logs [default: data/ in the repository]
    #[arg(long)]
    data: Option<PathBuf>,
    /// Reuse the test build
    #[arg(long, hide = true)]
    tested: bool,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let mut plan = Plan {
        binary: PathBuf::new(),
        first_port: options.port,
        first_redis_port: Some(options.redis_port),
        size: SIZE,
        flags: Vec::new(),
        data: options.data.clone().unwrap_or_else(|| workspace.root().join("data")),
    };
    plan.check_ports()?;
    plan.binary =
        if options.tested { server::for_tests(workspace, progress)? } else { server::for_dev(workspace, progress)? };

    let interrupted = interruption()?;
    // Check again, because the build may have taken minutes.
    plan.check_ports()?;
    let mut cluster = progress.part("three nodes", |_| {
        let mut cluster = plan.start()?;
        cluster.wait_until_ready(&interrupted)?;
        Ok(cluster)
    })?;
    print_usage(&plan);
    let outcome = tools::ensure_wasm_target(progress)
        .and_then(|()| build_page(workspace, options.tested))
        .and_then(|page| watch(&mut cluster, page, &plan, progress, &interrupted));
    progress.log("stopping …");
    let stopped = cluster.stop();
    outcome.and(stopped)?;
    progress.log(&format!("stopped; the data stays in {}", plan.data.display()));
    Ok(())
}

/// Returns a channel that receives a message on Ctrl-C or a termination signal.
pub(crate) fn interruption() -> Result<Receiver<()>> {
    let (sender, receiver) = mpsc::channel();
    ctrlc::set_handler(move || {
        // Fails only after the demo has finished and dropped the receiver.
        let _ = sender.send(());
    })
    .context("cannot install the Ctrl-C handler")?;
    Ok(receiver)
}

/// Starts `cargo xtask web` in the background.
fn build_page(workspace: &Workspace, tested: bool) -> Result<Group> {
    // Build at a lower priority: nodes that are starved of CPU would declare each other dead.
    let mut build = Command::new("nice");
    build.args(["-n", "10"]).arg(this_binary()?).arg("web").args(tested.then_some("--tested"));
    Group::start(build.current_dir(workspace.root()))
}

/// Waits for Ctrl-C. Users are meant to kill nodes in a demo, so the others keep running and the restart command is
/// printed.
fn watch(
    cluster: &mut Cluster,
    page: Group,
    plan: &Plan,
    progress: &Progress,
    interrupted: &Receiver<()>,
) -> Result<()> {
    let mut page = Some(page);
    loop {
        if let Some(status) = page.as_mut().map(Group::ended).transpose()?.flatten() {
            page = None;
            show_page(plan, status.success());
        }
        for ended in cluster.take_exited()? {
            progress
                .log(&format!("{} exited ({}). Restart it with:\n\n  {}\n", ended.name, ended.status, ended.restart));
        }
        if cluster.running() == 0 {
            bail!("all nodes have exited");
        }
        match interrupted.recv_timeout(WATCH_INTERVAL) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(()) | Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

fn print_usage(plan: &Plan) {
    let addresses = plan.addresses();
    let [first, second, third] = addresses.as_slice() else { unreachable!("a demo has three nodes") };
    println!("\n{CLUSTER_READY} Try it, in another terminal:\n");
    println!(
        "  curl -X PUT http://{first}/api/v1/data/greeting -H 'content-type: application/json' -d '{{\"value\":\"hello\"}}'"
    );
    println!("  curl http://{second}/api/v1/data/greeting");
    println!("  curl http://{third}/gossip/members");
    if let Some([strong, eventual]) = plan.redis_ports(0) {
        println!("  redis-cli -p {strong} incr visits          # strong keys");
        println!("  redis-cli -p {eventual} set greeting hello   # eventual keys");
    }
    println!("\nThese nodes are not optimised. `cargo install --locked --path native` builds a release.");
    println!("Logs: {}/node-*.log. Ctrl-C stops all three.", plan.data.display());
    println!("Building the web UI, which takes a few minutes the first time.\n");
}

fn show_page(plan: &Plan, built: bool) {
    if built {
        let first = plan.addresses()[0];
        println!("\n{WEB_UI_READY} Open\n\n  http://{first}/            the dashboard of these nodes");
        println!("  http://{first}/playground  a simulated cluster to break\n");
    } else {
        println!("\nThe web UI failed to build (see above). The nodes keep running. Retry with `cargo xtask web`.\n");
    }
}
