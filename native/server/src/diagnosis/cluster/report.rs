//! The members' reports, and the state of each member that follows from them.

use std::ops::Deref;

use quorate_api::{ClusterHealthResponse, MemberHealth, NodeState, NodeWarning, RegionHealth};

/// A node that has just started needs this long to find out which members are down.
const DISCOVERY_S: u64 = 30;

/// The members' reports.
#[derive(Debug)]
pub(super) struct Report {
    /// Without the nodes in `removed`.
    response: ClusterHealthResponse,
    /// The dead members outside the newest layout. They are members until their keys have moved.
    pub(super) removed: Vec<String>,
}

impl Deref for Report {
    type Target = ClusterHealthResponse;

    fn deref(&self) -> &Self::Target {
        &self.response
    }
}

impl Report {
    pub(super) fn of(mut response: ClusterHealthResponse) -> Self {
        let removed = response.take_removed();
        Self { response, removed }
    }

    pub(super) fn state(&self, member: &MemberHealth) -> NodeState {
        match member.status.as_str() {
            "dead" if member.stopped => NodeState::Stopped,
            "dead" if self.may_be_minority() || !member.seen_alive_by.is_empty() => NodeState::Unreachable,
            "dead" => NodeState::Dead,
            "suspected" => NodeState::Suspected,
            _ if member.error.is_some() => NodeState::Unresponsive,
            _ if member.leaving == Some(true) => NodeState::Leaving,
            _ if member.ready == Some(false) && self.lacks_owners() => NodeState::NoQuorum,
            _ if member.ready == Some(false) => NodeState::NotReady,
            _ if member.storage().is_some_and(|storage| storage.full) => NodeState::DiskFull,
            _ => NodeState::Alive,
        }
    }

    fn lacks_owners(&self) -> bool {
        self.affected.is_some() && self.replication.as_ref().is_some_and(|quorums| !quorums.quorum_available)
    }

    /// Returns true if the members that responded are no majority of those that may be running.
    pub(super) fn may_be_minority(&self) -> bool {
        let stopped = self.nodes.values().filter(|member| member.status == "dead" && member.stopped).count();
        2 * self.responded <= self.members.saturating_sub(stopped)
    }

    /// Returns true if a member may have been down before the querying node started, and so for longer than that knows.
    pub(super) fn was_down_at_start(&self, member: &MemberHealth) -> bool {
        let uptime = self.nodes.get(&self.queried_through).and_then(|member| member.uptime_s);
        let is_since_start = |(age, uptime): (u64, u64)| age + DISCOVERY_S >= uptime;
        member.status == "dead" && member.status_for_s.zip(uptime).is_some_and(is_since_start)
    }

    /// Returns the words that limit a statement to the querying node's side, if there may be another.
    pub(super) fn side(&self) -> String {
        if self.may_be_minority() { format!(" through {}", self.queried_through) } else { String::new() }
    }

    /// Returns the word for the nodes that are not down. Only a majority can say that no others are up.
    pub(super) fn up(&self) -> &'static str {
        if self.may_be_minority() { "reachable" } else { "up" }
    }

    /// Returns the names of the members that meet a condition.
    pub(super) fn names(&self, condition: impl Fn(&MemberHealth) -> bool) -> Vec<&str> {
        self.nodes.iter().filter(|(_, member)| condition(member)).map(|(name, _)| name.as_str()).collect()
    }

    pub(super) fn in_state(&self, state: NodeState) -> Vec<&str> {
        self.names(|member| self.state(member) == state)
    }

    /// Returns the members that did not respond, although they are not known to be down.
    pub(super) fn unconfirmed(&self) -> Vec<&str> {
        self.names(|member| member.error.is_some() && member.status != "dead")
    }

    /// Returns those of them that are in the querying node's region.
    pub(super) fn unconfirmed_locally(&self) -> Vec<&str> {
        let is_local = |name: &&str| self.own_region().is_none_or(|region| region.nodes.iter().any(|it| it == name));
        self.unconfirmed().into_iter().filter(is_local).collect()
    }

    /// Describes why members cannot store writes.
    pub(super) fn disk_fault(&self) -> &'static str {
        let is_hung = self.warnings.iter().any(|warning| warning.code == NodeWarning::DISK_HUNG);
        if is_hung { "disks are full or hung" } else { "disks are full" }
    }

    pub(super) fn own_region(&self) -> Option<&RegionHealth> {
        self.regions.iter().find(|region| region.nodes.contains(&self.queried_through))
    }

    pub(super) fn has_ready_node(&self) -> bool {
        self.nodes.values().any(|member| member.ready == Some(true))
    }

    /// Returns the regions beyond the querying node's in which eventual keys cannot be read or written.
    pub(super) fn other_failing_regions(&self) -> impl Iterator<Item = &RegionHealth> {
        let fails =
            |region: &&RegionHealth| region.unreadable_percent > Some(0.0) || region.unwritable_percent > Some(0.0);
        self.regions.iter().filter(|region| !region.nodes.contains(&self.queried_through)).filter(fails)
    }

    /// Returns the words that limit a statement to a region, if there are several.
    pub(super) fn in_region(&self, region: &RegionHealth) -> String {
        if self.regions.len() > 1 { format!(" in the region {}", region.name) } else { String::new() }
    }

    /// Returns the number of replicas that each eventual key should have in the querying node's region.
    pub(super) fn replicas(&self) -> Option<usize> {
        Some(self.replication.as_ref()?.in_effect?.n.into())
    }
}
