//! Tests of counters, sets, maps and changed TTLs: on one client's requests, and across partitions, crashes and
//! restarts.

use alloc::collections::BTreeSet;
use alloc::format;

use super::*;
use crate::change::{Change, Changed, CrdtType, Edit, Expiry, Text};
use crate::limits;
use crate::rng::Rng;

const THREE: [&str; 3] = ["a", "b", "c"];

pub(super) fn with_strategy(names: &[&str], strategy: Strategy) -> (Cluster, Key) {
    let strategies = Strategies::new([(String::new(), strategy)]).expect("one prefix");
    start_with(names, Config { cluster: ClusterConfig { strategies, ..ClusterConfig::default() }, ..Config::default() })
}

/// Parses a request, such as `add 3`, `insert milk eggs`, `set name 1`, `remove milk`, `put 5 ttl 9` or `expire 9`.
pub(super) fn parse(key: &Key, line: &str) -> Request {
    let (line, ttl_s) = line.split_once(" ttl ").map_or((line, None), |(line, ttl)| (line, ttl.parse().ok()));
    let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
    let (names, remove) = (|| rest.split(' ').map(Text::from).collect(), BTreeSet::new());
    let change = |change: Change| Request::change_of(key.clone(), change);
    let request = match verb {
        "get" => get(key),
        "put" => put(key, rest),
        "delete" => delete(key),
        "expire" => return with_ttl(rest.parse().expect("seconds"), change(Change::default())),
        "persist" => change(Change { expiry: Expiry::Never, ..Change::default() }),
        "add" => change(Edit::Add(rest.parse().expect("a number")).into()),
        "restore" => change(Change { replace: true, ..Edit::Add(rest.parse().expect("a number")).into() }),
        "insert" => change(Edit::Set { insert: names(), remove }.into()),
        "set" => {
            let (name, value) = rest.split_once(' ').expect("a name and a value");
            change(Edit::Map { set: [(name.into(), value.into())].into(), remove }.into())
        }
        "remove" => change(Edit::Remove(names()).into()),
        _ => panic!("unknown request {line:?}"),
    };
    Request { ttl_s, ..request }
}

/// Returns the values of a reply, newest first, or its error code.
pub(super) fn shown(reply: &Reply) -> String {
    reply.as_ref().map_or_else(|error| error.code().into(), |success| texts(&success.set).join(" | "))
}

/// Runs lines of the form `node: request`, `wait SECONDS`, `isolate NODE` and `heal`. An isolated node needs only its
/// own response. Returns what a read of all replicas finds afterwards.
fn run(cluster: &mut Cluster, key: &Key, script: &str) -> String {
    for line in script.split("; ") {
        match line.split_once(' ') {
            Some(("wait", seconds)) => cluster.run(1_000 * seconds.parse::<u64>().expect("seconds")),
            Some(("isolate", name)) => cluster.silent(&[name]),
            None => {
                cluster.run(1_000);
                cluster.silent(&[]);
            }
            Some((name, request)) => {
                let (name, request) = (name.trim_end_matches(':'), parse(key, request));
                let request = if cluster.silent.contains(&node(name)) { of(1, request) } else { request };
                cluster.send_request(name, request).unwrap_or_else(|error| panic!("{line}: {error}"));
                cluster.run(10);
            }
        }
    }
    shown(&cluster.send_request("a", of(3, get(key))))
}

