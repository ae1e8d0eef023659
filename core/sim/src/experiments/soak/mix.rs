//! The requests of the soak test, about fifteen a second. The live data is bounded, so any growth is the cluster's.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use quorate_core::change::{Edit, Text};
use quorate_core::id::{Key, NodeId, RequestKey};
use quorate_core::rng::Rng;

use super::NODES;
use crate::check::CRDT_PREFIX;
use crate::{Action, ClientOperation, ProgramCommand, RequestOptions, StrongOperation, node_name};

/// The numbers of keys that are overwritten, that are written only once, and that have large values.
const HOT_KEYS: u64 = 50;
const COLD_KEYS: u64 = 100;
const LARGE_KEYS: u64 = 5;
const LARGE_BYTES: usize = 10_000;
/// The checker's model copies all strong keys for each revision, so there are few.
const STRONG_KEYS: u64 = 10;
const SET_MEMBERS: u64 = 20;
const TTL_S: u64 = 30;
const STRONG_TTL_MS: u32 = 5_000;
/// The time for which a short-lived CRDT is changed. Its increments are powers of four, which must fit 63 bits.
const CRDT_LASTS_S: u64 = 30;
/// Each watcher, with the interval between its watches and their duration, in seconds.
const WATCHES: [(&str, u64, u64); 2] = [("short watch", 10, 3), ("long watch", 3_600, 3_600)];
const GAP_MAX_MS: u64 = 40;

/// The generator of requests.
#[derive(Clone, Debug)]
pub(super) struct Mix {
    rng: Rng,
    actions: Vec<Action>,
}

impl Mix {
    pub(super) fn new(seed: u64) -> Self {
        Self { rng: Rng::labelled(seed, "soak"), actions: Vec::new() }
    }

    /// Returns the requests of one second.
    pub(super) fn requests(&mut self, second: u64) -> Vec<Action> {
        self.lasting_keys(second);
        self.transient_keys(second);
        self.crdts(second);
        self.strong_keys(second);
        self.locks_and_programs(second);
        self.rng.shuffle(&mut self.actions);
        core::mem::take(&mut self.actions)
    }

    /// Returns the time until the next request. It is short enough for requests to overlap.
    pub(super) fn gap(&mut self) -> Duration {
        Duration::from_millis(self.rng.below(GAP_MAX_MS))
    }

    pub(super) fn node(&mut self) -> NodeId {
        node_name(u8::try_from(self.rng.below(NODES.into())).expect("few nodes"))
    }

    fn lasting_keys(&mut self, second: u64) {
        let put = |name: String, bytes, informed| ClientOperation::Put {
            key: key(&name),
            value: format!("{second:bytes$}"),
            informed,
        };
        let get = |name: String| ClientOperation::Get { key: key(&name) };
        self.send(put(format!("hot-{}", second % HOT_KEYS), 100, second.is_multiple_of(3)), None);
        let read = self.rng.below(HOT_KEYS);
        self.send(get(format!("hot-{read}")), None);
        let (cold, large) = (format!("cold-{}", second % COLD_KEYS), format!("large-{}", second / 10 % LARGE_KEYS));
        match second % 10 {
            _ if second < COLD_KEYS => self.send_with_retries(put(cold, 100, false), None),
            0 => self.send(put(large, LARGE_BYTES, false), None),
            5 => self.send(get(large), None),
            _ => self.send(get(cold), None),
        }
    }

    /// Writes a new key, which either expires or is deleted. Reads one before or after its end.
    fn transient_keys(&mut self, second: u64) {
        let of = |second: u64| key(&format!("transient-{second}"));
        let expires = |second: u64| second.is_multiple_of(2);
        let put = ClientOperation::Put { key: of(second), value: format!("{second}"), informed: false };
        self.send_with_retries(put, expires(second).then_some(TTL_S));
        if let Some(written) = second.checked_sub(TTL_S).filter(|written| !expires(*written)) {
            self.send_with_retries(ClientOperation::Delete { key: of(written), informed: false }, None);
        }
        let age = self.rng.below(2 * TTL_S);
        self.send(ClientOperation::Get { key: of(second.saturating_sub(age)) }, None);
    }

