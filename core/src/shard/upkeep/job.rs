//! The interface of the background jobs of the data plane. A job keeps its own state, does the work that is due, and
//! takes its own messages and answers. Where another job has to go on, it leaves a task.

use crate::hash::Slice;
use crate::id::{NodeId, RequestId};
use crate::message::{Answer, Refusal, ShardMessage};
use crate::node::Picture;
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::sorted::SortedSet;
use crate::storage::Storage;
use crate::time::Time;

/// A background job.
pub(super) trait Job: Sized {
    fn new<S: Storage>(context: &Context<S>) -> Self;

    /// The time of the job's next work; `None` if it has none.
    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time>;

    /// Does all work that is due. It may not be called before the time that `due` returns.
    fn on_time<S: Storage>(&mut self, context: &mut Context<S>);

    /// Takes a message of a peer if it belongs to this job, and returns any other one.
    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        let _ = (context, from, slice);
        Some(message)
    }

    /// Takes the answer to a question of this job. Returns false if the job has asked no question with this id.
    fn on_answer<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        request: RequestId,
        result: &Result<Answer, Refusal>,
    ) -> bool {
        let _ = (context, from, request, result);
        false
    }

    /// Does this job's part of a task. Each job sees every task.
    fn on_task<S: Storage>(&mut self, context: &mut Context<S>, task: &Task) {
        let _ = (context, task);
    }

    /// Takes a new picture, by which the node routes from now on.
    fn on_picture<S: Storage>(&mut self, context: &mut Context<S>, news: &NewPicture) {
        let _ = (context, news);
    }
}

/// The differences between a picture and the one before it.
#[derive(Clone, Debug)]
pub(in crate::shard) struct NewPicture {
    /// True if the newest layout is another one.
    pub(in crate::shard) has_layout: bool,
    /// Slices that are routed differently.
    pub(in crate::shard) slices: SortedSet<Slice>,
    /// Nodes that went down or came back.
    pub(in crate::shard) nodes: SortedSet<NodeId>,
}

impl NewPicture {
    pub(in crate::shard) fn of(before: Option<&Picture>, picture: &Picture) -> Self {
        let differs = |slice: &Slice| before.is_none_or(|before| before.rings.differs(&picture.rings, *slice));
        let changed = |before: &Picture| before.down.symmetric_difference(&picture.down).cloned().collect();
        Self {
            has_layout: before.is_none_or(|before| before.rings.id != picture.rings.id),
            slices: Slice::all().filter(differs).collect(),
            nodes: before.map(changed).unwrap_or_default(),
        }
    }
}
