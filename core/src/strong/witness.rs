//! Looks at the log and the keys of one copy, for the simulated world. Nothing in a real cluster has them.

use alloc::collections::BTreeMap;

use super::Strong;
use super::draft::decode;
use super::map::{Applied, Command};
use super::model::{Keys, Model};
use crate::id::{GroupId, SeatId};
use crate::raft::{Entry, Index, Payload, Seats};
use crate::storage::{PageLimit, Space, Storage};
use crate::transaction::{KeyRange, Revision};

impl Model {
    /// Carries out an entry of the log.
    pub(crate) fn apply_entry(&mut self, entry: &Entry) {
        let Payload::Command(command) = &entry.content else { return };
        let command: Command = decode(command).expect("leaders write commands");
        let _: Applied = self.apply(&command);
    }
}

impl<S: Storage> Strong<S> {
    /// The entries that the last step applied, with the group that they belong to.
    pub(crate) fn applied(&self) -> impl Iterator<Item = (GroupId, Index, Entry)> {
        let group = self.row.group;
        self.applied.iter().map(move |(point, entry)| (group, point.index, entry.clone()))
    }

    /// The group whose log this one goes on with, if an operator has founded it again.
    pub(crate) fn heir_of(&self, group: GroupId) -> Option<GroupId> {
        let known = self.picture.as_ref()?.rings.layout().group().filter(|known| known.id == group)?;
        known.heir_of
    }

    /// True if the leader lacks an entry that is committed here.
    pub(crate) fn has_torn_log(&self) -> bool {
        self.seat.as_ref().is_some_and(|seat| seat.raft.is_torn())
    }

    /// True if the replica has a corrupt row that it may still read, whether it has noticed or not.
    pub(crate) fn has_corrupt_rows(&self) -> bool {
        let Some(map) = self.seat.as_ref().map(|seat| &seat.map) else { return self.unreadable.is_some() };
        let all = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let page = self.storage.scan(Space::Strong, &map.generation.first(), Some(&map.generation.after()), all);
        !page.is_ok_and(|page| !page.rows.iter().any(|(row, content)| map.is_corrupt(row, content)))
    }

    /// The group of this node's replica, and its place in it.
    pub(crate) fn replica(&self) -> Option<(GroupId, SeatId)> {
        self.seat.as_ref().map(|seat| (seat.group, seat.raft.seat()))
    }

    /// The own seat, and the seats that the own log names.
    pub(crate) fn seats(&self) -> Option<(SeatId, &Seats)> {
        let seat = self.seat.as_ref()?;
        Some((seat.raft.seat(), seat.raft.log().seats()))
    }

    /// All keys of this copy, with the revision that they show.
    pub(crate) fn keys(&self) -> Option<(Revision, Keys)> {
        let map = &self.seat.as_ref()?.map;
        let everything = KeyRange::with_prefix(bytes::Bytes::new());
        let limit = PageLimit { rows: u32::MAX, bytes: u32::MAX };
        let page = map.list(&self.storage, &everything, map.state.revision, limit).ok()?;
        Some((map.state.revision, page.keys.into_iter().collect::<BTreeMap<_, _>>()))
    }
}
