//! JavaScript bindings for the cluster simulator, for browsers, Workers and Node. This thin layer converts plain
//! objects into simulator actions, and view state into plain objects. It has no logic of its own, and returns no number
//! that JavaScript cannot represent.

mod allocator;
mod bench;
mod changes;
mod convert;
mod faults;
mod lab;
mod options;
mod response;
mod strong;
mod transaction;
mod types;

use std::time::Duration;

use quorate_core::event::Event;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_sim::{Action, ClientOperation, Recorded, Schedule, Setting, Step, World};
use serde::Serialize;
use wasm_bindgen::prelude::*;

use convert::{invalid, key_of, plain, read};
use options::{ListOptions, NewCluster, RequestOptions};
use response::{Method, Pending};

/// Maximum number of events retained for [`Cluster::events`]. The oldest are dropped first.
const EVENTS_MAX: usize = 100_000;
/// Maximum duration that one call can simulate, in milliseconds: a day.
const RUN_MS_MAX: f64 = 86_400_000.0;

/// A simulated cluster. The same options and calls produce the same run on every platform.
#[wasm_bindgen]
#[derive(Clone)]
pub struct Cluster {
    world: World,
    /// The actions applied so far, from which the run can be replayed.
    schedule: Schedule,
    events: Vec<Event>,
    /// Number of events dropped before the first retained one.
    dropped: usize,
}

#[wasm_bindgen]
impl Cluster {
    /// Creates a cluster and starts its nodes. Every option has a default.
    ///
    /// # Errors
    /// An option is unknown or out of range.
    #[wasm_bindgen(constructor)]
    pub fn new(
        #[wasm_bindgen(unchecked_optional_param_type = "ClusterOptions")] options: JsValue,
    ) -> Result<Self, JsError> {
        let setting = read::<NewCluster>(options)?.setting().map_err(invalid)?;
        Ok(Self::of(setting))
    }

    /// Returns the simulated time, in milliseconds since the cluster started.
    #[wasm_bindgen(getter)]
    #[must_use]
    pub fn now(&self) -> f64 {
        Duration::from_nanos(self.world.now().0).as_secs_f64() * 1_000.0
    }

    /// Advances simulated time by `ms` milliseconds.
    ///
    /// # Errors
    /// `ms` is not a duration between zero and one day.
    pub fn run(&mut self, ms: f64) -> Result<(), JsError> {
        if !(0.0..=RUN_MS_MAX).contains(&ms) {
            return Err(JsError::new(&format!("run takes 0 to {RUN_MS_MAX} milliseconds, not {ms}")));
        }
        self.world.run_until(self.world.now() + Duration::from_secs_f64(ms / 1_000.0));
        self.collect_events();
        Ok(())
    }

    /// Runs the next simulator event. Returns its time in milliseconds, or undefined if no event is pending.
    pub fn step(&mut self) -> Option<f64> {
        self.world.step()?;
        self.collect_events();
        Some(self.now())
    }

    /// Starts a write of a string. The response takes simulated time, so this returns the ID of the operation in
    /// [`Cluster::view`].
    ///
    /// # Errors
    /// The node or an option is unknown, the key is invalid, or the TTL is out of range.
    pub fn put(
        &mut self,
        node: &str,
        key: &str,
        value: String,
        #[wasm_bindgen(unchecked_optional_param_type = "RequestOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let operation = ClientOperation::Put { key: key_of(key)?, value, informed: false };
        self.submit(node, read(options)?, operation)
    }

    /// Starts a read. Returns the operation ID, like [`Cluster::put`].
    ///
    /// # Errors
    /// The node or an option is unknown, or the key is invalid.
    pub fn get(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_optional_param_type = "RequestOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let operation = ClientOperation::Get { key: key_of(key)? };
        self.submit(node, read(options)?, operation)
    }

