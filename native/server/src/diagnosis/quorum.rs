//! Whether enough owners of this node's region are alive for the default quorums.

use quorate_core::hash::Slice;
use quorate_core::id::NodeId;
use quorate_core::layout::Active;
use quorate_core::node::Node;
use quorate_core::ring::Owner;

use quorate_storage::Store;

/// Describes the quorum that too few live owners are left for, if any. Requests need one under every active layout, so
/// a removed owner counts until the rebalancing no longer waits for it.
pub(crate) fn missing(node: &Node<Store>) -> Option<String> {
    let rings = node.rings();
    let is_live =
        |owner: &&NodeId| node.membership().member(owner).is_some_and(|known| known.member.state.is_present());
    let of_layout = |active: &Active| {
        // Owners of the newest layout can act as fallback nodes.
        let is_local = |owner: &&Owner| rings.ring().owners().iter().any(|local| local.node == owner.node);
        let former = active.ring.owners().iter().filter(|owner| active.id != rings.id && !is_local(owner));
        let live = rings.ring().owners().iter().chain(former).map(|owner| &owner.node).filter(is_live).count();
        let replication = active.replication();
        let needed = usize::from(replication.r.max(replication.w).get()).min(active.ring.owners().len());
        (live < needed).then(|| format!("only {live} of the owners are reachable, a quorum needs {needed}"))
    };
    let layouts = Slice::all().map(|slice| rings.writing(slice)).max_by_key(|layouts| layouts.len())?;
    layouts.iter().find_map(|active| of_layout(active)).or_else(|| {
        // Fallback nodes lack the data, so a read needs at least one owner.
        let has_owner = |slice| rings.reading(slice).ring.owners().iter().any(|owner| is_live(&&owner.node));
        (!Slice::all().all(has_owner))
            .then(|| "the rebalancing is unfinished, and none of the former owners is reachable".to_owned())
    })
}
