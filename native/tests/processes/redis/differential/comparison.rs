//! Runs single commands, pipelines and transactions on both servers, and reports the responses that differ.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::super::client::{Client, Value};
use super::equivalence::{are_equivalent, name};
use super::generator::{Args, Generator, Target};
use super::grammar::DATABASES;

/// The number of commands after which all keys are compared and deleted.
const EPOCH_COMMANDS: u64 = 3_000;
/// The number of differences at which a run stops.
const DIFFERENCES_MAX: usize = 20;
/// The number of earlier commands that a report shows.
const CONTEXT_COMMANDS: usize = 6;

/// One connection to each server.
struct Connection {
    redis: Client,
    quorate: Client,
    /// The commands since `MULTI`.
    queued: Vec<Args>,
}

struct Comparison {
    target: Target,
    /// One in RESP2, and one in RESP3.
    connections: [Connection; 2],
    /// The commands of this epoch, each with the index of its connection.
    history: Vec<(usize, Args)>,
    /// The names of the commands that have run without an error.
    succeeded: BTreeSet<String>,
}

/// Compares the responses to `count` commands. `ports` are those of Redis and of Quorate.
pub(super) fn run(ports: [u16; 2], target: Target, seed: u64, count: u64) {
    let (mut generator, mut succeeded, mut differences, mut sent) =
        (Generator::new(target, seed), BTreeSet::new(), vec![], 0);
    while sent < count && differences.len() < DIFFERENCES_MAX {
        let mut comparison = Comparison::new(ports, target);
        // A difference may leave the keys different, so it ends its epoch.
        differences.extend(comparison.epoch(&mut generator, EPOCH_COMMANDS.min(count - sent)).err());
        sent += comparison.history.len() as u64;
        succeeded.append(&mut comparison.succeeded);
    }
    assert!(differences.is_empty(), "{target:?}, seed {seed}, {sent} commands:\n\n{}", differences.join("\n"));
    let names = quorate_redis::table::groups().flat_map(|(_, specs)| specs).map(|spec| spec.name);
    let names = names.filter(|name| target.supports(&words(name)));
    // `MEMORY USAGE` depends on each server's encodings.
    let untested: Vec<_> = names.filter(|name| *name != "memory" && !succeeded.contains(*name)).collect();
    assert!(untested.is_empty(), "{untested:?} never succeeded: add templates to grammar.rs, or run more commands");
}

fn words(line: &str) -> Args {
    line.split(' ').map(Vec::from).collect()
}

impl Comparison {
    /// Connects, and deletes all keys.
    fn new(ports: [u16; 2], target: Target) -> Self {
        let connections = ["HELLO 2", "HELLO 3"].map(|hello| {
            let [redis, quorate] = ports.map(|port| {
                let mut client = Client::connect(port);
                assert!(!client.run(hello).starts_with('-'));
                client.expect(&[("FLUSHALL", "+OK")]);
                client
            });
            Connection { redis, quorate, queued: Vec::new() }
        });
        Self { target, connections, history: Vec::new(), succeeded: BTreeSet::new() }
    }

    /// Sends at least `count` commands, and then compares all keys. Stops at the first difference.
    fn epoch(&mut self, generator: &mut Generator, count: u64) -> Result<(), String> {
        while (self.history.len() as u64) < count {
            let on = generator.below(2) as usize;
            let commands = match generator.below(if self.target == Target::Strong { 10 } else { 7 }) {
                0..3 => generator.commands(1, false),
                3..6 => generator.commands(25, false),
                6 => generator.transaction(),
                7 => [vec![generator.watch()], generator.commands(2, false), generator.transaction()].concat(),
                _ => {
                    self.send(on, &[generator.watch()])?;
                    self.send(1 - on, &generator.commands(2, false))?;
                    generator.transaction()
                }
            };
            let per_write = if generator.below(10) == 0 { 1 } else { commands.len() };
            commands.chunks(per_write).try_for_each(|commands| self.send(on, commands))?;
        }
        let sent = self.history.len();
        self.compare_keys()?;
        self.history.truncate(sent);
        Ok(())
    }

    /// Reads every key as every type.
    fn compare_keys(&mut self) -> Result<(), String> {
        const READS: [&str; 7] =
            ["type", "pexpiretime", "get", "hgetall", "smembers", "lrange 0 -1", "zrange 0 -1 withscores"];
        for database in DATABASES {
            self.send(0, &[words(&format!("select {database}")), words("keys *")])?;
            let Value::Array(keys) = self.connections[0].redis.call(&["keys", "*"]) else { panic!("not an array") };
            for key in keys {
                let Value::Bulk(key) = key else { panic!("not a key") };
                let mut reads = Vec::from(READS.map(words));
                reads.retain(|read| self.target.supports(read));
                reads.iter_mut().for_each(|read| read.insert(1, key.clone()));
                self.send(0, &reads)?;
            }
        }
        Ok(())
    }

    /// Sends commands in one write to each server, and compares the responses.
    fn send(&mut self, on: usize, commands: &[Args]) -> Result<(), String> {
        let Connection { redis, quorate, .. } = &mut self.connections[on];
        redis.send(commands);
        quorate.send(commands);
        let responses: Vec<_> = commands.iter().map(|_| (redis.read(), quorate.read())).collect();
        for (args, (redis, quorate)) in commands.iter().zip(responses) {
            self.history.push((on, args.clone()));
            let queued = &mut self.connections[on].queued;
            match (name(args).as_str(), &redis, &quorate) {
                ("multi", ..) => queued.clear(),
                (_, Value::Status(status), _) if status == "QUEUED" => queued.push(args.clone()),
                ("exec", Value::Array(redis), Value::Array(quorate)) if redis.len() == quorate.len() => {
                    for (args, (redis, quorate)) in std::mem::take(queued).iter().zip(redis.iter().zip(quorate)) {
                        self.compare(on, args, redis, quorate)?;
                    }
                    continue;
                }
                _ => {}
            }
            self.compare(on, args, &redis, &quorate)?;
        }
        Ok(())
    }

    fn compare(&mut self, on: usize, args: &Args, redis: &Value, quorate: &Value) -> Result<(), String> {
        if are_equivalent(self.target, args, redis, quorate) {
            if !matches!(redis, Value::Error(_)) && *redis != Value::Status("QUEUED".into()) {
                self.succeeded.insert(name(args));
            }
            return Ok(());
        }
        let show = |on: usize, args: &Args| {
            let args: Vec<_> = args.iter().map(|arg| format!("\"{}\"", arg.escape_ascii())).collect();
            format!("RESP{}: {}", 2 + on, args.join(" "))
        };
        let mut report = format!("{}\n  Redis:   {redis}\n  Quorate: {quorate}\n", show(on, args));
        // The result of `EXEC` depends on the commands since `WATCH`, and any other on those with the same key.
        let earlier = self.history.iter().rev().skip(1);
        let related: Vec<_> = match args.get(1) {
            Some(key) => earlier.filter(|(_, other)| other.contains(key)).take(CONTEXT_COMMANDS).collect(),
            None => earlier.take(2 * CONTEXT_COMMANDS).collect(),
        };
        for (on, args) in related {
            writeln!(report, "    after {}", show(*on, args)).expect("a string grows");
        }
        Err(report)
    }
}
