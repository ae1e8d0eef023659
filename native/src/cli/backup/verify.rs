//! `quorate backup --verify`: reads and decodes a backup as a restore does, without a cluster.

use std::io::BufRead;

use quorate_client::Error;
use quorate_core::limits;
use quorate_server::epoch;
use serde::Serialize;

use super::file::{FileError, Reader, Saved, SavedKey, SavedStrong};
use super::gap::Gap;
use crate::cli::copy::value::is_large;

/// A summary of an intact backup.
#[derive(Debug, Default, Serialize)]
pub(super) struct Findings {
    pub(super) begun: String,
    pub(super) prefix: String,
    pub(super) keys: u64,
    pub(super) strong_keys: u64,
    /// Keys that a restore would skip now, because all their values have expired.
    pub(super) expired: u64,
    /// The size of the largest value of an eventual key, which `--max-value-size` must allow.
    pub(super) largest_value_bytes: usize,
    /// The gaps that it records, and the keys that every cluster would reject.
    pub(super) missing: Vec<Gap>,
}

/// Checks a backup to its end.
pub(super) fn verify(mut reader: Reader<impl BufRead>) -> Result<Findings, FileError> {
    let (mut findings, now_ms) = (Findings::default(), epoch::now_ms());
    while let Some(saved) = reader.next()? {
        match saved {
            Saved::Key(saved) => {
                let key = saved.key.to_string();
                let checked = findings.check(saved, now_ms).err();
                findings.missing.extend(checked.map(|error| Gap::Key { key, reason: error.to_string() }));
            }
            Saved::Strong(saved) => {
                let key = saved.key.to_string();
                let checked = findings.check_strong(saved, now_ms).err();
                findings.missing.extend(checked.map(|error| Gap::StrongKey { key, reason: error.to_string() }));
            }
        }
    }
    let Reader { head, counted, .. } = reader;
    findings.missing.extend(counted.missing);
    Ok(Findings {
        begun: head.begun,
        prefix: head.prefix,
        keys: counted.keys,
        strong_keys: counted.strong_keys,
        ..findings
    })
}

impl Findings {
    fn check(&mut self, SavedKey { values, .. }: SavedKey, now_ms: u64) -> Result<(), Error> {
        let (count, mut lengths) = (values.len(), Vec::new());
        for saved in values.into_iter().filter(|saved| !saved.is_expired(now_ms)) {
            let length = saved.into_value()?.bytes.len();
            self.largest_value_bytes = self.largest_value_bytes.max(length);
            lengths.push(length);
        }
        // The newest value is written last, and only existing siblings count towards a write's size limit.
        let (live, bytes) = (lengths.len(), lengths.iter().skip(1).sum::<usize>());
        self.expired += u64::from(count > 0 && live == 0);
        // Repair may exceed these limits, and writes may not.
        if live > limits::SIBLINGS_MAX || live > 2 && bytes > limits::SIBLING_BYTES_MAX {
            return Err(Error::invalid(format!("its {live} siblings are too many or too large to be written")));
        }
        Ok(())
    }

    fn check_strong(&mut self, SavedStrong { key, values: [saved] }: SavedStrong, now_ms: u64) -> Result<(), Error> {
        if saved.is_expired(now_ms) {
            self.expired += 1;
            return Ok(());
        }
        let value = saved.into_value()?;
        if key.as_str().len() + value.bytes.len() > limits::TRANSACTION_BYTES_MAX && !is_large(&value) {
            return Err(Error::invalid("its value is too large for a strong key"));
        }
        Ok(())
    }
}
