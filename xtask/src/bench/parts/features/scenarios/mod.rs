//! The features that are measured, grouped by the data that they need.

mod bulk;
mod collections;
mod commands;
mod keyspace;
mod large_collections;
mod recovery;
mod streams;
mod values;

use anyhow::Result;

use super::fixture::Fixture;
use super::load;
use super::meter::Cost;
use super::servers::Kind::{Eventual, Strong};

/// Features that run one after another on the same cluster. None may depend on an earlier one.
pub(super) struct Scenario {
    /// The usual size, and the large one.
    pub(super) sizes: [usize; 2],
    /// What the sizes count.
    pub(super) dimension: &'static str,
    pub(super) prepare: fn(&Fixture) -> Result<()>,
    pub(super) features: &'static [Feature],
}

/// A row of the table.
pub(super) struct Feature {
    pub(super) name: &'static str,
    /// What the cost is divided by.
    pub(super) unit: &'static str,
    pub(super) measure: fn(&mut Fixture) -> Result<Cost>,
}

impl Scenario {
    /// Returns the features that match one of the texts, or all if there is none.
    pub(super) fn select(&self, only: &[String]) -> Vec<&Feature> {
        self.features
            .iter()
            .filter(|feature| only.is_empty() || only.iter().any(|text| feature.matches(text)))
            .collect()
    }
}

impl Feature {
    const fn new(name: &'static str, unit: &'static str, measure: fn(&mut Fixture) -> Result<Cost>) -> Self {
        Self { name, unit, measure }
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.name.to_lowercase().contains(&text.to_lowercase())
    }
}

pub(super) const ALL: &[Scenario] = &[
    values::VALUES,
    values::COUNTERS,
    bulk::BATCHES,
    bulk::TRANSACTIONS,
    bulk::MANY_KEYS,
    bulk::ONE_KEY,
    collections::COLLECTIONS,
    large_collections::HASH,
    large_collections::SET,
    large_collections::LIST,
    large_collections::SORTED_SET,
    EVENTUAL_KEYS,
    STRONG_KEYS,
    keyspace::DELETED_KEYS,
    streams::FEED,
    streams::WATCHERS,
    streams::LOCKS,
    streams::EXPIRY,
    commands::MIRROR,
    commands::SIMULATOR,
];

const EVENTUAL_KEYS: Scenario = Scenario {
    sizes: [10_000, 100_000],
    dimension: "keys",
    prepare: |fixture| load::keys(fixture, Eventual),
    features: &[
        Feature::new("HTTP eventual listing in ring order", "key", |fixture| keyspace::list(fixture, "ring")),
        Feature::new("HTTP eventual listing in key order", "key", |fixture| keyspace::list(fixture, "key")),
        Feature::new("Redis eventual SCAN", "key", |fixture| keyspace::scan(fixture, Eventual)),
        Feature::new("Redis eventual DBSIZE", "command", |fixture| keyspace::count(fixture, Eventual)),
        Feature::new("Redis eventual RANDOMKEY", "command", |fixture| keyspace::random_key(fixture, Eventual)),
        Feature::new("CLI keys", "key", commands::keys),
        Feature::new("CLI get", "command", commands::get),
        Feature::new("CLI put", "command", commands::put),
        Feature::new("CLI eventual backup", "key", commands::backup),
        Feature::new("CLI eventual restore", "key", |fixture| commands::restore(fixture, Eventual)),
        // These two change the cluster, so they come last.
        Feature::new("start after kill -9", "start", recovery::restart),
        Feature::new("joining node", "key", recovery::join),
    ],
};

const STRONG_KEYS: Scenario = Scenario {
    sizes: [10_000, 100_000],
    dimension: "keys",
    prepare: |fixture| load::keys(fixture, Strong),
    features: &[
        Feature::new("HTTP strong listing", "key", keyspace::list_strong),
        Feature::new("Redis strong SCAN", "key", |fixture| keyspace::scan(fixture, Strong)),
        Feature::new("Redis strong DBSIZE", "command", |fixture| keyspace::count(fixture, Strong)),
        Feature::new("Redis strong INFO keyspace", "command", keyspace::info),
        Feature::new("Redis strong RANDOMKEY", "command", |fixture| keyspace::random_key(fixture, Strong)),
        Feature::new("CLI strong backup", "key", commands::backup),
        Feature::new("CLI strong restore", "key", |fixture| commands::restore(fixture, Strong)),
        Feature::new("CLI import", "key", commands::import),
    ],
};
