//! Tests of hinted handoff: what fallbacks store, for how long, and how it reaches the owners.

use super::*;
use crate::message::TombstoneGcMessage::{TimeRequest, TimeResponse};

/// Writes `count` keys with the same owners through `a` while `b` is down, so that `d` stores a hint for each.
fn with_hints(count: usize, config: Config) -> (Cluster, Vec<Key>) {
    let mut cluster = Cluster::with(&FIVE, config);
    let keys: Vec<Key> = keys(&cluster).take(count).collect();
    cluster.down(&["b"]);
    let tokens: Vec<Token> = keys.iter().map(|key| cluster.request("a", put(key, "1"))).collect();
    cluster.run(1_000);
    for token in tokens {
        assert!(matches!(cluster.replies.remove(&token), Some(Ok(_))), "it is written");
    }
    (cluster, keys)
}

#[test]
fn a_hint_survives_a_restart_of_the_fallback_and_is_delivered_when_the_owner_is_back() {
    let (mut cluster, keys) = with_hints(3, Config::default());
    assert_eq!(cluster.hints("d"), "b: 3");
    let disk = cluster.crash("d");
    cluster.run(5_000);
    cluster.start("d", disk);
    assert_eq!(cluster.hints("d"), "b: 3", "the hints survive the restart");
    cluster.run(5_000);
    assert_eq!(cluster.hints("d"), "b: 3", "its owner is still down");
    let disk = cluster.crash("d");
    cluster.down(&[]);
    cluster.run(5_000);
    cluster.start("d", disk);
    cluster.run(1_100);
    for key in &keys {
        assert_eq!(cluster.holds("b", key), ["1"]);
    }
    assert_eq!(cluster.hints("d"), "");
    assert_eq!(cluster.count(|kind| matches!(kind, EventKind::HintDelivered { .. })), 3);
    assert_eq!(cluster.crash("d").rows.len(Space::Hints), 0, "none is left on its disk");
}

#[test]
fn without_hints_nothing_is_sent_and_no_timer_runs() {
    let (mut cluster, _) = with_hints(2, Config::default());
    cluster.down(&[]);
    cluster.run(5_000);
    assert_eq!(cluster.hints("d"), "");
    cluster.sent.clear();
    cluster.run(600_000);
    let is_clock_poll =
        |message: &ShardMessage| matches!(message, ShardMessage::Collection(TimeRequest { .. } | TimeResponse { .. }));
    assert_eq!(cluster.count_sent(|message| !is_clock_poll(message)), 0);
    // Other jobs are due much later.
    let soon = cluster.now + Duration::from_secs(10);
    assert!(cluster.shards.values().all(|shard| shard.jobs.due(&shard.context) > Some(soon)));
}

#[test]
fn a_full_fallback_rejects_a_hint_and_the_write_succeeds_at_others() {
    // Long enough for the reply to list a second fallback.
    let mut config = Config { linger: Duration::from_millis(10), ..Config::default() };
    config.repair.hints_max = 2;
    let mut cluster = Cluster::with(&FIVE, config);
    let keys: Vec<Key> = keys(&cluster).take(5).collect();
    cluster.down(&["b"]);
    for (key, expected) in keys.iter().zip([
        "1 by a, c, d for b; failed b",
        "1 by a, c, d for b; failed b",
        "1 by a, c, e for b; failed b, d",
        "1 by a, c, e for b; failed b, d",
        "1 by a, c; failed b, d, e",
    ]) {
        assert_eq!(describe(&cluster.send_request("a", put(key, "1"))), expected);
    }
    assert_eq!((cluster.hints("d"), cluster.hints("e")), (String::from("b: 2"), String::from("b: 2")));
    assert_eq!(cluster.count(|kind| matches!(kind, EventKind::HintRefused { .. })), 4);
    // An existing hint accepts further writes to its key.
    assert_eq!(describe(&cluster.send_request("a", put(&keys[0], "2"))), "2 by a, c, d for b; failed b");
    // A rejected hint is not a vote, so without another fallback the quorum is missed.
    assert_eq!(
        describe(&cluster.send_request("a", of(3, put(&keys[4], "2")))),
        "quorum_not_met by a, c; failed b, d, e"
    );
}

