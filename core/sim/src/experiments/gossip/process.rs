//! One process of the gossip simulator: its member list, absent while it is down, and its stall state. The caller
//! decides when it stalls.

use alloc::vec::Vec;

use quorate_core::id::NodeId;
use quorate_core::membership::{Membership, MembershipMessage};
use quorate_core::time::Time;

/// The index of a process.
pub(super) type ProcessIndex = u32;

/// The part of a process that is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Hold {
    /// Nothing: it runs.
    None,
    /// The whole process: its timers fire late, and before it handles queued messages.
    Process,
    /// Its I/O: messages queue up while its timers keep firing.
    Network,
}

/// One process.
#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) name: NodeId,
    pub(super) membership: Option<Membership>,
    pub(super) hold: Hold,
    /// Messages received during a stall.
    pub(super) inbox: Vec<(ProcessIndex, MembershipMessage)>,
    /// Messages sent during a stall.
    pub(super) outbox: Vec<(ProcessIndex, MembershipMessage)>,
    /// Its side of a partition. Without a partition all processes are on the same side.
    pub(super) side: u8,
    /// True if it has stalled, and may stall again.
    pub(super) has_stalled: bool,
    /// The highest incarnation that it has made durable.
    pub(super) incarnation: u64,
    /// The next wake-up that is queued for it.
    pub(super) wake: Option<Time>,
}

impl Process {
    pub(super) const fn new(name: NodeId) -> Self {
        Self {
            name,
            membership: None,
            hold: Hold::None,
            inbox: Vec::new(),
            outbox: Vec::new(),
            side: 0,
            has_stalled: false,
            incarnation: 0,
            wake: None,
        }
    }

    /// Returns true if it is up and has never stalled.
    pub(super) const fn is_well(&self) -> bool {
        self.membership.is_some() && !self.has_stalled
    }
}
