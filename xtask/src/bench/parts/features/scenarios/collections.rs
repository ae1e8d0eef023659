//! Reads and changes of maps, sets and hashes that are stored as one value.

use anyhow::{Result, ensure};

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::{CLIENTS, Fixture};
use crate::bench::parts::features::meter::Cost;
use crate::bench::parts::features::servers::Kind::{self, Eventual, Strong};

/// Enough collections that concurrent changes are rarely combined.
const KEYS: usize = 48;
const VALUE_BYTES: usize = 16;

pub(super) const COLLECTIONS: Scenario = Scenario {
    sizes: [99, 990],
    dimension: "members",
    prepare,
    features: &[
        Feature::new("HTTP map read", "request", |fixture| read(fixture, "map")),
        Feature::new("HTTP map change", "request", change_map),
        Feature::new("HTTP set read", "request", |fixture| read(fixture, "set")),
        Feature::new("HTTP set change", "request", change_set),
        Feature::new("Redis eventual HGET", "command", |fixture| hget(fixture, Eventual)),
        Feature::new("Redis eventual HSET", "command", |fixture| hset(fixture, Eventual)),
        Feature::new("Redis strong HGET", "command", |fixture| hget(fixture, Strong)),
        Feature::new("Redis strong HSET", "command", |fixture| hset(fixture, Strong)),
    ],
};

fn prepare(fixture: &Fixture) -> Result<()> {
    let inputs = &fixture.inputs;
    let mut members = Vec::new();
    let mut fields = Vec::new();
    let mut hset = vec!["HSET".to_owned(), String::new()];
    for index in 0..fixture.size {
        let name = inputs.key(index);
        let value = inputs.value(index, VALUE_BYTES);
        members.push(format!(r#""{name}""#));
        fields.push(format!(r#""{name}":"{value}""#));
        hset.extend([name, value.to_owned()]);
    }
    let mut http = fixture.servers.http()?;
    let mut ports = [fixture.servers.redis(Eventual)?, fixture.servers.redis(Strong)?];
    for index in 0..KEYS {
        let key = inputs.key(index);
        http.call(&format!("POST /api/v1/data/map-{key}"), &format!(r#"{{"set":{{{}}}}}"#, fields.join(",")))?;
        http.call(&format!("POST /api/v1/data/set-{key}"), &format!(r#"{{"insert":[{}]}}"#, members.join(",")))?;
        hset[1] = key;
        for redis in &mut ports {
            redis.call(&hset)?.check(&fixture.size.to_string())?;
        }
    }
    Ok(())
}

fn any_key(fixture: &Fixture) -> String {
    fixture.inputs.key(fastrand::usize(..KEYS))
}

fn any_member(fixture: &Fixture) -> String {
    fixture.inputs.key(fixture.pick())
}

fn read(fixture: &Fixture, prefix: &str) -> Result<Cost> {
    fixture.over_http(CLIENTS, |http| {
        let response = http.call(&format!("GET /api/v1/data/{prefix}-{}", any_key(fixture)), "")?;
        ensure!(response.contains(&any_member(fixture)), "a read lacks a member");
        Ok(1)
    })
}

fn change_map(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_http(CLIENTS, |http| {
        let change = format!(r#"{{"set":{{"{}":"{}"}}}}"#, any_member(fixture), fixture.inputs.new_value(VALUE_BYTES));
        http.call(&format!("POST /api/v1/data/map-{}", any_key(fixture)), &change)?;
        Ok(1)
    })
}

/// Inserts a member again. That is a write, because it must win over a concurrent removal.
fn change_set(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_http(CLIENTS, |http| {
        let change = format!(r#"{{"insert":["{}"]}}"#, any_member(fixture));
        http.call(&format!("POST /api/v1/data/set-{}", any_key(fixture)), &change)?;
        Ok(1)
    })
}

fn hget(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let inputs = &fixture.inputs;
    fixture.over_redis(kind, CLIENTS, |redis| {
        let index = fixture.pick();
        redis.call(&["HGET", &any_key(fixture), &inputs.key(index)])?.check(inputs.value(index, VALUE_BYTES))?;
        Ok(1)
    })
}

fn hset(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, CLIENTS, |redis| {
        let value = fixture.inputs.new_value(VALUE_BYTES);
        redis.call(&["HSET", &any_key(fixture), &any_member(fixture), value])?.check("0")?;
        Ok(1)
    })
}
