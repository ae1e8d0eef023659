//! Compares two Merkle trees along one path: the roots, the children of the followed node on each level, and the keys.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_core::hash::Position;
use quorate_core::id::{Key, NodeId};
use quorate_core::merkle::{ARITY, DEPTH, LISTED_AT_ONCE, TreeNode};
use quorate_core::view::{
    ComparedKey, EntryState, ExchangeStage, ExchangeView, MerkleNodeView, MerkleView, TreePairView, VersionView,
};

use super::layers;
use crate::model::Model;
use crate::text::format;

/// The number of hexadecimal digits shown of a hash. They are its last, so those of children add up to their parent's.
const HASH_DIGITS: usize = 4;

/// One position in both trees: a tree node, or a key.
pub(super) struct Cell {
    /// The index of the tree node on its level, or of the key's leaf.
    pub(super) index: u16,
    /// Its shortened hash in each tree; `None` where it is empty or not known.
    pub(super) hashes: [Option<String>; 2],
    /// The number of keys that it covers in each tree.
    pub(super) keys: [u64; 2],
    pub(super) differs: bool,
    /// The key, in the row of keys.
    pub(super) entry: Option<ComparedKey>,
}

/// The children of one tree node.
pub(super) struct Row {
    /// Their level; `None` for keys.
    pub(super) level: Option<u8>,
    pub(super) cells: Vec<Cell>,
    /// The index of the cell on the path.
    pub(super) followed: usize,
}

/// The size of an exchange, and of the alternative.
pub(super) struct Cost {
    /// The bytes of all messages of the exchange, in both directions.
    pub(super) sent: u64,
    /// The bytes of all keys with their versions and values, sent once.
    pub(super) all_keys: u64,
    pub(super) keys: u64,
    /// The percentage saved, which is negative if the exchange cost more; `None` while the trees differ.
    pub(super) saved: Option<i64>,
}

/// Two trees, compared along one path.
pub(super) struct Descent<'a> {
    pub(super) view: &'a TreePairView,
    /// The rows from the roots down; empty unless both trees are known.
    pub(super) rows: Vec<Row>,
    /// The rows that the layers show.
    pub(super) shown: Range<usize>,
    /// True if equal and different hashes are marked.
    pub(super) compares: bool,
}

impl<'a> Descent<'a> {
    /// Follows the selected key, unless it is equal and another one differs.
    pub(super) fn of(model: &Model, view: &'a TreePairView) -> Self {
        let mut descent = Self { view, rows: Vec::new(), shown: 0..0, compares: model.focus.shows(&layers::COMPARE) };
        let [Some(one), Some(other)] = &view.trees else { return descent };
        let selected = model.key_to_watch().filter(|key| Position::of(key).slice().number() == view.pair.slice);
        let leaf = selected.as_ref().map(|key| TreeNode::leaf_at(Position::of(key)).index());
        // A real node leaves out the lowest level of a large tree.
        let depths = [one, other].into_iter().filter_map(|tree| tree.nodes.last().filter(|node| node.keys > 0));
        let depth = depths.map(|node| node.level).min().unwrap_or(0);
        let mut parent = 0;
        for level in 0..=depth {
            let cells = children([one, other], level, parent);
            let is_selected = |cell: &Cell| leaf.is_some_and(|leaf| ancestor(leaf, level) == cell.index);
            let Some(followed) = choose(&cells, is_selected) else { break };
            parent = cells[followed].index;
            // Like anti-entropy, stop where listing the keys is cheaper than going on.
            let is_small = level > 0 && cells[followed].keys.iter().all(|keys| *keys <= LISTED_AT_ONCE);
            descent.rows.push(Row { level: Some(level), cells, followed });
            if is_small && view.comparison.is_some() {
                break;
            }
        }
        let keys = descent.key_row(model, selected.as_ref());
        descent.rows.extend(keys);
        descent.shown = descent.shown_rows(model);
        descent
    }

