//! What a change of the layout weakens and what would stall it, in sentences for the plan.

use futures_util::future::join_all;
use quorate_api::StatusResponse;
use quorate_api::wording::count;
use quorate_core::config::Replication;
use quorate_core::id::Region;
use quorate_core::layout::Layout;
use quorate_core::membership::Member;
use quorate_core::node::Node;
use quorate_core::storage::Storage as _;
use quorate_storage::Store;

use crate::http::App;
use crate::http::common::error::ApiError;

/// A layout, and its configured replication.
pub(super) type Side = (Replication, Layout);

/// Yields the regions that remain, each with its numbers of owners before and after a change.
fn remaining_regions<'a>(before: &'a Layout, after: &'a Layout) -> impl Iterator<Item = (Region, usize, usize)> + 'a {
    after.region_ids().filter(|region| before.has_region(*region)).map(|region| {
        (after.region_name(region).unwrap_or_default(), before.roles_in(region).count(), after.roles_in(region).count())
    })
}

/// Returns true if the keys of some region have fewer replicas after a change.
pub(super) fn reduces_replicas(before: &Side, after: &Side) -> bool {
    remaining_regions(&before.1, &after.1).any(|(_, old, new)| after.0.among(new).n < before.0.among(old).n)
}

/// Describes what is weaker `after` a change than `before`. A sentence names its region, unless it holds for all.
pub(super) fn of_replication(before: &Side, after: &Side) -> Vec<String> {
    let describe = |(name, old, new)| (name, in_region((before.0, old), (after.0, new)));
    let regions: Vec<(Region, Vec<String>)> = remaining_regions(&before.1, &after.1).map(describe).collect();
    let mut sentences = Vec::new();
    for (name, sentence) in regions.iter().flat_map(|(name, all)| all.iter().map(move |sentence| (name, sentence))) {
        if !regions.iter().all(|(_, all)| all.contains(sentence)) {
            sentences.push(format!("In the region {name}: {sentence}"));
        } else if !sentences.contains(sentence) {
            sentences.push(sentence.clone());
        }
    }
    sentences
}

/// Describes what is weaker in one region, given its configured replication and its number of owners.
fn in_region(before: (Replication, usize), after: (Replication, usize)) -> Vec<String> {
    let (wanted, owners) = after;
    let numbers = |(replication, owners): (Replication, usize)| {
        let Replication { n, r, w } = replication.among(owners);
        (n.get(), r.get(), w.get())
    };
    let (old_n, old_r, old_w) = numbers(before);
    let (n, r, w) = numbers(after);
    if wanted == before.0 && n >= old_n {
        return Vec::new();
    }
    let stale = (wanted != before.0 && !wanted.quorums_overlap()).then(|| {
        let Replication { n, r, w } = wanted;
        format!(
            "R + W = {} is not above N = {n}: even a strict read may miss an acknowledged write.",
            r.get() + w.get()
        )
    });
    let fewer = |what: &str, old: u8, new: u8| (new < old).then(|| format!("{what} falls from {old} to {new}."));
    let capped = (usize::from(wanted.n.get()) > owners).then(|| {
        format!("N = {} exceeds the number of owners: until more join, N={n} R={r} W={w} is in effect.", wanted.n)
    });
    let sentences = [
        stale,
        (n < old_n)
            .then(|| format!("Redundancy: each key would have {} instead of {old_n}.", count(n.into(), "replica"))),
        fewer("Durability: the number of lost disks that an acknowledged write survives", old_w - 1, w - 1),
        fewer("Availability: the number of a key's owners that may be down for a strict read", old_n - old_r, n - r),
        fewer("Availability: the number of a key's owners that may be down for a strict write", old_n - old_w, n - w),
        capped,
    ];
    sentences.into_iter().flatten().collect()
}

fn region_size(layout: &Layout, region: &Region) -> usize {
    layout.owners().filter(|owner| layout.region_of(owner).as_ref() == Some(region)).count()
}

/// Describes the consequences of adding a region.
pub(super) fn of_regions(before: &Layout, after: &Layout, Replication { n, .. }: Replication) -> Vec<String> {
    let is_new =
        |region: &Region| after.owners().all(|it| after.region_of(it).as_ref() != Some(region) || !before.is_owner(it));
    let added: Vec<Region> = after.regions().into_iter().filter(is_new).collect();
    let small = added.iter().filter(|region| region_size(after, region) < n.get().into()).map(|region| {
        format!(
            "The region {region} has fewer than N = {n} live nodes, so its keys have fewer replicas until more join."
        )
    });
    let first = (!before.has_several_regions() && after.has_several_regions()).then(|| {
        "Consistency: a read may miss a write that another region has acknowledged, unless one of them has regions=all."
            .to_owned()
    });
    small.chain(first).collect()
}

