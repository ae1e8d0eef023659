//! Loads many small keys. They are stored in database 0 of the Redis ports, so that every interface finds them.

use std::ops::Range;

use anyhow::{Result, ensure};

use super::fixture::Fixture;
use super::http_client::Http;
use super::meter;
use super::servers::Kind;

/// The prefix of the keys over HTTP.
pub(super) const PREFIX: &str = "redis/0/";
pub(super) const VALUE_BYTES: usize = 100;
/// Within the limits of a request in every release.
const KEYS_PER_REQUEST: usize = 500;
const CLIENTS: usize = 3;

/// Writes as many keys as the fixture's size.
pub(super) fn keys(fixture: &Fixture, kind: Kind) -> Result<()> {
    let requests = fixture.size.div_ceil(KEYS_PER_REQUEST);
    meter::for_each_index(fixture.servers.redis_clients(kind, CLIENTS)?, requests, |redis, request| {
        let mut words = vec!["MSET".to_owned()];
        for index in part(fixture.size, KEYS_PER_REQUEST, request) {
            words.push(fixture.inputs.key(index));
            words.push(fixture.inputs.value(index, VALUE_BYTES).to_owned());
        }
        redis.call(&words)?.check("OK")
    })?;
    Ok(())
}

/// Returns the indexes in one of the parts into which `count` indexes are divided.
pub(super) fn part(count: usize, length: usize, number: usize) -> Range<usize> {
    number * length..count.min((number + 1) * length)
}

/// Executes a batch, in which every operation must succeed. Returns the response.
pub(super) fn batch(http: &mut Http, operations: &[String]) -> Result<String> {
    let response = http.call("POST /api/v1/batch", &format!(r#"{{"operations":[{}]}}"#, operations.join(",")))?;
    let succeeded = response.matches(r#""status":200"#).count();
    ensure!(succeeded == operations.len(), "only {succeeded} of a batch's {} operations succeeded", operations.len());
    Ok(response)
}
