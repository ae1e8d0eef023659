//! Strong keys on real nodes: conditions and transactions, and no loss while leaders die.

use std::time::{Duration, Instant};

use quorate::Client;
use quorate::client::ErrorKind;
use quorate::client::strong::{Attempt, Change, Changes, Expected, KeyChange, Step, StepResult, Strong, Transaction};
use serde_json::{Value, json};

use crate::support::http::Response;
use crate::support::{Cluster, Node, PATIENCE, eventually, quorate, run};

fn path(key: &str) -> String {
    format!("/api/v1/strong/data/{key}")
}

fn put(node: &Node, key: &str, headers: &[(&str, &str)], value: &Value) -> Response {
    let headers = [headers, &[("Content-Type", "application/json")]].concat();
    node.request("PUT", &path(key), &headers, json!({ "value": value }).to_string().as_bytes())
}

fn transact(node: &Node, transaction: &Value) -> Response {
    node.post("/api/v1/strong/transaction", transaction)
}

/// The index of the node that leads.
fn leader(nodes: &[Node]) -> usize {
    eventually("a node leads the strong keys", PATIENCE, || {
        let leads = |node: &&Node| {
            let answer = crate::support::http::send(node.port, "GET", "/api/v1/strong/status", &[], b"");
            answer.is_ok_and(|status| status.json()["leader"] == node.id && status.json()["open"] == true)
        };
        let leader = nodes.iter().find(leads)?;
        nodes.iter().position(|node| node.id == leader.id)
    })
}

/// Starts nodes, and waits until each of them has a vote for the strong keys, and knows it.
fn start(count: usize) -> Cluster {
    let cluster = Cluster::start(count, &[]);
    for node in &cluster.nodes {
        eventually("all nodes vote, and serve strong keys", PATIENCE, || {
            let status = node.get("/api/v1/strong/status").json();
            let voters = status["seats"].as_array()?.iter().filter(|seat| seat["votes"] == true).count();
            // Seats vote before their change is decided. Until then the first voter must not be lost.
            (voters == count && status["votes"] == true && node.get(&path("none")).status == 404).then_some(())
        });
    }
    cluster
}

#[test]
fn a_key_changes_only_as_its_writer_expects() {
    let cluster = start(3);
    let [one, two, three] = &cluster.nodes[..] else { panic!("three nodes") };
    let first = put(one, "a%2Fb", &[("If-None-Match", "*")], &json!({ "n": 1 }));
    assert_eq!(first.status, 200, "{first:?}");
    let tag = first.header("etag").expect("a tag").to_owned();
    assert_eq!(first.json()["revision"], first.json()["created_revision"]);

    let read = two.get(&path("a%2Fb"));
    assert_eq!((read.header("etag"), &read.json()["value"]), (Some(&*tag), &json!({ "n": 1 })));
    let refused = put(three, "a%2Fb", &[("If-None-Match", "*")], &json!(2));
    assert_eq!((refused.status, refused.code()), (412, "precondition_failed".into()));
    assert_eq!(refused.json()["error"]["found"]["value"], json!({ "n": 1 }));
    let second = put(three, "a%2Fb", &[("If-Match", &tag)], &json!(2));
    assert_eq!((second.status, &second.json()["created_revision"]), (200, &first.json()["revision"]));
    assert_eq!(put(one, "a%2Fb", &[("If-Match", &tag)], &json!(3)).status, 412);

    let before = two.get(&format!("{}?at={}", path("a%2Fb"), first.json()["revision"]));
    assert_eq!(before.json()["value"], json!({ "n": 1 }), "{before:?}");
    let bytes = one.request("PUT", &path("image"), &[("Content-Type", "image/png")], &[0, 255]);
    assert_eq!(bytes.status, 200);
    let raw = two.request("GET", &path("image"), &[("Accept", "application/octet-stream")], b"");
    assert_eq!((raw.header("content-type"), &raw.body[..]), (Some("image/png"), &[0, 255][..]));
    let listed = three.get("/api/v1/strong/list?limit=1").json();
    assert_eq!((&listed["keys"][0]["key"], &listed["next"]), (&json!("a/b"), &json!("image")));
    let rest = three.get(&format!("/api/v1/strong/list?from=image&at={}", listed["revision"])).json();
    assert_eq!((&rest["keys"][0]["value_base64"], &rest["next"]), (&json!("AP8="), &Value::Null));

    assert_eq!(one.request("DELETE", &path("image"), &[("If-Match", "1")], b"").status, 412);
    assert_eq!(one.request("DELETE", &path("image"), &[], b"").json()["deleted"], true);
    assert_eq!(one.request("DELETE", &path("image"), &[], b"").json()["deleted"], false);
    let absent = two.get(&path("image"));
    assert!(absent.status == 404 && absent.json()["error"]["revision"].is_u64(), "{absent:?}");
}

