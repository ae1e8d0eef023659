//! `quorate sim --growth`: the cost of growing a cluster, as a table.

use std::io::{self, Write};
use std::time::Instant;

use quorate_sim::Setting;
use quorate_sim::growth::{self, Cost};

use super::summary::number;

/// Measures each size. Returns false if a cluster did not settle.
pub(super) fn run(sizes: &[u16], out: &mut impl Write) -> io::Result<bool> {
    writeln!(out, "| nodes | simulated time | layout changes | messages per node | kB per node | time to simulate |")?;
    writeln!(out, "| ---: | ---: | ---: | ---: | ---: | ---: |")?;
    for &nodes in sizes {
        let began = Instant::now();
        let Some(Cost { took, layouts, messages, bytes, .. }) =
            growth::measure(nodes.into(), Setting::default().placement, 1)
        else {
            writeln!(out, "{nodes} nodes did not settle")?;
            return Ok(false);
        };
        let [messages, kilobytes] = [messages, bytes / 1_000].map(|total| number(total / u64::from(nodes)));
        writeln!(out, "| {nodes} | {took:.1?} | {layouts} | {messages} | {kilobytes} | {:.1?} |", began.elapsed())?;
        out.flush()?;
    }
    Ok(true)
}
