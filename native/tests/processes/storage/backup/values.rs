//! Every value that any route accepts is restored from a backup with the same bytes, content type and TTL.

use std::cell::Cell;
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, TestRunner};
use quorate_core::limits;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tempfile::TempDir;

use super::{restore, verify};
use crate::support::{Cluster, Node, TIMEOUT, eventually};

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const CONTENT_TYPES: [&str; 9] = [
    JSON,
    FORM,
    "application/json; charset=utf-8",
    "Application/JSON",
    "application/octet-stream",
    "text/plain; charset=\"utf-8\"",
    " padded/type\t",
    "text/\u{e4}",
    "line\r\nbreak",
];
const CONTENTS: [&str; 12] = [
    "null",
    "",
    "{}",
    "\"\"",
    "{\n  \"a\": [1,\r\n 2.50]\n}",
    " 1\n",
    "{\"value\":1}",
    "1,\"ttl_s\":5",
    "[1",
    "\"\\ud800\u{2028}\"",
    "\u{feff}{}",
    "123456789012345678901234567890e-999",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Put,
    ShortForm,
    Batch,
    StrongPut,
    Transaction,
}

#[derive(Clone, Debug)]
struct Written {
    content_type: String,
    bytes: Vec<u8>,
    ttl_s: Option<u64>,
}

/// A key and the values written to it. Several values of an eventual key become siblings.
#[derive(Clone, Debug)]
struct Case {
    route: Route,
    key: String,
    values: Vec<Written>,
}

/// A value in the response to a read.
#[derive(Deserialize)]
struct Shown {
    value: Option<Box<RawValue>>,
    value_base64: Option<String>,
    content_type: Option<String>,
    ttl_s: Option<u64>,
    #[serde(default)]
    siblings: Vec<Self>,
}

impl Case {
    fn path(&self) -> String {
        let kind = if matches!(self.route, Route::StrongPut | Route::Transaction) { "strong/" } else { "" };
        format!("/api/v1/{kind}data/{}", utf8_percent_encode(&self.key, NON_ALPHANUMERIC))
    }

