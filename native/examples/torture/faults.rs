//! Fault injection: two sequences of faults, both derived from the seed. One targets processes and disks, the other
//! network links. Each injects one fault at a time, and the two overlap except during a disk wipe. At most a minority
//! of nodes is down at once, except in a cluster-wide power failure. A disk is wiped only when all other nodes are
//! healthy.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_core::rng::Rng;
use quorate_local::Signal;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep};

use crate::clients::random_index;
use crate::network::{LinkFault, Network};
use crate::nodes::Nodes;

/// The timeouts for nodes to become ready again, and for the cluster to settle.
const READY_WITHIN: Duration = Duration::from_secs(60);
const SETTLED_WITHIN: Duration = Duration::from_secs(180);
/// The time the cluster gets to settle before a wipe. If it does not, another fault is chosen.
const HEALTHY_WITHIN: Duration = Duration::from_secs(10);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// kill -9 of a minority.
    Kill,
    /// SIGSTOP of a minority, and SIGCONT later.
    Pause,
    /// SIGTERM, then a restart.
    Restart,
    /// kill -9 of all nodes at once.
    PowerFailure,
    /// kill -9, then a restart with an empty disk.
    Wipe,
    /// A partition between two nodes.
    Cut,
    /// A one-way partition between two nodes.
    OneWayCut,
    /// A partition of one node from all others.
    Isolation,
    /// One direction of a link stalls for a while, without any error.
    Silence,
    /// One direction of a link has extra latency.
    Delay,
    /// SIGTERM, then a restart with the newer binary.
    Upgrade,
    /// SIGTERM, then a restart with the older binary.
    Downgrade,
}

/// The network faults.
const NETWORK_FAULTS: [Kind; 5] = [Kind::Cut, Kind::OneWayCut, Kind::Isolation, Kind::Silence, Kind::Delay];

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill -9",
            Self::Pause => "SIGSTOP, SIGCONT",
            Self::Restart => "graceful restart",
            Self::PowerFailure => "kill -9 of all at once",
            Self::Wipe => "wiped disk",
            Self::Cut => "link partitioned",
            Self::OneWayCut => "link partitioned one way",
            Self::Isolation => "node isolated",
            Self::Silence => "link stalled one way",
            Self::Delay => "link slow one way",
            Self::Upgrade => "upgrade",
            Self::Downgrade => "downgrade",
        })
    }
}

/// Statistics of the faults injected so far.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) counts: BTreeMap<Kind, u64>,
    /// The time from the end of a fault until its nodes were ready again; for a wipe, until the cluster had settled.
    pub(crate) recoveries: BTreeMap<Kind, Vec<Duration>>,
    /// Node behaviour that no fault excuses.
    pub(crate) anomalies: Vec<String>,
    /// The restarts of a rolling upgrade: each node, from the signal that stopped it until it was ready.
    pub(crate) restarts: Vec<(String, Range<Instant>)>,
    /// The time from which no node runs the older release.
    pub(crate) mixed_until: Option<Instant>,
}

impl Tally {
    pub(crate) fn faults(&self) -> u64 {
        self.counts.values().sum()
    }
}

/// The state shared by both fault sequences.
#[derive(Clone)]
pub(crate) struct Nemesis {
    pub(crate) tally: Arc<Mutex<Tally>>,
    pub(crate) network: Arc<Network>,
    /// Held for the duration of a network fault or a wipe.
    pub(crate) links: Arc<AsyncMutex<()>>,
    pub(crate) until: Instant,
    /// The hard deadline. It applies even if too few operations were acknowledged, as on a busy host.
    pub(crate) latest: Instant,
    pub(crate) acknowledged: Arc<AtomicU64>,
    pub(crate) acknowledged_min: u64,
}

impl Nemesis {
    fn is_running(&self) -> bool {
        let now = Instant::now();
        now < self.until || now < self.latest && self.acknowledged.load(Ordering::Relaxed) < self.acknowledged_min
    }