#[test]
fn a_transaction_is_done_as_a_whole_and_once() {
    let cluster = start(1);
    let node = &cluster.nodes[0];
    let transfer = json!({
        "if": [{ "key": "from", "value": 10 }],
        "then": [{ "add": "from", "amount": -3 }, { "add": "to", "amount": 3 }, { "get": "to" }],
        "else": [{ "get": "from" }],
    });
    let refused = transact(node, &transfer).json();
    assert_eq!((&refused["succeeded"], &refused["results"]), (&json!(false), &json!([null])));
    assert_eq!(put(node, "from", &[], &json!(10)).status, 200);
    let name = [("Content-Type", "application/json"), ("Idempotency-Key", "transfer 1")];
    let send = || node.request("POST", "/api/v1/strong/transaction", &name, transfer.to_string().as_bytes()).json();
    let done = send();
    assert_eq!((&done["succeeded"], &done["results"][0]["sum"]), (&json!(true), &json!(7)), "{done}");
    assert_eq!(done["results"][2]["value"], 3);
    assert_eq!(send(), done, "the same request, sent again");
    assert_eq!(node.get(&path("from")).json()["value"], 7);

    for (query, status, code) in [
        ("?at=999999", 400, "future_revision"),
        ("?at=1&stale=true", 400, "invalid_argument"),
        ("?timeout_ms=0", 400, "invalid_argument"),
        ("?r=1", 400, "invalid_argument"),
    ] {
        let answer = node.get(&format!("{}{query}", path("from")));
        assert_eq!((answer.status, answer.code()), (status, code.into()), "{query}");
    }
    let text = transact(node, &json!({ "then": [{ "put": "text", "value": "x" }, { "add": "text" }] }));
    assert_eq!((text.status, text.code()), (400, "invalid_argument".into()));
    assert_eq!(node.get(&path("text")).status, 404, "nothing of it was done");
}

/// Adds to a counter, again and again. Returns the sums.
async fn add(strong: Strong, times: usize) -> Vec<i64> {
    let add = Transaction { then: vec![Step::Add { key: "count".into(), amount: 1 }], ..Transaction::default() };
    let mut sums = Vec::new();
    for _ in 0..times {
        match strong.transaction(&add).await.expect("a majority lives").results[..] {
            [StepResult::Sum(sum)] => sums.push(sum),
            ref other => panic!("{other:?}"),
        }
    }
    sums
}

