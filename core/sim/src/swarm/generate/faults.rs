//! The kinds of injected faults, and the actions that begin and end each.

use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{SETTLING, small};
use crate::{Action, CrashEffect, DiskFault, SimStore, Step};

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Partition,
    OneWayCut,
    SlowLink,
    LossyLink,
    Crash,
    PowerFailure,
    Stop,
    Pause,
    SlowProcess,
    SlowControl,
    DiskLost,
    DiskRolledBack,
    BitRot,
    Unreadable,
    Full,
    SlowDisk,
    Clock,
}

impl Kind {
    pub(super) const ALL: [Self; 17] = [
        Self::Partition,
        Self::OneWayCut,
        Self::SlowLink,
        Self::LossyLink,
        Self::Crash,
        Self::PowerFailure,
        Self::Stop,
        Self::Pause,
        Self::SlowProcess,
        Self::SlowControl,
        Self::DiskLost,
        Self::DiskRolledBack,
        Self::BitRot,
        Self::Unreadable,
        Self::Full,
        Self::SlowDisk,
        Self::Clock,
    ];

    /// Returns true if a store loses data.
    pub(super) const fn loses(self) -> bool {
        matches!(self, Self::DiskLost | Self::DiskRolledBack | Self::BitRot)
    }

    /// Returns true if it affects links between nodes.
    pub(super) const fn is_of_a_link(self) -> bool {
        matches!(self, Self::Partition | Self::OneWayCut | Self::SlowLink | Self::LossyLink)
    }
}

/// A fault whose details are yet to be drawn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disturbance<'a> {
    pub(crate) kind: Kind,
    /// The nodes that it may affect.
    pub(crate) nodes: &'a [NodeId],
    pub(crate) begin: Time,
    pub(crate) end: Time,
}

impl Disturbance<'_> {
    /// Draws its steps, in no particular order.
    pub(crate) fn draw(self, rng: &mut Rng) -> Vec<Step> {
        let Self { kind, nodes, begin, end } = self;
        let mut steps = Vec::new();
        let node = rng.pick(nodes).expect("a cluster has nodes").clone();
        let other = rng.pick(nodes).expect("a cluster has nodes").clone();
        let (from, to) = (node.clone(), other);
        let nothing = Duration::ZERO;
        let healed =
            Action::Link { from: from.clone(), to: to.clone(), cut: false, loss_per_million: 0, latency: nothing };
        let restart = Action::Restart { node: node.clone() };
        let disk = |fault| Action::Disk { node: node.clone(), fault };
        let ms = |rng: &mut Rng, low, high| Duration::from_millis(rng.between(low, high));
        // The times are random, so they also select among the variants of a kind.
        let (begins, ends) = match kind {
            Kind::Partition => {
                let side = nodes.iter().filter(|_| rng.chance(400_000)).cloned().collect();
                (Action::Partition { groups: [side].into() }, Action::Heal)
            }
            Kind::OneWayCut => (Action::Link { from, to, cut: true, loss_per_million: 0, latency: nothing }, healed),
            Kind::SlowLink => {
                let latency = ms(rng, 20, 2_000);
                (Action::Link { from, to, cut: false, loss_per_million: 0, latency }, healed)
            }
            Kind::LossyLink => {
                let loss_per_million = small(rng.between(50_000, 600_000));
                (Action::Link { from, to, cut: false, loss_per_million, latency: nothing }, healed)
            }
            Kind::Crash => (Action::Crash { node, disk: CrashEffect::Kept }, restart),
            Kind::PowerFailure => {
                for node in nodes.iter().cloned() {
                    let back = end + ms(rng, 0, 2_000);
                    steps.push(Step { at: back, action: Action::Restart { node } });
                }
                (Action::PowerFailure, restart)
            }
            Kind::Stop => (Action::Stop { node }, restart),
            Kind::Pause => (Action::Pause { node: node.clone() }, Action::Resume { node }),
            Kind::SlowProcess => {
                (Action::Slow { node: node.clone(), by: ms(rng, 5, 1_500) }, Action::Slow { node, by: nothing })
            }
            Kind::SlowControl => (
                Action::SlowControl { node: node.clone(), by: ms(rng, 50, 3_000) },
                Action::SlowControl { node, by: nothing },
            ),
            Kind::DiskLost => (Action::Crash { node, disk: CrashEffect::Lost }, restart),
            Kind::DiskRolledBack => {
                let copied = Time(rng.between((Time::ZERO + SETTLING).0, begin.0));
                steps.push(Step { at: copied, action: disk(DiskFault::Copied) });
                (Action::Crash { node, disk: CrashEffect::RolledBack }, restart)
            }
            Kind::BitRot if begin.0.is_multiple_of(3) => (disk(DiskFault::CorruptBlock), disk(DiskFault::Healthy)),
            Kind::BitRot => (disk(DiskFault::Rot), disk(DiskFault::Rot)),
            Kind::Unreadable => (disk(DiskFault::Unreadable), disk(DiskFault::Healthy)),
            Kind::Full if begin.0.is_multiple_of(2) => {
                let free_bytes = small(end.0 % (2 * SimStore::VALUES_RESERVE_BYTES));
                (disk(DiskFault::Fills { free_bytes }), disk(DiskFault::Healthy))
            }
            Kind::Full => (disk(DiskFault::Full), disk(DiskFault::Healthy)),
            Kind::SlowDisk => (disk(DiskFault::Slow { sync_max: ms(rng, 50, 3_000) }), disk(DiskFault::Healthy)),
            Kind::Clock => {
                let jump_ms = i64::try_from(rng.below(600_000)).expect("ten minutes") - 300_000;
                let drift_ppm = i32::try_from(rng.below(20_000)).expect("two percent") - 10_000;
                (
                    Action::Clock { node: node.clone(), jump_ms, drift_ppm },
                    Action::Clock { node, jump_ms: 0, drift_ppm: 0 },
                )
            }
        };
        steps.extend([Step { at: begin, action: begins }, Step { at: end, action: ends }]);
        steps
    }
}
