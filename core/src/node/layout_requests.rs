//! Operators' requests to change the layout: their queue, their validation and their responses.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::Output;
use super::admission::Admission;
use super::context::Context;
use super::peer_stores::PeerStores;
use super::removal::RemovalCheck;
use super::versions::Versions;
use crate::id::{NodeId, Token};
use crate::layout::{Change, ChangeError, ChangeSet, History, Layout, LayoutId, PlanError, RegionError};
use crate::membership::Membership;
use crate::storage::Storage;
use crate::time::Time;

/// The timeout of an operator's layout request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of pending layout requests. Further ones are rejected.
const REQUESTS_MAX: usize = 64;

/// A request that the owners decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// `base` is the version that the changes were planned for.
    Changes {
        base: Option<u64>,
        set: ChangeSet,
    },
    Revert,
}

/// A layout request that awaits the owners' decision.
#[derive(Clone, Debug)]
struct PendingRequest {
    token: Token,
    request: Wanted,
    until: Time,
    /// The layout that was last proposed for it.
    wanted: Option<LayoutId>,
    check: Option<RemovalCheck>,
}

/// The pending requests.
#[derive(Clone, Debug, Default)]
pub(super) struct LayoutRequests {
    /// Oldest first.
    queue: VecDeque<PendingRequest>,
    /// The reasons of recent rejections that a [`ChangeError`] cannot describe.
    pub(super) region_errors: BTreeMap<Token, RegionError>,
}

impl LayoutRequests {
    /// Queues a request. Returns false if it was rejected.
    pub(super) fn push(&mut self, context: &mut Context<impl Storage>, token: Token, request: Wanted) -> bool {
        self.region_errors.remove(&token);
        let waiting = self.queue.len();
        if waiting >= REQUESTS_MAX {
            respond(context, token, Err(ChangeError::TooManyWaiting { waiting }));
            return false;
        }
        let until = context.now() + REQUEST_TIMEOUT;
        self.queue.push_back(PendingRequest { token, request, until, wanted: None, check: None });
        true
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.queue.front().map(|request| request.until)
    }

    /// Records that a node is up. Returns true if the oldest request was waiting only for it.
    pub(super) fn note_message(&mut self, from: &NodeId) -> bool {
        self.queue.front_mut().and_then(|request| request.check.as_mut()).is_some_and(|check| check.note_message(from))
    }

    /// Yields the owners that the oldest request's removal check is waiting for.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &NodeId> {
        self.queue
            .front()
            .and_then(|request| request.check.as_ref())
            .into_iter()
            .flat_map(|check| check.outstanding.iter())
    }

    /// Fails the requests that have timed out.
    pub(super) fn expire(&mut self, context: &mut Context<impl Storage>, owners: usize) {
        while self.next_timeout().is_some_and(|until| until <= context.now()) {
            self.respond_to_oldest(context, Err(ChangeError::NoMajority { owners }));
        }
    }

    /// Completes the requests that a new layout satisfies.
    pub(super) fn complete(&mut self, context: &mut Context<impl Storage>, history: &History) {
        // It need not be the newest, because several layouts can arrive together.
        while let Some(layout) =
            self.queue.front().and_then(|request| request.wanted).filter(|id| history.contains(*id))
        {
            self.respond_to_oldest(context, Ok(layout));
        }
    }

    /// Returns the layout to propose for the oldest valid request, and fails the invalid ones before it. Returns `None`
    /// if no request is left, or if that one waits for [`Self::awaited`].
    pub(super) fn next_layout(
        &mut self,
        context: &mut Context<impl Storage>,
        membership: &Membership,
        history: &History,
        stores: &PeerStores,
        versions: &Versions,
    ) -> Option<Layout> {
        loop {
            let request = self.queue.front_mut()?;
            // An earlier proposal may still be chosen, so a request that was proposed once is not checked again.
            let is_checked = request.wanted.is_some() || request.request == Wanted::Revert;
            let result =
                layout_for(context, membership, history, stores, versions, &request.request).and_then(|next| {
                    let is_safe =
                        is_checked || RemovalCheck::run(&mut request.check, context, membership, history, &next)?;
                    Ok(is_safe.then_some(next))
                });
            match result {
                Ok(next) => return next.inspect(|next| request.wanted = Some(next.id())),
                Err(error) => {
                    if let PlanError::Region(error) = &error {
                        if self.region_errors.len() >= REQUESTS_MAX {
                            self.region_errors.pop_first();
                        }
                        self.region_errors.insert(request.token, error.clone());
                    }
                    self.respond_to_oldest(context, Err(error.into()));
                }
            }
        }
    }

    fn respond_to_oldest(&mut self, context: &mut Context<impl Storage>, result: Result<LayoutId, ChangeError>) {
        respond(context, self.queue.pop_front().expect("the queue is not empty").token, result);
    }
}

pub(super) fn respond(context: &mut Context<impl Storage>, token: Token, result: Result<LayoutId, ChangeError>) {
    context.effects.push(Output::LayoutChanged { token, result });
}

/// Returns the next version that satisfies a request.
fn layout_for(
    context: &Context<impl Storage>,
    membership: &Membership,
    history: &History,
    stores: &PeerStores,
    versions: &Versions,
    request: &Wanted,
) -> Result<Layout, PlanError> {
    let (layout, cluster) = (history.layout(), &context.start.config.cluster);
    match request {
        Wanted::Changes { base: Some(planned), .. } if *planned != layout.version() => {
            Err(ChangeError::Stale { planned: *planned, current: layout.version() }.into())
        }
        Wanted::Changes { set, .. } => {
            versions.check_raise(context, membership, history, &set.changes)?;
            let admission = Admission { membership, history, stores };
            // The changes must also be valid on their own.
            history.check_room_for(&admission.plan(set, cluster)?)?;
            let changes = stores.with_readmissions(membership, layout, &set.changes);
            admission.plan(&ChangeSet { changes, ..set.clone() }, cluster)
        }
        Wanted::Revert => {
            let next =
                layout.reverted_to(&history.revertible(cluster).ok_or(ChangeError::NothingToRevert)?, cluster)?;
            history.check_room_for(&next)?;
            Ok(next)
        }
    }
}

/// Filters out removals that the newest layout already contains while an older layout still depends on the node.
/// Forcing such a removal means no longer waiting for that node.
pub(super) fn not_yet_applied(history: &History, changes: &[Change]) -> Vec<Change> {
    let is_leaving = |node: &NodeId| !history.layout().is_owner(node) && history.is_in_use(node);
    let is_applied = |change: &&Change| matches!(change, Change::Remove { node, .. } if is_leaving(node));
    changes.iter().filter(|change| !is_applied(change)).cloned().collect()
}
