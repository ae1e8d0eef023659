//! Tests of writes that are held up until their clients have given up, and of the order of a Redis key's changes.

use super::changes::{parse, shown, with_strategy};
use super::expiry::{LONG_MS, collecting};
use super::*;
use crate::error::RequestError;

const THREE: [&str; 3] = ["a", "b", "c"];

fn is_forward(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::Forward { grant: Some(_), .. })
}

fn is_renewal(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::RenewLease(_))
}

fn is_lease_response(message: &ShardMessage) -> bool {
    matches!(message, ShardMessage::LeaseResponse { .. })
}

fn run(cluster: &mut Cluster, at: &str, key: &Key, line: &str) -> String {
    shown(&cluster.send_request(at, parse(key, line)))
}

/// Sets the clock of `d` ahead of the others.
fn skew(cluster: &mut Cluster, ahead_ms: i64) {
    let wall = WallTime((1_000_000 + cluster.now.as_ms()).saturating_add_signed(ahead_ms));
    cluster.step("d", Input::Wall(wall.into()));
}

/// Delivers all the writes that were forwarded to `a` so far.
fn deliver_forwards(cluster: &mut Cluster, key: &Key) {
    for (from, to, message) in cluster.sent.clone() {
        if is_forward(&message) && to == node("a") {
            cluster.step("a", Input::Message { from, envelope: envelope(key, message) });
        }
    }
}

