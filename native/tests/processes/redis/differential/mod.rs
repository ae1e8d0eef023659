//! Sends the same seeded random commands to `redis-server` 7.0 and to each port, and compares their responses.
//! `QUORATE_SEED` chooses other commands, and `QUORATE_REDIS_COMMANDS` more of them.

mod comparison;
mod equivalence;
mod eventual;
mod generator;
mod grammar;
mod large;
mod near_limits;

use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use quorate_local::Process;

use self::generator::Target;
use self::near_limits::Servers;
use super::client::{Client, Value};
use super::{eventual_port, open_ports, start, strong, strong_port};
use crate::storage::disks::Mount;
use crate::support::{Node, free_port, skip, wait_until};

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a number"))
}

/// Starts Redis, and returns it with its port. Skips the test if it is not installed.
fn start_redis(directory: &Path) -> Option<(Process, u16)> {
    let version = Command::new("redis-server").arg("--version").output();
    if !version.is_ok_and(|output| output.stdout.starts_with(b"Redis server v=7.0.")) {
        skip("redis-server 7.0 is not installed");
        return None;
    }
    let port = free_port();
    let mut redis = Command::new("redis-server");
    redis.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]).current_dir(directory);
    // Hashes with long values then keep their order too.
    redis.args(["--hash-max-listpack-value", "65536"]).stdout(Stdio::null());
    let redis = Process::spawn(&mut redis).expect("redis-server starts");
    wait_until("redis-server listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    Some((redis, port))
}

#[test]
fn random_commands_get_the_responses_of_redis() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((_redis, port)) = start_redis(directory.path()) else { return };
    let cluster = start(1, &[]);
    let (seed, count) = (setting("QUORATE_SEED", 1), setting("QUORATE_REDIS_COMMANDS", 6_000));
    let node = &cluster.nodes[0];
    comparison::run([port, strong_port(node)], Target::Strong, seed, count);
    comparison::run([port, eventual_port(node)], Target::Siblings, seed, count / 2);
    node.cli(&["layout", "apply", "--strategy", "redis/=lww", "--yes"]).expect("a valid strategy");
    wait_until("the strategy applies", || super::eventual(node).run("SET k v XX") == "nil");
    comparison::run([port, eventual_port(node)], Target::Lww, seed.wrapping_add(1), count / 2);
}

#[test]
fn collections_that_grow_beyond_one_value_and_shrink_get_the_responses_of_redis() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((_redis, port)) = start_redis(directory.path()) else { return };
    let cluster = start(1, &[]);
    let cycles = setting("QUORATE_REDIS_COMMANDS", 6_000).div_ceil(3_000);
    large::run([port, strong_port(&cluster.nodes[0])], setting("QUORATE_SEED", 1), cycles);
}

#[test]
fn near_the_limits_a_step_runs_as_on_redis_or_not_at_all_whatever_shares_its_batch() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((_redis, port)) = start_redis(directory.path()) else { return };
    let Some(disk) = Mount::new(directory.path().join("disk")) else { return };
    let mut node = Node::new(&disk.0, "node", &[]);
    open_ports(&mut node);
    node.start_and_wait(&[]);
    wait_until("the strong port serves keys", || strong(&node).run("GET absent") == "nil");
    let count = setting("QUORATE_REDIS_COMMANDS", 6_000) / 60;
    let mut servers = Servers::new(port, strong_port(&node), setting("QUORATE_SEED", 1));
    servers.compare(count);
    let mut client = strong(&node);
    client.expect(&[("SELECT 2", "+OK"), ("SET kept 1", "+OK"), ("SET session 1 PX 3000", "+OK")]);
    wait_until("the disk takes no log entry", || {
        let usage = rustix::fs::statvfs(&disk.0).expect("it is mounted");
        disk.remount(&format!("size={}", (usage.f_blocks - usage.f_bfree) * usage.f_frsize + (8 << 20)));
        client.run("PEXPIRE kept 100000000").starts_with("-OOM")
    });
    wait_until("the TTL has passed", || matches!(client.call(&["PTTL", "session"]), Value::Integer(..=0)));
    client.expect(&[
        ("GET kept", "\"1\""),
        ("SET other 1", "-OOM"),
        ("WATCH session", "+OK"),
        ("PEXPIRETIME other", ":-2"),
    ]);
    assert!(client.run("MGET kept session").starts_with("[\"1\", "));
    super::eventual(&node).expect(&[("GET a", "nil"), ("GET a", "nil"), ("SET b 1", "-")]);
    servers.compare_without_space(count / 2);
}

#[test]
fn a_script_loses_its_writes_for_every_command_that_only_redis_can_run() {
    let directory = tempfile::tempdir().expect("a directory");
    let Some((_redis, port)) = start_redis(directory.path()) else { return };
    let cluster = start(1, &[]);
    let Value::Array(names) = Client::connect(port).call(&["COMMAND", "LIST"]) else { panic!("not an array") };
    let mut client = strong(&cluster.nodes[0]);
    for name in names.iter().map(Value::to_string).filter(|name| !name.contains('|')) {
        let response = client.run(&format!("EVAL return(redis.pcall({name})) 0"));
        assert!(!response.contains("Unknown Redis command"), "{name} is neither supported nor rejected: {response}");
    }
    let script = "EVAL redis.call('set','k',1);pcall(redis.pcall,'publish','c',1) 0";
    client.expect(&[(script, "-ERR the 'publish' command is not supported in scripts"), ("EXISTS k", ":0")]);
}
