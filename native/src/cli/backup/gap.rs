//! The gaps in a backup: how the file records them, and how the commands report them.

use std::fmt;

use quorate_core::hash::Position;
use quorate_core::id::Key;
use quorate_core::listing::parse_cursor;
use serde::{Deserialize, Serialize};

/// The maximum number of ring ranges in a report. An outage leaves hundreds, and their positions mean little to users.
const RANGES_SHOWN_MAX: usize = 5;

/// A part of a backup that is missing, stale or inconsistent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Gap {
    /// An eventual key.
    Key { key: String, reason: String },
    /// The eventual keys between two positions of the ring, inclusive, which are written as cursors.
    Range { first: String, last: String, reason: String },
    /// A strong key.
    StrongKey { key: String, reason: String },
    /// The strong keys from this one on.
    StrongKeys { from: String, reason: String },
    /// The strong keys from this one on are saved, but were read from one replica without a quorum.
    StaleStrongKeys { from: String, reason: String },
    /// The strong keys from this one on are saved, but at a later revision than those before.
    LaterStrongKeys { from: String, reason: String },
}

impl Gap {
    pub(super) fn without_values(key: &Key) -> Self {
        Self::Key { key: key.to_string(), reason: "the cluster listed it without its values".into() }
    }

    /// Appends the gap to a list, merging adjacent ranges.
    pub(super) fn add_to(self, gaps: &mut Vec<Self>) {
        if let (Some(Self::Range { last: end, .. }), Self::Range { first, last, .. }) = (gaps.last_mut(), &self)
            && parse_cursor(end).map(Position::next) == parse_cursor(first)
        {
            return end.clone_from(last);
        }
        gaps.push(self);
    }

    /// Returns the fraction of the ring that the gap covers, in millionths.
    fn ring_ppm(&self) -> Option<u128> {
        let Self::Range { first, last, .. } = self else { return None };
        let positions = u128::from(parse_cursor(last)?.0.saturating_sub(parse_cursor(first)?.0)) + 1;
        Some((positions * 1_000_000) >> u64::BITS)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let strong = |from: &str| match from {
            "" => "all strong keys".to_owned(),
            from => format!("the strong keys from {from:?} on"),
        };
        match self {
            Self::Key { key, reason } => write!(f, "missing: key {key:?}: {reason}"),
            Self::Range { first, last, reason } => {
                write!(f, "missing: the keys in ring range {first} to {last}: {reason}")
            }
            Self::StrongKey { key, reason } => write!(f, "missing: strong key {key:?}: {reason}"),
            Self::StrongKeys { from, reason } => write!(f, "missing: {}: {reason}", strong(from)),
            Self::StaleStrongKeys { from, reason } => {
                write!(f, "possibly stale: {} were read from one replica: {reason}", strong(from))
            }
            Self::LaterStrongKeys { from, reason } => write!(
                f,
                "not one snapshot: {} are of a later revision, because the backup outlasted the history \
                 (--strong-history, 1,000,000 changes or 256 MiB); set TMPDIR to a directory with enough free space, or split \
                 the backup with --prefix: {reason}",
                strong(from)
            ),
        }
    }
}

/// Formats the gaps as the lines of a report.
pub(super) fn report(gaps: &[Gap]) -> Vec<String> {
    let (ranges, others): (Vec<&Gap>, Vec<&Gap>) = gaps.iter().partition(|gap| matches!(gap, Gap::Range { .. }));
    let shown = others.iter().chain(ranges.iter().take(RANGES_SHOWN_MAX));
    let mut lines: Vec<String> = shown.map(ToString::to_string).collect();
    if !ranges.is_empty() {
        let permille = ranges.iter().filter_map(|range| range.ring_ppm()).sum::<u128>().div_ceil(1_000).max(1);
        let (count, percent, tenths) = (ranges.len(), permille / 10, permille % 10);
        lines.push(format!(
            "missing: {percent}.{tenths} % of the ring in {count} ranges, listed in the backup's last line"
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use quorate_core::listing::cursor_text;

    use super::*;

    #[test]
    fn adjacent_ranges_are_merged_and_all_are_summed_up() {
        let range = |first: u64, end: u64| Gap::Range {
            first: cursor_text(Position(first << 60)),
            last: cursor_text(Position((end << 60) - 1)),
            reason: "no quorum".into(),
        };
        let mut gaps = Vec::new();
        for gap in [range(0, 1), range(1, 2), range(4, 6)] {
            gap.add_to(&mut gaps);
        }
        assert_eq!(gaps, [range(0, 2), range(4, 6)]);
        assert!(report(&gaps)[2].contains("25.0 % of the ring in 2 ranges"), "{:?}", report(&gaps));
    }
}
