//! `quorate get`, `put` and `delete`. Values are passed through verbatim, never re-serialised.

use std::fs;
use std::io::{self, Read as _};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use encoding_rs::UTF_8;
use quorate_api::{ReadResponse, ReplicationResult, StoredValue, WriteResponse};
use quorate_client::raw::{Request, decode, parse};
use quorate_client::{Client, Quorum, ReadOptions, WriteOptions};
use quorate_core::cluster_version::ClusterVersion;
use serde_json::value::RawValue;

use super::other_kind::strong_hint;
use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::limits;
use crate::cli::remote::output::{accepted, show_body};

/// Reads a key and prints it; with `raw`, prints only what `put` was given.
pub(super) async fn get(
    client: &ClientArguments,
    key: String,
    raw: bool,
    r: Option<Quorum>,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let (options, cluster) = (ReadOptions { r, ..ReadOptions::default() }, client.connect().await?);
    let result = if raw {
        match &cluster.get_with(&key, options).await?.values[..] {
            [value] => Ok(out.write_all(&as_given(value))?),
            values => Err(ClientError::NotOne { key: key.clone(), count: values.len() }),
        }
    } else {
        show_body(cluster.get_in_full(&key, options).await?, client, out, found_text)
    };
    match result {
        Err(error) if error.is_not_found() => Err(error.with_hint(strong_hint(&cluster, &key, "get").await)),
        result => result,
    }
}

/// Writes a key, or deletes it if `value` is `None`.
pub(super) async fn write(
    client: &ClientArguments,
    key: &str,
    value: Option<quorate_client::Value>,
    ttl: Option<Duration>,
    options: WriteOptions,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let is_delete = value.is_none();
    let cluster = client.connect().await?;
    let request = match value {
        Some(json) if json.is_json() && json.bytes.trim_ascii() != json.bytes && keeps_whitespace(&cluster).await? => {
            Request::write(key, Some(json.bytes.into()), options)?.with_content_type(&json.content_type)
        }
        value => Request::write(key, value, options)?,
    };
    let request = ttl.into_iter().fold(request, Request::with_ttl);
    let response = accepted(cluster.execute(if client.json { request.in_full() } else { request }, None).await?)?;
    if is_delete && let Some(hint) = strong_hint(&cluster, key, "delete").await {
        console::note(format_args!("{key:?} still exists, because this deletes only an eventual key; {hint}"));
        // The list of replicas would suggest that it is gone.
        if !client.json {
            return Ok(());
        }
    }
    show_body(response, client, out, written_text)
}

/// Returns true if every node knows `?content_type=`. Any other would store the JSON as opaque bytes.
async fn keeps_whitespace(cluster: &Client) -> Result<bool, ClientError> {
    let limits = limits::of(cluster.execute(limits::request(), None).await)?;
    Ok(limits.level >= ClusterVersion::VERBATIM_JSON.number())
}

/// Parses a value from the command line; `-` is standard input.
pub(super) fn value_of(value: String, raw: bool) -> Result<quorate_client::Value, ClientError> {
    let bytes = if value == "-" {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes)?;
        bytes
    } else {
        value.into_bytes()
    };
    Ok(if raw { bytes.into() } else { inferred_value(bytes) })
}

/// Reads a text file; `-` is standard input.
pub(super) fn read_text(path: &str) -> Result<String, ClientError> {
    let (name, bytes) = if path == "-" {
        let mut bytes = Vec::new();
        ("standard input", io::stdin().read_to_end(&mut bytes).map(|_| bytes))
    } else {
        (path, fs::read(path))
    };
    let text = bytes.and_then(|bytes| quorate_server::text::decode(&bytes).map_err(io::Error::other));
    Ok(text.map_err(|error| quorate_client::Error::invalid(format!("{name} cannot be read: {error}")))?)
}

/// Infers the type of a value, and warns on standard error if it may be unintended.
pub(super) fn inferred_value(bytes: Vec<u8>) -> quorate_client::Value {
    let (value, warning) = infer_value(bytes);
    if let Some(warning) = warning {
        console::note(warning);
    }
    value
}

pub(super) fn parse_quorum(text: &str) -> Result<Quorum, String> {
    match text {
        "all" => Ok(Quorum::All),
        _ => text.parse().map(Quorum::Count).map_err(|_| "expected a number of replicas, or all".into()),
    }
}

/// Interprets bytes as JSON, else as text, else as binary. Also returns a warning if the user may have meant another
/// type.
fn infer_value(bytes: Vec<u8>) -> (quorate_client::Value, Option<String>) {
    let (text, _, is_malformed) = UTF_8.decode(&bytes);
    let mut warning = None;
    if !is_malformed {
        match serde_json::from_str::<&RawValue>(&text) {
            Ok(_) => return (quorate_client::Value::of_json(text.into_owned()), None),
            Err(error) if text.trim_ascii_start().starts_with(['{', '[']) => warning = Some(error),
            Err(_) => {}
        }
    }
    match String::from_utf8(bytes) {
        Ok(text) => (text.into(), warning.map(|error| format!("stored as text because it is not JSON: {error}"))),
        Err(error) => {
            let bytes = error.into_bytes();
            let warning = format!("stored as {} bytes because it is not UTF-8: read it with --raw", bytes.len());
            (bytes.into(), Some(warning))
        }
    }
}

/// Undoes [`infer_value`]: returns the text of a JSON string, and the bytes of any other value.
pub(super) fn as_given(value: &quorate_client::Value) -> Bytes {
    match value.parse::<String>() {
        // Whitespace around it shows that it was given as JSON.
        Ok(text) if value.is_json() && value.bytes.trim_ascii() == value.bytes => text.into(),
        _ => value.bytes.clone(),
    }
}

