//! Tests of conflict reports: which node sends them, and how often.

use super::*;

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
