//! Reads and changes of one random member of a large collection, on the strong Redis port.

use std::time::Duration;

use anyhow::Result;

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::{CLIENTS, Fixture};
use crate::bench::parts::features::load;
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::redis_client::Redis;
use crate::bench::parts::features::servers::Kind::Strong;

const SIZES: [usize; 2] = [10_000, 1_000_000];
const KEY: &str = "collection";
const VALUE_BYTES: usize = 16;
const COMMANDS: usize = 4_000;
const MEMBERS_PER_LOAD: usize = 5_000;
/// Longer than the pauses between the flushes and compactions that follow a load.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) const HASH: Scenario = Scenario {
    sizes: SIZES,
    dimension: "fields",
    prepare: |fixture| {
        fill(fixture, "HSET", "HLEN", |index| vec![fixture.inputs.member(index), value(fixture, index).to_owned()])
    },
    features: &[
        Feature::new("Redis large hash HGET", "command", hget),
        Feature::new("Redis large hash HSET", "command", hset),
    ],
};

pub(super) const SET: Scenario = Scenario {
    sizes: SIZES,
    dimension: "members",
    prepare: |fixture| fill(fixture, "SADD", "SCARD", |index| vec![fixture.inputs.member(index)]),
    features: &[
        Feature::new("Redis large set SISMEMBER", "command", sismember),
        Feature::new("Redis large set SADD", "command", sadd),
    ],
};

pub(super) const LIST: Scenario = Scenario {
    sizes: SIZES,
    dimension: "elements",
    prepare: |fixture| fill(fixture, "RPUSH", "LLEN", |index| vec![value(fixture, index).to_owned()]),
    features: &[
        Feature::new("Redis large list LINDEX", "command", lindex),
        Feature::new("Redis large list LSET", "command", lset),
    ],
};

pub(super) const SORTED_SET: Scenario = Scenario {
    sizes: SIZES,
    dimension: "members",
    prepare: |fixture| fill(fixture, "ZADD", "ZCARD", |index| vec![index.to_string(), fixture.inputs.member(index)]),
    features: &[
        Feature::new("Redis large sorted set ZSCORE", "command", zscore),
        Feature::new("Redis large sorted set ZADD", "command", zadd),
    ],
};

fn value(fixture: &Fixture, index: usize) -> &str {
    fixture.inputs.value(index, VALUE_BYTES)
}

/// Adds the members in order, with the command `add`, and checks their number with the command `count`.
fn fill(fixture: &Fixture, add: &str, count: &str, arguments: impl Fn(usize) -> Vec<String>) -> Result<()> {
    let mut redis = fixture.servers.redis(Strong)?;
    for number in 0..fixture.size.div_ceil(MEMBERS_PER_LOAD) {
        let mut words = vec![add.to_owned(), KEY.to_owned()];
        words.extend(load::part(fixture.size, MEMBERS_PER_LOAD, number).flat_map(&arguments));
        redis.call(&words)?;
    }
    redis.call(&[count, KEY])?.check(&fixture.size.to_string())?;
    meter::wait_until_idle(&fixture.servers.ids(), IDLE_INTERVAL)
}

/// Measures a fixed number of commands, each with the index of a random member.
fn on_members(fixture: &Fixture, command: impl Fn(&mut Redis, usize) -> Result<()> + Sync) -> Result<Cost> {
    let clients = fixture.servers.redis_clients(Strong, CLIENTS)?;
    meter::measure(&fixture.servers.ids(), || {
        meter::for_each_index(clients, COMMANDS, |redis, _| command(redis, fixture.pick()))
    })
}

fn hget(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| {
        redis.call(&["HGET", KEY, &fixture.inputs.member(index)])?.check(value(fixture, index))
    })
}

fn hset(fixture: &mut Fixture) -> Result<Cost> {
    let inputs = &fixture.inputs;
    on_members(fixture, |redis, index| {
        redis.call(&["HSET", KEY, &inputs.member(index), inputs.new_value(VALUE_BYTES)])?.check("0")
    })
}

fn sismember(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| redis.call(&["SISMEMBER", KEY, &fixture.inputs.member(index)])?.check("1"))
}

/// Adds a new member beside a random one, because adding an existing member changes nothing.
fn sadd(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| {
        let member = format!("{}{:x}", fixture.inputs.member(index), fastrand::u32(..));
        redis.call(&["SADD", KEY, &member])?.check("1")
    })
}

fn lindex(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| redis.call(&["LINDEX", KEY, &index.to_string()])?.check(value(fixture, index)))
}

fn lset(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| {
        redis.call(&["LSET", KEY, &index.to_string(), fixture.inputs.new_value(VALUE_BYTES)])?.check("OK")
    })
}

fn zscore(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| {
        redis.call(&["ZSCORE", KEY, &fixture.inputs.member(index)])?.check(&index.to_string())
    })
}

/// Moves a member to a random rank.
fn zadd(fixture: &mut Fixture) -> Result<Cost> {
    on_members(fixture, |redis, index| {
        redis.call(&["ZADD", KEY, &fixture.pick().to_string(), &fixture.inputs.member(index)])?.check("0")
    })
}
