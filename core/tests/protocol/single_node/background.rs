//! Background work must not delay clients: each step reads a bounded number of rows, however large the store is, and a
//! long queue does not deepen the stack.

use std::thread;
use std::time::Duration;

use quorate_core::config::{Config, Repair};
use quorate_core::error::RequestError;
use quorate_core::hash::Position;
use quorate_core::id::Token;
use quorate_core::limits;
use quorate_core::shard::Request;
use quorate_core::storage::StorageError;
use quorate_core::time::WallTime;

use super::machine::{Machine, key, put};

/// Returns the most rows that one step may read: one page for each job that may be due.
fn rows_max() -> usize {
    4 * usize::try_from(limits::STEP_ROWS_MAX).expect("a small number")
}

/// Covers startup, anti-entropy and tombstone GC over many pages of rows.
#[test]
fn background_steps_read_a_bounded_number_of_rows() {
    let second = Duration::from_secs(1);
    let repair = Repair { collect_interval: second, collect_after: second, ..Repair::default() };
    let mut machine = Machine::new(Config { repair, ..Config::default() });
    // All keys are in one slice, so that it spans several pages.
    let slice = |name: &String| Position::of(&key(name)).slice() == Position::of(&key("k")).slice();
    let names: Vec<String> = (0..).map(|number: u32| number.to_string()).filter(slice).take(5 * rows_max()).collect();
    for name in &names {
        machine.send_request(put(name, "1", None)).expect("the write succeeds");
    }
    for name in names.iter().step_by(25) {
        machine.send_request(Request::write(key(name), None, None)).expect("the delete succeeds");
    }
    machine.restart(WallTime(10_000_000));
    machine.rows_read_max = 0;
    for _ in 0..3_000 {
        machine.pass(Duration::from_millis(5));
    }
    assert!(machine.collected > 100, "{} tombstones were purged", machine.collected);
    assert!(machine.rows_read_max <= rows_max(), "one step read {} rows", machine.rows_read_max);
}

/// One nested call per queued write would need megabytes of stack.
#[test]
fn a_full_disk_rejects_a_full_write_queue_without_overflowing_the_stack() {
    let refuse = || {
        let mut machine = Machine::new(Config::default());
        machine.send_request(put("k", "0", None)).expect("the request succeeds");
        machine.stall(true);
        let writers = 0..=limits::KEY_WAITERS_MAX;
        let tokens: Vec<Token> = writers.map(|_| machine.submit(put("k", "1", None))).collect();
        machine.disk().full = true;
        machine.stall(false);
        let full = Some(Err(RequestError::Storage(StorageError::Full)));
        let refused = tokens.iter().filter(|token| machine.reply(**token) == full).count();
        assert_eq!(refused, limits::KEY_WAITERS_MAX, "all but the write that was already stored");
        machine.disk().full = false;
        machine.send_request(put("k", "2", None)).expect("there is free space again");
    };
    thread::Builder::new().stack_size(2 << 20).spawn(refuse).expect("a thread").join().expect("no panic");
}