    pub(crate) fn note(&self, what: impl FnOnce(&mut Tally)) {
        what(&mut self.tally.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Injects network faults until the run ends.
    pub(crate) async fn inject_network_faults(self, mut rng: Rng, nodes: usize) {
        while self.is_running() {
            let turn = self.links.lock().await;
            let first = random_index(&mut rng, nodes);
            let second = (first + 1 + random_index(&mut rng, nodes - 1)) % nodes;
            let delay = LinkFault::Slow(Duration::from_millis(rng.between(20, 600)));
            let kind = NETWORK_FAULTS[random_index(&mut rng, NETWORK_FAULTS.len())];
            let link_faults: Vec<(usize, usize, LinkFault)> = match kind {
                Kind::Cut => vec![(first, second, LinkFault::Cut), (second, first, LinkFault::Cut)],
                Kind::Isolation => {
                    let others = (0..nodes).filter(|node| *node != first);
                    others.flat_map(|node| [(first, node, LinkFault::Cut), (node, first, LinkFault::Cut)]).collect()
                }
                Kind::Delay => vec![(first, second, delay)],
                Kind::Silence => vec![(first, second, LinkFault::Silent)],
                _ => vec![(first, second, LinkFault::Cut)],
            };
            link_faults.into_iter().for_each(|(from, to, link_fault)| self.network.link_fault(from, to, link_fault));
            self.note(|tally| *tally.counts.entry(kind).or_default() += 1);
            pause(&mut rng, 800, 3_500).await;
            self.network.heal();
            drop(turn);
            pause(&mut rng, 300, 1_500).await;
        }
    }

    /// Injects process and disk faults until the run ends. Returns the nodes, all running.
    pub(crate) async fn inject_process_faults(self, mut rng: Rng, mut nodes: Nodes) -> Nodes {
        while self.is_running() {
            let kind = match rng.below(20) {
                0..7 => Kind::Kill,
                7..12 => Kind::Pause,
                12..16 => Kind::Restart,
                16..18 => Kind::PowerFailure,
                _ => Kind::Wipe,
            };
            if let Err(anomaly) = self.inject_process_fault(kind, &mut rng, &mut nodes).await {
                self.note(|tally| tally.anomalies.push(format!("after {kind}: {anomaly}")));
                return nodes;
            }
            pause(&mut rng, 300, 1_500).await;
        }
        nodes
    }

    async fn inject_process_fault(&self, kind: Kind, rng: &mut Rng, nodes: &mut Nodes) -> Result<(), String> {
        let describe = |error: std::io::Error| error.to_string();
        nodes.check_running()?;
        let chosen = victims(kind, rng, nodes.all.len());
        let network_guard = if kind == Kind::Wipe { Some(self.links.lock().await) } else { None };
        if kind == Kind::Wipe && nodes.wait_settled(HEALTHY_WITHIN).await.is_err() {
            return Ok(());
        }
        self.note(|tally| *tally.counts.entry(kind).or_default() += 1);
        match kind {
            Kind::Pause => {
                chosen.iter().try_for_each(|node| nodes.signal(*node, Signal::STOP)).map_err(describe)?;
                pause(rng, 500, 5_000).await;
                chosen.iter().try_for_each(|node| nodes.signal(*node, Signal::CONT)).map_err(describe)?;
            }
            Kind::Restart => nodes.stop(chosen[0])?,
            _ => nodes.kill(&chosen).map_err(describe)?,
        }
        if kind == Kind::Wipe {
            nodes.wipe(chosen[0]).map_err(describe)?;
        }
        if kind != Kind::Pause {
            pause(rng, 100, 3_000).await;
            chosen.iter().try_for_each(|node| nodes.start(*node)).map_err(describe)?;
        }
        let healed = Instant::now();
        nodes.wait_ready(&chosen, READY_WITHIN).await?;
        if network_guard.is_some() {
            nodes.wait_settled(SETTLED_WITHIN).await?;
        }
        self.note(|tally| tally.recoveries.entry(kind).or_default().push(healed.elapsed()));
        Ok(())
    }
}

/// Picks the targets of a process fault: all nodes in a power failure, otherwise at most a minority.
fn victims(kind: Kind, rng: &mut Rng, nodes: usize) -> Vec<usize> {
    let mut chosen: Vec<usize> = (0..nodes).collect();
    rng.shuffle(&mut chosen);
    let minority = (nodes - 1) / 2;
    match kind {
        Kind::PowerFailure => {}
        Kind::Kill | Kind::Pause => chosen.truncate(1 + random_index(rng, minority)),
        _ => chosen.truncate(1),
    }
    chosen
}

/// Sleeps for a random time. The duration of a fault is part of the seeded schedule.
async fn pause(rng: &mut Rng, low_ms: u64, high_ms: u64) {
    sleep(Duration::from_millis(rng.between(low_ms, high_ms))).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_a_minority_is_down_except_in_a_power_failure() {
        let mut rng = Rng::labelled(1, "victims");
        for (nodes, minority) in [(3, 1), (4, 1), (5, 2), (9, 4)] {
            let mut most = |kind| (0..200).map(|_| victims(kind, &mut rng, nodes).len()).max();
            for kind in [Kind::Kill, Kind::Pause] {
                assert_eq!(most(kind), Some(minority), "{kind} of {nodes}");
            }
            for kind in [Kind::Restart, Kind::Wipe] {
                assert_eq!(most(kind), Some(1), "{kind} of {nodes}");
            }
            assert_eq!(most(Kind::PowerFailure), Some(nodes));
        }
    }
}
