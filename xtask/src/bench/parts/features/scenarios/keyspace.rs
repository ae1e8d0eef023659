//! Listings, and commands on a whole database.

use anyhow::{Context, Result, bail, ensure};

use super::{Feature, Scenario};
use crate::bench::parts::features::fixture::Fixture;
use crate::bench::parts::features::http_client::Http;
use crate::bench::parts::features::load::{self, PREFIX};
use crate::bench::parts::features::meter::{self, Cost};
use crate::bench::parts::features::servers::Kind::{self, Strong};

const PAGE_KEYS: usize = 1_000;
/// Sorts behind the deleted keys, which are hexadecimal.
const SURVIVOR: &str = "last";

pub(super) const DELETED_KEYS: Scenario = Scenario {
    sizes: [10_000, 100_000],
    dimension: "deleted keys",
    prepare: load_and_delete,
    features: &[
        Feature::new("HTTP strong listing after deletes, first", "listing", list_survivor_once),
        Feature::new("HTTP strong listing after deletes, later", "listing", list_survivor_again),
    ],
};

/// Follows a listing to its end, and returns the number of its keys. A page has its cursor in the field `field`, for the
/// parameter `parameter`.
fn list_all(http: &mut Http, path: &str, field: &str, parameter: &str, expected: usize) -> Result<usize> {
    let mut listed = 0;
    let mut cursor = String::new();
    loop {
        let page = http.get_json(&format!("{path}prefix={PREFIX}&limit={PAGE_KEYS}{cursor}"))?;
        listed += page["keys"].as_array().context("a page has no keys")?.len();
        match page[field].as_str() {
            Some(next) => cursor = format!("&{parameter}={next}"),
            None => break,
        }
    }
    ensure!(listed == expected, "a listing returned {listed} of {expected} keys");
    Ok(listed)
}

fn list_all_strong(http: &mut Http, expected: usize) -> Result<usize> {
    list_all(http, "/api/v1/strong/list?", "next", "from", expected)
}

pub(super) fn list(fixture: &Fixture, order: &str) -> Result<Cost> {
    let path = format!("/api/v1/keys?order={order}&");
    fixture.over_http(1, |http| list_all(http, &path, "after", "after", fixture.size))
}

pub(super) fn list_strong(fixture: &mut Fixture) -> Result<Cost> {
    fixture.over_http(1, |http| list_all_strong(http, fixture.size))
}

fn list_survivor_once(fixture: &mut Fixture) -> Result<Cost> {
    let mut http = fixture.servers.http()?;
    meter::measure(&fixture.servers.ids(), || list_all_strong(&mut http, 1))
}

/// Leaves out the first listing, and any compaction that it triggers.
fn list_survivor_again(fixture: &mut Fixture) -> Result<Cost> {
    list_all_strong(&mut fixture.servers.http()?, 1)?;
    fixture.over_http(1, |http| list_all_strong(http, 1))
}

fn load_and_delete(fixture: &Fixture) -> Result<()> {
    load::keys(fixture, Strong)?;
    let mut redis = fixture.servers.redis(Strong)?;
    redis.call(&["SET", SURVIVOR, "1"])?.check("OK")?;
    for number in 0..fixture.size / PAGE_KEYS {
        let mut words = vec!["DEL".to_owned()];
        words.extend(load::part(fixture.size, PAGE_KEYS, number).map(|index| fixture.inputs.key(index)));
        redis.call(&words)?.check(&PAGE_KEYS.to_string())?;
    }
    Ok(())
}

pub(super) fn scan(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| {
        let mut listed = 0;
        let mut cursor = "0".to_owned();
        loop {
            let page = redis.call(&["SCAN", &cursor, "COUNT", &PAGE_KEYS.to_string()])?;
            let [next, keys] = page.items()? else { bail!("SCAN returned {page:?}") };
            listed += keys.items()?.len();
            cursor = next.text()?.to_owned();
            if cursor == "0" {
                break;
            }
        }
        ensure!(listed == fixture.size, "SCAN returned {listed} keys");
        Ok(listed)
    })
}

pub(super) fn count(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| redis.call(&["DBSIZE"])?.check(&fixture.size.to_string()).map(|()| 1))
}

pub(super) fn info(fixture: &mut Fixture) -> Result<Cost> {
    let expected = format!("db0:keys={},", fixture.size);
    fixture.over_redis(Strong, 1, |redis| {
        let reply = redis.call(&["INFO", "keyspace"])?;
        ensure!(reply.text()?.contains(&expected), "INFO returned {reply:?}");
        Ok(1)
    })
}

pub(super) fn random_key(fixture: &Fixture, kind: Kind) -> Result<Cost> {
    fixture.over_redis(kind, 1, |redis| redis.call(&["RANDOMKEY"])?.text().map(|_| 1))
}
