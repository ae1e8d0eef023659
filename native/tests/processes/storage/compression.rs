//! `--storage-compression` and `--response-compression`.

use std::fs;
use std::io::Read as _;
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::{Value, json};

use crate::support::{Node, into_result, quorate, run};

/// Sizes for the engine, for the value files by way of the log, and for those directly.
const SIZES: [usize; 3] = [1_000, 20_000, 900_000];

/// Returns a value that shrinks and ends with a text that compression does not leave as it is.
fn value(name: &str, bytes: usize) -> Value {
    let records =
        (0..bytes / 32).map(|number| format!("a rather long field: {:x}", number * 2_654_435_761 % (1 << 32)));
    json!(records.collect::<String>() + &name.repeat(20))
}

fn is_stored_plainly(directory: &Path, name: &str) -> bool {
    fs::read_dir(directory).expect("lists").map(|entry| entry.expect("reads").path()).any(|path| {
        match fs::read(&path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).contains(&name.repeat(20)),
            Err(_) => is_stored_plainly(&path, name),
        }
    })
}

fn paths(name: &str) -> impl Iterator<Item = (String, usize)> {
    SIZES
        .into_iter()
        .flat_map(move |bytes| ["data", "strong/data"].map(|kind| (format!("/api/v1/{kind}/{name}{bytes}"), bytes)))
}

#[test]
fn the_compression_of_a_store_can_change_at_any_restart() {
    let root = tempfile::tempdir().expect("a directory");
    for engine in ["lsm", "btree"] {
        let mut node = Node::new(root.path(), engine, &[]);
        let runs = [("plain", "none"), ("packed", "lz4"), ("later", "none")];
        for (index, (name, compression)) in runs.into_iter().enumerate() {
            node.set_flags(&["--storage", engine, "--storage-compression", compression]);
            node.start_and_wait(&[]);
            for (path, bytes) in paths(name) {
                let body = json!({ "value": value(name, bytes) }).to_string();
                assert_eq!(
                    node.request("PUT", &path, &[("Content-Type", "application/json")], body.as_bytes()).status,
                    200
                );
            }
            assert_eq!(is_stored_plainly(&node.directory, name), compression == "none", "{engine} {name}");
            for (name, (path, bytes)) in
                runs[..=index].iter().flat_map(|(name, _)| paths(name).map(move |path| (name, path)))
            {
                assert!(node.get(&path).json()["value"] == value(name, bytes), "{engine} {path}");
            }
            node.kill();
        }
        let report = into_result(run(quorate(&["repair", "--data-dir"]).arg(&node.directory))).expect("repairs");
        assert!(!report.contains("lost:") && !report.contains("Corrupt"), "{report}");
        node.start_and_wait(&[]);
        let saved = node.cli(&["backup", root.path().join("backup").to_str().expect("text")]).expect("scans all rows");
        assert!(saved.contains("9 strong keys and 9 keys"), "{saved}");
    }
}

#[test]
fn large_json_responses_are_compressed_for_clients_that_accept_it() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "a", &["--response-compression"]);
    for (key, bytes) in [("small", 10), ("medium", 2_000), ("large", 900_000)] {
        assert_eq!(node.write(key, &value("v", bytes)).status, 200);
    }
    node.request("PUT", "/api/v1/data/text", &[("Content-Type", "text/plain")], &[b'x'; 2_000]);
    for (path, accepted, accept, is_compressed, varies) in [
        ("/api/v1/data/medium", "gzip, br", "*/*", true, true),
        ("/api/v1/data/large", "gzip", "*/*", true, true),
        ("/openapi.json", "*", "*/*", true, true),
        ("/api/v1/data/medium", "gzip;q=0", "*/*", false, true),
        ("/api/v1/data/small", "gzip", "*/*", false, true),
        ("/api/v1/data/text", "gzip", "application/octet-stream", false, false),
        ("/gossip/events?follow=false", "gzip", "*/*", false, false),
    ] {
        let response = node.request("GET", path, &[("Accept-Encoding", accepted), ("Accept", accept)], b"");
        let has_vary = response.headers.iter().any(|(name, value)| name == "vary" && value.contains("Accept-Encoding"));
        assert_eq!(
            (response.header("content-encoding").is_some(), has_vary),
            (is_compressed, varies),
            "{path} {accepted}"
        );
        if is_compressed {
            let (mut text, plain) = (String::new(), node.get(path));
            GzDecoder::new(&response.body[..]).read_to_string(&mut text).expect("gzip");
            let json: Value = serde_json::from_str(&text).expect("JSON");
            assert!(
                ["value", "paths"].iter().all(|field| json[field] == plain.json()[field])
                    && response.body.len() < text.len()
            );
        }
    }
}
