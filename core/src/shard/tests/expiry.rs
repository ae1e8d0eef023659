//! Tests of expiry: which clock sets the expiry time, which one checks it, and which requests are rejected.

use super::changes::parse;
use super::*;
use crate::causality::Content;
use crate::config::Replication;
use crate::limits;
use crate::listing::{Detail, ListRequest};

/// The wall-clock time at which every node starts.
const BEGIN: u64 = 1_000_000;

fn with_strategy(strategy: Strategy) -> (Cluster, Key) {
    let strategies = Strategies::new([(String::new(), strategy)]).expect("one prefix");
    let cluster = ClusterConfig { strategies, ..ClusterConfig::default() };
    start_with(&FIVE, Config { cluster, ..Config::default() })
}

fn set_clock(cluster: &mut Cluster, name: &str, ahead_ms: i64) {
    let wall = (BEGIN + cluster.now.as_ms()).saturating_add_signed(ahead_ms);
    cluster.step(name, Input::Wall(WallTime(wall).into()));
}

#[track_caller]
fn check(cluster: &mut Cluster, at: &str, request: Request, expected: &str) {
    let reply = cluster.send_request(at, request.clone());
    let described = describe(&reply);
    let (what, _) = described.split_once(" by ").unwrap_or((&described, ""));
    assert_eq!(what, expected, "{at} {request:?}");
}

#[test]
fn a_value_is_visible_until_it_expires_and_expiry_triggers_no_repair() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    check(&mut cluster, "a", with_ttl(10, put(&key, "1")), "1");
    cluster.run(9_000);
    check(&mut cluster, "b", get(&key), "1");
    cluster.run(2_000);
    for name in FIVE {
        check(&mut cluster, name, get(&key), "absent");
    }
    cluster.run(2_000);
    assert_eq!(cluster.count(|event| matches!(event, EventKind::Repaired { .. })), 0);
    assert_eq!(cluster.holds("a", &key), ["1"], "stores keep it until all agree");
}

#[test]
fn the_context_of_an_absent_key_covers_the_expired_value() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    check(&mut cluster, "a", with_ttl(1, put(&key, "1")), "1");
    cluster.run(2_000);
    let context = cluster.send_request("b", get(&key)).expect("a quorum responds").context;
    let next = Request::write(key.clone(), Some(Value::json("2")), Some(context));
    check(&mut cluster, "b", next, "2");
    assert_eq!(cluster.holds("a", &key), ["2"]);
}

#[test]
fn under_last_writer_wins_no_older_value_reappears_after_expiry() {
    let (mut cluster, key) = with_strategy(Strategy::Lww);
    // Only a has the older value, and the writer of the newer one does not see it.
    cluster.loses = |message| matches!(message, ShardMessage::Write { .. } | ShardMessage::Hint { .. });
    check(&mut cluster, "a", of(1, put(&key, "old")), "old");
    cluster.silent(&["a"]);
    cluster.run(3_000);
    cluster.loses = |_| false;
    check(&mut cluster, "b", with_ttl(5, put(&key, "new")), "new");
    cluster.silent(&[]);
    check(&mut cluster, "a", of(3, get(&key)), "new");
    cluster.run(6_000);
    check(&mut cluster, "a", of(3, get(&key)), "absent");
    cluster.run(1_000);
    check(&mut cluster, "b", of(3, get(&key)), "absent");
}

#[test]
fn an_expired_sibling_does_not_affect_the_others() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    let context = cluster.send_request("a", get(&key)).expect("a quorum responds").context;
    let blind =
        |value: &str| Request::write(key.clone(), Some(Value::json(String::from(value))), Some(context.clone()));
    check(&mut cluster, "a", with_ttl(5, blind("1")), "1");
    check(&mut cluster, "a", blind("2"), "2,1");
    cluster.run(6_000);
    check(&mut cluster, "a", get(&key), "2");
}

#[test]
fn the_receiving_node_sets_the_expiry_time_by_its_own_clock() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    set_clock(&mut cluster, "d", -30_000);
    let now = BEGIN + cluster.now.as_ms();
    let written = cluster.send_request("d", with_ttl(60, put(&key, "1"))).expect("an owner coordinates it");
    let deadline = written.set.live().next().and_then(|(_, version)| version.value.expires_at());
    let deadline = deadline.expect("it is forwarded with the request").0;
    assert!((now + 30_000..now + 30_100).contains(&deadline), "{deadline} at {now}");
}