#[test]
fn concurrent_changes_merge() {
    for (script, expected) in [
        ("a: add 5; isolate b; a: add 1; b: add -3; heal", "3"),
        ("a: put 5; isolate b; a: add 1; b: add 1; heal", "7"),
        ("a: add 40; isolate b; a: delete; b: add 1; heal", "1"),
        ("b: add 40; isolate b; a: put 100; b: add 1; heal", "101"),
        ("isolate b; a: restore 39; b: add 1; heal", "40"),
        ("a: insert eggs milk; isolate b; a: remove milk; b: insert tea; heal", r#"["eggs","tea"]"#),
        ("a: insert milk; isolate b; b: insert milk; a: remove milk; heal", r#"["milk"]"#),
        ("a: insert milk; isolate b; b: insert tea; a: delete; heal", r#"["tea"]"#),
        ("a: set x 1; isolate b; a: set x 2; b: set y 3; heal", r#"{"x":2,"y":3}"#),
        ("isolate b; a: set x 1; b: set x 2; heal", r#"{"x":2}"#),
        // A TTL neither brings back a deleted value, nor is lost to a concurrent increment.
        ("a: put 1; isolate b; a: delete; b: expire 60; heal", ""),
        ("a: add 1; isolate b; a: expire 5; b: add 1; heal; wait 5", ""),
        ("a: put 1 ttl 5; isolate b; b: expire 60; heal; wait 10", "1"),
        ("a: put 1; isolate b; b: expire 5; a: put 2; heal; wait 10", "2"),
        // An increment expires with its window, even if the next window has not seen it.
        ("b: add 40 ttl 5; isolate b; b: add 1; wait 6; a: add 100; heal", "100"),
        // An owner that missed an extension destroys nothing, on whichever side it is.
        ("a: add 1000 ttl 5; isolate b; a: expire 60; wait 7; b: add 1; heal", "1001"),
        ("a: add 1000 ttl 5; isolate b; a: expire 60; wait 7; b: add 1; heal; wait 60", ""),
        ("a: put 1000 ttl 5; isolate b; b: persist; wait 7; a: add 1; heal", "1001"),
        ("a: insert x ttl 5; isolate b; b: expire 60; wait 7; a: insert y ttl 9; heal", r#"["x","y"]"#),
        ("a: put 1; isolate b; b: expire 5; a: persist; heal; wait 10", "1"),
        ("a: insert x ttl 5; isolate b; a: insert y; wait 7; b: remove x; b: insert x; heal", r#"["x"]"#),
    ] {
        for strategy in [Strategy::Siblings, Strategy::Lww] {
            let (mut cluster, key) = with_strategy(&THREE, strategy);
            assert_eq!(run(&mut cluster, &key, script), expected, "{script} under {strategy:?}");
            assert_eq!(cluster.conflicts, [], "{script}");
        }
    }
}

#[test]
fn a_ttl_removes_nothing_that_was_written_after_its_expiry() {
    let set = "b: insert old; isolate b; a: expire 2; b: insert early; wait 5; b: insert late";
    let counter = "b: add 40; isolate b; a: expire 2; b: add 2; wait 5; b: add 1";
    let busy = "b: add 1; wait 1; ".repeat(30);
    for (script, expected) in [
        (format!("{set}; heal; wait 100"), r#"["late"]"#),
        (format!("{set}; b: insert old; heal"), r#"["late","old"]"#),
        ("a: set x 1; a: set y 1; isolate b; a: expire 2; wait 5; b: set x 2; heal".into(), r#"{"x":2}"#),
        (format!("{counter}; heal; wait 100"), "1"),
        // A put's own TTL, on a concurrent counter.
        ("b: add 40; isolate b; a: put 100 ttl 2; b: add 2; wait 5; b: add 1; heal".into(), "1"),
        // A run forgets most of its times, but what the TTL has seen still expires.
        (format!("b: add 4000; isolate b; a: expire 1; wait 2; {busy}heal"), "30"),
        // Later changes remove the expired data, and leave the rest.
        (format!("{set}; heal; a: get; wait 5; a: insert next; wait 5; b: insert last"), r#"["last","late","next"]"#),
        (format!("{counter}; heal; a: get; wait 5; {busy}a: add 100"), "131"),
        // A later TTL applies to the survivor, and revives nothing.
        (format!("{set}; heal; a: get; wait 1; a: expire 20; wait 15"), r#"["late"]"#),
        (format!("{set}; heal; a: get; wait 1; a: expire 20; wait 5; a: insert next; wait 16"), ""),
        (format!("{counter}; heal; a: get; wait 1; a: expire 20; wait 15"), "1"),
        (format!("{counter}; heal; a: get; wait 1; a: expire 20; wait 5; a: add 1; wait 16"), ""),
        (format!("{counter}; heal; a: get; wait 1; a: persist; wait 100"), "1"),
        // If the TTL was extended in time, the addition was not late.
        ("b: add 40; isolate b; a: expire 2; a: expire 20; wait 5; b: add 1; heal".into(), "41"),
        ("b: add 40; isolate b; a: expire 2; a: expire 20; wait 5; b: add 1; heal; wait 15".into(), ""),
    ] {
        for (key, strategy) in [("k", Strategy::Siblings), ("k", Strategy::Lww), ("redis/0/k", Strategy::Siblings)] {
            let (mut cluster, _) = with_strategy(&THREE, strategy);
            let key = Key::new(key).expect("a key");
            assert_eq!(run(&mut cluster, &key, &script), expected, "{script} on {key:?} under {strategy:?}");
        }
    }
}

#[test]
fn a_clock_that_is_ahead_lets_nothing_escape_a_ttl_that_has_seen_it_or_that_it_has_seen() {
    for script in [
        // The timestamps of `a` follow the clock of `b`.
        "b: insert x; a: expire 5; a: insert y; wait 6",
        "b: add 1; a: expire 5; a: add 1; wait 6",
        "a: insert x; b: insert y; a: expire 5; wait 6",
        "a: add 1; b: add 1; a: expire 5; wait 6",
    ] {
        let (mut cluster, key) = start(&THREE);
        cluster.step("b", Input::Wall(WallTime(1_030_000).into()));
        assert_eq!(run(&mut cluster, &key, &format!("wait 70; {script}; wait 60")), "", "{script}");
    }
}

#[test]
fn a_ttl_whose_timestamp_is_ahead_spares_a_later_put() {
    let mut config = Config::default();
    config.cluster.replication = crate::config::Replication::new(3, 1, 2).expect("valid quorums");
    let (mut cluster, key) = start_with(&THREE, config);
    cluster.step("c", Input::Wall(WallTime(1_030_000).into()));
    let script = "wait 70; a: put 1; isolate b; c: put 2; a: expire 2; wait 5; b: put 3; heal; wait 60";
    assert_eq!(run(&mut cluster, &key, script), "3");
}

#[test]
fn concurrent_types_are_siblings_until_a_plain_write() {
    let (mut cluster, key) = start(&THREE);
    assert_eq!(run(&mut cluster, &key, "isolate b; a: add 1; b: insert x; heal"), r#"["x"] | 1"#);
    assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1"))), "wrong_type");
    assert_eq!(run(&mut cluster, &key, "a: put true"), "true");
}

/// A key on a single server.
#[derive(Clone, Debug, PartialEq)]
enum Model {
    Text,
    Number(i64),
    Set(BTreeSet<String>),
    Map(BTreeMap<String, String>),
}

impl Model {
    /// Returns the value after a request and its count, or `None` if the type is wrong.
    fn after(value: Option<Self>, words: &[&str]) -> Option<(Option<Self>, bool)> {
        Some(match (words, value) {
            (["put", "true"], _) => (Some(Self::Text), false),
            (["put" | "restore", number], _) | (["add", number], None) => {
                (Some(Self::Number(number.parse().ok()?)), true)
            }
            (["add", number], Some(Self::Number(old))) => (Some(Self::Number(old + number.parse::<i64>().ok()?)), true),
            (["delete"], _) | (["remove", _], None) => (None, false),
            (["insert", _], None) => return Self::after(Some(Self::Set(BTreeSet::new())), words),
            (["set", ..], None) => return Self::after(Some(Self::Map(BTreeMap::new())), words),
            ([verb @ ("insert" | "remove"), name], Some(Self::Set(mut set))) => {
                let changed = if *verb == "insert" { set.insert((*name).into()) } else { set.remove(*name) };
                ((!set.is_empty()).then_some(Self::Set(set)), changed)
            }
            ([verb @ ("set" | "remove"), name, rest @ ..], Some(Self::Map(mut map))) => {
                let changed = match *verb {
                    "set" => map.insert((*name).into(), rest[0].into()).is_none(),
                    _ => map.remove(*name).is_some(),
                };
                ((!map.is_empty()).then_some(Self::Map(map)), changed)
            }
            (["get" | "persist" | "expire", ..], value) => (value, false),
            _ => return None,
        })
    }

    fn json(&self) -> String {
        let number = |text: &String| text.parse::<u64>().expect("a number");
        match self {
            Self::Text => "true".into(),
            Self::Number(number) => number.to_string(),
            Self::Set(set) => serde_json::json!(set).to_string(),
            Self::Map(map) => {
                serde_json::json!(map.iter().map(|(name, value)| (name, number(value))).collect::<BTreeMap<_, _>>())
                    .to_string()
            }
        }
    }
}

#[test]
fn one_client_sees_what_a_single_server_would_show() {
    const LINES: [&str; 15] = [
        "get",
        "put true",
        "put 7",
        "delete",
        "add 2",
        "add -9",
        "restore 4",
        "insert x",
        "insert \"\\\n\u{1}",
        "set x 1",
        "set x 2",
        "set y 3",
        "remove x",
        "expire 2",
        "persist",
    ];
    for seed in 0..20 {
        let (mut cluster, key) = with_strategy(&FIVE, if seed % 2 == 0 { Strategy::Siblings } else { Strategy::Lww });
        let (mut rng, mut model, mut expires) = (Rng::labelled(seed, "changes"), None, false);
        for _ in 0..150 {
            if rng.chance(100_000) {
                cluster.run(3_000);
                model = model.filter(|_| !expires);
            }
            let line = *rng.pick(&LINES).expect("lines");
            let words: Vec<&str> = line.split(' ').collect();
            let reply = cluster.send_request(rng.pick(&FIVE).expect("nodes"), parse(&key, line));
            let Some((after, changed)) = Model::after(model.clone(), &words) else {
                assert_eq!(shown(&reply), "wrong_type", "seed {seed}: {line} on {model:?}");
                continue;
            };
            expires &= model.is_some();
            let changed = changed || model.is_some() && words[0] == "expire" || expires && words[0] == "persist";
            expires = words[0] == "expire" || expires && !matches!(words[0], "put" | "restore" | "persist");
            model = after;
            assert_eq!(shown(&reply), model.as_ref().map(Model::json).unwrap_or_default(), "seed {seed}: {line}");
            let success = reply.expect("it succeeded");
            assert!(success.changed.is_none_or(|own| own.count == u32::from(changed)), "seed {seed}: {line}");
            assert!(model.is_none() || success.set.expires_at().is_some() == expires, "seed {seed}: {line}");
        }
    }
}

#[test]
fn an_increment_that_its_coordinator_lost_in_a_crash_is_not_overwritten() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 1");
    cluster.disk("a").stuck = true;
    assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 10"))), "11");
    cluster.run(1_000);
    cluster.restart("a");
    cluster.unstick("a");
    assert_eq!(run(&mut cluster, &key, "isolate a; a: add 100; heal"), "111");
}

#[test]
fn clean_restarts_do_not_grow_a_counter() {
    let (mut cluster, key) = start(&THREE);
    for name in THREE.into_iter().cycle().take(100) {
        cluster.send_request(name, parse(&key, "add 1000000")).expect("a quorum responds");
        cluster.step(name, Input::Stop);
        cluster.run(10);
        cluster.restart(name);
    }
    assert_eq!(run(&mut cluster, &key, "wait 1"), "100000000");
    let set = cluster.shards[&node("a")].peek(&key).expect("the disk can be read");
    assert_eq!((set.counter().runs(), set.context().len()), (3, 3));
    assert!(crate::codec::encode(&set).len() < 256);
}

#[test]
fn a_write_after_the_shutdown_record_invalidates_it() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 1");
    cluster.step("a", Input::Stop);
    run(&mut cluster, &key, "a: add 1");
    cluster.restart("a");
    run(&mut cluster, &key, "a: add 1");
    assert_eq!(cluster.shards[&node("a")].peek(&key).expect("the disk can be read").counter().runs(), 2);
}

#[test]
fn waiting_increments_share_one_write_and_each_gets_its_own_number() {
    let (mut cluster, key) = start(&FIVE);
    run(&mut cluster, &key, &format!("a: add {}", i64::MAX - 90));
    cluster.sent.clear();
    let tokens: Vec<Token> = (0..100).map(|_| cluster.request("d", parse(&key, "add 1"))).collect();
    cluster.run(100);
    let replies: Vec<String> = tokens.iter().map(|token| shown(&cluster.replies[token])).collect();
    let numbers = (i64::MAX - 89..=i64::MAX).map(|number| number.to_string());
    assert_eq!(replies, numbers.chain(core::iter::repeat_n("invalid_argument".into(), 10)).collect::<Vec<_>>());
    assert_eq!(cluster.count_sent(|message| matches!(message, ShardMessage::Write { .. })), 2 * 2);
}

#[test]
fn a_retry_with_the_same_idempotency_key_counts_once() {
    let (mut cluster, key) = start(&FIVE);
    let operation = Operation::Change { change: Edit::Add(1).into(), request_key: Some(RequestKey(1)) };
    let named = Request { operation, ..get(&key) };
    for (name, request, expected) in
        [("a", &named, "1"), ("b", &parse(&key, "add 1"), "2"), ("e", &named, "2"), ("c", &named, "2")]
    {
        assert_eq!(shown(&cluster.send_request(name, request.clone())), expected);
    }
}

#[test]
fn a_coordinator_with_a_full_disk_forwards_its_changes() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 1");
    cluster.disk("a").full = true;
    let tokens: Vec<Token> = (0..5).map(|_| cluster.request("a", parse(&key, "add 1"))).collect();
    cluster.run(1_000);
    assert!(tokens.iter().all(|token| cluster.replies[token].is_ok()));
    assert_eq!(run(&mut cluster, &key, "b: add 10"), "16");
    for name in ["b", "c"] {
        cluster.disk(name).full = true;
        assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1"))), "disk_full");
    }
}

fn stored(cluster: &Cluster, key: &Key) -> SiblingSet {
    cluster.shards[&node("a")].peek(key).expect("the disk can be read")
}

#[test]
fn expired_data_is_bounded_while_an_owner_is_unreachable_and_removed_afterwards() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 1000 ttl 2");
    cluster.silent(&["c"]);
    cluster.send_request("c", of(1, parse(&key, "persist"))).expect("one response is enough");
    for _ in 0..30 {
        cluster.run(4_000);
        assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1 ttl 2"))), "1");
        assert!(stored(&cluster, &key).len() <= 2 * (limits::UNCONFIRMED_EXPIRIES_MAX + 2));
    }
    assert_eq!(run(&mut cluster, &key, "heal; wait 4; a: add 1"), "1001");
    assert_eq!(stored(&cluster, &key).len(), 2);
}

#[test]
fn refilling_an_expired_key_with_the_context_of_the_miss_leaves_no_siblings() {
    for (down, versions_max) in [(&[][..], 1), (&["c"], limits::UNCONFIRMED_EXPIRIES_MAX + 2)] {
        let (mut cluster, key) = start(&THREE);
        cluster.down(down);
        for number in (0..20).map(|number| number.to_string()) {
            let context = cluster.send_request("a", get(&key)).expect("a quorum responds").context;
            let refill = Request::write(key.clone(), Some(Value::json(number.clone())), Some(context));
            assert_eq!(shown(&cluster.send_request("a", with_ttl(1, refill))), number);
            assert!(stored(&cluster, &key).len() <= versions_max);
            cluster.run(3_000);
        }
        assert_eq!(cluster.conflicts, []);
    }
}

#[test]
fn restarts_leave_a_counter_small_and_its_contexts_exact() {
    for names in [&THREE[..], &["a"]] {
        let (mut cluster, key) = start(names);
        let mut context = cluster.send_request("a", parse(&key, "add 10")).expect("a quorum responds").context;
        for boot in 2..60 {
            cluster.run(1_000);
            cluster.restart("a");
            cluster.run(1_000);
            cluster.send_request("a", parse(&key, "add 1")).expect("a quorum responds");
            assert_eq!(
                shown(&cluster.send_request("a", Request::write(key.clone(), None, Some(context)))),
                "1",
                "{boot}"
            );
            context = cluster.send_request("a", parse(&key, "add 10")).expect("a quorum responds").context;
        }
        assert_eq!(stored(&cluster, &key).counter().runs(), limits::COUNTER_RUNS_GROWN);
    }
}

#[test]
fn a_clock_that_is_slightly_behind_revives_nothing() {
    for script in [Some("a: add 1; b: expire 60; wait 20"), None] {
        let (mut cluster, key) = start(&THREE);
        cluster.step("b", Input::Wall(WallTime(990_000).into()));
        run(&mut cluster, &key, "wait 70; a: add 1000 ttl 2; wait 2");
        if script.is_none() {
            let context = cluster.send_request("a", get(&key)).expect("a quorum responds").context;
            cluster
                .send_request("b", Request::write(key.clone(), Some(Value::json("1")), Some(context)))
                .expect("a quorum");
        }
        assert_eq!(run(&mut cluster, &key, script.unwrap_or("wait 20")), "1");
    }
}

#[test]
fn a_counter_counts_from_the_newest_integer_that_no_newer_value_has_hidden() {
    for (key, script, expected) in [
        ("k", "isolate b; a: put 10; a: add 5; b: put true; heal", "true | 15"),
        ("redis/0/k", "isolate b; b: put 50; a: put 70 ttl 2; wait 4; a: add 1; heal", "1 | 50"),
        ("redis/0/k", "a: put 70 ttl 2; isolate b; b: persist; wait 4; a: add 1; heal", "71"),
    ] {
        let mut config = Config::default();
        config.cluster.replication = crate::config::Replication::new(3, 1, 2).expect("valid quorums");
        assert_eq!(
            run(&mut Cluster::with(&THREE, config), &Key::new(key).expect("a key"), script),
            expected,
            "{script}"
        );
    }
}

#[test]
fn the_context_of_a_ttl_change_covers_no_plain_value() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: put 1");
    let context = cluster.send_request("a", parse(&key, "expire 60")).expect("a quorum responds").context;
    assert_eq!(shown(&cluster.send_request("b", Request::write(key, Some(Value::json("2")), Some(context)))), "2 | 1");
}

#[test]
fn combined_changes_allocate_about_as_much_for_a_large_map_as_for_a_small_one() {
    let [small, large] = [100, 1_000].map(|fields| {
        let (mut cluster, key) = start(&["a"]);
        let mut set_all = || {
            (0..1_000).for_each(|number| {
                _ = cluster.request("a", parse(&key, &format!("set f{} 1 ttl 60", number % fields)));
            });
            cluster.run(100);
        };
        set_all();
        let bytes = allocation_counter::measure(set_all).bytes_total;
        assert_eq!(cluster.replies.values().flatten().count(), 2_000);
        bytes
    });
    assert!(large < 2 * small, "{large} and {small} bytes");
}

#[test]
fn one_clock_that_is_ahead_deletes_no_increment() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 1 ttl 600");
    cluster.step("b", Input::Wall(WallTime(1_000_000_000).into()));
    let early = cluster.request("b", of(1, parse(&key, "add 10")));
    assert_eq!(run(&mut cluster, &key, "wait 1; b: add 100"), "101");
    assert_eq!(shown(&cluster.replies[&early]), "not_ready");
}

#[test]
fn a_full_set_rejects_additions_and_allows_removals() {
    let (mut cluster, key) = start(&THREE);
    let names = |prefix: &str| {
        (0..limits::CRDT_ENTRIES_MAX).map(|number| format!("{prefix}{number}")).collect::<Vec<_>>().join(" ")
    };
    run(&mut cluster, &key, &format!("isolate b; a: insert {}; b: insert {}; heal", names("a"), names("b")));
    let large = format!("insert {}", "x".repeat(limits::CRDT_BYTES_MAX + 1));
    for (line, expected) in [
        ("insert new", Err("too_large")),
        ("insert a1", Err("too_large")),
        ("remove a1 a2 absent", Ok(2)),
        (&format!("remove {}", names("b")), Ok(1_000)),
        ("insert a1 a2 new", Err("too_large")),
        ("insert a1 a2", Ok(2)),
        ("insert a1", Ok(0)),
        (&large, Err("too_large")),
    ] {
        let reply = cluster.send_request("c", parse(&key, line));
        let count = reply.map(|success| success.changed.map_or(u32::MAX, |Changed { count, .. }| count));
        assert_eq!(count.map_err(|error| error.code()), expected, "{line:.20}");
    }
}

#[test]
fn a_write_with_a_context_replaces_what_was_read() {
    for (before, meanwhile, expected) in [
        ("a: insert milk", "b: insert tea", r#"["tea"]"#),
        ("a: add 40", "b: add 1", "1"),
        ("a: put 30; a: add 10", "a: add 1", "1"),
        ("a: add 40", "b: put true", "true"),
        ("a: add 40; a: delete", "b: add 1", "1"),
        ("a: put 7", "a: put 100; a: add 5", "105"),
        // The delete replaces the TTL, and must not revive the member that has expired under it.
        ("a: insert milk ttl 5", "b: insert tea; wait 6", ""),
    ] {
        let (mut cluster, key) = start(&THREE);
        run(&mut cluster, &key, before);
        let context = cluster.send_request("c", get(&key)).expect("a quorum responds").context;
        run(&mut cluster, &key, meanwhile);
        cluster.send_request("c", Request::write(key.clone(), None, Some(context))).expect("a quorum responds");
        assert_eq!(run(&mut cluster, &key, "wait 1"), expected, "{before}");
    }
}

#[test]
fn a_change_that_is_in_effect_already_needs_its_write_quorum() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: insert x y");
    cluster.down(&["b", "c"]);
    cluster.send_request("a", of(1, parse(&key, "remove x"))).expect("one response is enough");
    cluster.down(&["c"]);
    assert_eq!(shown(&cluster.send_request("a", of(3, parse(&key, "remove x")))), "quorum_not_met");
    assert_eq!(shown(&cluster.send_request("a", parse(&key, "remove x"))), r#"["y"]"#);
    cluster.down(&["a"]);
    assert_eq!(shown(&cluster.send_request("b", get(&key))), r#"["y"]"#);
}

#[test]
fn a_large_set_is_decoded_once_but_its_corruption_is_noticed() {
    let (mut cluster, key) = start(&THREE);
    let members: Vec<_> = (0..100).map(|member| member.to_string()).collect();
    run(&mut cluster, &key, &format!("a: insert {}; b: expire 100; c: remove 7", members.join(" ")));
    let load = |cluster: &mut Cluster| cluster.shards.get_mut(&node("a")).expect("it runs").context.load(&key);
    let [first, second] = [(); 2].map(|()| load(&mut cluster).expect("it can be read"));
    let address = |set: &SiblingSet| set.live().next().map(|(_, version)| core::ptr::from_ref(version));
    assert_eq!(address(&first), address(&second));
    assert_eq!(Ok(first), cluster.shards[&node("a")].peek(&key));
    cluster.corrupt(&["a"], &key);
    assert!(load(&mut cluster).is_err());
}

#[test]
fn a_change_does_not_overwrite_a_corrupt_key() {
    let (mut cluster, key) = start(&THREE);
    run(&mut cluster, &key, "a: add 40");
    cluster.corrupt(&THREE, &key);
    assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1"))), "quorum_not_met");
    cluster.run(5_000);
    assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1"))), "quorum_not_met");
    assert_eq!(run(&mut cluster, &key, "a: restore 40"), "40");
}

#[test]
fn only_a_deleted_crdt_may_use_the_reserve_of_a_full_disk() {
    for (script, is_tombstone) in [("a: add 1", false), ("a: insert x", false), ("a: add 1; a: delete", true)] {
        let (mut cluster, key) = start(&THREE);
        run(&mut cluster, &key, script);
        let (mut batch, set) = (Batch::default(), cluster.shards[&node("a")].peek(&key).expect("it can be read"));
        rows::put_object(&mut batch, rows::object_key(&key), &set);
        assert_eq!(batch.space == crate::storage::SpaceClass::Tombstones, is_tombstone, "{script}");
    }
}

#[test]
fn invalid_changes_are_rejected() {
    let (mut cluster, key) = start(&THREE);
    let both = Edit::Set { insert: ["x".into()].into(), remove: ["x".into()].into() };
    let forged = Value { content_type: CrdtType::Counter.content_type(), bytes: "1".into() };
    for request in [
        Request::change_of(key.clone(), both.into()),
        Request::write(key.clone(), Some(forged), None),
        parse(&key, "expire 0"),
    ] {
        assert_eq!(shown(&cluster.send_request("a", request.clone())), "invalid_argument", "{request:?}");
    }
    for number in ["05", "+5", "5.0", "\"5\"", "-0", "9223372036854775808"] {
        cluster.send_request("a", put(&key, number)).expect("a quorum responds");
        assert_eq!(shown(&cluster.send_request("a", parse(&key, "add 1"))), "wrong_type", "{number}");
    }
}
