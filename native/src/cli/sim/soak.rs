//! `quorate sim --soak`: runs the simulated soak test, and prints its samples and its result.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use quorate_sim::Setting;
use quorate_sim::soak::{JUDGED_FROM, Report, Soak};

use super::summary::{self, number};

/// The interval between samples, and the number of samples per printed line.
const SAMPLE_INTERVAL: Duration = Duration::from_mins(10);
const SAMPLES_PER_LINE: u32 = 6;

/// Returns true if the test has passed.
pub(super) fn run(setting: &Setting, length: Duration, out: &mut impl Write) -> io::Result<bool> {
    let (seed, shown) = (setting.seed, humantime::format_duration(length));
    writeln!(out, "seed {seed}, {shown} of mixed load on three nodes; A and B restart in turn")?;
    let (mut soak, began) = (Soak::new(setting), Instant::now());
    let names: String = soak.run_until(Duration::ZERO).values.iter().map(|(name, _)| format!("{name:>10}")).collect();
    writeln!(out, "  time{names}    took")?;
    for index in 1.. {
        let until = length.min(SAMPLE_INTERVAL * index);
        let sample = soak.run_until(until);
        let is_last = until == length || soak.is_broken();
        if is_last || index.is_multiple_of(SAMPLES_PER_LINE) {
            let values: String = sample.values.iter().map(|(_, value)| format!("{value:>10}")).collect();
            let minutes = sample.at.as_secs() / 60;
            writeln!(out, "{:>3}:{:02}{values}{:>6} s", minutes / 60, minutes % 60, began.elapsed().as_secs())?;
            out.flush()?;
        }
        if is_last {
            break;
        }
    }
    let report = soak.conclude();
    writeln!(out, "\n{}", summary::table(&report.verdict.tally, report.verdict.simulated, began.elapsed()))?;
    print_trends(&report, out)?;
    let failures = report.failures();
    failures.iter().try_for_each(|failure| writeln!(out, "{failure}"))?;
    let end = if failures.is_empty() { "every invariant held" } else { "FAILED" };
    writeln!(out, "quorate sim --soak --seed {seed} --for '{shown}': {end}; hash {:016x}", report.verdict.hash)?;
    Ok(failures.is_empty())
}

fn print_trends(report: &Report, out: &mut impl Write) -> io::Result<()> {
    if report.trends.is_empty() {
        let needed = humantime::format_duration(JUDGED_FROM);
        return writeln!(out, "flatness was NOT judged: that needs a run of at least {needed}");
    }
    writeln!(out, "means of the first and second half after the warm-up:")?;
    report.trends.iter().try_for_each(|trend| {
        let [before, after] = [trend.before, trend.after].map(|mean| number(mean as u64));
        writeln!(out, "  {:<10}{before:>12}{after:>12}  {}", trend.name, if trend.is_flat() { "flat" } else { "GROWS" })
    })
}
