//! Whether enough owners are alive for the default quorums.

use quorate_core::hash::Slice;
use quorate_core::id::NodeId;
use quorate_core::layout::Active;
use quorate_core::node::Node;

use crate::server::storage::Store;

/// Describes the quorum that too few live owners are left for, if any. Requests need one under every active layout, so
/// a removed owner counts until the rebalancing no longer waits for it.
pub(crate) fn missing(node: &Node<Store>) -> Option<String> {
    let rings = node.rings();
    let is_live =
        |owner: &&NodeId| node.membership().member(owner).is_some_and(|known| known.member.state.is_present());
    let of_layout = |active: &Active| {
        // Owners of the newest layout can act as fallback nodes.
        let former = active.layout.owners().filter(|owner| !rings.layout().is_owner(owner));
        let live = rings.layout().owners().chain(former).filter(is_live).count();
        let replication = active.replication();
        let needed = usize::from(replication.r.max(replication.w).get()).min(active.layout.len());
        (live < needed).then(|| format!("only {live} of the owners are reachable, a quorum needs {needed}"))
    };
    let layouts = Slice::all().map(|slice| rings.writing(slice)).max_by_key(|layouts| layouts.len())?;
    layouts.iter().find_map(|active| of_layout(active))
}
