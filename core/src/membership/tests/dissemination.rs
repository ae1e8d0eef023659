//! Dissemination: updates reach all members in a logarithmic number of rounds, in bounded messages, and are then
//! dropped.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;
use std::println;

use super::harness::{SECOND, Simulator, ms, name, record};
use crate::membership::Member;
use crate::membership::message::MemberUpdate;
use crate::membership::message::{PIGGYBACK_BYTES_MAX, PIGGYBACK_UPDATES_MAX};
use crate::membership::rumor::{Rumors, sends_max};

#[test]
fn an_update_reaches_all_members_in_logarithmic_rounds() {
    // The epidemic formula gives 9 rounds for 30 members and 10 for 100 to reach 99.99 % of them.
    for (count, rounds) in [(30, 9), (100, 10)] {
        let mut times: Vec<Duration> = Vec::new();
        for seed in 0..5 {
            let mut sim = Simulator::settled(count, seed);
            let update = record(&name("newcomer"), 1);
            sim.call(0, |membership, now, out| membership.merge(now, &update.node, alloc::vec![update.clone()], out));
            let received =
                |sim: &Simulator| sim.running().all(|place| sim.membership(place).member(&name("newcomer")).is_some());
            times.push(sim.run_until(10 * SECOND, received).expect("received by all"));
        }
        let mean = times.iter().sum::<Duration>() / 5;
        let worst = times.iter().max().expect("some");
        println!("{count} members: update reached all after {mean:?} on average, {worst:?} at worst");
        assert!(*worst <= rounds * ms(200) + ms(400), "{count} members: {worst:?}");
    }
}

#[test]
fn an_update_is_dropped_at_the_retransmit_limit() {
    for (members, sends) in [(1, 4), (9, 4), (10, 8), (99, 8), (100, 12), (1_000, 16)] {
        assert_eq!(sends_max(4, members), sends, "{members} members");
    }
    let mut rumors = Rumors::default();
    rumors.add(MemberUpdate::own(record(&name("x"), 1)));
    let receiver = name("receiver");
    for sent in 0..4 {
        assert_eq!(rumors.iter().next().expect("still queued").sent, sent);
        assert_eq!(rumors.take(&receiver, 4).len(), 1);
    }
    assert!(rumors.is_empty());
}

#[test]
fn the_least_sent_update_goes_first_and_newer_updates_replace_older() {
    let mut rumors = Rumors::default();
    for number in 0..30 {
        rumors.add(MemberUpdate::own(record(&name(&format!("x{number:02}")), 1)));
    }
    let receiver = name("receiver");
    let first = rumors.take(&receiver, 8);
    assert_eq!(first.len(), PIGGYBACK_UPDATES_MAX);
    let second = rumors.take(&receiver, 8);
    assert_eq!(second.iter().filter(|update| !first.contains(update)).count(), 14, "those that did not fit before");
    rumors.add(MemberUpdate::own(record(&name("x05"), 2)));
    let third = rumors.take(&receiver, 8);
    assert_eq!(third[0].member.incarnation, 2);
    assert_eq!(rumors.iter().filter(|rumor| rumor.claim.member.node == name("x05")).count(), 1);
}

#[test]
fn messages_stay_small_and_the_largest_record_still_fits() {
    let tags: BTreeMap<_, _> = (0..16).map(|tag| (format!("{tag:0>128}"), "v".repeat(128))).collect();
    let mut rumors = Rumors::default();
    for number in 0..5 {
        rumors.add(MemberUpdate::own(Member { tags: tags.clone(), ..record(&name(&format!("x{number}")), 1) }));
    }
    let mut travelled = 0;
    while !rumors.is_empty() {
        let claims = rumors.take(&name("receiver"), 1);
        let bytes = postcard::to_allocvec(&claims).expect("serializes").len();
        assert!(!claims.is_empty() && bytes <= PIGGYBACK_BYTES_MAX, "{} claims, {bytes} bytes", claims.len());
        travelled += claims.len();
    }
    assert_eq!(travelled, 5);
}

#[test]
fn the_estimate_of_a_size_is_an_upper_bound() {
    let long = name(&"n".repeat(64));
    let plain = record(&name("x"), 1);
    let numbers =
        Member { incarnation: 1 << 62, boot: u64::MAX, weight: core::num::NonZeroU16::MAX, ..record(&long, 1) };
    let tags = (0..16).map(|tag| (format!("{tag:0>128}"), "v".repeat(128))).collect();
    let tagged = Member { tags, ..numbers.clone() };
    for member in [plain, numbers, tagged] {
        let update = MemberUpdate { by: long.clone(), member: member.into() };
        let bytes = postcard::to_allocvec(&update).expect("serializes").len();
        assert!(
            bytes <= update.wire_bytes() && update.wire_bytes() <= bytes + 64,
            "{bytes}, estimated {}",
            update.wire_bytes()
        );
    }
}
