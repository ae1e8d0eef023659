//! The names that earlier releases made public, so that their programs keep compiling. Nothing else uses them.
//!
//! Each module here is re-exported, hidden, by the module that had its names.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::broadcast::{Broadcast, BroadcastError, QueryId, QueryRequest, RefusedError};
use crate::causality::{Content, Dot, DotRange, GcWatermark, SiblingSet, VersionVector};
use crate::cluster_version::ClusterVersion;
use crate::config::{ClusterConfig, Replication};
use crate::hash::{Position, Slice};
use crate::id::{ActorId, NodeId, RaftMemberId};
use crate::layout::{
    Acceptor, Active, History, Layout, LayoutGossip, LayoutId, LayoutSnapshot, PaxosMessage, Proposal, Rings, Role,
    Step,
};
use crate::membership::{Member, Membership};
use crate::merkle::{Arcs, TreeNode};
use crate::message::{ListPart, Listing};
use crate::node::{Node, RoutingSnapshot};
use crate::outage::{ByAvailability, Outage};
use crate::raft::{Index, Log, Raft, RaftConfiguration};
use crate::request::Request;
use crate::ring::{PositionRange, Range};
use crate::shard::Shard;
use crate::sorted::SortedMap;
use crate::storage::{MemoryStore, Space, Storage, StorageError};
use crate::strong::Strong;
use crate::time::{Time, WallTime};
use crate::view::{RaftMemberView, StrongView, TombstoneGcView};

/// The former name of [`crate::broadcast`].
pub mod gossip {
    pub use crate::broadcast::{
        Broadcast as Gossip, BroadcastError as GossipError, BroadcastMessage as GossipMessage, *,
    };
}

/// The former name of [`crate::cluster_version`].
pub mod level {
    pub use crate::cluster_version::ClusterVersion as Level;
}

pub(crate) mod broadcast {
    pub use crate::broadcast::{
        EventTimestamp as Stamp, Notification as Heard, Query as Question, QueryId as QuestionId,
        QueryRequest as Asked, QueryResult as Answers,
    };
}

pub(crate) mod causality {
    #[cfg(feature = "sim")]
    pub use crate::causality::decode_unverified as unproven;
    pub use crate::causality::{
        DotRange as DotSpan, GcWatermark as Floor, IdempotencyKey as RequestName, Timestamp as Stamp,
        TimestampAhead as StampAhead,
    };
}

pub(crate) mod error {
    pub use crate::error::{FallbackNode as StandIn, Responders as Answers};
}

pub(crate) mod id {
    pub use crate::id::RaftMemberId as SeatId;
}

pub(crate) mod layout {
    pub use crate::layout::{
        ExclusionReason as Farewell, LayoutGossip as News, LayoutGossipDigest as NewsDigest, LayoutSnapshot as Outlook,
        MergeOutcome as Learned, PaxosMessage as Decision, PaxosPayload as Verdict,
    };
}

pub(crate) mod limits {
    pub use crate::limits::{
        ANTI_ENTROPY_ENTRIES_MAX as EXCHANGE_ENTRIES_MAX, ANTI_ENTROPY_EXCHANGES_MAX as EXCHANGES_MAX,
        ANTI_ENTROPY_KEYS_MAX as EXCHANGE_KEYS_MAX, ANTI_ENTROPY_NODES_MAX as EXCHANGE_NODES_MAX,
        CLOCKS_POLLED as CLOCKS_ASKED, CORRUPTION_REPAIRS_MAX as HEALS_MAX,
        COUNTER_RUNS_GROWN as COUNTER_RUNS_ALONE_MAX, DOT_RANGES_GROWN as SPANS_GROWN,
        DOT_RANGES_PER_ACTOR_MAX as SPANS_PER_ACTOR_MAX, EVENTS_GOSSIP_BYTES_MAX as EVENTS_TOLD_BYTES_MAX,
        FALLBACKS_PER_OWNER_MAX as STAND_INS_PER_OWNER_MAX, INCOMING_QUERIES_MAX as QUESTIONS_ANSWERED_MAX,
        OUTGOING_QUERIES_MAX as QUESTIONS_MAX, QUERIES_SENT_AT_ONCE as QUESTIONS_SENT_AT_ONCE,
        STEP_ROWS_MAX as COLLECTION_ROWS_MAX, STRONG_COMPACTION_INTERVAL as STRONG_TIDY_INTERVAL,
        STRONG_EXPIRED_BYTES_MAX as STRONG_ENDED_BYTES_MAX, STRONG_EXPIRED_MAX as STRONG_ENDED_MAX,
        STRONG_IDEMPOTENCY_CACHE_MAX as STRONG_NAMES_KNOWN_MAX, TOMBSTONES_PER_SCAN as TOMBSTONES_PER_LOOK,
        VALUE_BYTES_IN_FLIGHT_MAX as VALUE_BYTES_UNDER_WAY_MAX,
    };
}

