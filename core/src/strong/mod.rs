//! The strong keys: linearizable, and replicated by Raft. They are a separate keyspace from the eventual keys.
//!
//! `raft` orders the commands, and `state_machine` applies them deterministically on every replica. [`Strong`] only
//! coordinates the parts below. Each owns its state, and uses only those listed after it.
//!
//! ```text
//! readiness        whether the next node may be stopped
//! recovery         an operator's recovery from quorum loss
//! leader/          the leader's duties: configuration changes and maintenance commands
//! membership/      whether this store is a Raft member; owns the replica
//! requests/        client requests: routing, retries, reads and watches
//! replica/         the local Raft replica: log, snapshots, admission control and repair
//! context          the store, the routing snapshot and the outputs, shared by all of the above
//! state_machine/   the replicated keys, their history and their expiry
//! ```
//!
//! `messages` routes peer messages to the parts. `status`, `views` and `inspection` report on them.

mod context;
#[cfg(feature = "inspection")]
mod inspection;
mod interface;
mod leader;
mod membership;
mod messages;
mod readiness;
mod recovery;
mod replica;
mod requests;
mod state_machine;
mod status;
mod views;

use core::time::Duration;

use self::context::Context;
pub use self::interface::{Input, Output, Start};
use self::leader::Leadership;
use self::membership::Membership;
pub(crate) use self::membership::demote;
use self::readiness::Readiness;
use self::recovery::Recovery;
#[cfg(feature = "inspection")]
pub use self::replica::member_id_of;
use self::replica::{ApplyOutcome, Replica};
use self::requests::{Caller, Requests};
pub use self::state_machine::key_of;
#[cfg(feature = "inspection")]
pub use self::state_machine::model;
pub use self::status::{KnownLeadership, RaftMemberStatus, StrongStatus};
use crate::effects::Outputs;
use crate::lease::Grant;
use crate::message::Lane;
use crate::node::StartError;
use crate::prefetch::{POLL_INTERVAL, Prefetch, Prefetcher};
use crate::raft::RaftSettings;
use crate::rng::Rng;
use crate::storage::{Storage, StorageError};
use crate::time::{Time, WallTime};
use crate::transaction::StrongRequest;

/// The interval of the background jobs.
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(100);
/// The further pause between them on a node without a replica or requests.
const IDLE_PAUSE: Duration = Duration::from_millis(1_900);
/// The cause and the recovery steps for a follower whose committed entries the leader lacks.
const COMMIT_CONFLICT: &str = "the leader of the strong keys lacks entries that this node knows as committed, so other \
    nodes have lost data. This node's data is unchanged. To continue without those entries, move this node's data \
    directory aside and start it with an empty one. To keep them and lose the strong writes since then, stop the other \
    voters, start this node, and recover from it as if they were lost: `quorate layout force`, then \
    `quorate strong force`";

/// The state machine that serves the strong keys. Feed it inputs with [`Strong::step`], then drain and execute the
/// outputs.
#[derive(Clone, Debug)]
pub struct Strong<S> {
    context: Context<S>,
    membership: Membership,
    requests: Requests,
    leadership: Leadership,
    recovery: Recovery,
    readiness: Readiness,
    maintenance_due: Time,
    is_stopping: bool,
    /// The entries that the last step applied.
    #[cfg(feature = "inspection")]
    applied: alloc::vec::Vec<(crate::raft::LogId, crate::raft::Entry)>,
}

impl<S: Storage> Strong<S> {
    /// Loads this store's Raft replica, if it has one.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the store cannot be read. Nothing is changed in that case.
    pub fn start(now: Time, start: Start, storage: S, rng: Rng) -> Result<Self, StartError> {
        Self::start_with(now, start, RaftSettings::default(), storage, rng)
    }

    /// Like [`Self::start`], with settings that have passed [`RaftSettings::validate`].
    ///
    /// # Errors
    /// Returns a [`StartError`] if the store cannot be read. Nothing is changed in that case.
    pub fn start_with(
        now: Time,
        start: Start,
        settings: RaftSettings,
        storage: S,
        rng: Rng,
    ) -> Result<Self, StartError> {
        let actor = start.actor;
        let mut context = Context::new(start, settings, storage, rng);
        Ok(Self {
            membership: Membership::read(now, &mut context, actor)?,
            requests: Requests::new(&mut context),
            context,
            leadership: Leadership::default(),
            recovery: Recovery::default(),
            readiness: Readiness::default(),
            maintenance_due: now,
            is_stopping: false,
            #[cfg(feature = "inspection")]
            applied: Default::default(),
        })
    }