    /// Starts a delete. Returns the operation ID, like [`Cluster::put`].
    ///
    /// # Errors
    /// The node or an option is unknown, or the key is invalid.
    pub fn delete(
        &mut self,
        node: &str,
        key: &str,
        #[wasm_bindgen(unchecked_optional_param_type = "RequestOptions")] options: JsValue,
    ) -> Result<f64, JsError> {
        let operation = ClientOperation::Delete { key: key_of(key)?, informed: false };
        self.submit(node, read(options)?, operation)
    }

    /// Starts a listing of the eventual keys with a prefix. Returns a handle for [`Cluster::wait`].
    ///
    /// # Errors
    /// The node or an option is unknown.
    // Its result type depends on `values`, so `types` declares it.
    #[wasm_bindgen(skip_typescript)]
    pub fn list(&mut self, node: &str, options: JsValue) -> Result<JsValue, JsError> {
        let ListOptions { prefix, values } = read(options)?;
        let (id, node) = (self.next_request_id(), self.node(node)?);
        self.apply(Action::ListPrefix { id, node, prefix: prefix.unwrap_or_default(), values });
        plain(&Pending { id, method: Method::List })
    }

    /// Returns the current state of the cluster.
    ///
    /// # Errors
    /// A number is too large for JavaScript.
    #[wasm_bindgen(unchecked_return_type = "ClusterView")]
    pub fn view(&self) -> Result<JsValue, JsError> {
        let view = self.world.view();
        let converted = plain(&view)?;
        let operations: js_sys::Array = js_sys::Reflect::get(&converted, &"operations".into()).unwrap_throw().into();
        for (operation, object) in view.operations.iter().zip(operations.iter()) {
            let merged = operation.merged.as_ref().map_or(JsValue::NULL, response::parsed);
            js_sys::Reflect::set(&object, &"merged".into(), &merged).unwrap_throw();
        }
        Ok(converted)
    }

    /// Returns a key's placement and the versions that each node stores, or null if there is no ring yet.
    ///
    /// # Errors
    /// The key is invalid.
    #[wasm_bindgen(unchecked_return_type = "KeyView | null")]
    pub fn key(&self, key: &str) -> Result<JsValue, JsError> {
        plain(&self.world.key_view(&key_of(key)?))
    }

    /// Returns the events from number `since` on, and the `since` for the next call. The latest 100,000 are retained.
    ///
    /// # Errors
    /// A number is too large for JavaScript.
    #[wasm_bindgen(unchecked_return_type = "EventPage")]
    pub fn events(&self, since: Option<u32>) -> Result<JsValue, JsError> {
        #[derive(Serialize)]
        struct Page<'a> {
            next: usize,
            events: &'a [Event],
        }
        let since = usize::try_from(since.unwrap_or(0)).unwrap_or(usize::MAX);
        let skipped = since.saturating_sub(self.dropped).min(self.events.len());
        plain(&Page { next: self.dropped + self.events.len(), events: &self.events[skipped..] })
    }

    /// Returns a verdict for each consistency guarantee (holds, broken or unknown), with the operation that
    /// demonstrates it.
    ///
    /// # Errors
    /// A number is too large for JavaScript.
    #[wasm_bindgen(unchecked_return_type = "Finding[]")]
    pub fn verdicts(&self) -> Result<JsValue, JsError> {
        plain(&self.world.findings())
    }

    /// Exports the run's initial setting and actions as a file, which the playground and `quorate sim --scenario` can
    /// also open.
    ///
    /// # Errors
    /// A number is too large for JavaScript.
    pub fn export(&self) -> Result<Vec<u8>, JsError> {
        let (moment, schedule) = (Some(self.world.now()), self.schedule.clone());
        let text = js_sys::JSON::stringify(&plain(&Recorded { about: String::new(), moment, schedule })?);
        text.map(|text| String::from(text).into_bytes()).map_err(|_| JsError::new("cannot serialize the run"))
    }

    /// Imports an exported run, replaying it from the start up to the time of the export.
    ///
    /// # Errors
    /// The file is not an exported run, or the run exceeds 64 nodes or 24 hours.
    #[wasm_bindgen(js_name = import)]
    pub fn import_run(bytes: &[u8]) -> Result<Self, JsError> {
        let value = core::str::from_utf8(bytes).ok().and_then(|text| js_sys::JSON::parse(text).ok());
        let recorded = value.and_then(|value| serde_wasm_bindgen::from_value::<Recorded>(value).ok());
        let recorded = recorded.ok_or_else(|| JsError::new("not an exported run: import takes what export gave"))?;
        let last = recorded.schedule.steps.last().map_or(Time::ZERO, |step| step.at);
        let moment = recorded.moment.unwrap_or(last);
        if !recorded.schedule.is_playable() || moment > Time::ZERO + Schedule::DURATION_MAX {
            return Err(JsError::new("a run must have at most 64 nodes and 24 hours, with its steps in time order"));
        }
        let mut cluster = Self::of(recorded.schedule.setting);
        for step in recorded.schedule.steps {
            cluster.world.run_until(step.at);
            cluster.apply(step.action);
        }
        cluster.world.run_until(moment);
        cluster.collect_events();
        Ok(cluster)
    }

    /// Returns an independent copy of the cluster in its current state.
    #[must_use]
    pub fn fork(&self) -> Self {
        self.clone()
    }

    /// Returns the hash of the run so far, as 16 hexadecimal digits.
    #[must_use]
    pub fn hash(&self) -> String {
        hexadecimal(self.world.hash())
    }
}

