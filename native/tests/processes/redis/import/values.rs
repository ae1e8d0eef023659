//! What an import stores, and what it skips.

use serde_json::json;

use super::{Redis, check, import, keyspaces, run};
use crate::redis::client::Value;
use crate::redis::start;
use crate::support::{Node, wait_until, write_file};

#[test]
fn imported_keys_read_as_in_the_source_also_after_a_second_run() {
    let Some(redis) = Redis::start(&[]) else { return };
    let (cluster, large) = (start(1, &[]), format!("SET large {} EX 9000", "x".repeat(400_000)));
    let many = (0..600).fold("MSET".to_owned(), |line, number| format!("{line} k{number} {number}"));
    let node = &cluster.nodes[0];
    for (flags, port) in keyspaces(node) {
        let mut cases = vec![
            ("SET %ff%25%00/ %00%fe%0d%0a", "GET %ff%25%00/"),
            ("SET  ", "GET "),
            ("SET n 41", "INCR n"),
            ("HSET h  \" a  %ff %fe", "HGETALL h"),
            ("SADD s  %ff quorate-base64:/w==", "SMISMEMBER s  %ff quorate-base64:/w== x"),
            ("SADD retyped a", "TYPE retyped"),
            (large.as_str(), "GET large"),
            (many.as_str(), "DBSIZE"),
        ];
        if flags.is_empty() {
            cases.push(("RPUSH l b  %ff b", "LRANGE l 0 -1"));
            cases.push(("ZADD z inf a -inf %ff 0.5 c 0.5 b", "ZRANGE z 0 -1 WITHSCORES"));
            cases.push(("SET forever v PXAT 9000000000000000000", "EXPIRE forever 8000000000000000 GT"));
        }
        let (writes, reads): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
        let first = [&["FLUSHALL"], &writes[..], &["EXPIRE h 9000", "SELECT 15", "SET n other"]].concat();
        for changes in [&first[..], &["HDEL h a", "PERSIST h", "SREM s %ff", "SET retyped v", "DECRBY n 9"]] {
            redis.run(changes);
            check(import(node, &redis.url(), &[flags, &["--replace"]].concat()), 0, &["keys imported, 0 skipped\n"]);
            for read in &reads {
                let (found, expected) = (run(port, &[read]), redis.run(&[read]));
                // A repeated increment may count twice.
                let is_repeated = *read == "INCR n" && found == redis.run(&[read]);
                assert!(found == expected || is_repeated, "{flags:?} {read}: {found}, not {expected}");
            }
            for read in ["TTL h", "TTL large", "TTL n"] {
                let [found, expected] = [port, redis.port].map(|port| run(port, &[read]) > Value::Integer(0));
                assert_eq!(found, expected, "{flags:?} {read}");
            }
        }
        assert_eq!(run(port, &["SELECT 15", "GET n"]).to_string(), "\"other\"");
    }
    for key in ["h", "retyped", "k1"] {
        let (path, raw) = (format!("/api/v1/data/redis%2F0%2F{key}"), [("Accept", "application/octet-stream")]);
        wait_until("the key has no siblings", || node.request("GET", &path, &raw, b"").status == 200);
    }
}

