//! The core against the executable model of eventual keys. `QUORATE_MODEL_DEPTH` sets the length of the histories.

use std::{env, thread};

use quorate_core::config::Config;
use quorate_core::planted::PlantedBug;
use quorate_protocol::repetitions;
use quorate_sim::model;

#[test]
fn every_short_history_reads_as_in_the_model() {
    let depth = match env::var("QUORATE_MODEL_DEPTH") {
        Ok(depth) => depth.parse().expect("a number of operations"),
        Err(_) => repetitions(2, 3),
    };
    thread::scope(|scope| {
        for part in 0..model::PARTS {
            scope.spawn(move || {
                let count = model::check_all(depth, part, Config::default()).unwrap_or_else(|error| panic!("{error}"));
                println!("part {part}: {count} histories");
            });
        }
    });
}

#[test]
fn long_histories_read_as_in_the_model() {
    let delete_replaces_an_unreceived_reset = 8_005_200_000_143;
    let owners_connect_just_after_a_clock_poll = 5_300_005_417;
    let context_shows_a_run_that_was_reset = 7_100_013_838;
    let failed = [
        delete_replaces_an_unreceived_reset,
        owners_connect_just_after_a_clock_poll,
        context_shows_a_run_that_was_reset,
    ];
    for seed in (0..200).chain(failed) {
        assert_eq!(model::check_random(seed, Config::default()), Ok(()), "seed {seed}");
    }
}

#[test]
fn long_histories_in_three_regions_read_as_in_the_model() {
    for seed in 0..100 {
        assert_eq!(model::check_random_in_regions(seed, Config::default()), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_model_detects_planted_bugs() {
    for bug in [
        PlantedBug::DeletedCounterIsNotReset,
        PlantedBug::ExpiredCounterIsNotReset,
        PlantedBug::ExpireRewritesValue,
        PlantedBug::IncrementCarriesExpiry,
    ] {
        let config = Config { planted: Some(bug), ..Config::default() };
        assert!(model::check_all(3, 0, config.clone()).is_err(), "{bug:?}");
        assert!((0..200).any(|seed| model::check_random(seed, config.clone()).is_err()), "{bug:?}");
    }
}
