//! Formats figures and lists of names, alike in the diagnosis and on the pages that present it.

use std::fmt::Display;
use std::time::Duration;

/// The most names in a sentence.
const NAMES_MAX: usize = 4;

/// Groups digits: `8,112`.
#[must_use]
pub fn number(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", self::number(number / 1_000), number % 1_000),
    }
}

/// Formats a count with its noun: `1 key`, `8,112 keys`.
#[must_use]
pub fn count(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// Formats a percentage, without rounding a part to nothing or to the whole.
#[must_use]
pub fn percent(percent: f64) -> String {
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
pub fn duration(seconds: u64) -> String {
    roughly(Duration::from_secs(seconds))
}

/// Joins names, and abbreviates a long list: `a, b, c and 7 more`.
#[must_use]
pub fn names(names: &[impl AsRef<str>]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    if names.len() <= NAMES_MAX {
        return list(&names);
    }
    format!("{} and {} more", names[..NAMES_MAX - 1].join(", "), names.len() - NAMES_MAX + 1)
}

/// Selects the wording for one name or for several.
#[must_use]
pub const fn agree<'a, T>(names: &[T], one: &'a str, several: &'a str) -> &'a str {
    if names.len() == 1 { one } else { several }
}

/// Formats a duration in whole units: `8 s`, `3 min`, `30 h`, `12 days`.
#[must_use]
pub fn roughly(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Joins names: `A`, `A and B`, `A, B and C`.
#[must_use]
pub fn list<T: Display>(names: &[T]) -> String {
    match names {
        [] => "none".into(),
        [one] => one.to_string(),
        [first @ .., last] => {
            let first: Vec<_> = first.iter().map(ToString::to_string).collect();
            format!("{} and {last}", first.join(", "))
        }
    }
}

/// Truncates text to at most `letters` characters.
#[must_use]
pub fn short(text: &str, letters: usize) -> String {
    if text.chars().count() <= letters {
        return text.into();
    }
    let kept: String = text.chars().take(letters.saturating_sub(1)).collect();
    format!("{kept}…")
}

/// Formats bytes in a suitable unit: `812 B`, `3.1 MB`.
#[must_use]
pub fn bytes(count: u64) -> String {
    let units = [(1_000_000_000_000, "TB"), (1_000_000_000, "GB"), (1_000_000, "MB"), (1_000, "kB")];
    match units.into_iter().find(|(size, _)| count >= *size) {
        Some((size, unit)) => format!("{}.{} {unit}", count / size, count % size * 10 / size),
        None => format!("{count} B"),
    }
}

/// Capitalises the first letter.
#[must_use]
pub fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}
