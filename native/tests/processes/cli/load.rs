//! `quorate load`.

use std::fs::{self, File};

use serde_json::json;

use crate::support::{Cluster, outcome, quorate};

const LINES: &str =
    "{\"key\": \"a/ä\", \"value\": {\"n\": 1.50}}\n\n{\"key\": \"b\", \"value\": null, \"ttl_s\": 600}\n";

#[test]
fn a_file_loads_as_people_save_it_and_keeps_the_keys_that_exist() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let file = tempfile::NamedTempFile::new().expect("a file");
    let windows = format!("\u{feff}{}", LINES.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let variants: [Vec<u8>; 4] = [LINES.into(), LINES.trim_end().into(), windows.into(), utf16];
    for (flags, path) in [(&[][..], "/api/v1/data"), (&["--strong"], "/api/v1/strong/data")] {
        let load = |more: &[&str]| {
            let input = File::open(&file).expect("opens");
            outcome(
                quorate(&["load", "-", "--json", "--endpoint", &node.address()]).args(flags).args(more).stdin(input),
            )
        };
        for bytes in &variants {
            fs::write(&file, bytes).expect("writes");
            let (code, counts, errors) = load(&[]);
            assert_eq!((code, errors.as_str()), (0, ""), "{counts}");
            assert_eq!(node.get(&format!("{path}/a/%C3%A4?raw=true")).body, br#"{"n": 1.50}"#);
            assert!(node.get(&format!("{path}/b")).json()["ttl_s"].as_u64().is_some_and(|ttl_s| ttl_s > 500));
            for key in ["a/%C3%A4", "b"] {
                assert_eq!(node.request("DELETE", &format!("{path}/{key}"), &[], b"").status, 200);
            }
        }
        for (value, more, count, expected) in
            [(1, &[][..], "written", 1), (2, &[], "kept", 1), (3, &["--replace"], "written", 3)]
        {
            fs::write(&file, json!({ "key": "c", "value": value }).to_string()).expect("writes");
            let counts: serde_json::Value = serde_json::from_str(&load(more).1).expect("JSON");
            assert_eq!(
                (&counts[count], &node.get(&format!("{path}/c")).json()["value"]),
                (&json!(1), &json!(expected))
            );
        }
    }
}

#[test]
fn each_line_that_fails_is_named_and_the_rest_is_loaded() {
    let cluster = Cluster::start(1, &["--max-value-size", "1KiB"]);
    let mut lines: Vec<_> =
        (0..2_000).map(|number| json!({ "key": format!("k{number}"), "value": 1 }).to_string()).collect();
    lines[2] = "{\"key\": \"cut".into();
    lines[999] = json!({ "key": "large", "value": "x".repeat(2_000) }).to_string();
    lines[1_999] = lines[0].clone();
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, lines.join("\n")).expect("writes");
    for flags in [&[][..], &["--strong"]] {
        let mut load = quorate(&["load", "--endpoint", &cluster.nodes[0].address()]);
        let (code, counts, errors) = outcome(load.arg(file.path()).args(flags));
        assert_eq!((code, counts.as_str()), (1, "1997 keys loaded\n"), "{errors}");
        for part in ["line 3: EOF", "line 1000: ", "--max-value-size", "line 2000: the key \"k0\" is already on line 1"]
        {
            assert!(errors.contains(part), "{part}: {errors}");
        }
    }
}
