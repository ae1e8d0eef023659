//! Reads and writes of single keys.

use anyhow::{Result, ensure};

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::{CLIENTS, Fixture};
use crate::bench::parts::features::http_client::Http;
use crate::bench::parts::features::load;
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::servers::Kind::{self, Eventual, Strong};

const KEYS: usize = 200;
const EVENTUAL_PATH: &str = "/api/v1/data";
const STRONG_PATH: &str = "/api/v1/strong/data";

pub(super) const VALUES: Scenario = Scenario {
    sizes: [1_000, 10_000],
    dimension: "bytes",
    prepare: |_| Ok(()),
    features: &[
        Feature::new("HTTP eventual GET", "request", |fixture| http_get(fixture, EVENTUAL_PATH)),
        Feature::new("HTTP eventual PUT", "request", |fixture| http_put(fixture, EVENTUAL_PATH)),
        Feature::new("HTTP strong GET", "request", |fixture| http_get(fixture, STRONG_PATH)),
        Feature::new("HTTP strong PUT", "request", |fixture| http_put(fixture, STRONG_PATH)),
        Feature::new("Redis eventual GET", "command", |fixture| redis_get(fixture, Eventual)),
        Feature::new("Redis eventual SET", "command", |fixture| redis_set(fixture, Eventual)),
        Feature::new("Redis strong GET", "command", |fixture| redis_get(fixture, Strong)),
        Feature::new("Redis strong SET", "command", |fixture| redis_set(fixture, Strong)),
    ],
};

pub(super) const COUNTERS: Scenario = Scenario {
    sizes: [100, 1_000],
    dimension: "counters",
    prepare: |_| Ok(()),
    features: &[
        Feature::new("HTTP counter increment", "request", http_increment),
        Feature::new("Redis eventual INCR", "command", |fixture| redis_increment(fixture, Eventual)),
        Feature::new("Redis strong INCR", "command", |fixture| redis_increment(fixture, Strong)),
    ],
};

fn put(http: &mut Http, path: &str, key: &str, value: &str) -> Result<()> {
    http.call(&format!("PUT {path}/{key}"), &format!(r#"{{"value":"{value}"}}"#))?;
    Ok(())
}

fn http_get(fixture: &Fixture, path: &str) -> Result<Cost> {
    let inputs = &fixture.inputs;
    meter::for_each_index(fixture.servers.http_clients(CLIENTS)?, KEYS, |http, index| {
        put(http, path, &inputs.key(index), inputs.value(index, fixture.size))
    })?;
    fixture.over_http(CLIENTS, |http| {
        let index = fastrand::usize(..KEYS);
        let response = http.call(&format!("GET {path}/{}", inputs.key(index)), "")?;
        let value = response.split_once(r#""value":""#).unwrap_or_default().1;
        ensure!(value.starts_with(inputs.value(index, fixture.size)), "a read returned another value");
        Ok(1)
    })
}

fn http_put(fixture: &Fixture, path: &str) -> Result<Cost> {
    let inputs = &fixture.inputs;
    fixture.over_http(CLIENTS, |http| {
        put(http, path, &inputs.key(fastrand::usize(..KEYS)), inputs.new_value(fixture.size))?;
        Ok(1)
    })
}

fn redis_get(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let inputs = &fixture.inputs;
    meter::for_each_index(fixture.servers.redis_clients(kind, CLIENTS)?, KEYS, |redis, index| {
        redis.call(&["SET", &inputs.key(index), inputs.value(index, fixture.size)])?.check("OK")
    })?;
    fixture.over_redis(kind, CLIENTS, |redis| {
        let index = fastrand::usize(..KEYS);
        redis.call(&["GET", &inputs.key(index)])?.check(inputs.value(index, fixture.size))?;
        Ok(1)
    })
}

fn redis_set(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let inputs = &fixture.inputs;
    fixture.over_redis(kind, CLIENTS, |redis| {
        redis.call(&["SET", &inputs.key(fastrand::usize(..KEYS)), inputs.new_value(fixture.size)])?.check("OK")?;
        Ok(1)
    })
}

fn http_increment(fixture: &mut Fixture) -> Result<Cost> {
    let create = |index| format!(r#"{{"post":"{}","change":{{"add":1}}}}"#, fixture.inputs.key(index));
    load::batch(&mut fixture.servers.http()?, &(0..fixture.size).map(create).collect::<Vec<_>>())?;
    fixture.over_http(CLIENTS, |http| {
        http.call(&format!("POST {EVENTUAL_PATH}/{}", fixture.inputs.key(fixture.pick())), r#"{"add":1}"#)?;
        Ok(1)
    })
}

fn redis_increment(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let mut redis = fixture.servers.redis(kind)?;
    for index in 0..fixture.size {
        redis.queue(&["INCR", &fixture.inputs.key(index)])?;
    }
    redis.flush()?;
    fixture.over_redis(kind, CLIENTS, |redis| {
        let sum: u64 = redis.call(&["INCR", &fixture.inputs.key(fixture.pick())])?.text()?.parse()?;
        ensure!(sum > 1, "an increment did not find its counter");
        Ok(1)
    })
}