#[test]
fn a_fallback_votes_once_its_hint_is_durable_and_not_with_a_full_disk() {
    let (mut cluster, key) = start(&FIVE);
    cluster.down(&["b", "c"]);
    ["d", "e"].iter().for_each(|name| cluster.disk(name).stuck = true);
    let token = cluster.request("a", put(&key, "1"));
    cluster.run(1_000);
    assert!(!cluster.replies.contains_key(&token), "only the coordinator's replica is durable");
    cluster.unstick("d");
    cluster.run(50);
    let reply = cluster.replies.remove(&token).expect("there is a reply");
    assert_eq!(describe(&reply), "1 by a, d for b; failed b, c");

    let mut cluster = Cluster::new(&FIVE);
    cluster.down(&["b"]);
    cluster.disk("d").full = true;
    assert_eq!(describe(&cluster.send_request("a", of(3, put(&key, "1")))), "1 by a, c, e for b; failed b, d");
}

#[test]
fn a_read_returns_no_hint_that_is_not_durable() {
    let (mut cluster, key) = start(&FIVE);
    cluster.down(&["b", "c"]);
    ["d", "e"].iter().for_each(|name| cluster.disk(name).stuck = true);
    cluster.request("a", put(&key, "1"));
    cluster.run(20);
    let read = cluster.request("a", get(&key));
    cluster.run(1_000);
    assert!(!cluster.replies.contains_key(&read), "a crash of both fallbacks could undo it");
    cluster.unstick("e");
    cluster.run(50);
    assert_eq!(describe(&cluster.replies[&read]), "1 by a, e for c; failed b, c");
}

#[test]
fn a_hint_that_has_grown_since_it_was_sent_is_resent() {
    let (mut cluster, keys) = with_hints(1, Config::default());
    cluster.loses = |message| matches!(message, ShardMessage::Response { .. }) || is_hand_off(message);
    cluster.down(&[]);
    // A handoff is sent, and more is written for b before it is acknowledged.
    cluster.run(1_100);
    assert!(cluster.count_sent(is_hand_off) > 0);
    cluster.loses = |_| false;
    cluster.down(&["b"]);
    cluster.run(1_100);
    cluster.down(&[]);
    cluster.disk("b").stuck = true;
    cluster.run(500);
    cluster.down.insert(node("b"));
    cluster.publish_routing("a");
    assert_eq!(describe(&cluster.send_request("a", put(&keys[0], "2"))), "2 by a, c, d for b; failed b");
    cluster.down.clear();
    cluster.publish_routing("a");
    cluster.unstick("b");
    cluster.run(5_000);
    assert_eq!((cluster.hints("d"), cluster.holds("b", &keys[0])), (String::new(), [String::from("2")].to_vec()));
}

#[test]
fn hints_are_paced_and_drained() {
    let (mut cluster, keys) = with_hints(300, Config::default());
    assert_eq!(cluster.hints("d"), "b: 300");
    cluster.sent.clear();
    cluster.loses = |message| matches!(message, ShardMessage::Response { .. });
    cluster.down(&[]);
    cluster.run(1_500);
    let first = cluster.count_sent(is_hand_off);
    assert!(first > 0 && first <= 64, "{first} at once to an owner that does not respond");
    cluster.loses = |_| false;
    cluster.run(60_000);
    assert_eq!(cluster.hints("d"), "");
    assert!(keys.iter().all(|key| cluster.holds("b", key) == ["1"]));
    let sent = cluster.count_sent(is_hand_off);
    assert!(sent <= 300 + 3 * 64, "{sent} for 300 hints");
}

