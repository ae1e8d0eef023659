//! `quorate load`: writes the keys of a JSON Lines file. A line that fails is reported, and the others continue.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fmt::Display;
use std::io::Write;
use std::time::Instant;

use clap::Args;
use futures_util::{StreamExt as _, stream};
use quorate_client::Value;
use quorate_core::error::RequestError;
use quorate_core::id::Key;
use quorate_core::limits::TTL_S_MAX;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::keys::read_text;
use crate::cli::console;
use crate::cli::copy::{Cluster, Mode, Options, Outcome, Record, Version, Writer};
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::print_json;
use crate::cli::remote::progress::Progress;

/// The lines that are parsed at once. Their TTLs count from then.
const CHUNK_LINES: usize = 512;
const FORMAT: &str = r#"{"key": TEXT, "value": ANY JSON}, with an optional "ttl_s""#;

/// The arguments of `quorate load`.
#[derive(Args, Clone, Debug)]
pub(crate) struct LoadArguments {
    /// File with one object per line: {"key": "a", "value": 1, "ttl_s": 60}; - is standard input
    file: String,
    /// Write strong keys
    #[arg(long)]
    strong: bool,
    /// Overwrite the keys that exist [default: keep them]
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    key: String,
    #[serde(borrow)]
    value: &'a RawValue,
    #[serde(default, deserialize_with = "quorate_api::whole")]
    ttl_s: Option<u64>,
}

/// The number of keys by outcome.
#[derive(Default, Serialize)]
struct Counts {
    written: u64,
    same: u64,
    kept: u64,
    failed: u64,
}

/// Runs `quorate load`.
pub(crate) async fn run(arguments: LoadArguments, out: &mut impl Write) -> Result<(), ClientError> {
    let text = read_text(&arguments.file)?;
    let cluster = Cluster::connect("cluster", &arguments.client, false, Cluster::OUTAGE_MAX).await?;
    let mode = if arguments.replace { Mode::Replace } else { Mode::Keep };
    let writer = Writer::open(cluster, Options { mode, is_dry_run: false, tolerance_ms: 0 }).await?;
    let failed = Cell::new(0);
    let fail = |number: usize, error: &dyn Display| {
        failed.update(|count| count + 1);
        console::note(format_args!("line {number}: {error}"));
    };
    let line_numbers = RefCell::new(HashMap::<Key, usize>::new());
    let record = |(number, line): (usize, &str)| {
        let now_ms = writer.time_ms(Instant::now());
        let record = parse(line, arguments.strong, now_ms).inspect_err(|error| fail(number, error)).ok()?;
        match line_numbers.borrow_mut().entry(record.key.clone()) {
            Entry::Vacant(entry) => _ = entry.insert(number),
            // Batches are concurrent, so either line could win.
            Entry::Occupied(first) => {
                fail(number, &format_args!("the key {:?} is already on line {}", record.key.as_str(), first.get()));
                return None;
            }
        }
        Some(record)
    };
    let chunks =
        stream::iter(lines(&text)).chunks(CHUNK_LINES).map(|chunk| chunk.into_iter().filter_map(record).collect());
    let mut counts = Counts::default();
    let progress = Progress::start();
    let report = |record: &Record, result| {
        let number = line_numbers.borrow()[&record.key];
        match result {
            Ok(Outcome::Written | Outcome::Deleted) => counts.written += 1,
            Ok(Outcome::Same) => counts.same += 1,
            Ok(Outcome::Kept) => counts.kept += 1,
            Ok(Outcome::Expired) => fail(number, &"its TTL passed before it could be written"),
            Err(error) => fail(number, &error),
        }
        progress.update("loaded", counts.written + counts.same, None);
    };
    let interrupted = writer.write(chunks, report).await.err();
    drop(progress);
    counts.failed = failed.get();
    if let Some(interrupted) = interrupted {
        console::note(format_args!("{} keys may be missing: {}", interrupted.unconfirmed, interrupted.error));
        counts.failed += interrupted.unconfirmed;
    }
    print_counts(&counts, arguments.client.json, out)?;
    match counts.failed {
        0 => Ok(()),
        failed => Err(ClientError::Incomplete(format!("{failed} lines were not loaded: fix them, and run it again"))),
    }
}

