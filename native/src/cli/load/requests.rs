//! The requests of the load generator. Each key's value is the key itself.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, StatusCode};
use quorate_api::{DATA, ReadResponse};
use quorate_client::transport::{Access, Connection, ConnectionError, Response};
use serde_json::value::RawValue;

use quorate_server::config::Endpoint;

/// The timeout of one attempt, including the time to connect.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn connect(endpoint: Endpoint) -> Connection {
    Connection::new(endpoint, Access::default())
}

/// Writes a key, which is also the idempotency key, so that retries write it only once.
pub(super) async fn write(connection: &mut Connection, key: &str) -> Result<Response, ConnectionError> {
    let request = Request::put(format!("{DATA}{key}")).header(CONTENT_TYPE, "application/json");
    connection.send(request.header("idempotency-key", key), format!(r#"{{"value":"{key}"}}"#).into(), TIMEOUT).await
}

pub(super) async fn read(connection: &mut Connection, key: &str) -> Result<Response, ConnectionError> {
    connection.send(Request::get(format!("{DATA}{key}")), Bytes::new(), TIMEOUT).await
}

/// Returns true if a read returned exactly the key's value, without siblings.
pub(super) fn is_intact(response: &Response, key: &str) -> bool {
    let is_key = |json: &RawValue| serde_json::from_str::<&str>(json.get()).is_ok_and(|value| value == key);
    let is_only = |read: ReadResponse<'_>| read.value.is_some_and(is_key) && read.siblings.is_empty();
    response.status == StatusCode::OK && serde_json::from_slice(&response.body).is_ok_and(is_only)
}
