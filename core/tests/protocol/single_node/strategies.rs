//! Conflict resolution strategies by key prefix: last-write-wins, and how wrong clocks affect it.

use quorate_core::config::{ClusterConfig, Config, ConfigError, Strategies, Strategy};
use quorate_core::limits;
use quorate_core::shard::Request;
use quorate_core::time::WallTime;

use super::machine::{Machine, key, put, values};

fn strategies(entries: &[(&str, Strategy)]) -> Result<Strategies, ConfigError> {
    Strategies::new(entries.iter().map(|(prefix, strategy)| ((*prefix).to_owned(), *strategy)))
}

/// Returns a node that uses last-write-wins for keys under `last/`.
fn machine() -> Machine {
    let strategies = strategies(&[("last/", Strategy::Lww)]).expect("valid");
    Machine::new(Config { cluster: ClusterConfig { strategies, ..ClusterConfig::default() }, ..Config::default() })
}

#[test]
fn the_longest_prefix_wins() {
    use Strategy::{Lww, Siblings};
    let strategies = strategies(&[("a/b/", Siblings), ("a/", Lww), ("a/b/c", Lww)]).expect("valid");
    for (name, expected) in
        [("a", Siblings), ("a/", Lww), ("a/x", Lww), ("a/b/x", Siblings), ("a/b/c", Lww), ("b", Siblings)]
    {
        assert_eq!(strategies.of(&key(name)), expected, "{name}");
    }
    assert_eq!(strategies.to_string(), "=siblings,a/=lww,a/b/=siblings,a/b/c=lww");
}

#[test]
fn equivalent_strategies_compare_equal() {
    use Strategy::{Lww, Siblings};
    let plain = Strategies::default();
    for entries in [&[("", Siblings)][..], &[("a", Siblings)], &[("a", Siblings), ("", Siblings)]] {
        assert_eq!(strategies(entries).expect("valid"), plain, "{entries:?}");
    }
    let all = strategies(&[("", Lww)]).expect("valid");
    assert_eq!(strategies(&[("a/b", Lww), ("", Lww), ("a", Lww)]).expect("valid"), all);
    assert_ne!(all, plain);
    let stored = serde_json::to_string(&all).expect("serializes");
    assert_eq!(serde_json::from_str::<Strategies>(&stored).expect("parses"), all);
}

#[test]
fn invalid_strategies_are_rejected() {
    let twice = strategies(&[("a", Strategy::Lww), ("a", Strategy::Siblings)]);
    assert_eq!(twice, Err(ConfigError::StrategyTwice { prefix: "a".into() }));
    let long = "k".repeat(limits::KEY_BYTES_MAX + 1);
    assert_eq!(strategies(&[(&long, Strategy::Lww)]), Err(ConfigError::StrategyPrefix { length: 1_025 }));
    let many = (0..=limits::STRATEGIES_MAX).map(|number| (format!("{number:03}"), Strategy::Lww));
    assert_eq!(Strategies::new(many), Err(ConfigError::StrategyCount));
    let hostile = format!("[[{long:?},\"lww\"]]");
    assert!(serde_json::from_str::<Strategies>(&hostile).is_err());
}

#[test]
fn last_write_wins_keeps_no_siblings() {
    let mut machine = machine();
    for (name, expected) in [("last/k", &["2"][..]), ("first/k", &["1", "2"])] {
        let nothing = machine.send_request(Request::get(key(name))).expect("the request succeeds").context;
        for value in ["1", "2"] {
            machine.send_request(put(name, value, Some(&nothing))).expect("the request succeeds");
        }
        let read = machine.send_request(Request::get(key(name))).expect("the request succeeds");
        assert_eq!(values(&read), expected, "{name}");
    }
    assert_eq!(machine.conflicts, [2], "and none under last/");
}

#[test]
fn a_delete_can_be_the_last_write() {
    let mut machine = machine();
    let nothing = machine.send_request(Request::get(key("last/k"))).expect("the request succeeds").context;
    machine.send_request(put("last/k", "1", Some(&nothing))).expect("the request succeeds");
    machine.send_request(Request::write(key("last/k"), None, Some(nothing))).expect("the request succeeds");
    let read = machine.send_request(Request::get(key("last/k"))).expect("the request succeeds");
    assert!(read.set.is_deleted());
}

/// A value is written while the node's clock is a century ahead, and then the clock is corrected.
#[test]
fn a_later_write_wins_over_a_timestamp_from_the_far_future() {
    for informed in [true, false] {
        let mut machine = machine();
        let nothing = machine.send_request(Request::get(key("last/k"))).expect("the request succeeds").context;
        let century = WallTime(1_000_000 + 100 * 365 * 86_400_000);
        machine.set_wall(century);
        let future = machine.send_request(put("last/k", "future", None)).expect("the request succeeds");
        assert!(future.set.newest().expect("it exists").1.stamp.wall_ms >= century.0);
        machine.restart(WallTime(2_000_000));
        let later =
            machine.send_request(put("last/k", "later", informed.then_some(&nothing))).expect("the request succeeds");
        let timestamp = later.set.newest().expect("it exists").1.stamp;
        assert!(timestamp.wall_ms < 3_000_000, "the wrong timestamp is not adopted: {timestamp}");
        let read = machine.send_request(Request::get(key("last/k"))).expect("the request succeeds");
        assert_eq!((values(&read), read.set.len()), (vec!["later".to_owned()], 1));
    }
}

/// A timestamp that is ahead by less than the drift limit is adopted, so later writes get later timestamps.
#[test]
fn a_slightly_fast_timestamp_is_adopted() {
    let mut machine = machine();
    machine.set_wall(WallTime(1_059_000));
    machine.send_request(put("last/k", "fast", None)).expect("the request succeeds");
    machine.restart(WallTime(1_000_000));
    let later = machine.send_request(put("last/k", "later", None)).expect("the request succeeds");
    assert!(later.set.newest().expect("it exists").1.stamp.wall_ms >= 1_059_000);
}
