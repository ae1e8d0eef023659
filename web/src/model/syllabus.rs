//! The course: the built-in demos, lessons, exercises and labs, as six lectures. The start page in `index.html` and
//! docs/teaching.md list them in this order.

/// A kind of course material.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Demo,
    Lesson,
    Exercise,
    Lab,
}

impl Kind {
    /// Returns the URL fragment of an item, such as `#demo=quorums`.
    pub(crate) fn address(self, id: &str) -> String {
        format!("#{}={id}", ["demo", "lesson", "exercise", "lab"][self as usize])
    }
}

/// Defines the lectures, and embeds the file of each item. A binary contains only the kinds of files that it uses.
macro_rules! course {
    ($(demos: $($demo:literal),+; lessons: $($lesson:literal),+; exercises: $($exercise:literal),+; $(labs: $($lab:literal),+;)?)+) => {
        const LECTURES: [[&[&str]; 4]; 6] = [$([&[$($demo),+], &[$($lesson),+], &[$($exercise),+], &[$($($lab),+)?]]),+];
        pub(crate) const DEMOS: [(&str, &str); 14] = course!("demos": $($($demo)+)+);
        pub(crate) const LESSONS: [(&str, &str); 14] = course!("lessons": $($($lesson)+)+);
        pub(crate) const EXERCISES: [(&str, &str); 10] = course!("exercises": $($($exercise)+)+);
    };
    ($folder:literal: $($id:literal)+) => { [$(($id, include_str!(concat!("../../", $folder, "/", $id, ".json")))),+] };
}

course! {
    demos: "consistent-hashing", "quorums";
        lessons: "a-fair-ring", "old-news", "any-two-may-die", "lose-a-write";
        exercises: "early-ack", "first-response";
    demos: "happens-before", "vector-clocks", "crdts";
        lessons: "merge-the-carts", "the-item-that-came-back", "the-clock-decides";
        exercises: "newest-wins";
        labs: "counter", "siblings";
    demos: "gossip", "hinted-handoff", "merkle-trees";
        lessons: "framed", "a-note-at-the-neighbours", "one-in-five-hundred";
        exercises: "lost-hint", "no-fsync";
        labs: "broadcast";
    demos: "linearizability", "cap", "regions";
        lessons: "two-hold-one-lock";
        exercises: "empty-replica";
        labs: "register";
    demos: "raft-elections", "raft-replication";
        lessons: "nothing-is-decided";
        exercises: "hasty-follower", "double-vote";
    demos: "raft-safety";
        lessons: "who-may-lead", "the-leader-who-was-not-told";
        exercises: "stale-leader", "figure-8";
        labs: "consensus";
}

/// Returns every item of the course in order.
pub(crate) fn items() -> impl Iterator<Item = (Kind, &'static str)> {
    let lists = LECTURES
        .into_iter()
        .flat_map(|lists| [Kind::Demo, Kind::Lesson, Kind::Exercise, Kind::Lab].into_iter().zip(lists));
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
