//! Events reach every member once, within bounded time and messages, and late members catch up.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use std::println;

use super::{Cluster, EventTimestamp, SECOND, event_name, name};
use crate::broadcast::{BroadcastMessage, RefusedError};
use crate::limits;

#[test]
fn an_event_reaches_50_members_once_with_25_percent_loss() {
    let mut times: Vec<Duration> = Vec::new();
    for seed in 0..10 {
        let mut cluster = Cluster::started(50, seed, 250_000);
        let (place, before) = (usize::try_from(seed).expect("small"), cluster.sent);
        let timestamp = cluster.fire(place, "version 7");
        let has = |cluster: &Cluster, place| cluster.delivered(place).any(|(other, _)| *other == timestamp);
        let took = cluster.run_until(30 * SECOND, |cluster| (0..50).all(|place| has(cluster, place)));
        times.push(took.expect("delivered to all members"));
        cluster.run(30 * SECOND);
        cluster.assert_no_duplicates();
        // Each member gossips 8 times, and runs anti-entropy every 5 s with up to four messages if the logs differ.
        assert!(cluster.sent - before < 50 * (8 + 4 * 13), "{} messages", cluster.sent - before);
    }
    times.sort_unstable();
    println!("50 members, 25 % lost: delivered to all after {:?}, median {:?}", times, times[times.len() / 2]);
    assert!(times[9] < 7 * SECOND && times[5] < SECOND, "{times:?}");
}

#[test]
fn an_event_is_retransmitted_a_bounded_number_of_times() {
    let mut cluster = Cluster::started(9, 1, 0);
    cluster.fire(0, "once");
    cluster.run(4 * SECOND);
    let before = cluster.sent;
    cluster.run(25 * SECOND);
    assert!(cluster.sent - before <= 9 * 6, "only anti-entropy remains: {}", cluster.sent - before);
    assert_eq!((0..9).map(|place| cluster.delivered(place).count()).collect::<Vec<_>>(), [1; 9]);
}

#[test]
fn timestamps_respect_causal_order() {
    let mut cluster = Cluster::new(12, 3, 100_000);
    let mut known: Vec<(Vec<EventTimestamp>, EventTimestamp)> = Vec::new();
    for round in 0..60 {
        cluster.run(Duration::from_millis(70));
        let place = round * 7 % 12;
        let delivered = cluster.delivered(place).map(|(timestamp, _)| timestamp.clone()).collect();
        known.push((delivered, cluster.fire(place, &format!("round {round}"))));
    }
    cluster.run(60 * SECOND);
    for (before, timestamp) in &known {
        assert!(before.iter().all(|earlier| earlier < timestamp), "{timestamp:?}");
    }
    let all: BTreeSet<_> = known.iter().map(|(_, timestamp)| timestamp.clone()).collect();
    for place in 0..12 {
        let remembered: Vec<_> = cluster.nodes[place].gossip.events().map(|event| event.stamp.clone()).collect();
        assert!(remembered.is_sorted() && remembered.iter().eq(&all), "all logs have the same order");
        assert_eq!(cluster.delivered(place).count(), 60);
    }
}

#[test]
fn a_restarted_member_receives_only_the_retained_events() {
    let mut cluster = Cluster::started(5, 4, 0);
    let mut all: Vec<EventTimestamp> = Vec::new();
    for number in 0..700 {
        all.push(cluster.fire(number % 5, "x"));
        cluster.run(Duration::from_millis(50));
    }
    cluster.run(10 * SECOND);
    (0..5).for_each(|place| assert_eq!(cluster.delivered(place).count(), 700, "n{place}"));
    all.sort();
    cluster.start(4, 5);
    cluster.run(SECOND);
    let mut delivered: Vec<(EventTimestamp, bool)> =
        cluster.delivered(4).map(|(timestamp, late)| (timestamp.clone(), late)).collect();
    assert!(delivered.iter().all(|(_, is_late)| *is_late));
    // It synced with three members, whose messages were reordered.
    delivered.sort();
    let expected = &all[all.len() - limits::EVENTS_REMEMBERED..];
    assert!(delivered.iter().map(|(timestamp, _)| timestamp).eq(expected), "{} events", delivered.len());
    let timestamp = cluster.fire(4, "after starting again");
    assert!(timestamp > all[699], "its clock has caught up with its peers");
    cluster.run(5 * SECOND);
    assert!((0..5).all(|place| cluster.delivered(place).any(|(other, is_late)| *other == timestamp && !is_late)));
    cluster.assert_no_duplicates();
}

