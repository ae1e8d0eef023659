//! Features in which clients wait for changes: the change feed, watches, locks and expiry.

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use quorate_local::{Process, log_tail};

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::Fixture;
use crate::bench::parts::features::http_client::Http;
use crate::bench::parts::features::load::{self, PREFIX, VALUE_BYTES};
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::servers::Kind::{Eventual, Strong};
use crate::bench::parts::features::servers::Servers;
use crate::bench::parts::{SETTLE_TIMEOUT, wait_until};

/// The time between setting the last TTL and the expiry, at least.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);
const EVENTS_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) const FEED: Scenario = Scenario {
    sizes: [2_000, 20_000],
    dimension: "entries",
    prepare: |fixture| enable_feed(&fixture.servers),
    features: &[Feature::new("HTTP feed entry", "entry", read_feed)],
};

pub(super) const WATCHERS: Scenario = Scenario {
    sizes: [100, 1_000],
    dimension: "clients",
    prepare: |_| Ok(()),
    // Closed watches may be counted for a while, so they come last.
    features: &[
        Feature::new("HTTP feed wake-up", "wake-up", wake_up),
        Feature::new("HTTP watch event", "event", watch),
    ],
};

pub(super) const LOCKS: Scenario = Scenario {
    sizes: [10, 100],
    dimension: "waiters",
    prepare: |_| Ok(()),
    features: &[Feature::new("CLI lock", "acquisition", lock)],
};

pub(super) const EXPIRY: Scenario = Scenario {
    sizes: [5_000, 50_000],
    dimension: "keys",
    prepare: |_| Ok(()),
    features: &[Feature::new("strong expiry", "key", expire)],
};

pub(super) fn enable_feed(servers: &Servers) -> Result<()> {
    servers.run(&["layout", "apply", "--feed-retention", "1h", "--yes"])?;
    let mut clients = servers.http_clients(servers.ids().len())?;
    wait_until("the feed is enabled", SETTLE_TIMEOUT, || clients.iter_mut().all(|http| end_of_feed(http).is_ok()))
}

fn end_of_feed(http: &mut Http) -> Result<String> {
    Ok(http.get_json("/api/v1/changes?since=now")?["cursor"].as_str().context("no cursor")?.to_owned())
}

fn read_feed(fixture: &mut Fixture) -> Result<Cost> {
    let start = end_of_feed(&mut fixture.servers.http()?)?;
    load::keys(fixture, Eventual)?;
    fixture.over_http(1, |http| {
        let mut entries = 0;
        let mut cursor = start.clone();
        loop {
            let page = http.get_json(&format!("/api/v1/changes?since={cursor}"))?;
            entries += page["changes"].as_array().context("a page has no changes")?.len();
            cursor = page["cursor"].as_str().context("no cursor")?.to_owned();
            if page["more"] == false {
                break;
            }
        }
        // Entries may repeat, which is part of the cost.
        ensure!(entries >= fixture.size, "the feed has only {entries} entries");
        Ok(fixture.size)
    })
}

/// Connects as many clients to the first node as the fixture's size.
fn connect_all(fixture: &Fixture) -> Result<Vec<Http>> {
    (0..fixture.size).map(|_| fixture.servers.http()).collect()
}

/// Waits until the node of `http` has this many watches, or requests that wait for the feed.
fn wait_for_watches(http: &mut Http, count: usize) -> Result<()> {
    wait_until("all clients wait", SETTLE_TIMEOUT, || {
        let metrics = http.call("GET /metrics", "").unwrap_or_default();
        let gauge = metrics.lines().find(|line| line.starts_with("quorate_strong_watches"));
        gauge.and_then(|line| line.rsplit(' ').next()?.parse().ok()) >= Some(count)
    })
}

