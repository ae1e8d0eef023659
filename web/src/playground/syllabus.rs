//! The course: the built-in demos, lessons and exercises, as six lectures. The start page in `index.html` and
//! docs/teaching.md list them in this order.

/// A kind of course material.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Demo,
    Lesson,
    Exercise,
}

impl Kind {
    /// Returns the URL fragment of an item, such as `#demo=quorums`.
    pub(crate) fn address(self, id: &str) -> String {
        format!("#{}={id}", ["demo", "lesson", "exercise"][self as usize])
    }
}

/// The ids of each lecture's demos, lessons and exercises.
const LECTURES: [[&[&str]; 3]; 6] = [
    [
        &["consistent-hashing", "quorums"],
        &["a-fair-ring", "old-news", "any-two-may-die", "lose-a-write"],
        &["early-ack", "first-response"],
    ],
    [
        &["happens-before", "vector-clocks", "crdts"],
        &["merge-the-carts", "the-item-that-came-back", "the-clock-decides"],
        &["newest-wins"],
    ],
    [
        &["gossip", "hinted-handoff", "merkle-trees"],
        &["framed", "a-note-at-the-neighbours", "one-in-five-hundred"],
        &["lost-hint", "no-fsync"],
    ],
    [&["linearizability", "cap"], &["two-hold-one-lock"], &["empty-replica"]],
    [&["raft-elections", "raft-replication"], &["nothing-is-decided"], &["hasty-follower", "double-vote"]],
    [&["raft-safety"], &["who-may-lead", "the-leader-who-was-not-told"], &["stale-leader", "figure-8"]],
];

/// Returns every item of the course in order.
pub(crate) fn items() -> impl Iterator<Item = (Kind, &'static str)> {
    let lists =
        LECTURES.into_iter().flat_map(|lists| [Kind::Demo, Kind::Lesson, Kind::Exercise].into_iter().zip(lists));
    lists.flat_map(|(kind, ids)| ids.iter().map(move |id| (kind, *id)))
}

/// Returns the ids of one kind in order.
pub(crate) fn ids(kind: Kind) -> impl Iterator<Item = &'static str> {
    items().filter(move |(other, _)| *other == kind).map(|(_, id)| id)
}

/// Returns the next item of the same kind.
pub(crate) fn after(kind: Kind, id: &str) -> Option<&'static str> {
    ids(kind).skip_while(|other| *other != id).nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_page_and_the_manual_have_the_same_lectures() {
        for (text, heading, end) in [
            (include_str!("../../../index.html"), "<h3><span>Lecture ", "</ol>"),
            (include_str!("../../../docs/teaching.md"), "\n## Lecture ", "\n## "),
        ] {
            assert_eq!(text.matches(heading).count(), LECTURES.len());
            for (section, lecture) in text.split(heading).skip(1).zip(LECTURES) {
                let quoted = section.split(end).take(1).flat_map(|section| section.split(['"', '`']));
                let addresses = quoted.filter(|word| word.starts_with('#') && !word.ends_with("print"));
                let listed: Vec<_> = addresses.filter_map(|address| address.split('=').nth(1)).collect();
                assert_eq!(listed, lecture.concat(), "{heading}");
            }
        }
    }
}
