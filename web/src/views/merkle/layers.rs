//! The optional parts of the Merkle drawing. The levels that are shown say how deep the descent has gone.

use crate::model::focus::Layer;

/// The roots.
pub(super) const ROOT: Layer = Layer { name: "root", label: None, is_default: true };
/// The children of the roots.
pub(super) const LEVEL_1: Layer = Layer { name: "level-1", label: Some("Level 1"), is_default: true };
/// The levels below that.
pub(super) const LEVEL_2: Layer = Layer { name: "level-2", label: Some("Lower levels"), is_default: true };
/// The keys at the end of the path.
pub(super) const KEYS: Layer = Layer { name: "keys", label: Some("Keys"), is_default: true };
/// The marks on equal and different hashes.
pub(super) const COMPARE: Layer = Layer { name: "compare", label: None, is_default: true };
/// A square for each key, in the space of the hidden levels.
pub(super) const GRID: Layer = Layer { name: "grid", label: None, is_default: false };
/// The messages of the last exchange, in place of the levels below the roots.
pub(super) const EXCHANGE: Layer = Layer { name: "exchange", label: Some("Anti-entropy messages"), is_default: false };
/// The size of that exchange, beside the size of all keys.
pub(super) const BYTES: Layer = Layer { name: "bytes", label: Some("Bytes sent"), is_default: true };

pub(super) const ALL: [Layer; 8] = [ROOT, LEVEL_1, LEVEL_2, KEYS, COMPARE, GRID, EXCHANGE, BYTES];
