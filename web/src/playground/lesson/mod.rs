//! The UI side of lessons: the index of built-in lessons and the text that the learner sees. The file worker parses
//! lessons, and the simulator checks their goals.

pub(crate) mod catalog;
pub(crate) mod course;
pub(crate) mod handout;
pub(crate) mod loader;
pub(crate) mod progress;
pub(crate) mod rehearsal;
pub(crate) mod url;
