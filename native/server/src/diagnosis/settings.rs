//! Settings that the cluster's layout overrides. A restart does not apply them, because that would move data without a
//! plan, and would undo an operator's `quorate layout apply`.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::num::NonZeroU8;

use quorate_core::config::{Replication, Strategies};
use quorate_core::id::{NodeId, Region};
use quorate_core::node::Node;
use quorate_storage::Store;

use crate::config::Options;

const NOT_STANDALONE: &str = "--gossip false cuts this node off from the other owners of its cluster. Remove the \
                              setting, and run `quorate leave` before you use the node on its own";

/// Describes each given option that is not in effect, with the command that applies it.
pub(super) fn not_applied(node: &Node<Store>, given: &Options) -> [Option<String>; 8] {
    let (id, layout) = (node.id(), node.rings().layout());
    let Some(role) = layout.role(id) else { return Default::default() };
    let strategies = given.strategy.clone().and_then(|entries| Strategies::new(entries).ok());
    let Replication { n, r, w } = node.rings().replication();
    // The command names all three, because a lower N may need lower quorums.
    let wanted_n = given.replication_factor.unwrap_or_else(|| n.get());
    let [wanted_r, wanted_w] = [(given.read_quorum, r), (given.write_quorum, w)]
        .map(|(given, actual)| given.unwrap_or_else(|| actual.get().min(wanted_n)));
    let change = format!("--replication-factor {wanted_n} --read-quorum {wanted_r} --write-quorum {wanted_w}");
    let of_cluster = |flag, given: Option<u8>, actual: NonZeroU8| {
        given.filter(|given| *given != actual.get()).map(|given| describe(flag, &given, &actual.get(), &change))
    };
    [
        of_cluster("replication-factor", given.replication_factor, n),
        of_cluster("read-quorum", given.read_quorum, r),
        of_cluster("write-quorum", given.write_quorum, w),
        // A missing setting counts too: a new node with the same settings would not be admitted.
        layout.region_of(id).and_then(|actual| of_region(&given.region.clone().unwrap_or_default(), &actual)),
        given.zone.as_ref().and_then(|zone| of_owner("zone", id, zone, &role.zone)),
        given.weight.and_then(|weight| of_owner("weight", id, &weight, &role.weight.get())),
        strategies.zip(layout.strategies()).and_then(|(given, actual)| of_strategies(&given, actual)),
        (given.gossip == Some(false) && layout.len() > 1).then(|| NOT_STANDALONE.into()),
    ]
}

fn of_region(given: &Region, actual: &Region) -> Option<String> {
    (given != actual).then(|| {
        format!(
            "--region {given} is not in effect, because the layout has this node in {actual}. Set --region {actual}, \
             also for new nodes, or run `quorate layout apply --rename-region {actual}={given}`. \
             To move a node to another region, remove it first"
        )
    })
}

fn of_owner<T: Display + PartialEq>(flag: &str, node: &NodeId, given: &T, actual: &T) -> Option<String> {
    (given != actual).then(|| describe(flag, given, actual, &format!("--{flag} {node}={given}")))
}

/// `layout apply` changes only the prefixes that it names, so the command also resets those that are not given.
fn of_strategies(given: &Strategies, actual: &Strategies) -> Option<String> {
    let prefixes: BTreeSet<&str> = given.iter().chain(actual.iter()).map(|(prefix, _)| prefix).collect();
    let change = |prefix: &str| {
        let longest = given.iter().filter(|(shorter, _)| prefix.starts_with(shorter)).last();
        format!("{prefix}={}", longest.unwrap_or_default().1.as_str())
    };
    let changes = prefixes.into_iter().map(change).collect::<Vec<_>>().join(",");
    (given != actual)
        .then(|| describe("strategy", given, actual, &format!("--strategy '{}'", changes.replace('\'', r"'\''"))))
}

fn describe<T: Display>(flag: &str, given: &T, actual: &T, change: &str) -> String {
    format!(
        "--{flag} {given} is not in effect, because the layout has {actual}. Apply it with \
         `quorate layout apply {change}`, or remove the setting"
    )
}
