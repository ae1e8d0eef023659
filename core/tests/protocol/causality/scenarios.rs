//! Crash and amnesia schedules in which a plain version vector loses siblings, and contexts that cover too much.

use quorate_core::causality::{DotRange, Issuer, SiblingSet, Timestamp, Version, VersionVector};
use quorate_core::id::ActorId;
use quorate_core::limits;

use super::oracle::{Context, World};

/// The coordinator loses a key and accepts a new write. A client then reads from that coordinator alone and overwrites
/// the new version. A plain version vector would imply that the client had seen every write of the coordinator.
#[test]
fn an_overwrite_after_amnesia_preserves_the_lost_version() {
    let mut world = World::new(2);
    world.write(0, &Context::default(), Some("old"));
    world.deliver_to_all();
    world.forget(0);
    world.write(0, &Context::default(), Some("new"));
    world.overwrite(0, Some("newer"));
    world.converge();
    world.check();
    assert_eq!(world.values(1), ["newer", "old"]);
}

/// A coordinator crashes after its write has reached the other replicas, but before its own fsync.
#[test]
fn a_crash_before_fsync_hides_no_sibling() {
    let mut world = World::new(3);
    world.write(0, &Context::default(), Some("first"));
    world.deliver_to_all();
    world.sync_disk(0);
    let stale = world.read(0);
    world.write(0, &stale, Some("acknowledged by the other two"));
    world.deliver_last(1);
    world.deliver_last(2);
    world.crash(0);
    world.write(0, &stale, Some("after the crash"));
    world.overwrite(0, Some("overwrite"));
    world.converge();
    world.check();
    assert_eq!(world.values(0), ["acknowledged by the other two", "overwrite"]);
}

/// A replica loses a key, is repaired by a peer that missed its last write, and writes again.
#[test]
fn a_repair_from_a_stale_peer_is_not_treated_as_the_full_history() {
    let mut world = World::new(3);
    world.write(0, &Context::default(), Some("seen by 1"));
    world.deliver_last(1);
    world.write(0, &Context::default(), Some("seen by 2"));
    world.deliver_last(2);
    world.forget(0);
    world.exchange(0, 1);
    world.overwrite(0, Some("after"));
    world.overwrite(0, Some("later"));
    world.converge();
    world.check();
    assert_eq!(world.values(0), ["later", "seen by 2"]);
}

#[test]
fn a_key_that_is_lost_twice_and_repaired_from_the_same_stale_replica_hides_no_version() {
    let mut world = World::new(3);
    for (value, seen_by) in [("first", 1), ("second", 2)] {
        world.write(0, &Context::default(), Some(value));
        world.deliver_last(seen_by);
        world.forget(0);
        world.exchange(0, 1);
    }
    world.overwrite(0, Some("after"));
    world.converge();
    world.check();
    assert_eq!(world.values(0), ["after", "second"]);
}

/// A row silently rolls back, and the next client has seen one of the two lost versions.
#[test]
fn a_write_after_a_rollback_preserves_versions_that_its_client_has_not_seen() {
    let mut world = World::new(3);
    world.write(0, &Context::default(), Some("kept"));
    world.sync_disk(0);
    world.write(0, &Context::default(), Some("seen by 1"));
    world.deliver_last(1);
    let context = world.read(1);
    world.write(0, &Context::default(), Some("seen by 2"));
    world.deliver_last(2);
    world.revert(0);
    world.write(0, &context, Some("after"));
    world.converge();
    world.check();
    assert_eq!(world.values(0), ["after", "seen by 2"]);
}

/// A tombstone reaches only one replica, the key is written again, and the tombstone arrives late.
#[test]
fn a_late_delete_supersedes_only_its_context() {
    let mut world = World::new(3);
    world.write(0, &Context::default(), Some("old"));
    world.deliver_to_all();
    let context = world.read(0);
    world.write(2, &context, None);
    let deletion = world.sent.len() - 1;
    world.write(0, &context, Some("again"));
    world.deliver_to_all();
    world.deliver(deletion, 0);
    world.check();
    assert_eq!(world.values(0), ["again"]);
    assert_eq!(world.live_count(0), 2, "the tombstone stays a sibling until a write supersedes both");
}

/// A context covers a version that has not arrived yet. That version stays superseded when it arrives.
#[test]
fn a_context_supersedes_versions_that_arrive_later() {
    let mut world = World::new(2);
    world.write(0, &Context::default(), Some("read at 0"));
    let late = world.sent.len() - 1;
    let context = world.read(0);
    world.write(1, &context, Some("written at 1"));
    assert_eq!(world.values(1), ["written at 1"]);
    world.deliver(late, 1);
    world.check();
    assert_eq!(world.values(1), ["written at 1"]);
}

fn version(number: u64) -> Version {
    Version { stamp: Timestamp { wall_ms: number, logical: 0 }, value: None.into(), request: None }
}

/// A forged context covers every dot that an actor could ever issue.
#[test]
fn a_context_that_covers_unissued_dots_harms_no_later_write() {
    let actor = ActorId(1);
    let mut issuer = Issuer::new(actor);
    issuer.extended(limits::DOT_LEASE);
    let mut set = SiblingSet::new();
    let mut context = VersionVector::new();
    context.cover(DotRange { actor, after: 0, upto: limits::COUNTER_MAX });
    for number in 1..=3 {
        let mut context = context.clone();
        assert!(issuer.clamp(&mut context));
        let fresh = issuer.next(set.context().get(actor)).expect("leased");
        set.update(&context, fresh, version(number)).expect("not covered");
        let live: Vec<_> = set.live().map(|(dot, _)| dot.counter).collect();
        assert_eq!(live, [number], "it covers exactly the earlier writes");
    }
}

/// A covered dot is rejected without changing the set. The error gives the counter that the next dot must exceed.
#[test]
fn a_covered_dot_is_rejected_and_reissued() {
    let actor = ActorId(1);
    let mut issuer = Issuer::new(actor);
    issuer.extended(limits::DOT_LEASE);
    let mut set = SiblingSet::new();
    let mut claim = VersionVector::new();
    claim.cover(DotRange { actor, after: 0, upto: 40 });
    let fresh = issuer.next(0).expect("leased");
    let before = set.clone();
    let refused = set.update(&claim, fresh, version(1)).expect_err("covered");
    assert_eq!(set, before);
    assert_eq!(refused.to_string(), format!("dot {actor}:1 is already covered: the write needs one above 40"));
    set.update(&claim, issuer.next(40).expect("leased"), version(1)).expect("not covered");
    let again = set.update(&VersionVector::new(), fresh, version(2));
    assert!(again.is_err(), "a dot is used once");
}

/// An actor has one dot range while nothing is lost. Each crash adds one, up to the limit.
#[test]
fn version_vectors_grow_with_crashes_up_to_a_limit() {
    let actor = ActorId(1);
    let mut issuer = Issuer::new(actor);
    let mut set = SiblingSet::new();
    for crashes in 0..limits::DOT_RANGES_PER_ACTOR_MAX + 9 {
        issuer.extended(issuer.leased() + limits::DOT_LEASE);
        for _ in 0..5 {
            // Issue a dot for another key of the slice, then one for this key.
            issuer.next(0).expect("leased");
            let fresh = issuer.next(0).expect("leased");
            let context = set.context().clone();
            set.update(&context, fresh, version(1)).expect("not covered");
        }
        assert_eq!(set.context().len(), (crashes + 1).min(limits::DOT_RANGES_PER_ACTOR_MAX));
        assert_eq!(set.len(), 1);
        issuer = Issuer::resume(actor, issuer.leased());
    }
}
