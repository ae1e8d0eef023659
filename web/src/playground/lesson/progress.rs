//! The solved lessons, stored in the browser as `old-news=3 framed=5`: each id with its lowest action count.

use std::collections::BTreeMap;

use crate::platform::browser;

/// The key in the browser's storage.
const STORAGE_KEY: &str = "quorate.lessons";

/// The solved lessons, each with its lowest action count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress(BTreeMap<String, u32>);

impl Progress {
    /// Loads the progress saved by an earlier visit.
    #[must_use]
    pub(crate) fn kept() -> Self {
        Self::read(&browser::kept(STORAGE_KEY).unwrap_or_default())
    }

    fn read(text: &str) -> Self {
        let solved = text.split(' ').filter_map(|part| part.split_once('='));
        Self(solved.filter_map(|(id, actions)| Some((id.to_owned(), actions.parse().ok()?))).collect())
    }

    fn text(&self) -> String {
        let parts: Vec<_> = self.0.iter().map(|(id, actions)| format!("{id}={actions}")).collect();
        parts.join(" ")
    }

    /// Returns the lowest action count that solved a lesson, or `None` if it is unsolved.
    #[must_use]
    pub(crate) fn actions(&self, id: &str) -> Option<u32> {
        self.0.get(id).copied()
    }

    /// Records a solution.
    pub(crate) fn solve(&mut self, id: &str, actions: u32) {
        // Another tab may have changed it.
        *self = Self::kept();
        self.0.entry(id.to_owned()).and_modify(|fewest| *fewest = actions.min(*fewest)).or_insert(actions);
        browser::keep(STORAGE_KEY, &self.text());
    }

    /// Clears all progress.
    pub(crate) fn forget(&mut self) {
        self.0.clear();
        browser::keep(STORAGE_KEY, "");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_round_trips() {
        let progress = Progress::read("framed=5 old-news=3");
        assert_eq!((progress.actions("old-news"), progress.actions("lose-a-write")), (Some(3), None));
        assert_eq!(Progress::read(&progress.text()), progress);
        for text in ["", " ", "old-news", "old-news=many", "=", "old-news=-1"] {
            assert_eq!(Progress::read(text).actions("old-news"), None, "{text}");
        }
    }
}
