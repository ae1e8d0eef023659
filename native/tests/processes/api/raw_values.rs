//! Values as bytes: over HTTP and on the command line, for both kinds of key.

use std::fs::File;

use serde_json::json;

use crate::support::{Cluster, quorate, run, wait_until};

fn single() -> Cluster {
    let cluster = Cluster::start(1, &[]);
    wait_until("strong keys are served", || cluster.nodes[0].get("/api/v1/strong/list").status == 200);
    cluster
}

#[test]
fn a_raw_read_has_the_stored_bytes_and_type_and_runs_no_script() {
    let cluster = single();
    let node = &cluster.nodes[0];
    for path in ["/api/v1/data/site/index", "/api/v1/strong/data/site/index"] {
        for (query, header, content_type, body) in [
            ("", "text/html", "text/html", &b"<script>alert(1)</script>"[..]),
            ("?content_type=image/svg%2Bxml", "application/octet-stream", "image/svg+xml", b"<svg onload='alert(1)'/>"),
            ("?content_type=image/svg+xml;+charset=utf-8", "text/plain", "image/svg+xml; charset=utf-8", b"<svg/>"),
            ("?content_type=application/json", "application/json", "application/json", b"{\"value\": 1}\n"),
        ] {
            assert_eq!(node.request("PUT", &format!("{path}{query}"), &[("Content-Type", header)], body).status, 200);
            let found = node.request("GET", &format!("{path}?raw=true"), &[("Accept", "application/json")], b"");
            assert_eq!((found.header("content-type"), &found.body[..]), (Some(content_type), body), "{path}{query}");
            assert_eq!(found.header("content-security-policy"), Some("sandbox; default-src 'none'"));
            assert_eq!(found.header("x-content-type-options"), Some("nosniff"));
        }
        assert_eq!(node.request("PUT", &format!("{path}?content_type=a%0D%0Ab"), &[], b"x").status, 400);
        assert_eq!(node.get(&path.replace("site/", "site%2F")).json()["key"], "site/index");
        assert_eq!(
            [&format!("{path}?raw=1"), &format!("{path}/?raw=true")].map(|path| node.get(path).status),
            [400, 404]
        );
    }
}

#[test]
fn a_batch_repeats_no_value_if_the_client_prefers_that() {
    let cluster = single();
    let batch = json!({ "operations": [{ "put": "a", "value": 7 }, { "get": "a" }] }).to_string();
    for (prefer, repeated) in [("return=minimal", json!(null)), ("return=representation", json!(7))] {
        let results =
            &cluster.nodes[0].request("POST", "/api/v1/batch", &[("Prefer", prefer)], batch.as_bytes()).json();
        let values = [0, 1].map(|index| results["results"][index]["body"]["value"].clone());
        assert_eq!(values, [repeated, json!(7)], "{prefer}");
    }
}

#[test]
fn get_raw_prints_what_put_was_given() {
    let cluster = single();
    let address = cluster.nodes[0].address();
    let file = tempfile::NamedTempFile::new().expect("a file");
    for kind in [&[][..], &["strong"]] {
        for given in
            [&b"hello"[..], b"user=ada\r\nname=\"A\"\n", b"{\n  \"a\": 1.50\n}\n", b"\"quoted\"\n", b"", b"\xff\0"]
        {
            std::fs::write(&file, given).expect("writes");
            let input = File::open(&file).expect("opens");
            assert!(run(quorate(kind).args(["put", "k", "-", "--endpoint", &address]).stdin(input)).status.success());
            assert_eq!(
                run(quorate(kind).args(["get", "k", "--raw", "--endpoint", &address])).stdout,
                given,
                "{kind:?}"
            );
        }
    }
}
