//! Strong keys on real nodes: conditional writes, transactions, and durability across leader failures.

use std::time::{Duration, Instant};

use quorate::Client;
use quorate::client::ErrorKind;
use quorate::client::strong::{Attempt, Change, Changes, Expected, KeyChange, Step, StepResult, Strong, Transaction};
use serde_json::{Value, json};

use crate::support::http::Response;
use crate::support::{Cluster, Node, TIMEOUT, eventually, quorate, run, wait_until};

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

/// Waits for a leader and returns its index.
fn leader(nodes: &[Node]) -> usize {
    let leads = |node: &Node| {
        let status = node.try_get("/api/v1/strong/status").map(|response| response.json());
        status.is_some_and(|status| status["leader"] == node.id && status["open"] == true)
    };
    eventually("a node leads the strong keys", TIMEOUT, || nodes.iter().position(leads))
}

/// Starts nodes, and waits until each sees itself and all others as voters.
fn start(count: usize) -> Cluster {
    let cluster = Cluster::start(count, &[]);
    for node in &cluster.nodes {
        eventually("all nodes vote and serve strong keys", TIMEOUT, || {
            let status = node.get("/api/v1/strong/status").json();
            let voters = status["seats"].as_array()?.iter().filter(|member| member["votes"] == true).count();
            // New voters are listed before the configuration change commits. Until it does, the first voter must
            // survive.
            (voters == count && status["votes"] == true && node.get(&path("none")).status == 404).then_some(())
        });
    }
    cluster
}