/// Writes a new key under `path`, and returns its name.
fn put_new_key(fixture: &Fixture, http: &mut Http, path: &str) -> Result<String> {
    let key = fixture.inputs.key(fastrand::usize(..));
    http.call(&format!("PUT {path}{key}"), &format!(r#"{{"value":"{}"}}"#, fixture.inputs.new_value(VALUE_BYTES)))?;
    Ok(key)
}

fn wake_up(fixture: &mut Fixture) -> Result<Cost> {
    enable_feed(&fixture.servers)?;
    let mut writer = fixture.servers.http()?;
    let mut consumers = connect_all(fixture)?;
    let round = || {
        let request = format!("GET /api/v1/changes?wait_ms=20000&since={}", end_of_feed(&mut writer)?);
        consumers.iter_mut().try_for_each(|consumer| consumer.send(&request, ""))?;
        wait_for_watches(&mut writer, fixture.size)?;
        // With all replicas written, no entry of this key can wake the next round.
        let key = fixture.inputs.key(fastrand::usize(..));
        writer.call(&format!("PUT /api/v1/data/{key}?w=all"), r#"{"value":1}"#)?;
        for consumer in &mut consumers {
            ensure!(consumer.receive()?.contains(&key), "a consumer woke up without the change");
        }
        Ok(fixture.size)
    };
    meter::measure(&fixture.servers.ids(), || meter::repeat(round))
}

fn open_watch(http: &mut Http, prefix: &str) -> Result<()> {
    http.send(&format!("GET /api/v1/strong/watch?prefix={prefix}"), "")?;
    http.receive_head()?;
    Ok(())
}

/// Reads a watch until `text` has occurred `count` times.
fn read_events(watcher: &mut Http, text: &str, count: usize) -> Result<()> {
    let began = Instant::now();
    let mut seen = 0;
    let mut events = String::new();
    while seen < count {
        ensure!(
            began.elapsed() < EVENTS_TIMEOUT,
            "a watch has only {seen} of {count} changes after {EVENTS_TIMEOUT:?}"
        );
        events.push_str(&watcher.receive_chunk()?.context("a watch ended")?);
        if events.ends_with('\n') {
            seen += events.matches(text).count();
            events.clear();
        }
    }
    Ok(())
}

fn watch(fixture: &mut Fixture) -> Result<Cost> {
    let mut writer = fixture.servers.http()?;
    let mut watchers = connect_all(fixture)?;
    watchers.iter_mut().try_for_each(|watcher| open_watch(watcher, "watched-"))?;
    let round = || {
        let key = put_new_key(fixture, &mut writer, "/api/v1/strong/data/watched-")?;
        watchers.iter_mut().try_for_each(|watcher| read_events(watcher, &key, 1))?;
        Ok(fixture.size)
    };
    meter::measure(&fixture.servers.ids(), || meter::repeat(round))
}

/// Holds a lock until all waiters have arrived, and measures the time from its release until the last has finished.
fn lock(fixture: &mut Fixture) -> Result<Cost> {
    let mut http = fixture.servers.http()?;
    let name = put_new_key(fixture, &mut http, "/api/v1/strong/data/")?;
    let log = fixture.directory.join("waiters.log");
    let mut waiters = Vec::new();
    for _ in 0..fixture.size {
        let arguments = ["lock", &name, "--ttl", "120s", "--wait", "60s", "--", "true"];
        waiters.push(Process::spawn_logged(&mut fixture.servers.command(&arguments), &log)?);
    }
    wait_for_watches(&mut http, fixture.size)?;
    meter::measure(&fixture.servers.ids(), || {
        http.call(&format!("DELETE /api/v1/strong/data/{name}"), "")?;
        for waiter in &mut waiters {
            let status = waiter.wait()?;
            ensure!(status.success(), "`quorate lock` failed ({status}): {}", log_tail(&log));
        }
        Ok(fixture.size)
    })
}

/// Lets all keys expire at once, and measures until a watch has reported their removal.
fn expire(fixture: &mut Fixture) -> Result<Cost> {
    let mut redis = fixture.servers.redis(Strong)?;
    let began = Instant::now();
    for index in 0..fixture.size {
        redis.queue(&["SET", &fixture.inputs.key(index), fixture.inputs.value(index, VALUE_BYTES)])?;
    }
    redis.flush()?;
    // The pipeline that sets the TTLs takes a little longer than this one.
    let expiry = SystemTime::now() + 3 * began.elapsed() + EXPIRY_MARGIN;
    let expiry_ms = expiry.duration_since(UNIX_EPOCH)?.as_millis().to_string();
    for index in 0..fixture.size {
        redis.queue(&["PEXPIREAT", &fixture.inputs.key(index), &expiry_ms])?;
    }
    redis.flush()?.iter().try_for_each(|changed| changed.check("1"))?;
    let mut watcher = fixture.servers.http()?;
    open_watch(&mut watcher, PREFIX)?;
    thread::sleep(expiry.duration_since(SystemTime::now()).ok().context("the keys expired before all had a TTL")?);
    meter::during(&fixture.servers.ids(), || {
        read_events(&mut watcher, r#""expired":true"#, fixture.size)?;
        Ok(fixture.size)
    })
}
