//! Formats the figures and lists of names in health reports.

use std::time::Duration;

use crate::text::format;

/// The most names in a sentence.
const NAMES_MAX: usize = 4;

/// Groups digits: `8,112`.
#[must_use]
pub(crate) fn number(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", self::number(number / 1_000), number % 1_000),
    }
}

/// Formats a count with its noun: `1 key`, `8,112 keys`.
#[must_use]
pub(crate) fn count(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// Formats a percentage, without rounding a part to nothing or to the whole.
#[must_use]
pub(crate) fn percent(percent: f64) -> String {
    match percent {
        ..=0.0 => "0\u{a0}%".into(),
        ..0.1 => "<0.1\u{a0}%".into(),
        ..9.95 => format!("{percent:.1}\u{a0}%"),
        // Shares are sums of rounded millionths.
        99.0..99.999 => "99\u{a0}%".into(),
        _ => format!("{percent:.0}\u{a0}%"),
    }
}

/// Formats seconds in whole units: `4 min`.
#[must_use]
pub(crate) fn duration(seconds: u64) -> String {
    format::roughly(Duration::from_secs(seconds))
}

/// Joins names, and abbreviates a long list: `a, b, c and 7 more`.
#[must_use]
pub(crate) fn names(names: &[impl AsRef<str>]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    if names.len() <= NAMES_MAX {
        return format::list(&names);
    }
    format!("{} and {} more", names[..NAMES_MAX - 1].join(", "), names.len() - NAMES_MAX + 1)
}

/// Selects the wording for one name or for several.
#[must_use]
pub(crate) const fn agree<'a, T>(names: &[T], one: &'a str, several: &'a str) -> &'a str {
    if names.len() == 1 { one } else { several }
}
