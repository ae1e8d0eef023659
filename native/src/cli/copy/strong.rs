//! Reads and writes strong keys, in transactions. One key can fail a whole transaction, which is then split.

use std::time::{Duration, Instant};

use quorate_api::{
    StoredValue, StrongEntry, TRANSACTION_STEPS_MAX, TransactionCondition, TransactionRequest, TransactionResponse,
    TransactionStep, TtlUnit,
};
use quorate_client::raw::parse;
use quorate_client::transport::Response;
use quorate_client::{Client, Error};
use serde::de::IgnoredAny;

use super::cluster::is_about_the_key;
use super::collection;
use super::record::Record;
use super::value::{SavedValue, large_kind};

/// The most keys in a batch. Each takes a condition and a step.
pub(super) const BATCH_KEYS: usize = TRANSACTION_STEPS_MAX / 2;
/// The difference up to which expiry times count as equal. Strong keys report their TTLs in whole seconds.
pub(super) const TOLERANCE_MS: u64 = 3_000;
/// A TTL starts when the leader executes the write. After a longer delay, it is corrected.
const TTL_DELAY_MAX: Duration = Duration::from_secs(1);

/// When keys are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    None,
    /// If one exists, none is written.
    AllAbsent,
    EachAbsent,
}

/// Returns what the cluster has under the keys of these records. `now_ms` is its clock.
pub(super) async fn read(client: &Client, records: &[&Record], now_ms: impl Fn() -> u64) -> Vec<Result<Record, Error>> {
    let read_part = async |part: &[&Record]| {
        let get = |record: &&Record| TransactionStep { get: Some(record.key.to_string()), ..Default::default() };
        let response = transact(client, Vec::new(), part.iter().map(get).collect()).await?;
        let TransactionResponse::<Option<StrongEntry<'_>>> { mut results, revision, .. } = parse(&response.body)?;
        if results.len() != part.len() {
            return Err(Error::not_understood("malformed response: a read without a result"));
        }
        for (record, entry) in part.iter().zip(&mut results) {
            // A root differs from any other record, without its members.
            if let Some(entry) = entry
                && record.versions.iter().any(|version| large_kind(&version.value).is_some())
            {
                collection::expand(client, entry, revision).await?;
            }
        }
        let found = |(record, entry): (&&Record, Option<StrongEntry<'_>>)| {
            let values = entry.into_iter().map(|entry| SavedValue::of(entry.into(), now_ms())).collect();
            Record::of_saved(record.key.clone(), true, values)
        };
        part.iter().zip(results).map(found).collect::<Result<_, _>>().map(Some)
    };
    in_parts(records, read_part).await
}

/// Writes keys. The result of each is false if the condition has kept it from being written.
pub(super) async fn put(
    client: &Client,
    records: &[&Record],
    condition: Condition,
    now_ms: impl Fn() -> u64,
) -> Vec<Result<bool, Error>> {
    let put_part = async |part: &[&Record]| {
        if let Some(kind) = part.iter().find_map(|record| large_kind(&record.versions[0].value)) {
            let [record] = part else { return Ok(None) };
            // A guess is not worth an upload.
            let is_written = condition != Condition::AllAbsent
                && collection::upload(client, record, kind, condition == Condition::None, || ttl_ms(record, now_ms()))
                    .await?;
            return Ok(Some(vec![is_written]));
        }
        let conditions = match condition {
            Condition::None => Vec::new(),
            Condition::AllAbsent | Condition::EachAbsent => part.iter().map(|record| has_revision(record, 0)).collect(),
        };
        let begun = Instant::now();
        let begun_ms = now_ms();
        let response = transact(client, conditions, part.iter().map(|one| put_step(one, begun_ms)).collect()).await?;
        let TransactionResponse::<IgnoredAny> { succeeded, revision, .. } = parse(&response.body)?;
        if !succeeded && condition == Condition::EachAbsent && part.len() > 1 {
            return Ok(None);
        }
        if succeeded && begun.elapsed() > TTL_DELAY_MAX {
            correct_ttls(client, part, revision, &now_ms).await;
        }
        Ok(Some(vec![succeeded; part.len()]))
    };
    in_parts(records, put_part).await
}

/// Sets the TTLs of keys again, unless they have been written since `revision`. If that fails, they only live longer.
async fn correct_ttls(client: &Client, records: &[&Record], revision: u64, now_ms: &impl Fn() -> u64) {
    let expiring: Vec<&Record> = records.iter().copied().filter(|record| ttl_ms(record, 0).is_some()).collect();
    let renew_part = async |part: &[&Record]| {
        let renew = |record: &&Record| {
            let ttl_s = Some(ttl_ms(record, now_ms()));
            TransactionStep { renew: Some(record.key.to_string()), ttl_s, ..TransactionStep::default() }
        };
        let conditions = part.iter().map(|record| has_revision(record, revision)).collect();
        let response = transact(client, conditions, part.iter().map(renew).collect()).await?;
        let is_settled = parse::<TransactionResponse<IgnoredAny>>(&response.body)?.succeeded || part.len() == 1;
        Ok(is_settled.then(|| vec![(); part.len()]))
    };
    in_parts(&expiring, renew_part).await;
}

/// Returns the result of each record. A part is halved if one of its keys is rejected, or its attempt returns `None`,
/// which it must not for a single key.
async fn in_parts<T>(
    records: &[&Record],
    attempt: impl AsyncFn(&[&Record]) -> Result<Option<Vec<T>>, Error>,
) -> Vec<Result<T, Error>> {
    let mut results = Vec::with_capacity(records.len());
    let mut parts = if records.is_empty() { Vec::new() } else { vec![records] };
    while let Some(part) = parts.pop() {
        match attempt(part).await {
            Ok(Some(done)) => results.extend(done.into_iter().map(Ok)),
            Err(error) if !is_about_the_key(&error) => {
                results.resize_with(records.len(), || Err(error.clone()));
                break;
            }
            Err(error) if part.len() == 1 => results.push(Err(error)),
            Ok(None) | Err(_) => {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
            }
        }
    }
    results
}

fn has_revision(record: &Record, revision: u64) -> TransactionCondition<'static> {
    TransactionCondition { key: record.key.to_string(), revision: Some(revision), ..TransactionCondition::default() }
}

fn put_step(record: &Record, now_ms: u64) -> TransactionStep<'_> {
    let StoredValue { value, value_base64, content_type, .. } = record.versions[0].stored();
    let put = Some(record.key.to_string());
    let ttl_s = ttl_ms(record, now_ms).map(Some);
    TransactionStep { put, value, value_base64, content_type, ttl_s, ..TransactionStep::default() }
}

/// Returns the remaining TTL, within the range that nodes accept.
fn ttl_ms(record: &Record, now_ms: u64) -> Option<u64> {
    let deadline_ms = record.versions[0].deadline_ms?;
    Some(deadline_ms.saturating_sub(now_ms).clamp(1, i64::MAX.cast_unsigned()))
}

async fn transact(
    client: &Client,
    conditions: Vec<TransactionCondition<'_>>,
    then: Vec<TransactionStep<'_>>,
) -> Result<Response, Error> {
    let json = serde_json::to_string(&TransactionRequest { conditions, then, otherwise: Vec::new() });
    client.strong().transact_with(json.expect("plain data"), TtlUnit::Milliseconds).await
}
