//! The index of the built-in lessons. The playground's binary contains only this; the rest is in `web/lessons`.

/// A lesson in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The id used in URLs.
    pub(crate) id: &'static str,
    /// The title.
    pub(crate) title: &'static str,
    /// The task.
    pub(crate) task: &'static str,
    /// The typical duration, in minutes.
    pub(crate) minutes: u8,
}

/// A group of lessons on one topic.
pub(crate) struct Group {
    /// The topic.
    pub(crate) title: &'static str,
    /// The id of the demo that explains it.
    pub(crate) demo: &'static str,
    /// The lessons.
    pub(crate) lessons: &'static [Entry],
}

impl Group {
    /// Returns the URL fragment of its demo.
    #[must_use]
    pub(crate) fn demo_address(&self) -> String {
        format!("#demo={}", self.demo)
    }
}

const fn entry(id: &'static str, title: &'static str, task: &'static str, minutes: u8) -> Entry {
    Entry { id, title, task, minutes }
}

/// The built-in lessons, in the order of the course.
pub(crate) const GROUPS: [Group; 9] = [
    Group {
        title: "Consistent hashing",
        demo: "consistent-hashing",
        lessons: &[entry("a-fair-ring", "Consistent hashing: virtual nodes", "Balance the ring with virtual nodes", 4)],
    },
    Group {
        title: "Quorums",
        demo: "quorums",
        lessons: &[
            entry("old-news", "Quorums: stale reads", "Cause a stale read", 4),
            entry("any-two-may-die", "Quorums: fault tolerance", "Choose N, R and W to tolerate two failures", 5),
            entry("lose-a-write", "Quorums: durability", "Lose an acknowledged write", 4),
        ],
    },
    Group {
        title: "Vector clocks",
        demo: "vector-clocks",
        lessons: &[
            entry("merge-the-carts", "Vector clocks: siblings", "Merge two siblings without losing an item", 4),
            entry("the-item-that-came-back", "Vector clocks: lost deletes", "Merge two siblings by their union", 5),
            entry("the-clock-decides", "Last-writer-wins: clock skew", "Lose the latest write to a fast clock", 5),
        ],
    },
    Group {
        title: "Gossip and failure detection",
        demo: "gossip",
        lessons: &[entry(
            "framed",
            "Gossip: false suspicion",
            "Get a healthy node suspected, and let it refute that",
            5,
        )],
    },
    Group {
        title: "Hinted handoff",
        demo: "hinted-handoff",
        lessons: &[entry(
            "a-note-at-the-neighbours",
            "Hinted handoff: catching up",
            "Deliver a write to a replica that is down",
            5,
        )],
    },
    Group {
        title: "Merkle trees",
        demo: "merkle-trees",
        lessons: &[entry(
            "one-in-five-hundred",
            "Merkle trees: anti-entropy",
            "Let anti-entropy repair a stale replica",
            6,
        )],
    },
    Group {
        title: "The CAP theorem",
        demo: "cap",
        lessons: &[entry("two-hold-one-lock", "Sloppy quorums: split brain", "Give one lock to two clients", 6)],
    },
    Group {
        title: "Consensus",
        demo: "raft-elections",
        lessons: &[entry("nothing-is-decided", "Consensus: no majority", "Block consensus without stopping a node", 5)],
    },
    Group {
        title: "Raft: safety",
        demo: "raft-safety",
        lessons: &[
            entry("who-may-lead", "Raft: leader election", "Make E the Raft leader", 4),
            entry(
                "the-leader-who-was-not-told",
                "Raft: linearizable reads",
                "Get a stale read from a deposed leader",
                5,
            ),
        ],
    },
];

/// Returns the built-in lessons in order.
pub(crate) fn all() -> impl Iterator<Item = &'static Entry> {
    GROUPS.iter().flat_map(|group| group.lessons)
}

/// Returns the zero-based index of a built-in lesson.
#[must_use]
pub(crate) fn place(id: &str) -> Option<usize> {
    all().position(|entry| entry.id == id)
}

/// Returns the group of a built-in lesson.
#[must_use]
pub(crate) fn group_of(id: &str) -> Option<&'static Group> {
    GROUPS.iter().find(|group| group.lessons.iter().any(|entry| entry.id == id))
}
