//! What applications build on: numeric conditions, descending listings, and watches that start with the current values.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use quorate::Client;
use quorate::client::strong::{Condition, Entries, Step, Transaction};
use quorate_local::Ports;
use serde_json::{Value, json};

use crate::support::{Cluster, Node, TIMEOUT, quorate, spawn_with_lines, wait_until};

fn transact(node: &Node, transaction: &Value) -> Value {
    node.post("/api/v1/strong/transaction", transaction).json()
}

fn put_all(node: &Node, keys: &[String], value: &Value) {
    for keys in keys.chunks(100) {
        let puts: Vec<_> = keys.iter().map(|key| json!({ "put": key, "value": value })).collect();
        assert_eq!(transact(node, &json!({ "then": puts }))["succeeded"], true);
    }
}

fn single(flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(1, flags);
    wait_until("strong keys are served", || cluster.nodes[0].get("/api/v1/strong/list").status == 200);
    cluster
}

#[test]
fn a_numeric_condition_compares_integers_and_rejects_other_values() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    for (key, value) in [("five", json!(5)), ("max", json!(i64::MAX)), ("thé", json!("5")), ("half", json!(0.5))] {
        put_all(node, &[key.into()], &value);
    }
    for (condition, expected) in [
        (json!({ "key": "five", "at_least": 5 }), Ok(true)),
        (json!({ "key": "five", "at_least": 6 }), Ok(false)),
        (json!({ "key": "five", "at_most": 4 }), Ok(false)),
        (json!({ "key": "five", "at_least": -1, "at_most": 5.0 }), Ok(true)),
        (json!({ "key": "absent", "at_least": 0, "at_most": 0 }), Ok(true)),
        (json!({ "key": "max", "at_most": i64::MAX - 1 }), Ok(false)),
        (json!({ "key": "thé", "at_least": 1 }), Err("\"thé\" is not an integer")),
        (json!({ "key": "half", "at_most": 1 }), Err("not an integer")),
    ] {
        let response = transact(node, &json!({ "if": [condition], "then": [{ "get": "five" }] }));
        match expected {
            Ok(holds) => assert_eq!(response["succeeded"], holds, "{condition}: {response}"),
            Err(part) => assert!(response["error"]["message"].as_str().expect("an error").contains(part), "{response}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_sale_is_one_transaction_and_none_oversells_while_a_node_is_isolated() {
    let cluster = quorate_local::Cluster::start(env!("CARGO_BIN_EXE_quorate"), 3, &Ports::TESTS, &[]).expect("starts");
    let addresses = cluster.nodes().iter().map(|node| node.address.to_string());
    let strong = Client::connect(addresses).await.expect("connects").strong();
    strong.put("stock", json!(100)).await.expect("writes");
    cluster.isolate(2);
    let sale = Transaction {
        conditions: vec![Condition::AtLeast("stock".into(), 1)],
        then: vec![Step::Add { key: "stock".into(), amount: -1 }],
        ..Transaction::default()
    };
    let buyer = async |_| {
        let mut bought = 0;
        while strong.transaction(&sale).await.expect("the majority decides").succeeded {
            bought += 1;
        }
        bought
    };
    assert_eq!(join_all((0..32).map(buyer)).await.into_iter().sum::<u32>(), 100);
    assert_eq!(strong.get("stock").await.expect("reads").expect("it exists").value.bytes, "0");
}

/// Follows the cursors of a listing, and returns its keys.
fn listed(node: &Node, query: &str, cursor: &str) -> Vec<String> {
    let mut keys = Vec::new();
    let mut resumed = String::new();
    loop {
        let page = node.get(&format!("/api/v1/strong/list?{query}{resumed}")).json();
        let entries = page["keys"].as_array().unwrap_or_else(|| panic!("{query}: {page}"));
        keys.extend(entries.iter().map(|entry| entry["key"].as_str().expect("a key").to_owned()));
        match page["next"].as_str() {
            Some(next) => resumed = format!("&{cursor}={next}"),
            None => return keys,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_descending_listing_is_the_ascending_one_reversed() {
    for engine in ["lsm", "btree"] {
        let mut cluster = single(&["--storage", engine]);
        let keys: Vec<_> = (0..900).map(|number| format!("order/{number:03}")).collect();
        put_all(&cluster.nodes[0], &keys, &json!(1));
        // Now the engine has those rows, and the later changes are in memory.
        cluster.nodes[0].terminate();
        cluster.restart(0);
        let node = &cluster.nodes[0];
        wait_until("strong keys are served", || node.get("/api/v1/strong/list?limit=1").status == 200);
        let before = node.get("/api/v1/strong/list?limit=1").json()["revision"].clone();
        for keys in keys[500..850].chunks(100) {
            transact(node, &json!({ "then": keys.iter().map(|key| json!({ "delete": key })).collect::<Vec<_>>() }));
        }
        for key in ["order", "order/400x", "order/899", "order0"] {
            put_all(node, &[key.into()], &json!("x".repeat(700_000)));
        }
        for query in [
            "limit=10000",
            "prefix=order/&limit=70",
            "from=order/399&to=order/402&limit=1",
            "prefix=order/8&stale=true",
            "from=z&to=a",
            &format!("at={before}&limit=333"),
        ] {
            let mut expected = listed(node, query, "from");
            expected.reverse();
            assert_eq!(listed(node, &format!("{query}&reverse=true"), "to"), expected, "{engine}: {query}");
        }
        let strong = Client::connect([node.address()]).await.expect("connects").strong();
        let names = async |entries: Entries| entries.map_ok(|entry| entry.key).try_collect::<Vec<_>>().await;
        let found = names(strong.list_reverse("order/", "order/498"..="order/850")).await.expect("lists");
        assert_eq!(found, ["order/850", "order/499", "order/498"]);
        let shown = node.cli(&["strong", "list", "--reverse", "--to", "order/002", "--from", "order/"]);
        assert_eq!(shown.as_deref(), Ok("order/001  1\norder/000  1\n"));
    }
}

/// Opens a watch, and yields the data of its events.
fn events(node: &Node, query: &str, last_id: Option<u64>) -> impl Iterator<Item = Value> + use<> {
    let mut stream = TcpStream::connect(node.address()).expect("connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let header = last_id.map(|id| format!("Last-Event-ID: {id}\r\n")).unwrap_or_default();
    write!(stream, "GET /api/v1/strong/watch?{query} HTTP/1.0\r\nHost: localhost\r\n{header}\r\n").expect("writes");
    let lines = BufReader::new(stream).lines().map(|line| line.expect("a line"));
    lines.filter_map(|line| Some(serde_json::from_str(line.strip_prefix("data: ")?).expect("JSON")))
}

#[test]
fn a_watch_starts_with_the_keys_of_one_revision_and_misses_no_later_change() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let keys: Vec<_> = (0..1_000).map(|number| format!("flag/{number:03}")).collect();
    put_all(node, &keys, &json!(0));
    put_all(node, &["other".into()], &json!(0));
    let query = "prefix=flag/&initial=true";
    let mut watch = events(node, query, None);
    let mut known = BTreeMap::new();
    let mut first = watch.next();
    let revision = first.as_ref().and_then(|event| event["revision"].as_u64()).expect("a revision");
    put_all(node, &keys[999..], &json!(1));
    while let Some(page) = first.take().or_else(|| watch.next()).filter(|event| event["ready"] != true) {
        assert_eq!((&page["initial"], &page["revision"]), (&json!(true), &json!(revision)));
        let changes = page["changes"].as_array().expect("keys").iter();
        known.extend(changes.map(|entry| (entry["key"].as_str().expect("a key").to_owned(), entry["value"].clone())));
    }
    assert_eq!(known, keys.iter().map(|key| (key.clone(), json!(0))).collect());
    let change = watch.next().expect("a change");
    assert_eq!((&change["revision"], &change["changes"][0]["value"]), (&json!(revision + 1), &json!(1)));

    assert_eq!(events(node, query, Some(revision)).next(), Some(change), "it resumes");
    node.cli(&["strong", "advance"]).expect("it compacts the history");
    assert_eq!(events(node, query, Some(revision)).next().expect("an event")["initial"], true, "it starts over");
    assert_eq!(events(node, "prefix=none&initial=true", None).next().expect("an event")["ready"], true);
    assert_eq!(node.get("/api/v1/strong/watch?initial=true&since=1").status, 400);

    let watch = ["strong", "watch", "--initial", "--prefix", "other", "--endpoint", &node.address()];
    let (_watch, lines) = spawn_with_lines(&mut quorate(&watch));
    let next = || lines.recv_timeout(TIMEOUT).expect("a line").split_once("  ").expect("a revision").1.to_owned();
    assert_eq!([next(), next()], ["put     other  0", "ready"]);
    put_all(node, &["other".into()], &json!(1));
    assert_eq!(next(), "put     other  1");
}