    fn key_row(&self, model: &Model, selected: Option<&Key>) -> Option<Row> {
        let last = self.rows.last()?;
        let (level, index) = (last.level?, last.cells[last.followed].index);
        let reported = selected.filter(|_| self.view.comparison.is_none()).and_then(|_| self.reported_key(model));
        let below = self.keys().iter().chain(&reported).filter(|key| ancestor(key.leaf, level) == index);
        let cells: Vec<Cell> = below.map(key_cell).collect();
        let followed = choose(&cells, |cell| cell.entry.as_ref().map(|entry| &entry.key) == selected)?;
        Some(Row { level: None, cells, followed })
    }

    /// Returns what real nodes report of the selected key: its versions, but neither its hash nor their order.
    fn reported_key(&self, model: &Model) -> Option<ComparedKey> {
        let key = model.watched_key().filter(|key| self.nodes().iter().all(|node| key.primaries.contains(node)))?;
        let replicas = self.nodes().each_ref().map(|node| {
            let replica = key.replicas.iter().find(|replica| replica.node == *node);
            let versions = replica.map(|replica| replica.versions.clone()).unwrap_or_default();
            EntryState { versions, ..EntryState::default() }
        });
        let leaf = TreeNode::leaf_at(Position::of(&key.key)).index();
        let is_held = replicas.iter().any(|replica| !replica.versions.is_empty());
        is_held.then(|| ComparedKey { key: key.key.clone(), leaf, replicas })
    }

    fn shown_rows(&self, model: &Model) -> Range<usize> {
        let is_shown = |row: &&Row| match row.level {
            Some(0) => model.focus.shows(&layers::ROOT),
            _ if model.focus.shows(&layers::EXCHANGE) => false,
            Some(1) => model.focus.shows(&layers::LEVEL_1),
            Some(_) => model.focus.shows(&layers::LEVEL_2),
            None => model.focus.shows(&layers::KEYS),
        };
        let first = self.rows.iter().position(|row| is_shown(&row)).unwrap_or(0);
        first..first + self.rows[first..].iter().take_while(is_shown).count()
    }

    pub(super) const fn nodes(&self) -> &'a [NodeId; 2] {
        &self.view.pair.nodes
    }

    /// Returns the two roots.
    pub(super) fn root(&self) -> Option<&Cell> {
        self.rows.first()?.cells.first()
    }

    /// Returns the lowest row that is shown.
    pub(super) fn deepest(&self) -> Option<&Row> {
        self.rows[self.shown.clone()].last()
    }

    /// Returns the key at the end of the path.
    pub(super) fn followed_key(&self) -> Option<&ComparedKey> {
        self.rows.last().and_then(|row| row.cells[row.followed].entry.as_ref())
    }

    /// Returns the keys of both trees; none in a real cluster.
    pub(super) fn keys(&self) -> &'a [ComparedKey] {
        self.view.comparison.as_ref().map_or(&[], |comparison| &comparison.keys)
    }

    /// Returns true if the rows that are shown do not prove a key to be equal.
    pub(super) fn is_candidate(&self, key: &ComparedKey) -> bool {
        match self.deepest().and_then(|row| row.level) {
            Some(level) => differs_at(self.view, level, ancestor(key.leaf, level)),
            None => key.differs(),
        }
    }

    /// Returns the last exchange that found different roots.
    pub(super) fn exchange(&self) -> Option<&'a ExchangeView> {
        self.view.comparison.as_ref()?.exchange.as_ref()
    }

    /// Returns the cost of that exchange, unless the initiator has since gained or lost keys in another way, so that
    /// the comparison with all keys would mislead.
    pub(super) fn cost(&self) -> Option<Cost> {
        let (exchange, root) = (self.exchange()?, self.root()?);
        let keys = root.keys[usize::from(self.nodes()[1] == exchange.initiator)];
        let (sent, all_keys) = (exchange.bytes(), self.view.comparison.as_ref()?.all_keys_bytes);
        let saved = 100 - i64::try_from((100 * sent).div_ceil(all_keys.max(1))).ok()?;
        let recheck = exchange.messages.iter().find(|sent| sent.stage == ExchangeStage::Recheck && sent.is_response);
        let received = recheck.map_or(0, |response| response.items);
        let saved = (!root.differs).then_some(saved);
        (keys > 0 && keys.abs_diff(exchange.keys) <= received).then_some(Cost { sent, all_keys, keys, saved })
    }
}

