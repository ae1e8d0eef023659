//! The verdict and the alerts in each situation, as a table.

use quorate_api::wording::{names, number, percent};
use quorate_api::{ClusterHealthResponse, Diagnosis, HealthVerdict};
use serde_json::{Value, json};

/// A response of `/api/v1/cluster/health` from node a, which a case modifies.
struct Cluster(Value);

/// Serialises a type's default and sets some fields.
fn with<T: Default + serde::Serialize>(fields: Value) -> Value {
    let mut value = json!(T::default());
    for (name, field) in fields.as_object().expect("an object") {
        value[name] = field.clone();
    }
    value
}

/// Returns three healthy nodes, of which a leads.
fn healthy() -> Cluster {
    use quorate_api::*;
    let voters = ["a", "b", "c"].map(|node| json!({ "node_id": node, "votes": true, "lag": 0 }));
    let owners = ["a", "b", "c"].map(|node| LayoutOwner { node_id: node.into(), ..LayoutOwner::default() });
    let storage = with::<StorageStatus>(json!({ "free_bytes": 50_u64 << 30, "full": false }));
    let member = |name: &str| {
        with::<MemberHealth>(json!({
            "address": format!("{name}:1"), "status": "alive", "status_for_s": 240, "ready": true, "version": "0.2.0",
            "load": with::<MemberLoad>(json!({ "storage": storage })),
            "cluster": with::<ClusterSummary>(json!({ "level": 9 })),
            "collection": CollectionStatus::default(),
            "strong_keys": { "open": true, "leader": "a", "votes": true, "term": 2, "members": voters },
        }))
    };
    Cluster(with::<ClusterHealthResponse>(json!({
        "asked_through": "a", "members": 3, "nodes": { "a": member("a"), "b": member("b"), "c": member("c") },
        "under_replicated": { "ring_percent": 0.0, "keys": 0, "fewest_replicas": 3 },
        "replication": { "n": 3, "r": 2, "w": 2, "in_effect": { "n": 3, "r": 2, "w": 2 }, "quorum_available": true },
        "regions": [with::<RegionHealth>(json!({
            "name": "eu", "owners": 3, "alive": 3, "nodes": ["a", "b", "c"],
            "unreadable_percent": 0.0, "unwritable_percent": 0.0,
        }))],
        "layout": with::<LayoutResponse>(json!({ "version": 4, "owners": owners, "active_versions": [4] })),
        "upgrade": with::<UpgradeResponse>(json!({ "level": 9, "newest": 9, "finished": true })),
        "voters_wanted": 3,
    })))
}

impl Cluster {
    /// Sets the field at a dotted path. `*` stands for every responding node.
    fn set(mut self, path: &str, value: Value) -> Self {
        let responding = ["a", "b", "c"].into_iter().filter(|node| self.0["nodes"][node]["error"].is_null());
        for path in responding.map(|node| path.replace('*', node)).collect::<Vec<_>>() {
            *path.split('.').fold(&mut self.0, |parent, name| &mut parent[name]) = value.clone();
        }
        self
    }

    fn silent(self, node: &str, status: &str) -> Self {
        let lag = json!({ "hints_for_it": 8_112 * u64::from(status == "dead") });
        let member = json!({
            "address": format!("{node}:1"), "status": status, "status_for_s": 240, "lag": lag, "error": "refused",
        });
        self.set(&format!("nodes.{node}"), member)
    }

    fn dead(self, node: &str) -> Self {
        let left = self.0["under_replicated"]["fewest_replicas"].as_u64().expect("set") - 1;
        self.silent(node, "dead")
            .set("under_replicated", json!({ "ring_percent": 100.0, "keys": 50, "fewest_replicas": left }))
    }

    fn minority(self) -> Self {
        let all = json!({ "ring_percent": 100.0, "keys": 50 });
        let affected = with::<quorate_api::AffectedKeys>(json!({ "reads_refused": all, "writes_refused": all }));
        self.dead("b")
            .dead("c")
            .set("affected", affected)
            .set("replication.quorum_available", json!(false))
            .set("nodes.a.ready", json!(false))
            .set("nodes.a.strong_keys.leader", json!(null))
    }

