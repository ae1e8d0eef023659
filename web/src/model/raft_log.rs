//! Sentences about the Raft group: its leader, the progress of its members, and why entries are not yet committed.

use quorate_core::view::{EntryView, RaftMemberView, RaftRole, StrongView, WaitView};

use crate::text::{describe, format};

/// States the leader and the quorum size, or why there is no leader.
#[must_use]
pub(crate) fn headline(group: &StrongView) -> String {
    let voters = group.members.iter().filter(|member| member.role != RaftRole::Learner).count() + group.down.len();
    let majority = format!("Quorum: {} of {voters}.", group.majority);
    let leading: Vec<&RaftMemberView> = group.members.iter().filter(|member| member.role == RaftRole::Leader).collect();
    let Some(leader) = group.leader() else {
        let running = u64::try_from(group.members.len()).unwrap_or(u64::MAX);
        let needed = format!("{} of {voters}", group.majority);
        return if running < group.majority {
            format!("No known leader: the quorum is {needed}, with {running} responding.")
        } else {
            format!("No leader: no candidate has {needed} votes.")
        };
    };
    let led = format!("{} leads in term {}. {majority}", leader.node, leader.term);
    match leading.iter().find(|member| member.node != leader.node) {
        Some(rival) if rival.term == leader.term => {
            format!(
                "{} and {} both lead in term {}, which Raft forbids. {majority}",
                leader.node, rival.node, leader.term
            )
        }
        Some(old) => format!("{led} {} is a stale leader of term {}.", old.node, old.term),
        None => led,
    }
}

/// Describes a member's vote and its progress, with a single index if its whole log is durable and applied.
#[must_use]
pub(crate) fn progress(member: &RaftMemberView) -> String {
    let RaftMemberView { last, saved, committed, applied, .. } = member;
    let vote = match &member.vote {
        // In a pre-vote, a candidate may have voted for another node in its term.
        _ if member.role == RaftRole::Candidate => "requests votes".into(),
        Some(node) => format!("voted for {node}"),
        None => "no vote".into(),
    };
    match (saved == last, committed == applied) {
        (true, true) if applied == last => format!("{vote}, applied {last}"),
        (_, true) => format!("{vote}, disk {saved}, applied {applied}"),
        (_, false) => format!("{vote}, disk {saved}, committed {committed}, applied {applied}"),
    }
}

/// Describes an entry of a member's log, and how far it has got there.
#[must_use]
pub(crate) fn describe_entry(member: &RaftMemberView, entry: &EntryView) -> String {
    let states = [(member.applied, "applied"), (member.committed, "committed"), (member.saved, "on disk")];
    let state = states.into_iter().find(|(upto, _)| entry.index <= *upto).map_or("in memory", |(_, state)| state);
    let content = describe::entry_in_full(&entry.content);
    format!("{}: entry {} of term {}, {content}, {state}", member.node, entry.index, entry.term)
}

/// Counts missing acks in words.
#[must_use]
pub(crate) const fn more_acks(needed: u64) -> &'static str {
    match needed {
        1 => "one more ack",
        2 => "two more acks",
        _ => "three more acks",
    }
}

/// Explains why entries are not committed, from the leaders' state or the lack of a leader.
#[must_use]
pub(crate) fn waits(group: &StrongView) -> Vec<String> {
    let mut reasons = Vec::new();
    for member in group.members.iter().filter(|member| member.role == RaftRole::Leader) {
        let waiting = |entry: &&EntryView| entry.wait.is_some();
        // Later entries wait for the same reason.
        if let Some(entry) = member.log.iter().find(waiting) {
            reasons.extend(entry.wait.as_ref().map(|wait| why(member, entry, wait)));
        }
    }
    reasons.extend(group.leader().and_then(|leader| replaced(group, leader)));
    let committed = group.committed();
    let left = group.members.iter().flat_map(|member| &member.log).find(|entry| entry.index > committed);
    if let Some(entry) = left.filter(|_| group.leader().is_none()) {
        let what = describe::entry(&entry.content);
        reasons
            .push(format!("Entry {} ({what}) waits for the next leader, which keeps it or replaces it.", entry.index));
    }
    reasons
}

