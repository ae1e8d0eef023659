//! The client library against real nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::{Cluster, Node, TIMEOUT, free_port, wait_until};
use quorate::Client;
use quorate::client::{ClientOptions, ErrorKind, Found, Quorum, ReadOptions, Value, WriteOptions};
use serde_json::json;

fn texts(found: &Found) -> Vec<String> {
    found.values.iter().map(|value| value.parse().expect("a text")).collect()
}

/// Returns the keys that clients have requested from this node.
fn served(node: &Node) -> BTreeSet<String> {
    let log = node.get("/api/v1/vector-clock").json();
    let events = log["event_log"]["events"].as_array().expect("a log");
    events.iter().map(|event| event["key"].as_str().expect("a key").to_owned()).collect()
}

/// The client does not depend on the core, so it has its own copy of these two rules.
#[test]
fn the_client_validates_and_places_keys_as_the_nodes_do() {
    use quorate_client::raw::{check_key, position};
    use quorate_core::{hash::Position, id::Key};
    for key in ["", "cart", "a/b ä", &"k".repeat(1_024), &"k".repeat(1_025)] {
        let expected = Key::new(key).map(|key| Position::of(&key).short()).map_err(|error| error.to_string());
        assert_eq!(check_key(key).map(|()| position(key)), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn values_round_trip_in_every_form() {
    let cluster = Cluster::start(3, &[]);
    let client = Client::connect(cluster.addresses()).await.expect("connects");

    let absent = client.get("a/b c").await.expect("no error");
    assert_eq!(absent.value().expect("no siblings"), None);
    client.put("a/b c", "left").await.expect("written");
    let seen = WriteOptions { context: Some(absent.context), ..WriteOptions::default() };
    client.put_with("a/b c", "right", seen).await.expect("written");
    let both = client.get("a/b c").await.expect("read");
    assert_eq!(texts(&both), ["right", "left"], "an empty context replaces nothing");
    let merge = WriteOptions { context: Some(both.context), w: Some(Quorum::All), ..WriteOptions::default() };
    client.put_with("a/b c", json!(["left", "right"]), merge).await.expect("written");
    let merged = client.get_with("a/b c", ReadOptions { r: Some(Quorum::Count(1)), ..ReadOptions::default() }).await;
    assert_eq!(merged.expect("read").value().expect("no siblings"), Some(&json!(["left", "right"]).into()));

    let image = Value { content_type: "image/png".into(), bytes: vec![0_u8, 255, 10].into() };
    client.put("image", image.clone()).await.expect("written");
    assert_eq!(client.get("image").await.expect("read").value().expect("no siblings"), Some(&image));
    client.delete("image").await.expect("deleted");
    client.delete("image").await.expect("deleting an absent key succeeds");
    assert_eq!(client.get("image").await.expect("no error").value().expect("no siblings"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_go_directly_to_an_owner_even_after_a_layout_change() {
    let mut cluster = Cluster::start(2, &["--replication-factor", "1"]);
    let client = Client::connect([&cluster.nodes[0].address()]).await.expect("connects");
    let write = async |client: &Client, round: &str| {
        for number in 0..40 {
            client.put(&format!("{round}-{number}"), "x").await.expect("written");
        }
    };
    let owners_served = |nodes: &[Node], round: &str| {
        nodes.iter().all(|node| {
            served(node).iter().filter(|key| key.starts_with(round)).all(|key| {
                let ring = nodes[0].get(&format!("/api/v1/ring?key={key}")).json();
                ring["replicas"] == json!([node.id])
            })
        })
    };
    write(&client, "first").await;
    assert!(owners_served(&cluster.nodes, "first"));
    assert!(cluster.nodes.iter().all(|node| !served(node).is_empty()), "both nodes own some of the keys");

    cluster.grow(&["--replication-factor", "1"]);
    cluster.wait_converged();
    let mut round = 0;
    wait_until("the client routes to the new owner", || {
        round += 1;
        let name = format!("later{round}");
        tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(write(&client, &name)));
        let all_served = served(&cluster.nodes[2]).iter().any(|key| key.starts_with(&name));
        all_served && owners_served(&cluster.nodes, &name)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_and_paused_nodes_fail_no_request() {
    let mut cluster = Cluster::start(3, &[]);
    // An endpoint without a listener is harmless too.
    let mut endpoints = vec![format!("127.0.0.1:{}", free_port())];
    endpoints.extend(cluster.addresses());
    let client = Client::connect(endpoints).await.expect("connects");
    for number in 0..120 {
        match number {
            30 => cluster.nodes[0].kill(),
            60 => {
                let seeds = cluster.addresses();
                cluster.nodes[0].start_and_wait(&seeds);
            }
            80 => cluster.nodes[1].signal("STOP"),
            110 => cluster.nodes[1].signal("CONT"),
            _ => {}
        }
        let key = format!("key-{number}");
        client.put(&key, "once").await.unwrap_or_else(|error| panic!("{key}: {error}"));
        let found = client.get(&key).await.unwrap_or_else(|error| panic!("{key}: {error}"));
        assert_eq!(texts(&found), ["once"], "a retried write is applied once");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_error_has_a_kind_and_reports_whether_the_write_may_appear() {
    let mut cluster = Cluster::start(2, &["--replication-factor", "2"]);
    let options = || ClientOptions { timeout: Duration::from_secs(4), ..ClientOptions::default() };
    let client = Client::connect_with(cluster.addresses(), options()).await.expect("connects");
    let kind = |error: quorate::client::Error| (error.kind(), error.may_appear());

    let large = client.put("k", vec![0_u8; 2 * 1_024 * 1_024]).await.expect_err("rejected");
    assert_eq!(kind(large), (ErrorKind::TooLarge, false));
    let nine = ReadOptions { r: Some(Quorum::Count(9)), ..ReadOptions::default() };
    let rejected = client.get_with("k", nine).await.expect_err("rejected");
    assert!(rejected.to_string().contains("1 to 2"), "{rejected}");
    assert_eq!(kind(rejected), (ErrorKind::InvalidArgument, false));
    let forged = WriteOptions { context: Some("forged".to_owned().into()), ..WriteOptions::default() };
    assert_eq!(kind(client.delete_with("k", forged).await.expect_err("rejected")), (ErrorKind::InvalidArgument, false));

    cluster.nodes[1].kill();
    let strict = WriteOptions { pw: Some(2), strict: true, ..WriteOptions::default() };
    assert_eq!(
        kind(client.put_with("k", "x", strict).await.expect_err("one node is down")),
        (ErrorKind::QuorumNotMet, true)
    );
    cluster.nodes[0].kill();
    assert_eq!(client.get("k").await.expect_err("all nodes are down").kind(), ErrorKind::Unreachable);

    let nobody = Client::connect(cluster.addresses()).await.expect_err("no node is reachable");
    assert_eq!(nobody.kind(), ErrorKind::Unreachable);
    for endpoints in [vec![], vec!["no port"]] {
        assert_eq!(Client::connect(endpoints).await.expect_err("rejected").kind(), ErrorKind::InvalidArgument);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_keys_are_written_read_and_deleted_each_with_its_own_outcome() {
    let cluster = Cluster::start(3, &[]);
    let client = Client::connect(cluster.addresses()).await.expect("connects");

    let image = Value { content_type: "image/png".into(), bytes: vec![0_u8, 255, 10].into() };
    let broken = Value { content_type: "application/json".into(), bytes: "{1".into() };
    let entries = [
        ("text \"a\"", Value::from("x"), true),
        ("null", json!(null).into(), true),
        ("image", image, true),
        ("large", vec![7_u8; 900_000].into(), true),
        ("broken", broken, false),
        ("", "x".into(), false),
        ("too large", vec![7_u8; 2_000_000].into(), false),
    ];
    let written = client.put_many(entries.iter().map(|(key, value, _)| (key, value.clone()))).await;
    let found = client.get_many(entries.iter().map(|(key, ..)| key)).await;
    for (((key, value, is_good), written), found) in entries.iter().zip(&written).zip(&found) {
        assert_eq!(written.is_ok(), *is_good, "{key}: {written:?}");
        let found = found.as_ref().ok().and_then(|found| found.value().ok()?);
        assert_eq!(found, Some(value).filter(|_| *is_good), "{key}");
    }

    let contexts = found.into_iter().map(|found| found.ok().map(|found| found.context));
    let seen: Vec<_> = entries.iter().map(|(key, ..)| *key).zip(contexts).take(2).collect();
    let again = seen.iter().map(|(key, context)| (key, "left", context.clone()));
    assert!(client.put_many_with(again, WriteOptions::default()).await.iter().all(Result::is_ok));
    let late = seen.iter().map(|(key, context)| (key, "right", context.clone()));
    assert!(client.put_many_with(late, WriteOptions::default()).await.iter().all(Result::is_ok));
    for found in client.get_many(["text \"a\"", "null"]).await {
        assert_eq!(texts(&found.expect("read")), ["right", "left"], "both writes had the same context");
    }
    assert!(client.delete_many(entries[..4].iter().map(|(key, ..)| key)).await.iter().all(Result::is_ok));
    for found in client.get_many(entries[..4].iter().map(|(key, ..)| key)).await {
        assert_eq!(found.expect("no error").value().expect("no siblings"), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_and_paused_nodes_fail_no_bulk_operation() {
    let mut cluster = Cluster::start(3, &[]);
    // On a busy machine, this many operations exceed the default timeout.
    let options = ClientOptions { timeout: TIMEOUT, ..ClientOptions::default() };
    let client = Client::connect_with(cluster.addresses(), options).await.expect("connects");
    for round in 0..8 {
        match round {
            2 => cluster.nodes[0].kill(),
            4 => {
                let seeds = cluster.addresses();
                cluster.nodes[0].start_and_wait(&seeds);
            }
            5 => cluster.nodes[1].signal("STOP"),
            7 => cluster.nodes[1].signal("CONT"),
            _ => {}
        }
        let keys: Vec<String> = (0..1_200).map(|number| format!("{round}-{number}")).collect();
        for (key, written) in keys.iter().zip(client.put_many(keys.iter().map(|key| (key, &**key))).await) {
            written.unwrap_or_else(|error| panic!("{key}: {error}"));
        }
        for (key, found) in keys.iter().zip(client.get_many(&keys).await) {
            let found = found.unwrap_or_else(|error| panic!("{key}: {error}"));
            assert_eq!(texts(&found), [&**key], "a retried write is applied once");
        }
    }
}
