//! `cargo xtask kubernetes`: tests the lifecycle of `deploy/kubernetes` without a Kubernetes cluster: first start,
//! scaling, upgrade and failures.
//!
//! Pods are emulated by processes in network namespaces, with the image's files and the manifests' environment. Nothing
//! outlives the command, and nothing outside its namespaces changes.

mod clients;
mod dns;
mod manifest;
mod pods;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use anyhow::{Result, ensure};
use clap::Args;
use nix::unistd::Uid;
use serde_json::Value;

use self::clients::Clients;
use self::manifest::StatefulSet;
use self::pods::Pods;
use crate::check::deploy;
use crate::image;
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;
use crate::support::{command, directory};

#[derive(Args)]
pub(crate) struct Options {
    /// Use this static binary instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Start the pods with this older static binary, and then upgrade them
    #[arg(long, value_name = "FILE")]
    older: Option<PathBuf>,
    /// Number of first starts, each with different DNS timing
    #[arg(long, default_value_t = 5, value_name = "COUNT")]
    starts: usize,
    /// Run inside the namespaces that the parent process created
    #[arg(long, hide = true)]
    inside: bool,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let directory = workspace.target().join("kubernetes");
    if options.inside {
        return rehearse(progress, options, &directory);
    }
    ensure!(Uid::effective().is_root(), "creating the pods' networks requires root");
    directory::remove(&directory)?;
    fs::create_dir_all(&directory)?;
    image::write_root(workspace, progress, options.binary.as_ref(), &directory.join("image"))?;
    if options.older.is_some() {
        image::write_root(workspace, progress, options.older.as_ref(), &directory.join("older"))?;
    }
    fs::write(directory.join("manifests.json"), manifests(workspace, progress)?)?;
    let mut namespaces = Command::new("unshare");
    namespaces.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    namespaces.arg(env::current_exe()?).args(env::args_os().skip(1)).arg("--inside");
    command::run(&mut namespaces)
}

/// Returns the rendered manifests as JSON.
fn manifests(workspace: &Workspace, progress: &mut Progress) -> Result<String> {
    const CONVERT: &str = "import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(open(sys.argv[1])))))";
    let file = workspace.target().join("kubernetes/manifests.yaml");
    fs::write(&file, deploy::render(workspace, deploy::KUBERNETES)?)?;
    let packages = deploy::validator(workspace, progress)?;
    let mut python = Command::new("python3");
    command::output(python.env("PYTHONPATH", packages).args(["-c", CONVERT]).arg(file))
}

fn rehearse(progress: &mut Progress, options: &Options, directory: &Path) -> Result<()> {
    let manifests: Value = serde_json::from_slice(&fs::read(directory.join("manifests.json"))?)?;
    let set = StatefulSet::read(&manifests)?;
    let size = set.replicas;
    let first = if options.older.is_some() { "older" } else { "image" };
    let mut pods = Pods::new(set, &directory.join(first), directory)?;
    for number in 1..=options.starts {
        progress.part(&format!("first start {number}, {size} pods at once"), |_| first_start(&mut pods, size))?;
        if number < options.starts {
            for ordinal in 0..size {
                pods.kill(ordinal)?;
                pods.lose_volume(ordinal)?;
            }
        }
    }
    let cluster = pods.wait_ready()?;
    let clients = Clients::start(&pods.endpoints());
    let outcome = run_lifecycle(progress, &mut pods, size, &directory.join("image"));
    let tally = clients.finish();
    outcome?;
    let tally = tally?;
    progress.log(&format!("{} client requests, {} retried once, none failed", tally.requests, tally.retried));
    progress.part("kill and restart all pods", |_| {
        for ordinal in 0..size {
            pods.kill(ordinal)?;
        }
        first_start(&mut pods, size)
    })?;
    ensure!(pods.wait_ready()? == cluster, "the pods bootstrapped a new cluster");
    Ok(())
}

fn first_start(pods: &mut Pods, size: usize) -> Result<()> {
    (0..size).try_for_each(|ordinal| pods.start(ordinal))?;
    pods.wait_ready().map(drop)
}

/// Scales the cluster up and down, upgrades it and replaces a lost volume, while clients use it.
fn run_lifecycle(progress: &mut Progress, pods: &mut Pods, size: usize, image: &Path) -> Result<()> {
    let larger = size + 2;
    let cluster = pods.wait_ready()?;
    progress.part(&format!("{size} to {larger} pods"), |_| {
        (size..larger).try_for_each(|ordinal| pods.start(ordinal))?;
        pods.wait_ready()?;
        pods.wait_settled(larger)
    })?;
    progress.part(&format!("{larger} to {size} pods"), |_| {
        for ordinal in (size..larger).rev() {
            pods.exec(ordinal, &["leave"])?;
            pods.wait_left(ordinal)?;
            pods.stop(ordinal)?;
        }
        pods.wait_settled(size)
    })?;
    pods.replace_image(image)?;
    progress.part("rolling upgrade", |_| {
        for ordinal in (0..size).rev() {
            pods.stop(ordinal)?;
            pods.start(ordinal)?;
            pods.wait_ready()?;
            thread::sleep(pods.set.min_ready);
        }
        pods.exec(0, &["upgrade", "finish"]).map(drop)
    })?;
    progress.part("loss of the bootstrap node's volume", |_| {
        pods.stop(0)?;
        pods.lose_volume(0)?;
        pods.start(0)?;
        let found = pods.wait_ready()?;
        ensure!(found == cluster, "the pod bootstrapped a new cluster");
        pods.wait_settled(size)
    })
}