    fn full(self, node: &str) -> Self {
        self.set(&format!("nodes.{node}.load.storage.full"), json!(true)).warns(
            node,
            "disk_full",
            "it rejects writes with 507",
        )
    }

    fn warns(mut self, node: &str, code: &str, message: &str) -> Self {
        let mut warnings = self.0["warnings"].as_array().cloned().unwrap_or_default();
        warnings.push(json!({ "node_id": node, "code": code, "message": message }));
        self.0["warnings"] = warnings.into();
        self
    }

    fn unwritable(mut self) -> Self {
        self.0["regions"][0]["unwritable_percent"] = json!(100.0);
        self
    }

    /// Moves c into a region of its own, and sets some fields of that.
    fn with_region(mut self, fields: Value) -> Self {
        let mut region = with::<quorate_api::RegionHealth>(fields);
        region["name"] = json!("us");
        region["nodes"] = json!(["c"]);
        self.0["regions"][0]["nodes"] = json!(["a", "b"]);
        self.0["regions"].as_array_mut().expect("a list").push(region);
        self
    }

    fn upgrading(self, waits_for: &[&str]) -> Self {
        self.set("upgrade", json!({ "level": 6, "newest": 9, "finished": false, "nodes": [], "waits_for": waits_for }))
    }

    fn rebalancing(self) -> Self {
        self.set("layout.active_versions", json!([3, 4]))
            .set("layout.progress.slices", json!(64))
            .set("layout.progress.passed", json!(8))
    }

    fn removed(mut self) -> Self {
        self.0["layout"]["owners"].as_array_mut().expect("a list").pop();
        let voters = ["a", "b"].map(|node| json!({ "node_id": node, "votes": true }));
        self.dead("c").set("nodes.*.strong_keys.members", json!(voters)).set("voters_wanted", json!(2))
    }

    fn diagnosis(self) -> Diagnosis {
        let responded =
            self.0["nodes"].as_object().expect("a map").values().filter(|node| node["error"].is_null()).count();
        let mut health: ClusterHealthResponse =
            serde_json::from_value(self.set("answered", json!(responded)).0).expect("a valid response");
        super::diagnose(&mut health);
        let diagnosis = health.diagnosis.expect("it is diagnosed");
        assert!(diagnosis.verdict == HealthVerdict::Healthy || health.status == "degraded");
        diagnosis
    }
}

/// Checks the verdict, and that the text has each phrase, or lacks it if it starts with `!`.
fn check(cases: Vec<(Cluster, HealthVerdict, &[&str])>) {
    for (cluster, verdict, phrases) in cases {
        let found = cluster.diagnosis();
        let mut text = found.headline.clone();
        for alert in &found.alerts {
            assert!(!alert.detail.is_empty() && !alert.steps.is_empty(), "{alert:?}");
            let commands: Vec<_> = alert.steps.iter().map(|step| step.command_line("via:80")).collect();
            text = format!("{text}\n{}. {} {}", alert.title, alert.detail, commands.join("; "));
        }
        let text = text.replace('\u{a0}', " ");
        assert_eq!(found.verdict, verdict, "{text}");
        for phrase in phrases {
            let holds = phrase.strip_prefix('!').map_or_else(|| text.contains(phrase), |absent| !text.contains(absent));
            assert!(holds, "{phrase:?} does not hold for:\n{text}");
        }
    }
}

