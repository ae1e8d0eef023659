//! With two of five nodes dead, the reported number of affected keys matches what clients observe.

use serde_json::json;

use crate::support::{Cluster, Node, TIMEOUT, outcome, quorate, wait_until};

const KEYS: usize = 100;

#[test]
fn the_cluster_reports_unreadable_keys_and_their_ring_ranges() {
    let mut cluster = Cluster::settled(5);
    let keys: Vec<String> = (0..KEYS).map(|number| format!("key-{number}")).collect();
    let health = |cluster: &Cluster| cluster.nodes[0].get("/api/v1/cluster/health").json();
    for key in &keys {
        assert_eq!(cluster.nodes[0].write(key, &json!(1)).status, 200);
    }
    assert_eq!(health(&cluster)["affected"], json!(null), "all owners are alive");
    // Each write reaches three nodes once the slower replicas have stored it.
    let kept = |node: &Node| node.get("/api/v1/status").json()["storage"]["keys"].as_u64();
    wait_until("every owner has its keys", || cluster.nodes.iter().map(kept).sum::<Option<u64>>() == Some(3 * 100));
    cluster.nodes[3].kill();
    cluster.nodes[4].kill();
    for node in &cluster.nodes[..3] {
        ["node-4", "node-5"].iter().for_each(|dead| node.wait_status(dead, "dead", TIMEOUT));
    }

    let rejected: Vec<&String> = keys.iter().filter(|key| cluster.nodes[0].read(key).status == 503).collect();
    assert!((10..60).contains(&rejected.len()), "two of three owners are down for about a third: {}", rejected.len());
    let affected = health(&cluster)["affected"].take();
    assert_eq!(
        (&affected["keys_counted"], &affected["reads_only_newer"]["keys"]),
        (&json!(KEYS), &json!(rejected.len()))
    );
    assert_eq!((&affected["reads_refused"]["keys"], &affected["writes_refused"]["keys"]), (&json!(0), &json!(0)));
    let ranges = affected["ranges"].as_array().expect("some");
    assert!(
        ranges.iter().all(|range| range["reads"] == "only_newer" && range["writes"] == "only_sloppy"),
        "{ranges:?}"
    );

    let (_, status, _) = outcome(&mut quorate(&["status", "--endpoint", &cluster.nodes[0].address()]));
    let line = format!("{} of {KEYS} keys (", rejected.len());
    assert!(status.lines().any(|row| row.contains(&line) && row.contains("cannot be read until")), "{status}");

    let count = |node: &Node| node.metric(r#"quorate_affected_keys{state="reads_only_newer"}"#);
    assert_eq!(cluster.nodes[..3].iter().map(count).sum::<usize>(), rejected.len());

    assert_eq!(cluster.nodes[0].write(rejected[0], &json!(2)).status, 200, "fallback nodes accept the write");
    assert_eq!(cluster.nodes[1].read(rejected[0]).status, 200, "the key was written after the failure");

    let seeds = cluster.addresses();
    cluster.nodes[3].start(&seeds);
    wait_until("one more owner makes every key readable", || {
        rejected.iter().all(|key| cluster.nodes[0].read(key).status == 200)
    });
}
