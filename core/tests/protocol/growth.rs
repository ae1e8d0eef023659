//! The cost of growing a cluster.

use quorate_core::sim::{Setting, growth};

#[test]
fn the_traffic_of_growth_is_at_most_quadratic_in_the_nodes() {
    let [small, large] =
        [25, 100].map(|nodes| growth::measure(nodes, Setting::default().placement, 1).expect("it settles"));
    println!("{small:?} {large:?}");
    assert!(large.messages <= 16 * small.messages && large.bytes <= 16 * small.bytes);
    assert!(large.layouts <= 2, "nodes that start together are admitted together");
}
