//! Cluster events that the node itself broadcasts: membership changes, new layouts, and keys with siblings. If several
//! nodes could announce the same event, only one does. No decision depends on an announcement.
//!
//! A new member announces itself, and a layout is announced by the node that decided it. A death is announced by those that
//! detected it, and a member's own update by the nodes that received it. These nodes wait for delays staggered by name,
//! and skip an event that another node has announced meanwhile.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use core::fmt::Write as _;
use core::time::Duration;

use bytes::Bytes;

use crate::broadcast::{self, Broadcast};
use crate::id::{EventName, Key};
use crate::limits;
use crate::membership::{Change, ChangeCause, ChangeKind, Member, Membership};
use crate::time::Time;

/// The event name for a membership change.
const MEMBER: &str = "quorate.member";
/// The event name for a new layout.
const LAYOUT: &str = "quorate.layout";
/// The event name for a key with siblings.
const CONFLICT: &str = "quorate.conflict";
/// The extra delay per node, so that only one of them announces the change.
const STAGGER: Duration = Duration::from_secs(1);
/// The number of nodes after which the delay stops growing.
const STAGGERED_MAX: usize = 8;
/// The minimum interval between conflict announcements. An application that never merges causes a conflict with every
/// write.
const CONFLICT_PAUSE: Duration = Duration::from_secs(10);

/// A pending event from this node to all others.
#[derive(Clone, Debug)]
struct Announcement {
    due: Time,
    name: EventName,
    payload: Bytes,
}

/// The pending announcements: at most [`limits::EVENTS_UNSENT_MAX`], and one conflict.
#[derive(Clone, Debug, Default)]
pub(super) struct Announcements {
    queue: VecDeque<Announcement>,
    conflict: Option<Conflict>,
    /// The earliest time of the next conflict announcement.
    conflict_due: Time,
}

/// The first key with siblings since the last announcement, and the number of further ones.
#[derive(Clone, Debug)]
struct Conflict {
    key: Key,
    siblings: usize,
    more: u64,
}

impl Announcements {
    pub(super) fn next_wake(&self) -> Option<Time> {
        let conflict = self.conflict.as_ref().map(|_| self.conflict_due);
        self.queue.iter().map(|one| one.due).chain(conflict).min()
    }

    /// Announces that this node has joined the cluster.
    pub(super) fn announce_join(&mut self, now: Time, me: &Member) {
        // A node name needs no escaping. The delay gives this node time to learn of the other members.
        self.announce(now + STAGGER, MEMBER, member_text(me.node.as_str(), "joined", me.incarnation));
    }

    /// Announces a change of another member, unless another node does so first.
    pub(super) fn announce_member(&mut self, now: Time, membership: &Membership, change: &Change) {
        let me = &membership.me().node;
        let present_before =
            || membership.records().filter(|member| member.state.is_present() && member.node < *me).count();
        let (status, before) = match (change.kind, &change.why) {
            _ if change.node == *me => return,
            // The accusers declare the death at about the same time.
            (ChangeKind::Died, ChangeCause::SuspicionTimeout { accusers, .. }) if change.by == *me => {
                ("dead", accusers.iter().filter(|accuser| *accuser < me).count())
            }
            // The change may have been announced before this node came back. The extra delay lets it receive those
            // older events first.
            (ChangeKind::Died, ChangeCause::Stopped) => ("stopped", 1 + present_before()),
            (ChangeKind::Left, _) => ("left", 1 + present_before()),
            (ChangeKind::Revived, _) => ("alive", 1 + present_before()),
            _ => return,
        };
        let wait = STAGGER * u32::try_from(before.min(STAGGERED_MAX)).expect("a few");
        self.announce(now + wait, MEMBER, member_text(change.node.as_str(), status, change.incarnation));
    }

    /// Announces a layout that this node decided or forced.
    pub(super) fn announce_layout(&mut self, now: Time, version: u64, owners: usize) {
        self.announce(now, LAYOUT, format!(r#"{{"layout_version":{version},"owners":{owners}}}"#));
    }

    /// Records a key that has acquired siblings. Such keys are announced periodically.
    pub(super) fn announce_conflict(&mut self, key: Key, siblings: usize) {
        match &mut self.conflict {
            Some(conflict) => conflict.more = conflict.more.saturating_add(1),
            none => *none = Some(Conflict { key, siblings, more: 0 }),
        }
    }

    fn announce(&mut self, due: Time, name: &str, payload: String) {
        if self.queue.len() < limits::EVENTS_UNSENT_MAX {
            let name = EventName::new(name).expect("a valid event name");
            self.queue.push_back(Announcement { due, name, payload: payload.into() });
        }
    }

    /// Broadcasts the announcements that are due, unless another node has made them.
    pub(super) fn flush(
        &mut self,
        now: Time,
        membership: &Membership,
        broadcast: &mut Broadcast,
    ) -> broadcast::Effects {
        if now >= self.conflict_due
            && let Some(Conflict { key, siblings, more }) = self.conflict.take()
        {
            self.conflict_due = now + CONFLICT_PAUSE;
            let key = json_text(key.as_str());
            self.announce(now, CONFLICT, format!(r#"{{"key":{key},"siblings":{siblings},"more":{more}}}"#));
        }
        let mut effects = broadcast::Effects::default();
        for Announcement { due, name, payload } in core::mem::take(&mut self.queue) {
            if due > now {
                self.queue.push_back(Announcement { due, name, payload });
            } else if membership.is_congested() {
                // Failure detection comes first.
                self.queue.push_back(Announcement { due: now + STAGGER, name, payload });
            } else if !broadcast.events().any(|event| event.name == name && event.payload == payload) {
                // Fails if too many events are in flight. That is harmless: the member list and the layout are
                // authoritative.
                let _ = broadcast.announce(now, name, payload, membership, &mut effects);
            }
        }
        effects
    }
}

fn member_text(node: &str, status: &str, incarnation: u64) -> String {
    format!(r#"{{"node":"{node}","status":"{status}","incarnation":{incarnation}}}"#)
}

/// Encodes `text` as a JSON string.
fn json_text(text: &str) -> String {
    let mut json = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' => json.push_str("\\\""),
            '\\' => json.push_str("\\\\"),
            control if control.is_control() && control.is_ascii() => {
                let _ = write!(json, "\\u{:04x}", u32::from(control));
            }
            other => json.push(other),
        }
    }
    json.push('"');
    json
}

#[cfg(test)]
mod tests {
    use super::json_text;

    #[test]
    fn text_is_escaped_as_json() {
        assert_eq!(json_text("user:1/ä€"), r#""user:1/ä€""#);
        assert_eq!(json_text("a\"b\\c\n\u{7f}"), r#""a\"b\\c\u000a\u007f""#);
    }
}