#[test]
fn failed_nodes_are_reported_as_far_as_the_serving_node_can_know() {
    let stopped = |cluster: Cluster, node: &str| cluster.set(&format!("nodes.{node}.stopped"), json!(true));
    check(vec![
        (
            healthy().removed().rebalancing(),
            HealthVerdict::Degraded,
            &["Rebalancing is in progress", "!quorate remove"],
        ),
        (
            healthy().removed().set("under_replicated.ring_percent", json!(0.0)),
            HealthVerdict::Healthy,
            &["2 of 2 nodes are up", "c is unreachable, and no longer in the layout", "!quorate remove"],
        ),
        (
            healthy().dead("c").set("nodes.c.seen_alive_by", json!(["b"])),
            HealthVerdict::Degraded,
            &["a reaches 2 of 3", "a cannot reach c", "b still sees c as alive", "!dead", "!remove"],
        ),
        (healthy(), HealthVerdict::Healthy, &["3 of 3 nodes are up. All keys are available.", "!\n"]),
        (
            healthy().silent("c", "suspected"),
            HealthVerdict::Degraded,
            &["c is suspected", "is unknown", "status --endpoint c:1", "!dead for"],
        ),
        (
            healthy().dead("c"),
            HealthVerdict::Degraded,
            &[
                "All keys are available; 100 % of eventual keys have 2 of 3 replicas",
                "c has been dead for 4 min",
                "8,112 hints",
                "quorate remove c --endpoint via:80",
                "quorum is at risk",
            ],
        ),
        (
            healthy().dead("c").set("nodes.a.uptime_s", json!(250)),
            HealthVerdict::Degraded,
            &["c has been dead for at least 4 min"],
        ),
        (stopped(healthy().dead("c"), "c"), HealthVerdict::Degraded, &["c was shut down gracefully", "!dead"]),
        (
            healthy().silent("c", "alive").set("nodes.c.seen_alive_by", json!(["a", "b"])),
            HealthVerdict::Degraded,
            &["c does not respond to a", "b still sees c as alive", "!All keys are available"],
        ),
        (
            healthy().minority(),
            HealthVerdict::Unavailable,
            &[
                "a reaches no other node",
                "All eventual and strong keys are unavailable through a.\na cannot reach b and c",
                "partition",
                "no Raft leader through a",
                "1 of 3 voters reachable, 2 needed",
                "r=1 reads",
                "layout force b c",
                "!dead",
                "!remove",
                "!not ready",
            ],
        ),
        (
            stopped(stopped(healthy().minority(), "b"), "c"),
            HealthVerdict::Unavailable,
            &["1 of 3 nodes is up", "b and c were shut down", "!partition"],
        ),
    ]);
}

#[test]
fn the_cause_of_an_outage_comes_first_and_has_a_way_out() {
    let leaderless = || healthy().set("nodes.*.strong_keys.leader", Value::Null);
    let new_disk = |cluster: Cluster, node: &str| cluster.set(&format!("nodes.{node}.strong_keys.votes"), json!(false));
    let unjoined = leaderless().set("nodes.*.ready", json!(false)).set("layout.owners", json!([]));
    check(vec![
        (
            new_disk(new_disk(leaderless(), "b"), "c"),
            HealthVerdict::Unavailable,
            &["1 of 3 voters up", "have new disks", "quorate strong force a b c", "!Start the voters"],
        ),
        (
            healthy()
                .set("nodes.*.strong_keys.leader", json!("c"))
                .silent("c", "alive")
                .set("nodes.a.strong_keys.leader", Value::Null),
            HealthVerdict::Unavailable,
            &["Strong keys have no Raft leader"],
        ),
        (
            unjoined.set("upgrade.finished", json!(false)).warns("a", "join_failed", "no seed responds"),
            HealthVerdict::Unavailable,
            &["unavailable.\nb and c are not ready", "a is unable to join", "status --endpoint via:80", "!upgrade"],
        ),
        (
            healthy().dead("c").with_region(json!({ "unreadable_percent": 0.0, "unwritable_percent": 50.0 })),
            HealthVerdict::Unavailable,
            &["c has been dead"],
        ),
        // As a node of 0.3.0 reports it.
        (healthy().set("nodes.c.load.storage.full", json!(true)), HealthVerdict::Degraded, &["The disk of c is full"]),
        (
            healthy().set("siblings", json!([{ "key": "a\u{1b}[2J\n'", "siblings": 2, "seen_s_ago": 9 }])),
            HealthVerdict::Healthy,
            &[r"quorate get $'a\x1b[2J\x0a\''"],
        ),
    ]);
}

#[test]
fn live_nodes_that_join_or_leave_are_reported() {
    check(vec![
        (
            healthy().set("nodes.b.ready", json!(false)).set("nodes.b.not_ready_reason", json!("it is joining")),
            HealthVerdict::Degraded,
            &["b is not ready", "it is joining"],
        ),
        (healthy().set("nodes.b.leaving", json!(true)), HealthVerdict::Healthy, &["b is being decommissioned"]),
    ]);
}

