//! The newest stretch of the logs, which a node reads once for all its waiting consumers.

use super::cursor::{Cursor, NodeTag};
use super::walk::Changes;
use crate::id::Key;

/// The keys between two cursors.
#[derive(Clone, Debug)]
pub struct Tail {
    from: Cursor,
    changes: Changes,
}

impl Tail {
    /// Wraps the result of [`FeedWalk::tail`](super::FeedWalk::tail), which started at `from`.
    #[must_use]
    pub fn new(from: Option<Cursor>, changes: Changes) -> Self {
        Self { from: from.unwrap_or_else(|| changes.cursor.clone()), changes }
    }

    /// Moves a cursor past this stretch if it has nothing for the prefix, and returns `true` then. Otherwise the
    /// consumer needs a walk of its own.
    pub fn skip(&self, cursor: &mut Cursor, prefix: &str) -> bool {
        let Changes { cursor: to, passed, reached, has_more, has_skipped, .. } = &self.changes;
        let position =
            |cursor: &Cursor, node: &NodeTag| cursor.stores.get(node).map(|it| it.position).unwrap_or_default();
        let mut keys = Key::new(prefix).map_or_else(|_| passed.range::<Key, _>(..), |first| passed.range(first..));
        let is_quiet = !has_more && !has_skipped && keys.next().is_none_or(|key| !key.as_str().starts_with(prefix));
        let continues = |node: &NodeTag| position(cursor, node) >= position(&self.from, node);
        if !is_quiet || !cursor.has_gaps_of(to) || !reached.iter().all(continues) {
            return false;
        }
        for (node, entry) in cursor.stores.iter_mut().filter(|(node, _)| reached.contains(node)) {
            entry.position = entry.position.max(position(to, node));
        }
        true
    }
}
