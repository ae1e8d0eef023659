//! The availability and replication of eventual and strong keys, as far as a report tells.

use quorate_api::wording::{count, names, percent};
use quorate_api::{AffectedShare, Finding, MemberHealth, StrongKeysSummary};
use quorate_core::limits;

use super::report::Report;

fn none(detail: impl Into<String>) -> Finding {
    Finding { affected: Some(false), amount: "0".into(), detail: detail.into() }
}

fn some(amount: impl Into<String>, detail: impl Into<String>) -> Finding {
    Finding { affected: Some(true), amount: amount.into(), detail: detail.into() }
}

fn unknown(reason: impl Into<String>) -> Finding {
    Finding { affected: None, amount: "unknown".into(), detail: reason.into() }
}

fn no_response(nodes: &[&str]) -> Finding {
    unknown(format!("no response from {}", names(nodes)))
}

/// Qualifies a key count if a node stores too many keys to count them exactly.
fn about(report: &Report) -> &'static str {
    let mut stores = report.nodes.values().filter_map(MemberHealth::storage);
    if stores.any(|store| store.keys > u64::from(limits::ANTI_ENTROPY_ENTRIES_MAX)) { "about " } else { "" }
}

/// Lists the ways in which eventual keys lack a quorum, in the words of `quorate status`. A sloppy quorum is a quorum.
pub(super) fn eventual_failures(report: &Report) -> Vec<(AffectedShare, &'static str)> {
    let Some(affected) = &report.affected else { return Vec::new() };
    let reads = affected.reads_refused;
    let writes = affected.writes_refused;
    let mut ways = if (reads.ring_percent - writes.ring_percent).abs() < 0.001 {
        vec![(reads, "cannot be read or written")]
    } else {
        vec![(reads, "cannot be read"), (writes, "cannot be written")]
    };
    ways.push((
        affected.reads_only_newer,
        "cannot be read until enough owners return, unless written during the outage",
    ));
    ways.retain(|(share, _)| share.ring_percent > 0.0);
    ways
}

/// Returns the share of the local ring that cannot be written for no other reason than the owners' disks, if any.
pub(super) fn unwritable_for_disks(report: &Report) -> Option<f64> {
    let unwritable = report.own_region()?.unwritable_percent?;
    let for_failures = report.affected.as_ref().map_or(0.0, |affected| affected.writes_refused.ring_percent);
    let has_bad_disk = report.nodes.keys().any(|name| report.cannot_store(name));
    (has_bad_disk && unwritable > for_failures).then_some(unwritable)
}

/// Finds the eventual keys that cannot be read or written.
pub(super) fn eventual_unavailable(report: &Report) -> Finding {
    let failures = eventual_failures(report);
    if !failures.is_empty()
        && let Some(affected) = &report.affected
    {
        let newer = affected.reads_only_newer;
        let writes = affected.writes_refused;
        let share = (affected.reads_refused.ring_percent + newer.ring_percent).max(writes.ring_percent);
        let keys = (affected.reads_refused.keys + newer.keys).max(writes.keys);
        // Keys without a live owner cannot be counted.
        let is_exact =
            report.under_replicated.as_ref().is_some_and(|all| all.fewest_replicas > 0 && all.keys.is_some());
        let counted = match keys {
            _ if is_exact => format!("{}{}, ", about(report), count(keys, "key")),
            0 => String::new(),
            _ => format!("at least {}, ", count(keys, "key")),
        };
        return some(percent(share), format!("{counted}no quorum"));
    }
    let unconfirmed = report.unconfirmed_locally();
    if let Some(share) = unwritable_for_disks(report) {
        some(percent(share), format!("cannot be written: {}", report.disk_fault()))
    } else if !unconfirmed.is_empty() {
        no_response(&unconfirmed)
    } else if !report.has_ready_node() {
        some("all", "no node is ready")
    } else {
        none("every key has a quorum")
    }
}

/// Finds the eventual keys with an owner that is down.
pub(super) fn eventual_under_replicated(report: &Report) -> Finding {
    let (Some(found), Some(replicas)) = (&report.under_replicated, report.replicas()) else {
        return no_response(&[&report.queried_through]);
    };
    if found.ring_percent > 0.0 {
        let fewest = found.fewest_replicas;
        let qualifier = if fewest == 0 { "at least " } else { about(report) };
        let keys = found.keys.map(|keys| format!("{qualifier}{}, ", count(keys, "key"))).unwrap_or_default();
        let as_few = if fewest + 1 < replicas { "down to " } else { "" };
        return some(percent(found.ring_percent), format!("{keys}{as_few}{fewest} of {replicas} replicas"));
    }
    match report.unconfirmed_locally().as_slice() {
        [] => none(format!("{replicas} of {replicas} replicas up")),
        nodes => no_response(nodes),
    }
}

/// The Raft group of the strong keys.
#[derive(Debug)]
pub(super) struct RaftGroup<'a> {
    report: &'a Report,
    /// The responding member that considers itself the leader, in the highest term.
    pub(super) leader: Option<&'a str>,
    /// The voters; empty if no responding member lists them.
    pub(super) voters: Vec<&'a str>,
    /// The voters that are not known to be down.
    pub(super) live_voters: Vec<&'a str>,
}