#[test]
fn other_regions_are_judged_by_their_own_reports() {
    let us = |unwritable: f64| json!({ "alive": 1, "unreadable_percent": 0.0, "unwritable_percent": unwritable });
    check(vec![
        (healthy().with_region(us(0.0)), HealthVerdict::Healthy, &["All keys are available in the region eu."]),
        (
            healthy().with_region(us(100.0)),
            HealthVerdict::Unavailable,
            &["unavailable in the region us", "100 % of its ring cannot be written", "status --endpoint c:1"],
        ),
        (
            healthy().silent("c", "dead").with_region(json!({ "alive": 0 })),
            HealthVerdict::Degraded,
            &["quorate status --endpoint c:1; quorate layout force c", "!unavailable", "!quorate remove"],
        ),
    ]);
}

#[test]
fn the_warnings_of_nodes_raise_alerts() {
    let warned = |code: &str| {
        let warnings = ["b", "b", "c"].map(|node| json!({ "node_id": node, "code": code, "message": "the remedy" }));
        healthy().set("warnings", json!(warnings))
    };
    check(vec![
        (warned("foreign_seeds"), HealthVerdict::Degraded, &["\nb and c have seeds in another cluster", "the remedy"]),
        (warned("transfer_stalled"), HealthVerdict::Degraded, &["a stalled transfer", "status --endpoint b:1"]),
        (warned("setting_not_applied"), HealthVerdict::Healthy, &["not in effect"]),
        (warned("of_a_later_release"), HealthVerdict::Degraded, &["have a warning", "the remedy"]),
    ]);
}

#[test]
fn disks_clocks_and_the_raft_group_raise_alerts() {
    let lagging = json!([
        { "node_id": "a", "votes": true },
        { "node_id": "b", "votes": true },
        { "node_id": "c", "votes": true, "lag": 5_000 },
    ]);
    check(vec![
        (
            healthy().warns("b", "disk_low", "1.5 GB left"),
            HealthVerdict::Degraded,
            &["b is low on disk space", "b reports: 1.5 GB left"],
        ),
        (healthy().full("c"), HealthVerdict::Degraded, &["The disk of c is full", "All keys are available", "!low on"]),
        (
            healthy().full("c").unwritable(),
            HealthVerdict::Unavailable,
            &["All eventual keys reject writes.\nThe disk of c is full"],
        ),
        (healthy().full("b").full("c").unwritable(), HealthVerdict::Unavailable, &["reject writes", "507", "!no Raft"]),
        (
            healthy().rebalancing().set("layout.waits_for", json!(["b", "c"])).warns("c", "disk_hung", "check it"),
            HealthVerdict::Degraded,
            &["The disk of c is hung", "Rebalancing is stalled by c."],
        ),
        (
            healthy().set("nodes.*.strong_keys.leader", json!(null)),
            HealthVerdict::Unavailable,
            &["The strong keys are unavailable", "no Raft leader", "quorate strong status"],
        ),
        (
            healthy().silent("c", "alive").set("nodes.*.strong_keys.leader", json!("c")),
            HealthVerdict::Degraded,
            &["is unknown", "!no Raft leader"],
        ),
        (healthy().set("voters_wanted", json!(5)), HealthVerdict::Degraded, &["3 of 5 Raft voters"]),
        (
            healthy().set("nodes.a.strong_keys.members", lagging),
            HealthVerdict::Degraded,
            &["c is 5,000 Raft log entries behind"],
        ),
        (
            healthy().warns("b", "clock_skew", "it is behind"),
            HealthVerdict::Degraded,
            &["The clock of b is skewed", "date -u"],
        ),
        (
            healthy().set("nodes.b.load.storage.corruption_s_ago", json!(30)),
            HealthVerdict::Degraded,
            &["b found a checksum mismatch 30 s ago"],
        ),
        (healthy().set("nodes.b.load.storage.corruption_s_ago", json!(4_000)), HealthVerdict::Healthy, &["!corrupt"]),
        (
            healthy().set("nodes.b.strong_keys.corruption", json!("a bad row")),
            HealthVerdict::Degraded,
            &["a bad row", "strong status --endpoint b:1"],
        ),
    ]);
}