/// Describes the first entry that the leader lacks, which an earlier leader failed to commit.
fn replaced(group: &StrongView, leader: &RaftMemberView) -> Option<String> {
    let next = &leader.node;
    let is_left = |entry: &&EntryView| match leader.log.iter().find(|own| own.index == entry.index) {
        Some(own) => own.term != entry.term,
        None => entry.index > leader.last,
    };
    let (member, entry) = group.members.iter().find_map(|member| Some((member, member.log.iter().find(is_left)?)))?;
    let what = describe::entry(&entry.content);
    Some(format!("Entry {} ({what}) at {} is not in the log of {next}, which replaces it.", entry.index, member.node))
}

fn why(leader: &RaftMemberView, entry: &EntryView, wait: &WaitView) -> String {
    let named = format!("Entry {} ({}) at {}", entry.index, describe::entry(&entry.content), leader.node);
    match wait {
        WaitView::Votes { needed, of } => {
            format!("{named} waits for {} from {}.", more_acks(*needed), format::list(of))
        }
        WaitView::OlderTerm => {
            format!("{named} is from an older term: it commits only with an entry of term {}.", leader.term)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, raft_member as member};

    fn group(members: Vec<RaftMemberView>, down: &[&str]) -> StrongView {
        StrongView { is_open: true, majority: 2, members, down: down.iter().map(|name| node(name)).collect() }
    }

    #[test]
    fn a_member_and_its_entries_are_described_with_their_progress() {
        let follower = RaftMemberView { saved: 3, applied: 1, ..member("B", RaftRole::Follower, 1, 4, 2) };
        let described = follower.log.iter().map(|entry| describe_entry(&follower, entry));
        for ((index, state), text) in (1..).zip(["applied", "committed", "on disk", "in memory"]).zip(described) {
            assert_eq!(text, format!("B: entry {index} of term 1, put lock alice, {state}"));
        }
        assert_eq!(progress(&follower), "voted for A, disk 3, committed 2, applied 1");
        assert_eq!(progress(&member("B", RaftRole::Candidate, 1, 3, 3)), "requests votes, applied 3");
    }

    #[test]
    fn an_uncommitted_entry_is_explained() {
        let wait = |wait: WaitView| {
            let mut leader = member("A", RaftRole::Leader, 4, 3, 2);
            leader.log[2].wait = Some(wait);
            waits(&group(vec![leader, member("B", RaftRole::Follower, 4, 2, 2)], &["C"]))
        };
        assert_eq!(
            wait(WaitView::Votes { needed: 1, of: vec![node("B"), node("C")] }),
            ["Entry 3 (put lock) at A waits for one more ack from B and C."]
        );
        assert_eq!(
            wait(WaitView::OlderTerm),
            ["Entry 3 (put lock) at A is from an older term: it commits only with an entry of term 4."]
        );
    }

    #[test]
    fn an_entry_that_the_next_leader_lacks_is_going_to_be_replaced() {
        let mut leader = member("C", RaftRole::Leader, 2, 3, 3);
        leader.log[2].term = 2;
        for leader in [leader, member("C", RaftRole::Leader, 2, 2, 2)] {
            let reasons = waits(&group(vec![member("A", RaftRole::Follower, 1, 3, 2), leader], &["B"]));
            assert_eq!(reasons, ["Entry 3 (put lock) at A is not in the log of C, which replaces it."]);
        }
    }

    #[test]
    fn without_a_leader_the_headline_says_what_is_missing() {
        let follower = |name| member(name, RaftRole::Follower, 1, 3, 2);
        let few = group(vec![follower("B")], &["A", "C"]);
        assert_eq!(headline(&few), "No known leader: the quorum is 2 of 3, with 1 responding.");
        assert_eq!(waits(&few), ["Entry 3 (put lock) waits for the next leader, which keeps it or replaces it."]);
        let two = headline(&group(
            vec![member("A", RaftRole::Leader, 1, 3, 3), member("B", RaftRole::Leader, 2, 3, 3)],
            &["C"],
        ));
        assert!(two.ends_with("A is a stale leader of term 1."), "{two}");
    }
}
