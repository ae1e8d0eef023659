//! Test data: one key, whose writes are identified by the counters of one actor.

use quorate_core::causality::{Dot, VersionVector};
use quorate_core::id::{ActorId, Key};
use quorate_core::value::Value;

pub(super) fn cart() -> Key {
    crate::fixtures::key("cart")
}

pub(super) fn dot(counter: u64) -> Dot {
    Dot { actor: ActorId(1), counter }
}

pub(super) fn vector(counters: &[u64]) -> VersionVector {
    let mut vector = VersionVector::new();
    counters.iter().for_each(|counter| _ = vector.insert(dot(*counter)));
    vector
}

pub(super) fn value(counter: u64) -> Value {
    Value::json(alloc::format!("{counter}"))
}
