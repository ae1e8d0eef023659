//! An operator founds the group again, after most of its voters were lost for ever. Of the copies that are left, the one
//! with the longest log goes on. Entries that only the lost voters had are lost.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::Strong;
use super::requests::{Number, Open, State};
use crate::id::{ActorId, GroupId, NodeId, RequestId};
use crate::layout::{Group, Layout};
use crate::level::Level;
use crate::message::{StrongCopy, StrongMessage};
use crate::node::FromShard;
use crate::sorted::SortedMap;
use crate::storage::{Storage, StorageError};
use crate::time::Time;
use crate::transaction::{Found, StrongAnswer, StrongError, StrongQuery, StrongReply};

/// The time for which the copies must hear no leader: longer than an election takes. If they still hear one after as long,
/// nothing has to be founded.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// The interval at which the copies are asked.
const ASK_INTERVAL: Duration = Duration::from_millis(500);

/// A founding under way.
#[derive(Clone, Debug)]
pub(super) struct Founding {
    number: Number,
    since: Time,
    /// The last time at which a copy heard a leader, or the beginning.
    led_at: Time,
    asked_at: Option<Time>,
    /// The last answer of each node.
    copies: SortedMap<NodeId, Option<StrongCopy>>,
    /// The node that goes on, and the group that was proposed for it.
    chosen: Option<(NodeId, GroupId)>,
}

impl<S: Storage> Strong<S> {
    /// The copy that this node has, if it has one.
    pub(super) fn own_copy(&self) -> Option<StrongCopy> {
        let Some(seat) = &self.seat else { return self.salvaged.as_ref().map(|salvaged| salvaged.copy.clone()) };
        // A group that has served nobody can be replaced, whether it has a leader or not.
        let leader = seat.raft.heard_leader(self.effects.now).filter(|_| self.row.was_open);
        let leader = leader.and_then(|leader| seat.node_of(leader));
        let (last, revision) = (seat.raft.log().last(), seat.map.state.revision);
        Some(StrongCopy { group: seat.group, last, revision, leader })
    }

    pub(super) fn begin_founding(&mut self, number: Number) {
        let now = self.effects.now;
        if self.level() < Level::STRONG_KEYS {
            let reason = "the cluster has none yet: `quorate upgrade finish` brings them";
            return self.finish(number, refused(reason.into()));
        }
        if self.founding.is_some() {
            return self.finish(number, refused("an operator has begun to do so already".into()));
        }
        let layout = self.picture.as_ref().map(|picture| picture.rings.layout());
        let is_owner = |node: &NodeId| layout.is_some_and(|layout| layout.is_owner(node));
        let Some(Open { query: StrongQuery::FoundAgain { nodes, .. }, state, .. }) =
            self.requests.open.get_mut(&number)
        else {
            return;
        };
        if nodes.is_empty() || !nodes.iter().all(is_owner) {
            let reason = "only nodes that own a part of the ring can go on: `quorate layout show` lists them";
            return self.finish(number, refused(reason.into()));
        }
        *state = State::Founding;
        let (copies, asked_at, chosen) = Default::default();
        self.founding = Some(Founding { number, since: now, led_at: now, asked_at, copies, chosen });
        self.go_on_founding();
    }

    /// Takes the next step of a founding, if one is under way.
    pub(super) fn go_on_founding(&mut self) {
        let Some(founding) = &mut self.founding else { return };
        let Some(Open { query: StrongQuery::FoundAgain { nodes, empty }, .. }) =
            self.requests.open.get(&founding.number)
        else {
            self.founding = None;
            return;
        };
        let (now, empty, nodes) = (self.effects.now, *empty, nodes.clone());
        if founding.chosen.is_some() {
            return self.end_founding();
        }
        if founding.asked_at.is_none_or(|at| now.since(at) >= ASK_INTERVAL) {
            founding.asked_at = Some(now);
            let request = RequestId(founding.number);
            let own = self.start.node.clone();
            for node in &nodes {
                if *node == own {
                    let copy = self.own_copy();
                    self.on_copy(&own, request, copy);
                } else {
                    self.send(node.clone(), StrongMessage::WhichCopy { request });
                }
            }
        }
        let Some(founding) = &self.founding else { return };
        if now.since(founding.led_at) >= SILENT_FOR && nodes.iter().all(|node| founding.copies.contains_key(node)) {
            self.choose_copy(&nodes, empty);
        }
    }

