//! Formats times, speeds and lists for display. It never exposes an id or an enum name.

use std::fmt::Display;
use std::time::Duration;

pub(crate) use quorate_api::wording::{bytes, list, roughly, sentence, short};
use quorate_core::config::Replication;
use quorate_core::event::OperationKind;
use quorate_core::time::Time;
use quorate_core::view::{AbsenceView, OperationView, VersionView};
use quorate_sim::player::BranchView;
use quorate_sim::player::{Condition, Speed};

/// Times from here on are wall-clock times, in nanoseconds since the Unix epoch. No simulation runs for years.
const WALL_CLOCK_MIN: Time = Time(1_000_000_000_000_000_000);

/// Formats a time with up to nine decimal places of a second.
fn with_decimals(at: Time, places: usize) -> String {
    let (seconds, ns) = (at.0 / 1_000_000_000, format!("{:09}", at.0 % 1_000_000_000));
    if at >= WALL_CLOCK_MIN {
        format!("{:02}:{:02}:{:02}.{ns:.places$}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60)
    } else {
        format!("{seconds}.{ns:.places$} s")
    }
}

/// Formats a time to the millisecond: `2.428 s`, or `14:03:22.428` in a real cluster.
#[must_use]
pub(crate) fn moment(at: Time) -> String {
    with_decimals(at, 3)
}

/// Formats a time to a tenth of a millisecond, so that the playback clock visibly moves in slow motion.
#[must_use]
pub(crate) fn fine_moment(at: Time) -> String {
    with_decimals(at, 4)
}

/// Formats a time to the nanosecond, for events that the shorter forms cannot distinguish.
#[must_use]
pub(crate) fn exact_moment(at: Time) -> String {
    with_decimals(at, 9)
}

/// Formats a duration: `12.4 ms`, `340 ms`, `2.5 s`, `3 min 20 s`.
#[must_use]
pub(crate) fn duration(duration: Duration) -> String {
    let us = duration.as_micros();
    if us < 100_000 {
        format!("{}.{} ms", us / 1_000, us / 100 % 10)
    } else if us < 1_000_000 {
        format!("{} ms", us / 1_000)
    } else if us < 120_000_000 {
        format!("{}.{} s", us / 1_000_000, us / 100_000 % 10)
    } else {
        format!("{} min {} s", us / 60_000_000, us / 1_000_000 % 60)
    }
}

/// Returns the shortened value of a version, or `expired` or `deleted` if it has none.
#[must_use]
pub(crate) fn value(version: &VersionView, letters: usize) -> String {
    match (&version.value, version.deadline_ms) {
        (Some(value), _) => short(value, letters),
        (None, Some(_)) => "expired".into(),
        (None, None) => "deleted".into(),
    }
}

/// Returns the label for a read that found no value.
#[must_use]
pub(crate) const fn nothing(absence: Option<AbsenceView>) -> &'static str {
    match absence {
        Some(AbsenceView::Ended) => "expired",
        Some(AbsenceView::Deleted) => "deleted",
        Some(AbsenceView::Unknown) | None => "nothing",
    }
}

/// Formats a speed as a ratio.
#[must_use]
pub(crate) const fn ratio(speed: Speed) -> &'static str {
    match speed {
        Speed::Thousandth => "1/1000",
        Speed::Hundredth => "1/100",
        Speed::Tenth => "1/10",
        Speed::Real => "1×",
        Speed::Ten => "10×",
        Speed::Hundred => "100×",
        Speed::Fastest => "max",
    }
}

/// Describes a speed in words.
#[must_use]
pub(crate) const fn pace(speed: Speed) -> &'static str {
    match speed {
        Speed::Thousandth => "1 s of screen = 1 ms of cluster",
        Speed::Hundredth => "1 s of screen = 10 ms of cluster",
        Speed::Tenth => "1 s of screen = 100 ms of cluster",
        Speed::Real => "1 s of screen = 1 s of cluster",
        Speed::Ten => "1 s of screen = 10 s of cluster",
        Speed::Hundred => "1 s of screen = 100 s of cluster",
        Speed::Fastest => "as fast as possible",
    }
}

/// Describes a condition for "Run until".
#[must_use]
pub(crate) const fn condition(condition: Condition) -> &'static str {
    match condition {
        Condition::Delivered => "a message arrives",
        Condition::Responded => "a client gets a response",
        Condition::Lost => "a message is lost",
        Condition::Doubted => "a node is suspected",
        Condition::HintStored => "a hint is stored",
        Condition::Conflict => "two values conflict",
        Condition::Repaired => "something is repaired",
        Condition::Broken => "a guarantee is violated",
    }
}

