//! When two responses count as the same. They may differ only in what Redis leaves unspecified: the order of a set or
//! hash, random choices, and the time that has passed.

use super::super::client::Value;
use super::generator::Target;
use super::grammar::CALLERS;

/// The most time between the execution of a command by one server and by the other, in milliseconds.
const DELAY_MS_MAX: u64 = 60_000;
/// After these words, each server names its own limit.
const TOO_LARGE: &str = "string exceeds maximum allowed size";

/// Returns the name of a command in lower case, or of the command that it calls through a script.
pub(super) fn name(args: &[Vec<u8>]) -> String {
    let is_caller = args.get(1).is_some_and(|script| CALLERS.iter().any(|caller| caller.as_bytes() == script));
    String::from_utf8_lossy(&args[if is_caller { 3 } else { 0 }]).to_lowercase()
}

pub(super) fn are_equivalent(target: Target, args: &[Vec<u8>], redis: &Value, quorate: &Value) -> bool {
    match (name(args).as_str(), redis, quorate) {
        ("ttl" | "expiretime", Value::Integer(a @ 1..), Value::Integer(b)) => a.abs_diff(*b) <= DELAY_MS_MAX / 1_000,
        ("pttl" | "pexpiretime", Value::Integer(a @ 1..), Value::Integer(b)) => a.abs_diff(*b) <= DELAY_MS_MAX,
        ("smembers" | "sinter" | "sunion" | "sdiff" | "sscan" | "keys", ..) => sorted(redis) == sorted(quorate),
        ("hkeys" | "hvals", ..) if target != Target::Strong => sorted(redis) == sorted(quorate),
        ("hgetall" | "hscan", ..) if target != Target::Strong => sorted_fields(redis) == sorted_fields(quorate),
        ("spop" | "srandmember" | "hrandfield" | "zrandmember" | "randomkey", ..) => shape(redis) == shape(quorate),
        (_, Value::Error(a), Value::Error(b)) if a.contains(TOO_LARGE) => b.contains(TOO_LARGE),
        _ => redis == quorate,
    }
}

/// Sorts every list of strings.
fn sorted(value: &Value) -> Value {
    let mut value = value.clone();
    if let Value::Array(items) | Value::Set(items) = &mut value {
        match &mut items[..] {
            [_cursor, page @ Value::Array(_)] => *page = sorted(page),
            items => items.sort(),
        }
    }
    value
}

/// Sorts the fields of a hash, each with its value.
fn sorted_fields(value: &Value) -> Value {
    let mut value = value.clone();
    match &mut value {
        Value::Map(pairs) => pairs.sort(),
        Value::Array(items) => match &mut items[..] {
            [_cursor, page @ Value::Array(_)] => *page = sorted_fields(page),
            items => items.as_chunks_mut::<2>().0.sort(),
        },
        _ => {}
    }
    value
}

/// Empties every string and score, and keeps types, counts and errors.
fn shape(value: &Value) -> Value {
    match value {
        Value::Bulk(_) => Value::Bulk(Vec::new()),
        Value::Double(_) => Value::Double(String::new()),
        Value::Array(items) => Value::Array(items.iter().map(shape).collect()),
        Value::Set(items) => Value::Set(items.iter().map(shape).collect()),
        other => other.clone(),
    }
}
