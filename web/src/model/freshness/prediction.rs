//! Predicts how soon reads see a write in a fault-free cluster, by Monte Carlo sampling of message latencies. The model
//! is WARS from Bailis et al., "Probabilistically Bounded Staleness for Practical Partial Quorums" (VLDB 2012), adapted
//! to Quorate: the coordinator is an owner, and its own replica has no latency. Faults, repair and fallback nodes are
//! not modelled, so they explain any difference from a measured run.

use quorate_core::config::Replication;
use quorate_core::rng::Rng;
use quorate_sim::{ConsistencyOptions, Network, Setting};

use super::histogram::{BUCKETS, upper_bound};

/// The number of sampled write-read pairs.
const SAMPLES: u16 = 2_000;

/// Returns the percentage of reads that see a write, for each bucket of time since its acknowledgement.
#[must_use]
pub(crate) fn expected(setting: &Setting, consistency: ConsistencyOptions) -> Vec<Option<f64>> {
    let mut sampler = Sampler::new(setting, consistency);
    let seen_from: Vec<f64> = (0..SAMPLES).map(|_| sampler.seen_from_ms()).collect();
    let share = |bucket: usize| {
        let (begin, end) = (if bucket == 0 { 0.0 } else { ms(upper_bound(bucket - 1)) }, ms(upper_bound(bucket)));
        // Read start times are uniform within the bucket.
        let seen = seen_from.iter().map(|from| (end - from.clamp(begin, end)) / (end - begin));
        100.0 * seen.sum::<f64>() / f64::from(SAMPLES)
    };
    (0..BUCKETS).map(|bucket| Some(share(bucket))).collect()
}

