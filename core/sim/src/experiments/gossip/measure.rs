//! The measurements, each from one seed: time to detect a crash or a join, time to converge after a partition, idle
//! traffic, and the effect of stalls.

use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::membership::State;
use quorate_core::time::Time;

use super::cluster::{Cluster, Setting};
use super::process::{Hold, ProcessIndex};

/// The cap on each measurement. A run that hits it stands out in the results table.
const BOUND: Duration = Duration::from_secs(300);
/// The pause between trials, which lets the effects of one die down.
const PAUSE: Duration = Duration::from_secs(10);

/// The dissemination times, one per trial.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turnover {
    /// The time from a crash until all members list the member as dead.
    pub crashes: Vec<Duration>,
    /// The time from a new member's first message to its seed until all members list it.
    pub joins: Vec<Duration>,
}

/// Runs `trials` trials. In each a random member crashes and rejoins, and a new member joins and leaves.
#[must_use]
pub fn turnover(setting: Setting, trials: u32) -> Turnover {
    measure_turnover(&mut Cluster::new(setting), trials)
}

/// Runs idle for the given duration, then runs the trials of [`turnover`] on the same cluster, since a large cluster is
/// slow to set up.
#[must_use]
pub fn watch(setting: Setting, duration: Duration, trials: u32) -> (Quiet, Turnover) {
    let mut cluster = Cluster::new(setting);
    (rest(&mut cluster, duration), measure_turnover(&mut cluster, trials))
}

fn measure_turnover(cluster: &mut Cluster, trials: u32) -> Turnover {
    let mut turnover = Turnover::default();
    let newcomer = cluster.count();
    for _ in 0..trials {
        let phase = cluster.rng().below(1_000);
        cluster.run(Duration::from_millis(phase));
        let victim = ProcessIndex::try_from(cluster.rng().below(newcomer.into())).expect("below a count");
        let seed = (victim + 1) % newcomer;
        cluster.crash(victim);
        let is_dead = |state| state == Some(State::Dead);
        turnover.crashes.push(cluster.run_until(BOUND, |cluster| cluster.all_agree(victim, is_dead)));
        cluster.run(PAUSE);
        cluster.join(victim, seed);
        cluster.run(PAUSE);
        cluster.join(newcomer, seed);
        let is_present = |state: Option<State>| state.is_some_and(State::is_present);
        turnover.joins.push(cluster.run_until(BOUND, |cluster| cluster.all_agree(newcomer, is_present)));
        cluster.run(PAUSE);
        cluster.leave(newcomer);
        cluster.run(PAUSE);
    }
    turnover
}

/// Partitions the members into halves until each has declared the other dead, then heals the partition. Returns the
/// time until all members list each other as present.
#[must_use]
pub fn heal(setting: Setting) -> Duration {
    let mut cluster = Cluster::new(setting);
    let half = u64::from(setting.nodes / 2);
    cluster.divide(|index| u8::from(u64::from(index) < half));
    let apart = |cluster: &Cluster| cluster.lists().all(|list| list.counts().dead >= half);
    cluster.run_until(BOUND, apart);
    cluster.run(3 * PAUSE);
    let phase = cluster.rng().below(5_000);
    cluster.run(Duration::from_millis(phase));
    cluster.divide(|_| 0);
    cluster.run_until(BOUND, |cluster| cluster.lists().all(|list| list.counts().dead == 0))
}

/// Isolates one member for the given duration, then heals the partition. Returns the time until all members list each
/// other as present.
#[must_use]
pub fn absence(setting: Setting, duration: Duration) -> Duration {
    let mut cluster = Cluster::new(setting);
    cluster.divide(|index| u8::from(index == 0));
    cluster.run(duration);
    assert!(cluster.lists().all(|list| list.counts().dead > 0), "a member isolated that long is declared dead");
    cluster.divide(|_| 0);
    cluster.run_until(BOUND, |cluster| cluster.lists().all(|list| list.counts().dead == 0))
}

/// Traffic and false positives of an idle cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quiet {
    /// Messages sent by all members.
    pub messages: u64,
    /// Their bytes on the wire, envelopes and frames included.
    pub bytes: u64,
    /// The number of times that a member has considered another one dead.
    pub false_deaths: u64,
}

/// Runs an idle cluster for the given duration.
#[must_use]
pub fn quiet(setting: Setting, duration: Duration) -> Quiet {
    rest(&mut Cluster::new(setting), duration)
}

fn rest(cluster: &mut Cluster, duration: Duration) -> Quiet {
    cluster.reset_counters();
    cluster.run(duration);
    let counters = cluster.counters;
    Quiet { messages: counters.messages, bytes: counters.bytes, false_deaths: counters.false_deaths }
}

/// The effect of stalling members on the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stalls {
    /// The number of stalls.
    pub stalls: u64,
    /// The number of times that a healthy member has considered a member dead that is healthy and never stalls.
    pub false_deaths: u64,
}

/// Stalls every twentieth member repeatedly, for 1 to 20 s at a time with up to 2 s in between. Half of the stalls
/// pause the whole process, the others only its I/O.
#[must_use]
pub fn stalls(setting: Setting, duration: Duration) -> Stalls {
    let mut cluster = Cluster::new(setting);
    cluster.reset_counters();
    let until = cluster.now() + duration;
    let mut stalls = 0;
    // The time at which each of them next stalls or resumes.
    let mut turns: Vec<(Time, ProcessIndex, Hold)> =
        (0..setting.nodes / 20).map(|index| (cluster.now(), index * 20, Hold::None)).collect();
    while let Some(turn) = turns.iter_mut().min() {
        if turn.0 >= until {
            break;
        }
        let (at, index, held) = *turn;
        cluster.run(at.since(cluster.now()));
        let (hold, duration_ms) = if held == Hold::None {
            stalls += 1;
            let hold = if cluster.rng().chance(500_000) { Hold::Process } else { Hold::Network };
            cluster.hold(index, hold);
            (hold, cluster.rng().between(1_000, 20_000))
        } else {
            cluster.release(index);
            (Hold::None, cluster.rng().between(1, 2_000))
        };
        *turn = (at + Duration::from_millis(duration_ms), index, hold);
    }
    Stalls { stalls, false_deaths: cluster.counters.false_deaths }
}
