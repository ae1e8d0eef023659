//! Share links. The URL fragment encodes a run's setting, its timed actions, the time shown and the view. Opening it
//! replays the run, so no simulation state is stored. Pure; input is untrusted, and errors explain why a link cannot be
//! opened.

mod migrate;
mod packed;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_core::time::Time;
use quorate_sim::{Feature, Mode, Recorded, Schedule, Setting};
use serde::{Deserialize, Serialize};

use self::migrate::OldFormat;
use self::packed::{Packed, bytes, decode_exact, take};
use crate::model::{Selection, StageView};

/// The first character of a fragment, which identifies its format.
const TAG: char = '6';
/// Maximum length of a fragment, in bytes. A longer run cannot be shared as a link.
pub(crate) const TEXT_MAX: usize = 64 * 1_024;

/// The view and selection of a shared run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Look {
    /// The view on the stage.
    pub(crate) view: StageView,
    /// The subject of the inspector.
    pub(crate) selection: Selection,
}

/// A shared run, with the time and the view to show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shared {
    /// The setting and the actions.
    pub(crate) schedule: Schedule,
    /// The time shown.
    pub(crate) moment: Time,
    /// The hash of the run at that time, if known, so that the recipient can verify the replay.
    pub(crate) hash: Option<u64>,
    /// The view and selection.
    pub(crate) look: Look,
    /// The bookmarked times.
    pub(crate) bookmarks: Vec<Time>,
}

/// A run that `quorate sim` generated from a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seed {
    /// The seed.
    pub(crate) seed: u64,
    /// The mode of the swarm.
    pub(crate) mode: Mode,
    /// Its optional features.
    pub(crate) features: Vec<Feature>,
    /// The time shown.
    pub(crate) moment: Time,
}

/// Parses a `quorate sim` link such as `seed=42&mode=safety&features=feed&at=12500`. Returns `None` for any other text.
#[must_use]
pub(crate) fn seed(text: &str) -> Option<Seed> {
    let text = text.strip_prefix('#').unwrap_or(text);
    let field = |name: &str| text.split('&').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
    let mode = match field("mode").unwrap_or("safety") {
        "safety" => Mode::Safety,
        "reconfiguration" => Mode::Reconfiguration,
        "liveness" => Mode::Liveness,
        "strong" => Mode::Strong,
        "crdt" => Mode::Crdt,
        _ => return None,
    };
    let moment = Duration::from_millis(field("at").unwrap_or("0").parse().ok()?).min(Schedule::DURATION_MAX);
    let seed = field("seed")?.parse().ok()?;
    let features = match field("features") {
        Some(names) => names.split_terminator(',').map(Feature::named).collect::<Option<_>>()?,
        None => {
            // The releases that wrote such links had no regions in the liveness mode.
            let had = |feature: &Feature| mode != Mode::Liveness || *feature != Feature::Regions;
            quorate_sim::migrate::features_of(seed).into_iter().filter(had).collect()
        }
    };
    Some(Seed { seed, mode, features, moment: Time::ZERO + moment })
}

/// The reason why a link or file cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ShareError {
    /// It has no known form.
    #[error("This address names no page or run. Check its spelling; it may also be from a newer playground.")]
    Form,
    /// It exceeds the maximum length.
    #[error("This link is too long. Share the run as a file, which has no such limit.")]
    TooLong,
    /// It is truncated or corrupt.
    #[error("This link is truncated or corrupt. Copy the whole link again.")]
    Corrupt,
    /// It exceeds the playground's limits on nodes, actions or time.
    #[error("This run exceeds the playground’s limits: at most 64 nodes and 24 hours.")]
    OutOfRange,
    /// The file does not contain a run.
    #[error("This file contains no run. Open one saved here or written by quorate sim.")]
    NoRun,
}

/// Returns the setting against which a run's own is encoded.
fn usual_setting() -> Setting {
    Setting::playground().with_optimistic_writes()
}