fn ms(duration: std::time::Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// A sampler for a cluster that has message latency but no faults.
struct Sampler {
    network: Network,
    nodes: usize,
    owners: usize,
    /// The quorums R and W.
    quorums: (usize, usize),
    rng: Rng,
}

/// The route of a request: its coordinator, and the latency from the client to it and back.
struct Route {
    coordinator: usize,
    outbound_ms: f64,
    back_ms: f64,
}

impl Sampler {
    fn new(setting: &Setting, consistency: ConsistencyOptions) -> Self {
        let Replication { n, .. } = setting.replication;
        let (r, w) = consistency.quorums(setting.replication);
        Self {
            network: setting.network,
            nodes: setting.nodes.max(n.get()).into(),
            owners: n.get().into(),
            quorums: (r.into(), w.into()),
            // A fixed seed keeps the curve from jittering between redraws.
            rng: Rng::labelled(0, "expected"),
        }
    }

    fn latency_ms(&mut self) -> f64 {
        ms(self.network.latency(&mut self.rng))
    }

    /// Samples a route. The client contacts a random node; a non-owner forwards the request to the first owner.
    fn route(&mut self) -> Route {
        let nodes = u64::try_from(self.nodes).expect("a count fits 64 bits");
        let target = usize::try_from(self.rng.below(nodes)).expect("less than the count");
        let is_owner = target < self.owners;
        let mut way = || self.latency_ms() + if is_owner { 0.0 } else { self.latency_ms() };
        let (outbound_ms, back_ms) = (way(), way());
        Route { coordinator: if is_owner { target } else { 0 }, outbound_ms, back_ms }
    }

    /// Samples when the coordinator's request reaches each owner and when each response returns, in milliseconds.
    fn round(&mut self, coordinator: usize) -> (Vec<f64>, Vec<f64>) {
        let owners = 0..self.owners;
        let mut way = |owner| if owner == coordinator { 0.0 } else { self.latency_ms() };
        let arrived: Vec<f64> = owners.map(&mut way).collect();
        let responded = arrived.iter().enumerate().map(|(owner, at)| at + way(owner)).collect();
        (arrived, responded)
    }

    /// Samples how long after a write's acknowledgement a read must start to see it. If negative, every read sees it.
    fn seen_from_ms(&mut self) -> f64 {
        let (r, w) = self.quorums;
        let write = self.route();
        let (stored, mut acknowledged) = self.round(write.coordinator);
        acknowledged.sort_by(f64::total_cmp);
        let read = self.route();
        let (looked, responded) = self.round(read.coordinator);
        let mut voters: Vec<usize> = (0..self.owners).collect();
        voters.sort_by(|one, other| responded[*one].total_cmp(&responded[*other]));
        // The earliest time, from the start of the write's round, at which the read's round can start and see it.
        let needed = voters.iter().take(r).map(|owner| stored[*owner] - looked[*owner]).fold(f64::INFINITY, f64::min);
        needed - acknowledged[w - 1] - write.back_ms - read.outbound_ms
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_core::id::Key;
    use quorate_core::time::Time;
    use quorate_core::view::OutcomeView;
    use quorate_sim::{ClientOperation, World, node_name};

    use super::*;

    fn consistency(r: u8, w: u8) -> ConsistencyOptions {
        ConsistencyOptions { r: Some(r), w: Some(w), ..ConsistencyOptions::default() }
    }

    /// Returns a setting whose network has a long latency tail.
    fn uneven() -> Setting {
        let network = Network { tail_per_million: 300_000, tail_max: Duration::from_millis(200), ..Network::default() };
        Setting { network, ..Setting::default() }
    }

    /// Measures the percentage of `count` reads that see a write made `after` earlier, in the simulator.
    fn measured(setting: &Setting, consistency: ConsistencyOptions, after: Duration, count: u32) -> f64 {
        let mut world = World::new(setting);
        world.run_until(Time::from_ms(3_000));
        let mut rng = Rng::labelled(1, "who is asked");
        let mut send_request = |world: &mut World, operation| {
            let node = node_name(u8::try_from(rng.below(setting.nodes.into())).expect("few"));
            world.apply(&consistency.request("alice".into(), node, operation));
            loop {
                let operation = world.view().operations.pop().expect("the operation has started");
                match (operation.ended_at, operation.outcome) {
                    (Some(_), Some(outcome)) => return outcome,
                    _ => world.step().expect("a response is pending"),
                };
            }
        };
        let mut seen = 0;
        for number in 0..count {
            let key = Key::new(&format!("key {number}")).expect("a valid key");
            let write = ClientOperation::Put { key: key.clone(), value: "new".into(), informed: true };
            assert_eq!(send_request(&mut world, write), OutcomeView::Written);
            world.run_until(world.view().now + after);
            seen += u32::from(
                matches!(send_request(&mut world, ClientOperation::Get { key }), OutcomeView::Found(values) if !values.is_empty()),
            );
        }
        100.0 * f64::from(seen) / f64::from(count)
    }

    #[test]
    fn a_fault_free_cluster_matches_the_prediction() {
        let consistency = consistency(1, 1);
        for bucket in [0, 3, 5] {
            let expected = expected(&uneven(), consistency)[bucket].expect("every bucket has a prediction");
            let middle = (upper_bound(bucket) + if bucket == 0 { Duration::ZERO } else { upper_bound(bucket - 1) }) / 2;
            let measured = measured(&uneven(), consistency, middle, 250);
            assert!((expected - measured).abs() < 8.0, "bucket {bucket}: {expected} % expected, {measured} % measured");
        }
    }

    #[test]
    fn overlapping_quorums_have_no_stale_reads() {
        for consistency in [consistency(2, 2), consistency(1, 3), consistency(3, 1)] {
            assert_eq!(expected(&uneven(), consistency), vec![Some(100.0); BUCKETS], "{consistency:?}");
        }
    }

    #[test]
    fn partial_quorums_miss_writes_in_flight() {
        let shares: Vec<f64> = expected(&uneven(), consistency(1, 1)).into_iter().flatten().collect();
        assert!(shares.is_sorted(), "later reads see more: {shares:?}");
        assert!((60.0..95.0).contains(&shares[0]), "{shares:?}");
        assert_eq!(shares.last(), Some(&100.0), "no message takes longer than that");
    }
}
