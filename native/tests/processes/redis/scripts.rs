//! Lua scripts and their cache.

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
    assert_eq!(responses[3].matches("exceeded 100 ms of CPU time; its writes were discarded").count(), 2);
    client.expect(&[("EXISTS a", ":0"), (&format!("EVAL {INCREMENT} 1 a"), ":1")]);
}
