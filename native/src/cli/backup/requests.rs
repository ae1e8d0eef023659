//! The requests for backup and restore: listings that can skip unavailable ranges, and writes that preserve a value
//! byte for byte.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{
    BatchOperation, StrongStatusResponse, TransactionRequest, TransactionStep, UpgradeResponse, covers_siblings,
    encoded,
};
use quorate_client::raw::{Request, TRY_MAX, context_of};
use quorate_client::transport::Response;
use quorate_client::{Client, Context, Error, ReadOptions, Value, WriteOptions};
use quorate_core::cluster_version::ClusterVersion;
use quorate_core::id::Key;
use serde_json::value::RawValue;

/// The maximum size of the siblings written in one batch. With their keys and contexts they fit any node's limit.
const BATCH_BYTES_MAX: usize = 1_000_000;

/// A value to write, and its TTL in seconds.
pub(super) type Expiring = (Value, Option<u64>);

/// Reads a page with its values, with one attempt per node. Prefers an error about the page to one about a node.
pub(super) async fn probe_page(client: &Client, request: &Request) -> Result<Response, Error> {
    let mut failure = Error::invalid("no node is known");
    for (endpoint, is_silent) in client.nodes() {
        if failure.is_unreadable() && is_silent {
            continue;
        }
        match client.try_at(&endpoint, request, TRY_MAX).await {
            Ok(response) => return Ok(response),
            Err(error) if !failure.is_unreadable() => failure = error,
            Err(_) => {}
        }
    }
    Err(failure)
}

/// Returns true if the cluster version is too old for strong keys. A node that merely knows of none proves nothing:
/// it may be partitioned, or have just started.
pub(super) async fn predates_strong_keys(client: &Client) -> bool {
    let (request, mut predates) = (Request::get("/api/v1/strong/status?".into()), false);
    for (endpoint, _) in client.nodes() {
        let response = client.try_at(&endpoint, &request, TRY_MAX).await;
        predates |= match response.map(|response| serde_json::from_slice(&response.body)) {
            Ok(Ok(StrongStatusResponse { open: true, .. })) => return false,
            // Tokens limited to prefixes may not use the route that reports the cluster version.
            Ok(Ok(StrongStatusResponse { not_ready_reason: Some(reason), .. })) => {
                reason.contains("quorate upgrade finish")
            }
            Ok(_) => false,
            // A release without strong keys has no such route.
            Err(error) => error.code() == Some("not_found"),
        };
    }
    predates
}

/// Checks if the cluster version is below `cluster_version`. Returns `None` if no node reports it, as with a token
/// limited to prefixes.
pub(super) async fn is_below(client: &Client, cluster_version: ClusterVersion) -> Option<bool> {
    let request = Request::get("/api/v1/upgrade?".into());
    for (endpoint, _) in client.nodes() {
        match client.try_at(&endpoint, &request, TRY_MAX).await {
            Ok(response) => {
                let upgrade: UpgradeResponse = serde_json::from_slice(&response.body).ok()?;
                return Some(upgrade.level < cluster_version.number());
            }
            Err(error) if error.is_retryable() => {}
            Err(_) => break,
        }
    }
    None
}

/// Advances the clock by which the TTLs of strong keys are reported. In earlier releases it moves only with log entries,
/// so an idle cluster would report TTLs as of the last write. A read-only transaction is such an entry.
pub(super) async fn refresh_strong_clock(client: &Client, prefix: &str) {
    let key = if prefix.is_empty() { "backup" } else { prefix };
    // If it fails, the list that follows either fails too or reports TTLs that are too long, which loses nothing.
    let _ = tokio::time::timeout(TRY_MAX, execute_step(client, get_step(key))).await;
}

/// Executes a transaction on strong keys, and returns the full response.
pub(super) async fn transact(client: &Client, transaction: TransactionRequest<'_>) -> Result<Response, Error> {
    client.strong().transact(serde_json::to_string(&transaction).expect("plain data")).await
}

