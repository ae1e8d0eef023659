//! Tests of objects whose replicas are all corrupt.

use super::*;

/// Checks that reading the key fails, then writes it with at most one retry. Returns the last reply.
fn write_again(cluster: &mut Cluster, at: &str, request: &Request) -> Reply {
    let read = cluster.send_request(at, get(&request.key));
    assert!(read.is_err(), "an error is never an absence: {}", describe(&read));
    let first = cluster.send_request(at, request.clone());
    cluster.run(2_000);
    if first.is_ok() { first } else { cluster.send_request(at, request.clone()) }
}

#[test]
fn the_scrub_repairs_a_corrupt_replica_that_no_client_reads() {
    let (mut cluster, key) = start(&FIVE);
    cluster.send_request("a", of(3, put(&key, "1"))).expect("all owners are healthy");
    cluster.corrupt(&["b"], &key);
    // The other background jobs never start. The scrub reads four pages per interval.
    cluster.run(1_000_000_000 / 4 + 1_000);
    assert_eq!(cluster.holds("b", &key), ["1"]);
}

#[test]
fn a_key_whose_replicas_are_all_corrupt_can_be_written_and_deleted() {
    for names in [&["a"][..], &["a", "b", "c"], &FIVE] {
        for request in [put, |key: &Key, _: &str| delete(key)] {
            let (mut cluster, key) = start(names);
            cluster.send_request("a", put(&key, "1")).expect("it is written");
            cluster.run(1_000);
            let owners = &names[..names.len().min(3)];
            cluster.corrupt(owners, &key);
            write_again(&mut cluster, "a", &request(&key, "2")).expect("it replaces the corrupt object");
            cluster.run(10_000);
            let expected: &[&str] = if request(&key, "2") == put(&key, "2") { &["2"] } else { &[] };
            for owner in owners {
                assert_eq!(cluster.holds(owner, &key), expected, "{owner} of {names:?}");
            }
            let minted = cluster.events.iter().filter_map(|event| match &event.kind {
                EventKind::Minted { dot, .. } => Some(*dot),
                _ => None,
            });
            let minted: Vec<_> = minted.collect();
            assert_eq!(minted.iter().collect::<BTreeSet<_>>().len(), minted.len(), "no dot is issued twice");
        }
    }
}

/// `c` missed the write that the other two replicas have lost, so its replica is all that is left.
#[test]
fn a_key_with_a_readable_replica_is_never_considered_lost() {
    let (mut cluster, key) = start(&["a", "b", "c"]);
    cluster.send_request("a", put(&key, "1")).expect("it is written");
    cluster.run(1_000);
    cluster.corrupt(&["a", "b"], &key);
    cluster.down(&["c"]);
    for _ in 0..3 {
        assert!(cluster.send_request("a", put(&key, "2")).is_err(), "c may have more versions");
        cluster.run(2_000);
    }
    cluster.down(&[]);
    cluster.run(1_000);
    let _ = cluster.send_request("a", get(&key));
    cluster.run(5_000);
    for owner in ["a", "b", "c"] {
        assert!(cluster.holds(owner, &key).contains(&String::from("1")), "{owner}");
    }
}

#[test]
fn a_new_owner_is_synced_once_the_corrupt_key_is_rewritten() {
    for at in ["a", "b"] {
        let mut cluster = Cluster::new(&["b"]);
        let after = cluster.with_owner("a");
        let key = Key::new("key").expect("a valid key");
        let slice = Position::of(&key).slice();
        cluster.send_request("b", put(&key, "1")).expect("it is written");
        cluster.corrupt(&["b"], &key);
        cluster.begin_change(after);
        cluster.start("a", Disk::default());
        cluster.run(10_000);
        let unsynced = |cluster: &Cluster| -> Vec<Slice> {
            Slice::all().filter(|slice| !cluster.shards[&node("a")].context.is_synced_under_newest(*slice)).collect()
        };
        assert_eq!(unsynced(&cluster), [slice], "every other slice is synced");
        write_again(&mut cluster, at, &put(&key, "2")).expect("it replaces the corrupt object");
        cluster.run(10_000);
        assert_eq!(unsynced(&cluster), [], "written at {at}");
        assert_eq!(["a", "b"].map(|name| cluster.holds(name, &key)), [["2"]; 2]);
    }
}

#[test]
fn lost_keys_do_not_keep_another_one_from_being_repaired() {
    let mut cluster = Cluster::new(&["a", "b", "c"]);
    let mut lost: Vec<Key> = keys(&cluster).take(crate::limits::CORRUPTION_REPAIRS_MAX + 1).collect();
    lost.iter().for_each(|key| _ = cluster.send_request("a", of(3, put(key, "1"))).expect("all owners are healthy"));
    let repairable = lost.pop().expect("there are many");
    for key in &lost {
        cluster.corrupt(&["a", "b", "c"], key);
        assert!(cluster.send_request("a", get(key)).is_err());
    }
    cluster.corrupt(&["a"], &repairable);
    cluster.run(2_000);
    let _ = cluster.send_request("a", get(&repairable));
    cluster.run(1_000);
    assert_eq!(cluster.holds("a", &repairable), ["1"]);
}

#[test]
fn a_restarted_node_repairs_many_corrupt_objects_within_seconds_and_without_a_read() {
    let mut cluster = Cluster::new(&["a", "b", "c"]);
    let all: Vec<Key> = keys(&cluster).take(5 * crate::limits::CORRUPTION_REPAIRS_MAX).collect();
    all.iter().for_each(|key| _ = cluster.send_request("a", of(3, put(key, "1"))).expect("all owners are healthy"));
    all.iter().for_each(|key| cluster.corrupt(&["b"], key));
    cluster.restart("b");
    cluster.run(5_000);
    all.iter().for_each(|key| assert_eq!(cluster.holds("b", key), ["1"]));
}
