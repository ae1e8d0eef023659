//! Restores one key: compares it with the backup, and writes it byte for byte with its remaining TTL.

use hyper::StatusCode;
use quorate_api::{
    ReadResponse, StoredValue, StrongEntry, TransactionCondition, TransactionRequest, TransactionResponse,
};
use quorate_client::raw::parse;
use quorate_client::{Client, Error, ErrorKind, Value};
use quorate_core::id::Key;
use quorate_core::limits::{SIBLING_BYTES_MAX, SIBLINGS_MAX};
use quorate_server::epoch;
use serde_json::value::RawValue;

use super::crdt;
use super::file::{Saved, SavedKey, SavedStrong};
use super::requests::{self, Expiring, execute_step, get_step, put_step};
use super::value::{SavedValue, Visibility, is_malformed, ttl_s, without_replaced};

/// Expiry times that are this close count as equal. TTLs are rounded up to seconds when they are read and when they are written.
const EXPIRY_TOLERANCE_MS: u64 = 3_000;
/// The size from which sending a value costs more than another request.
const LARGE_BYTES: usize = 4_096;

/// The outcome for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Written,
    /// It is a malformed Redis collection, and was written as plain bytes.
    WrittenAsBytes,
    /// It has the values and expiry times of the backup already.
    Same,
    /// It differs, and was not changed.
    Kept,
    Expired,
}

/// What happens to a key that exists and differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    Keep,
    Replace,
    /// It is replaced, also if it expires only slightly too early, by writes that are safe to repeat.
    Mirror,
}

/// A value and its expiry time.
struct Version {
    value: Value,
    deadline_ms: Option<u64>,
    /// True for a malformed Redis collection, which only earlier releases stored. It is written as plain bytes.
    is_malformed: bool,
}

impl Version {
    /// Decodes the values that have not expired.
    fn all_of(values: impl IntoIterator<Item = SavedValue>) -> Result<Vec<Self>, Error> {
        let now_ms = epoch::now_ms();
        values.into_iter().filter(|saved| !saved.is_expired(now_ms)).map(Self::of).collect()
    }

    fn of(saved: SavedValue) -> Result<Self, Error> {
        Ok(Self { deadline_ms: saved.deadline_ms, value: saved.into_value()?, is_malformed: false })
    }

    fn matches(&self, other: &Self, policy: Policy) -> bool {
        let expires_alike = match (self.deadline_ms, other.deadline_ms) {
            (Some(wanted), Some(found)) if policy == Policy::Mirror && found < wanted => false,
            (Some(one), Some(other)) => one.abs_diff(other) <= EXPIRY_TOLERANCE_MS,
            (one, other) => one == other,
        };
        expires_alike && (self.value == other.value || self.storable() == other.value)
    }

    fn storable(&self) -> Value {
        let content_type = if self.is_malformed { "application/octet-stream" } else { &self.value.content_type };
        Value { content_type: content_type.into(), bytes: self.value.bytes.clone() }
    }

    fn to_write(&self) -> Expiring {
        (self.storable(), self.deadline_ms.map(|deadline_ms| ttl_s(deadline_ms, epoch::now_ms())))
    }
}

/// Returns the outcome if the key must not be written, else `None`.
fn compare(wanted: &[Version], found: Option<Vec<StoredValue<'_>>>, policy: Policy) -> Result<Option<Outcome>, Error> {
    let Some(found) = found else { return Ok(None) };
    let version = |stored| Version::of(SavedValue::of(stored, epoch::now_ms()));
    let found: Vec<Version> = found.into_iter().map(version).collect::<Result<_, _>>()?;
    let is_same =
        found.len() == wanted.len() && wanted.iter().all(|one| found.iter().any(|other| one.matches(other, policy)));
    Ok(if is_same { Some(Outcome::Same) } else { (policy == Policy::Keep).then_some(Outcome::Kept) })
}

/// Restores a key.
pub(super) async fn restore(cluster: &Client, saved: Saved, policy: Policy) -> Result<Outcome, Error> {
    let (mut wanted, key, is_strong) = match saved {
        Saved::Key(SavedKey { key, values }) => (Version::all_of(without_replaced(&key, values))?, key, false),
        Saved::Strong(SavedStrong { key, values }) => (Version::all_of(values)?, key, true),
    };
    for version in wanted.iter_mut().filter(|version| is_strong || version.value.crdt_type().is_none()) {
        version.is_malformed = is_malformed(&version.value);
    }
    let has_malformed = wanted.iter().any(|version| version.is_malformed);
    let plain = wanted.iter().filter(|version| version.value.crdt_type().is_none());
    let largest = plain.map(|version| version.value.bytes.len()).max();
    let result = if is_strong {
        restore_strong(cluster, key, wanted, policy).await
    } else {
        restore_eventual(cluster, key, wanted, policy).await
    };
    if has_malformed && matches!(result, Ok(Outcome::Written)) {
        return Ok(Outcome::WrittenAsBytes);
    }
    result.map_err(|error| match largest {
        Some(bytes) if error.kind() == ErrorKind::TooLarge => {
            Error::invalid(format!("{error}; start the nodes with --max-value-size {bytes} or more, and run it again"))
        }
        _ => error,
    })
}

