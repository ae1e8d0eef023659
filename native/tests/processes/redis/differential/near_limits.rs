//! Generates commands, transactions and scripts near every limit, and runs them three times: on Quorate in pipelines, on
//! Quorate one by one in another database, and on Redis. Redis gets only the steps that Quorate has not rejected, so it
//! ends with the same keys only if a rejection changes nothing.

use quorate_core::rng::Rng;

use super::super::client::{Client, Value};

/// A part of each error that Redis does not have.
const LIMITS: &[&str] = &[
    "a field with its value, has at most",
    "string exceeds maximum",
    "key is too long",
    "a negative count may ask",
    "too long for LCS",
    "at most 10000 keys",
    "may read at most",
    "would write more than",
    "would return more than",
    "of memory",
    "not supported in scripts",
];
const DISK_FULL: &str = "OOM the disks";
const MIB: u64 = 1 << 20;

/// Runs the commands in its arguments, each a JSON array.
const SCRIPT: &str =
    "local r = {} for i, c in ipairs(ARGV) do r[i] = redis.pcall(unpack(cjson.decode(c))) end return r";
const SMALL_KEYS: [&str; 3] = ["a", "b", "c"];
/// Eight values that fill the limit on reads.
const LARGE_KEYS: &str = "big0 big1 big2 big3 big4 big5 big6 big7";
/// The number of kinds of [`edge`] cases.
const EDGES: u64 = 13;

/// A command, a script, or the commands from `MULTI` to `EXEC`.
type Step = Vec<Vec<String>>;

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(String::from).collect()
}

fn numbered(count: u64) -> String {
    (0..count).map(|number| format!("n{number}")).collect::<Vec<_>>().join(" ")
}

/// Returns commands that reach a limit exactly, or exceed it if `extra` is 1. The first two only make a collection large.
fn edge(kind: u64, extra: u64) -> Vec<String> {
    let repeat = |text: &str, count: u64| text.repeat(count as usize);
    match kind {
        0 => vec!["LTRIM list 0 997".into(), format!("RPUSH list{}", repeat(" x", 2 + extra))],
        1 => vec![format!("HSET hash f {}", repeat("v", 65_535 + extra))],
        2 => vec![format!("SETRANGE wide {} x", MIB - 1 + extra), "DEL wide".into()],
        3 => vec![format!("INCR {}", repeat("k", 1_016 + extra))],
        4 => vec![format!("SRANDMEMBER set -{}", 3 + 9_998 * extra)],
        5 => vec![format!("LCS big0 {} LEN", ["absent", "big1"][extra as usize])],
        6 => vec![format!("MGET {}", numbered(997 + 9_004 * extra))],
        7 => format!("{LARGE_KEYS}{}", repeat(" set", extra)).split(' ').map(|key| format!("TYPE {key}")).collect(),
        8 => vec![
            format!("SETRANGE x {} x", MIB - 1),
            "COPY x x2".into(),
            "COPY x x3".into(),
            format!("SETRANGE y {} x", MIB - 400),
            format!("SETRANGE z {} x", 100 + 400 * extra),
            "DEL x x2 x3 y z".into(),
        ],
        9 => vec![format!("MGET{}", repeat(" big0", 3 + 5 * extra))],
        10 => vec![format!("EVAL return#('x'):rep({}) 0", MIB + 16 * MIB * extra)],
        11 => vec![format!("HSET wide {} {}", repeat("f", 32_768 + extra), repeat("v", MIB)), "DEL wide".into()],
        _ => {
            vec![format!("EVAL redis.call('incr','a');return(redis.pcall('{}')) 0", ["ping", "dbsize"][extra as usize])]
        }
    }
}

pub(super) struct Servers {
    redis: Client,
    pipelined: Client,
    alone: Client,
    rng: Rng,
    /// The errors of the rejected steps.
    rejections: String,
}

impl Servers {
    pub(super) fn new(redis_port: u16, port: u16, seed: u64) -> Self {
        let [redis, pipelined, mut alone] = [redis_port, port, port].map(Client::connect);
        alone.expect(&[("SELECT 1", "+OK")]);
        let mut servers =
            Self { redis, pipelined, alone, rng: Rng::labelled(seed, "limits"), rejections: String::new() };
        let large = LARGE_KEYS.split(' ').map(|key| format!("SETRANGE {key} {} x", MIB - 1));
        for line in large.chain([format!("RPUSH list {}", numbered(1_000)), "SADD set one".into()]) {
            servers.run(&[vec![words(&line)]], &[]);
        }
        servers
    }

