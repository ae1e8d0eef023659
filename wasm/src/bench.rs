//! Workloads for benchmarking the simulator as WebAssembly: a steady load on a fault-free cluster, and a gossip-only
//! cluster. Timing is left to JavaScript.

use std::time::Duration;

use wasm_bindgen::prelude::*;

/// A cluster under load: 10,000 keys, 100 operations a second, no events recorded.
#[wasm_bindgen]
pub struct Bench(quorate_sim::Bench);

#[wasm_bindgen]
impl Bench {
    /// Creates a cluster of 1 to 64 nodes in which every key has been written once.
    ///
    /// # Errors
    /// The number of nodes is out of range.
    #[wasm_bindgen(constructor)]
    pub fn new(nodes: u8) -> Result<Self, JsError> {
        if !(1..=64).contains(&nodes) {
            return Err(JsError::new(&format!("a benchmark cluster needs 1 to 64 nodes, not {nodes}")));
        }
        Ok(Self(quorate_sim::Bench::new(nodes.into())))
    }

    /// Runs the load for `seconds` of simulated time.
    pub fn run(&mut self, seconds: u32) {
        self.0.run(Duration::from_secs(seconds.into()));
    }

    /// Returns the number of simulator events under load so far: message deliveries, timers and disk completions.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn things(&self) -> f64 {
        // Exact up to 2^53, which the fastest run would take weeks to reach.
        self.0.steps() as f64
    }
}

/// A cluster whose members only gossip.
#[wasm_bindgen]
pub struct Gossip(quorate_sim::gossip::Cluster);

#[wasm_bindgen]
impl Gossip {
    /// Creates a cluster of 2 to 10,000 members that have already joined.
    ///
    /// # Errors
    /// The number of members is out of range.
    #[wasm_bindgen(constructor)]
    pub fn new(nodes: u32) -> Result<Self, JsError> {
        if !(2..=10_000).contains(&nodes) {
            return Err(JsError::new(&format!("a gossip cluster needs 2 to 10,000 members, not {nodes}")));
        }
        let setting = quorate_sim::gossip::Setting { nodes, loss_per_million: 0, seed: 0, lifeguard: true };
        Ok(Self(quorate_sim::gossip::Cluster::new(setting)))
    }

    /// Advances simulated time by `seconds`.
    pub fn run(&mut self, seconds: u32) {
        self.0.run(Duration::from_secs(seconds.into()));
    }

    /// Returns the number of simulator events so far: message deliveries and timers.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn happenings(&self) -> f64 {
        // Exact up to 2^53, which the fastest run would take weeks to reach.
        self.0.event_count() as f64
    }
}
