//! Where messages of peers go: each to the machine it is for. Waits where there is no room, so that a peer that sends
//! faster than this node takes is slowed by its own connection. Never looks further into a message than its address.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::id::{Address, NodeId};
use quorate_core::level::Level;
use quorate_core::message::{Addressee, Envelope};
use tokio::sync::{Semaphore, mpsc};

use super::arrival::Arrival;
use super::clock::Clock;
use super::input::{ControlInput, ShardInput, StrongInput};
use super::shard_of;
use crate::peer::{Lane, Objection, Receive};
use crate::watch::Watch;

/// Bytes of messages that wait for the shards and the strong keys, in all.
const WAITING_BYTES_MAX: usize = 512 * 1_024 * 1_024;

/// Hands messages on.
pub(super) struct Inbox {
    control: mpsc::Sender<ControlInput>,
    shards: Vec<mpsc::Sender<ShardInput>>,
    strong: mpsc::Sender<StrongInput>,
    room: Arc<Semaphore>,
    watch: Watch,
    clock: Clock,
}

impl Inbox {
    pub(super) fn new(
        control: mpsc::Sender<ControlInput>,
        shards: Vec<mpsc::Sender<ShardInput>>,
        strong: mpsc::Sender<StrongInput>,
        watch: Watch,
        clock: Clock,
    ) -> Self {
        Self { control, shards, strong, room: Arc::new(Semaphore::new(WAITING_BYTES_MAX)), watch, clock }
    }

    /// Waits for room for messages that came together, and gives them to a machine.
    async fn hand_on<I>(
        &self,
        (from, objection): (&NodeId, &Objection),
        frames: Vec<Bytes>,
        machine: &mpsc::Sender<I>,
        input: fn(Arrival) -> I,
    ) -> Result<(), String> {
        if frames.is_empty() {
            return Ok(());
        }
        let bytes = frames.iter().map(Bytes::len).sum::<usize>();
        let bytes = u32::try_from(bytes).expect("what comes together is shorter than 4 GiB");
        let room = self.room.clone().acquire_many_owned(bytes).await.map_err(|_| stopping())?;
        let arrival = Arrival { from: from.clone(), frames, objection: objection.clone(), _room: room };
        machine.send(input(arrival)).await.map_err(|_| stopping())
    }
}

impl Receive for Inbox {
    async fn receive(
        &self,
        from: &NodeId,
        lane: Lane,
        frames: Vec<Bytes>,
        objection: &Objection,
    ) -> Result<(), String> {
        if lane == Lane::View {
            frames.into_iter().for_each(|frame| self.watch.hear(from, frame, self.clock.now()));
            return Ok(());
        }
        let (mut of_shards, mut of_strong) = (vec![Vec::new(); self.shards.len()], Vec::new());
        for frame in frames {
            match Envelope::addressee(&frame).map_err(|error| error.to_string())? {
                Addressee::Shard(slice) => of_shards[shard_of(slice, self.shards.len())].push(frame),
                Addressee::Strong => of_strong.push(frame),
                Addressee::Node => {
                    let envelope = Box::new(Envelope::decode(&frame).map_err(|error| error.to_string())?);
                    let message = ControlInput::Message { from: from.clone(), envelope };
                    self.control.send(message).await.map_err(|_| stopping())?;
                }
            }
        }
        self.hand_on((from, objection), of_strong, &self.strong, StrongInput::Messages).await?;
        for (shard, frames) in self.shards.iter().zip(of_shards) {
            self.hand_on((from, objection), frames, shard, ShardInput::Messages).await?;
        }
        Ok(())
    }

    async fn speaks(&self, node: &NodeId, address: &Address, level: Level) {
        let input = ControlInput::Speaks { node: node.clone(), address: address.clone(), level };
        // A node that is stopping does not mind.
        let _ = self.control.send(input).await;
    }

    async fn refused(&self, by: &NodeId, address: &Address, reason: &str) {
        let input = ControlInput::Refused { node: by.clone(), address: address.clone(), reason: reason.into() };
        // A node that is stopping does not mind who refuses it.
        let _ = self.control.send(input).await;
    }
}

fn stopping() -> String {
    "this node is stopping".into()
}
