//! States the comparison of two Merkle trees in words, and as facts for demos.

use quorate_core::view::{ExchangeStage, ExchangeTraffic};

use super::descent::{Descent, values, verdict};
use crate::model::Model;
use crate::model::node_status::is_reporting;
use crate::text::format;
use crate::views::common::drawing::Facts;

/// The most differing keys that the text alternative lists.
const KEYS_MAX: usize = 40;

/// Returns the name of a level, or of the row of keys.
pub(super) fn row_name(level: Option<u8>) -> String {
    match level {
        Some(0) => "root".into(),
        Some(level) => format!("level {level}"),
        None => "keys".into(),
    }
}

/// Returns the name of a stage.
pub(super) fn stage_name(stage: ExchangeStage) -> String {
    match stage {
        ExchangeStage::Level(level) => row_name(Some(level)),
        ExchangeStage::Keys => row_name(None),
        ExchangeStage::Recheck => "recheck".into(),
        ExchangeStage::Repair => "repair".into(),
    }
}

/// Describes the content of a message.
pub(super) fn content(message: &ExchangeTraffic) -> String {
    match (message.stage, message.is_response, message.items) {
        (ExchangeStage::Repair, _, items) => format::count(items, "newer key"),
        (ExchangeStage::Recheck, false, _) => "still different?".into(),
        (ExchangeStage::Recheck, true, 0) => "I have none".into(),
        (ExchangeStage::Recheck, true, 1) => "my version".into(),
        (ExchangeStage::Recheck, true, items) => format!("my {items} versions"),
        (_, false, 1) => "1 hash".into(),
        (_, false, items) => format!("{items} hashes"),
        (_, true, 1) => "1 differs".into(),
        (_, true, items) => format!("{items} differ"),
    }
}

/// Formats a size. Small ones spell out their unit, because `B` is also the name of a node.
pub(super) fn amount(bytes: u64) -> String {
    if bytes < 1_000 { format::count(bytes, "byte") } else { format::bytes(bytes) }
}

/// Returns what the viewer must know to read the trees, or why there are none.
pub(super) fn note(model: &Model, descent: &Descent<'_>) -> Option<String> {
    let [one, other] = descent.nodes();
    for (node, tree) in descent.nodes().iter().zip(&descent.view.trees) {
        let is_down = model.node(node).is_some_and(|seen| !is_reporting(seen));
        match tree {
            None if is_down => return Some(format!("{node} is {}.", model.absence(node))),
            None => return Some(format!("No tree from {node} yet.")),
            Some(tree) if !tree.whole => return Some(format!("{node} is rebuilding its tree.")),
            Some(_) => {}
        }
    }
    let root = descent.root()?;
    if one == other {
        Some("Choose two different nodes.".into())
    } else if root.keys == [0, 0] {
        Some("No shared keys here. Write or select a key.".into())
    } else {
        None
    }
}

/// Returns the text alternative.
pub(super) fn words(model: &Model, descent: &Descent<'_>) -> Vec<String> {
    let [one, other] = descent.nodes();
    let differing: Vec<_> = descent.keys().iter().filter(|key| key.differs()).collect();
    let state = match descent.root() {
        None => "cannot be compared".into(),
        Some(root) if !root.differs => format!("agree on {}", format::count(root.keys[0], "key")),
        Some(_) if differing.is_empty() => "differ".into(),
        Some(_) => format!("differ in {}", format::count(differing.len(), "key")),
    };
    let note = note(model, descent).map(|note| format!(" {note}")).unwrap_or_default();
    let mut lines = vec![format!("Slice {}: {one} and {other} {state}.{note}", descent.view.pair.slice)];
    for row in &descent.rows {
        let (cell, name) = (&row.cells[row.followed], format::sentence(&row_name(row.level)));
        let count = row.cells.iter().filter(|cell| cell.differs).count();
        let hashes = cell.hashes.each_ref().map(|hash| hash.as_deref().unwrap_or("none"));
        let path = format!(" On the path: {} at {one}, {} at {other}.", hashes[0], hashes[1]);
        let path = if row.level.is_some() { &path } else { "" };
        lines.push(format!("{name}: {count} of {} different.{path}", row.cells.len()));
    }
    let reported = descent.rows.last().map(|row| &row.cells[row.followed]).filter(|cell| cell.differs);
    let reported = reported.and_then(|cell| cell.entry.as_ref()).filter(|_| differing.is_empty());
    for key in differing.into_iter().chain(reported).take(KEYS_MAX) {
        let [first, second] = [0, 1].map(|side| {
            format!("{} at {} ({})", values(&key.replicas[side]), descent.nodes()[side], verdict(key, side))
        });
        lines.push(format!("{}: {first}, {second}.", key.key));
    }
    lines.extend(traffic_lines(descent));
    lines
}

fn traffic_lines(descent: &Descent<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for message in descent.exchange().iter().flat_map(|exchange| &exchange.messages) {
        let (stage, bytes) = (stage_name(message.stage), amount(message.bytes));
        let kind = if message.is_response { "response" } else { "request" };
        lines.push(format!("Anti-entropy, {stage} {kind}: {} ({bytes}).", content(message)));
    }
    lines.extend(descent.cost().map(|cost| {
        format!(
            "The last exchange that found a difference sent {} in both directions. Sending {} with values takes {}.",
            amount(cost.sent),
            format::count(cost.keys, "key"),
            amount(cost.all_keys)
        )
    }));
    let total = descent.view.bytes.filter(|bytes| *bytes > 0).map(amount);
    lines.extend(total.map(|total| format!("All repair and transfer traffic between the two nodes: {total}.")));
    lines
}

/// Computes the facts.
pub(super) fn facts(model: &Model) -> Facts {
    let mut facts = Facts::default();
    let Some(descent) = model.trees.as_ref().map(|view| Descent::of(model, view)) else { return facts };
    let Some(root) = descent.root() else { return facts };
    let keys = descent.keys();
    let left = keys.iter().filter(|key| descent.is_candidate(key)).count();
    facts.set("roots", if root.differs { "differ" } else { "match" });
    facts.set("keys", root.keys[0].max(root.keys[1]));
    facts.set("differing", keys.iter().filter(|key| key.differs()).count());
    facts.set("left", left);
    facts.set("skipped", keys.len() - left);
    facts.set("hints", model.view.nodes.iter().flat_map(|node| node.hints.values()).sum::<u64>());
    if let Some(row) = descent.deepest() {
        facts.set("hashes", row.cells.len());
        facts.set("matching", row.cells.iter().filter(|cell| !cell.differs).count());
    }
    if let Some(key) = descent.followed_key() {
        let stale = descent.nodes().iter().zip(&key.replicas).filter(|(_, replica)| replica.is_stale);
        facts.set("key", &key.key);
        facts.set("stale", format::list(&stale.map(|(node, _)| node).collect::<Vec<_>>()));
    }
    if let Some((cost, exchange)) = descent.cost().zip(descent.exchange()) {
        let repairs = exchange.messages.iter().filter(|message| message.stage == ExchangeStage::Repair);
        facts.set("repairs", repairs.map(|message| message.items).sum::<u64>());
        facts.set("sent", amount(cost.sent));
        facts.set("all", amount(cost.all_keys));
        cost.saved.into_iter().for_each(|percent| facts.set("saved", percent));
    }
    facts
}
