//! The versions on one replica as a reader sees them. The parts of a CRDT are versions too, but they merge into one
//! value, so they are not siblings.

use std::collections::BTreeSet;

use quorate_core::causality::CrdtType;
use quorate_core::view::{PartKind, VersionView};

use crate::text::format;

/// Returns true if a version is a part of a CRDT, or a changed TTL.
#[must_use]
pub(crate) fn has_parts(versions: &[VersionView]) -> bool {
    versions.iter().any(|version| version.part.is_some())
}

/// Returns the type of CRDT whose value a version contributes to.
#[must_use]
pub(crate) const fn crdt_type(part: Option<PartKind>) -> Option<CrdtType> {
    match part {
        Some(PartKind::Counter) => Some(CrdtType::Counter),
        Some(PartKind::Member) => Some(CrdtType::Set),
        Some(PartKind::Field) => Some(CrdtType::Map),
        Some(PartKind::CounterReset | PartKind::Expiry) | None => None,
    }
}

/// Describes each sibling in at most `letters` characters. A CRDT is one sibling.
#[must_use]
pub(crate) fn siblings(versions: &[VersionView], letters: usize) -> Vec<String> {
    // Concurrent removals from a set may leave nothing but their tombstones.
    let is_deleted = |version: &VersionView| version.value.is_none() && version.deadline_ms.is_none();
    if !has_parts(versions) && (versions.is_empty() || !versions.iter().all(is_deleted)) {
        return versions.iter().map(|version| format::value(version, letters)).collect();
    }
    let texts = |part| versions.iter().filter(move |one| one.part == part).filter_map(|one| one.value.as_deref());
    let mut plain: Vec<String> = texts(None).map(Into::into).collect();
    let counter = match texts(Some(PartKind::Counter)).collect::<Vec<_>>()[..] {
        [] => None,
        [state] if texts(Some(PartKind::CounterReset)).next().is_none() => Some(state),
        // States overlap, so their sums cannot be added.
        _ => Some("counter"),
    };
    if let Some(counter) = counter {
        let base = plain.iter().position(|value| value.parse::<i64>().is_ok()).map(|index| plain.remove(index));
        plain.push(base.map_or_else(|| counter.into(), |base| format!("{counter} from {base}")));
    }
    let members: BTreeSet<_> = texts(Some(PartKind::Member)).map(member_name).collect();
    for entries in [members, texts(Some(PartKind::Field)).collect()].into_iter().filter(|all| !all.is_empty()) {
        plain.push(format!("{{{}}}", Vec::from_iter(entries).join(", ")));
    }
    if plain.is_empty() {
        plain.push("deleted".into());
    }
    plain.iter().map(|text| format::short(text, letters)).collect()
}

/// Returns the number of [`siblings`].
#[must_use]
pub(crate) fn sibling_count(versions: &[VersionView]) -> usize {
    siblings(versions, 1).len()
}

/// Returns the name in the text of a member.
#[must_use]
pub(crate) fn member_name(text: &str) -> &str {
    text.strip_prefix('+').unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use PartKind::{Counter, CounterReset, Expiry, Field, Member};

    use super::*;
    use crate::fixture::cart;

    fn version((part, text): (Option<PartKind>, &str)) -> VersionView {
        let value = Some(text.to_owned()).filter(|text| !text.is_empty());
        VersionView { part, value, ..cart().replicas.swap_remove(0).versions.swap_remove(0) }
    }

    #[test]
    fn the_parts_of_a_crdt_are_one_sibling() {
        for (held, expected) in [
            (vec![(None, "+milk"), (None, "")], "+milk | deleted"),
            (
                vec![(Some(Member), "+milk"), (None, ""), (Some(Member), "+eggs"), (Some(Member), "+milk")],
                "{eggs, milk}",
            ),
            (vec![(None, ""), (None, "")], "deleted"),
            (vec![(None, "milk"), (Some(Expiry), "TTL")], "milk"),
            (vec![(None, "5"), (Some(Counter), "counter +2")], "counter +2 from 5"),
            (vec![(Some(Counter), "counter +2"), (Some(Counter), "counter +3")], "counter"),
            (vec![(None, ""), (Some(CounterReset), "counter reset")], "deleted"),
            (vec![(Some(Field), "a: 1"), (Some(Member), "+milk")], "{milk} | {a: 1}"),
        ] {
            let versions: Vec<_> = held.into_iter().map(version).collect();
            assert_eq!(siblings(&versions, 40).join(" | "), expected);
        }
    }

    #[test]
    fn a_plain_version_keeps_the_encoding_of_earlier_releases() {
        for held in [(None, "milk"), (None, ""), (Some(Member), "+milk")] {
            let view = version(held);
            let bytes = postcard::to_allocvec(&view).expect("encodes");
            let earlier = (&view.issuer, view.actor, view.counter, &view.value, view.wall_ms, view.deadline_ms);
            assert_eq!(bytes == postcard::to_allocvec(&earlier).expect("encodes"), view.part.is_none());
            assert_eq!(postcard::from_bytes::<VersionView>(&bytes).expect("decodes"), view);
        }
    }
}
