//! The limits on client requests, and the error returned when each is exceeded.

use quorate_core::config::Config;
use quorate_core::error::RequestError;
use quorate_core::id::{RequestKey, Token};
use quorate_core::limits;
use quorate_core::shard::{Operation, Request};
use quorate_core::storage::StorageError;

use super::machine::{Machine, key, put, values};

/// Writes `count` siblings with the empty context, and returns that context.
fn siblings(machine: &mut Machine, count: usize) -> String {
    let nothing = machine.send_request(Request::get(key("k"))).expect("the request succeeds").context;
    for number in 0..count {
        machine.send_request(put("k", number.to_string(), Some(&nothing))).expect("below the limit");
    }
    nothing
}

#[test]
fn the_sibling_limit_rejects_new_siblings_but_allows_a_merge() {
    let mut machine = Machine::new(Config::default());
    let nothing = siblings(&mut machine, limits::SIBLINGS_MAX);
    let refused = machine.send_request(put("k", "more", Some(&nothing))).expect_err("rejected");
    assert_eq!((refused.code(), refused.is_retryable()), ("too_many_siblings", false));
    assert!(refused.to_string().contains("100 siblings"), "{refused}");
    let read = machine.send_request(Request::get(key("k"))).expect("the request succeeds");
    assert_eq!(values(&read).len(), limits::SIBLINGS_MAX);
    let merged = machine.send_request(put("k", "all", Some(&read.context))).expect("a merge adds no sibling");
    assert_eq!(values(&merged), ["all"]);
}

#[test]
fn every_conflict_is_reported_with_its_sibling_count() {
    let mut machine = Machine::new(Config::default());
    siblings(&mut machine, limits::SIBLINGS_WARN);
    let expected: Vec<u32> = (2..=25).collect();
    assert_eq!(machine.conflicts, expected);
}

#[test]
fn an_oversized_value_is_rejected() {
    let mut machine = Machine::new(Config { value_bytes_max: 10, ..Config::default() });
    machine.send_request(put("k", vec![b'1'; 10], None)).expect("just fits");
    let refused = machine.send_request(put("k", vec![b'1'; 11], None));
    assert_eq!(refused, Err(RequestError::TooLarge { bytes: 11, max: 10 }));
}

#[test]
fn queued_writes_per_key_are_limited() {
    let mut machine = Machine::new(Config::default());
    machine.send_request(put("k", "0", None)).expect("the request succeeds");
    machine.stall(true);
    let tokens: Vec<Token> = (0..limits::KEY_WAITERS_MAX + 5).map(|_| machine.submit(put("k", "1", None))).collect();
    let refused: Vec<usize> = (0..tokens.len())
        .filter(|index| machine.reply(tokens[*index]) == Some(Err(RequestError::HotKey { max: 256 })))
        .collect();
    let first = limits::KEY_WAITERS_MAX + 1;
    assert_eq!(refused, (first..tokens.len()).collect::<Vec<_>>(), "one is in flight, 256 wait");
    machine.send_request(put("other", "1", None)).expect_err("the disk is stalled");
    machine.stall(false);
}

#[test]
fn requests_in_flight_per_shard_are_limited() {
    let mut machine = Machine::new(Config::default());
    machine.send_request(put("k", "0", None)).expect("the request succeeds");
    machine.stall(true);
    let mut token = Token(0);
    for number in 0..=limits::REQUESTS_MAX {
        assert_eq!(machine.reply(token), None, "request {number} got a response");
        token = machine.submit(put(&number.to_string(), "1", None));
    }
    assert_eq!(machine.reply(token), Some(Err(RequestError::Overloaded)));
}

#[test]
fn value_bytes_in_flight_per_shard_are_limited() {
    let mut machine = Machine::new(Config { value_bytes_max: limits::VALUE_BYTES_MAX, ..Config::default() });
    machine.send_request(put("small", "0", None)).expect("the request succeeds");
    machine.stall(true);
    let large = vec![b'1'; limits::VALUE_BYTES_MAX];
    let fit = limits::VALUE_BYTES_IN_FLIGHT_MAX / u64::try_from(limits::VALUE_BYTES_MAX).expect("small");
    let mut waiting: Vec<Token> =
        (0..fit).map(|index| machine.submit(put(&index.to_string(), large.clone(), None))).collect();
    assert!(waiting.iter().all(|token| machine.reply(*token).is_none()));
    let refused = machine.submit(put("one more", "1", None));
    assert_eq!(machine.reply(refused), Some(Err(RequestError::Overloaded)));
    machine.stall(false);
    machine.pass(std::time::Duration::from_secs(1));
    waiting.retain(|token| !matches!(machine.reply(*token), Some(Ok(_))));
    assert!(waiting.is_empty(), "all admitted writes complete");
    machine.send_request(put("one more", "1", None)).expect("there is capacity again");
}

#[test]
fn a_full_disk_rejects_writes_and_serves_reads() {
    for fills_before_any_lease in [true, false] {
        let mut machine = Machine::new(Config::default());
        if !fills_before_any_lease {
            machine.send_request(put("k", "0", None)).expect("the request succeeds");
        }
        machine.disk().full = true;
        let refused = machine.send_request(put("k", "1", None)).expect_err("the disk is full");
        assert_eq!(refused, RequestError::Storage(StorageError::Full), "before any lease: {fills_before_any_lease}");
        assert_eq!((refused.code(), refused.is_retryable()), ("disk_full", true));
        let read = machine.send_request(Request::get(key("k"))).expect("reads need no free space");
        assert_eq!(values(&read).len(), usize::from(!fills_before_any_lease));
        machine.disk().full = false;
        machine.send_request(put("k", "1", None)).expect("there is free space again");
    }
}

/// A write and its retries count as one sibling.
#[test]
fn a_retry_adds_no_sibling() {
    let mut machine = Machine::new(Config::default());
    let nothing = siblings(&mut machine, limits::SIBLINGS_MAX - 1);
    let mut named = put("k", "named", Some(&nothing));
    if let Operation::Write { request_key, .. } = &mut named.operation {
        *request_key = Some(RequestKey(1));
    }
    for _ in 0..3 {
        machine.send_request(named.clone()).expect("the hundredth sibling, or its retry");
    }
    let refused = machine.send_request(put("k", "more", Some(&nothing))).expect_err("rejected");
    assert_eq!(refused.code(), "too_many_siblings");
}