/// Extracts the value from the JSON response to a read.
pub(super) fn value_in(response: &[u8]) -> Result<quorate_client::Value, ClientError> {
    Ok(decode(parse(response)?)?)
}

/// Formats a key as one line. A key with control characters, which could break the line or affect the terminal, is
/// quoted as JSON.
pub(super) fn line(key: &str, is_json: bool) -> String {
    if is_json || key.chars().any(char::is_control) { serde_json::Value::from(key).to_string() } else { key.to_owned() }
}

/// Formats a value as stored if it is JSON or text, and otherwise in Base64.
pub(super) fn value_text(StoredValue { value, value_base64, content_type, .. }: StoredValue<'_>) -> String {
    if let Some(json) = value {
        return format!("{json}\n");
    }
    let base64 = value_base64.unwrap_or_default();
    let text = STANDARD.decode(&base64).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    // Other control characters could affect the terminal.
    let is_printable =
        |text: &String| !text.contains(|letter: char| letter.is_control() && !matches!(letter, '\n' | '\t'));
    match text.filter(is_printable) {
        Some(text) if text.ends_with('\n') => text,
        Some(text) => text + "\n",
        None => format!("{base64} ({})\n", content_type.unwrap_or_default()),
    }
}

fn found_text(body: &[u8]) -> serde_json::Result<String> {
    Ok(serde_json::from_slice::<ReadResponse<'_>>(body)?.into_values().into_iter().map(value_text).collect())
}

fn written_text(body: &[u8]) -> serde_json::Result<String> {
    let WriteResponse { replication_result, .. } = serde_json::from_slice(body)?;
    let ReplicationResult { successful_nodes, failed_nodes, .. } = replication_result;
    let failed = failed_nodes.join(", ");
    let missing = if failed.is_empty() { String::new() } else { format!("; not on {failed}") };
    Ok(format!("durable on {}{missing}\n", successful_nodes.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Valid JSON that would not survive parsing and re-serialisation.
    const UNUSUAL: [&str; 6] = [
        "12345678901234567890123",
        "-0",
        "1e400",
        r#"{"b":1,"a":2,"b":3}"#,
        r#""Party \ud83d""#,
        "{\n  \"a\": 1.50\n}",
    ];

    #[test]
    fn a_value_is_parsed_as_json_then_text_then_bytes() {
        let unusual = UNUSUAL.map(|text| (text.as_bytes().to_vec(), "application/json", text.as_bytes().to_vec()));
        let deep = format!("{}{}", "[".repeat(1_000), "]".repeat(1_000)).into_bytes();
        let usual = [
            (&b"John Doe"[..], "application/json", &b"\"John Doe\""[..]),
            (b"\"quoted\"", "application/json", b"\"quoted\""),
            (b"\xef\xbb\xbf{\"a\":1}\r\n", "application/json", b"{\"a\":1}\r\n"),
            (b"\xff\xfe[\x001\x00]\x00", "application/json", b"[1]"),
            (b"\x89PNG\r\n\x1a\n\xff", "application/octet-stream", b"\x89PNG\r\n\x1a\n\xff"),
        ];
        let usual = usual.map(|(typed, content_type, stored)| (typed.to_vec(), content_type, stored.to_vec()));
        for (typed, content_type, stored) in
            unusual.into_iter().chain(usual).chain([(deep.clone(), "application/json", deep)])
        {
            let (value, _) = infer_value(typed.clone());
            assert_eq!((value.content_type.as_str(), &value.bytes[..]), (content_type, &stored[..]), "{typed:?}");
        }
        let raw = value_of("1".into(), true).expect("no input is read");
        assert!(!raw.is_json() && raw.bytes == "1", "{raw:?}");
    }

    #[test]
    fn raw_output_is_what_was_given() {
        let texts = ["", "hello", "a=1\r\nb=\"2\"\n", " ", "\u{feff}text", "007", "{\"a\": 1}\n", "\"quoted\"\n", " 1"];
        for given in texts.map(str::as_bytes).into_iter().chain([&b"\xff\xfe\x00"[..]]) {
            assert_eq!(as_given(&infer_value(given.to_vec()).0), given);
        }
    }

    #[test]
    fn an_unexpected_value_type_causes_a_warning() {
        for (typed, part) in
            [(&b"{\"a\": 1,}"[..], Some("not JSON")), (b"\xff\xd8", Some("--raw")), (b"a, b", None), (b"[1]", None)]
        {
            let (_, warning) = infer_value(typed.to_vec());
            assert_eq!(warning.is_some(), part.is_some(), "{typed:?}");
            assert!(warning.is_none_or(|text| part.is_some_and(|part| text.contains(part))), "{typed:?}");
        }
    }

    #[test]
    fn each_value_is_shown_as_it_is_stored() {
        let timestamp = r#""vector_clock":{"clocks":{}},"timestamp":1"#;
        let shown = |fields: &str| {
            let body = format!(r#"{{"key":"k","context":"c","version":1,"replicas":[],{timestamp},{fields}}}"#);
            found_text(body.as_bytes()).expect("a response")
        };
        for value in UNUSUAL.into_iter().chain(["null"]) {
            assert_eq!(shown(&format!(r#""value":{value}"#)), format!("{value}\n"));
        }
        let siblings =
            format!(r#"{{"value":1,{timestamp}}},{{"value_base64":"AA==","content_type":"x/y",{timestamp}}}"#);
        assert_eq!(shown(&format!(r#""value":1,"siblings":[{siblings}]"#)), "1\nAA== (x/y)\n");
        assert_eq!(shown(r#""value_base64":"YmFy","content_type":"x/y""#), "bar\n");
    }
}
