//! The promises that every run is held to, each with the sentence that explains it to a person. One list, one place.

use serde::{Deserialize, Serialize};

/// A promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Invariant {
    /// No acknowledged write is lost.
    AcknowledgedIsKept,
    /// No dot is issued twice.
    DotsAreUnique,
    /// Siblings are what the history of the key says.
    SiblingsFollowHistory,
    /// What was deleted stays deleted.
    DeletedStaysDeleted,
    /// A strict read sees every strict write acknowledged before it.
    StrictReadsAreFresh,
    /// A request is answered once at most.
    OneReply,
    /// After healing the replicas are equal.
    ReplicasConverge,
    /// After healing no hint is left.
    HintsAreDrained,
    /// After healing there is one layout.
    OneLayout,
    /// After healing everybody believes the same of everybody.
    OneMembership,
    /// An idle, healed cluster repairs nothing.
    IdleRepairsNothing,
    /// No queue or list grows past its bound.
    QueuesAreBounded,
    /// Preference lists are what a naive walk over the tokens gives.
    ListsFollowTokens,
    /// No version of the layout has two contents.
    OneContent,
    /// When a node joins, ranges move to it and to nobody else.
    JoinsMoveToJoiner,
    /// No live member of a healthy cluster is declared dead.
    LiveAreNotBuried,
    /// A dead member is found dead within the bound.
    DeadAreFound,
    /// What is healed answers again, whatever stays broken elsewhere.
    HealedCoreProgresses,
    /// A request takes effect once.
    OneEffect,
    /// The knowledge of a key has one span for each actor.
    OneSpanEach,
    /// A step has a bound, whatever is stored and whoever waits.
    StepsAreBounded,
    /// A change of the layout ends, though nodes stay dead.
    ChangesEnd,
    /// No program gets what it cannot read.
    OldProgramsRead,
    /// Values are shown until their deadlines, and no longer.
    DeadlinesAreKept,
    /// Nothing comes back after a deadline.
    EndedStaysEnded,
    /// After healing nothing is left of what has ended.
    EndedIsCollected,
    /// A list of keys is whole.
    ListsAreWhole,
    /// All copies of the strong keys have the same changes in the same order.
    StrongOrderIsOne,
    /// An answer about strong keys shows them as they were at one moment, after the request began.
    StrongAnswersFit,
    /// Once everything is healed, all nodes answer for the strong keys.
    StrongKeysAnswer,
    /// No node leaves while the strong keys count on its vote.
    StrongVotersStay,
    /// After healing no replica is corrupt.
    CorruptionIsRepaired,
    /// The number of voters follows the owners, dead or alive.
    StrongVotersAreEnough,
    /// No replica is dropped that the group needs.
    StrongReplicasAreKept,
    /// A majority serves its clients.
    StrongMajorityServes,
    /// A response says what became of its own request.
    StrongResponsesAreTrue,
    /// Revisions never repeat or go back.
    StrongRevisionsGrow,
    /// Strong keys expire on time.
    StrongTtlsAreKept,
    /// A watch delivers promptly, or ends.
    StrongWatchesKeepUp,
    /// Bytes and scans of the strong keys are bounded.
    StrongCostsAreBounded,
}

impl Invariant {
    /// All of them.
    pub const ALL: [Self; 40] = [
        Self::AcknowledgedIsKept,
        Self::DotsAreUnique,
        Self::SiblingsFollowHistory,
        Self::DeletedStaysDeleted,
        Self::StrictReadsAreFresh,
        Self::OneReply,
        Self::ReplicasConverge,
        Self::HintsAreDrained,
        Self::OneLayout,
        Self::OneMembership,
        Self::IdleRepairsNothing,
        Self::QueuesAreBounded,
        Self::ListsFollowTokens,
        Self::OneContent,
        Self::JoinsMoveToJoiner,
        Self::LiveAreNotBuried,
        Self::DeadAreFound,
        Self::HealedCoreProgresses,
        Self::OneEffect,
        Self::OneSpanEach,
        Self::StepsAreBounded,
        Self::ChangesEnd,
        Self::OldProgramsRead,
        Self::DeadlinesAreKept,
        Self::EndedStaysEnded,
        Self::EndedIsCollected,
        Self::ListsAreWhole,
        Self::StrongOrderIsOne,
        Self::StrongAnswersFit,
        Self::StrongKeysAnswer,
        Self::StrongVotersStay,
        Self::CorruptionIsRepaired,
        Self::StrongVotersAreEnough,
        Self::StrongReplicasAreKept,
        Self::StrongMajorityServes,
        Self::StrongResponsesAreTrue,
        Self::StrongRevisionsGrow,
        Self::StrongTtlsAreKept,
        Self::StrongWatchesKeepUp,
        Self::StrongCostsAreBounded,
    ];

