//! Tests in which a store silently loses a single key, which has caused similar databases to lose acknowledged writes.
//! The scenarios keep their names from Riak KV. Here they run with real fallbacks and hints.

use super::*;
use crate::config::Replication;

fn forget(cluster: &mut Cluster, name: &str, key: &Key) {
    let mut batch = Batch::default();
    batch.remove(Space::Objects, rows::object_key(key));
    cluster.disk(name).rows.apply(batch).expect("memory can be written");
    assert!(cluster.holds(name, key).is_empty());
}

/// Describes a reply, omitting the failed nodes.
fn describe_quorum(reply: &Reply) -> String {
    let text = describe(reply);
    text.split(';').next().expect("a text").to_string()
}

#[track_caller]
fn write(cluster: &mut Cluster, at: &str, request: Request, by: &str) {
    let reply = cluster.send_request(at, of(2, request));
    assert!(describe_quorum(&reply).ends_with(&format!(" by {by}")), "{}", describe(&reply));
    cluster.run(1_000);
}

/// Heals the cluster and returns the values from a read of all owners. Checks that the owners have converged
/// afterwards.
#[track_caller]
fn settled(cluster: &mut Cluster, key: &Key, owners: &[&str]) -> Vec<String> {
    cluster.loses = |_| false;
    cluster.down(&[]);
    cluster.run(10_000);
    assert!(FIVE.iter().all(|name| cluster.hints(name).is_empty()), "all hints are delivered");
    let all = u8::try_from(owners.len()).expect("few");
    let shown = cluster.send_request("a", by_owners(all, get(key))).expect("all owners are up").set;
    cluster.run(1_000);
    let mut values = texts(&shown);
    values.sort();
    for owner in owners {
        let mut held = cluster.holds(owner, key);
        held.sort();
        assert_eq!(held, values, "{owner}");
    }
    values
}

/// A write without a context replaces everything that a read quorum returns, which includes every acknowledged write.
/// So one value is left. The causality layer on its own keeps two siblings (`core/tests/protocol/causality/known.rs`).
#[test]
fn kv679_dataloss() {
    let (mut cluster, key) = start(&FIVE);
    for number in 1..=4 {
        write(&mut cluster, "a", put(&key, &number.to_string()), "a, b, c");
    }
    forget(&mut cluster, "a", &key);
    write(&mut cluster, "a", put(&key, "5"), "a, b, c");
    assert_eq!(settled(&mut cluster, &key, &["a", "b", "c"]), ["5"]);
}

/// The same scenario, but the writer sends an empty context.
#[test]
fn kv679_dataloss_by_a_writer_that_has_seen_no_version() {
    let (mut cluster, key) = start(&FIVE);
    let reply = cluster.send_request("a", get(&key));
    let nothing = Some(reply.expect("it is absent").context);
    for number in 1..=4 {
        write(&mut cluster, "a", put(&key, &number.to_string()), "a, b, c");
    }
    forget(&mut cluster, "a", &key);
    let request = Request::write(key.clone(), Some(Value::json("5")), nothing);
    write(&mut cluster, "a", request, "a, b, c");
    assert_eq!(settled(&mut cluster, &key, &["a", "b", "c"]), ["4", "5"]);
}

/// The first write reaches one owner and two fallbacks, and two later ones reach all owners. The coordinator loses the
/// key, is read-repaired to the first write from the fallbacks, and continues from there.
#[test]
fn kv679_dataloss_fb() {
    let (mut cluster, key) = start(&FIVE);
    cluster.loses = is_hand_off;
    cluster.down(&["b", "c"]);
    write(&mut cluster, "a", put(&key, "1"), "a, d for b, e for c");
    cluster.down(&[]);
    for value in ["2", "3"] {
        write(&mut cluster, "a", put(&key, value), "a, b, c");
    }
    forget(&mut cluster, "a", &key);
    cluster.down(&["b", "c"]);
    let reply = cluster.send_request("a", get(&key));
    assert_eq!(describe_quorum(&reply), "1 by a, d for b", "a stale read that meets its quorum");
    cluster.run(1_000);
    assert_eq!(cluster.holds("a", &key), ["1"], "the read has repaired it");
    write(&mut cluster, "a", put(&key, "4"), "a, d for b, e for c");
    let values = settled(&mut cluster, &key, &["a", "b", "c"]);
    assert_eq!(values, ["3", "4"], "the last write, and the one that it has not seen");
}

/// Two owners and three fallbacks. The first owner loses the key, then learns of its own earlier write through hinted
/// handoff rather than by coordinating. It then coordinates another write.
#[test]
fn kv679_dataloss_fb2() {
    let mut config = Config::default();
    config.cluster.replication = Replication::new(2, 2, 2).expect("valid quorums");
    let (mut cluster, key) = start_with(&FIVE, config);
    cluster.loses = is_hand_off;
    cluster.down(&["b"]);
    let first = cluster.send_request("a", put(&key, "1"));
    assert_eq!(describe_quorum(&first), "1 by a, c for b");
    let seen = Some(first.expect("it is written").context);
    let informed = |value: &str| Request::write(key.clone(), Some(Value::json(String::from(value))), seen.clone());
    cluster.down(&["b", "c"]);
    write(&mut cluster, "a", informed("2"), "a, d for b");
    cluster.down(&["a", "c", "d"]);
    write(&mut cluster, "b", informed("3"), "b, e for a");
    cluster.down(&[]);
    forget(&mut cluster, "a", &key);
    // Only e's hint for a is delivered. It brings back a's first write.
    cluster.loses = |_| false;
    cluster.silent(&["c", "d"]);
    cluster.run(5_000);
    cluster.loses = is_hand_off;
    assert_eq!((cluster.holds("a", &key), cluster.hints("e")), (Vec::from([String::from("3")]), String::new()));
    cluster.silent(&[]);
    cluster.down(&["b", "d", "e"]);
    write(&mut cluster, "a", put(&key, "4"), "a, c for b");
    let values = settled(&mut cluster, &key, &["a", "b"]);
    assert_eq!(values, ["2", "4"], "writes that no later writer has seen survive");
}