#[test]
fn a_ttl_that_starts_within_a_millisecond_is_not_cut_short() {
    for (fraction_us, expected_ms) in [(0, 1_000), (1, 1_001), (999, 1_001)] {
        let (mut cluster, key) = with_strategy(Strategy::Siblings);
        let now = BEGIN + cluster.now.as_ms();
        cluster.step("a", Input::Wall(Duration::from_millis(now) + Duration::from_micros(fraction_us)));
        let written = cluster.send_request("a", with_ttl(1, put(&key, "1"))).expect("a quorum stores it");
        let deadline = written.set.live().next().and_then(|(_, version)| version.value.expires_at());
        assert_eq!(deadline, Some(WallTime(now + expected_ms)), "{fraction_us} µs");
    }
}

#[test]
fn a_ttl_outside_the_limits_changes_nothing() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    for request in [
        with_ttl(0, put(&key, "1")),
        with_ttl(limits::TTL_S_MAX + 1, put(&key, "1")),
        with_ttl(60, delete(&key)),
        with_ttl(60, get(&key)),
    ] {
        check(&mut cluster, "a", request, "invalid_argument");
    }
    check(&mut cluster, "a", get(&key), "absent");
    check(&mut cluster, "a", with_ttl(limits::TTL_S_MAX, put(&key, "1")), "1");
}

#[test]
fn a_node_with_a_skewed_clock_sets_no_expiry_time() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    for (ahead_ms, expected) in [(50_000, "1"), (70_000, "clock_off"), (-70_000, "clock_off"), (0, "1")] {
        set_clock(&mut cluster, "a", ahead_ms);
        check(&mut cluster, "a", with_ttl(600, put(&key, "1")), expected);
        check(&mut cluster, "b", with_ttl(600, put(&key, "1")), "1");
    }
    set_clock(&mut cluster, "a", 70_000);
    check(&mut cluster, "a", put(&key, "1"), "1");
}

/// The nodes of a region that has not been added yet are such nodes.
#[test]
fn the_clocks_of_nodes_outside_the_layout_do_not_count() {
    let (mut cluster, key) = start(&["a", "b"]);
    for stranger in ["c", "d", "e"] {
        cluster.start(stranger, Disk::default());
        set_clock(&mut cluster, stranger, DAY_MS);
    }
    cluster.run(2_000);
    check(&mut cluster, "a", with_ttl(600, put(&key, "1")), "1");
}

#[test]
fn a_node_whose_clock_is_far_off_reads_by_the_median() {
    for (ahead_ms, ttl_s, expected) in [(DAY_MS, 3_600, "1"), (-900_000, 1, "absent")] {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        check(&mut cluster, "b", with_ttl(ttl_s, put(&key, "1")), "1");
        cluster.run(2_000);
        set_clock(&mut cluster, "a", ahead_ms);
        check(&mut cluster, "a", get(&key), expected);
    }
}

#[test]
fn the_expiry_index_forces_no_fsync() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    check(&mut cluster, "a", put(&key, "1"), "1");
    let mut set = cluster.shards[&node("a")].peek(&key).expect("the disk can be read");
    let before = set.clone();
    let (dot, mut version) = set.live().map(|(dot, version)| (dot, version.clone())).next().expect("written");
    version.value = Content::Until(Value::json("1"), WallTime(BEGIN));
    set = SiblingSet::shown(before.context().clone(), [(dot, version)]);
    let mut batch = Batch::default();
    rows::put_expiry(&mut batch, &key, &before, Some(&set));
    assert_eq!((batch.changes.len(), batch.is_promise), (1, false));
}

const DAY_MS: i64 = 86_400_000;
/// Longer than both the steady-clock period and two rounds of garbage collection.
pub(super) const LONG_MS: u64 = 5_000;

/// Starts nodes that collect garbage within seconds.
pub(super) fn collecting(names: &[&str]) -> (Cluster, Key) {
    let (mut cluster, key) = start(names);
    cluster.config.repair.collect_interval = Duration::from_millis(640);
    cluster.config.repair.collect_after = Duration::from_secs(2);
    names.iter().for_each(|name| cluster.restart(name));
    (cluster, key)
}