#[test]
fn events_are_exchanged_as_late_after_a_partition_heals() {
    let mut cluster = Cluster::started(8, 5, 0);
    cluster.isolate(7);
    let missed = cluster.fire(0, "while it was away");
    let unheard = cluster.fire(7, "into the void");
    cluster.run(20 * SECOND);
    assert_eq!(cluster.delivered(7).count(), 1);
    cluster.cuts.clear();
    cluster.run(60 * SECOND);
    assert!(cluster.delivered(7).any(|(timestamp, is_late)| *timestamp == missed && is_late));
    assert!((0..7).all(|place| cluster.delivered(place).any(|(timestamp, is_late)| *timestamp == unheard && is_late)));
    cluster.assert_no_duplicates();
}

#[test]
fn many_events_at_once_travel_in_bounded_messages() {
    let mut cluster = Cluster::started(6, 6, 100_000);
    let large = "v".repeat(limits::EVENT_BYTES_MAX);
    for number in 0..limits::EVENTS_UNSENT_MAX {
        cluster.fire(0, if number % 9 == 0 { &large } else { "small" });
    }
    let refused = cluster
        .call(0, |gossip, now, members, out| gossip.fire(now, event_name("deploy"), bytes::Bytes::new(), members, out));
    assert!(matches!(refused, Err(RefusedError::Busy { .. })), "{refused:?}");
    let bound = limits::EVENTS_LATE_BYTES_MAX + limits::EVENT_BYTES_MAX;
    while (0..6).any(|place| cluster.delivered(place).count() < limits::EVENTS_UNSENT_MAX) {
        cluster.run(Duration::from_millis(10));
        assert!(cluster.now.as_ms() < 60_000, "delivered to all within a minute");
        for (_, _, message) in cluster.in_flight.values() {
            let bytes = postcard::to_allocvec(message).expect("serializes").len();
            let is_gossip = matches!(message, BroadcastMessage::Events { is_late: false, .. });
            assert!(bytes <= if is_gossip { 2 * limits::EVENT_BYTES_MAX } else { bound }, "{bytes} bytes");
        }
    }
    cluster.assert_no_duplicates();
}

#[test]
fn only_nodes_can_use_reserved_names() {
    let mut cluster = Cluster::started(3, 7, 0);
    let built_in = event_name("quorate.layout");
    let refused = cluster
        .call(0, |gossip, now, members, out| gossip.fire(now, built_in.clone(), bytes::Bytes::new(), members, out));
    assert_eq!(refused, Err(RefusedError::Reserved { name: built_in.clone() }));
    cluster
        .call(0, |gossip, now, members, out| gossip.announce(now, built_in, bytes::Bytes::new(), members, out))
        .expect("accepted");
    cluster.run(2 * SECOND);
    assert_eq!(cluster.delivered(2).count(), 1);
}

#[test]
fn a_single_node_sends_nothing_and_a_joiner_receives_its_events() {
    let mut cluster = Cluster::new(1, 8, 0);
    cluster.fire(0, "hello");
    cluster.run(20 * SECOND);
    assert_eq!((cluster.sent, cluster.delivered(0).count()), (0, 1));
    cluster.start(1, 2);
    cluster.run(5 * SECOND);
    assert_eq!(
        cluster.delivered(1).map(|(timestamp, late)| (timestamp.origin.clone(), late)).collect::<Vec<_>>(),
        [(name("n0"), true)]
    );
}