    /// A node tells of its copy. One that goes on hearing a leader ends the founding.
    pub(super) fn on_copy(&mut self, from: &NodeId, RequestId(number): RequestId, copy: Option<StrongCopy>) {
        let now = self.effects.now;
        let Some(founding) = self.founding.as_mut().filter(|founding| founding.number == number) else { return };
        if let Some(leader) = copy.as_ref().and_then(|copy| copy.leader.as_ref()) {
            founding.led_at = now;
            if now.since(founding.since) >= SILENT_FOR {
                let reason = format!("{leader} leads them, so their majority is not lost");
                self.founding = None;
                return self.finish(number, refused(reason));
            }
        }
        founding.copies.insert(from.clone(), copy);
    }

    fn choose_copy(&mut self, nodes: &[NodeId], empty: bool) {
        let (Some(founding), Some(picture)) = (&self.founding, self.picture.clone()) else { return };
        let (number, layout) = (founding.number, picture.rings.layout());
        let open = layout.group().filter(|group| group.is_open).map(|group| group.id);
        let copies = founding.copies.iter().filter_map(|(node, copy)| Some((node, copy.as_ref()?)));
        // Copies of a group that was replaced are older.
        let usable = copies.filter(|(_, copy)| open.is_none_or(|open| copy.group == open));
        let longest = usable.max_by_key(|(_, copy)| copy.last).map(|(node, copy)| (node.clone(), copy.group));
        let id = GroupId(self.rng.u128());
        let (chosen, group) = match longest {
            Some((node, before)) => {
                let first = stores(layout, core::slice::from_ref(&node));
                (node, Group { id, first, is_open: false, heir_of: Some(before) })
            }
            None if empty => {
                let first = stores(layout, &nodes[..nodes.len().div_ceil(2) * 2 - 1]);
                (nodes[0].clone(), Group { id, first, is_open: false, heir_of: open })
            }
            None => {
                let reason = "none of these nodes has a copy. Name the nodes that have one, or add `--empty` to begin without any key";
                self.founding = None;
                return self.finish(number, refused(reason.into()));
            }
        };
        if let Some(founding) = &mut self.founding {
            founding.chosen = Some((chosen, id));
        }
        self.tell(FromShard::GroupWanted(group));
    }

    /// Answers the operator once the layout has opened the new group.
    fn end_founding(&mut self) {
        let layout = self.picture.as_ref().map(|picture| picture.rings.layout());
        let open = layout.and_then(Layout::group).filter(|group| group.is_open).map(|group| group.id);
        let is_over = |founding: &mut Founding| founding.chosen.as_ref().map(|(_, id)| *id) == open;
        let Some(Founding { number, copies, chosen: Some((node, _)), .. }) = self.founding.take_if(is_over) else {
            return;
        };
        let copies: Vec<_> =
            copies.into_iter().filter_map(|(node, copy)| copy.map(|copy| (node, copy.revision))).collect();
        let revision = copies.iter().map(|(_, revision)| *revision).max().unwrap_or_default();
        self.finish(number, Ok(StrongAnswer { revision, clock_ms: 0, found: Found::Founded { node, copies } }));
    }

    /// The reply if a founding takes too long.
    pub(super) fn failed_founding(&self, nodes: &[NodeId]) -> StrongReply {
        let silent = |node: &&NodeId| self.founding.iter().any(|founding| !founding.copies.contains_key(*node));
        refused(match nodes.iter().find(silent) {
            Some(node) => format!("{node} does not answer. Name only nodes that run"),
            None => "the owners of the cluster have not decided it in time. If most of them are lost, force a layout \
                     without them first: `quorate layout force`"
                .into(),
        })
    }

    /// Goes on with the own log in the name of a new group.
    pub(super) fn inherit(&mut self, group: GroupId) -> Result<(), StorageError> {
        let now = self.effects.now;
        if let Some(seat) = &mut self.seat {
            seat.raft.go_on_alone(now, self.start.node.clone());
        }
        // The log comes before the row of the seat: a crash between the two begins this anew.
        self.save()?;
        if let Some(seat) = &mut self.seat {
            (seat.group, seat.receiving) = (group, None);
            seat.sending.clear();
            (self.row.group, self.row.was_open) = (group, false);
            let seq = super::seat::save_row(&mut self.storage, &self.row, seat.map.generation)?;
            self.note_save(seq);
        }
        Ok(())
    }
}

fn refused(reason: String) -> StrongReply {
    Err(StrongError::NotFoundedAgain { reason })
}

fn stores(layout: &Layout, nodes: &[NodeId]) -> SortedMap<NodeId, ActorId> {
    nodes.iter().filter_map(|node| Some((node.clone(), layout.role(node)?.store))).collect()
}