fn set_all_clocks(cluster: &mut Cluster, ahead_ms: i64) {
    ["a", "b", "c"].into_iter().for_each(|name| set_clock(cluster, name, ahead_ms));
}

/// Returns the values of a key, as listed through a node.
fn listed(cluster: &mut Cluster, at: &str, key: &Key) -> Result<Vec<String>, ListError> {
    let request = ListRequest { from: Position::of(key), detail: Detail::Values, ..ListRequest::all() };
    Ok(cluster.page(at, request)?.found.iter().flat_map(|found| texts(&found.set)).collect())
}

#[test]
fn the_first_write_with_a_ttl_waits_until_the_clock_is_compared() {
    let (mut cluster, key) = collecting(&["a", "b", "c"]);
    cluster.loses = |message| matches!(message, ShardMessage::Collection(_));
    set_clock(&mut cluster, "a", -DAY_MS);
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "not_ready");
    cluster.loses = |_| false;
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "clock_off");
    // The other clocks follow, and the first node notices within seconds.
    set_all_clocks(&mut cluster, -DAY_MS);
    cluster.run(2_000);
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "1");
}

#[test]
fn clocks_that_are_all_ahead_for_a_moment_destroy_nothing() {
    let (mut cluster, key) = collecting(&["a", "b", "c"]);
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "1");
    cluster.run(LONG_MS);
    set_all_clocks(&mut cluster, DAY_MS);
    cluster.run(1_900);
    set_all_clocks(&mut cluster, 0);
    cluster.run(LONG_MS);
    check(&mut cluster, "b", get(&key), "1");
}

#[test]
fn writes_after_clocks_were_all_ahead_for_long_live_for_their_ttl() {
    let (mut cluster, key) = collecting(&["a", "b", "c"]);
    let slice = Position::of(&key).slice();
    let other = keys(&cluster).skip(1).find(|other| Position::of(other).slice() == slice).expect("there are many");
    let has_row =
        |cluster: &Cluster, key| cluster.shards.values().any(|shard| !shard.peek(key).expect("intact").is_empty());
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "1");
    set_all_clocks(&mut cluster, DAY_MS);
    cluster.run(LONG_MS);
    assert!(!has_row(&cluster, &key), "the horizon is a day ahead");
    set_all_clocks(&mut cluster, 0);
    check(&mut cluster, "a", with_ttl(20, put(&key, "2")), "2");
    // A later tombstone raises the watermark above the new value.
    check(&mut cluster, "a", delete(&other), "absent");
    cluster.run(2 * LONG_MS);
    assert!(!has_row(&cluster, &other));
    check(&mut cluster, "b", get(&key), "2");
    assert_eq!(listed(&mut cluster, "c", &key), Ok(Vec::from([String::from("2")])));
    cluster.run(4 * LONG_MS);
    assert!(!has_row(&cluster, &key), "it is collected when it has expired");
}

#[test]
fn one_clock_that_is_ahead_hides_no_value_from_a_list() {
    for is_partitioned in [false, true] {
        let (mut cluster, key) = collecting(&["a", "b", "c"]);
        let whole = Ok(Vec::from([String::from("1")]));
        check(&mut cluster, "a", with_ttl(3_600, of(3, put(&key, "1"))), "1");
        cluster.silent(if is_partitioned { &["a"] } else { &[] });
        set_clock(&mut cluster, "a", DAY_MS);
        cluster.run(LONG_MS);
        let is_dropped = cluster.holds("a", &key).is_empty();
        assert_eq!(is_dropped, is_partitioned, "only a node that cannot compare its clock drops it");
        cluster.silent(&[]);
        for ahead_ms in [DAY_MS, 0] {
            set_clock(&mut cluster, "a", ahead_ms);
            for name in ["a", "b"] {
                assert_eq!(listed(&mut cluster, name, &key), whole, "at {name}, {ahead_ms} ms, {is_partitioned}");
            }
        }
    }
}