/// Executes a transaction of one step.
pub(super) async fn execute_step(client: &Client, step: TransactionStep<'_>) -> Result<Response, Error> {
    transact(client, TransactionRequest { then: vec![step], ..TransactionRequest::default() }).await
}

pub(super) fn get_step(key: &str) -> TransactionStep<'static> {
    TransactionStep { get: Some(key.into()), ..TransactionStep::default() }
}

/// Reads the page of strong keys that starts at `from`. `moment` is empty, or a parameter that ends with `&`.
pub(super) async fn strong_page(client: &Client, prefix: &str, from: &str, moment: &str) -> Result<Response, Error> {
    let [prefix, from] = [prefix, from].map(|text| encoded(text).to_string());
    client.execute(Request::get(format!("/api/v1/strong/list?prefix={prefix}&from={from}&{moment}")), None).await
}

/// Reads a key from its owners, as JSON: the response of an empty fallback node does not prove that it is absent.
pub(super) async fn get_strictly(client: &Client, key: &Key) -> Result<(Response, Context), Error> {
    let response =
        client.execute(Request::read(key.as_str(), &ReadOptions::default())?.in_full().strictly(), None).await?;
    let context = context_of(&response)?;
    Ok((response, context))
}

/// Writes values in their order, byte for byte. With a context they become siblings. Small ones are sent in one request,
/// so that an interrupted client leaves all of them or none.
pub(super) async fn put_exactly(
    client: &Client,
    key: &Key,
    values: &[Expiring],
    context: Option<&Context>,
) -> Result<(), Error> {
    let operation = |value: &Expiring| {
        let TransactionStep { put, value_base64, content_type, ttl_s, .. } = put_step(key, value);
        let ttl_s = ttl_s.flatten();
        // The caller has compared all the siblings that it replaces.
        let merged = context.is_some_and(|context| covers_siblings(context.as_str())).then_some(true);
        let context = context.map(|context| context.as_str().into());
        let operation =
            BatchOperation { put, value_base64, content_type, ttl_s, context, merged, ..BatchOperation::default() };
        serde_json::to_string(&operation).expect("plain data")
    };
    if values.len() > 1 {
        let operations: Vec<String> = values.iter().map(operation).collect();
        if operations.iter().map(String::len).sum::<usize>() <= BATCH_BYTES_MAX {
            return client.execute(Request::batch(key.as_str(), &operations), None).await.map(drop);
        }
    }
    for expiring @ (value, ttl_s) in values {
        if survives_put(value) {
            let options = WriteOptions { context: context.cloned(), ..WriteOptions::default() };
            client.write_in_full(key.as_str(), Some(value.clone()), ttl_s.map(Duration::from_secs), options).await?;
        } else {
            client.execute(Request::batch(key.as_str(), &[operation(expiring)]), None).await?;
        }
    }
    Ok(())
}

/// Builds a write in Base64, which stores any value as it is.
pub(super) fn put_step(key: &Key, (value, ttl_s): &Expiring) -> TransactionStep<'static> {
    let (value_base64, content_type) = (Some(STANDARD.encode(&value.bytes)), Some(value.content_type.clone()));
    TransactionStep {
        put: Some(key.to_string()),
        value_base64,
        content_type,
        ttl_s: ttl_s.map(Some),
        ..TransactionStep::default()
    }
}

/// True if `PUT` stores a value unchanged. It unwraps JSON and forms, and its content type is an HTTP header.
fn survives_put(value: &Value) -> bool {
    let Value { content_type, bytes } = value;
    if value.is_json() {
        let is_bare = |json: &RawValue| json.get().len() == bytes.len();
        return content_type == "application/json" && serde_json::from_slice(bytes).is_ok_and(is_bare);
    }
    let is_header =
        content_type.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && content_type.trim() == content_type;
    is_header && !content_type.to_ascii_lowercase().starts_with("application/x-www-form-urlencoded")
}