pub(crate) mod membership {
    pub use crate::membership::{
        ChangeCause as Why, MemberEntry as Known, MemberUpdate as Claim, PIGGYBACK_UPDATES_MAX as PIGGYBACK_CLAIMS_MAX,
    };
}

pub(crate) mod message {
    pub use crate::message::{
        AntiEntropyMessage as ExchangeMessage, AntiEntropyRequest as Question, AntiEntropyResponse as Finding,
        IdentityVerdict as LifeVerdict, JoinResponse as Welcome, ListFilter as Wanted, ListResponse as ListAnswer,
        Rejection as Refusal, ReplicaResponse as Answer, StrongReplicaState as StrongCopy,
        TombstoneGcMessage as CollectionMessage,
    };
}

pub(crate) mod node {
    pub use crate::node::{BroadcastSendError as TalkError, LayoutRequest as Wish, RoutingSnapshot as Picture};
}

pub(crate) mod outage {
    pub use crate::outage::{Availability as Service, AvailabilityRange as Stretch, ByAvailability as ByService};
}

pub(crate) mod raft {
    pub use crate::raft::{
        AppendEntriesResponse as Appended, DiskSpace as Disk, DurableVersion as Saved, ElectionStage as Stage,
        LogId as Point, RaftConfiguration as Seats, RequestVoteResponse as Vote,
    };
}

pub(crate) mod ring {
    pub use crate::ring::PositionRange as Span;
}

#[cfg(feature = "sim")]
pub(crate) mod sim {
    pub use crate::sim::{
        ConsistencyOptions as Asking, CoverageMark as Mark, CrashEffect as DiskFate, GuaranteeStatus as Judgement,
        MessageFault as MessageFate, TraceChecker as Judge,
    };
}

#[cfg(feature = "sim")]
pub(crate) mod sim_lesson {
    pub use crate::sim::lesson::{
        Quiz as Bet, RequestPattern as Asked, ResponseKind as Answer, TimedAction as Deed, ValidationError as Flaw,
    };
}

pub(crate) mod storage {
    pub use crate::storage::SpaceClass as Room;
}

pub(crate) mod strong {
    pub use crate::strong::RaftMemberStatus as SeatStatus;
}

pub(crate) mod transaction {
    pub use crate::transaction::{
        Compare as Test, Op as Deed, OpResult as Done, ReadConsistency as Moment, ResponsePayload as Found,
        StrongIdempotencyKey as TransactionName, StrongResponse as StrongAnswer,
    };
}

pub(crate) mod view {
    pub use crate::view::{
        ExpiryView as DeadlineView, GcBlockerView as HeldUpView, HostView as MachineView, RaftMemberView as SeatView,
        RaftRole as SeatRole, RebalancingView as HandoverView, TombstoneGcView as CollectionView,
    };
}

#[doc(hidden)]
impl Broadcast {
    pub fn ask(
        &mut self,
        now: Time,
        request: QueryRequest,
        members: &Membership,
        out: &mut crate::broadcast::Effects,
    ) -> Result<QueryId, RefusedError> {
        self.send_query(now, request, members, out)
    }