async fn restore_eventual(cluster: &Client, key: Key, wanted: Vec<Version>, policy: Policy) -> Result<Outcome, Error> {
    let Some(newest) = wanted.first() else { return Ok(Outcome::Expired) };
    let values = || wanted.iter().map(Version::to_write).collect::<Vec<_>>();
    let mut has_crdt = wanted.iter().any(|version| version.value.crdt_type().is_some());
    let (context, is_written) = match requests::get_strictly(cluster, &key).await {
        Ok((response, context)) => {
            let found = (response.status != StatusCode::NOT_FOUND).then(|| parse(&response.body)).transpose()?;
            let found = found.map(ReadResponse::into_values);
            has_crdt |= found.iter().flatten().any(|stored| stored.crdt_type.is_some());
            let Visibility { hidden } = parse(&response.body)?;
            let found = found.filter(|_| !hidden).map(|values| without_replaced(&key, values));
            if let Some(outcome) = compare(&wanted, found, policy)? {
                return Ok(outcome);
            }
            (context, false)
        }
        // A key whose replicas are all corrupt cannot be read until a write without a context replaces it.
        Err(error) if policy != Policy::Keep && error.is_unreadable() => {
            if has_crdt {
                return crdt::replace(cluster, &key, &values(), policy == Policy::Mirror)
                    .await
                    .map(|()| Outcome::Written);
            }
            requests::put_exactly(cluster, &key, &[newest.to_write()], None).await?;
            (requests::get_strictly(cluster, &key).await?.1, wanted.len() == 1)
        }
        Err(error) => return Err(error),
    };
    let mut values = values();
    let excess = drop_excess(&mut values);
    if has_crdt {
        crdt::replace(cluster, &key, &values, policy == Policy::Mirror).await?;
    } else if !is_written {
        // All have the same context, so none replaces another. The newest comes last.
        values.reverse();
        requests::put_exactly(cluster, &key, &values, Some(&context)).await?;
    }
    excess.map(|()| Outcome::Written)
}

/// Drops the oldest siblings beyond the limits, which only repair can exceed. Otherwise the newest would be rejected.
fn drop_excess(values: &mut Vec<Expiring>) -> Result<(), Error> {
    let (count, mut plain, mut older_bytes) = (values.len(), 0, 0);
    values.retain(|(value, _)| {
        if value.crdt_type().is_some() {
            return true;
        }
        older_bytes += if plain == 0 { 0 } else { value.bytes.len() };
        plain += 1;
        plain <= SIBLINGS_MAX && older_bytes <= SIBLING_BYTES_MAX
    });
    match count - values.len() {
        0 => Ok(()),
        dropped => Err(Error::invalid(format!(
            "it exceeds the sibling limits: its {dropped} oldest values were left out, and the rest was written"
        ))),
    }
}

async fn restore_strong(cluster: &Client, key: Key, wanted: Vec<Version>, policy: Policy) -> Result<Outcome, Error> {
    let Some(version) = wanted.first() else { return Ok(Outcome::Expired) };
    let put = || put_step(&key, &version.to_write());
    let absent = TransactionCondition { key: key.to_string(), exists: Some(false), ..TransactionCondition::default() };
    // A large value that may have to replace another is not sent twice.
    let creates = policy == Policy::Keep || version.value.bytes.len() < LARGE_BYTES;
    let get = || get_step(key.as_str());
    let then = vec![if creates { put() } else { get() }];
    let create = TransactionRequest { conditions: vec![absent], then, otherwise: vec![get()] };
    let read = match requests::transact(cluster, create).await {
        Ok(response) if creates && parse::<TransactionResponse<&RawValue>>(&response.body)?.succeeded => {
            return Ok(Outcome::Written);
        }
        Ok(response) => Some(response),
        // The largest values leave no space for a condition in their transaction. A read in a transaction reports the
        // current TTL even in an idle cluster.
        Err(error) if error.kind() == ErrorKind::TooLarge => Some(execute_step(cluster, get()).await?),
        // A write replaces a corrupt key.
        Err(error) if policy != Policy::Keep && error.kind() == ErrorKind::Storage && !error.is_retryable() => None,
        Err(error) => return Err(error),
    };
    let found = read.as_ref().map_or(Ok(None), |response| found_by(&response.body))?;
    if let Some(outcome) = compare(&wanted, found, policy)? {
        return Ok(outcome);
    }
    execute_step(cluster, put()).await?;
    Ok(Outcome::Written)
}

/// Parses the result of a transaction whose only step was a read.
fn found_by(body: &[u8]) -> Result<Option<Vec<StoredValue<'_>>>, Error> {
    let TransactionResponse::<Option<StrongEntry<'_>>> { mut results, .. } = parse(body)?;
    let found = results.pop().ok_or_else(|| Error::not_understood("malformed response: a read without a result"))?;
    Ok(found.map(|entry| vec![entry.into()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_siblings_beyond_the_limits_are_dropped() {
        for (count, bytes, kept) in [(100, 1, 100), (101, 1, 100), (2, 16 << 20, 2), (20, 1 << 20, 17)] {
            let value = Value::from(vec![0_u8; bytes]);
            let mut values: Vec<Expiring> = (1..=count).map(|age| (value.clone(), Some(age))).collect();
            assert_eq!(drop_excess(&mut values).is_ok(), count == kept);
            assert!(values.iter().filter_map(|(_, age)| *age).eq(1..=kept), "{count} of {bytes} bytes");
        }
    }
}
