//! Causality scenarios in which similar stores lost data or accumulated siblings, checked against an oracle of explicit
//! causal histories. Several are named after Riak KV's tests.
//!
//! Some are adapted to this store's design. A2 must end with both values as siblings. A coordinator would read before a
//! write without a context and supersede what it finds, so the test writes with the empty context instead. In A3 and A4
//! the fallbacks are modelled as replicas, and hinted handoff as a merge. `shard::tests::amnesia` runs A2 to A4 with
//! real fallbacks and hints.

use quorate_core::causality::{Dot, SiblingSet};
use quorate_core::id::RequestKey;

use super::oracle::{Context, World};

/// Returns a client's context after its own write: the previous context plus that write.
fn after_write(context: &Context, dot: Dot) -> Context {
    let mut after = context.clone();
    after.vector.insert(dot);
    after.history.insert(dot);
    after
}

/// A1. Two clients write alternately, and each sees only its own writes.
#[test]
fn sibling_explosion() {
    let mut world = World::new(3);
    let mut clients = [(Context::default(), String::new()), (Context::default(), String::new())];
    for turn in 0..100 {
        let (context, written) = &mut clients[turn % 2];
        written.push_str(&format!("{turn} "));
        let dot = world.write(turn % 3, context, Some(written));
        *context = after_write(context, dot);
        world.deliver_to_all();
        world.check();
        for at in 0..3 {
            assert!(world.live_count(at) <= 2, "{} siblings", world.live_count(at));
        }
    }
    let together: String = world.values(0).concat();
    let mut turns: Vec<usize> = together.split_whitespace().map(|turn| turn.parse().expect("a number")).collect();
    turns.sort_unstable();
    assert_eq!(turns, (0..100).collect::<Vec<_>>());
}

/// A2. The coordinator loses just this key, and then accepts a write with the empty context.
#[test]
fn kv679_dataloss() {
    let mut world = World::new(3);
    for number in 0..5 {
        world.overwrite(0, Some(&format!("{number}")));
        world.deliver_to_all();
    }
    world.forget(0);
    world.write(0, &Context::default(), Some("new"));
    world.deliver_to_all();
    world.converge();
    world.check();
    for at in 0..3 {
        assert_eq!(world.values(at), ["4", "new"]);
    }
}

/// A3. The first write reaches only two fallbacks, and two later writes reach the other owners. The coordinator loses
/// the key, is repaired to the first write from the fallbacks, and writes again.
#[test]
fn kv679_dataloss_fb() {
    let (a, b, c, d, e) = (0, 1, 2, 3, 4);
    let mut world = World::new(5);
    let deliver = |world: &mut World, to: [usize; 2]| to.into_iter().for_each(|to| world.deliver_last(to));
    world.write(a, &Context::default(), Some("1"));
    deliver(&mut world, [d, e]);
    for value in ["2", "3"] {
        world.overwrite(a, Some(value));
        deliver(&mut world, [b, c]);
    }
    world.forget(a);
    world.exchange(a, d);
    world.exchange(a, e);
    assert_eq!(world.values(a), ["1"]);
    world.overwrite(a, Some("4"));
    deliver(&mut world, [b, c]);
    world.check();
    for owner in [b, c] {
        assert_eq!(world.values(owner), ["3", "4"], "the last write, and the concurrent one");
    }
    world.converge();
    world.check();
    assert_eq!(world.values(d), ["3", "4"]);
}

/// A4. Two owners and three fallbacks. The first owner loses the key, and learns of its own earlier write only by
/// hinted handoff, which it does not coordinate. Then it coordinates further writes.
#[test]
fn kv679_dataloss_fb2() {
    let (a, b, c, d, e) = (0, 1, 2, 3, 4);
    let mut world = World::new(5);
    world.write(a, &Context::default(), Some("1"));
    world.deliver_last(c);
    let seen_first = world.read(a);
    world.write(a, &seen_first, Some("2"));
    world.deliver_last(d);
    world.write(b, &seen_first, Some("3"));
    world.deliver_last(e);
    world.forget(a);
    // The oldest hint arrives first, during a handoff to the other owner.
    world.exchange(c, a);
    world.exchange(e, b);
    world.overwrite(a, Some("4"));
    world.deliver_last(b);
    world.check();
    world.overwrite(a, Some("5"));
    world.exchange(d, a);
    world.exchange(a, b);
    world.check();
    for owner in [a, b] {
        assert_eq!(world.values(owner), ["2", "3", "5"], "every write that was not superseded survives");
    }
}

