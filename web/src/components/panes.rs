//! The panes around the stage, and which of them are open. The stage gets all the space that they leave.

use std::collections::BTreeSet;

use crate::platform::browser::{keep, kept, media_matches};

/// The windows that show one pane at a time; `narrow.css` has the same query.
const PHONE: &str = "(max-width: 699px)";
const LARGE: &str = "(min-width: 1700px) and (min-height: 850px)";

/// A part of the page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pane {
    /// The drawing, which cannot be closed.
    #[default]
    Stage,
    /// The left column: client requests.
    Controls,
    /// The space-time diagram.
    Diagram,
    /// The inspector.
    Inspector,
}

impl Pane {
    /// The panes that can be closed, in the order of their buttons.
    pub(crate) const CLOSABLE: [Self; 3] = [Self::Controls, Self::Diagram, Self::Inspector];

    /// Returns the label of its button.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Stage => "Stage",
            Self::Controls => "Requests",
            Self::Diagram => "Diagram",
            Self::Inspector => "Inspector",
        }
    }

    /// Returns its name in the style sheet and in local storage.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Stage => "stage",
            Self::Controls => "controls",
            Self::Diagram => "diagram",
            Self::Inspector => "inspector",
        }
    }
}

/// The state of a page's panes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Panes {
    /// The pane that a phone shows.
    pub(crate) current: Pane,
    /// The key of `preferred` in local storage.
    storage_key: &'static str,
    /// The panes that the user keeps open.
    preferred: BTreeSet<Pane>,
    /// Those, and the panes that were opened because they were needed.
    open: BTreeSet<Pane>,
}

impl Panes {
    /// Loads the user's preference from local storage, or opens the inspector in a large window.
    #[must_use]
    pub(crate) fn load(storage_key: &'static str) -> Self {
        Self::load_or(storage_key, |pane| pane == Pane::Inspector && media_matches(LARGE))
    }

    pub(crate) fn load_or(storage_key: &'static str, starts_open: fn(Pane) -> bool) -> Self {
        let stored = kept(storage_key);
        let is_preferred = |pane: &Pane| match &stored {
            Some(names) => names.split(' ').any(|name| name == pane.name()),
            None => starts_open(*pane),
        };
        let preferred: BTreeSet<_> = Pane::CLOSABLE.into_iter().filter(is_preferred).collect();
        Self { current: Pane::Stage, storage_key, open: preferred.clone(), preferred }
    }

    /// Returns true if the pane is open.
    #[must_use]
    pub(crate) fn is_open(&self, pane: Pane) -> bool {
        self.open.contains(&pane)
    }

    /// Returns true if the pane is on the screen, which on a phone only one is.
    pub(crate) fn is_shown(&self, pane: Pane) -> bool {
        if media_matches(PHONE) { self.current == pane } else { self.is_open(pane) }
    }

    /// Closes all panes without changing the preference, or returns to the preference.
    pub(crate) fn set_aside(&mut self, is_aside: bool) {
        self.current = Pane::Stage;
        self.open = if is_aside { BTreeSet::new() } else { self.preferred.clone() };
    }

    /// Returns the names of the open panes, for the style sheet.
    #[must_use]
    pub(crate) fn open_names(&self) -> String {
        names(&self.open)
    }

    /// Opens or closes a pane, and remembers that. A phone switches between it and the stage instead.
    pub(crate) fn toggle(&mut self, pane: Pane) {
        if media_matches(PHONE) {
            self.current = if self.current == pane { Pane::Stage } else { pane };
        } else {
            self.flip(pane);
        }
    }

    /// Opens or closes a pane on any screen, and remembers that.
    pub(crate) fn flip(&mut self, pane: Pane) {
        if self.open.remove(&pane) {
            self.preferred.remove(&pane);
        } else {
            self.open.insert(pane);
            self.preferred.insert(pane);
        }
        keep(self.storage_key, &names(&self.preferred));
    }

    /// Opens a pane until it is dismissed.
    pub(crate) fn reveal(&mut self, pane: Pane) {
        self.open.insert(pane);
    }

    /// Reveals a pane, and switches to it on a phone.
    pub(crate) fn go_to(&mut self, pane: Pane) {
        self.current = pane;
        self.reveal(pane);
    }

    /// Closes a pane that was only revealed.
    pub(crate) fn dismiss(&mut self, pane: Pane) {
        if !self.preferred.contains(&pane) {
            self.open.remove(&pane);
        }
    }
}

fn names(panes: &BTreeSet<Pane>) -> String {
    panes.iter().map(|pane| pane.name()).collect::<Vec<_>>().join(" ")
}