    pub fn answer(
        &mut self,
        now: Time,
        sender: &NodeId,
        id: QueryId,
        payload: Bytes,
        out: &mut crate::broadcast::Effects,
    ) -> Result<(), BroadcastError> {
        self.respond(now, sender, id, payload, out)
    }
}

#[doc(hidden)]
impl Content {
    pub const fn deadline(&self) -> Option<WallTime> {
        self.expires_at()
    }

    pub fn is_over(&self, at: WallTime) -> bool {
        self.is_expired(at)
    }
}

#[doc(hidden)]
impl SiblingSet {
    pub fn ended(&self, issues: impl Fn(ActorId) -> bool) -> Vec<ActorId> {
        self.retired_actors(issues)
    }

    pub fn is_over(&self, at: WallTime) -> bool {
        self.is_expired(at)
    }

    pub fn ends_at(&self) -> Option<WallTime> {
        self.expires_at()
    }

    pub fn end(&mut self, at: WallTime) -> bool {
        self.expire(at)
    }

    pub fn bury(&mut self, is_dead: impl Fn(Dot) -> bool) -> bool {
        self.supersede(is_dead)
    }
}

#[doc(hidden)]
impl VersionVector {
    pub fn spans_of(&self, actor: ActorId) -> impl DoubleEndedIterator<Item = DotRange> {
        self.ranges_of(actor)
    }
}

#[doc(hidden)]
impl Layout {
    pub fn preferred_seats(
        &self,
        is_usable: impl Fn(&NodeId) -> bool,
        is_member: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        self.preferred_voters(is_usable, is_member)
    }

    pub fn founded_by(node: NodeId, role: Role, cluster: &ClusterConfig, cluster_version: ClusterVersion) -> Self {
        Self::bootstrapped_by(node, role, cluster, cluster_version)
    }

    pub const fn level(&self) -> ClusterVersion {
        self.cluster_version()
    }
}

#[doc(hidden)]
impl History {
    pub fn advance(
        &mut self,
        _: Replication,
        awaited: impl Fn(&NodeId) -> bool,
        gone: impl Fn(&NodeId, ActorId) -> bool,
    ) -> bool {
        self.advance_slices(awaited, gone)
    }

    pub fn follow(&mut self, layout: Layout, cluster: &ClusterConfig) {
        self.append(layout, cluster);
    }

    pub fn from_news(gossip: &LayoutGossip, cluster: &ClusterConfig) -> Self {
        Self::from_gossip(gossip, cluster)
    }

    pub fn news(&self) -> LayoutGossip {
        self.gossip()
    }

    pub fn tells(&self, gossip: &LayoutGossip) -> bool {
        self.equals_gossip(gossip)
    }
}

#[doc(hidden)]
impl Acceptor {
    pub fn answer(&mut self, PaxosMessage { base, ballot, verdict }: PaxosMessage) -> Option<PaxosMessage> {
        self.respond(PaxosMessage { base, ballot, verdict })
    }
}

#[doc(hidden)]
impl Rings {
    pub fn owners_before(&self, node: &NodeId, store: ActorId, at: Position) -> Option<&[NodeId]> {
        Some(self.layout_before(node, store, at)?.ring.preference_list(at).primaries())
    }

    pub fn has_left_over(&self, source: &NodeId, target: &NodeId, at: Position) -> bool {
        let view = self.seen_by(target);
        !view.owns(source, at) && view.will_own(target, at)
    }

    pub fn giving(&self, slice: Slice, to: &NodeId, is_synced: bool) -> &Active {
        self.source_layout(slice, to, is_synced)
    }

    pub fn gives(&self, source: &NodeId, under: u64, target: &NodeId, since: Option<LayoutId>, at: Position) -> bool {
        self.transfers(source, under, target, since, at)
    }
}

#[doc(hidden)]
impl Proposal {
    pub const fn wanted(&self) -> &Layout {
        self.proposed_layout()
    }

    pub fn question(&self) -> PaxosMessage {
        self.request()
    }