#[test]
fn where_the_owners_have_changed_a_hint_goes_to_all_of_them_and_stays_until_a_write_quorum_has_it() {
    let (mut cluster, keys) = with_hints(40, Config::default());
    // b, the target of the hints, stays down permanently. f joins and owns some of the keys.
    cluster.begin_change(cluster.with_owner("f"));
    cluster.start("f", Disk::default());
    cluster.run(2_000);
    cluster.end_change();
    let rings = cluster.rings.clone();
    let owners = |key: &Key| rings.ring().preference_list(Position::of(key)).primaries().to_vec();
    let moved: Vec<&Key> = keys.iter().filter(|key| owners(key).contains(&node("f"))).collect();
    assert!(!moved.is_empty() && moved.len() < keys.len(), "{} of 40 keys have another owner", moved.len());
    cluster.run(10_000);
    for key in &moved {
        for owner in owners(key).into_iter().filter(|owner| *owner != node("b")) {
            assert_eq!(cluster.holds(owner.as_str(), key), ["1"], "at {owner}");
        }
    }
    assert_eq!(cluster.hints("d"), format!("b: {}", keys.len() - moved.len()), "the others wait for b");
    cluster.down(&[]);
    cluster.run(10_000);
    assert_eq!(cluster.hints("d"), "");
}

#[test]
fn a_corrupt_hint_is_dropped_and_can_be_written_again() {
    let (mut cluster, keys) = with_hints(3, Config::default());
    // The delivery job has read them, and they wait for b.
    cluster.run(2_000);
    let page = PageLimit { rows: 3, bytes: 10_000 };
    let rows = cluster.disk("d").scan(Space::Hints, b"", None, page).expect("it can be read").rows;
    let mut batch = Batch::default();
    for (place, row) in &rows[..2] {
        let mut row = row.to_vec();
        row[3] ^= 1;
        batch.put(Space::Hints, place.clone(), row);
    }
    cluster.disk("d").rows.apply(batch).expect("memory does not fail");
    // Write to the first hint again: its corrupt content is lost, and the new write is kept.
    let corrupt = hint_rows::read_place(&rows[0].0).expect("a storage key").1;
    assert_eq!(describe(&cluster.send_request("a", of(3, put(&corrupt, "2")))), "2 by a, c, d for b; failed b");
    assert_eq!(cluster.hints("d"), "b: 3");
    cluster.down(&[]);
    cluster.run(2_000);
    assert_eq!(cluster.hints("d"), "");
    assert_eq!(cluster.count(|kind| matches!(kind, EventKind::Corrupt { .. })), 2);
    assert_eq!(cluster.holds("b", &corrupt), ["2"]);
    assert_eq!(keys.iter().filter(|key| cluster.holds("b", key).is_empty()).count(), 1);
}

#[test]
fn a_hint_sent_to_an_owner_or_for_a_non_owner_is_rejected() {
    let (mut cluster, key) = start(&FIVE);
    cluster.down(&["b"]);
    cluster.send_request("a", put(&key, "1")).expect("it is written");
    let sent = cluster.sent.iter().find(|(_, _, message)| matches!(message, ShardMessage::Hint { .. }));
    let (_, _, hint) = sent.expect("d received a hint").clone();
    let mut deliver = |to: &str, message: ShardMessage| {
        cluster.step(to, Input::Message { from: node("e"), envelope: envelope(&key, message) });
        cluster.count(|kind| matches!(kind, EventKind::Rejected { .. }))
    };
    assert_eq!(deliver("c", hint.clone()), 1, "an owner is never a fallback");
    let ShardMessage::Hint { request, layout, key, set, fresh, .. } = hint else { unreachable!("it is one") };
    let other = ShardMessage::Hint { request, layout, target: node("d"), key, set, fresh };
    assert_eq!(deliver("e", other), 2, "only owners have fallbacks");
}
