//! Whether enough owners of this node's region are alive for the default quorums.

use std::collections::BTreeSet;

use quorate_api::wording::{names, percent};
use quorate_core::hash::Slice;
use quorate_core::id::NodeId;
use quorate_core::layout::Active;
use quorate_core::node::Node;
use quorate_core::outage::{Availability, Outage};
use quorate_core::ring::Owner;
use quorate_storage::Store;

use crate::runtime::{NoResponse, Runtime};

/// Returns the members that requests do not wait for.
pub(crate) fn down(node: &Node<Store>) -> BTreeSet<NodeId> {
    let members = node.membership().members().map(|known| &known.member);
    members.filter(|member| !member.state.is_present()).map(|member| member.node.clone()).collect()
}

/// Returns the shares of the ring, 0 to 100, that cannot be read and that cannot be written. A sloppy quorum is a quorum,
/// but fallback nodes cannot return what was written before.
pub(crate) fn unavailable_percent(outage: &Outage) -> (f64, f64) {
    let ring = outage.ring();
    let share = |part: u128| (part * 1_000_000 / ring.total().max(1)) as f64 / 10_000.0;
    (share(ring.total() - ring.reads[Availability::Owners as usize]), share(ring.writes[Availability::Nobody as usize]))
}

/// Describes the keys that are unavailable because owners are down, if any.
pub(super) async fn describe_outage(runtime: &Runtime) -> Result<Option<String>, NoResponse> {
    let facts = |node: &Node<Store>| {
        let down = down(node);
        let has_failure = node.rings().owners_in_use().iter().any(|owner| down.contains(owner));
        has_failure.then(|| (node.rings().clone(), node.layout_snapshot(), down))
    };
    let Some((rings, snapshot, down)) = runtime.node(facts).await? else { return Ok(None) };
    let outage = Outage::with_blocked_pulls(&rings, &snapshot, |owner| down.contains(owner));
    let (unreadable, unwritable) = unavailable_percent(&outage);
    let owners: Vec<&str> =
        rings.owners_in_use().into_iter().filter(|it| down.contains(it)).map(NodeId::as_str).collect();
    Ok((unreadable + unwritable > 0.0).then(|| {
        format!(
            "without {}, eventual keys on {} of the ring cannot be read, and on {} cannot be written. Start those nodes, \
             or repair the network",
            names(&owners),
            percent(unreadable),
            percent(unwritable)
        )
    }))
}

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