    pub fn silent(&self) -> impl Iterator<Item = &NodeId> {
        self.pending_acceptors()
    }

    pub fn take(&mut self, from: &NodeId, response: PaxosMessage) -> Step {
        self.on_response(from, response)
    }
}

#[doc(hidden)]
impl Membership {
    pub fn absorb(&mut self, now: Time, from: &NodeId, members: Vec<Member>, out: &mut crate::membership::Effects) {
        self.merge(now, from, members, out);
    }
}

#[doc(hidden)]
impl Arcs {
    pub fn spans(&self) -> &[PositionRange] {
        self.ranges()
    }
}

#[doc(hidden)]
impl TreeNode {
    pub fn of_span(range: PositionRange, slice: Slice) -> Option<Self> {
        Self::of_range(range, slice)
    }

    pub fn span(self, slice: Slice) -> PositionRange {
        self.range(slice)
    }
}

#[doc(hidden)]
impl Listing {
    pub const fn span(&self) -> PositionRange {
        self.range()
    }
}

#[doc(hidden)]
impl ListPart {
    pub const fn span(&self) -> PositionRange {
        self.range()
    }
}

#[doc(hidden)]
impl<S: Storage> Node<S> {
    pub fn level(&self) -> ClusterVersion {
        self.cluster_version()
    }

    pub fn speaks(&self, node: &NodeId) -> Option<ClusterVersion> {
        self.max_cluster_version(node)
    }

    pub fn outlook(&self) -> LayoutSnapshot {
        self.layout_snapshot()
    }
}

#[doc(hidden)]
impl RaftConfiguration {
    pub fn decides(&self, has: impl Fn(RaftMemberId) -> bool) -> bool {
        self.has_quorum(has)
    }

    pub fn agreed(&self, reached: impl Fn(RaftMemberId) -> Index) -> Index {
        self.quorum_index(reached)
    }

    pub fn towards(&self, voters: SortedMap<RaftMemberId, NodeId>) -> Self {
        self.enter_joint(voters)
    }

    pub fn settled(&self) -> Self {
        self.leave_joint()
    }
}

#[doc(hidden)]
impl Log {
    pub fn seats(&self) -> &RaftConfiguration {
        self.configuration()
    }

    pub fn seats_since(&self) -> Index {
        self.configuration_index()
    }

    pub fn seats_at(&self, index: Index) -> &RaftConfiguration {
        self.configuration_at(index)
    }

    pub fn seats_from(&self, index: Index) -> impl Iterator<Item = &RaftConfiguration> {
        self.configurations_from(index)
    }
}

#[doc(hidden)]
impl Raft {
    pub const fn is_torn(&self) -> bool {
        self.has_commit_conflict()
    }

    pub const fn set_room(&mut self, has_space: bool) {
        self.set_has_space(has_space);
    }

    pub fn drop_upto(&mut self, upto: Index) {
        self.compact(upto);
    }

    pub fn go_on_alone(&mut self, now: Time, node: NodeId) {
        self.force_single_voter(now, node);
    }

    pub const fn seat(&self) -> RaftMemberId {
        self.id()
    }

    pub fn heard_leader(&self, now: Time) -> Option<RaftMemberId> {
        self.active_leader(now)
    }

    pub fn may_change_seats(&self) -> bool {
        self.may_change_configuration()
    }

    pub fn everywhere(&self) -> Index {
        self.min_match_index()
    }

    pub fn begin_round(&mut self, now: Time) -> Option<(u64, Index)> {
        self.begin_read_round(now)
    }

    pub fn confirmed_round(&self) -> u64 {
        self.confirmed_read_round()
    }

    pub fn hand_over(&mut self, now: Time) -> bool {
        self.transfer_leadership(now)
    }

    pub fn hand_over_to(&mut self, now: Time, is_eligible: impl Fn(RaftMemberId) -> bool) -> bool {
        self.transfer_leadership_to(now, is_eligible)
    }

    pub const fn is_handing_over(&self) -> bool {
        self.is_transferring_leadership()
    }

