//! The scenario of programs: contention on a healthy cluster, followed by lost responses or a very large program.

use alloc::format;
use core::time::Duration;

use quorate_core::transaction::ProgramLimits;

use super::Scene;
use crate::swarm::generate::programs::increment;
use crate::swarm::generate::storms::link;
use crate::{Action, DiskFault, ProgramCommand, StrongOperation};

/// The keys of programs. The other scenarios write the first one too.
pub(super) const KEYS: [&str; 3] = ["config", "counter", "lease"];

pub(super) fn contention(scene: &mut Scene<'_>) {
    for _ in 0..scene.rng.between(6, 14) {
        scene.draw.burst(scene.now, &KEYS, &mut scene.rng);
        scene.wait(600, 1_200);
    }
    match scene.rng.below(20) {
        0 => many_keys(scene),
        1..4 => full_disks(scene),
        _ => lost_responses(scene),
    }
}

/// A node forwards programs and gets no response. When it retries them, the disks may be full.
fn lost_responses(scene: &mut Scene<'_>) {
    let deaf = scene.node();
    scene.each(|from| link(&from, &deaf, true, Duration::ZERO));
    for _ in 0..3 {
        scene.request_at("alice", &deaf, increment("counter"));
        scene.wait(10, 100);
    }
    if scene.rng.chance(500_000) {
        scene.each(|node| Action::Disk { node, fault: DiskFault::OnlyReserve });
    }
    scene.wait(50, 600);
    scene.act(Action::Heal);
    scene.wait(1_500, 2_500);
    scene.each(|node| Action::Disk { node, fault: DiskFault::Healthy });
}

/// On full disks, deletes wait among increments that are rejected.
fn full_disks(scene: &mut Scene<'_>) {
    scene.each(|node| Action::Disk { node, fault: DiskFault::OnlyReserve });
    scene.wait(7_000, 8_000);
    for _ in 0..4 {
        scene.send_request(increment("counter"));
        let commands = [ProgramCommand::Delete { key: "counter".into() }].into();
        scene.send_request(StrongOperation::Run { commands, watches: false });
    }
    scene.wait(5_000, 5_000);
    scene.each(|node| Action::Disk { node, fault: DiskFault::Healthy });
}

/// One revision writes as many keys as a program may have at every cluster version. A client watches them, and they expire together.
fn many_keys(scene: &mut Scene<'_>) {
    scene.send_request(StrongOperation::Follow { prefix: "many/".into(), watchers: 1, lasts: Duration::from_secs(3) });
    scene.wait(200, 300);
    let acquire = |number| ProgramCommand::Acquire { key: format!("many/{number}"), ttl_ms: 1_500 };
    scene.send_request(StrongOperation::Run {
        commands: (0..ProgramLimits::OLDEST.keys).map(acquire).collect(),
        watches: false,
    });
    scene.wait(3_000, 3_000);
    scene.get("many/0");
}
