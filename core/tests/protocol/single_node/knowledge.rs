//! The version vector of a key is bounded: it does not grow with writes to this or other keys, or with the number of
//! store identities.

use quorate_core::config::Config;
use quorate_core::hash::Position;
use quorate_core::limits;
use quorate_core::shard::{Request, Success};
use quorate_core::time::WallTime;

use super::machine::{Machine, key, put, values};

/// Returns another key in the same slice as `k`.
fn neighbour() -> String {
    let slice = |name: &str| Position::of(&key(name)).slice();
    (0..).map(|number| format!("other-{number}")).find(|name| slice(name) == slice("k")).expect("some key")
}

fn range_count(response: &Success) -> usize {
    response.set.context().len()
}

fn read(machine: &mut Machine) -> Success {
    machine.send_request(Request::get(key("k"))).expect("the request succeeds")
}

#[test]
fn alternating_writes_to_two_keys_of_a_slice_keep_one_range_each() {
    let (mut machine, other) = (Machine::new(Config::default()), neighbour());
    for number in 0..50 {
        for name in ["k", &other] {
            let written = machine.send_request(put(name, number.to_string(), None)).expect("the write succeeds");
            assert_eq!(range_count(&written), 1, "write {number} of {name}");
        }
    }
}

/// Other replicas may have accepted a write that a full disk rejected, so the next write of each key must not cover its
/// dot.
#[test]
fn a_write_rejected_by_the_disk_adds_one_range_to_its_key_only() {
    let (mut machine, other) = (Machine::new(Config::default()), neighbour());
    for refusals in 1..=3 {
        for name in ["k", &other, "k", &other] {
            let written = machine.send_request(put(name, "1", None)).expect("the write succeeds");
            assert_eq!(range_count(&written), if name == "k" { refusals } else { 1 }, "of {name}");
        }
        machine.disk().full = true;
        machine.send_request(put("k", "refused", None)).expect_err("the disk is full");
        machine.disk().full = false;
    }
}

#[test]
fn the_context_returned_by_a_write_does_not_grow() {
    let (mut machine, other) = (Machine::new(Config::default()), neighbour());
    // Each client reuses the context of its own last write and never reads.
    let mut contexts = [None, None];
    for number in 0..limits::ACTORS_MAX + 10 {
        for (client, context) in contexts.iter_mut().enumerate() {
            let value = format!("{client} {number}");
            let written = machine.send_request(put("k", value, context.as_deref())).expect("the write succeeds");
            assert!(written.context.len() < 200, "{} bytes after {number} writes", written.context.len());
            *context = Some(written.context);
        }
        machine.send_request(put(&other, "1", None)).expect("the write succeeds");
    }
    let last = limits::ACTORS_MAX + 9;
    assert_eq!(values(&read(&mut machine)), [format!("0 {last}"), format!("1 {last}")], "they are concurrent");
}

/// Writes and deletes a key across restarts. A single node gets a new actor on every start.
fn write_across_restarts(boots: u64) {
    let (mut machine, other) = (Machine::new(Config::default()), neighbour());
    machine.send_request(put("untouched", "kept", None)).expect("the write succeeds");
    for boot in 1..=boots {
        let context = (boot % 3 == 0).then(|| read(&mut machine).context);
        let written = machine.send_request(put("k", boot.to_string(), context.as_deref())).expect("the write succeeds");
        assert!(
            range_count(&written) <= limits::DOT_RANGES_GROWN + 1,
            "{} dot ranges in boot {boot}",
            range_count(&written)
        );
        machine.send_request(put(&other, "1", None)).expect("the write succeeds");
        if boot % 7 == 0 {
            machine.send_request(Request::write(key("k"), None, None)).expect("the delete succeeds");
        }
        machine.restart(WallTime(1_000_000 + boot * 1_000));
    }
    machine.send_request(put("k", "last", None)).expect("the write succeeds");
    assert_eq!(values(&read(&mut machine)), ["last"]);
    assert_eq!(values(&machine.send_request(Request::get(key("untouched"))).expect("the request succeeds")), ["kept"]);
}

#[test]
fn a_key_survives_more_restarts_than_the_actor_limit() {
    write_across_restarts(u64::try_from(limits::ACTORS_MAX).expect("a small number") + 100);
}

#[test]
#[ignore = "takes minutes where the core is not optimised"]
fn a_key_survives_ten_thousand_restarts() {
    write_across_restarts(10_000);
}