#[test]
fn a_dry_run_names_the_keys_that_an_import_skips() {
    let Some(redis) = Redis::start(&["--databases", "17"]) else { return };
    let cluster = start(1, &["--max-value-size", "100"]);
    let members = |count| (0..count).map(|number| number.to_string()).collect::<Vec<_>>().join(" ");
    // The command, and the reason for skipping its key as a strong and as an eventual key.
    let cases = [
        ("SETRANGE fits 99 x".into(), ["", ""]),
        ("SETRANGE long 100 x".into(), ["101 bytes"; 2]),
        (format!("SADD full {}", members(1_000)), ["", ""]),
        (format!("SADD many {}", members(1_001)), ["", "1001 members"]),
        (format!("SADD binary {}", "%ff".repeat(65_536)), ["", "stored form"]),
        (format!("SADD wide {}", "x".repeat(65_537)), ["", "65536 bytes"]),
        (format!("HSET huge f {}", "x".repeat(4_200_000)), ["at most 1081344 bytes", "65536 bytes"]),
        (format!("SET {} v", "k".repeat(1_016)), ["", ""]),
        (format!("SET {} v", "k".repeat(1_017)), ["1024 bytes"; 2]),
        ("XADD stream * f v".into(), ["type stream"; 2]),
        ("RPUSH list a".into(), ["", "a list"]),
        ("ZADD zset 1 a".into(), ["", "a zset"]),
        ("SET century v EX 3153600000".into(), ["", "ten years"]),
    ];
    redis.run(&cases.iter().map(|(line, _)| line.as_str()).chain(["SELECT 16", "SET %ff v"]).collect::<Vec<_>>());
    for (index, (flags, port)) in keyspaces(&cluster.nodes[0]).into_iter().enumerate() {
        for (mode, writes) in [(&["--dry-run"][..], false), (&[], true)] {
            let command = import(&cluster.nodes[0], &redis.url(), &[flags, mode].concat());
            let output = check(command, 1, &[r#""\xff" in database 16"#]);
            for (line, reasons) in &cases {
                let key = line.split(' ').nth(1).expect("a key");
                let named = output.lines().find(|line| line.contains(&format!("\"{key}\" in database 0")));
                let reason = reasons[index];
                assert_eq!(
                    named.map(|line| line.contains(reason)),
                    (!reason.is_empty()).then_some(true),
                    "{key}: {output}"
                );
            }
            let stored = cases.iter().filter(|(_, reasons)| writes && reasons[index].is_empty()).count();
            assert_eq!(run(port, &["DBSIZE"]).to_string(), format!(":{stored}"));
        }
    }
}

#[test]
fn a_repeated_import_keeps_what_clients_have_written() {
    let Some(redis) = Redis::start(&[]) else { return };
    let cluster = start(1, &[]);
    let node = &cluster.nodes[0];
    redis.run(&["MSET n 100 text old", "HSET h f old", "SADD s old", "SET lease v EX 9000"]);
    redis.run(&["SADD same-set %09 %ff b", "HSET same-hash %0d %09", "SET same-lease v EX 9000"]);
    for (flags, port) in keyspaces(node) {
        check(import(node, &redis.url(), flags), 0, &["8 keys imported"]);
        run(port, &["SET n 150", "SET text new", "HSET h f new", "SADD s new", "PERSIST lease"]);
        for mode in [&["--dry-run"][..], &[]] {
            check(import(node, &redis.url(), &[flags, mode].concat()), 0, &["3 keys ", "5 keys differ"]);
        }
        let found =
            ["GET n", "GET text", "HGET h f", "SCARD s", "TTL lease"].map(|read| run(port, &[read]).to_string());
        assert_eq!(found, ["\"150\"", "\"new\"", "\"new\"", ":2", ":-1"], "{flags:?}");
    }
}

#[test]
fn large_collections_are_imported_whole_and_once() {
    let Some(redis) = Redis::start(&[]) else { return };
    let cluster = start(1, &[]);
    let calls = "r('HSET','h',i,i)r('SADD','s','m'..i)r('LPUSH','l',i)r('ZADD','z',i/7,-i)";
    redis.run(&[&format!("EVAL local%20r=redis.call%20for%20i=1,5000%20do%20{calls}end 0")]);
    check(import(&cluster.nodes[0], &redis.url(), &[]), 0, &["4 keys imported"]);
    let repeated = check(import(&cluster.nodes[0], &redis.url(), &[]), 0, &["4 keys "]);
    assert!(!repeated.contains("differ"), "{repeated}");
    let [(_, port), _] = keyspaces(&cluster.nodes[0]);
    for read in ["HLEN h", "HGET h 4321", "SISMEMBER s m4321", "SCARD s", "LRANGE l 0 -1", "ZRANGE z 0 -1"] {
        assert_eq!(run(port, &[read]), redis.run(&[read]), "{read}");
    }
}

#[test]
fn a_collection_is_judged_by_its_members_and_not_by_its_memory() {
    let Some(redis) = Redis::start(&[]) else { return };
    let cluster = start(1, &[]);
    redis.run(&["EVAL for%20i=1,600000%20do%20redis.call('ZADD','top',i,i)%20end 0", "ZREMRANGEBYRANK top 0 -11"]);
    check(import(&cluster.nodes[0], &redis.url(), &[]), 0, &["1 keys imported"]);
}

#[test]
fn the_database_the_pattern_and_the_token_select_keys_without_a_redis_port() {
    let Some(redis) = Redis::start(&[]) else { return };
    let root = tempfile::tempdir().expect("a directory");
    let tokens = write_file(&root, "tokens", "read reader-0123456789\nwrite writer-0123456789 prefix=redis/0/cart:\n");
    let node = Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    redis.run(&["MSET cart:1 v other v", "SELECT 3", "SET cart:3 v"]);
    for (path, flags, code, parts) in [
        ("", &[][..], 1, &["\"other\" in database 0: it is outside", "1 keys imported, 2 skipped"][..]),
        ("", &["--dry-run", "--json"], 1, &[r#""db":3,"key":"cart:3""#, r#""imported":1,"kept":0,"skipped":2"#]),
        ("/0", &["--pattern", "cart:*", "--eventual"], 0, &["1 keys imported", "database 3 of"]),
        ("", &["--db", "3"], 1, &["0 keys imported, 1 skipped"]),
        ("/99", &[], 1, &["out of range"]),
        ("/1", &["--db", "3"], 2, &["different databases"]),
        ("", &["--dry-run", "--token", "reader-0123456789"], 1, &["role write"]),
    ] {
        let mut command = import(&node, &(redis.url() + path), flags);
        command.env("QUORATE_TOKEN", "writer-0123456789");
        check(command, code, parts);
    }
}

#[test]
fn the_unit_of_ttls_is_validated() {
    let cluster = start(1, &[]);
    for (route, list) in [("batch", "operations"), ("strong/transaction", "then")] {
        for (unit, ttl, part) in
            [("h", 1, "must be s or ms"), ("ms", 0, "ttl_s must be"), ("ms", u64::MAX, "ttl_s must be")]
        {
            let body = json!({ list: [{ "put": "k", "value": 1, "ttl_s": ttl }] });
            let response = cluster.nodes[0].post(&format!("/api/v1/{route}?ttl_unit={unit}"), &body).json();
            assert!(response.to_string().contains(part), "{route} {unit} {ttl}: {response}");
        }
    }
}