/// Encodes a run as a URL fragment, without the `#`.
#[must_use]
pub(crate) fn encode(shared: &Shared) -> String {
    let schedule = Packed::new(&shared.schedule, &usual_setting());
    let mut text = bytes(&(schedule, shared.moment, shared.hash, &shared.look));
    // Bookmarks are an optional trailer, since most links have none.
    if !shared.bookmarks.is_empty() {
        text.append(&mut bytes(&shared.bookmarks));
    }
    format!("{TAG}{}", URL_SAFE_NO_PAD.encode(text))
}

/// Decodes a URL fragment, with or without the `#`.
pub(crate) fn decode(text: &str) -> Result<Shared, ShareError> {
    let text = text.strip_prefix('#').unwrap_or(text);
    if text.len() > TEXT_MAX {
        return Err(ShareError::TooLong);
    }
    decode_any_length(text)
}

/// Decodes a run that this browser has saved.
pub(crate) fn decode_any_length(text: &str) -> Result<Shared, ShareError> {
    let mut letters = text.chars();
    let tag = letters.next().ok_or(ShareError::Form)?;
    let old_formats = OldFormat::tagged(tag);
    if tag != TAG && old_formats.is_empty() {
        return Err(ShareError::Form);
    }
    let body = URL_SAFE_NO_PAD.decode(letters.as_str()).map_err(|_| ShareError::Corrupt)?;
    let shared = if tag == TAG {
        decode_body(&body, |body| take::<Packed>(body)?.unpack(&usual_setting()))
    } else {
        old_formats.iter().find_map(|format| decode_body(&body, |body| format.take_schedule(body)))
    };
    let shared = shared.ok_or(ShareError::Corrupt)?;
    if !shared.schedule.is_playable() || shared.moment > Time::ZERO + Schedule::DURATION_MAX {
        return Err(ShareError::OutOfRange);
    }
    Ok(shared)
}

fn decode_body(mut body: &[u8], take_schedule: impl Fn(&mut &[u8]) -> Option<Schedule>) -> Option<Shared> {
    let schedule = take_schedule(&mut body)?;
    let (moment, hash, look) = take(&mut body)?;
    let bookmarks = if body.is_empty() { Vec::new() } else { decode_exact(body)? };
    Some(Shared { schedule, moment, hash, look, bookmarks })
}

/// Serialises a run as a file that `quorate sim` can also run.
#[must_use]
pub(crate) fn to_file(schedule: &Schedule, moment: Time, about: &str) -> String {
    let recorded = Recorded { about: about.into(), moment: Some(moment), schedule: schedule.clone() };
    serde_json::to_string_pretty(&recorded).expect("a schedule is serialisable")
}

