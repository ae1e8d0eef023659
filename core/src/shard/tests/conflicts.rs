//! Tests of conflict reports: which node sends them, and how often.

use super::*;
use crate::limits;

/// Sends two concurrent writes through different nodes.
fn write_twice(cluster: &mut Cluster, reader: &str, key: &Key, values: [&str; 2]) {
    let context = cluster.send_request(reader, get(key)).expect("it can be read").context;
    for (at, value) in ["b", "c"].into_iter().zip(values) {
        let value = Some(Value::json(String::from(value)));
        cluster.request(at, Request::write(key.clone(), value, Some(context.clone())));
    }
    cluster.run(1_000);
}

#[test]
fn the_first_live_owner_reports_a_conflict_once() {
    let (mut cluster, key) = start(&FIVE);
    cluster.send_request("a", put(&key, "0")).expect("it is written");
    cluster.run(1_000);
    assert_eq!(cluster.conflicts, []);
    write_twice(&mut cluster, "a", &key, ["1", "2"]);
    assert_eq!(cluster.conflicts, [(node("a"), key.clone(), 2)]);
    // A third write and a read report no further conflict.
    cluster.send_request("d", get(&key)).expect("it can be read");
    cluster.run(1_000);
    assert_eq!(cluster.conflicts.len(), 1);
    // The siblings are merged, and conflict again while the first owner is down.
    cluster.send_request("b", put(&key, "3")).expect("it is written");
    cluster.down(&["a"]);
    write_twice(&mut cluster, "b", &key, ["4", "5"]);
    assert_eq!(cluster.conflicts[1..], [(node("b"), key.clone(), 2)]);
}

#[test]
fn equal_values_and_last_writer_wins_keys_are_no_conflict() {
    let mut config = Config::default();
    let strategy = [(String::from("last/"), Strategy::Lww)];
    config.cluster.strategies = Strategies::new(strategy).expect("one prefix");
    let (mut cluster, key) = start_with(&FIVE, config);
    cluster.send_request("a", put(&key, "0")).expect("it is written");
    write_twice(&mut cluster, "a", &key, ["1", "1"]);
    for number in 0..20 {
        let key = Key::new(&format!("last/{number}")).expect("a valid key");
        cluster.send_request("a", put(&key, "0")).expect("it is written");
        write_twice(&mut cluster, "a", &key, ["1", "2"]);
    }
    assert_eq!(cluster.conflicts, []);
}

fn listed(cluster: &Cluster, name: &str) -> Vec<(Key, usize)> {
    cluster.shards[&node(name)]
        .conflicts(cluster.now)
        .into_iter()
        .map(|conflict| (conflict.key, conflict.siblings))
        .collect()
}

#[test]
fn racing_writes_are_counted_once_and_listed_by_every_owner_until_they_are_resolved() {
    let (mut cluster, key) = start(&FIVE);
    write_twice(&mut cluster, "a", &key, ["1", "2"]);
    let events = cluster.events.iter().filter(|event| matches!(event.kind, EventKind::Conflict { .. }));
    assert_eq!(events.map(|event| event.node.clone()).collect::<Vec<_>>(), [node("a")]);
    for owner in ["a", "b", "c"] {
        assert_eq!(listed(&cluster, owner), [(key.clone(), 2)]);
    }
    cluster.send_request("d", put(&key, "3")).expect("it is written");
    cluster.run(1_000);
    for owner in ["a", "b", "c"] {
        assert_eq!(listed(&cluster, owner), []);
    }
}

#[test]
fn a_conflict_ends_when_a_sibling_expires_and_a_read_lists_it_after_a_restart() {
    let (mut cluster, key) = start(&FIVE);
    let context = cluster.send_request("a", get(&key)).expect("it can be read").context;
    for (value, ttl_s) in [("1", 20), ("2", 1_000)] {
        let write = Request::write(key.clone(), Some(Value::json(String::from(value))), Some(context.clone()));
        cluster.send_request("a", with_ttl(ttl_s, write)).expect("it is written");
    }
    cluster.run(1_000);
    cluster.restart("a");
    cluster.send_request("a", get(&key)).expect("it can be read");
    assert_eq!(listed(&cluster, "a"), [(key, 2)]);
    cluster.run(30_000);
    assert_eq!(listed(&cluster, "a"), []);
}

#[test]
fn the_list_of_conflicts_keeps_the_newest_keys() {
    let (mut cluster, key) = start(&FIVE);
    write_twice(&mut cluster, "a", &key, ["1", "2"]);
    let set = cluster.shards[&node("a")].peek(&key).expect("it is stored");
    cluster.run(1_000);
    let names = (0..).map(|number| Key::new(&format!("other/{number}")).expect("a valid key"));
    for other in names.take(limits::CONFLICTS_LISTED_MAX) {
        cluster.store("a", &other, &set);
    }
    let listed = listed(&cluster, "a");
    assert_eq!(listed.len(), limits::CONFLICTS_LISTED_MAX);
    assert!(listed.iter().all(|(other, _)| *other != key));
}