    /// Writes the values. A route may reject one or store it in another form, so the source cluster is the oracle.
    fn write(&self, node: &Node) {
        let context = node.get(&self.path()).header("x-quorate-context").map(str::to_owned);
        for Written { content_type, bytes, ttl_s } in &self.values {
            let (key, text) = (json!(self.key), String::from_utf8_lossy(bytes));
            let terms = [
                ttl_s.map(|ttl_s| format!(r#","ttl_s":{ttl_s}"#)),
                context.as_ref().map(|context| format!(r#","context":"{context}""#)),
            ];
            let terms: String = terms.into_iter().flatten().collect();
            let put = format!(
                r#"{{"put":{key},"value_base64":"{}","content_type":{}{terms}}}"#,
                STANDARD.encode(bytes),
                json!(content_type)
            );
            let post = |path, body: String| node.request("POST", path, &[("Content-Type", JSON)], body.as_bytes());
            match self.route {
                Route::Batch => post("/api/v1/batch", format!(r#"{{"operations":[{put}]}}"#)),
                Route::Transaction => post("/api/v1/strong/transaction", format!(r#"{{"then":[{put}]}}"#)),
                Route::ShortForm => post("/kv/set", format!(r#"{{"key":{key},"value":{text}{terms}}}"#)),
                Route::Put | Route::StrongPut => {
                    let path = ttl_s.map_or_else(|| self.path(), |ttl_s| format!("{}?ttl_s={ttl_s}", self.path()));
                    let wrapped = format!(r#"{{"value":{text}}}"#);
                    let body = if content_type == JSON { wrapped.as_bytes() } else { bytes };
                    let content_type = content_type.replace(char::is_control, "");
                    let context = context.iter().map(|context| ("X-Quorate-Context", context.as_str()));
                    let headers: Vec<_> = context.chain([("Content-Type", content_type.as_str())]).collect();
                    node.request("PUT", &path, &headers, body)
                }
            };
        }
    }

    /// Reads the key's values from a node, newest first.
    fn read(&self, node: &Node) -> Vec<Written> {
        let response = node.get(&self.path());
        if response.status == 404 {
            return Vec::new();
        }
        let shown: Shown = serde_json::from_slice(&response.body).expect("a value");
        let written = |Shown { value, value_base64, content_type, ttl_s, .. }| {
            let json = || value.map_or_else(|| "null".into(), |json| json.get().into());
            let bytes = value_base64.map_or_else(json, |text| STANDARD.decode(text).expect("Base64"));
            Written { content_type: content_type.unwrap_or_else(|| JSON.into()), bytes, ttl_s }
        };
        if !shown.siblings.is_empty() {
            return shown.siblings.into_iter().map(written).collect();
        }
        let raw = node.request("GET", &self.path(), &[("Accept", "application/octet-stream")], b"");
        vec![Written { bytes: raw.body, ..written(shown) }]
    }
}

/// A cluster to back up, and one to restore into.
struct Pair([Cluster; 2]);

impl Pair {
    fn start(flags: &[&str]) -> Self {
        let clusters = [Cluster::start(1, flags), Cluster::start(1, flags)];
        for cluster in &clusters {
            let is_open = || (cluster.nodes[0].get("/api/v1/strong/data/none").status == 404).then_some(());
            eventually("strong keys are served", TIMEOUT, is_open);
        }
        Self(clusters)
    }

    /// Writes, saves and restores the keys with a prefix, and compares them. Returns the number of keys that were accepted.
    fn round_trip(&self, prefix: &str, cases: &[Case]) -> usize {
        let ([source, target], begun) = (self.0.each_ref().map(|cluster| &cluster.nodes[0]), Instant::now());
        cases.iter().for_each(|case| case.write(source));
        let directory = TempDir::new().expect("a directory");
        let path = directory.path().join("backup");
        source.cli(&["backup", path.to_str().expect("text"), "--prefix", prefix]).expect("saved");
        verify(&path).expect("the file is valid");
        restore(target, &path, &[]).expect("restored");
        let mut accepted = 0;
        for case in cases {
            let (before, after) = (case.read(source), case.read(target));
            assert_eq!(before.len(), after.len(), "{:?} by {:?}", case.key, case.route);
            // Backup, restore and read each round the TTL up to a second, and time passes between them.
            let slack_s = begun.elapsed().as_secs() + 3;
            for (before, after) in before.iter().zip(&after) {
                assert_eq!(before.content_type, after.content_type, "{:?}", case.key);
                assert!(before.bytes == after.bytes, "the bytes of {:?} differ", case.key);
                let ttls = [before.ttl_s, after.ttl_s].map(|ttl_s| ttl_s.unwrap_or(u64::MAX));
                assert!(ttls[0].abs_diff(ttls[1]) <= slack_s, "{:?} has the TTLs {ttls:?}", case.key);
            }
            accepted += usize::from(!before.is_empty());
        }
        accepted
    }
}

fn written() -> impl Strategy<Value = Written> {
    let content_type = prop_oneof![3 => Just(JSON.to_owned()), 4 => select(&CONTENT_TYPES[..]).prop_map(String::from), 1 => "(?s).{1,60}"];
    let bytes = prop_oneof![
        4 => select(&CONTENTS[..]).prop_map(Vec::from),
        2 => vec(any::<u8>(), 0..200),
        2 => vec(any::<Option<String>>(), 0..3).prop_map(|texts| serde_json::to_vec_pretty(&texts).expect("JSON")),
    ];
    let ttl_s = prop_oneof![2 => Just(None), 1 => (3_600..limits::TTL_S_MAX).prop_map(Some), 1 => Just(Some(limits::TTL_S_MAX))];
    (content_type, bytes, ttl_s).prop_map(|(content_type, bytes, ttl_s)| Written { content_type, bytes, ttl_s })
}

fn case() -> impl Strategy<Value = Case> {
    let route = select(vec![Route::Put, Route::ShortForm, Route::Batch, Route::StrongPut, Route::Transaction]);
    let key = prop_oneof!["(?s).{0,12}", "[./%?#&+ \"\\\\\n\0]{1,4}", Just("\u{1}".repeat(1_000))];
    (route, key, vec(written(), 1..4)).prop_map(|(route, key, values)| Case { route, key, values })
}

#[test]
fn arbitrary_values_round_trip() {
    let (pair, round, accepted) = (Pair::start(&[]), Cell::new(0), Cell::new(0));
    let config = Config { cases: 10, max_shrink_iters: 40, failure_persistence: None, ..Config::default() };
    let result = TestRunner::new(config).run(&vec(case(), 20..30), |mut cases| {
        let prefix = format!("{}:", round.replace(round.get() + 1));
        cases.iter_mut().for_each(|case| case.key.insert_str(0, &prefix));
        accepted.set(accepted.get() + pair.round_trip(&prefix, &cases));
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    assert!(accepted.get() > 100, "only {} keys were accepted", accepted.get());
}

#[test]
fn every_awkward_content_round_trips_with_every_awkward_type() {
    let mut cases = Vec::new();
    for (route, ttl_s) in [(Route::Batch, None), (Route::Transaction, Some(3_600))] {
        for (content_type, content) in CONTENT_TYPES.iter().flat_map(|name| CONTENTS.map(|content| (name, content))) {
            let values = vec![Written { content_type: (*content_type).into(), bytes: content.into(), ttl_s }];
            cases.push(Case { route, key: format!("{content_type} {content}"), values });
        }
    }
    assert_eq!(Pair::start(&[]).round_trip("", &cases), cases.len());
}

#[test]
fn the_largest_values_round_trip() {
    let case = |route, key: &str, content_type: &str, length| {
        let values = vec![Written { content_type: content_type.into(), bytes: vec![b'1'; length], ttl_s: None }];
        Case { route, key: key.into(), values }
    };
    // Base64 adds more than 1 MiB to a value of this size.
    let largest = 3_200_000;
    let cases = [
        case(Route::Put, ".", FORM, largest),
        case(Route::Put, "..", JSON, largest),
        case(Route::StrongPut, "big", "image/png", limits::TRANSACTION_BYTES_MAX - "big".len()),
    ];
    assert_eq!(Pair::start(&["--max-value-size", &largest.to_string()]).round_trip("", &cases), cases.len());
}

#[test]
fn null_is_restored_from_the_files_of_earlier_releases() {
    let (cluster, directory) = (Cluster::start(1, &[]), TempDir::new().expect("a directory"));
    let (node, path) = (&cluster.nodes[0], directory.path().join("backup"));
    std::fs::write(&path, include_str!("null.backup")).expect("written");
    assert_eq!(restore(node, &path, &[]).expect("restored")["written"], 2);
    for path in ["/api/v1/data/nothing", "/api/v1/strong/data/nothing"] {
        assert_eq!(node.request("GET", path, &[("Accept", "application/octet-stream")], b"").body, b"null");
    }
}
