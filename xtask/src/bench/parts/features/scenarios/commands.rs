//! Commands of the CLI. Their cost includes their own CPU time, and that of every cluster that they use.

use anyhow::{Context, Result, ensure};

use super::streams::enable_feed;
use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::Fixture;
use crate::bench::parts::features::load::{self, PREFIX, VALUE_BYTES};
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::servers::Kind::{self, Eventual, Strong};
use crate::bench::parts::features::servers::Servers;

pub(super) const MIRROR: Scenario = Scenario {
    sizes: [2_000, 20_000],
    dimension: "keys",
    prepare: |fixture| enable_feed(&fixture.servers).and_then(|()| load::keys(fixture, Eventual)),
    features: &[Feature::new("CLI mirror", "key", mirror)],
};

pub(super) const SIMULATOR: Scenario = Scenario {
    sizes: [1, 10],
    dimension: "seeds",
    prepare: |_| Ok(()),
    features: &[Feature::new("CLI sim", "seed", simulate)],
};

fn repeat(fixture: &Fixture, command: impl FnMut() -> Result<usize>) -> Result<Cost> {
    meter::measure_with_commands(&fixture.servers.ids(), || meter::repeat(command))
}

fn path(fixture: &Fixture, name: &str) -> Result<String> {
    Ok(fixture.directory.join(name).to_str().context("the path is not UTF-8")?.to_owned())
}

fn stored_key(fixture: &Fixture, index: usize) -> String {
    format!("{PREFIX}{}", fixture.inputs.key(index))
}

pub(super) fn keys(fixture: &mut Fixture) -> Result<Cost> {
    repeat(fixture, || {
        let listed = fixture.servers.run(&["keys"])?.lines().count();
        ensure!(listed == fixture.size, "`quorate keys` printed {listed} keys");
        Ok(listed)
    })
}

pub(super) fn get(fixture: &mut Fixture) -> Result<Cost> {
    repeat(fixture, || {
        let index = fixture.pick();
        let value = fixture.servers.run(&["get", "--raw", &stored_key(fixture, index)])?;
        ensure!(value == fixture.inputs.value(index, VALUE_BYTES), "`quorate get` printed another value");
        Ok(1)
    })
}

/// Overwrites keys with their own values, which later features check.
pub(super) fn put(fixture: &mut Fixture) -> Result<Cost> {
    repeat(fixture, || {
        let index = fixture.pick();
        fixture.servers.run(&[
            "put",
            "--raw",
            &stored_key(fixture, index),
            fixture.inputs.value(index, VALUE_BYTES),
        ])?;
        Ok(1)
    })
}

pub(super) fn backup(fixture: &mut Fixture) -> Result<Cost> {
    let file = path(fixture, "backup")?;
    repeat(fixture, || fixture.servers.run(&["backup", &file]).map(|_| fixture.size))
}

/// Measures a command that copies all keys to an empty cluster, and checks that they have arrived.
fn copy(fixture: &Fixture, kind: Kind, command: impl FnOnce(&Servers) -> Result<String>) -> Result<Cost> {
    let target = fixture.start_target()?;
    let ids = [fixture.servers.ids(), target.ids()].concat();
    let cost = meter::measure_with_commands(&ids, || command(&target).map(|_| fixture.size))?;
    let mut redis = target.redis(kind)?;
    redis.call(&["DBSIZE"])?.check(&fixture.size.to_string()).context("the target lacks keys")?;
    let index = fixture.pick();
    redis.call(&["GET", &fixture.inputs.key(index)])?.check(fixture.inputs.value(index, VALUE_BYTES))?;
    Ok(cost)
}

pub(super) fn restore(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    let file = path(fixture, "backup")?;
    fixture.servers.run(&["backup", &file])?;
    copy(fixture, kind, |target| target.run(&["restore", &file]))
}

/// The source is the strong Redis port, so that no Redis needs to be installed.
pub(super) fn import(fixture: &mut Fixture) -> Result<Cost> {
    let source = format!("redis://{}/0", fixture.servers.redis_address(Strong, 0)?);
    copy(fixture, Strong, |target| target.run(&["import", &source]))
}

fn mirror(fixture: &mut Fixture) -> Result<Cost> {
    let state = path(fixture, "mirror")?;
    copy(fixture, Eventual, |target| {
        fixture.servers.run(&["mirror", "--once", "--state", &state, "--to", &target.address(0).to_string()])
    })
}

fn simulate(fixture: &mut Fixture) -> Result<Cost> {
    let first = fastrand::u32(..).to_string();
    let arguments = ["sim", "--threads", "1", "--seed", &first, "--seeds", &fixture.size.to_string()];
    meter::measure_with_commands(&[], || {
        fixture.servers.run(&arguments).with_context(|| format!("`quorate {}`", arguments.join(" ")))?;
        Ok(fixture.size)
    })
}
