//! Resource scenarios: large values, slow or full disks, and high-latency links.

use alloc::format;
use core::time::Duration;

use super::Scene;
use crate::swarm::generate::storms::link;
use crate::{Action, CrashEffect, DiskFault, StrongOperation};

const MIB: u32 = 1_024 * 1_024;

impl Scene<'_> {
    /// Writes one value under a prefix, through the first node.
    fn fill(&mut self, prefix: &str, bytes: u32) {
        let node = self.nodes()[0].clone();
        self.request_at("alice", &node, StrongOperation::Fill { prefix: prefix.into(), keys: 1, bytes, ttl_ms: None });
        self.wait(100, 200);
    }

    fn all_disks(&mut self, fault: DiskFault) {
        self.each(|node| Action::Disk { node, fault });
    }
}

/// Small transactions read a large value many times.
pub(super) fn large_values(scene: &mut Scene<'_>) {
    let bytes = u32::try_from(scene.rng.between(128, 512)).expect("a small number") * 1_024;
    scene.fill("large/", bytes);
    for times in [2, 127] {
        scene.send_request(StrongOperation::ReadOften { key: "large/0".into(), times });
        scene.wait(200, 500);
    }
    scene.send_request(StrongOperation::Delete { key: "large/0".into() });
}

/// Every fsync takes up to 600 ms, and the leader fails.
pub(super) fn slow_disks(scene: &mut Scene<'_>) {
    let sync = Duration::from_millis(scene.rng.between(300, 900).min(600));
    scene.all_disks(DiskFault::AlwaysSlow { sync });
    scene.work(Duration::from_secs(2), 1_000);
    scene.restart_leader();
    scene.work(Duration::from_secs(42), 2_000);
    scene.wait(5_000, 5_000);
    scene.all_disks(DiskFault::Healthy);
}

/// Every round trip takes up to 300 ms more.
pub(super) fn long_links(scene: &mut Scene<'_>) {
    let latency = Duration::from_millis(scene.rng.between(75, 225).min(150));
    for from in scene.nodes() {
        scene.each(|to| link(&from, &to, false, latency));
    }
    if scene.rng.chance(300_000) {
        scene.restart_leader();
    }
    scene.work(Duration::from_secs(19), 800);
    scene.wait(5_000, 5_000);
    scene.act(Action::Heal);
}

/// One disk or all of them are full, and the leader may fail. Clients delete keys, read and write.
pub(super) fn full_disks(scene: &mut Scene<'_>) {
    scene.send_request(StrongOperation::Fill { prefix: "old/".into(), keys: 16, bytes: 100, ttl_ms: None });
    scene.wait(200, 500);
    if scene.rng.chance(600_000) {
        scene.all_disks(DiskFault::OnlyReserve);
    } else {
        let node = scene.voter();
        scene.act(Action::Disk { node, fault: DiskFault::OnlyReserve });
    }
    if scene.rng.chance(500_000) {
        scene.restart_leader();
    }
    for number in 0..16 {
        scene.work(Duration::from_millis(600), 800);
        scene.send_request(StrongOperation::Delete { key: format!("old/{number}") });
    }
    scene.wait(5_000, 5_000);
    scene.all_disks(DiskFault::Healthy);
}

/// A node forwards writes and gets no response. When it retries them, the disks are full.
pub(super) fn lost_responses(scene: &mut Scene<'_>) {
    for _ in 0..scene.rng.between(1, 3) {
        let deaf = scene.node();
        scene.each(|from| link(&from, &deaf, true, Duration::ZERO));
        for _ in 0..3 {
            let write = scene.write("config");
            scene.request_at("alice", &deaf, write);
            scene.wait(10, 100);
        }
        scene.all_disks(DiskFault::OnlyReserve);
        scene.wait(50, 600);
        scene.act(Action::Heal);
        scene.wait(1_500, 2_500);
        scene.all_disks(DiskFault::Healthy);
        scene.wait(500, 1_000);
    }
}

/// A key is overwritten hundreds of times and deleted. Then no client writes for longer than the history is retained.
pub(super) fn old_history(scene: &mut Scene<'_>) {
    for _ in 0..scene.rng.between(200, 500) {
        scene.send_request(StrongOperation::Fill { prefix: "log/".into(), keys: 1, bytes: 1_000, ttl_ms: None });
        scene.wait(0, 4);
    }
    scene.wait(500, 1_000);
    scene.send_request(StrongOperation::Delete { key: "log/0".into() });
    scene.wait(790_000, 800_000);
    scene.get("config");
}

/// A follower is down until its next entry has been compacted, and more is written before it returns.
pub(super) fn writes_without_follower(scene: &mut Scene<'_>) {
    let node = scene.nodes()[2].clone();
    scene.act(Action::Crash { node: node.clone(), disk: CrashEffect::Kept });
    scene.wait(2_000, 3_000);
    (0..34).for_each(|_| scene.fill("large/z", MIB));
    // These sort before the end of the first page, so a snapshot that has begun by now must buffer them.
    (0..10).for_each(|number| scene.fill(&format!("a/{number}/"), MIB));
    scene.act(Action::Restart { node });
    scene.work(Duration::from_secs(10), 1_000);
}
