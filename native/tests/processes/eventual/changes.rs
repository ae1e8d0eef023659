//! The change feed: its route, its command, and consumers that follow it through failures.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::thread;

use quorate_client::{Client, FeedEvent};
use quorate_local::http::Response;
use serde_json::{Value, json};

use crate::support::{Cluster, Node, TIMEOUT, run, wait_until, write_file};

/// Sets the retention, and waits until every node knows it.
pub(crate) fn retain(cluster: &Cluster, retention: &str) {
    let apply = ["layout", "apply", "--feed-retention", retention, "--yes"];
    wait_until("the retention is set", || cluster.nodes[0].cli(&apply).is_ok());
    let status = if retention == "0" { 409 } else { 200 };
    wait_until("it applies", || {
        cluster.nodes.iter().all(|node| node.get("/api/v1/changes?since=now").status == status)
    });
}

fn cursor(node: &Node) -> String {
    node.get("/api/v1/changes?since=now").json()["cursor"].as_str().expect("a cursor").into()
}

/// Reads the feed to its end, and returns the last entry of each key without its context.
pub(crate) fn drain(node: &Node, cursor: &mut String, query: &str) -> BTreeMap<String, Value> {
    let mut entries = BTreeMap::new();
    loop {
        let page = node.get(&format!("/api/v1/changes?since={cursor}{query}")).json();
        for entry in page["changes"].as_array().unwrap_or_else(|| panic!("{page}")) {
            assert!(entry["context"].is_string());
            entries.insert(entry["key"].as_str().expect("a key").into(), json!([entry["deleted"], entry["values"]]));
        }
        *cursor = page["cursor"].as_str().expect("a cursor").into();
        if page["more"] == false {
            return entries;
        }
    }
}

#[test]
fn entries_are_the_current_states_of_the_changed_keys() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    assert_eq!(node.get("/api/v1/changes?since=now").code(), "conflict");
    node.write("gone", &json!(0));
    retain(&cluster, "24h");
    let (start, status) = (cursor(node), || node.get("/api/v1/status").json()["feed"].take());
    assert_eq!(status(), json!({ "retention_s": 86_400, "log_bytes": 0 }));
    assert_eq!(node.get("/api/v1/layout").json()["feed_retention_s"], 86_400);

    (1..=3).for_each(|value| _ = node.write("a", &json!(value)));
    node.request("PUT", "/api/v1/data/bytes", &[("Content-Type", "image/png")], &[0xff]);
    node.request("DELETE", "/api/v1/data/gone", &[], b"");
    node.cli(&["counter", "add", "visits", "2"]).expect("it counts");
    let expected = BTreeMap::from([
        ("a".to_owned(), json!([false, [{ "value": 3 }]])),
        ("bytes".into(), json!([false, [{ "value_base64": "/w==", "content_type": "image/png" }]])),
        ("gone".into(), json!([true, []])),
        ("visits".into(), json!([false, [{ "type": "counter", "value": 2 }]])),
    ]);
    for query in ["", "&limit=1", "&wait_ms=1"] {
        let mut cursor = start.clone();
        assert_eq!(drain(node, &mut cursor, query), expected, "{query}");
        assert_eq!(drain(node, &mut cursor, query), BTreeMap::new(), "{query}");
    }
    assert_eq!(drain(node, &mut start.clone(), "&prefix=go").into_keys().collect::<Vec<_>>(), ["gone"]);
    assert_eq!(status()["log_bytes"], node.metric("quorate_feed_log_bytes"));
    wait_until("the oldest entry ages", || status()["oldest_entry_s"].as_u64() > Some(0));
    assert!(node.metric("quorate_feed_oldest_entry_seconds") > 0);
    let printed = node.cli(&["status"]).expect("a status");
    assert!(printed.contains("retention 1day") && printed.contains("oldest entry"), "{printed}");

    node.request("PUT", "/api/v1/data/lines", &[("Content-Type", "application/json")], b"{\"value\": [1,\r\n2]}");
    let printed = node.cli(&["changes", "--since", &start, "--prefix", "lines", "--once"]).expect("it ends");
    let lines: Vec<Value> = printed.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(lines[0]["changes"][0]["values"][0]["value"], json!([1, 2]));
}

