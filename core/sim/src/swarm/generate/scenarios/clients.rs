//! Client scenarios: locks, expiring keys, renewals and watches.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::Scene;
use crate::{Action, CrashEffect, StrongOperation};

fn follow(prefix: &str, watchers: u64, seconds: u64) -> StrongOperation {
    let watchers = u16::try_from(watchers).expect("some thousands");
    StrongOperation::Follow { prefix: prefix.into(), watchers, lasts: Duration::from_secs(seconds) }
}

impl Scene<'_> {
    /// Acquires a lock with a new name, and returns the name.
    fn lock(&mut self, ttl_ms: u64) -> String {
        self.written += 1;
        let key = format!("lock/{}", self.written);
        self.send_request(StrongOperation::Acquire { key: key.clone(), ttl_ms });
        key
    }

    /// Polls a lock for some time, which writes nothing, and then tries to acquire it.
    fn wait_for_lock(&mut self, key: String, lasts_ms: u64) {
        let end = self.now + Duration::from_millis(lasts_ms);
        while self.now < end {
            self.wait(100, 900);
            self.get(&key);
        }
        self.send_request(StrongOperation::Acquire { key, ttl_ms: 1_000 });
    }
}

/// A lock expires while no client writes. Meanwhile leaders change or all nodes restart.
pub(super) fn idle_locks(scene: &mut Scene<'_>) {
    let ttl_ms = scene.rng.between(3_000, 20_000);
    let (began, key) = (scene.now, scene.lock(ttl_ms));
    for _ in 0..scene.rng.below(4) {
        scene.wait(1_000, ttl_ms / 2);
        match scene.rng.below(4) {
            0 => scene.restart_leader(),
            1 => {
                let node = scene.voter();
                scene.act(Action::Elect { node });
            }
            2 => {
                scene.act(Action::PowerFailure);
                scene.wait(1, 1_000);
                scene.each(|node| Action::Restart { node });
            }
            _ => {
                let node = scene.voter();
                scene.act(Action::Stop { node: node.clone() });
                scene.wait(300, 1_000);
                scene.act(Action::Restart { node });
            }
        }
    }
    scene.now = began;
    scene.wait_for_lock(key, ttl_ms * 3 / 2 + 4_000);
}

/// A lock expires just after thousands of other keys.
pub(super) fn expiry_burst(scene: &mut Scene<'_>) {
    let ttl_ms = scene.rng.between(1_000, 3_000);
    for batch in 0..scene.rng.between(24, 32) {
        let prefix = format!("session/{batch}/");
        scene.send_request(StrongOperation::Fill { prefix, keys: 128, bytes: 1, ttl_ms: Some(ttl_ms) });
        scene.wait(0, 4);
    }
    scene.wait(50, 100);
    let key = scene.lock(ttl_ms);
    scene.wait_for_lock(key, ttl_ms + 4_000);
}

/// Locks are renewed many times, and then the cluster is idle.
pub(super) fn renewals(scene: &mut Scene<'_>) {
    let ttl_ms = scene.rng.between(1_000, 4_000);
    let keys: Vec<String> = (0..scene.rng.between(8, 24)).map(|_| scene.lock(ttl_ms)).collect();
    for _ in 0..scene.rng.between(20, 50) {
        scene.wait(100, 300);
        scene.send_request(StrongOperation::Renew { keys: keys.clone(), ttl_ms });
    }
    // The leader scans for expired keys as long as any key has a TTL.
    scene.lock(30_000);
    scene.wait_for_lock(keys[0].clone(), 22_000);
}

/// Clients contend for a lock, reuse idempotency keys and watch prefixes, and a restore advances the revision.
pub(super) fn mixed_requests(scene: &mut Scene<'_>) {
    for _ in 0..scene.rng.between(40, 120) {
        let key = String::from(*scene.rng.pick(&["a", "a/b", "b"]).expect("the list is not empty"));
        let ttl_ms = scene.rng.between(100, 3_000);
        let operation = match scene.rng.below(40) {
            0..8 => scene.write(&key),
            8..16 => StrongOperation::Get { key },
            16..24 => StrongOperation::Acquire { key, ttl_ms },
            24..28 => StrongOperation::Renew { keys: [key].into(), ttl_ms },
            28..32 => StrongOperation::Delete { key },
            32..34 => StrongOperation::Reuse { key: "reused".into() },
            34..37 => follow(&key, 1, 5),
            37..39 => StrongOperation::List,
            _ => StrongOperation::Advance { by: 1_000_000 },
        };
        scene.send_request(operation);
        scene.wait(1, 300);
    }
}

/// A watcher resumes on an idle cluster, after hundreds of changes to other keys and one to its own.
pub(super) fn watch_from_behind(scene: &mut Scene<'_>) {
    let node = scene.node();
    scene.request_at("watcher", &node, StrongOperation::Get { key: "config".into() });
    scene.wait(200, 300);
    for _ in 0..scene.rng.between(300, 600) {
        scene.put("other");
        scene.wait(0, 2);
    }
    scene.wait(200, 300);
    scene.put("watched/key");
    scene.wait(500, 1_500);
    scene.request_at("watcher", &node, follow("watched/", 1, 3));
    scene.wait(3_000, 4_000);
}

/// Each node has a watcher, and one node is partitioned or outlives all others.
pub(super) fn watch_without_leader(scene: &mut Scene<'_>) {
    for node in scene.nodes() {
        scene.request_at(&format!("watcher at {node}"), &node, follow("config", 1, 20));
    }
    scene.work(Duration::from_secs(2), 1_000);
    let alone = scene.node();
    if scene.rng.chance(600_000) {
        scene.act(Action::Partition { groups: [[alone].into()].into() });
    } else {
        for node in scene.nodes().into_iter().filter(|node| *node != alone) {
            scene.act(Action::Crash { node, disk: CrashEffect::Kept });
        }
    }
    scene.work(Duration::from_secs(12), 2_000);
    scene.act(Action::Heal);
    scene.each(|node| Action::Restart { node });
}

/// Hundreds of idle watchers wait on the fourth node, which has no replica, while clients write unrelated keys.
pub(super) fn many_watchers(scene: &mut Scene<'_>) {
    let (node, watchers) = (scene.nodes()[3].clone(), scene.rng.between(100, 300));
    scene.request_at("watcher", &node, follow("idle/", watchers, 5));
    scene.work(Duration::from_secs(4), 500);
    scene.put("idle/key");
}
