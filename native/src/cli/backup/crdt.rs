//! Restores a key if it has a CRDT, in the backup or in the cluster. A context cannot say what such a write replaces.

use quorate_api::CrdtType;
use quorate_client::{Change, Client, Error, Value};
use quorate_core::id::Key;

use super::requests::{Expiring, get_strictly, put_exactly};

/// Replaces a key by these values, which are ordered newest first.
///
/// Two puts of a counter that do not see each other add up. If the call may be repeated after an unknown outcome, a
/// counter is therefore written as a plain number, and then incremented by zero.
pub(super) async fn replace(cluster: &Client, key: &Key, values: &[Expiring], may_repeat: bool) -> Result<(), Error> {
    match values {
        [(counter, ttl_s)] if may_repeat && counter.crdt_type() == Some(CrdtType::Counter) => {
            put_exactly(cluster, key, &[(Value::of_json(counter.bytes.clone()), *ttl_s)], None).await?;
            return cluster.change(key.as_str(), Change::increment(0)).await.map(drop);
        }
        [_] => return put_exactly(cluster, key, values, None).await,
        _ => {}
    }
    // The context of the deleted key covers nothing that follows, so those writes become siblings.
    cluster.delete(key.as_str()).await?;
    let (_, context) = get_strictly(cluster, key).await?;
    let of_type = |kind: Option<CrdtType>| values.iter().filter(move |(value, _)| value.crdt_type() == kind);
    let mut collections = values.iter().filter(|(value, _)| is_collection(value));
    if let Some(newest) = collections.next() {
        put_exactly(cluster, key, std::slice::from_ref(newest), None).await?;
    }
    let plain: Vec<Expiring> = of_type(None).rev().cloned().collect();
    put_exactly(cluster, key, &plain, Some(&context)).await?;
    if let Some((counter, ttl_s)) = of_type(Some(CrdtType::Counter)).next() {
        // A put of a counter would replace its siblings. An increment turns the newest of them into a counter.
        let (base, amount) = split(counter, &plain, may_repeat)?;
        put_exactly(cluster, key, &[(Value::of_json(base.to_string()), *ttl_s)], Some(&context)).await?;
        cluster.change(key.as_str(), Change::increment(amount)).await?;
    }
    match collections.next().and_then(|(value, _)| value.crdt_type()) {
        None => Ok(()),
        Some(older) => Err(Error::invalid(format!(
            "a set and a map cannot be written as siblings: its {} was left out, and the rest was written",
            older.name()
        ))),
    }
}

/// Splits a counter into a plain number and an increment. The number is short, so that it fits `--max-value-size`, and
/// differs from the siblings, which the counter would otherwise absorb.
fn split(counter: &Value, siblings: &[Expiring], prefers_total: bool) -> Result<(i64, i64), Error> {
    let total: i64 = counter.parse().map_err(|error| Error::invalid(format!("its counter is malformed: {error}")))?;
    let is_unused = |base: &i64| siblings.iter().all(|(value, _)| value.bytes != base.to_string());
    let base = prefers_total.then_some(total).into_iter().chain(0..i64::MAX).find(is_unused);
    Ok(base.and_then(|base| Some((base, total.checked_sub(base)?))).unwrap_or((total, 0)))
}

fn is_collection(value: &Value) -> bool {
    matches!(value.crdt_type(), Some(CrdtType::Set | CrdtType::Map))
}
