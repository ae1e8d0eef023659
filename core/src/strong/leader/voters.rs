//! The selection of voters. Their number depends on the owners, not on the nodes that are up: a voter is removed only
//! if a replacement is ready or the layout has shrunk.

use alloc::vec::Vec;

use crate::id::{NodeId, RaftMemberId};
use crate::sorted::SortedMap;

/// The minimum number of voters, provided that the cluster has that many owners.
const VOTERS_MIN: usize = 3;

/// A member of the group, as the leader sees it.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Member {
    pub(super) id: RaftMemberId,
    pub(super) node: NodeId,
    pub(super) is_voter: bool,
    pub(super) is_owner: bool,
    /// True if it responds to the leader, or is the leader.
    pub(super) is_up: bool,
    /// True if its node should vote, and it is already a voter or has caught up.
    pub(super) is_chosen: bool,
}

/// Returns the next set of voters. `target` is the number that the layout requires, and `wanted` the number of usable
/// nodes picked for it. Ties go to the earlier member.
pub(super) fn next_voters(members: &[Member], target: usize, wanted: usize) -> SortedMap<RaftMemberId, NodeId> {
    let (mut next, mut others): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|member| member.is_chosen);
    let awaits_learner = next.len() < wanted;
    // A fourth voter tolerates no more failures than three.
    let ready = if next.len() == 4 { 3 } else { next.len() };
    let size = members.iter().filter(|member| member.is_voter).count().max(ready).min(target);
    next.sort_by_key(|member| !member.is_voter);
    next.truncate(size);
    others.sort_by_key(|member| (!member.is_up, !member.is_owner));
    for voter in others.into_iter().filter(|member| member.is_voter) {
        let is_needed = voter.is_owner || awaits_learner || next.len() < VOTERS_MIN;
        if is_needed && next.len() < size && next.iter().all(|other| other.node != voter.node) {
            next.push(voter);
        }
    }
    next.into_iter().map(|member| (member.id, member.node.clone())).collect()
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;

    /// Parses a member: its node's letter, in upper case for a voter, then `+` for chosen, `!` for down, `-` for not an
    /// owner.
    fn member((place, text): (usize, &str)) -> Member {
        Member {
            id: RaftMemberId(place as u128),
            node: NodeId::new(&text[..1].to_lowercase()).expect("a valid name"),
            is_voter: text.starts_with(char::is_uppercase),
            is_owner: !text.contains('-'),
            is_up: !text.contains('!'),
            is_chosen: text.contains('+'),
        }
    }

    #[test]
    fn a_voter_is_removed_only_for_a_replacement_or_a_smaller_layout() {
        for (case, members, target, wanted, expected) in [
            ("a second node", "A+ b+", 2, 2, "A b"),
            ("one of three is dead", "A+ B+ C!", 3, 2, "A B C"),
            ("its replacement catches up", "A+ B+ C! d", 3, 3, "A B C"),
            ("its replacement is ready", "A+ B+ C! d+", 3, 3, "A B d"),
            ("one of five is dead", "A+ B+ C+ D+ E!", 5, 4, "A B C D E"),
            ("two of five are dead", "A+ B+ C+ D! E!", 5, 3, "A B C D E"),
            ("a wiped node is back, and another is dead", "A+ B+ C+ D! E! d+", 5, 4, "A B C E d"),
            ("a fourth voter would not help", "A+ B+ C+ d+", 5, 4, "A B C"),
            ("five are ready", "A+ B+ C+ d+ e+", 5, 5, "A B C d e"),
            ("the layout shrinks to two", "A+ B+ C-", 2, 2, "A B"),
            ("a leaving node has no replacement", "A+ B+ C-", 3, 2, "A B C"),
            ("a leaving node waits for its replacement", "A+ B+ C+ D+ E- f", 5, 5, "A B C D E"),
            ("a leaving node waits for no dead one", "A+ B+ C+ D+ E-", 5, 4, "A B C D"),
            ("one replacement, and the live voter stays", "A+ B! C x+ y", 3, 3, "A C x"),
        ] {
            let texts: Vec<&str> = members.split(' ').collect();
            let members: Vec<Member> = texts.iter().copied().enumerate().map(member).collect();
            let voters = next_voters(&members, target, wanted);
            let names = voters.keys().map(|id| String::from(&texts[usize::try_from(id.0).expect("few")][..1]));
            assert_eq!(names.collect::<Vec<_>>().join(" "), expected, "{case}");
        }
    }
}