#[test]
fn nodes_disagree_about_the_replication_factor_only_under_one_layout() {
    let about = |about| json!({ "about": about, "views": { "3": ["a", "b"], "5": ["c"] } });
    let (replication, layout) = (about("replication"), about("layout_version"));
    check(vec![
        (healthy().set("disagreements", json!([replication])), HealthVerdict::Degraded, &["the replication factor"]),
        (healthy().set("disagreements", json!([layout, replication])), HealthVerdict::Healthy, &["!disagree"]),
    ]);
}

#[test]
fn background_work_is_a_notice_until_it_is_blocked() {
    let blocked = |for_s: u64| healthy().set("nodes.b.collection.held_up", json!({ "by": "c", "for_s": for_s }));
    let siblings = |key: &str, siblings: u64| {
        healthy().set("siblings", json!([{ "key": key, "siblings": siblings, "seen_s_ago": 9 }]))
    };
    let errors = |errors: u64| {
        healthy()
            .set("last_minute", json!({ "nodes": 3, "requests": { "strong": 200 }, "errors": { "strong": errors } }))
    };
    let stuck = healthy()
        .dead("c")
        .rebalancing()
        .set("layout.waits_for", json!(["c"]))
        .set("layout.remedy", json!("quorate layout force c"));
    check(vec![
        (
            healthy().upgrading(&["c"]).set("nodes.c.version", json!("0.1.0")),
            HealthVerdict::Healthy,
            &["waits for c", "0.1.0 on c; 0.2.0 on a and b", "!upgrade finish"],
        ),
        (healthy().upgrading(&[]), HealthVerdict::Healthy, &["the upgrade is not finished", "quorate upgrade finish"]),
        (
            healthy().set("nodes.c.commit", json!("abc")),
            HealthVerdict::Healthy,
            &["different builds", "0.2.0 (abc) on c"],
        ),
        (blocked(3_599), HealthVerdict::Healthy, &["!tombstone"]),
        (blocked(3_600), HealthVerdict::Degraded, &["c has blocked tombstone garbage collection for 60 min"]),
        (healthy().rebalancing(), HealthVerdict::Healthy, &["8 of 64 slices"]),
        (stuck, HealthVerdict::Degraded, &["Rebalancing is blocked by c", "quorate layout force c --endpoint via:80"]),
        (healthy().set("nodes.b.lag.hints_for_it", json!(7)), HealthVerdict::Healthy, &["7 hints pending for b"]),
        (
            siblings("it's $HOME", 2),
            HealthVerdict::Healthy,
            &["had 2 siblings 9 s ago", r"quorate get 'it'\''s $HOME' --endpoint"],
        ),
        (siblings("-k", 26), HealthVerdict::Degraded, &["quorate get --endpoint via:80 -- -k"]),
        (errors(9), HealthVerdict::Healthy, &["!failed"]),
        (errors(50), HealthVerdict::Degraded, &["25 % of requests failed"]),
    ]);
}

#[test]
fn what_was_not_reported_is_unknown_rather_than_zero() {
    let amounts = |cluster: Cluster| {
        let found = cluster.diagnosis();
        [
            found.eventual_unavailable,
            found.eventual_under_replicated,
            found.strong_unavailable,
            found.strong_under_replicated,
        ]
        .map(|finding| finding.amount)
    };
    assert_eq!(amounts(healthy()), ["0"; 4]);
    assert_eq!(amounts(healthy().dead("c")), ["0", "100\u{a0}%", "0", "all"]);
    assert_eq!(amounts(healthy().silent("b", "alive").silent("c", "suspected")), ["unknown"; 4]);
}

#[test]
fn numbers_and_names_are_formatted() {
    assert_eq!(
        [0.0, 0.01, 6.24, 99.7, 99.9999].map(|share| percent(share).replace("\u{a0}%", "")),
        ["0", "<0.1", "6.2", "99", "100"]
    );
    assert_eq!(number(1_002_003), "1,002,003");
    assert_eq!(names(&["a", "b", "c", "d", "e"]), "a, b, c and 2 more");
}

#[test]
fn a_key_count_of_a_large_store_is_an_estimate() {
    for (keys, expected) in [(50, "50 keys"), (1_000_000, "about 50 keys")] {
        let found = healthy().set("nodes.a.load.storage.keys", json!(keys)).dead("c").diagnosis();
        let detail = found.eventual_under_replicated.detail.replace('\u{a0}', " ");
        assert!(detail.starts_with(expected), "{detail}");
    }
}