/// A backup or a consumer of the feed would keep those members forever, because the set as a whole does not expire.
#[test]
fn a_clock_that_is_behind_lists_no_expired_members() {
    for (case, down, wait_ms) in [("unchecked", &[][..], 0), ("outvoted", &[], 2_000), ("one of two", &["c"], 2_000)] {
        let (mut cluster, key) = start(&["a", "b", "c"]);
        for line in ["insert milk", "expire 1", "insert eggs"] {
            cluster.send_request("b", parse(&key, line)).expect("it is written");
            cluster.run(1_500);
        }
        let live = Ok(Vec::from([String::from(r#"["eggs"]"#)]));
        cluster.down(down);
        set_clock(&mut cluster, "a", -900_000);
        cluster.run(wait_ms);
        let shown = listed(&mut cluster, "a", &key);
        assert!(matches!(shown, Err(ListError::NotReady { .. })), "{case}: {shown:?}");
        set_clock(&mut cluster, "a", 0);
        assert_eq!(listed(&mut cluster, "a", &key), live, "{case}");
    }
}

#[test]
fn the_only_replica_is_not_dropped_by_a_clock_that_cannot_be_compared() {
    let replication = Replication::new(1, 1, 1).expect("valid numbers");
    let mut config = Config { cluster: ClusterConfig { replication, ..ClusterConfig::default() }, ..Config::default() };
    let (mut cluster, key) = start_with(&["a", "b", "c"], config.clone());
    (config.repair.collect_interval, config.repair.collect_after) =
        (Duration::from_millis(640), Duration::from_secs(2));
    cluster.config.repair = config.repair;
    cluster.restart("a");
    check(&mut cluster, "a", with_ttl(3_600, put(&key, "1")), "1");
    cluster.silent(&["a"]);
    set_clock(&mut cluster, "a", DAY_MS);
    cluster.run(LONG_MS);
    cluster.silent(&[]);
    set_clock(&mut cluster, "a", 0);
    check(&mut cluster, "b", get(&key), "1");
}

#[test]
fn one_wrong_clock_lets_no_retry_undo_a_deletion() {
    for (wrong, ahead_ms) in [("a", DAY_MS), ("c", DAY_MS), ("a", -600_000), ("c", -600_000)] {
        let (mut cluster, key) = collecting(&["a", "b", "c"]);
        set_clock(&mut cluster, wrong, ahead_ms);
        cluster.run(LONG_MS);
        check(&mut cluster, "a", idempotent(&key, "once", 1), "once");
        check(&mut cluster, "a", delete(&key), "absent");
        cluster.run(1_500);
        for name in ["a", "c"] {
            check(&mut cluster, name, idempotent(&key, "once", 1), "absent");
        }
    }
}

#[test]
fn a_clock_that_has_not_been_compared_yet_expires_no_idempotency_key() {
    let (mut cluster, key) = collecting(&["a", "b", "c"]);
    check(&mut cluster, "a", of(3, idempotent(&key, "once", 1)), "once");
    check(&mut cluster, "a", of(3, put(&key, "2")), "2");
    cluster.loses = |message| matches!(message, ShardMessage::Collection(_));
    set_clock(&mut cluster, "c", DAY_MS);
    check(&mut cluster, "c", idempotent(&key, "once", 1), "2");
}

#[test]
fn owners_that_cannot_compare_their_clocks_remember_the_latest_idempotency_keys() {
    for (first, then) in [("a", "c"), ("c", "a")] {
        let (mut cluster, key) = collecting(&["a", "b", "c"]);
        cluster.loses = |message| matches!(message, ShardMessage::Collection(_));
        set_all_clocks(&mut cluster, DAY_MS);
        for number in 0..=limits::REQUESTS_REMEMBERED_MAX as u128 {
            check(&mut cluster, first, of(3, idempotent(&key, "old", 2 + number)), "old");
        }
        check(&mut cluster, then, of(3, idempotent(&key, "once", 1)), "once");
        check(&mut cluster, then, of(3, put(&key, "2")), "2");
        check(&mut cluster, then, idempotent(&key, "once", 1), "2");
    }
}

#[test]
fn reads_are_not_forwarded_to_an_owner_whose_clock_has_jumped_ahead() {
    let (mut cluster, key) = with_strategy(Strategy::Siblings);
    check(&mut cluster, "d", with_ttl(3_600, put(&key, "1")), "1");
    set_clock(&mut cluster, "a", DAY_MS);
    cluster.run(10);
    check(&mut cluster, "d", get(&key), "1");
}