/// The late request, the client's next one, and what must remain.
const RACES: [(&str, &str, &str); 6] = [
    ("put 1", "put 2", "2"),
    ("delete", "put 2", "2"),
    ("put 1", "delete", ""),
    ("put 1", "add 2", "2"),
    ("set name 1", "set name 2", r#"{"name":2}"#),
    ("remove milk", "insert milk", r#"["milk"]"#),
];

#[test]
fn a_forwarded_write_that_arrives_after_its_client_has_given_up_changes_nothing() {
    for strategy in [Strategy::Siblings, Strategy::Lww] {
        for (late, next, expected) in RACES {
            for (times_out, ahead_ms) in [(true, 0), (false, 0), (true, 30_000), (false, -30_000)] {
                let (mut cluster, key) = with_strategy(&FIVE, strategy);
                skew(&mut cluster, ahead_ms);
                cluster.loses = is_forward;
                let token = cluster.request("d", parse(&key, late));
                cluster.run(if times_out { 6_000 } else { 200 });
                cluster.step("d", Input::Abandoned { token });
                run(&mut cluster, "b", &key, next);
                deliver_forwards(&mut cluster, &key);
                cluster.run(2_000);
                let case = format!("{strategy:?}, {late}, times out: {times_out}, clock: {ahead_ms}");
                assert_eq!(run(&mut cluster, "b", &key, "get"), expected, "{case}");
            }
        }
    }
}

#[test]
fn a_write_whose_read_returns_after_its_client_has_given_up_changes_nothing() {
    for (late, next, expected) in RACES {
        for at in ["a", "d"] {
            let (mut cluster, key) = start(&FIVE);
            cluster.loses = |message| matches!(message, ShardMessage::Read { .. });
            let token = cluster.request(at, parse(&key, late));
            cluster.run(200);
            cluster.step(at, Input::Abandoned { token });
            cluster.loses = |_| false;
            run(&mut cluster, "b", &key, next);
            cluster.run(2_000);
            assert_eq!(cluster.replies[&token], Err(RequestError::Abandoned), "{late} at {at}");
            assert_eq!(run(&mut cluster, "b", &key, "get"), expected, "{late} at {at}");
        }
    }
}

#[test]
fn the_first_copy_of_a_hedged_write_changes_nothing_once_its_idempotency_key_is_forgotten() {
    let (mut cluster, key) = start(&FIVE);
    cluster.silent(&["a"]);
    for number in 0..200 {
        cluster.send_request("d", idempotent(&key, &number.to_string(), number)).expect("another owner takes it");
    }
    cluster.silent(&[]);
    deliver_forwards(&mut cluster, &key);
    cluster.run(6_000);
    assert_eq!(run(&mut cluster, "b", &key, "get"), "199");
}

#[test]
fn a_wrong_clock_costs_a_forwarded_write_one_renewal() {
    for (ahead_ms, renewals) in [(0, 0), (10, 0), (-10, 0), (500, 1), (-500, 1), (86_400_000, 1)] {
        let (mut cluster, key) = start(&FIVE);
        skew(&mut cluster, ahead_ms);
        assert_eq!(run(&mut cluster, "d", &key, "put 1"), "1", "{ahead_ms}");
        assert_eq!(cluster.count_sent(is_renewal), renewals, "{ahead_ms}");
    }
}

/// Sends a write through `d`, whose clock is wrong, and returns its token and the withheld response to its renewal.
fn hold_renewal(cluster: &mut Cluster, key: &Key, line: &str) -> (Token, Input) {
    skew(cluster, 500);
    cluster.loses = is_lease_response;
    let request = parse(key, line);
    // A change first asks for its first term, and only with its retry for a renewal.
    let wait_ms = if request.change().is_some() { 290 } else { 20 };
    let token = cluster.request("d", request);
    cluster.run(wait_ms);
    let granted = cluster.sent.iter().rev().find(|(.., message)| is_lease_response(message));
    let (from, _, response) = granted.cloned().expect("the renewal is granted");
    (token, Input::Message { from, envelope: envelope(key, response) })
}

/// The client gives up just after the renewal is granted, and its next writes arrive before the response does.
#[test]
fn a_renewed_write_neither_replaces_nor_hides_those_that_overtook_its_renewal() {
    for (late, next, expected) in [
        ("put 1", "put 2", "2"),
        ("delete", "put 2", "2"),
        ("put 1", "delete", ""),
        // The put counts as having come before the increment.
        ("put 1", "add 2", "3"),
        ("put 1", "put 2; expire 60", "2"),
        ("set name 1", "set name 2", r#"{"name":2}"#),
        ("remove milk", "insert milk", r#"["milk"]"#),
    ] {
        for reaches_coordinator in [false, true] {
            let (mut cluster, key) = with_strategy(&FIVE, Strategy::Lww);
            if late == "remove milk" {
                run(&mut cluster, "a", &key, next);
            }
            let (token, response) = hold_renewal(&mut cluster, &key, late);
            cluster.step("d", Input::Abandoned { token });
            cluster.silent(if reaches_coordinator { &[] } else { &["a"] });
            for line in next.split("; ") {
                cluster.request("b", of(1, parse(&key, line)));
                cluster.run(10);
            }
            cluster.silent(&[]);
            cluster.step("a", response);
            cluster.run(1_000);
            assert!(cluster.replies[&token].is_ok(), "{late} has taken effect: {:?}", cluster.replies[&token]);
            let found = shown(&cluster.send_request("b", of(3, get(&key))));
            assert_eq!(found, expected, "{late}, then {next}, reaches the coordinator: {reaches_coordinator}");
        }
    }
}

#[test]
fn a_renewed_change_does_not_build_on_what_has_expired_while_it_waited() {
    let (mut cluster, key) = with_strategy(&FIVE, Strategy::Siblings);
    run(&mut cluster, "a", &key, "add 40 ttl 1");
    let (token, _) = hold_renewal(&mut cluster, &key, "add 1");
    cluster.run(900);
    cluster.loses = |_| false;
    cluster.run(1_000);
    assert_eq!(shown(&cluster.replies[&token]), "1");
}

#[test]
fn a_renewed_change_keeps_a_put_that_its_coordinator_has_minted_meanwhile_and_starts_no_run() {
    for (late, expected, asks_again) in [("add 1", "8", false), ("add 1 ttl 60", "8", true), ("expire 60", "7", false)]
    {
        let (mut cluster, key) = with_strategy(&FIVE, Strategy::Siblings);
        run(&mut cluster, "a", &key, "add 5");
        let (token, response) = hold_renewal(&mut cluster, &key, late);
        // A put with a context does not queue behind the change.
        let context = cluster.send_request("a", get(&key)).expect("it is read").context;
        let mut overwrite = put(&key, "7");
        if let Operation::Write { context: own, .. } = &mut overwrite.operation {
            *own = Some(context);
        }
        cluster.request("a", overwrite);
        cluster.run(10);
        cluster.loses = |_| false;
        let asked = cluster.count_sent(is_renewal);
        cluster.step("a", response);
        cluster.run(100);
        assert_eq!(cluster.count_sent(is_renewal) > asked, asks_again, "{late}");
        assert!(cluster.replies[&token].is_ok(), "{late}");
        assert_eq!(run(&mut cluster, "b", &key, "get"), expected, "{late}");
        let stored = cluster.shards[&node("a")].peek(&key).expect("the disk can be read");
        assert_eq!(stored.counter().runs(), 1, "{late}");
    }
}

/// Increments for all regions have their own queue, so the coordinator mints others while one waits for its lease.
#[test]
fn a_renewed_increment_follows_those_of_its_coordinator_in_their_run() {
    let (mut cluster, key) = with_strategy(&FIVE, Strategy::Siblings);
    run(&mut cluster, "a", &key, "add 4");
    let (token, response) = hold_renewal(&mut cluster, &key, "add 1");
    cluster.step("a", Input::RequestInAllRegions { token: Token(u64::MAX), request: parse(&key, "add 2") });
    cluster.run(10);
    let runs = |cluster: &Cluster| -> Vec<_> {
        cluster.shards[&node("a")].peek(&key).expect("the disk can be read").counter().generations().collect()
    };
    let before = runs(&cluster);
    cluster.step("a", response);
    cluster.run(100);
    assert_eq!(cluster.replies.get(&token).map(shown).as_deref(), Some("7"), "it needs no second renewal");
    // With an older timestamp, an earlier put could hide the counter. With a newer one, it could hide the next put.
    assert_eq!(runs(&cluster), before);
}

/// The version that the delete has read is replaced meanwhile. Below the GC watermark, it then looks like a dead one.
#[test]
fn a_renewed_delete_resets_an_old_counter_that_is_incremented_meanwhile() {
    let (mut cluster, key) = collecting(&FIVE);
    run(&mut cluster, "a", &key, "add 40");
    let slice = Position::of(&key).slice();
    let owners = |key: &Key| cluster.rings.ring().preference_list(Position::of(key)).primaries().to_vec();
    let mut others = (0..).map(|number| Key::new(&format!("other-{number}")).expect("a valid key"));
    let other = others.find(|other| Position::of(other).slice() == slice && owners(other) == owners(&key));
    let other = other.expect("there are many keys");
    run(&mut cluster, "a", &other, "put 1");
    run(&mut cluster, "a", &other, "delete");
    cluster.run(LONG_MS);
    assert!(!cluster.shards[&node("a")].gc_watermark(slice).is_empty());

    let (_, response) = hold_renewal(&mut cluster, &key, "delete");
    run(&mut cluster, "b", &key, "add 1");
    cluster.step("a", response);
    cluster.run(1_000);
    assert_eq!(run(&mut cluster, "b", &key, "get"), "1");
}

/// The change is delayed, gets its lease while it reads, and then finds its client's next write.
#[test]
fn a_lease_from_before_its_read_does_not_let_a_change_replace_the_next_write() {
    for (late, next, expected) in RACES.into_iter().filter(|(late, ..)| late.starts_with(['s', 'r'])) {
        let (mut cluster, key) = with_strategy(&FIVE, Strategy::Siblings);
        cluster.loses = |message| matches!(message, ShardMessage::Forward { .. });
        let token = cluster.request("d", parse(&key, late));
        cluster.run(400);
        cluster.loses = |message| matches!(message, ShardMessage::Forward { .. } | ShardMessage::Read { .. });
        cluster.sent.retain(|(.., message)| is_forward(message));
        deliver_forwards(&mut cluster, &key);
        cluster.run(10);
        let mut reads = cluster.sent.clone();
        reads.retain(|(.., message)| matches!(message, ShardMessage::Read { .. }));
        assert_eq!(cluster.count_sent(is_lease_response), 1);
        cluster.step("d", Input::Abandoned { token });
        cluster.request("b", of(1, parse(&key, next)));
        cluster.run(10);
        for (from, to, message) in reads {
            cluster.step(to.as_str(), Input::Message { from, envelope: envelope(&key, message) });
        }
        cluster.run(20);
        cluster.loses = |message| matches!(message, ShardMessage::Forward { .. });
        assert_eq!(shown(&cluster.send_request("b", of(3, get(&key)))), expected, "{late}");
    }
}

#[test]
fn of_combined_changes_only_the_abandoned_ones_are_dropped() {
    for abandoned in 1..4 {
        let (mut cluster, key) = start(&THREE);
        let tokens = [1, 2, 4, 8].map(|amount| cluster.request("a", parse(&key, &format!("add {amount}"))));
        cluster.step("a", Input::Abandoned { token: tokens[abandoned] });
        cluster.run(100);
        let dropped: Vec<_> = (0..4).filter(|index| cluster.replies[&tokens[*index]].is_err()).collect();
        assert_eq!(dropped, [abandoned]);
        assert_eq!(run(&mut cluster, "a", &key, "get"), (15 - (1 << abandoned)).to_string());
    }
}

#[test]
fn writes_from_a_node_that_is_cut_off_delay_others_by_at_most_its_first_silence() {
    let (mut cluster, key) = start(&FIVE);
    skew(&mut cluster, 500);
    cluster.loses = is_renewal;
    for _ in 0..20 {
        cluster.request("d", put(&key, "1"));
    }
    cluster.run(10);
    let token = cluster.request("a", put(&key, "2"));
    cluster.run(1_500);
    assert_eq!(shown(&cluster.replies[&token]), "2");
}

/// Starts three nodes, and returns a key of the Redis port whose first owner is `a`.
fn start_for_redis() -> (Cluster, Key) {
    let (cluster, _) = start(&THREE);
    let mut keys = (0..).map(|number| Key::new(&format!("redis/0/{number}")).expect("a valid key"));
    let key = keys.find(|key| cluster.rings.ring().walk(Position::of(key)).eq(&THREE.map(node)));
    (cluster, key.expect("there are many keys"))
}

#[test]
fn simultaneous_increments_of_a_redis_key_return_different_numbers() {
    let (mut cluster, key) = start_for_redis();
    let mut numbers = BTreeSet::new();
    for _ in 0..10 {
        let tokens = THREE.map(|at| cluster.request(at, parse(&key, "add 1")));
        cluster.run(40);
        numbers.extend(tokens.map(|token| shown(&cluster.replies[&token])));
    }
    assert_eq!(numbers, (1..=30).map(|number| number.to_string()).collect());
}

#[test]
fn a_slow_first_owner_keeps_ordering_the_increments() {
    let (mut cluster, key) = start_for_redis();
    cluster.disk("a").stuck = true;
    let mut tokens = Vec::new();
    for at in ["a", "b", "c", "b"] {
        tokens.push(cluster.request(at, parse(&key, "add 1")));
        cluster.run(700);
    }
    cluster.unstick("a");
    cluster.run(500);
    let numbers: Vec<_> = tokens.iter().map(|token| shown(&cluster.replies[token])).collect();
    assert_eq!(numbers, ["1", "2", "3", "4"]);
}

#[test]
fn an_increment_is_taken_back_from_a_silent_first_owner_and_counts_once() {
    let (mut cluster, key) = start_for_redis();
    cluster.silent(&["a"]);
    assert_eq!(run(&mut cluster, "c", &key, "add 1"), "1");
    cluster.silent(&[]);
    deliver_forwards(&mut cluster, &key);
    cluster.run(2_000);
    assert_eq!(run(&mut cluster, "a", &key, "get"), "1");
}