/// A8. A hundred updates arrive one by one at a replica that holds a concurrent value.
#[test]
fn verify_dvv_repl() {
    let mut world = World::new(2);
    world.write(1, &Context::default(), Some("foreign"));
    let mut context = Context::default();
    for turn in 0..100 {
        let dot = world.write(0, &context, Some(&format!("{turn}")));
        context = after_write(&context, dot);
        world.deliver_last(1);
        world.check();
        assert!(world.live_count(1) <= 3);
    }
    assert_eq!(world.values(1), ["99", "foreign"]);
}

/// A9. The client retries every write on the other coordinators, and all messages arrive five times in reverse order.
#[test]
fn retry_storm() {
    let mut world = World::new(3);
    for number in 0..10_u32 {
        let request = Some(RequestKey(number.into()));
        for at in 0..3 {
            world.write_named(at, &Context::default(), Some(&format!("{number}")), request);
        }
    }
    for _ in 0..5 {
        for message in (0..world.sent.len()).rev() {
            for to in 0..3 {
                world.deliver(message, to);
            }
        }
        world.check();
    }
    let expected: Vec<_> = (0..10).map(|number| format!("{number}")).collect();
    for at in 0..3 {
        assert_eq!(world.values(at), expected, "none lost, none duplicated");
    }
    world.overwrite(1, Some("all"));
    world.converge();
    assert_eq!(world.values(2), ["all"], "one overwrite supersedes every duplicate");
    for message in 0..world.sent.len() {
        world.deliver(message, 0);
    }
    assert_eq!(world.values(0), ["all"], "none is resurrected");
}

/// A10. A client reads siblings and writes the merged value to a replica that holds none of them. That supersedes
/// exactly the versions read, however late and often they are delivered afterwards.
#[test]
fn informed_overwrite_removes_what_was_read() {
    let mut world = World::new(3);
    for value in ["1", "2", "3"] {
        world.write(0, &Context::default(), Some(value));
    }
    world.write(1, &Context::default(), Some("unseen"));
    let unseen = world.sent.len() - 1;
    let context = world.read(0);
    assert_eq!(world.values(0), ["1", "2", "3"]);
    let merged = world.write(2, &context, Some("1+2+3"));
    for message in (0..world.sent.len()).chain((0..world.sent.len()).rev()) {
        world.deliver(message, 2);
        world.check();
    }
    assert_eq!(world.values(2), ["1+2+3", "unseen"]);
    // The client continues with the context from its write's response.
    let dot = world.write(2, &after_write(&context, merged), Some("4"));
    world.deliver(unseen, 2);
    world.check();
    assert_eq!(world.values(2), ["4", "unseen"]);
    assert!(world.set(2).contains(dot) && world.set(2).is_covered(merged));
}

/// A11. Checks the merge laws on triples of sets from a history with every kind of amnesia.
#[test]
fn merge_laws_with_amnesia() {
    let mut world = World::new(3);
    let lapses: [fn(&mut World, usize); 4] =
        [|world, at| world.crash(at), |world, at| world.wipe(at), |world, at| world.forget(at), |_, _| {}];
    for (round, lapse) in lapses.iter().cycle().take(12).enumerate() {
        let at = round % 3;
        world.write_named(at, &Context::default(), Some("named"), Some(RequestKey(1)));
        let context = world.read((at + 1) % 3);
        world.write(at, &context, Some(&round.to_string()));
        world.deliver_last((at + 1) % 3);
        world.sync_disk((at + 2) % 3);
        lapse(&mut world, at);
        world.write(at, &Context::default(), None);
        world.check();
    }
    let sets: Vec<SiblingSet> = world.sent.iter().map(|knowledge| knowledge.set.clone()).step_by(2).collect();
    let merged = |one: &SiblingSet, other: &SiblingSet| {
        let mut merged = one.clone();
        merged.merge(other).expect("few dot ranges");
        merged
    };
    for a in &sets {
        assert_eq!(&merged(a, a), a);
        for b in &sets {
            assert_eq!(merged(a, b), merged(b, a));
            for c in &sets {
                assert_eq!(merged(&merged(a, b), c), merged(a, &merged(b, c)));
            }
        }
    }
    world.converge();
    world.check();
    assert_eq!(world.set(0), world.set(1));
}
