//! Measures what the nodes store and hold in memory, and compares the two halves of a run after its warm-up.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Debug, Write};
use core::time::Duration;

use quorate_core::storage::Space;

use crate::World;
use crate::world::Host;

/// The duration from which flatness is judged.
pub const JUDGED_FROM: Duration = Duration::from_hours(48);
/// The time for all bounded collections to fill. The slowest is the log of events: restarts need 21 hours to reach
/// [`quorate_core::limits::EVENTS_REMEMBERED`].
const WARM_UP: Duration = Duration::from_hours(22);
/// Counters and timestamps get longer, so a little growth is no leak.
const GROWTH_PERCENT_MAX: usize = 5;

/// The measurements at one time.
#[derive(Clone, Debug)]
pub struct Sample {
    /// The duration of the load so far.
    pub at: Duration,
    /// The name and the value of each quantity.
    pub values: Vec<(String, usize)>,
}

/// The means of one quantity in the two halves of a run.
#[derive(Clone, Debug)]
pub struct Trend {
    /// The quantity.
    pub name: String,
    /// Its mean in the first half.
    pub before: usize,
    /// Its mean in the second half.
    pub after: usize,
}

impl Sample {
    pub(super) fn of(world: &World, at: Duration) -> Self {
        let mut values = Vec::new();
        for host in world.cluster.hosts() {
            let (node, stores) = (&host.node, host.stores());
            let rows = stores.iter().flat_map(|store| Space::ALL.map(|space| store.memory().len(space))).sum();
            let bytes = stores.iter().map(|store| store.memory().bytes()).sum();
            let of_node = [("rows", rows), ("bytes", bytes), ("memory", memory(host))];
            values.extend(of_node.map(|(name, value)| (format!("{node} {name}"), value)));
        }
        values.push(("checker".into(), world.remembered_writes() + world.remembered_revisions()));
        Self { at, values }
    }
}

impl Trend {
    /// Returns true unless the quantity has grown.
    #[must_use]
    pub const fn is_flat(&self) -> bool {
        self.after * 100 <= self.before * (100 + GROWTH_PERCENT_MAX)
    }
}

/// Returns the trend of each quantity, or none if the run is too short.
pub(super) fn trends(samples: &[Sample]) -> Vec<Trend> {
    let warm = &samples[samples.partition_point(|sample| sample.at <= WARM_UP)..];
    let Some(last) = warm.last().filter(|last| last.at >= JUDGED_FROM && warm.len() > 1) else { return Vec::new() };
    let (first, second) = warm.split_at(warm.len() / 2);
    let trend = |(index, (name, _)): (usize, &(String, usize))| {
        let mean = |half: &[Sample]| half.iter().map(|sample| sample.values[index].1).sum::<usize>() / half.len();
        Trend { name: name.clone(), before: mean(first), after: mean(second) }
    };
    last.values.iter().enumerate().map(trend).collect()
}

/// Estimates the state of a process by the length of its debug output, without its disks. The core has no allocator to
/// ask, and this covers every collection, also one that is added later.
fn memory(host: &Host) -> usize {
    let machines = host.control().map_or(0, debug_length)
        + host.shards().iter().map(debug_length).sum::<usize>()
        + host.strong().map_or(0, debug_length);
    machines.saturating_sub(host.stores().into_iter().map(debug_length).sum())
}

fn debug_length(value: &impl Debug) -> usize {
    struct Length(usize);
    impl Write for Length {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 += text.len();
            Ok(())
        }
    }
    let mut length = Length(0);
    write!(length, "{value:?}").expect("counting cannot fail");
    length.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_growth_after_the_warm_up_of_a_long_run_fails() {
        type OfMinute = fn(usize) -> usize;
        let table: [(&str, usize, OfMinute, Option<bool>); 5] = [
            ("constant", 2_880, |_| 1_000, Some(true)),
            ("grows during the warm-up", 2_880, |minute| minute.min(1_300), Some(true)),
            ("a sawtooth", 2_880, |minute| 1_000 + 20 * (minute % 17), Some(true)),
            ("a leak", 2_880, |minute| 1_000 + minute / 10, Some(false)),
            ("too short", 2_879, |minute| minute, None),
        ];
        for (name, minutes, value, is_flat) in table {
            let sample = |minute| Sample {
                at: Duration::from_mins(minute as u64),
                values: [(String::from("it"), value(minute))].into(),
            };
            let samples: Vec<Sample> = (1..=minutes).map(sample).collect();
            assert_eq!(trends(&samples).first().map(Trend::is_flat), is_flat, "{name}");
        }
    }
}
