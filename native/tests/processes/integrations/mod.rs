//! Nodes beside other systems: a trace collector, a token issuer, a registry and an application.

mod discovery;
mod jwt;
mod queries;
mod tracing;

use std::process::Command;
use std::sync::mpsc;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode, Uri};
use serde_json::Value;

use crate::support::{free_port, into_result, outcome, quorate, run, skip, write_file};

/// Returns true if Python has a module. Otherwise, reports the test as skipped.
fn has_python_module(name: &str) -> bool {
    let import = Command::new("python3").args(["-c", &format!("import {name}")]).output();
    let is_installed = import.is_ok_and(|output| output.status.success());
    if !is_installed {
        skip(&format!("the Python module {name} is not installed"));
    }
    is_installed
}

/// Runs a Python program that prints JSON.
fn python(program: &str, arguments: &[&str]) -> Value {
    let output = into_result(run(Command::new("python3").args(["-c", program]).args(arguments)));
    serde_json::from_str(&output.unwrap_or_else(|error| panic!("{error}"))).expect("JSON")
}

/// An HTTP server that responds by the path of a request, or never. It stops when it is dropped.
struct Server {
    url: String,
    requests: mpsc::Receiver<(String, HeaderMap, Bytes)>,
    _runtime: tokio::runtime::Runtime,
}

impl Server {
    fn start(respond: fn(&str, Bytes) -> Option<(StatusCode, Bytes)>) -> Self {
        let (runtime, (sender, requests)) = (tokio::runtime::Runtime::new().expect("a runtime"), mpsc::channel());
        let address = format!("127.0.0.1:{}", free_port());
        let listener = runtime.block_on(tokio::net::TcpListener::bind(&address)).expect("binds");
        let router = Router::new().fallback(async move |uri: Uri, headers: HeaderMap, body: Bytes| {
            let _ = sender.send((uri.to_string(), headers, body.clone()));
            match respond(uri.path(), body) {
                Some(response) => response,
                None => std::future::pending().await,
            }
        });
        runtime.spawn(async move { axum::serve(listener, router).await });
        Self { url: format!("http://{address}"), requests, _runtime: runtime }
    }
}

#[test]
fn a_wrong_setting_stops_the_node_with_its_cause_and_fix() {
    let root = tempfile::tempdir().expect("a directory");
    let short = format!(r#"{{"keys": [{{"kty": "RSA", "e": "AQAB", "n": "{}"}}]}}"#, "x".repeat(172));
    for (name, text) in [
        ("tokens", "admin admin-token-01234567890"),
        ("empty", ""),
        ("none", r#"{"keys": []}"#),
        ("hmac", r#"{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}"#),
        ("private", r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "AQ", "d": "AQ"}]}"#),
        ("short", &short),
    ] {
        write_file(&root, name, text);
    }
    for (flags, code, text) in [
        ("--otlp-endpoint collector:4318", 2, "http:// or https://"),
        ("--otlp-endpoint http://a --trace-sample-ratio 1.5", 2, "from 0 to 1"),
        ("--trace-sample-ratio 1", 2, "requires --otlp-endpoint"),
        ("--jwt-keys-file none --jwt-issuer a --jwt-audience b", 2, "requires --tokens-file"),
        ("--jwt-keys-file none --jwt-issuer a", 2, "requires --jwt-audience"),
        ("--jwt-issuer a", 2, "requires --jwt-keys-file"),
        ("JWT missing", 1, "missing cannot be used"),
        ("JWT empty", 1, "expected a JSON Web Key Set"),
        ("JWT none", 1, "add the issuer's public key"),
        ("JWT hmac", 1, "add the issuer's public key"),
        ("JWT private", 1, "key 1 is a private key"),
        ("JWT short", 1, "needs 2048"),
        ("--discovery-service consul://127.0.0.1:1", 2, "consul://HOST:PORT/NAME"),
        ("--discovery-service etcd://127.0.0.1:1/a?b", 2, "with a NAME of"),
        ("--discovery-token-file tokens", 2, "requires --discovery-service"),
        ("--discovery-service etcd://127.0.0.1:1/a --discovery-token-file empty", 2, "one line with the credentials"),
        ("--discovery-service etcd://127.0.0.1:1/a --discovery-tls-ca empty", 2, "--discovery-tls-ca"),
        ("--audit-chain", 2, "requires --audit-log"),
        ("--audit-chain --audit-log /dev/null", 1, "must be a regular file"),
        ("--query-handler a", 2, "NAME=URL"),
        ("--query-handler a=http://b --query-handler a=http://c", 2, "given twice"),
        ("--query-handler quorate.health=http://b", 2, "choose another name"),
        ("--raft-heartbeat-interval 0s", 2, "must be 10ms to 5s"),
        (
            "--raft-heartbeat-interval 300ms",
            2,
            "--raft-election-timeout is out of range: the election timeout must be 600ms",
        ),
        ("--raft-log-size 1KiB", 2, "1MiB to 1024MiB"),
        ("--strong-history 0s", 2, "--strong-history is out of range"),
        ("--storage-compression zstd", 2, "lz4"),
    ] {
        let flags = flags.replace("JWT", "--tokens-file tokens --jwt-issuer a --jwt-audience b --jwt-keys-file");
        let mut serve = quorate(&["serve", "--port", &free_port().to_string()]);
        let (found, _, error) = outcome(serve.args(flags.split(' ')).current_dir(root.path()));
        assert!(found == code && error.contains(text), "{flags}: {found}: {error}");
    }
}