#[test]
fn conditional_writes_apply_only_if_their_condition_holds() {
    let cluster = start(3);
    let [one, two, three] = &cluster.nodes[..] else { panic!("three nodes") };
    let first = put(one, "a%2Fb", &[("If-None-Match", "*")], &json!({ "n": 1 }));
    assert_eq!(first.status, 200, "{first:?}");
    let tag = first.header("etag").expect("a tag").to_owned();
    assert_eq!(first.json()["revision"], first.json()["created_revision"]);

    let read = two.get(&path("a%2Fb"));
    assert_eq!((read.header("etag"), &read.json()["value"]), (Some(&*tag), &json!({ "n": 1 })));
    let rejected = put(three, "a%2Fb", &[("If-None-Match", "*")], &json!(2));
    assert_eq!((rejected.status, rejected.code()), (412, "precondition_failed".into()));
    assert_eq!(rejected.json()["error"]["found"]["value"], json!({ "n": 1 }));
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
fn a_transaction_is_applied_atomically_and_once() {
    let cluster = start(1);
    let node = &cluster.nodes[0];
    let transfer = json!({
        "if": [{ "key": "from", "value": 10 }],
        "then": [{ "add": "from", "amount": -3 }, { "add": "to", "amount": 3 }, { "get": "to" }],
        "else": [{ "get": "from" }],
    });
    let rejected = transact(node, &transfer).json();
    assert_eq!((&rejected["succeeded"], &rejected["results"]), (&json!(false), &json!([null])));
    assert_eq!(put(node, "from", &[], &json!(10)).status, 200);
    let name = [("Content-Type", "application/json"), ("Idempotency-Key", "transfer 1")];
    let send = || node.request("POST", "/api/v1/strong/transaction", &name, transfer.to_string().as_bytes()).json();
    let done = send();
    assert_eq!((&done["succeeded"], &done["results"][0]["sum"]), (&json!(true), &json!(7)), "{done}");
    assert_eq!(done["results"][2]["value"], 3);
    assert_eq!(send(), done, "a retry returns the same result");
    assert_eq!(node.get(&path("from")).json()["value"], 7);

    for (query, status, code) in [
        ("?at=999999", 400, "future_revision"),
        ("?at=1&stale=true", 400, "invalid_argument"),
        ("?timeout_ms=0", 400, "invalid_argument"),
        ("?r=1", 400, "invalid_argument"),
    ] {
        let response = node.get(&format!("{}{query}", path("from")));
        assert_eq!((response.status, response.code()), (status, code.into()), "{query}");
    }
    let text = transact(node, &json!({ "then": [{ "put": "text", "value": "x" }, { "add": "text" }] }));
    assert_eq!((text.status, text.code()), (400, "invalid_argument".into()));
    assert_eq!(node.get(&path("text")).status, 404, "no step was applied");
}

/// Increments a counter `times` times, and returns the sums.
async fn add(strong: Strong, times: usize) -> Vec<i64> {
    let add = Transaction { then: vec![Step::Add { key: "count".into(), amount: 1 }], ..Transaction::default() };
    let mut sums = Vec::new();
    for _ in 0..times {
        match strong.transaction(&add).await.expect("a majority is alive").results[..] {
            [StepResult::Sum(sum)] => sums.push(sum),
            ref other => panic!("{other:?}"),
        }
    }
    sums
}

/// Watches the counter until it reaches `last`, and returns the values seen.
async fn follow(mut changes: Changes, last: i64) -> Vec<i64> {
    let mut seen = Vec::new();
    while seen.last() != Some(&last) {
        let Change { keys, .. } = changes.next().await.expect("the history is not compacted");
        let [KeyChange::Put(entry)] = &keys[..] else { panic!("{keys:?}") };
        seen.push(entry.value.parse().expect("a number"));
    }
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_is_lost_duplicated_or_missed_by_a_watch_across_leader_failures() {
    const CLIENTS: usize = 8;
    const TIMES: usize = 150;
    let mut cluster = start(3);
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let last = i64::try_from(CLIENTS * TIMES).expect("a small number");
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
        // The others make progress before the old leader is back.
        client.strong().put("between", "x").await.expect("two of three nodes are alive");
        cluster.nodes[leading].start_and_wait(&seeds);
    }
    let mut sums = Vec::new();
    for client in adding {
        sums.extend(client.await.expect("no panic"));
    }
    sums.sort_unstable();
    let expected: Vec<i64> = (1..=last).collect();
    assert_eq!(sums, expected, "each increment is acknowledged once, with a distinct sum");
    assert_eq!(watching.await.expect("no panic"), expected, "each change is seen once, in order");
}

#[test]
fn a_minority_rejects_requests_in_time_and_a_majority_has_all_data() {
    let mut cluster = start(3);
    assert_eq!(put(&cluster.nodes[0], "kept", &[], &json!("x")).status, 200);
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    let begun = Instant::now();
    for (method, query) in [("GET", "?timeout_ms=300"), ("DELETE", "?timeout_ms=300")] {
        let response = cluster.nodes[0].request(method, &format!("{}{query}", path("kept")), &[], b"");
        assert_eq!((response.status, response.code()), (503, "quorum_not_met".into()), "{method}");
    }
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    assert_eq!(cluster.nodes[0].get(&format!("{}?stale=true", path("kept"))).json()["value"], "x");
    cluster.nodes[0].kill();
    cluster.restart_all();
    leader(&cluster.nodes);
    // The delete was not acknowledged, but may have been applied.
    let response = cluster.nodes[2].get(&path("kept"));
    assert!(response.status == 404 || response.json()["value"] == "x", "{response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_has_one_holder_and_its_token_grows() {
    let cluster = start(1);
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let (strong, ttl) = (client.strong(), Duration::from_secs(2));
    let first = strong.lock("lock", ttl).await.expect("the lock is free");
    assert!(first.is_held());
    assert!(strong.try_lock("lock", ttl).await.expect("no error").is_none());
    let (waiting, token) = (client.strong(), first.fencing_token());
    let second = tokio::spawn(async move { waiting.lock("lock", ttl).await.expect("the lock is acquired") });
    assert!(first.release().await.expect("released"));
    let second = second.await.expect("no panic");
    assert!(second.fencing_token() > token);
    // Another client deletes the lock.
    assert!(strong.delete("lock").await.expect("deleted"));
    tokio::time::timeout(TIMEOUT, second.lost()).await.expect("the holder is notified");
    assert!(!second.is_held());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_library_and_the_cli_see_the_same_keys() {
    let cluster = start(1);
    let node = &cluster.nodes[0];
    let strong = Client::connect(cluster.addresses()).await.expect("connects").strong();
    let cli = |arguments: &[&str]| node.cli(&[&["strong"], arguments].concat()).unwrap_or_else(|error| error);
    let Attempt::Written(written) = strong.put_if("a", json!(1), Expected::Absent).await.expect("no error") else {
        panic!("the key did not exist")
    };
    let Attempt::Refused(Some(found)) = strong.put_if("a", "x", Expected::Absent).await.expect("no error") else {
        panic!("the key exists")
    };
    assert_eq!((found.revision, found.created_revision), (written.revision, written.revision));
    assert_eq!(cli(&["get", "a"]), "1\n");
    assert!(cli(&["put", "a", "2", "--if-revision", &written.revision.to_string()]).starts_with("written"));
    assert!(cli(&["put", "a", "3", "--if-absent"]).contains("precondition_failed"));
    assert!(cli(&["transaction", r#"{"then": [{"add": "a", "amount": 5}]}"#]).ends_with("{\"sum\":7}\n"));
    assert_eq!(strong.get("a").await.expect("read").expect("there").value, json!(7).into());
    assert_eq!(cli(&["list"]), "a  7\n");
    assert!(cli(&["status"]).starts_with("leader node-1"));
    assert!(cli(&["delete", "a"]).starts_with("deleted"));
    assert!(cli(&["get", "a"]).contains("not_found"));
    assert_eq!(strong.get("a").await.expect("no error"), None);
    let error = strong.watch("", Some(1_000)).await.expect_err("the revision is in the future");
    assert_eq!(error.kind(), ErrorKind::InvalidArgument, "{error}");
}

#[test]
fn a_backup_has_the_strong_keys_of_one_revision() {
    let (cluster, directory) = (start(1), tempfile::tempdir().expect("a directory"));
    let node = &cluster.nodes[0];
    let file = directory.path().join("backup").display().to_string();
    let cli = |arguments: &[&str]| node.cli(arguments).expect("it succeeds");
    node.write("both", &json!("eventual"));
    assert!(cli(&["backup", &file]).starts_with("1 keys saved"));
    assert!(std::fs::read_to_string(&file).expect("written").starts_with("{\"quorate_backup\":1,"));
    put(node, "both", &[], &json!("strong"));
    put(node, "other", &[], &json!(1.5));
    assert!(cli(&["backup", &file]).starts_with("2 strong keys and 1 keys saved"));
    node.request("DELETE", &path("both"), &[], b"");
    put(node, "other", &[], &json!(2));
    let counts: Value = serde_json::from_str(&cli(&["restore", &file, "--json", "--keep-revision"])).expect("JSON");
    assert_eq!(counts, json!({ "written": 1, "same": 1, "kept": 1, "ended": 0 }));
    assert_eq!(node.get(&path("both")).json()["value"], "strong");
    assert_eq!(node.read("both").json()["value"], "eventual");
}

#[test]
fn the_survivors_recover_from_a_permanent_loss_of_quorum() {
    let mut cluster = start(5);
    for number in 0..20 {
        assert_eq!(put(&cluster.nodes[0], &format!("key-{number}"), &[], &json!(number)).status, 200);
    }
    let force = |node: &Node, names: &[&str]| {
        node.cli(&[&["strong", "force", "--yes"], names].concat()).unwrap_or_else(|error| error)
    };
    // Until gossip has connected the node to all others, it refuses because they are running.
    wait_until("the recovery is refused because there is a leader", || {
        let rejected = force(&cluster.nodes[3], &["node-4", "node-5"]);
        assert!(rejected.contains("is the leader") || rejected.contains("are still running"), "{rejected}");
        rejected.contains("is the leader")
    });
    cluster.nodes[..3].iter_mut().for_each(Node::kill);
    let left = &cluster.nodes[3];
    let lost = ["layout", "force", "node-1", "node-2", "node-3", "--yes", "--endpoint", &left.address()];
    assert!(run(&mut quorate(&lost)).status.success());
    assert!(force(left, &["node-4", "node-5"]).starts_with("the strong keys continue from the replica on node-"));
    for number in 0..20 {
        assert_eq!(cluster.nodes[4].get(&path(&format!("key-{number}"))).json()["value"], number);
    }
    assert_eq!(put(left, "key-0", &[], &json!("new")).status, 200);
    // The lost nodes return. They have the old Raft group on disk, and form a majority of it.
    let seeds = cluster.addresses();
    cluster.nodes[..3].iter_mut().for_each(|node| node.start(&seeds));
    cluster.nodes.iter().for_each(Node::wait_ready);
    for node in &cluster.nodes {
        eventually("all nodes are members of the recovered group", TIMEOUT, || {
            let status = node.get("/api/v1/strong/status").json();
            (status["seats"].as_array()?.len() == 5 && status["revision"].as_u64()? >= 21).then_some(())
        });
        assert_eq!(node.get(&path("key-0")).json()["value"], "new");
    }
}

#[test]
fn a_request_waits_until_the_raft_group_is_bootstrapped() {
    let cluster = Cluster::start(1, &[]);
    let written = put(&cluster.nodes[0], "first", &[], &json!(1));
    assert_eq!(written.status, 200, "{written:?}");
}

#[test]
fn a_stalled_follower_disk_is_harmless_and_a_stalled_leader_hands_over() {
    let cluster = start(3);
    let first = leader(&cluster.nodes);
    let [old_leader, follower, other] = [0, 1, 2].map(|more| &cluster.nodes[(first + more) % 3]);
    follower.set_disk_stuck(true);
    for number in 0..20 {
        let written = put(old_leader, &format!("key-{number}"), &[], &json!(number));
        assert_eq!(written.status, 200, "{written:?}");
    }
    follower.set_disk_stuck(false);
    eventually("the follower has caught up", TIMEOUT, || {
        let status = old_leader.get("/api/v1/strong/status").json();
        status["seats"].as_array()?.iter().all(|member| member["lag"] == 0).then_some(())
    });

    old_leader.set_disk_stuck(true);
    let written = put(other, "key-0", &[], &json!("new"));
    assert_eq!(written.status, 200, "{written:?}");
    wait_until("another node leads", || leader(&cluster.nodes) != first);
    let written = put(other, "key-1", &[], &json!("new"));
    assert_eq!(written.status, 200, "{written:?}");
    old_leader.set_disk_stuck(false);
    assert_eq!(old_leader.get(&path("key-0")).json()["value"], "new");
}
