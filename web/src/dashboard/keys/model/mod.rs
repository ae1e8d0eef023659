//! Keys, values and edits as exact bytes, independent of any view.

pub(super) mod clock;
pub(super) mod curl;
pub(super) mod draft;
pub(super) mod elements;
pub(super) mod escape;
pub(super) mod json;
pub(super) mod line_endings;
pub(super) mod merge;
pub(super) mod name;
pub(super) mod snapshot;
pub(super) mod value;
