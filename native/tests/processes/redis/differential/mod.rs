//! Sends the same seeded random commands to `redis-server` 7.0 and to each port, and compares their responses.
//! `QUORATE_SEED` chooses other commands, and `QUORATE_REDIS_COMMANDS` more of them.

mod comparison;
mod equivalence;
mod eventual;
mod generator;
mod grammar;

use std::net::TcpStream;
use std::process::{Command, Stdio};

use quorate_local::Process;

use self::generator::Target;
use super::{eventual_port, start, strong_port};
use crate::support::{free_port, skip, wait_until};

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a number"))
}

#[test]
fn random_commands_get_the_responses_of_redis() {
    let version = Command::new("redis-server").arg("--version").output();
    if !version.is_ok_and(|output| output.stdout.starts_with(b"Redis server v=7.0.")) {
        return skip("redis-server 7.0 is not installed");
    }
    let (directory, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let mut redis = Command::new("redis-server");
    redis.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]).current_dir(&directory);
    // Hashes with long values then keep their order too.
    redis.args(["--hash-max-listpack-value", "65536"]).stdout(Stdio::null());
    let _redis = Process::spawn(&mut redis).expect("redis-server starts");
    let cluster = start(1, &[]);
    wait_until("redis-server listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());

    let (seed, count) = (setting("QUORATE_SEED", 1), setting("QUORATE_REDIS_COMMANDS", 6_000));
    let node = &cluster.nodes[0];
    comparison::run([port, strong_port(node)], Target::Strong, seed, count);
    comparison::run([port, eventual_port(node)], Target::Siblings, seed, count / 2);
    node.cli(&["layout", "apply", "--strategy", "redis/=lww", "--yes"]).expect("a valid strategy");
    wait_until("the strategy applies", || super::eventual(node).run("SET k v XX") == "nil");
    comparison::run([port, eventual_port(node)], Target::Lww, seed.wrapping_add(1), count / 2);
}
