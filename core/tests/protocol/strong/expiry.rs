//! The moment at which a strong key expires.

use std::time::Duration;

use quorate_core::view::OutcomeView;
use quorate_sim::{Network, ProgramCommand, Setting, StrongOperation, World};

use super::{get, retry_until_ok, submit};

const TTL: Duration = Duration::from_secs(1);

fn acquire() -> StrongOperation {
    StrongOperation::Acquire { key: "lock".into(), ttl_ms: 1_000 }
}

/// Returns true if a second client gets a lock, for which it asks some time after the first one did.
fn is_free_after(first: StrongOperation, start: Duration, wait: Duration) -> bool {
    let latency = Duration::from_millis(1);
    let network = Network { latency_min: latency, latency_max: latency, ..Network::default() };
    let mut world = World::new(&Setting { nodes: 1, network, strong: true, ..Setting::default() });
    retry_until_ok(&mut world, "A", &get("lock"));
    world.run_until(world.now() + start);
    submit(&mut world, "alice", "A", first);
    world.run_until(world.now() + wait);
    submit(&mut world, "bob", "A", acquire());
    world.run_until(world.now() + TTL / 2);
    let outcome = world.view().operations.last().and_then(|operation| operation.outcome.clone());
    outcome.expect("a response") == OutcomeView::Written
}

#[test]
fn a_lock_lasts_for_its_ttl_wherever_in_a_millisecond_it_was_taken() {
    let commands = vec![ProgramCommand::Acquire { key: "lock".into(), ttl_ms: 1_000 }];
    for first in [acquire(), StrongOperation::Run { commands, watches: false }] {
        for start in (0..1_000).step_by(250).map(Duration::from_micros) {
            let is_free = |wait| is_free_after(first.clone(), start, wait);
            assert!(!is_free(TTL.saturating_sub(Duration::from_micros(1))), "{first:?} at {start:?}");
            assert!(is_free(TTL + Duration::from_millis(1)), "{first:?} at {start:?}");
        }
    }
}