impl<'a> RaftGroup<'a> {
    /// Combines the members' views.
    pub(super) fn of(report: &'a Report) -> Self {
        let leads = |name: &str, view: &StrongKeysSummary| view.leader.as_deref() == Some(name);
        let leaders = views(report).filter(|(name, view)| leads(name, view));
        let listing = views(report).filter(|(_, view)| !view.members.is_empty());
        let newest = listing.max_by_key(|(name, view)| (view.term, leads(name, view), view.revision));
        let members = newest.iter().flat_map(|(_, view)| &view.members);
        let voters: Vec<&str> = members.filter(|member| member.votes).map(|member| member.node_id.as_str()).collect();
        let leader = leaders.max_by_key(|(_, view)| view.term).map(|(name, _)| name);
        // A node that runs on a new disk has no vote, and only a leader can give it one.
        let has_lost_vote = |member: &MemberHealth| {
            leader.is_none() && member.strong_keys.as_ref().is_some_and(|view| view.open && view.votes != Some(true))
        };
        let is_live = |member: &MemberHealth| member.status != "dead" && !has_lost_vote(member);
        let live_voters = voters.iter().copied().filter(|name| report.nodes.get(*name).is_some_and(is_live)).collect();
        Self { report, leader, voters, live_voters }
    }

    /// Returns true if no restart can bring back a majority, because the other voters were removed or have new disks.
    pub(super) fn needs_recovery(&self) -> bool {
        let may_return = |name: &&&str| self.report.nodes.get(**name).is_some_and(|member| member.status == "dead");
        self.lacks_quorum() && self.live_voters.len() + self.voters.iter().filter(may_return).count() < self.majority()
    }

    /// Returns the size of a majority of the voters.
    pub(super) const fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns true if too few voters are up to elect a leader or to commit.
    pub(super) const fn lacks_quorum(&self) -> bool {
        !self.voters.is_empty() && self.live_voters.len() < self.majority()
    }

    /// Returns true if a commit depends on a voter whose disk is full or hung.
    pub(super) fn is_out_of_space(&self) -> bool {
        let has_space = |name: &&&str| !self.report.cannot_store(name);
        !self.voters.is_empty() && self.live_voters.iter().filter(has_space).count() < self.majority()
    }

    /// Finds out whether the strong keys can be read and written.
    pub(super) fn unavailable(&self) -> Finding {
        if views(self.report).next().is_none() {
            return no_response(&[&self.report.queried_through]);
        }
        if self.lacks_quorum() {
            return some("all", self.voters_up());
        }
        let unconfirmed = self.report.unconfirmed();
        let is_silent = |name: &&str| unconfirmed.contains(name);
        let Some(leader) = self.leader else {
            // A leader that only other nodes follow serves no request through this one.
            let own = views(self.report).find(|(name, _)| *name == self.report.queried_through);
            return match own.and_then(|(_, view)| view.leader.as_deref()).filter(is_silent) {
                Some(leader) => no_response(&[leader]),
                None => some("all", "no Raft leader"),
            };
        };
        let silent: Vec<&str> = self.live_voters.iter().copied().filter(is_silent).collect();
        if !views(self.report).any(|(_, view)| view.open) {
            some("all", "the Raft group is bootstrapping")
        } else if self.is_out_of_space() {
            some("all", format!("cannot be written: {}", self.report.disk_fault()))
        } else if !silent.is_empty() && self.live_voters.len() - silent.len() < self.majority() {
            no_response(&silent)
        } else {
            none(format!("{leader} is the Raft leader"))
        }
    }

    /// Finds out whether every voter that the layout calls for is up.
    pub(super) fn under_replicated(&self) -> Finding {
        let unconfirmed = self.report.unconfirmed();
        let silent: Vec<&str> = self.voters.iter().copied().filter(|name| unconfirmed.contains(name)).collect();
        if self.voters.is_empty() {
            unknown("no responding node lists the voters")
        } else if self.live_voters.len() < self.voters_wanted() {
            some("all", format!("{} of {} voters {}", self.live_voters.len(), self.voters_wanted(), self.report.up()))
        } else if silent.is_empty() {
            none(format!("{0} of {0} voters up", self.voters.len()))
        } else {
            no_response(&silent)
        }
    }

    /// Returns the number of voters that the group should have.
    pub(super) fn voters_wanted(&self) -> usize {
        self.report.voters_wanted.max(self.voters.len())
    }

    /// Compares the live voters with a majority: `1 of 3 voters up, 2 needed`.
    pub(super) fn voters_up(&self) -> String {
        let live = self.live_voters.len();
        let voters = self.voters.len();
        format!("{live} of {voters} voters {}, {} needed", self.report.up(), self.majority())
    }

    /// Describes a member's role; `None` if it is unknown.
    pub(super) fn role(&self, name: &str) -> Option<String> {
        let Some(view) = self.report.nodes.get(name)?.strong_keys.as_ref() else {
            let role = if self.voters.contains(&name) { "voter, no status" } else { "not a voter" };
            return (!self.voters.is_empty()).then(|| role.into());
        };
        Some(match view.votes {
            _ if self.leader == Some(name) => format!("leader, term {}", view.term),
            Some(true) if view.leader.is_some() => "follower".into(),
            Some(true) => "voter, no leader".into(),
            Some(false) => "learner".into(),
            None => "not a voter".into(),
        })
    }
}

fn views(report: &Report) -> impl Iterator<Item = (&str, &StrongKeysSummary)> {
    report.nodes.iter().filter_map(|(name, member)| Some((name.as_str(), member.strong_keys.as_ref()?)))
}
