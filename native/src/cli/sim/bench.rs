//! `quorate sim --bench`: measures the simulator's speed on one core.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use quorate_sim::Bench;

use super::summary::{duration, number};

/// The cluster sizes whose cost per event is compared, each with its duration under load.
const SIZES: [(u16, Duration); 3] =
    [(5, Duration::from_mins(10)), (50, Duration::from_mins(1)), (100, Duration::from_mins(1))];

/// Runs the measurements, and prints each result as it completes.
pub(super) fn run(out: &mut impl Write) -> io::Result<()> {
    writeln!(
        out,
        "10,000 keys, N = 3, R = W = 2, 100 ops/s, gossip, repair and invariant checks on, tracing off, one core"
    )?;
    for (nodes, load) in SIZES {
        let mut bench = Bench::new(nodes);
        let began = Instant::now();
        bench.run(load);
        let (took, events) = (began.elapsed(), bench.steps());
        // Counts and rates are far below 2^53.
        let rate = (events as f64 / took.as_secs_f64()) as u64;
        writeln!(
            out,
            "{nodes:>3} nodes: {} in {}, {:.0} times real time, {} events, {} per second, {} ns each",
            duration(load),
            duration(took),
            load.as_secs_f64() / took.as_secs_f64(),
            number(events),
            number(rate),
            took.as_nanos() / u128::from(events.max(1))
        )?;
        out.flush()?;
    }
    Ok(())
}