#[test]
fn a_rejected_request_names_its_cause() {
    let clusters = [(); 2].map(|()| Cluster::start(1, &[]));
    clusters.iter().for_each(|cluster| retain(cluster, "1h"));
    let ([old, foreign], node) = (clusters.each_ref().map(|cluster| cursor(&cluster.nodes[0])), &clusters[0].nodes[0]);
    ["0", "1h"].into_iter().for_each(|retention| retain(&clusters[0], retention));
    for (query, status, cause) in [
        (String::new(), 400, "since=now"),
        ("since=".into(), 400, "malformed"),
        (format!("since={}", &old[..old.len() - 1]), 400, "truncated"),
        (format!("since={foreign}"), 400, "another cluster"),
        ("since=now&wait_ms=60001".into(), 400, "0 to 60000"),
        ("since=now&limit=0".into(), 400, "limit"),
        ("since=now&wait=1".into(), 400, "wait"),
        (format!("since={old}&wait_ms=60000"), 410, "Start over"),
    ] {
        let response = node.get(&format!("/api/v1/changes?{query}"));
        assert!(response.status == status && response.message().contains(cause), "{query}: {response:?}");
    }
    assert!(node.cli(&["changes", "--since", &old]).expect_err("it fails").contains("(compacted)"));
    assert!(node.cli(&["layout", "plan", "--feed-retention", "0"]).expect("a plan").contains("warning: Change feed"));
    assert!(node.cli(&["layout", "plan", "--feed-retention", "2years"]).expect_err("too long").contains("a year"));
}

#[test]
fn a_node_that_waits_for_its_region_issues_no_cursor() {
    let cluster = Cluster::start(1, &[]);
    retain(&cluster, "1h");
    let root = tempfile::tempdir().expect("a directory");
    let mut waiting = Node::new(root.path(), "us-1", &["--region", "us"]);
    waiting.start(&cluster.addresses());
    let has_feed = |status: Response| status.json()["feed"]["retention_s"] == 3_600;
    wait_until("it knows the layout", || waiting.try_get("/api/v1/status").is_some_and(has_feed));
    let home = cursor(&cluster.nodes[0]);
    for since in ["now", &home] {
        assert_eq!(waiting.get(&format!("/api/v1/changes?since={since}")).code(), "not_ready");
    }
}

#[test]
fn a_cursor_survives_a_restart_but_not_the_restore_of_a_cold_backup() {
    for later_layouts in [0, 5] {
        let mut cluster = Cluster::start(1, &[]);
        retain(&cluster, "1h");
        let (mut cursor, directory) = (cursor(&cluster.nodes[0]), cluster.nodes[0].directory.clone());
        let copy = directory.with_extension("copy");
        cluster.nodes[0].terminate();
        assert!(run(Command::new("cp").arg("-a").args([&directory, &copy])).status.success());
        cluster.restart(0);
        (0..later_layouts).for_each(|more| retain(&cluster, &format!("{}h", 2 + more)));
        cluster.nodes[0].write("later", &json!(1));
        assert_eq!(drain(&cluster.nodes[0], &mut cursor, "").len(), 1);
        cluster.nodes[0].kill();
        fs::remove_dir_all(&directory).and_then(|()| fs::rename(copy, &directory)).expect("it is restored");
        cluster.restart(0);
        wait_until("it gets 410", || cluster.nodes[0].get(&format!("/api/v1/changes?since={cursor}")).status == 410);
    }
}

