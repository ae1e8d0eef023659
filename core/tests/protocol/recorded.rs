//! Replays saved schedules and seeds.
//!
//! Each file in `core/tests/schedules` is a schedule that once violated an invariant, and describes the bug. To add
//! one, generate it with `quorate sim --seed SEED --seeds 1 --minimize` (or `--scenario FILE --minimize`). Name the
//! file after the failure, and describe the violation and its cause in `about`.
//!
//! Each file in `core/tests/planted` exposes one planted bug. `cargo xtask bugs` writes them.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_core::planted::{PlantedBug, RegionBug};
use quorate_protocol::{repetitions, schedules};
use quorate_sim::{Invariant, Mode, Recorded, Schedule};
use serde_json::json;

/// A change to the protocol shifts the simulator's random draws, so a planted bug's steps get this many timings.
const TIMINGS: u64 = 20;

fn read(file: &Path) -> Recorded {
    let name = file.display();
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{name}: {error}"));
    let recorded: Recorded = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert!(!recorded.about.is_empty(), "{name} needs a description in `about`");
    recorded
}

fn assert_no_violation(schedules: impl Iterator<Item = (String, Schedule)>) {
    let mut verdicts: Vec<_> = schedules.map(|(name, schedule)| (name, schedule.run_and_check().violations)).collect();
    assert!(!verdicts.is_empty(), "there are schedules");
    verdicts.retain(|(_, violations)| !violations.is_empty());
    assert!(verdicts.is_empty(), "{verdicts:#?}");
}

#[test]
fn recorded_schedules_violate_no_invariant() {
    let entries = fs::read_dir(schedules()).expect("the directory of schedules");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("an entry").path()).collect();
    files.sort();
    assert_no_violation(files.iter().map(|file| (file.display().to_string(), read(file).schedule)));
}

/// Any change to the generator gives a seed another run, so the old ones are little more than further seeds.
#[test]
fn seeds_that_have_failed_violate_no_invariant() {
    let lines = include_str!("../failed-seeds.txt").lines().filter(|line| !line.starts_with('#'));
    let latest = lines.rev().take(repetitions(10, usize::MAX));
    assert_no_violation(latest.map(|line| {
        let (seed, mode) = match line.split_once(' ') {
            None => (line, Mode::Safety),
            Some((seed, "--liveness")) => (seed, Mode::Liveness),
            Some((seed, "--reconfigure")) => (seed, Mode::Reconfiguration),
            Some((seed, "--strong")) => (seed, Mode::Strong),
            Some((seed, "--crdt")) => (seed, Mode::Crdt),
            Some(_) => panic!("unknown mode in {line:?}"),
        };
        (line.to_owned(), Schedule::swarm(seed.parse().expect(line), mode))
    }));
}

#[test]
fn every_planted_bug_violates_an_invariant_that_holds_without_it() {
    let (mut missed, mut controls) = (Vec::new(), Vec::new());
    let bugs = PlantedBug::ALL.into_iter().map(|bug| json!(bug));
    let region_bugs = RegionBug::ALL.iter().map(|bug| json!(bug));
    for bug in bugs.chain(region_bugs) {
        let name = bug.as_str().expect("text").to_owned();
        let Recorded { about, mut schedule, .. } = read(&schedules().with_file_name(format!("planted/{name}.json")));
        assert!(json!(schedule).to_string().contains(&bug.to_string()), "the schedule plants {name}");
        let invariant: Invariant = serde_json::from_value(about.split(':').next().into()).expect(&about);
        let is_detected = (schedule.setting.seed..schedule.setting.seed + TIMINGS).any(|seed| {
            schedule.setting.seed = seed;
            schedule.breaks(invariant).is_some()
        });
        schedule.remove_bugs();
        if is_detected { controls.push((name, schedule)) } else { missed.push(name) }
    }
    assert!(missed.is_empty(), "no longer detected; search again with `cargo xtask bugs {}`", missed.join(" "));
    assert_no_violation(controls.into_iter());
}
