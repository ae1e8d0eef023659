//! Lua scripts and their cache.

use std::collections::BTreeSet;
use std::thread;

use super::client::{Client, Value};
use super::{eventual, start, strong};

/// Has no space, so that it fits into a command line.
const INCREMENT: &str = "return(redis.call('incr',KEYS[1]))";
const DIGEST: &str = "a79a73d4efb6d4d8861290b54f6770d6422c2144";

#[test]
fn each_node_caches_scripts_and_any_leader_runs_them() {
    let cluster = start(3, &[]);
    let (load, run) = (format!("SCRIPT LOAD {INCREMENT}"), format!("EVALSHA {DIGEST} 1 counter"));
    for (index, node) in cluster.nodes.iter().enumerate() {
        strong(node).expect(&[
            (&run, "-NOSCRIPT No matching script. Please use EVAL."),
            (&load, &format!("\"{DIGEST}\"")),
            (&format!("SCRIPT EXISTS {DIGEST} other"), "[:1, :0]"),
            (&run, &format!(":{}", index + 1)),
        ]);
    }
    strong(&cluster.nodes[0]).expect(&[
        ("MULTI", "+OK"),
        (&run, "+QUEUED"),
        ("SCRIPT FLUSH", "+QUEUED"),
        (&run, "+QUEUED"),
        ("EXEC", "[:4, +OK, -NOSCRIPT No matching script. Please use EVAL.]"),
        (&format!("EVAL {INCREMENT} 1 counter"), ":5"),
        (&format!("EVALSHA_RO {DIGEST} 1 counter"), "-ERR Write commands are not allowed from read-only scripts."),
        ("EVAL_RO return(redis.call('get',KEYS[1])) 1 counter", "\"5\""),
        ("EVAL return(ARGV[1]) 0 keyless", "\"keyless\""),
        ("SCRIPT LOAD return(", "-ERR Error compiling script"),
        (&format!("SCRIPT LOAD {}", "-".repeat(65_537)), "-ERR the script is too large"),
        ("SCRIPT KILL", "-NOTBUSY"),
    ]);
    for command in [&load, &run, "EVAL return(1) 0"] {
        assert!(eventual(&cluster.nodes[0]).run(command).contains("--redis-port"), "{command}");
    }
}

#[test]
fn endless_scripts_lose_their_writes_and_release_their_keys() {
    let cluster = start(1, &[]);
    let endless = "redis.call('set', KEYS[1], 1) while true do pcall(function() while true do end end) end";
    let mut client = strong(&cluster.nodes[0]);
    client.send(&[vec!["MULTI"], vec!["EVAL", endless, "1", "a"], vec!["EVAL", endless, "1", "a"], vec!["EXEC"]]);
    let responses = [(); 4].map(|()| client.read().to_string());
    assert_eq!(responses[3], "-EXECABORT Transaction discarded because of: the script exceeded 100 ms of CPU time");
    client.expect(&[("EXISTS a", ":0"), (&format!("EVAL {INCREMENT} 1 a"), ":1")]);
}

#[test]
fn a_script_that_succeeds_on_redis_finishes_or_changes_nothing() {
    let cluster = start(1, &[]);
    let mut client = strong(&cluster.nodes[0]);
    for (script, expected, written) in [
        ("redis.debug('text') return redis.breakpoint()", "nil", ":1"),
        ("return redis.acl_check_cmd and redis.acl_check_cmd('get', 'a')", "nil", ":1"),
        ("return cjson._NAME .. cjson._VERSION", "\"cjson2.1.0\"", ":1"),
        ("local t = 1 for i = 1, 128 do t = {t} end return t", "[[[", ":1"),
        (&" ".repeat(65_536), "-ERR the script is too large", ":0"),
    ] {
        let response = client.call(&["EVAL", &format!("redis.call('set', 'a', 1); {script}"), "1", "a"]).to_string();
        assert!(response.starts_with(expected), "{script:.80}: {response}");
        assert_eq!(client.run("DEL a"), written, "{script:.80}");
    }
}

#[test]
fn concurrent_scripts_derive_keys_from_a_counter_and_get_increasing_times() {
    const INSERT: &str = "local id, time = redis.call('incr', 'next'), redis.call('time') \
        time = time[1] * 1e6 + time[2] return {id, time, redis.call('setnx', 'item:' .. id, 1)}";
    let cluster = start(1, &[]);
    let insert = |mut client: Client| {
        client.send(&vec![vec!["EVAL", INSERT, "0"]; 3]);
        let pipelined = [(); 3].map(|()| client.read());
        [pipelined, [(); 3].map(|()| client.call(&["EVAL", INSERT, "1", "next"]))].concat()
    };
    let clients = [(); 12].map(|()| strong(&cluster.nodes[0])).map(|client| thread::spawn(move || insert(client)));
    let responses: BTreeSet<_> = clients.into_iter().flat_map(|client| client.join().expect("no panic")).collect();
    let mut last_time = Value::Integer(0);
    for (id, response) in (1..).zip(&responses) {
        let Value::Array(fields) = response else { panic!("{response}") };
        assert_eq!([&fields[0], &fields[2]], [&Value::Integer(id), &Value::Integer(1)]);
        assert!(std::mem::replace(&mut last_time, fields[1].clone()) < last_time, "{responses:?}");
    }
    assert_eq!(responses.len(), 72);
}

#[test]
fn the_name_of_an_undeclared_key_may_depend_on_anything() {
    let cluster = start(1, &[]);
    let mut client = strong(&cluster.nodes[0]);
    let chain = "local key = '0' for i = 1, 9 do key = redis.call('get', key) end return key";
    for (command, script, expected) in [
        ("EVAL", "for i = 0, 9 do redis.call('set', i, i + 1) end", "nil"),
        ("EVAL", chain, "\"9\""),
        ("EVAL_RO", chain, "\"9\""),
        ("EVAL", "return redis.call('incr', 'random' .. math.random(1e9))", ":1"),
        ("EVAL", "return redis.call('incr', table.concat(redis.call('time')))", ":1"),
        ("EVAL", "redis.call('select', 1) return redis.call('incr', '5')", ":1"),
        ("EVAL", "while not redis.call('get', '5') do end return redis.call('get', '5')", "\"6\""),
    ] {
        assert_eq!(client.call(&[command, script, "0"]).to_string(), expected, "{script}");
    }
}