#[test]
fn a_wait_ends_with_a_change_of_its_prefix_or_the_revocation_of_its_token() {
    let root = tempfile::tempdir().expect("a directory");
    let (admin, reader) = ("admin-token-0123456789", "reader-token-0123456789");
    let tokens = write_file(&root, "tokens", &format!("admin {admin}\nread {reader} prefix=a/"));
    let node = &Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    let cli = |arguments: &[&str]| node.cli(&[arguments, &["--token", admin]].concat());
    wait_until("it is enabled", || cli(&["layout", "apply", "--feed-retention", "1h", "--yes"]).is_ok());
    let send =
        |token: &str, path: &str| node.request("GET", path, &[("Authorization", &format!("Bearer {token}"))], b"");
    let changes = |query: &str| send(reader, &format!("/api/v1/changes?{query}"));
    assert_eq!([changes("since=now").status, changes("since=now&prefix=b/").status], [403, 403]);
    let wait = |act: &dyn Fn()| {
        let cursor = changes("since=now&prefix=a/").json()["cursor"].take();
        let query = format!("since={}&prefix=a/&wait_ms=60000", cursor.as_str().expect("a cursor"));
        thread::scope(|scope| {
            let waiting = scope.spawn(|| changes(&query));
            let is_waiting =
                || String::from_utf8_lossy(&send(admin, "/metrics").body).contains("quorate_strong_watches 1");
            wait_until("it counts as a watch", is_waiting);
            act();
            waiting.join().expect("a response")
        })
    };
    let page =
        wait(&|| ["b/1", "a/1"].into_iter().for_each(|key| drop(cli(&["put", key, "1"]).expect("it writes")))).json();
    assert_eq!((&page["changes"][0]["key"], &page["changes"][1]), (&json!("a/1"), &Value::Null));
    assert_eq!(wait(&|| fs::write(&tokens, format!("admin {admin}")).expect("writes")).status, 401);
}

/// A consumer that is killed after each use, and keeps only its keys and its cursor.
#[derive(Default)]
struct Consumer {
    keys: BTreeMap<String, Vec<quorate_client::Value>>,
    cursor: Option<String>,
    resets: u32,
}

impl Consumer {
    /// Resumes on a node, until it has caught up with the expected keys.
    async fn reach(&mut self, node: &Node, expected: &BTreeMap<String, Vec<quorate_client::Value>>) {
        let mut feed = Client::connect([node.address()]).await.expect("connects").follow("", self.cursor.as_deref());
        let follow = async {
            loop {
                match feed.next().await.expect("it goes on").expect("no error") {
                    FeedEvent::Reset => (self.keys, self.resets) = (BTreeMap::new(), self.resets + 1),
                    FeedEvent::Key(state) if state.is_deleted => drop(self.keys.remove(&state.key)),
                    FeedEvent::Key(state) => drop(self.keys.insert(state.key, state.values)),
                    FeedEvent::Checkpoint { cursor, is_caught_up, .. } => {
                        self.cursor = Some(cursor);
                        if is_caught_up && self.keys == *expected {
                            return;
                        }
                    }
                    event => panic!("{event:?}"),
                }
            }
        };
        let reached = tokio::time::timeout(3 * TIMEOUT, follow).await;
        assert!(reached.is_ok(), "{:?} instead of {expected:?}", self.keys);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_ends_with_the_state_of_five_nodes_despite_failures() {
    let mut cluster = Cluster::settled(4);
    retain(&cluster, "1h");
    let client = Client::connect(cluster.addresses()).await.expect("connects");
    let (mut consumer, mut expected) = (Consumer::default(), BTreeMap::new());
    type Step = fn(&mut Cluster);
    let steps: [Step; 7] = [
        |_| {},
        |cluster| cluster.grow(&[]),
        |cluster| cluster.nodes[3].kill(),
        |cluster| cluster.restart(3),
        |cluster| cluster.nodes[4].signal("STOP"),
        |cluster| {
            cluster.nodes[4].kill();
            fs::remove_dir_all(&cluster.nodes[4].directory).expect("its disk is replaced");
            cluster.restart(4);
        },
        |cluster| ["0", "1h"].into_iter().for_each(|retention| retain(cluster, retention)),
    ];
    for (round, step) in steps.into_iter().enumerate() {
        assert_eq!(consumer.resets, u32::from(round > 0), "before step {round}");
        step(&mut cluster);
        let key = |number| format!("key {number}");
        let values: Vec<_> =
            (10 * round..10 * round + 30).map(|it| (key(it), quorate_client::Value::from(round.to_string()))).collect();
        let deleted: Vec<_> =
            (10 * round..).take(3).map(|it| key(it.saturating_sub(5) + 100 * usize::from(round == 0))).collect();
        let written = client.put_many(values.clone()).await;
        assert!(written.iter().chain(&client.delete_many(&deleted).await).all(Result::is_ok), "step {round}");
        expected.extend(values.into_iter().map(|(key, value)| (key, vec![value])));
        expected.retain(|key, _| !deleted.contains(key));
        consumer.reach(&cluster.nodes[round % 3], &expected).await;
    }
    assert_eq!(consumer.resets, 2);
}
