//! Requests with many operations: batches, transactions, commands on many keys, pipelines and scripts.

use anyhow::{Result, ensure};

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::Fixture;
use crate::bench::parts::features::load::{self, VALUE_BYTES};
use crate::bench::parts::features::meter::Cost;
use crate::bench::parts::features::servers::Kind::{self, Eventual, Strong};

const FIELD_BYTES: usize = 16;
const SCRIPT: &str = "for i = 1, #ARGV, 2 do redis.call('ZADD', KEYS[1], ARGV[i], ARGV[i + 1]) end \
                      return redis.call('ZCARD', KEYS[1])";

pub(super) const BATCHES: Scenario = Scenario {
    sizes: [100, 1_000],
    dimension: "keys",
    prepare: |fixture| load::keys(fixture, Eventual),
    features: &[
        Feature::new("HTTP batch of gets", "key", batch_get),
        Feature::new("HTTP batch of puts", "key", batch_put),
    ],
};

pub(super) const TRANSACTIONS: Scenario = Scenario {
    sizes: [12, 120],
    dimension: "steps",
    prepare: |_| Ok(()),
    features: &[Feature::new("HTTP transaction", "step", transaction)],
};

pub(super) const MANY_KEYS: Scenario = Scenario {
    sizes: [1_000, 10_000],
    dimension: "keys",
    prepare: |fixture| load::keys(fixture, Eventual).and_then(|()| load::keys(fixture, Strong)),
    features: &[
        Feature::new("Redis eventual MGET", "key", |fixture| mget(fixture, Eventual)),
        Feature::new("Redis eventual MSET", "key", |fixture| mset(fixture, Eventual)),
        Feature::new("Redis eventual MULTI", "key", |fixture| multi(fixture, Eventual)),
        Feature::new("Redis strong MGET", "key", |fixture| mget(fixture, Strong)),
        Feature::new("Redis strong MSET", "key", |fixture| mset(fixture, Strong)),
        Feature::new("Redis strong MULTI", "key", |fixture| multi(fixture, Strong)),
    ],
};

pub(super) const ONE_KEY: Scenario = Scenario {
    sizes: [99, 990],
    dimension: "commands",
    prepare: |_| Ok(()),
    features: &[
        Feature::new("Redis eventual pipeline of HSET", "command", |fixture| pipeline_hset(fixture, Eventual)),
        Feature::new("Redis eventual pipeline of INCR", "command", |fixture| pipeline_incr(fixture, Eventual)),
        Feature::new("Redis strong pipeline of HSET", "command", |fixture| pipeline_hset(fixture, Strong)),
        Feature::new("Redis strong pipeline of INCR", "command", |fixture| pipeline_incr(fixture, Strong)),
        Feature::new("Redis Lua script of ZADD", "call", script),
    ],
};

fn batch_get(fixture: &mut Fixture) -> Result<Cost> {
    let get = |index| format!(r#"{{"get":"{}{}"}}"#, load::PREFIX, fixture.inputs.key(index));
    let gets: Vec<String> = (0..fixture.size).map(get).collect();
    fixture.over_http(1, |http| load::batch(http, &gets).map(|_| fixture.size))
}

/// Returns a put of a new value for each key, as in a batch or a transaction.
fn puts(fixture: &Fixture) -> Vec<String> {
    let inputs = &fixture.inputs;
    let put = |index| format!(r#"{{"put":"{}","value":"{}"}}"#, inputs.key(index), inputs.new_value(VALUE_BYTES));
    (0..fixture.size).map(put).collect()
}

fn batch_put(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_http(1, |http| load::batch(http, &puts(fixture)).map(|_| fixture.size))
}

fn transaction(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_http(1, |http| {
        let body = format!(r#"{{"then":[{}]}}"#, puts(fixture).join(","));
        let written = http.call("POST /api/v1/strong/transaction", &body)?.matches("created_revision").count();
        ensure!(written == fixture.size, "a transaction wrote only {written} keys");
        Ok(written)
    })
}

fn mget(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let mut words = vec!["MGET".to_owned()];
    words.extend((0..fixture.size).map(|index| fixture.inputs.key(index)));
    fixture.over_redis(kind, 1, |redis| {
        let reply = redis.call(&words)?;
        let values = reply.items()?;
        ensure!(values.len() == fixture.size, "MGET returned {} values", values.len());
        for (index, value) in values.iter().enumerate() {
            value.check(fixture.inputs.value(index, VALUE_BYTES))?;
        }
        Ok(fixture.size)
    })
}

fn mset(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| {
        let mut words = vec!["MSET".to_owned()];
        for index in 0..fixture.size {
            words.push(fixture.inputs.key(index));
            words.push(fixture.inputs.new_value(VALUE_BYTES).to_owned());
        }
        redis.call(&words)?.check("OK")?;
        Ok(fixture.size)
    })
}

fn multi(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| {
        redis.queue(&["MULTI"])?;
        for index in 0..fixture.size {
            redis.queue(&["SET", &fixture.inputs.key(index), fixture.inputs.new_value(VALUE_BYTES)])?;
        }
        let results = redis.call(&["EXEC"])?.items()?.len();
        ensure!(results == fixture.size, "EXEC returned {results} results");
        Ok(results)
    })
}

fn new_key(fixture: &Fixture) -> String {
    fixture.inputs.key(fastrand::usize(..))
}

/// Each pipeline fills a new hash.
fn pipeline_hset(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| {
        let key = new_key(fixture);
        for index in 0..fixture.size {
            redis.queue(&["HSET", &key, &fixture.inputs.key(index), fixture.inputs.new_value(FIELD_BYTES)])?;
        }
        redis.flush()?.iter().try_for_each(|created| created.check("1"))?;
        Ok(fixture.size)
    })
}

fn pipeline_incr(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| {
        let key = new_key(fixture);
        for _ in 1..fixture.size {
            redis.queue(&["INCR", &key])?;
        }
        redis.call(&["INCR", &key])?.check(&fixture.size.to_string())?;
        Ok(fixture.size)
    })
}

/// Each script fills a new sorted set.
fn script(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_redis(Strong, 1, |redis| {
        let mut words = vec!["EVAL".to_owned(), SCRIPT.to_owned(), "1".to_owned(), new_key(fixture)];
        for index in 0..fixture.size {
            words.push(fastrand::u32(..).to_string());
            words.push(fixture.inputs.key(index));
        }
        redis.call(&words)?.check(&fixture.size.to_string())?;
        Ok(fixture.size)
    })
}