/// Yields the lines that are not blank, with their numbers. Files that were joined each bring a byte-order mark.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().map(|line| line.trim_start_matches('\u{feff}'));
    (1..).zip(lines).filter(|(_, line)| !line.trim().is_empty())
}

fn parse(line: &str, is_strong: bool, now_ms: u64) -> Result<Record, String> {
    // Serde would also take an array of the fields.
    if !line.trim_start().starts_with('{') {
        return Err(format!("each line must be one object: {FORMAT}"));
    }
    let Line { key, value, ttl_s } = serde_json::from_str(line).map_err(|error| {
        let reason = error.to_string().replace(" at line 1 column ", " at column ");
        format!("{reason}; each line must be one object: {FORMAT}")
    })?;
    if let Some(given) = ttl_s.filter(|ttl_s| !(1..=TTL_S_MAX).contains(ttl_s)) {
        return Err(RequestError::InvalidTtl { given, max: TTL_S_MAX }.to_string());
    }
    let key = Key::new(&key).map_err(|error| error.to_string())?;
    let deadline_ms = ttl_s.map(|ttl_s| now_ms + ttl_s * 1_000);
    let versions = vec![Version { value: Value::of_json(value.get().to_owned()), deadline_ms }];
    Ok(Record { key, is_strong, versions, was_malformed: false })
}

fn print_counts(counts: &Counts, is_json: bool, out: &mut impl Write) -> Result<(), ClientError> {
    if is_json {
        return print_json(&serde_json::to_vec(counts).expect("plain data"), out);
    }
    write!(out, "{} keys loaded", counts.written)?;
    if counts.same > 0 {
        write!(out, "; {} already had their value", counts.same)?;
    }
    if counts.kept > 0 {
        write!(out, "; {} exist with another value or TTL, and were kept: --replace overwrites them", counts.kept)?;
    }
    Ok(writeln!(out)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_key_with_its_value_verbatim_or_an_error_with_its_cause() {
        for (line, expected) in [
            (r#"{"key": "a", "value": 1.50}"#, "a 1.50 None"),
            (r#" {"value": null, "key": "ä/b", "ttl_s": null} "#, "ä/b null None"),
            (r#"{"key": "a", "value": {"b": [1]}, "ttl_s": 2.0}"#, r#"a {"b": [1]} Some(2007)"#),
            (r#"{"key": "a"}"#, "missing field `value`"),
            (r#"{"key": "a", "value": 1, "ttl": 5}"#, "unknown field `ttl`"),
            (r#"{"key": "a", "value": 1, "value": 2}"#, "duplicate field `value`"),
            (r#"{"key": "a", "value": 1, "ttl_s": 0}"#, "ttl_s must be"),
            (r#"{"key": 7, "value": 1}"#, "expected a string at column 9"),
            (r#"{"key": "", "value": 1}"#, "1 to 1024 bytes"),
            (r#"{"key": "a", "value": 1},"#, "trailing characters"),
            (r#"["a", 1]"#, "each line must be one object"),
        ] {
            let found = parse(line, false, 7).map(|Record { key, versions, .. }| {
                let Version { value, deadline_ms } = &versions[0];
                format!("{} {} {deadline_ms:?}", key.as_str(), String::from_utf8_lossy(&value.bytes))
            });
            let (Ok(text) | Err(text)) = found;
            assert!(text.contains(expected), "{line}: {text}");
        }
    }

    #[test]
    fn blank_lines_are_skipped_and_counted() {
        assert_eq!(lines("a\r\n\r\n \t\n\u{feff}b\n\n").collect::<Vec<_>>(), [(1, "a"), (4, "b")]);
    }
}