    /// Changes a counter or a set that soon expires, and a set with ever new members that stays.
    fn crdts(&mut self, second: u64) {
        let (generation, step) = (second / CRDT_LASTS_S, second % CRDT_LASTS_S);
        let member = |number: u64| -> BTreeSet<Text> { [Text::from(format!("m{number}"))].into() };
        let edit = match generation % 2 {
            0 => Edit::Add(1 << (2 * step)),
            _ => Edit::Set { insert: member(step + 5), remove: member(step) },
        };
        let expiring = key(&format!("{CRDT_PREFIX}{generation}"));
        self.send(ClientOperation::Change { key: expiring.clone(), change: edit.into() }, Some(TTL_S));
        if second.is_multiple_of(5) {
            self.send(ClientOperation::Get { key: expiring }, None);
        }
        // A removal that fails is not retried, so each change removes a few older members too.
        let remove = (second.saturating_sub(SET_MEMBERS)..second).flat_map(member).collect();
        let edit = Edit::Set { insert: member(second + SET_MEMBERS), remove };
        self.send(ClientOperation::Change { key: key("set"), change: edit.into() }, None);
    }

    fn strong_keys(&mut self, second: u64) {
        let put = |key, informed, ttl_ms| StrongOperation::Put { key, value: format!("{second}"), informed, ttl_ms };
        let (hot, age) = (format!("hot-{}", self.rng.below(STRONG_KEYS)), self.rng.below(10));
        let (write, read) = match second % 3 {
            0 => (put(hot.clone(), second.is_multiple_of(2), None), hot),
            1 => (StrongOperation::Transfer { from: "debit".into(), to: "credit".into(), amount: 1 }, "credit".into()),
            _ => {
                let earlier = format!("transient-{}", second.saturating_sub(age) / 3);
                (put(format!("transient-{}", second / 3), false, Some(STRONG_TTL_MS.into())), earlier)
            }
        };
        self.send_strong("writer", write);
        self.send_strong("writer", StrongOperation::Get { key: read });
        for (client, every_s, lasts_s) in WATCHES {
            if second.is_multiple_of(every_s) {
                let lasts = Duration::from_secs(lasts_s);
                self.send_strong(client, StrongOperation::Follow { prefix: "hot".into(), watchers: 1, lasts });
            }
        }
    }

    /// Contends for a lock, by transactions and by programs, which stand for Redis commands.
    fn locks_and_programs(&mut self, second: u64) {
        let (key, ttl_ms) = (String::from("lock"), STRONG_TTL_MS);
        let run = |command, watches| StrongOperation::Run { commands: [command].into(), watches };
        let lock = match self.rng.below(8) {
            0 => StrongOperation::Delete { key },
            1 => StrongOperation::Renew { keys: [key].into(), ttl_ms: ttl_ms.into() },
            2..5 => StrongOperation::Acquire { key, ttl_ms: ttl_ms.into() },
            _ => run(ProgramCommand::Acquire { key, ttl_ms }, false),
        };
        self.send_strong(if second.is_multiple_of(2) { "one contender" } else { "another contender" }, lock);
        let program = match second % 3 {
            0 => StrongOperation::Read { keys: ["hot-0".into()].into() },
            step => run(ProgramCommand::Add { key: "visits".into(), amount: 1 }, step == 1),
        };
        self.send_strong("redis", program);
    }

    fn send(&mut self, operation: ClientOperation, ttl_s: Option<u64>) {
        self.push(operation, RequestOptions { ttl_s, ..RequestOptions::default() });
    }

    fn send_with_retries(&mut self, operation: ClientOperation, ttl_s: Option<u64>) {
        let request_key = Some(RequestKey(self.rng.u128()));
        self.push(operation, RequestOptions { ttl_s, request_key, retry: all_nodes(), ..RequestOptions::default() });
    }

    fn push(&mut self, operation: ClientOperation, options: RequestOptions) {
        let node = self.node();
        self.actions.push(Action::Client { client: "client".into(), node, operation, options });
    }

    fn send_strong(&mut self, client: &str, operation: StrongOperation) {
        let node = self.node();
        self.actions.push(Action::Strong { client: client.into(), node, operation, retry: all_nodes() });
    }
}

fn all_nodes() -> Vec<NodeId> {
    (0..NODES).map(node_name).collect()
}

fn key(name: &str) -> Key {
    Key::new(name).expect("a valid key")
}