    pub fn is_heard(&self, now: Time, member_id: RaftMemberId) -> bool {
        self.is_recently_active(now, member_id)
    }

    pub fn has_room(&self) -> bool {
        self.quorum_has_space()
    }
}

#[doc(hidden)]
impl Request {
    pub const fn deadline(&self) -> Option<WallTime> {
        self.expires_at()
    }
}

#[doc(hidden)]
impl Range {
    pub fn spans(&self) -> impl Iterator<Item = PositionRange> + use<> {
        self.ranges()
    }
}

#[doc(hidden)]
impl<S: Storage> Shard<S> {
    pub fn keys_by_service(&self, outage: &Outage) -> Result<ByAvailability, StorageError> {
        self.keys_by_availability(outage)
    }

    pub const fn picture(&self) -> Option<&Arc<RoutingSnapshot>> {
        self.routing()
    }

    pub fn requests_under_way(&self) -> usize {
        self.requests_in_flight()
    }

    pub fn collection(&self) -> TombstoneGcView {
        self.tombstone_gc()
    }

    pub fn clock_off_ms(&self) -> i64 {
        self.clock_skew_ms()
    }

    pub fn floor(&self, slice: Slice) -> GcWatermark {
        self.gc_watermark(slice)
    }
}

#[doc(hidden)]
impl MemoryStore {
    pub fn damage(&mut self, space: Space, key: &[u8], row: Bytes) {
        self.corrupt(space, key, row);
    }
}

#[doc(hidden)]
impl<S: Storage> Strong<S> {
    pub fn seat_view(&self, from: Option<Index>) -> Option<RaftMemberView> {
        self.member_view(from)
    }
}

#[doc(hidden)]
impl StrongView {
    pub fn seat(&self, node: &NodeId) -> Option<&RaftMemberView> {
        self.member(node)
    }
}

#[cfg(feature = "sim")]
mod sim_methods {
    use crate::cluster_version::ClusterVersion;
    use crate::event::Event;
    use crate::id::NodeId;
    use crate::request::{Reply, Request};
    use crate::sim::{Bench, Schedule, Story, Verdict, Violation, World};
    use crate::sim::{gossip::Cluster, pair::Pair, player::Player};
    use crate::storage::MemoryStore;

    #[doc(hidden)]
    impl Schedule {
        pub const SPAN_MAX: core::time::Duration = Self::DURATION_MAX;
    }

    #[doc(hidden)]
    impl World {
        pub fn level(&self, node: &NodeId) -> Option<ClusterVersion> {
            self.cluster_version(node)
        }

        pub fn speaks(&self, node: &NodeId) -> Option<ClusterVersion> {
            self.max_cluster_version(node)
        }

        pub fn ask(&mut self, node: &NodeId, request: Request) -> Reply {
            self.send_request(node, request)
        }
    }

    #[doc(hidden)]
    impl Schedule {
        pub fn judge(&self) -> Verdict {
            self.run_and_check()
        }

        pub fn judge_with(&self, see: &mut dyn FnMut(&[Event])) -> Verdict {
            self.run_and_check_with(see)
        }
    }

    #[doc(hidden)]
    impl Bench {
        pub const fn things(&self) -> u64 {
            self.steps()
        }
    }

    #[doc(hidden)]
    impl Cluster {
        pub const fn happenings(&self) -> u64 {
            self.event_count()
        }
    }

    #[doc(hidden)]
    impl Pair {
        pub fn damage(&mut self, side: usize, corruption: impl FnOnce(&mut MemoryStore)) {
            self.corrupt(side, corruption);
        }
    }

    #[doc(hidden)]
    impl Player {
        pub const fn is_in_a_hurry(&self) -> bool {
            self.is_fast_forwarding()
        }
    }

    #[doc(hidden)]
    impl Story {
        pub fn tell(schedule: &Schedule, violation: &Violation, events: &[Event]) -> Self {
            Self::explain(schedule, violation, events)
        }
    }
}
