//! The cost of growing a cluster.

use quorate_core::sim::{Setting, growth};

#[test]
fn growth_takes_a_quadratic_number_of_messages() {
    let [small, large] =
        [25, 100].map(|nodes| growth::measure(nodes, Setting::default().placement, 1).expect("it settles"));
    assert!(large.messages <= 16 * small.messages, "{small:?} {large:?}");
    // Gossip needs a logarithmic number of rounds, each of a quadratic size.
    assert!(large.bytes <= 16 * small.bytes * 3 / 2, "{small:?} {large:?}");
    assert!(large.layouts <= 2, "nodes that start together are admitted together");
}
