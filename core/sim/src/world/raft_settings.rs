//! Runs in which every node has Raft settings of its own, as during a rolling change of them.

use alloc::format;
use core::time::Duration;

use quorate_core::id::NodeId;
use quorate_core::limits::{RAFT_ELECTION_TIMEOUT_MAX, RAFT_HEARTBEAT_INTERVALS};
use quorate_core::raft::RaftSettings;
use quorate_core::rng::Rng;

use crate::Setting;

/// Returns a node's settings in a run.
pub(super) fn of_node(node: &NodeId, setting: &Setting) -> RaftSettings {
    let stream = |part: &str| Rng::labelled(setting.seed, &format!("{part} of {node}"));
    let settings =
        if setting.environment.raft_settings { draw(stream("raft settings")) } else { RaftSettings::default() };
    if !setting.environment.raft_timeouts {
        return settings;
    }
    with_any_timeouts(settings, Rng::labelled(setting.seed, "raft timeouts"), stream("raft timeouts"))
}

/// Draws a node's settings. Logs and histories are far smaller than real ones, so that short runs exceed them.
fn draw(mut rng: Rng) -> RaftSettings {
    let heartbeat_ms = rng.between(20, 250);
    RaftSettings {
        heartbeat_interval: Duration::from_millis(heartbeat_ms),
        election_timeout: Duration::from_millis(rng.between((2 * heartbeat_ms).max(200), 1_000)),
        log_bytes: 4_096 << rng.below(10),
        history: Duration::from_secs(2 << rng.below(8)),
    }
}

/// Draws a node's heartbeat interval and election timeout from their whole ranges. The nodes of a run have similar ones,
/// because the shortest timeout would hide the others.
fn with_any_timeouts(settings: RaftSettings, mut of_run: Rng, mut of_node: Rng) -> RaftSettings {
    let heartbeat_min = *RAFT_HEARTBEAT_INTERVALS.start();
    let timeout = on_log_scale(&mut of_run, heartbeat_min * 2, RAFT_ELECTION_TIMEOUT_MAX);
    let heartbeat = on_log_scale(&mut of_run, heartbeat_min, timeout / 2);
    RaftSettings {
        heartbeat_interval: on_log_scale(&mut of_node, heartbeat_min.max(heartbeat / 2), heartbeat),
        election_timeout: on_log_scale(&mut of_node, timeout, RAFT_ELECTION_TIMEOUT_MAX.min(timeout * 2)),
        ..settings
    }
}

/// Draws a duration. Each bound has a chance of a quarter, and the rest is spread over the powers of two between them.
fn on_log_scale(rng: &mut Rng, min: Duration, max: Duration) -> Duration {
    let doublings = (max.as_nanos() / min.as_nanos()).ilog2();
    match rng.below(4) {
        0 => min,
        1 => max,
        _ => min.saturating_mul(1 << rng.between(0, doublings.into())),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn the_timeouts_are_valid_and_reach_their_limits() {
        let of_seed =
            |seed| with_any_timeouts(RaftSettings::default(), Rng::labelled(seed, "run"), Rng::labelled(seed, "node"));
        let all: Vec<RaftSettings> = (0..200).map(of_seed).collect();
        assert!(all.iter().all(|settings| settings.validate().is_ok()));
        for limit in [*RAFT_HEARTBEAT_INTERVALS.start(), *RAFT_HEARTBEAT_INTERVALS.end()] {
            assert!(
                all.iter()
                    .any(|settings| settings.heartbeat_interval == limit && settings.election_timeout == limit * 2)
            );
        }
    }
}