    /// Makes work wait for its rows, instead of blocking a step. Deliver [`Input::Timer`] when rows have been loaded.
    pub fn enable_prefetch(&mut self)
    where
        S: Prefetch,
    {
        self.context.prefetcher = Prefetcher::enabled();
    }

    /// Handles one input. Execute the outputs in order before the next step.
    ///
    /// # Panics
    /// Panics if the previous step's outputs were not drained, or if time goes backwards.
    pub fn step(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        self.context.effects.begin(now);
        #[cfg(feature = "inspection")]
        self.applied.clear();
        let mut result = self.handle(input).and_then(|()| self.process_ready());
        if let Err(error @ StorageError::Corrupt(_)) = &result
            && self.membership.replica().is_some_and(|replica| !replica.raft.has_commit_conflict())
        {
            self.membership.abandon_replica(&mut self.context, &mut self.requests, error);
            result = self.process_ready();
        }
        if let Err(error) = result {
            self.context.effects.push(Output::Failed(error));
        }
        self.context.effects.outputs()
    }

    /// Like [`Self::step`], but [`Input::Timer`] must follow without waiting. A request or a response changes nothing in
    /// Raft until then, so it skips the search for entries to save and to apply.
    pub fn step_in_turn(&mut self, now: Time, input: Input) -> Outputs<'_, Output> {
        let is_for_requests = match &input {
            Input::Request { .. } => true,
            Input::Message { envelope, .. } => envelope.message.lane() == Lane::Strong,
            _ => false,
        };
        if !is_for_requests {
            return self.step(now, input);
        }
        self.context.effects.begin(now);
        if let Err(error) = self.handle(input) {
            self.context.effects.push(Output::Failed(error));
        }
        self.context.effects.outputs()
    }

    /// Sets the wall-clock time, which determines the revision's jump after a restore or a recovery. TTLs depend on it
    /// only while all voters are down.
    pub const fn set_wall_time(&mut self, wall: WallTime) {
        self.context.wall = wall;
    }

    fn handle(&mut self, input: Input) -> Result<(), StorageError> {
        let now = self.context.now();
        match input {
            Input::Message { from, envelope } => self.on_message(&from, envelope)?,
            Input::Request { token, request } => self.on_request(Caller::Client(token), None, request),
            Input::Abandoned { token } => self.requests.pending.revoke_lease(token),
            Input::Timer if self.context.routing.is_some() => self.on_time()?,
            Input::Timer => {}
            Input::Durable { upto } => {
                if let Some(replica) = self.membership.replica_mut() {
                    replica.on_durable(now, upto);
                }
                self.context.on_durable(upto);
            }
            Input::Control(event) => self.membership.on_control(&mut self.context, &mut self.requests, event.0)?,
            Input::Evaluated(evaluated) => self.requests.on_evaluated(&mut self.context, evaluated),
            Input::Stop => {
                self.is_stopping = true;
                if let Some(replica) = self.membership.replica_mut() {
                    replica.raft.transfer_leadership(now);
                }
            }
        }
        Ok(())
    }

    fn on_request(&mut self, caller: Caller, grant: Option<Grant>, request: StrongRequest) {
        let (replica, is_unreadable) = (self.membership.replica(), self.membership.unreadable().is_some());
        self.requests.on_request(&mut self.context, replica, is_unreadable, caller, grant, request);
    }

    fn on_time(&mut self) -> Result<(), StorageError> {
        let Self { context, membership, requests, leadership, recovery, .. } = self;
        let now = context.now();
        let was_loading = core::mem::take(&mut context.is_loading);
        if let Some(replica) = membership.replica_mut() {
            replica.raft.on_time(now);
            if was_loading {
                leadership.resume_loaded(context, replica)?;
            }
            if replica.manage_space(context) {
                requests.pending.postpone_local();
            }
        } else {
            // On a nearly full disk, this makes the store reclaim space, such as that of a dropped replica.
            context.storage.free_space();
        }
        if now >= self.maintenance_due {
            self.maintenance_due = now + MAINTENANCE_INTERVAL;
            let has_retried = requests.retry_overdue(now);
            membership.run_background_jobs(context, requests)?;
            self.readiness.update(context, membership.replica(), requests.leader.remote(context));
            recovery.advance(context, requests, membership);
            let needs_leader = has_retried || requests.lacks_leader();
            leadership.run_background_jobs(context, membership.replica_mut(), &requests.leader, needs_leader)?;
        }
        for number in requests.pending.overdue(now) {
            match requests.as_recovery(number).map(|(nodes, _)| recovery.timeout_error(context, nodes)) {
                Some(error) => requests.pending.finish(context, number, error),
                None => requests.time_out(context, membership.replica(), number),
            }
        }
        self.dispatch()
    }

    /// Dispatches all new requests as a batch, at the end of a turn.
    fn dispatch(&mut self) -> Result<(), StorageError> {
        let Self { context, membership, requests, recovery, .. } = self;
        for number in requests.take_batch(context, membership.replica_mut())? {
            if requests.as_recovery(number).is_some() {
                recovery.begin(context, requests, membership, number);
            } else {
                requests.route(context, membership.replica_mut(), number)?;
            }
        }
        if let Some(replica) = membership.replica_mut() {
            requests.run_programs(context, replica)?;
            requests.flush(context, replica);
            replica.prefetch_entries(context);
        }
        Ok(())
    }

    /// Persists changed state, applies committed entries, and sends the resulting messages.
    fn process_ready(&mut self) -> Result<(), StorageError> {
        if let Some(replica) = self.membership.replica_mut() {
            if replica.raft.has_commit_conflict() {
                return Err(StorageError::Corrupt(COMMIT_CONFLICT.into()));
            }
            replica.save(&mut self.context)?;
        }
        if self.context.routing.is_some() {
            self.membership.report_data(&mut self.context);
        }
        self.apply()?;
        let Self { context, membership, requests, leadership, .. } = self;
        if let Some(replica) = membership.replica_mut() {
            replica.follow_clock(context)?;
            requests.follow_replica(context, replica);
        }
        requests.forget_lost_leadership(context, membership.replica());
        let was_open = membership.row().was_open;
        leadership.follow_replica(context, membership.replica_mut(), was_open)?;
        if let Some(replica) = membership.replica_mut() {
            // Applying may have appended further entries.
            replica.save(context)?;
            requests.serve_reads(context, replica)?;
        }
        if self.is_stopping && !membership.replica().is_some_and(Replica::is_leader) {
            self.is_stopping = false;
            context.effects.push(Output::MayStop);
        }
        let at = self.next_wake().max(self.context.now());
        self.context.effects.push(Output::Wake { at });
        Ok(())
    }

    /// Applies committed entries, and responds to their requests.
    fn apply(&mut self) -> Result<(), StorageError> {
        let Self { context, membership, requests, .. } = self;
        let Some(replica) = membership.replica_mut() else { return Ok(()) };
        match replica.apply(context)? {
            ApplyOutcome::Idle => {}
            ApplyOutcome::Stalled => requests.pending.postpone_local(),
            ApplyOutcome::Applied { entries, results, is_removed } => {
                #[cfg(feature = "inspection")]
                self.applied.extend_from_slice(&entries);
                requests.on_applied(context, replica, &entries, results)?;
                if is_removed && !replica.has_applied_as_leader() {
                    membership.drop_replica(context, requests)?;
                }
            }
        }
        Ok(())
    }

    fn next_wake(&self) -> Time {
        let (now, replica) = (self.context.now(), self.membership.replica());
        if self.context.routing.is_none() {
            return now + MAINTENANCE_INTERVAL;
        }
        // Most nodes of a large cluster have nothing to do.
        let is_idle = self.membership.is_empty() && self.requests.pending.count() == 0 && self.not_ready().is_none();
        let maintenance_due = if is_idle { self.maintenance_due + IDLE_PAUSE } else { self.maintenance_due };
        let raft = replica.map(|replica| if replica.can_apply() { now } else { replica.raft.next_wake() });
        let poll = self.context.is_loading.then(|| now + POLL_INTERVAL);
        [raft, poll, self.requests.next_due(&self.context, replica)]
            .into_iter()
            .flatten()
            .fold(maintenance_due, Time::min)
    }

    /// Returns the store.
    #[must_use]
    pub const fn storage(&self) -> &S {
        &self.context.storage
    }

    /// Returns the store mutably, for a runtime that syncs it by a direct call.
    pub const fn storage_mut(&mut self) -> &mut S {
        &mut self.context.storage
    }

    /// Consumes the state machine and returns its store, which is what survives a crash.
    #[must_use]
    pub fn into_storage(self) -> S {
        self.context.storage
    }
}
