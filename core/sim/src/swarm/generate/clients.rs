//! What real clients do besides sending single requests with the defaults: they choose quorums and timeouts, and write
//! one key many times.

use alloc::format;
use core::time::Duration;

use quorate_core::id::Key;
use quorate_core::rng::Rng;

use super::Draw;
use crate::{Action, ClientOperation, RequestOptions};

/// Runs in which clients choose quorums and timeouts, per million. A write with a small quorum tolerates no loss, so
/// the other runs lose more disks.
const RUNS_WITH_OPTIONS_PER_MILLION: u32 = 600_000;
/// Runs in which a client writes one key many times, per million.
const RUNS_WITH_REWRITES_PER_MILLION: u32 = 500_000;
/// The least time that a client waits before it gives up. It is below what the guarantee for late writes requires.
const SHORTEST_TIMEOUT: Duration = Duration::from_millis(250);

impl Draw {
    /// Gives some of the requests so far `r` or `w`, `pr` or `pw`, a timeout, and a client that gives up.
    pub(super) fn choose_options(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "options");
        if !self.scale.all_kinds && !rng.chance(RUNS_WITH_OPTIONS_PER_MILLION) {
            return;
        }
        let replicas = u64::from(self.setting.replication.n.get());
        let count = |rng: &mut Rng| u8::try_from(rng.between(1, replicas)).expect("at most N");
        for step in &mut self.steps {
            let Action::Client { options, .. } = &mut step.action else { continue };
            if rng.chance(300_000) {
                options.quorum = Some(count(&mut rng));
            }
            if rng.chance(100_000) {
                options.primaries = Some(count(&mut rng));
            }
            if rng.chance(100_000) {
                options.timeout = Some(short_wait(&mut rng));
            }
            if rng.chance(200_000) {
                options.gives_up_after = Some(SHORTEST_TIMEOUT + short_wait(&mut rng));
            }
        }
    }

    /// One client writes a key of its own again and again with the defaults, while a node is paused for seconds.
    pub(super) fn rewrite_one_key(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "rewrites");
        if !rng.chance(RUNS_WITH_REWRITES_PER_MILLION) {
            return;
        }
        let key = Key::new(&format!("own-{}", rng.below(1_000))).expect("a valid key");
        let begin = self.moment(&mut rng);
        let interval = Duration::from_millis(rng.between(30, 120));
        let gives_up_after = rng.chance(500_000).then(|| SHORTEST_TIMEOUT + short_wait(&mut rng));
        let mut at = begin;
        for number in 0..rng.between(80, 160) {
            let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
            let operation = ClientOperation::Put { key: key.clone(), value: format!("{number}"), informed: false };
            let options = RequestOptions { gives_up_after, ..RequestOptions::default() };
            self.at(at, Action::Client { client: "writer".into(), node, operation, options });
            at = at + interval;
        }
        let node = rng.pick(&self.nodes).expect("a cluster has nodes").clone();
        let paused_at = begin + interval * 10;
        self.at(paused_at, Action::Pause { node: node.clone() });
        self.at(paused_at + Duration::from_millis(rng.between(200, 8_000)), Action::Resume { node });
    }
}

/// Draws a time from 5 ms to 2.5 s, so that it ends in any phase of a request.
fn short_wait(rng: &mut Rng) -> Duration {
    let least_ms = 5 << rng.below(9);
    Duration::from_millis(rng.between(least_ms, 2 * least_ms))
}
