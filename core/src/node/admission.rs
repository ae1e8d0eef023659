//! Decides which members become owners, and in which region. A member of an unknown region waits until an operator adds
//! that region, so a typo copies no data.

use alloc::vec::Vec;

use super::peer_stores::PeerStores;
use crate::config::ClusterConfig;
use crate::id::Region;
use crate::layout::{Change, ChangeSet, Exclusion, History, Layout, PlanError, RegionChange, RegionError, Role};
use crate::membership::{Member, Membership, State};

/// What a node knows about the candidates.
#[derive(Clone, Copy)]
pub(super) struct Admission<'a> {
    pub(super) membership: &'a Membership,
    pub(super) history: &'a History,
    pub(super) stores: &'a PeerStores,
}

impl Admission<'_> {
    /// Adds the admissions of the new members of existing regions.
    pub(super) fn admit_new_members(self, set: &mut ChangeSet) {
        self.admit(set, |member| member.region().filter(|region| self.history.layout().region_id(region).is_some()));
    }

    /// Returns the layout after an operator's changes. A region that they add comes with its members.
    pub(super) fn plan(self, set: &ChangeSet, cluster: &ClusterConfig) -> Result<Layout, PlanError> {
        let mut complete = set.clone();
        let is_added = |region: &Region| set.regions.contains(&RegionChange::Add(region.clone()));
        self.admit(&mut complete, |member| member.region().filter(is_added));
        let next = self.history.layout().with_all(&complete, cluster)?;
        match self.history.active().find_map(|active| next.moved_since(active)) {
            Some(node) => Err(RegionError::OwnerMoves(node.clone()).into()),
            None => Ok(next),
        }
    }

    fn admit(self, set: &mut ChangeSet, region_for: impl Fn(&Member) -> Option<Region>) {
        let layout = self.history.layout();
        let is_new = |member: &&Member| {
            let has_returned = |excluded: &Exclusion| self.stores.has_newer_store(member, excluded.store);
            member.state == State::Alive
                && !layout.is_owner(&member.node)
                && layout.exclusion(&member.node).is_none_or(has_returned)
                && self.stores.has_reported_store(member)
        };
        let new: Vec<&Member> = self.membership.records().filter(is_new).collect();
        for (member, region) in new.into_iter().filter_map(|member| Some((member, region_for(member)?))) {
            // A node has one region under all active layouts.
            let is_elsewhere = |active: &Layout| {
                active.is_owner(&member.node) && Some(active.region_id_of(&member.node)) != layout.region_id(&region)
            };
            if !self.history.active().any(is_elsewhere) {
                set.changes.push(Change::Admit { node: member.node.clone(), role: role_of(member) });
                set.placements.push((member.node.clone(), region));
            }
        }
    }
}

/// Returns the role of a new owner.
pub(super) fn role_of(member: &Member) -> Role {
    Role::of(member.node.clone(), member.zone.clone(), member.weight, member.actor)
}