impl Cluster {
    fn of(setting: Setting) -> Self {
        let world = World::new(&setting);
        Self { world, schedule: Schedule { setting, steps: Vec::new() }, events: Vec::new(), dropped: 0 }
    }

    fn apply(&mut self, action: Action) {
        // Run all events due now first, so that the timestamp alone determines where the action falls on replay.
        self.world.run_until(self.world.now());
        self.world.apply(&action);
        self.schedule.steps.push(Step { at: self.world.now(), action });
        self.collect_events();
    }

    fn submit(&mut self, node: &str, request: RequestOptions, operation: ClientOperation) -> Result<f64, JsError> {
        let node = self.node(node)?;
        let RequestOptions { client, r, w, strict, informed, ttl_s } = request;
        let is_write = matches!(operation, ClientOperation::Put { .. } | ClientOperation::Change { .. });
        let ttl_s = options::ttl(ttl_s, is_write).map_err(invalid)?;
        self.apply(quorate_sim::ConsistencyOptions { r, w, strict, informed, ttl_s }.request(client, node, operation));
        let operations = self.world.view().operations;
        let newest = operations.last().ok_or_else(|| JsError::new("the operation was not started"))?;
        // Operation IDs count up from one, and no run reaches 2^32.
        Ok(f64::from(u32::try_from(newest.id).unwrap_or(u32::MAX)))
    }

    fn node(&self, name: &str) -> Result<NodeId, JsError> {
        let nodes = self.world.view().nodes;
        let found = nodes.iter().find(|node| node.node.as_str() == name);
        found.map(|node| node.node.clone()).ok_or_else(|| {
            let names: Vec<_> = nodes.iter().map(|node| node.node.as_str()).collect();
            JsError::new(&format!("there is no node {name:?}; there are {}", names.join(", ")))
        })
    }

    fn collect_events(&mut self) {
        self.events.append(&mut self.world.take_events());
        let excess = self.events.len().saturating_sub(EVENTS_MAX);
        self.events.drain(..excess);
        self.dropped += excess;
    }
}

/// Returns the run hashes of `count` seeds, starting at `first_seed`. They are the same natively and in WebAssembly.
#[wasm_bindgen]
#[must_use]
pub fn hashes(first_seed: u32, count: u32) -> Vec<String> {
    let first = u64::from(first_seed);
    (first..first + u64::from(count)).map(|seed| hexadecimal(quorate_sim::fingerprint(seed))).collect()
}

fn hexadecimal(hash: u64) -> String {
    format!("{hash:016x}")
}
