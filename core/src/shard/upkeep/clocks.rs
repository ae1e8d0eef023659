//! Asks other members for their time of day, a few of them at a time. The answers are kept in `shard::clocks`.

use alloc::vec::Vec;
use core::time::Duration;

use super::job::{Job, NewPicture};
use crate::hash::Slice;
use crate::id::{NodeId, RequestId};
use crate::limits;
use crate::message::{CollectionMessage, ShardMessage};
use crate::shard::store::Context;
use crate::shard::task::Task;
use crate::storage::Storage;
use crate::time::{Time, WallTime};

/// The interval between two checks of a clock that is right.
const INTERVAL: Duration = Duration::from_secs(60);
/// The interval while too few members have answered.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The interval while this clock is off, so that a correction elsewhere is noticed soon.
const OFF_INTERVAL: Duration = Duration::from_secs(1);
/// An answer that took longer says too little of the time.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The requests for the wall-clock time.
#[derive(Clone, Debug)]
pub(super) struct Questions {
    due: Time,
    /// The requests whose answers still count, and the last one, each with the time at which it was sent.
    asked: Vec<(RequestId, Time)>,
    /// The last member that was asked: the next ones in order are asked next time.
    last: Option<NodeId>,
}

impl Questions {
    /// Asks if it is time. That depends on the answers so far, so it is decided again after the shortest interval.
    fn check<S: Storage>(&mut self, context: &mut Context<S>) {
        let now = context.effects.now;
        let interval = match (context.is_clock_unchecked(), context.clocks.is_off(now)) {
            (true, _) => RETRY_INTERVAL,
            (false, true) => OFF_INTERVAL,
            (false, false) => INTERVAL,
        };
        self.due = self.asked.last().map_or(now, |(_, at)| *at + interval);
        if self.due <= now {
            self.due = now + RETRY_INTERVAL;
            self.ask(context);
        }
    }

    /// Asks the next members. A node whose clock has jumped or is off also reports its own time, so that they notice soon.
    fn ask<S: Storage>(&mut self, context: &mut Context<S>) {
        let is_news = self.asked.is_empty() || context.clocks.is_off(context.effects.now);
        let (picture, request, wall) = (context.routing().clone(), self.new_request(context), context.wall_now());
        // Any slice of this shard will do; varying it reaches every shard of a member in the end.
        let slices = &context.start.slices;
        let turn = usize::from(request.0.to_le_bytes()[0]).checked_rem(slices.len());
        let Some(slice) = turn.map(|turn| slices[turn]) else { return };
        let is_asked = |node: &&NodeId| **node != picture.me && !picture.down.contains(*node);
        let members: Vec<&NodeId> = picture.rings.layout().owners().filter(is_asked).collect();
        let first = members.partition_point(|node| Some(*node) <= self.last.as_ref());
        for node in members.iter().cycle().skip(first).take(members.len().min(limits::CLOCKS_ASKED)) {
            self.last = Some((*node).clone());
            context.post(node, slice, CollectionMessage::AskTime { request });
            if is_news {
                context.post(node, slice, CollectionMessage::TellTime { request, wall });
            }
        }
    }

    fn new_request<S: Storage>(&mut self, context: &mut Context<S>) -> RequestId {
        let (now, request) = (context.effects.now, context.new_request());
        self.asked.retain(|(_, at)| now.since(*at) <= ANSWER_WITHIN);
        self.asked.push((request, now));
        request
    }

    /// Takes a member's time. One that was not asked for may have been delayed, so it is only a reason to ask.
    fn on_report<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        request: RequestId,
        wall: WallTime,
    ) {
        let now = context.effects.now;
        let took = self.asked.iter().find(|(asked, _)| *asked == request).map(|(_, at)| now.since(*at));
        match took.filter(|took| *took <= ANSWER_WITHIN) {
            Some(took) => {
                if context.is_clock_unchecked() {
                    context.later(Task::ClockReported);
                }
                context.clocks.note(from.clone(), now, wall.after(took / 2));
                if context.clocks.is_off(now) {
                    self.due = self.due.min(now + OFF_INTERVAL);
                }
            }
            None if context.clocks.is_surprising(from, now, wall) => {
                let request = self.new_request(context);
                context.post(from, slice, CollectionMessage::AskTime { request });
            }
            None => {}
        }
    }
}

impl Job for Questions {
    fn new<S: Storage>(context: &Context<S>) -> Self {
        Self { due: context.effects.now, asked: Vec::new(), last: None }
    }

    fn due<S: Storage>(&self, context: &Context<S>) -> Option<Time> {
        context.knows_deadlines().then_some(self.due)
    }

    fn on_time<S: Storage>(&mut self, context: &mut Context<S>) {
        if context.knows_deadlines() && self.due <= context.effects.now {
            self.check(context);
        }
    }

    fn on_picture<S: Storage>(&mut self, context: &mut Context<S>, news: &NewPicture) {
        if news.has_layout || !news.nodes.is_empty() {
            self.due = context.effects.now;
        }
    }

    fn on_message<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        from: &NodeId,
        slice: Slice,
        message: ShardMessage,
    ) -> Option<ShardMessage> {
        match message {
            ShardMessage::Collection(CollectionMessage::AskTime { request }) => {
                let wall = context.wall_now();
                context.post(from, slice, CollectionMessage::TellTime { request, wall });
            }
            ShardMessage::Collection(CollectionMessage::TellTime { request, wall }) => {
                self.on_report(context, from, slice, request, wall);
            }
            other => return Some(other),
        }
        None
    }

    fn on_task<S: Storage>(&mut self, context: &mut Context<S>, task: &Task) {
        if matches!(task, Task::Entered | Task::ClockJumped) {
            *self = Self::new(context);
        }
    }
}
