//! `quorate dev`: a local cluster for the tests of an application, whose faults are commands on standard input.

use std::io::{self, BufRead as _, Write};
use std::sync::mpsc;
use std::thread;

use clap::{Args, value_parser};
use quorate_local::{Cluster, Node, Ports};
use quorate_server::process::descriptors;
use quorate_server::text::without_mark;
use serde_json::json;

const COMMANDS: &str = "kill ID, restart ID, pause ID, resume ID, isolate ID or heal";

/// The arguments of `quorate dev`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DevArguments {
    /// Number of nodes
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..=20))]
    nodes: u8,
}

/// Runs the cluster until the input ends or a signal arrives.
pub(crate) fn run(arguments: &DevArguments, out: &mut impl Write) -> io::Result<()> {
    // Each connection between nodes takes two descriptors of its relay.
    descriptors::raise_limit();
    // `None` ends the run.
    let (sender, lines) = mpsc::channel();
    let on_signal = sender.clone();
    ctrlc::set_handler(move || drop(on_signal.send(None))).map_err(io::Error::other)?;
    // The nodes share the cores.
    let flags = ["--cluster", "dev", "--shards", "1"];
    let mut cluster = Cluster::start(std::env::current_exe()?, arguments.nodes.into(), &Ports::DEV, &flags)?;
    writeln!(out, "{}", json!({ "nodes": cluster.nodes().iter().map(addresses).collect::<Vec<_>>() }))?;
    out.flush()?;
    thread::spawn(move || {
        let lines = io::stdin().lock().split(b'\n').map_while(Result::ok);
        lines.map(Some).chain([None]).try_for_each(|line| sender.send(line))
    });
    while let Ok(Some(line)) = lines.recv() {
        let line = String::from_utf8_lossy(without_mark(&line));
        let words: Vec<_> = line.split_whitespace().collect();
        if words.is_empty() {
            continue;
        }
        match execute(&mut cluster, &words) {
            Ok(()) => writeln!(out, "ok")?,
            Err(error) => writeln!(out, "error: {}", error.to_string().replace('\n', " "))?,
        }
        out.flush()?;
    }
    Ok(())
}

fn addresses(node: &Node) -> serde_json::Value {
    let [redis, redis_eventual] = node.redis_ports.map(|port| format!("{}:{port}", node.address.ip()));
    json!({ "id": node.id, "http": node.address.to_string(), "redis": redis, "redis_eventual": redis_eventual })
}

fn execute(cluster: &mut Cluster, words: &[&str]) -> io::Result<()> {
    match *words {
        ["kill", id] => cluster.kill(index_of(cluster, id)?),
        ["restart", id] => {
            let index = index_of(cluster, id)?;
            cluster.restart(index)?;
            cluster.wait_for_node(index)?;
        }
        ["pause", id] => cluster.pause(index_of(cluster, id)?)?,
        ["resume", id] => cluster.resume(index_of(cluster, id)?)?,
        ["isolate", id] => cluster.isolate(index_of(cluster, id)?),
        ["heal"] => cluster.heal(),
        _ => return Err(io::Error::other(format!("{:?} is not a command: expected {COMMANDS}", words.join(" ")))),
    }
    Ok(())
}

fn index_of(cluster: &Cluster, id: &str) -> io::Result<usize> {
    let ids: Vec<_> = cluster.nodes().iter().map(|node| node.id.as_str()).collect();
    let unknown = || io::Error::other(format!("there is no node {id:?}: expected one of {}", ids.join(", ")));
    ids.iter().position(|other| *other == id).ok_or_else(unknown)
}