/// Follows the counter until it has this value.
async fn follow(mut changes: Changes, last: i64) -> Vec<i64> {
    let mut seen = Vec::new();
    while seen.last() != Some(&last) {
        let Change { keys, .. } = changes.next().await.expect("the history is there");
        let [KeyChange::Put(entry)] = &keys[..] else { panic!("{keys:?}") };
        seen.push(entry.value.parse().expect("a number"));
    }
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_is_lost_or_done_twice_or_missed_while_leaders_end() {
    const CLIENTS: usize = 8;
    const TIMES: usize = 150;
    let mut cluster = start(3);
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let last = i64::try_from(CLIENTS * TIMES).expect("few");
    let watching = tokio::spawn(follow(client.strong().watch("count", None).await.expect("watches"), last));
    let adding: Vec<_> = (0..CLIENTS).map(|_| tokio::spawn(add(client.strong(), TIMES))).collect();
    let seeds = cluster.addresses();
    for is_killed in [true, false] {
        let leading = leader(&cluster.nodes);
        let node = &mut cluster.nodes[leading];
        if is_killed {
            node.kill();
        } else {
            assert_eq!(node.terminate().code(), Some(0));
        }
        // The others go on before it is back.
        client.strong().put("between", "x").await.expect("two of three live");
        cluster.nodes[leading].start(&seeds);
        cluster.nodes[leading].wait_ready();
    }
    let mut sums = Vec::new();
    for client in adding {
        sums.extend(client.await.expect("it ends"));
    }
    sums.sort_unstable();
    let expected: Vec<i64> = (1..=last).collect();
    assert_eq!(sums, expected, "each addition is acknowledged once, with a sum of its own");
    assert_eq!(watching.await.expect("it ends"), expected, "each change is seen once, in order");
}

#[test]
fn a_minority_refuses_in_time_and_a_majority_has_everything() {
    let mut cluster = start(3);
    assert_eq!(put(&cluster.nodes[0], "kept", &[], &json!("x")).status, 200);
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    let begun = Instant::now();
    for (method, query) in [("GET", "?timeout_ms=300"), ("DELETE", "?timeout_ms=300")] {
        let answer = cluster.nodes[0].request(method, &format!("{}{query}", path("kept")), &[], b"");
        assert_eq!((answer.status, answer.code()), (503, "quorum_not_met".into()), "{method}");
    }
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    assert_eq!(cluster.nodes[0].get(&format!("{}?stale=true", path("kept"))).json()["value"], "x");
    cluster.nodes[0].kill();
    cluster.restart_all();
    leader(&cluster.nodes);
    // The deletion was not acknowledged, and may have been carried out.
    let answer = cluster.nodes[2].get(&path("kept"));
    assert!(answer.status == 404 || answer.json()["value"] == "x", "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_has_one_holder_and_its_token_grows() {
    let cluster = start(1);
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let (strong, ttl) = (client.strong(), Duration::from_secs(2));
    let first = strong.lock("lock", ttl).await.expect("it is free");
    assert!(first.is_held());
    assert!(strong.try_lock("lock", ttl).await.expect("no error").is_none());
    let (waiting, token) = (client.strong(), first.fencing_token());
    let second = tokio::spawn(async move { waiting.lock("lock", ttl).await.expect("it is free at last") });
    assert!(first.release().await.expect("released"));
    let second = second.await.expect("it ends");
    assert!(second.fencing_token() > token);
    // Somebody else takes it away.
    assert!(strong.delete("lock").await.expect("deleted"));
    tokio::time::timeout(PATIENCE, second.lost()).await.expect("its holder is told");
    assert!(!second.is_held());
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_and_commands_see_the_same_keys() {
    let cluster = start(1);
    let node = &cluster.nodes[0];
    let strong = Client::connect(cluster.addresses()).await.expect("connects").strong();
    let ask = |arguments: &[&str]| {
        let output = run(quorate(&["strong"]).args(arguments).args(["--endpoint", &node.address()]));
        let shown = if output.status.success() { output.stdout } else { output.stderr };
        String::from_utf8(shown).expect("text")
    };
    let Attempt::Written(written) = strong.put_if("a", json!(1), Expected::Absent).await.expect("no error") else {
        panic!("it did not exist")
    };
    let Attempt::Refused(Some(found)) = strong.put_if("a", "x", Expected::Absent).await.expect("no error") else {
        panic!("it exists")
    };
    assert_eq!((found.revision, found.created_revision), (written.revision, written.revision));
    assert_eq!(ask(&["get", "a"]), "1\n");
    assert!(ask(&["put", "a", "2", "--if-revision", &written.revision.to_string()]).starts_with("written"));
    assert!(ask(&["put", "a", "3", "--if-absent"]).contains("precondition_failed"));
    assert!(ask(&["transaction", r#"{"then": [{"add": "a", "amount": 5}]}"#]).ends_with("{\"sum\":7}\n"));
    assert_eq!(strong.get("a").await.expect("read").expect("there").value, json!(7).into());
    assert_eq!(ask(&["list"]), "a  7\n");
    assert!(ask(&["status"]).starts_with("leader node-1"));
    assert!(ask(&["delete", "a"]).starts_with("deleted"));
    assert!(ask(&["get", "a"]).contains("not_found"));
    assert_eq!(strong.get("a").await.expect("no error"), None);
    let error = strong.watch("", Some(1_000)).await.expect_err("it does not exist yet");
    assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{error}");
}

#[test]
fn a_backup_has_the_strong_keys_of_one_revision() {
    let (cluster, directory) = (start(1), tempfile::tempdir().expect("a directory"));
    let node = &cluster.nodes[0];
    let file = directory.path().join("backup").display().to_string();
    let ask = |arguments: &[&str]| {
        let output = run(quorate(arguments).args(["--endpoint", &node.address()]));
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    node.write("both", &json!("eventual"));
    assert!(ask(&["backup", &file]).starts_with("1 keys saved"));
    assert!(std::fs::read_to_string(&file).expect("written").starts_with("{\"quorate_backup\":1,"));
    put(node, "both", &[], &json!("strong"));
    put(node, "other", &[], &json!(1.5));
    assert!(ask(&["backup", &file]).starts_with("2 strong keys and 1 keys saved"));
    node.request("DELETE", &path("both"), &[], b"");
    put(node, "other", &[], &json!(2));
    let counts: Value = serde_json::from_str(&ask(&["restore", &file, "--json", "--keep-revision"])).expect("JSON");
    assert_eq!(counts, json!({ "written": 1, "same": 1, "kept": 1, "ended": 0 }));
    assert_eq!(node.get(&path("both")).json()["value"], "strong");
    assert_eq!(node.read("both").json()["value"], "eventual");
}

#[test]
fn what_is_left_goes_on_after_most_nodes_were_lost() {
    let mut cluster = start(5);
    for number in 0..20 {
        assert_eq!(put(&cluster.nodes[0], &format!("key-{number}"), &[], &json!(number)).status, 200);
    }
    let force = |node: &Node, names: &[&str]| {
        let output = run(quorate(&["strong", "force", "--yes", "--endpoint", &node.address()]).args(names));
        let shown = if output.status.success() { output.stdout } else { output.stderr };
        String::from_utf8(shown).expect("text")
    };
    let refused = force(&cluster.nodes[3], &["node-4", "node-5"]);
    assert!(refused.contains("leads them"), "{refused}");
    cluster.nodes[..3].iter_mut().for_each(Node::kill);
    let left = &cluster.nodes[3];
    let lost = ["layout", "force", "node-1", "node-2", "node-3", "--yes", "--endpoint", &left.address()];
    assert!(run(&mut quorate(&lost)).status.success());
    assert!(force(left, &["node-4", "node-5"]).starts_with("the strong keys go on from the copy of node-"));
    for number in 0..20 {
        assert_eq!(cluster.nodes[4].get(&path(&format!("key-{number}"))).json()["value"], number);
    }
    assert_eq!(put(left, "key-0", &[], &json!("new")).status, 200);
    // The lost nodes are found again. They have the old group on their disks, and its majority.
    let seeds = cluster.addresses();
    cluster.nodes[..3].iter_mut().for_each(|node| node.start(&seeds));
    cluster.nodes.iter().for_each(Node::wait_ready);
    for node in &cluster.nodes {
        eventually("all nodes have a copy of the group that went on", PATIENCE, || {
            let status = node.get("/api/v1/strong/status").json();
            (status["seats"].as_array()?.len() == 5 && status["revision"].as_u64()? >= 21).then_some(())
        });
        assert_eq!(node.get(&path("key-0")).json()["value"], "new");
    }
}

#[test]
fn a_request_waits_until_the_strong_keys_are_founded() {
    let cluster = Cluster::start(1, &[]);
    let written = put(&cluster.nodes[0], "first", &[], &json!(1));
    assert_eq!(written.status, 200, "{written:?}");
}

#[test]
fn a_disk_that_stands_still_at_a_follower_changes_nothing_and_a_leader_hands_over() {
    let cluster = start(3);
    let first = leader(&cluster.nodes);
    let [led, follower, other] = [0, 1, 2].map(|more| &cluster.nodes[(first + more) % 3]);
    follower.set_disk_stuck(true);
    for number in 0..20 {
        let written = put(led, &format!("key-{number}"), &[], &json!(number));
        assert_eq!(written.status, 200, "{written:?}");
    }
    follower.set_disk_stuck(false);
    eventually("the follower has everything", PATIENCE, || {
        let status = led.get("/api/v1/strong/status").json();
        status["seats"].as_array()?.iter().all(|seat| seat["lag"] == 0).then_some(())
    });

    led.set_disk_stuck(true);
    let written = put(other, "key-0", &[], &json!("new"));
    assert_eq!(written.status, 200, "{written:?}");
    eventually("another node leads", PATIENCE, || (leader(&cluster.nodes) != first).then_some(()));
    let written = put(other, "key-1", &[], &json!("new"));
    assert_eq!(written.status, 200, "{written:?}");
    led.set_disk_stuck(false);
    assert_eq!(led.get(&path("key-0")).json()["value"], "new");
}