/// Describes what the strong keys do not survive, if a change moves their voters among several regions.
pub(super) fn of_voters(before: &Layout, after: &Layout) -> Vec<String> {
    let old = before.voter_regions();
    let new = after.voter_regions();
    if !after.has_several_regions() || old == new {
        return Vec::new();
    }
    let mut sentences = Vec::new();
    for region in after.vital_regions() {
        let name = after.region_name(region).unwrap_or_default();
        let role = if region == after.home() { "the home region," } else { "the region" };
        let voters = new.iter().filter(|other| **other == region).count();
        sentences.push(format!(
            "The strong keys do not survive the loss of {role} {name}. It has {voters} of their {} voters.",
            new.len()
        ));
    }
    if new.len() < old.len() {
        sentences.push(format!("Availability: the number of Raft voters falls from {} to {}.", old.len(), new.len()));
    }
    sentences
}

/// Describes what consumers of the change feed lose, given its retention before and after.
pub(super) fn of_feed([before, after]: [u64; 2], changes_replication: bool) -> Option<String> {
    let effect = match after {
        _ if before == 0 => return None,
        0 => "it is disabled, so its consumers fail, and must start over if it is enabled again",
        _ if changes_replication => "its cursors become invalid, so its consumers start over",
        _ if after < before => "consumers that are further behind than the new retention start over",
        _ => return None,
    };
    Some(format!("Change feed: {effect}."))
}

/// Describes each owner of the planned layout that reports a full disk.
pub(super) async fn full_disks(app: &App, planned: Layout, token: Option<&str>) -> Result<Vec<String>, ApiError> {
    let live_owners = move |node: &Node<Store>| -> Vec<Member> {
        let members = planned.owners().filter_map(|owner| node.membership().member(owner));
        members.map(|known| &*known.member).filter(|member| member.state.is_present()).cloned().collect()
    };
    let checks = app.runtime.node(live_owners).await?.into_iter().map(|Member { node, address, .. }| async move {
        let is_full = if node == app.settings.node_id {
            !app.runtime.store().has_space()
        } else {
            app.query_member::<StatusResponse>(&address, "/api/v1/status", token).await.ok()?.0.storage.full
        };
        is_full.then(|| {
            format!(
                "The disk of {node} is full: the change stalls until it has free space or is removed. Meanwhile writes \
                 need the larger write quorum, even after a revert, and fail if that needs {node}."
            )
        })
    });
    Ok(join_all(checks).await.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_weaker_guarantee_has_a_sentence() {
        let cases: [(_, _, _, &[&str]); 7] = [
            ((3, 2, 2), (5, 3, 3), 5, &[]),
            ((3, 1, 1), (3, 1, 1), 5, &[]),
            ((3, 2, 2), (3, 1, 3), 5, &["strict write falls from 1 to 0"]),
            ((3, 2, 2), (3, 1, 2), 5, &["R + W = 3 is not above N = 3"]),
            ((3, 2, 2), (3, 3, 1), 5, &["survives falls from 1 to 0", "strict read falls from 1 to 0"]),
            (
                (5, 3, 3),
                (3, 2, 2),
                5,
                &["3 replicas instead of 5", "survives falls from 2 to 1", "strict read", "strict write"],
            ),
            ((3, 2, 2), (5, 3, 3), 3, &["strict read", "strict write", "N=3 R=3 W=3 is in effect"]),
        ];
        for (before, after, owners, expected) in cases {
            let layout = |(n, r, w)| (Replication::new(n, r, w).expect("valid quorums"), owners);
            let found = in_region(layout(before), layout(after));
            let is_same =
                found.len() == expected.len() && found.iter().zip(expected).all(|(is, part)| is.contains(part));
            assert!(is_same, "{before:?} to {after:?}: {found:?}");
        }
    }

    #[test]
    fn a_removal_warns_once_fewer_owners_than_replicas_are_left() {
        let replication = Replication::new(3, 2, 2).expect("valid quorums");
        for (before, after, expected) in
            [(4, 3, None), (3, 2, Some("2 replicas")), (3, 1, Some("1 replica")), (2, 2, None)]
        {
            let found = in_region((replication, before), (replication, after));
            let expected = expected.map(|left| format!("Redundancy: each key would have {left} instead of 3."));
            assert_eq!(found.first(), expected.as_ref(), "{before} to {after} owners");
        }
    }
}