/// Formats a count with its noun: `1 node`, `5 nodes`.
#[must_use]
pub(crate) fn count<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    if number == N::from(1) { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// Abbreviates a name to two or three characters: its trailing number, or else its beginning. The number keeps the
/// name's initial, unless the name only says that it is a node.
#[must_use]
pub(crate) fn badge(name: &str) -> String {
    let number = name.rsplit(|letter: char| !letter.is_ascii_digit()).next().unwrap_or_default();
    let is_generic = name.starts_with("node") || name.starts_with("quorate");
    match number.len() {
        _ if name.chars().count() <= 2 => name.into(),
        1..=2 if !is_generic => name.chars().take(1).chain(number.chars()).collect(),
        1..=3 => number.into(),
        _ => name.chars().take(2).collect(),
    }
}

/// Returns the verb for a kind of operation.
#[must_use]
pub(crate) const fn verb(operation: OperationKind) -> &'static str {
    match operation {
        OperationKind::Get => "get",
        OperationKind::Put => "put",
        OperationKind::Delete => "delete",
    }
}

/// Returns the verb for an operation, prefixed with `strong` for a strong key.
#[must_use]
pub(crate) const fn operation_verb(operation: &OperationView) -> &'static str {
    match (operation.is_strong, operation.operation) {
        (false, _) if operation.is_change => "change",
        (false, kind) => verb(kind),
        (true, OperationKind::Get) => "strong get",
        (true, OperationKind::Put) => "strong put",
        (true, OperationKind::Delete) => "strong delete",
    }
}

/// Returns a branch's name: the time at which it forked, or the setting in which it differs.
#[must_use]
pub(crate) fn branch(branch: &BranchView) -> String {
    match (branch.id, branch.since) {
        (0, _) => "main".into(),
        (_, Time::ZERO) => {
            let Replication { n, r, w } = branch.replication;
            format!("what if N {n}, R {r}, W {w}")
        }
        (_, since) => format!("from {}", moment(since)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_in_a_suitable_unit() {
        for (us, said) in [
            (0, "0.0 ms"),
            (12_430, "12.4 ms"),
            (99_999, "99.9 ms"),
            (340_000, "340 ms"),
            (2_540_000, "2.5 s"),
            (200_000_000, "3 min 20 s"),
        ] {
            assert_eq!(duration(Duration::from_micros(us)), said);
        }
        for (seconds, said) in [(8, "8 s"), (200, "3 min"), (108_000, "30 h"), (1_100_000, "12 days")] {
            assert_eq!(roughly(Duration::from_secs(seconds)), said);
        }
        assert_eq!(moment(Time(2_428_900_000)), "2.428 s");
        assert_eq!(fine_moment(Time(2_428_950_000)), "2.4289 s");
        assert_eq!(exact_moment(Time(2_428_950_001)), "2.428950001 s");
    }

    #[test]
    fn a_real_cluster_shows_wall_clock_times() {
        let at = Time((1_800_000_000 / 86_400 * 86_400 + 14 * 3_600 + 3 * 60 + 22) * 1_000_000_000 + 428_950_001);
        assert_eq!(moment(at), "14:03:22.428");
        assert_eq!((fine_moment(at), exact_moment(at)), ("14:03:22.4289".into(), "14:03:22.428950001".into()));
    }

    #[test]
    fn a_badge_abbreviates_a_name_distinctively() {
        for (name, expected) in [
            ("A", "A"),
            ("A1", "A1"),
            ("node-1", "1"),
            ("node-12", "12"),
            ("eu-1", "e1"),
            ("us-1", "u1"),
            ("db", "db"),
            ("paris", "pa"),
            ("n8081", "n8"),
        ] {
            assert_eq!(badge(name), expected, "{name}");
        }
        assert_eq!((bytes(812), bytes(3_149_000)), ("812 B".into(), "3.1 MB".into()));
    }

    #[test]
    fn the_described_pace_matches_the_player() {
        for speed in Speed::ALL.into_iter().filter(|speed| *speed != Speed::Fastest) {
            let in_cluster = speed.cluster_time(Duration::from_secs(1));
            let said = if in_cluster.as_millis() < 1_000 {
                format!("1 s of screen = {} ms of cluster", in_cluster.as_millis())
            } else {
                format!("1 s of screen = {} s of cluster", in_cluster.as_secs())
            };
            assert_eq!(pace(speed), said);
        }
    }

    #[test]
    fn lists_and_counts_read_as_sentences() {
        for (names, said) in
            [(vec![], "none"), (vec!["A"], "A"), (vec!["A", "B"], "A and B"), (vec!["A", "B", "C"], "A, B and C")]
        {
            assert_eq!(list(&names), said);
        }
        assert_eq!((count(1, "node"), count(0, "node")), ("1 node".into(), "0 nodes".into()));
        assert_eq!((short("äöü", 3), short("milk, eggs", 5)), ("äöü".into(), "milk…".into()));
    }
}
