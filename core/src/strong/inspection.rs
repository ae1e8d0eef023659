//! Inspection of one replica's log and keys, for the simulator only.

use alloc::vec::Vec;

use super::Strong;
use super::model::Keys;
use super::replica::Replica;
use super::views::entry_view;
use crate::id::{GroupId, RaftMemberId};
use crate::message::StrongMessage;
use crate::raft::{self, Entry, Index, Raft, RaftConfiguration, RequestVote, Term, VoteRejection};
use crate::storage::{PageLimit, Space, Storage};
use crate::time::Time;
use crate::transaction::{KeyRange, Revision};
use crate::view::{EntryView, VoteDecision};

impl<S: Storage> Strong<S> {
    /// Returns the entries that the last step applied, with their group.
    pub fn applied(&self) -> impl Iterator<Item = (GroupId, Index, Entry)> {
        let group = self.membership.row().group;
        self.applied.iter().map(move |(point, entry)| (group, point.index, entry.clone()))
    }

    /// Returns the group whose log `group` continues, if an operator recovered it from quorum loss.
    pub fn predecessor_of(&self, group: GroupId) -> Option<GroupId> {
        self.context.group().filter(|known| known.id == group)?.heir_of
    }

    /// Returns whether the leader lacks an entry that is committed here.
    pub fn has_torn_log(&self) -> bool {
        self.membership.replica().is_some_and(|replica| replica.raft.has_commit_conflict())
    }

    /// Returns whether the replica has a corrupt row that it may still read, detected or not.
    pub fn has_corrupt_rows(&self) -> bool {
        let Some(map) = self.membership.replica().map(Replica::state_machine) else {
            return self.membership.unreadable().is_some();
        };
        let all = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let page =
            self.context.storage.scan(Space::Strong, &map.generation.first(), Some(&map.generation.after()), all);
        !page.is_ok_and(|page| !page.rows.iter().any(|(row, content)| map.is_corrupt(row, content)))
    }

    /// Returns the group and the member id of this node's replica.
    pub fn replica(&self) -> Option<(GroupId, RaftMemberId)> {
        self.membership.replica().map(|replica| (replica.group(), replica.raft.id()))
    }

    /// Returns this node's member id, and the latest configuration in its log.
    pub fn configuration(&self) -> Option<(RaftMemberId, &RaftConfiguration)> {
        let replica = self.membership.replica()?;
        Some((replica.raft.id(), replica.raft.log().configuration()))
    }

    /// Returns all keys of this replica, with their revision.
    pub fn keys(&self) -> Option<(Revision, Keys)> {
        let map = self.membership.replica()?.state_machine();
        let everything = KeyRange::with_prefix(bytes::Bytes::new());
        let limit = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let page = map.list(&self.context.storage, &everything, map.state.revision, limit).ok()?;
        Some((map.state.revision, page.keys.into_iter().collect()))
    }

    /// Returns this node's Raft state machine.
    pub fn raft(&self) -> Option<&Raft> {
        self.membership.replica().map(|replica| &replica.raft)
    }

    /// Returns how this member would decide on a vote request; `None` if it cannot vote, or is not the addressee.
    pub fn vote_decision(
        &self,
        now: Time,
        (from, to): (RaftMemberId, RaftMemberId),
        request: RequestVote,
    ) -> Option<VoteDecision> {
        let replica = self.membership.replica().filter(|replica| replica.raft.id() == to)?;
        self.context.routing.as_ref()?;
        Some(match replica.raft.vote_rejection(now, from, request) {
            None => VoteDecision::Granted,
            Some(VoteRejection::HasLeader) => VoteDecision::HasLeader,
            Some(VoteRejection::StaleTerm) => VoteDecision::StaleTerm,
            Some(VoteRejection::LogBehind) => VoteDecision::LogBehind,
            Some(VoteRejection::AlreadyVoted(other)) => VoteDecision::AlreadyVoted(replica.node_of(other)?),
        })
    }

    /// Returns the uncommitted entries that follow an index.
    pub fn uncommitted_after(&self, index: Index) -> Vec<EntryView> {
        let entries = self.raft().into_iter().flat_map(|raft| raft.log().from(index.max(raft.commit_index()).next()));
        entries.map(|(index, entry)| entry_view(index, entry)).collect()
    }

    /// Returns the last index of the log.
    pub fn last_index(&self) -> Option<Index> {
        Some(self.membership.replica()?.raft.log().last().index)
    }

    /// Returns the current term, and whether this member is its leader.
    pub fn leadership(&self) -> Option<(Term, bool)> {
        let raft = &self.membership.replica()?.raft;
        Some((raft.current_term(), raft.is_leader()))
    }

    /// Returns the configuration and its index, once it is committed. Only the leader returns it.
    pub fn committed_configuration(&self) -> Option<(Index, &RaftConfiguration)> {
        let raft =
            self.membership.replica().map(|replica| &replica.raft).filter(|raft| raft.may_change_configuration())?;
        Some((raft.log().configuration_index(), raft.log().configuration()))
    }

    /// Makes a leader assume that it has a quorum. See `Raft::forge_quorum`.
    pub fn forge_quorum(&mut self) {
        if let Some(replica) = self.membership.replica_mut() {
            replica.raft.forge_quorum();
        }
    }

    /// Returns a `TimeoutNow` message to this member, which triggers an immediate election. `None` if it is not a
    /// member.
    pub fn run_out(&self) -> Option<StrongMessage> {
        let replica = self.membership.replica()?;
        let (group, raft) = (replica.group(), &replica.raft);
        let message = raft::Message::TimeoutNow { term: raft.current_term() };
        Some(StrongMessage::Raft { group, from: raft.id(), to: raft.id(), message })
    }
}
