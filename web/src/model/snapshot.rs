//! `Snapshot`, the handle through which components read the model.

use std::cell::RefCell;
use std::rc::Rc;

use super::Model;

/// The model at one revision. Components compare the revision, not the contents.
#[derive(Clone)]
pub struct Snapshot {
    /// The state of the UI.
    pub model: Rc<RefCell<Model>>,
    /// Incremented on every change that the panels should show.
    pub revision: u64,
}

impl PartialEq for Snapshot {
    fn eq(&self, other: &Self) -> bool {
        self.revision == other.revision
    }
}