/// Parses a file saved here or written by `quorate sim`, and returns the run and the time to show.
///
/// # Errors
/// [`ShareError::NoRun`] or [`ShareError::OutOfRange`].
pub(crate) fn from_file(text: &str) -> Result<(Schedule, Time), ShareError> {
    let recorded: Recorded = serde_json::from_str(text).map_err(|_| ShareError::NoRun)?;
    let moment = recorded.moment.unwrap_or(Time::ZERO);
    let is_playable = recorded.schedule.is_playable() && moment <= Time::ZERO + Schedule::DURATION_MAX;
    if is_playable { Ok((recorded.schedule, moment)) } else { Err(ShareError::OutOfRange) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{crash, get, node, put};
    use crate::model::faults;
    use proptest::prelude::*;
    use quorate_core::config::Replication;
    use quorate_sim::{Action, CrashEffect, Step};

    fn shared(setting: Setting, steps: Vec<Step>) -> Shared {
        let moment = steps.last().map_or(Time::ZERO, |step| step.at + Duration::from_millis(340));
        let look = Look { view: StageView::Versions, selection: Selection::Node(node("B")) };
        Shared { schedule: Schedule { setting, steps }, moment, hash: Some(0xfeed_f00d), look, bookmarks: vec![] }
    }

    fn lesson() -> Shared {
        let steps = (0_u64..45).map(|index| {
            let action = match index % 5 {
                0 => put("alice", "A", "cart", "milk, eggs"),
                1 => put("bob", "D", "wishlist", "a bicycle"),
                2 => get("carol", "C", "cart"),
                3 => faults::link(&node("A"), &node("D"), index % 2 == 0, 0),
                _ => crash("E"),
            };
            Step { at: Time(2_000_000_000 + index * 413_337_331), action }
        });
        shared(Setting { seed: 81_273, ..Setting::default() }, steps.collect())
    }

    #[test]
    fn a_run_of_forty_five_actions_fits_a_portable_url() {
        let text = encode(&lesson());
        assert!(text.len() < 2_000, "{} characters", text.len());
        assert!(text.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"-_".contains(&letter)), "{text}");
        assert_eq!(decode(&format!("#{text}")), Ok(lesson()));
    }

    #[test]
    fn a_run_without_actions_has_a_short_link() {
        let text = encode(&Shared {
            schedule: Schedule { setting: Setting::playground().with_optimistic_writes(), steps: vec![] },
            moment: Time::from_ms(2_428),
            hash: None,
            look: Look::default(),
            bookmarks: vec![],
        });
        assert!(text.len() < 24, "{text}");
    }

    #[test]
    fn invalid_and_oversized_runs_are_rejected_with_a_message() {
        let usual = || Setting::default();
        let late = Step { at: Time::ZERO + Duration::from_hours(25), action: Action::Heal };
        for (shared, error) in [
            (shared(Setting { nodes: 65, ..usual() }, vec![]), ShareError::OutOfRange),
            (shared(Setting { nodes: 0, ..usual() }, vec![]), ShareError::OutOfRange),
            (shared(Setting { sync_max: Duration::MAX, ..usual() }, vec![]), ShareError::OutOfRange),
            (shared(usual(), vec![late]), ShareError::OutOfRange),
        ] {
            assert_eq!(decode(&encode(&shared)), Err(error));
        }
        for (text, error) in [
            ("", ShareError::Form),
            ("#", ShareError::Form),
            ("1AAAA", ShareError::Form),
            ("2", ShareError::Corrupt),
            ("3", ShareError::Corrupt),
            ("3%41", ShareError::Corrupt),
            (&encode(&lesson())[..400], ShareError::Corrupt),
            (&format!("{}AAAA", encode(&lesson())), ShareError::Corrupt),
            (&"2".repeat(TEXT_MAX + 1), ShareError::TooLong),
        ] {
            assert_eq!(decode(text), Err(error), "{}", &text[..text.len().min(20)]);
            assert!(error.to_string().ends_with('.'));
        }
    }

    #[test]
    fn a_link_in_any_format_keeps_its_setting() {
        let owners_only = "2TwEFAwICCHRva2Vuczo4AICJegCApOgDAAAAAACQTgCAiXoAgISvXwCAjI2eAgCAxoaPAQYGHgABAKCNBh4APADYBADYBAAAAAA\
                           AAAIBAQAAAQUQgK7hhQkBBwAA";
        for (text, setting) in [
            ("2AE8BBRCAruGFCQEHAAA", Setting::sandbox()),
            ("2AgkHTQEFEICu4YUJAQcAAA", Setting { seed: 9, nodes: 7, ..Setting::sandbox() }),
            ("3AFEBBRCAruGFCQEHAAA", Setting::playground()),
            ("4AFIBBRCAruGFCQEHAAA", Setting::playground()),
            ("5AFIBBRCAruGFCQEHAAA", Setting::playground().with_optimistic_writes()),
            (owners_only, Setting { strict: true, ..Setting::default() }),
        ] {
            let shared = decode(text).expect("it can be opened");
            assert_eq!((shared.schedule.setting, shared.hash), (setting, Some(7)));
            assert_eq!(shared.schedule.steps, [Step { at: Time(5), action: Action::Heal }]);
        }
    }

    #[test]
    fn a_simulator_seed_is_parsed_from_a_link() {
        let run = |seed, mode, features: &[Feature], ms| {
            Some(Seed { seed, mode, features: features.to_vec(), moment: Time::from_ms(ms) })
        };
        for (text, named) in [
            ("#seed=42&mode=liveness&at=12500", run(42, Mode::Liveness, &[], 12_500)),
            ("seed=7&mode=crdt&features=feed,slow-reads", run(7, Mode::Crdt, &[Feature::Feed, Feature::SlowReads], 0)),
            ("seed=8000000000000&features=", run(8_000_000_000_000, Mode::Safety, &[], 0)),
            ("seed=8000000000000", run(8_000_000_000_000, Mode::Safety, &[Feature::Regions], 0)),
            ("seed=8000000000000&mode=liveness", run(8_000_000_000_000, Mode::Liveness, &[], 0)),
            ("seed=7&at=99999999999", run(7, Mode::Safety, &[], 86_400_000)),
            ("seed=7&features=wings", None),
            ("seed=-1", None),
            ("seed=7&mode=fast", None),
            ("seed=7&at=soon", None),
            ("", None),
        ] {
            assert_eq!(seed(text), named, "{text}");
        }
        assert_eq!(seed(&encode(&lesson())), None);
    }

    #[test]
    fn a_file_round_trips_and_other_text_is_rejected() {
        let schedule = lesson().schedule;
        let moment = Time::from_ms(2_500);
        assert_eq!(from_file(&to_file(&schedule, moment, "a lesson")), Ok((schedule.clone(), moment)));
        let many = Schedule { setting: Setting { nodes: 65, ..Setting::default() }, ..schedule };
        assert_eq!(from_file(&to_file(&many, moment, "")), Err(ShareError::OutOfRange));
        for text in ["", "{}", "[1]", "milk"] {
            assert_eq!(from_file(text), Err(ShareError::NoRun), "{text}");
        }
    }

    #[test]
    fn a_schedule_that_the_simulator_wrote_can_be_opened() {
        let written = include_str!("../../../../core/tests/schedules/two_stores_lost_at_once.json");
        assert!(from_file(written).is_ok_and(|(schedule, _)| !schedule.steps.is_empty()));
    }

    prop_compose! {
        fn any_step()(gap_ns in 0_u64..5_000_000_000, kind in 0_u8..6, value in "\\PC{0,12}", who in 0_usize..5) -> (u64, Action) {
            let name = node(["A", "B", "C", "D", "E"][who]);
            (gap_ns, match kind {
                0 => put("alice", name.as_str(), "cart", &value),
                1 => Action::Crash { node: name, disk: CrashEffect::RolledBack },
                2 => Action::Partition { groups: vec![vec![name]] },
                3 => Action::Clock { node: name, jump_ms: -300, drift_ppm: 40 },
                4 => faults::link(&name, &node("Z"), true, 300_000),
                _ => Action::Heal,
            })
        }
    }

    prop_compose! {
        fn any_shared()(
            seed in any::<u64>(), nodes in 1..=Schedule::NODES_MAX, quorum in 1_u8..4, is_gossip in any::<bool>(),
            hash in any::<Option<u64>>(), bookmarks in prop::collection::vec(any::<u64>(), 0..4), steps in prop::collection::vec(any_step(), 0..30),
        ) -> Shared {
            let mut at = Time::ZERO;
            let steps = steps.into_iter().map(|(gap_ns, action)| {
                at = at + Duration::from_nanos(gap_ns);
                Step { at, action }
            }).collect();
            let replication = Replication::new(3, quorum, quorum).expect("in range");
            let mut shared = shared(Setting { seed, nodes, replication, ..Setting::default() }, steps);
            (shared.hash, shared.look.view) = (hash, if is_gossip { StageView::Gossip } else { StageView::Ring });
            shared.bookmarks = bookmarks.into_iter().map(Time).collect();
            shared
        }
    }

    proptest! {
        #[test]
        fn encoding_round_trips(shared in any_shared()) {
            prop_assert_eq!(decode(&encode(&shared)), Ok(shared));
        }

        #[test]
        fn arbitrary_text_is_rejected_or_playable(text in "#?[1-6][A-Za-z0-9_-]{0,200}|\\PC{0,40}") {
            if let Ok(shared) = decode(&text) {
                prop_assert!(shared.schedule.is_playable());
            }
        }

        #[test]
        fn a_corrupt_link_is_rejected_or_playable(shared in any_shared(), at in any::<prop::sample::Index>(), letter in "[A-Za-z0-9_-]") {
            let mut text = encode(&shared);
            let at = at.index(text.len());
            text.replace_range(at..=at, &letter);
            if let Ok(shared) = decode(&text) {
                prop_assert!(shared.schedule.is_playable());
            }
        }
    }
}
