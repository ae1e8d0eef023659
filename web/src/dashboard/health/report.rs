//! A response from `/api/v1/cluster/health`, and the state of each node that follows from it. Pure.

use std::ops::Deref;

use quorate_client::api::{ClusterHealthResponse, MemberHealth, NodeWarning, StorageStatus, WithWarnings};
use serde::Deserialize;

/// The free disk space below which a node is low on space, as in the Prometheus alert `QuorateDiskLow`.
const FREE_BYTES_MIN: u64 = 2 << 30;

/// The cluster's health, as the serving node reported it.
#[derive(Debug, Deserialize)]
#[serde(from = "WithWarnings<ClusterHealthResponse>")]
pub struct Report {
    /// The response, without the nodes in `removed`.
    response: ClusterHealthResponse,
    /// The dead members outside the newest layout. The server lists them until their keys have moved.
    pub removed: Vec<String>,
    /// The warnings of all members.
    pub warnings: Vec<NodeWarning>,
}

impl From<WithWarnings<ClusterHealthResponse>> for Report {
    fn from(WithWarnings { mut response, warnings, .. }: WithWarnings<ClusterHealthResponse>) -> Self {
        let layout = response.layout.as_ref();
        let owns_nothing =
            |name: &str| layout.is_some_and(|layout| layout.owners.iter().all(|owner| owner.node_id != name));
        let dead = response.nodes.iter().filter(|(_, member)| member.status == "dead");
        let removed: Vec<String> = dead.map(|(name, _)| name.clone()).filter(|name| owns_nothing(name)).collect();
        response.nodes.retain(|name, _| !removed.contains(name));
        response.members = response.members.saturating_sub(removed.len());
        Self { response, removed, warnings }
    }
}

impl Deref for Report {
    type Target = ClusterHealthResponse;

    fn deref(&self) -> &Self::Target {
        &self.response
    }
}

/// The state of a node, as far as the serving node knows, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// A majority has declared it dead.
    Dead,
    /// It was declared dead, but by what may be the minority of a partition, or others still see it.
    Unreachable,
    /// It shut down gracefully.
    Stopped,
    /// It has missed probes.
    Suspected,
    /// Gossip reports it as alive, but it did not return its status.
    Unresponsive,
    /// It rejects writes for lack of space.
    DiskFull,
    /// It runs, but too few owners are alive for it to be ready.
    NoQuorum,
    /// It runs, but is not ready for another reason.
    NotReady,
    /// It is being decommissioned.
    Leaving,
    /// It responds and is ready.
    Alive,
}

impl NodeState {
    /// Returns its name in the node table.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Unreachable => "unreachable",
            Self::Stopped => "stopped",
            Self::Suspected => "suspected",
            Self::Unresponsive => "not responding",
            Self::DiskFull => "disk full",
            Self::NoQuorum => "alive, no quorum",
            Self::NotReady => "not ready",
            Self::Leaving => "leaving",
            Self::Alive => "alive",
        }
    }

    /// Returns true if requests no longer wait for the node.
    #[must_use]
    pub const fn is_down(self) -> bool {
        matches!(self, Self::Dead | Self::Unreachable | Self::Stopped)
    }
}

impl Report {
    /// Returns the state of a member.
    #[must_use]
    pub fn state(&self, member: &MemberHealth) -> NodeState {
        match member.status.as_str() {
            "dead" if member.stopped => NodeState::Stopped,
            "dead" if self.may_be_minority() || !member.seen_alive_by.is_empty() => NodeState::Unreachable,
            "dead" => NodeState::Dead,
            "suspected" => NodeState::Suspected,
            _ if member.error.is_some() => NodeState::Unresponsive,
            _ if member.leaving == Some(true) => NodeState::Leaving,
            _ if member.ready == Some(false) && self.lacks_owners() => NodeState::NoQuorum,
            _ if member.ready == Some(false) => NodeState::NotReady,
            _ if is_full(member) => NodeState::DiskFull,
            _ => NodeState::Alive,
        }
    }

    fn lacks_owners(&self) -> bool {
        self.affected.is_some() && self.replication.as_ref().is_some_and(|quorums| !quorums.quorum_available)
    }

    /// Returns true if the members that responded are no majority of those that may be running.
    #[must_use]
    pub fn may_be_minority(&self) -> bool {
        let stopped = self.nodes.values().filter(|member| member.status == "dead" && member.stopped).count();
        2 * self.answered <= self.members.saturating_sub(stopped)
    }

    /// Returns the words that limit a statement to the serving node's side, if there may be another.
    #[must_use]
    pub fn side(&self) -> String {
        if self.may_be_minority() { format!(" through {}", self.asked_through) } else { String::new() }
    }

    /// Returns the names of the members that meet a condition.
    pub fn names(&self, condition: impl Fn(&MemberHealth) -> bool) -> Vec<&str> {
        self.nodes.iter().filter(|(_, member)| condition(member)).map(|(name, _)| name.as_str()).collect()
    }

    /// Returns the names of the members in a state.
    #[must_use]
    pub fn in_state(&self, state: NodeState) -> Vec<&str> {
        self.names(|member| self.state(member) == state)
    }

    /// Returns the members that did not respond, although they are not known to be down.
    #[must_use]
    pub fn unconfirmed(&self) -> Vec<&str> {
        self.names(|member| member.error.is_some() && member.status != "dead")
    }

    /// Returns the seconds since each node went down, if the serving node ran long enough to witness it.
    #[must_use]
    pub fn failure_ages_s(&self) -> Vec<u64> {
        /// A node that has just started needs this long to find out which members are down.
        const DISCOVERY_S: u64 = 30;
        let uptime = self.nodes.get(&self.asked_through).and_then(|member| member.uptime_s).unwrap_or(0);
        let down = self.nodes.values().filter(|member| member.status == "dead");
        down.filter_map(|member| member.status_for_s).filter(|age| age + DISCOVERY_S < uptime).collect()
    }

    /// Returns the number of replicas that each eventual key should have.
    #[must_use]
    pub fn replicas(&self) -> Option<usize> {
        Some(usize::from(self.replication.as_ref()?.n).min(self.layout.as_ref()?.owners.len()))
    }
}

/// Returns a member's store, if it responded.
#[must_use]
pub fn storage(member: &MemberHealth) -> Option<&StorageStatus> {
    member.load.as_ref().map(|load| &load.storage)
}

/// Returns true if a member is known to reject writes for lack of space.
#[must_use]
pub fn is_full(member: &MemberHealth) -> bool {
    storage(member).is_some_and(|storage| storage.full == Some(true))
}

/// Returns true if a member is known to have little free space.
#[must_use]
pub fn is_low_on_space(member: &MemberHealth) -> bool {
    storage(member).and_then(|storage| storage.free_bytes).is_some_and(|free| free < FREE_BYTES_MIN)
}

/// Returns a member's release and commit: two builds may share a release number.
#[must_use]
pub fn build(member: &MemberHealth) -> Option<String> {
    let version = member.version.as_ref()?;
    Some(member.commit.as_ref().map_or_else(|| version.clone(), |commit| format!("{version} ({commit})")))
}
