//! Size and memory limits on the strong port.

use super::client::{Value, encode};
use super::{eventual, start, strong};
use crate::support::wait_until;

#[test]
fn a_command_above_a_limit_gets_an_error_and_keeps_the_connection() {
    let cluster = start(1, &["--max-value-size", "100KiB"]);
    let set = |bytes: usize| format!("SET k {}", "v".repeat(bytes));
    let keys = (0..10_001).fold("MGET".to_owned(), |line, key| format!("{line} {key}"));
    strong(&cluster.nodes[0]).expect(&[
        (&set(102_400), "+OK"),
        (&set(102_401), "-ERR an argument of 102401 bytes exceeds this port's limit of 102400 bytes"),
        (&format!("GET {}", "k".repeat(1_024)), "-ERR key is too long"),
        (&keys, "-ERR a command or transaction may use at most 10000 keys: split it. Nothing"),
        (&format!("MGET{}", " k".repeat(350_000)), "-ERR the command exceeds the limit of 16879616 bytes"),
        ("MULTI", "+OK"),
        ("DEL k", "+QUEUED"),
        (&set(102_401), "-ERR an argument"),
        ("EXEC", "-EXECABORT"),
        ("STRLEN k", ":102400"),
    ]);
}

#[test]
fn a_pipeline_that_is_too_large_for_one_request_is_split_but_a_transaction_is_not() {
    let cluster = start(1, &[]);
    let mut client = strong(&cluster.nodes[0]);
    // Short commands with large effects, and then with large responses.
    let lines = ["a", "b", "c", "d", "e", "f", "g"].map(|key| format!("SETRANGE {key} 599999 x"));
    client.expect(&lines.each_ref().map(|line| (&**line, ":600000")));
    client.send(&vec![vec!["GET", "a"]; 15]);
    assert!((0..15).all(|_| matches!(client.read(), Value::Bulk(bytes) if bytes.len() == 600_000)));
    client.expect(&[("MULTI", "+OK"), ("APPEND a y", "+QUEUED")]);
    client.expect(&lines.each_ref().map(|line| (&**line, "+QUEUED")));
    client.expect(&[("EXEC", "-EXECABORT"), ("STRLEN a", ":600000")]);
    (0..14).for_each(|key| client.expect(&[(&format!("COPY a {key}"), ":1")]));
    let guarded = "if redis.call('exists', 'a') == 0 then for key = 0, 13 do redis.call('del', key) end end return 1";
    assert_eq!(
        client.call(&["EVAL", guarded, "0"]),
        Value::Integer(1),
        "keys in a branch that is not taken do not count"
    );
}

#[test]
fn deletes_and_existence_checks_of_any_size_succeed_on_both_ports() {
    let cluster = start(1, &[]);
    let large: Vec<_> = (0..18).map(|number| format!("large{number}")).collect();
    let value = "v".repeat(1 << 20);
    let absent = (0..10_100).map(|number| format!("absent{number}")).collect::<Vec<_>>().join(" ");
    // More than the memory of any other command.
    let repeated = format!(" {}", "k".repeat(1_000)).repeat(17_100);
    for mut client in [strong, eventual].map(|connect| connect(&cluster.nodes[0])) {
        large.iter().for_each(|key| assert_eq!(client.call(&["SET", key, &value]).to_string(), "+OK"));
        client.send(&vec![vec!["GET", "large0"]; 35]);
        assert!((0..35).all(|_| matches!(client.read(), Value::Bulk(_))), "the responses to a pipeline have no limit");
        let large = large.join(" ");
        client.expect(&[
            ("MSET a 1 b 2", "+OK"),
            (&format!("EXISTS a {large} {absent} a"), ":20"),
            (&format!("UNLINK a{repeated} a"), ":1"),
            ("MULTI", "+OK"),
            (&format!("DEL {large} large0"), "+QUEUED"),
            ("PING", "+QUEUED"),
            ("EXISTS b large17", "+QUEUED"),
            (&format!("DEL {absent} b"), "+QUEUED"),
            ("EXEC", "[:18, +PONG, :1, :1]"),
            ("DBSIZE", ":0"),
        ]);
    }
}

#[test]
fn stalled_clients_are_closed_when_memory_is_short_and_idle_ones_are_not() {
    let cluster = start(1, &["--client-memory", "32MiB"]);
    let node = &cluster.nodes[0];
    let (mut idle, value) = (strong(node), "v".repeat(1_000_000));
    assert_eq!(idle.run(&format!("SET k {value}")), "+OK");
    let stall = |_| {
        let mut client = strong(node);
        client.send_bytes(&encode(&["GET", "k"]).repeat(2));
        client
    };
    let stalled: Vec<_> = (0..12).map(stall).collect();
    let open = || node.metric("quorate_redis_connections{port=\"strong\"}");
    wait_until("responses pile up", || node.metric("quorate_client_memory_bytes{share=\"requests\"}") > 0);
    wait_until("a stalled client is closed", || open() <= stalled.len());
    assert_eq!(idle.run("PING"), "+PONG");
    drop(stalled);
    wait_until("the memory is released", || node.metric("quorate_client_memory_bytes{share=\"requests\"}") == 0);
}
