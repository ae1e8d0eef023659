//! The methods of [`Cluster`] that control its nodes and its network.

use quorate_core::event::EventKind;
use quorate_core::id::NodeId;
use quorate_sim::{Action, LayoutChange};
use wasm_bindgen::prelude::*;

use crate::Cluster;
use crate::convert::{invalid, read};
use crate::options::{self, LinkOptions};

/// Maximum step of a wall clock, in milliseconds: a year.
const SKEW_MS_MAX: i64 = 365 * 86_400_000;

#[wasm_bindgen]
impl Cluster {
    /// Crashes a node's process.
    ///
    /// # Errors
    /// The node or an option is unknown.
    pub fn crash(
        &mut self,
        node: &str,
        #[wasm_bindgen(unchecked_optional_param_type = "CrashOptions")] options: JsValue,
    ) -> Result<(), JsError> {
        let node = self.node(node)?;
        let disk = read::<options::CrashOptions>(options)?.disk;
        self.apply(Action::Crash { node, disk });
        Ok(())
    }

    /// Shuts a node down gracefully.
    ///
    /// # Errors
    /// The node is unknown.
    pub fn stop(&mut self, node: &str) -> Result<(), JsError> {
        self.apply(Action::Stop { node: self.node(node)? });
        Ok(())
    }

    /// Restarts a crashed or stopped node.
    ///
    /// # Errors
    /// The node is unknown.
    pub fn restart(&mut self, node: &str) -> Result<(), JsError> {
        self.apply(Action::Restart { node: self.node(node)? });
        Ok(())
    }

    /// Pauses a node's process. Its inputs are queued until it resumes.
    ///
    /// # Errors
    /// The node is unknown.
    pub fn pause(&mut self, node: &str) -> Result<(), JsError> {
        self.apply(Action::Pause { node: self.node(node)? });
        Ok(())
    }

    /// Resumes a paused node.
    ///
    /// # Errors
    /// The node is unknown.
    pub fn resume(&mut self, node: &str) -> Result<(), JsError> {
        self.apply(Action::Resume { node: self.node(node)? });
        Ok(())
    }

    /// Delays every input of a node's process by `ms` milliseconds; 0 removes the delay.
    ///
    /// # Errors
    /// The node is unknown, or `ms` is out of range.
    pub fn slow(&mut self, node: &str, ms: f64) -> Result<(), JsError> {
        let (node, by) = (self.node(node)?, options::latency(ms).map_err(invalid)?);
        self.apply(Action::Slow { node, by });
        Ok(())
    }

    /// Steps a node's wall clock by `ms` milliseconds; a negative step goes backwards.
    ///
    /// # Errors
    /// The node is unknown, or `ms` is not a whole number within a year.
    pub fn skew(&mut self, node: &str, ms: f64) -> Result<(), JsError> {
        let jump_ms =
            options::whole("a clock's step in milliseconds", ms, -SKEW_MS_MAX..=SKEW_MS_MAX).map_err(invalid)?;
        self.apply(Action::Clock { node: self.node(node)?, jump_ms, drift_ppm: 0 });
        Ok(())
    }

    /// Adds a node to the cluster.
    pub fn add(&mut self) {
        self.apply(Action::Add);
    }

    /// Decommissions a node: it hands off its data and leaves the cluster.
    ///
    /// # Errors
    /// The node is unknown or not running, or too few owners would remain.
    pub fn leave(&mut self, node: &str) -> Result<(), JsError> {
        let node = self.node(node)?;
        let seen = self.dropped + self.events.len();
        self.apply(Action::Layout { node: node.clone(), change: LayoutChange::Leave });
        let newest = self.events.last().filter(|_| self.dropped + self.events.len() > seen);
        match newest.map(|event| &event.kind) {
            Some(EventKind::ChangeSpared { reason }) => Err(invalid(format!("{node} cannot leave: {reason}"))),
            _ => Ok(()),
        }
    }

    /// Partitions the network: messages are delivered only within each group. Unlisted nodes form one more group.
    ///
    /// # Errors
    /// `groups` is not an array of arrays of node names, or a node is unknown.
    pub fn partition(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "string[][]")] groups: JsValue,
    ) -> Result<(), JsError> {
        let groups: Vec<Vec<String>> = serde_wasm_bindgen::from_value(groups).map_err(|error| {
            JsError::new(&format!("groups are lists of node names, like [[\"A\"], [\"B\"]]: {error}"))
        })?;
        let named = groups.iter().map(|group| group.iter().map(|name| self.node(name)).collect());
        let groups = named.collect::<Result<Vec<Vec<NodeId>>, JsError>>()?;
        self.apply(Action::Partition { groups });
        Ok(())
    }

    /// Configures one direction of a link.
    ///
    /// # Errors
    /// A node or an option is unknown, the loss is outside 0 to 1, or the latency is out of range.
    pub fn link(
        &mut self,
        from: &str,
        to: &str,
        #[wasm_bindgen(unchecked_param_type = "LinkOptions")] options: JsValue,
    ) -> Result<(), JsError> {
        let options = read::<LinkOptions>(options)?;
        let loss_per_million = options::per_million(options.loss).map_err(invalid)?;
        let latency = options::latency(options.latency).map_err(invalid)?;
        let (from, to) = (self.node(from)?, self.node(to)?);
        self.apply(Action::Link { from, to, cut: options.down, loss_per_million, latency });
        Ok(())
    }

    /// Heals the network by resetting every link to its initial state.
    pub fn heal(&mut self) {
        self.apply(Action::Heal);
    }
}
