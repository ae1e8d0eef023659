//! Delivery of control-plane events to the other state machines. The control plane never blocks on them: events that do
//! not fit in a queue are buffered here, in order.

use std::collections::VecDeque;

use quorate_core::node::ShardEvent;
use tokio::sync::mpsc;

use super::input::{ShardInput, StrongInput};

/// A non-blocking send to a state machine. Returns false if its queue is full.
type TrySend = Box<dyn Fn(ShardEvent) -> bool + Send>;

pub(super) struct Announcements(Vec<(TrySend, VecDeque<ShardEvent>)>);

impl Announcements {
    pub(super) fn new(shards: Vec<mpsc::Sender<ShardInput>>, strong: mpsc::Sender<StrongInput>) -> Self {
        let to_shard = |shard: mpsc::Sender<ShardInput>| -> TrySend {
            Box::new(move |event| shard.try_send(ShardInput::Control(event)).is_ok())
        };
        let to_strong: TrySend = Box::new(move |event| strong.try_send(StrongInput::Control(event)).is_ok());
        let all = shards.into_iter().map(to_shard).chain([to_strong]);
        Self(all.map(|send| (send, VecDeque::new())).collect())
    }

    pub(super) fn add(&mut self, event: &ShardEvent) {
        self.0.iter_mut().for_each(|(_, waiting)| waiting.push_back(event.clone()));
    }

    /// Delivers as many events as the queues accept. Returns true if none is left.
    pub(super) fn deliver(&mut self) -> bool {
        for (send, waiting) in &mut self.0 {
            while waiting.front().is_some_and(|event| send(event.clone())) {
                waiting.pop_front();
            }
        }
        self.0.iter().all(|(_, waiting)| waiting.is_empty())
    }
}