    /// Compares about `count` random steps, and a transaction beyond each limit.
    pub(super) fn compare(&mut self, count: u64) {
        for round in 0..EDGES.max(count / 8) {
            let mut steps: Vec<Step> = (0..7).flat_map(|_| self.steps()).collect();
            let beyond = [vec!["INCR a".into()], edge(round % EDGES, 1)].concat();
            steps.insert(self.rng.below(7) as usize, transaction(&beyond));
            steps.push(vec![words(&format!("EXISTS set {LARGE_KEYS} {}", numbered(self.rng.between(985, 995))))]);
            self.run(&steps, LIMITS);
            self.compare_keys();
        }
        assert_eq!(LIMITS.iter().find(|limit| !self.rejections.contains(**limit)), None, "a limit was never exceeded");
    }

    /// Compares steps on a full disk, where only those that write may fail.
    pub(super) fn compare_without_space(&mut self, count: u64) {
        for _ in 0..count / 8 {
            // Whether a delete fits depends on the space that the node has freed meanwhile.
            let mut steps: Vec<Step> = (0..8).flat_map(|_| self.steps()).collect();
            steps.retain(|step| !step.concat().concat().contains("DEL"));
            self.run(&steps, &[LIMITS, &[DISK_FULL]].concat());
            self.compare_keys();
        }
        assert!(self.rejections.contains(DISK_FULL));
    }

    /// Reads the keys in each way that a client can. None may be rejected.
    fn compare_keys(&mut self) {
        let reads =
            ["MGET a b c", "LRANGE list 995 -1", "HSTRLEN hash f", "EXISTS wide x y", "EXPIRETIME a"].map(String::from);
        let mut steps: Vec<Step> = reads.iter().map(|line| vec![words(line)]).collect();
        steps.extend([transaction(&reads), script(&reads, &[])]);
        self.run(&steps, &[]);
    }

    fn ordinary(&mut self) -> String {
        let forms = ["INCR _", "GET _", "SET _ 7", "SET _ text", "DEL _", "SETNX _ 1", "LPUSHX _ x", "RPUSH list _"];
        self.rng.pick(&forms).expect("a form").replace('_', self.rng.pick(&SMALL_KEYS).expect("a key"))
    }

    fn steps(&mut self) -> Vec<Step> {
        let mut lines = vec![self.ordinary()];
        if self.rng.chance(400_000) {
            lines.extend(edge(self.rng.below(EDGES), self.rng.below(2)));
        }
        lines.push(self.ordinary());
        match self.rng.below(3) {
            0 => vec![transaction(&lines)],
            // In a debug build, larger scripts come close to their limit of CPU time.
            1 if lines.concat().len() < 2_000 && !lines.concat().contains("MGET") => {
                vec![script(&lines, &SMALL_KEYS[self.rng.below(4) as usize..])]
            }
            _ => lines.iter().map(|line| vec![words(line)]).collect(),
        }
    }

    /// Runs steps, which may be rejected only with one of these errors.
    fn run(&mut self, steps: &[Step], limits: &[&str]) {
        self.pipelined.send(&steps.concat());
        let pipelined: Vec<Vec<Value>> =
            steps.iter().map(|step| step.iter().map(|_| self.pipelined.read()).collect()).collect();
        for (step, pipelined) in steps.iter().zip(pipelined) {
            let call = |client: &mut Client| step.iter().map(|args| client.call(args)).collect::<Vec<_>>();
            let alone = call(&mut self.alone);
            assert_same(step, "in a pipeline", &alone, &pipelined);
            let errors =
                alone.iter().filter(|value| matches!(value, Value::Error(_))).map(Value::to_string).collect::<String>();
            if limits.iter().any(|limit| errors.contains(limit)) && step[0][0] != "EXISTS" {
                self.rejections += &errors;
            } else {
                assert_same(step, "on Redis", &alone, &call(&mut self.redis));
            }
        }
    }
}

fn transaction(lines: &[String]) -> Step {
    [vec![words("MULTI")], lines.iter().map(|line| words(line)).collect(), vec![words("EXEC")]].concat()
}

fn script(lines: &[String], declared: &[&str]) -> Step {
    let mut args = vec!["EVAL".into(), SCRIPT.into(), declared.len().to_string()];
    args.extend(declared.iter().map(|key| (*key).to_owned()));
    args.extend(lines.iter().map(|line| serde_json::json!(words(line)).to_string()));
    vec![args]
}

#[track_caller]
fn assert_same(step: &Step, place: &str, alone: &[Value], other: &[Value]) {
    let show = |values: &[Value]| Value::Array(values.to_vec()).to_string();
    assert!(
        alone == other,
        "{:.600}\n  alone: {:.600}\n  {place}: {:.600}",
        step.concat().join(" "),
        show(alone),
        show(other)
    );
}