/// Returns the index of a leaf's ancestor on a level.
pub(super) fn ancestor(leaf: u16, level: u8) -> u16 {
    leaf / ARITY.pow(u32::from(DEPTH.saturating_sub(level)))
}

/// Returns true if both trees are known, and differ at a tree node.
pub(super) fn differs_at(view: &TreePairView, level: u8, index: u16) -> bool {
    let [Some(one), Some(other)] = &view.trees else { return false };
    let digest = |tree| find(tree, level, index).map(|node| &node.digest);
    digest(one) != digest(other)
}

/// Returns the identities of some versions.
pub(super) fn dots(versions: &[VersionView]) -> BTreeSet<(u128, u64)> {
    versions.iter().map(|version| (version.actor.0, version.counter)).collect()
}

/// Returns a replica's values of a key.
pub(super) fn values(replica: &EntryState) -> String {
    let values: Vec<String> = replica.versions.iter().map(|version| format::value(version, 40)).collect();
    if values.is_empty() { "nothing".into() } else { values.join(" | ") }
}

/// Returns the word for a replica of a key that differs.
pub(super) fn verdict(key: &ComparedKey, side: usize) -> &'static str {
    match (key.replicas[side].is_stale, key.replicas[1 - side].is_stale) {
        _ if key.replicas[side].versions.is_empty() => "missing",
        (true, true) => "concurrent",
        (true, false) => "stale",
        (false, true) => "newer",
        (false, false) => "differs",
    }
}

fn find(tree: &MerkleView, level: u8, index: u16) -> Option<&MerkleNodeView> {
    let at = tree.nodes.binary_search_by_key(&(level, index), |node| (node.level, node.index)).ok()?;
    Some(&tree.nodes[at]).filter(|node| node.keys > 0)
}

/// Returns the children of a tree node that either tree has. Level 0 has the root, even if it is empty.
fn children(trees: [&MerkleView; 2], level: u8, parent: u16) -> Vec<Cell> {
    let cell = |index| {
        let nodes = trees.map(|tree| find(tree, level, index));
        let digests = nodes.map(|node| node.map(|node| node.digest.as_str()));
        let keys = nodes.map(|node| node.map_or(0, |node| node.keys));
        let hashes = digests.map(|digest| digest.map(shorten));
        Cell { index, hashes, keys, differs: digests[0] != digests[1], entry: None }
    };
    if level == 0 {
        return vec![cell(0)];
    }
    (parent * ARITY..(parent + 1) * ARITY).map(cell).filter(|cell| cell.keys != [0, 0]).collect()
}

fn key_cell(key: &ComparedKey) -> Cell {
    let [one, other] = &key.replicas;
    Cell {
        index: key.leaf,
        hashes: [one, other].map(|replica| replica.digest.map(|digest| shorten(&format!("{digest:016x}")))),
        keys: [one, other].map(|replica| u64::from(!replica.versions.is_empty())),
        differs: dots(&one.versions) != dots(&other.versions),
        entry: Some(key.clone()),
    }
}

fn shorten(digest: &str) -> String {
    digest.get(digest.len().saturating_sub(HASH_DIGITS)..).unwrap_or(digest).to_owned()
}

/// Returns the cell to follow: one that differs, and preferably the selected one.
fn choose(cells: &[Cell], is_selected: impl Fn(&Cell) -> bool) -> Option<usize> {
    (0..cells.len()).min_by_key(|at| (!cells[*at].differs, !is_selected(&cells[*at])))
}