    /// The promise as a sentence.
    #[must_use]
    #[allow(clippy::too_many_lines, reason = "one table")]
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::AcknowledgedIsKept => {
                "A write that a client was told is safe is found afterwards, or was replaced by one that had seen it."
            }
            Self::DotsAreUnique => "No two writes have the same name, whatever crashed in between.",
            Self::SiblingsFollowHistory => {
                "Values stand side by side exactly where neither writer had seen the other's value."
            }
            Self::DeletedStaysDeleted => "A value whose deletion was acknowledged never comes back.",
            Self::StrictReadsAreFresh => {
                "A read that a read quorum of owners answered sees every write that a write quorum of owners had acknowledged before it began."
            }
            Self::OneReply => "A request is answered once at most.",
            Self::ReplicasConverge => "Once everything is healed, the owners of a key hold the same of it.",
            Self::HintsAreDrained => "Once everything is healed, nothing waits at a fallback any more.",
            Self::OneLayout => "Once everything is healed, all nodes agree on who owns what.",
            Self::OneMembership => "Once everything is healed, all nodes agree on who is alive.",
            Self::IdleRepairsNothing => "A healed cluster that nobody writes to has nothing to repair.",
            Self::QueuesAreBounded => "No queue, list of hints or set of requests grows past its bound.",
            Self::ListsFollowTokens => "The owners of a key are the first distinct nodes clockwise, zones spread.",
            Self::OneContent => "Of every version of who owns what there is one, whoever wants another.",
            Self::JoinsMoveToJoiner => "A joining node takes ranges over; nobody else gets any.",
            Self::LiveAreNotBuried => "Where nothing is broken, nobody who lives is declared dead.",
            Self::DeadAreFound => "A dead node is declared dead within the bound.",
            Self::HealedCoreProgresses => {
                "Where enough nodes are healed, requests succeed, though others stay broken for ever."
            }
            Self::OneEffect => "A write that its client sends once never replaces anything that came after it.",
            Self::OneSpanEach => {
                "While no process has ended and no disk has refused anything, a key remembers one span of writes for each node."
            }
            Self::StepsAreBounded => {
                "One step of a node reads a bounded part of its store and takes a bounded stack, however many wait."
            }
            Self::ChangesEnd => "A change of who owns what comes to its end, though some nodes never come back.",
            Self::OldProgramsRead => {
                "While a cluster is upgraded, no older program is sent a message, or finds a row, that it cannot read."
            }
            Self::DeadlinesAreKept => {
                "A node whose clock is right shows a value until its deadline, and not after; no node removes one that has not ended for all."
            }
            Self::EndedStaysEnded => "A value that has ended never comes back, and nothing older in its place.",
            Self::EndedIsCollected => "Once everything is healed, nothing is left of keys whose values have ended.",
            Self::ListsAreWhole => {
                "A list shows each key that is there all the time exactly once, and none that was deleted before."
            }
            Self::StrongOrderIsOne => "All copies of the strong keys have the same changes in the same order.",
            Self::StrongAnswersFit => {
                "An answer about strong keys shows them as they were at one moment, and nothing older than what was known before the request."
            }
            Self::StrongKeysAnswer => "Once everything is healed, every node answers for the strong keys.",
            Self::StrongVotersStay => "No node leaves the cluster while the strong keys count on its vote.",
            Self::CorruptionIsRepaired => {
                "A corrupt replica is repaired from the others, without an operator or a read."
            }
            Self::StrongVotersAreEnough => {
                "Each owner votes up to three, and five of five or more, however long one is dead."
            }
            Self::StrongReplicasAreKept => {
                "A replica is dropped only after its removal is committed, and no join or force erases what a live node holds."
            }
            Self::StrongMajorityServes => {
                "A connected majority serves requests: with slow disks, long links and many watchers, and reads and deletes on full disks."
            }
            Self::StrongResponsesAreTrue => {
                "A rejected write is never applied, and an idempotency key that is reused for another request is refused."
            }
            Self::StrongRevisionsGrow => {
                "Revisions and fencing tokens grow across a force, and a watch from before it fails with `compacted`."
            }
            Self::StrongTtlsAreKept => {
                "A strong key never expires early, its TTL counts down, and it is gone within a second of its TTL plus the time without a leader."
            }
            Self::StrongWatchesKeepUp => {
                "A watch gets each change promptly, however far behind it is, and ends within five seconds on a node without a leader."
            }
            Self::StrongCostsAreBounded => {
                "A response, a message, a step and the history are bounded in bytes, and scans do not walk over the same tombstones again and again."
            }
        }
    }
}
