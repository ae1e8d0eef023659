//! The Merkle trees of a slice at two replicas, side by side, with the root on top. Only differing paths are expanded;
//! a matching subtree is a single box. It compares the trees in the model and fetches nothing.

use std::collections::BTreeMap;

use quorate_core::event::{EventKind, MessageKind};
use quorate_core::hash::{Position, SLICES};
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{MerkleNodeView, MerkleView, TreePair, TreePairView};

use yew::prelude::*;

use super::common::msg::{Dispatch, ViewMsg, filter_map};
use super::common::sheet::{Sheet, Spot, room};
use crate::model::{Model, Selection, StageView};
use crate::platform::browser::value_of;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::text::format;

/// Fan-out of a Merkle tree.
const ARITY: u16 = quorate_core::merkle::ARITY;
/// Levels of a tree, the root included.
const LEVELS: u8 = quorate_core::merkle::DEPTH + 1;
/// Gap between the trees, in pixels.
const BETWEEN: f64 = 28.0;
/// Height of the node name above its tree, in pixels.
const NAME: f64 = 26.0;
/// Height of the controls for nodes and slice, in pixels.
const CHOICE: f64 = 62.0;
/// Maximum height of a level, in pixels.
const LEVEL_MAX: f64 = 62.0;
/// Minimum width of a box with a label, in pixels.
const LABEL_WIDTH_MIN: f64 = 44.0;
/// Maximum number of lines in the text alternative.
const WORDS_MAX: usize = 60;

/// Returns the trees to watch: the user's choice, or else those that the selection suggests. Returns `None` while
/// another view is shown.
#[must_use]
pub fn wanted(model: &Model) -> Option<TreePair> {
    if model.stage != StageView::Merkle {
        return None;
    }
    if let Some(chosen) = &model.trees_chosen {
        return Some(chosen.clone());
    }
    let asked = model
        .key_to_watch()
        .or_else(|| model.operations.values().rfind(|last| !last.is_strong).map(|last| last.key.clone()));
    let slice = asked.map_or(0, |key| Position::of(&key).slice().number());
    let nodes = match &model.selection {
        Selection::Link(a, b) => [a.clone(), b.clone()],
        _ => owners(model, slice)?,
    };
    Some(TreePair { slice, nodes })
}

/// Returns the first two owners clockwise from the start of a slice, or else the first two nodes.
fn owners(model: &Model, slice: u8) -> Option<[NodeId; 2]> {
    let ring = &model.view.ring;
    let first = u32::from(slice) << (u32::BITS - SLICES.ilog2());
    let at = ring.tokens.partition_point(|token| token.hash < first);
    let walk = ring.tokens.iter().cycle().skip(at).take(ring.tokens.len());
    let mut met: Vec<&NodeId> = Vec::new();
    for owner in walk.filter_map(|token| ring.owners.get(usize::from(token.owner))) {
        if !met.contains(&owner) {
            met.push(owner);
        }
    }
    met.extend(model.view.nodes.iter().map(|node| &node.node).filter(|node| !ring.owners.contains(node)));
    match met.as_slice() {
        [one, other, ..] => Some([(*one).clone(), (*other).clone()]),
        _ => None,
    }
}

/// A position in both trees.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Branch {
    level: u8,
    index: u16,
    /// The number of keys below it in each tree.
    keys: [u64; 2],
    differs: bool,
    /// The children, if the position is expanded.
    children: Vec<Self>,
}

type Nodes<'a> = BTreeMap<(u8, u16), &'a MerkleNodeView>;

impl Branch {
    fn of(trees: &[Nodes<'_>; 2], level: u8, index: u16) -> Self {
        let nodes = trees.each_ref().map(|tree| tree.get(&(level, index)).copied());
        let [one, other] = nodes;
        let differs = one.map(|node| &node.digest) != other.map(|node| &node.digest);
        let opens = level + 1 < LEVELS && (differs || level == 0);
        let below = index * ARITY..index.saturating_mul(ARITY).saturating_add(ARITY);
        let is_there = |at: &u16| trees.iter().any(|tree| tree.contains_key(&(level + 1, *at)));
        let children = if opens { below.filter(is_there).collect() } else { Vec::new() };
        Self {
            level,
            index,
            keys: nodes.map(|node| node.map_or(0, |node| node.keys)),
            differs,
            children: children.into_iter().map(|at| Self::of(trees, level + 1, at)).collect(),
        }
    }

    fn weight(&self) -> usize {
        self.children.iter().map(Self::weight).sum::<usize>().max(1)
    }

    fn differing_leaves(&self) -> usize {
        let own = usize::from(self.differs && self.children.is_empty());
        own + self.children.iter().map(Self::differing_leaves).sum::<usize>()
    }

    fn name(&self) -> String {
        match self.level {
            0 => "the root".into(),
            level => format!("level {level}, index {}", self.index),
        }
    }
}

/// Builds the view for a canvas of this size.
#[must_use]
pub fn sheet(model: &Model, width: f64, height: f64) -> Sheet {
    let Some(shown) = model.trees.as_ref().filter(|shown| Some(&shown.pair) == wanted(model).as_ref()) else {
        return Sheet::only_words("Loading the trees …");
    };
    let (from, to, narrow) = room(width, height);
    let top = from.y + CHOICE;
    let mut sheet = Sheet::only_words(&summary(model, shown));
    let trees = shown.trees.each_ref().map(|tree| tree.as_ref().map(by_place).unwrap_or_default());
    let root = Branch::of(&trees, 0, 0);
    for (side, (name, tree)) in shown.pair.nodes.iter().zip(&shown.trees).enumerate() {
        let place = side as f64;
        let (corner, wide, high) = if narrow {
            let high = (to.y - top - BETWEEN) / 2.0;
            (Point::new(from.x, top + place * (high + BETWEEN)), to.x - from.x, high)
        } else {
            let wide = (to.x - from.x - BETWEEN) / 2.0;
            (Point::new(from.x + place * (wide + BETWEEN), top), wide, to.y - top)
        };
        let icicle = Icicle { side, name, level: ((high - NAME) / f64::from(LEVELS)).clamp(8.0, LEVEL_MAX) };
        icicle.title(&mut sheet.list, tree.as_ref(), corner);
        if tree.is_some() {
            icicle.draw(&mut sheet, &root, Point::new(corner.x, corner.y + NAME), wide);
        }
    }
    paths_in_words(&root, &shown.pair.nodes, &mut sheet.words);
    sheet
}

fn by_place(tree: &MerkleView) -> Nodes<'_> {
    tree.nodes.iter().filter(|node| node.keys > 0).map(|node| ((node.level, node.index), node)).collect()
}

struct Icicle<'a> {
    side: usize,
    name: &'a NodeId,
    /// Height of a level, in pixels.
    level: f64,
}

impl Icicle<'_> {
    fn title(&self, list: &mut DrawList, tree: Option<&MerkleView>, corner: Point) {
        let state = match tree {
            None => "down",
            Some(tree) if !tree.whole => "rebuilding",
            Some(_) => "complete",
        };
        let at = Point::new(corner.x, corner.y + 14.0);
        list.text(at, self.name.as_str(), 13.0, 650, Align::Start, Token::Ink);
        let aside = 14.0 + 8.0 * self.name.as_str().chars().count() as f64;
        list.text(Point::new(at.x + aside, at.y), state, 12.0, 400, Align::Start, Token::Ink3);
    }

    fn draw(&self, sheet: &mut Sheet, branch: &Branch, at: Point, wide: f64) {
        let low = Point::new(at.x + wide - 1.0, at.y + self.level - 2.0);
        let [one, other] = branch.keys;
        let (keys, of_other) = if self.side == 0 { (one, other) } else { (other, one) };
        let (style, sign) = match (branch.differs, keys) {
            (true, 0) => (Style::stroke(Token::Lost, 1.4).dashed(&[3.0, 3.0]).filled(Token::Stage), "missing"),
            (true, _) => (Style::stroke(Token::RepairLine, 2.0).filled(Token::Stage), "≠"),
            (false, 0) => (Style::stroke(Token::Faint, 1.0).filled(Token::Stage), "empty"),
            (false, _) => (Style::fill(Token::Segment), "="),
        };
        sheet.list.push(Shape::Rect(at, low), style);
        if wide >= LABEL_WIDTH_MIN && self.level >= 18.0 {
            let words = match (keys, wide >= 2.0 * LABEL_WIDTH_MIN) {
                (0, _) => sign.to_owned(),
                (keys, true) => format!("{sign} {}", format::count(keys, "key")),
                (keys, false) => format!("{sign} {keys}"),
            };
            let place = Point::new(at.x + (wide - 1.0) / 2.0, at.y + self.level / 2.0 + 3.0);
            let weight = if branch.differs { 650 } else { 400 };
            sheet.list.text(place, words, 11.0, weight, Align::Middle, Token::OnSegment);
        }
        let says = match (branch.differs, keys) {
            (true, _) => format!(
                "{}, {}: differs. {} here, {of_other} there.",
                self.name,
                branch.name(),
                format::count(keys, "key")
            ),
            (false, 0) => format!("{}, {}: empty on both.", self.name, branch.name()),
            (false, _) => format!("{}, {}: identical, {}.", self.name, branch.name(), format::count(keys, "key")),
        };
        sheet.spots.push(Spot { from: at, to: low, says, selects: Selection::Node(self.name.clone()) });
        let all = branch.weight() as f64;
        let mut x = at.x;
        for child in &branch.children {
            let share = wide * child.weight() as f64 / all;
            self.draw(sheet, child, Point::new(x, at.y + self.level), share);
            x += share;
        }
    }
}

fn summary(model: &Model, shown: &TreePairView) -> String {
    let [one, other] = &shown.pair.nodes;
    let state = match &shown.trees {
        [Some(a), Some(b)] => {
            let root = Branch::of(&[by_place(a), by_place(b)], 0, 0);
            match root.differing_leaves() {
                _ if !root.differs => "agree".to_owned(),
                leaves => format!("differ on {}", format::count(leaves, "path")),
            }
        }
        [None, Some(_)] => format!("cannot be compared: {one} is down or does not own it"),
        [Some(_), None] => format!("cannot be compared: {other} is down or does not own it"),
        [None, None] => "are down".into(),
    };
    let mut text = format!("Slice {}: {one} and {other} {state}. ", shown.pair.slice);
    let seen = Comparisons::of(model, &shown.pair);
    match seen.last {
        Some((at, differing)) => text.push_str(&format!(
            "Last anti-entropy at {}: {} differed.",
            format::moment(at),
            format::count(differing, "key")
        )),
        None => text.push_str("No anti-entropy seen for this slice yet."),
    }
    if seen.messages > 0 {
        text.push_str(&format!(" {} between them for anti-entropy.", format::count(seen.messages, "message")));
    }
    if let Some(bytes) = shown.bytes.filter(|bytes| *bytes > 0) {
        text.push_str(&format!(" {} of anti-entropy, repair and handover traffic.", format::bytes(bytes)));
    }
    text
}

/// The observed anti-entropy between two nodes.
struct Comparisons {
    last: Option<(Time, u32)>,
    messages: u64,
}

impl Comparisons {
    fn of(model: &Model, pair: &TreePair) -> Self {
        let [one, other] = &pair.nodes;
        let both = |a: &NodeId, b: &NodeId| (a, b) == (one, other) || (a, b) == (other, one);
        let mut seen = Self { last: None, messages: 0 };
        for (_, event) in model.trace.log().between(Time::ZERO, model.playback.now) {
            match &event.kind {
                EventKind::Compared { peer, slice, differing } if *slice == pair.slice && both(&event.node, peer) => {
                    seen.last = Some((event.at, *differing));
                }
                EventKind::Sent { to, message: MessageKind::Exchange | MessageKind::ExchangeAnswer, .. }
                    if both(&event.node, to) =>
                {
                    seen.messages += 1;
                }
                _ => {}
            }
        }
        seen
    }
}

fn paths_in_words(branch: &Branch, nodes: &[NodeId; 2], lines: &mut Vec<String>) {
    if branch.differs && branch.children.is_empty() && lines.len() < WORDS_MAX {
        let ([one, other], [a, b]) = (nodes, branch.keys);
        let keys = format::count(a, "key");
        lines.push(format!("Differs at {}: {keys} at {one}, {b} at {other}.", branch.name()));
    }
    for child in &branch.children {
        paths_in_words(child, nodes, lines);
    }
}

/// The drawing of Merkle trees.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |model, size, _| sheet(model, size.width, size.height),
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: Some(choice),
};

/// Renders the selectors for the Merkle trees: two nodes and a slice.
fn choice(model: &Model, tell: &Dispatch) -> Html {
    let Some(pair) = wanted(model) else { return html! {} };
    let nodes = |side: usize| {
        let pair = pair.clone();
        let shown = pair.nodes.get(side).cloned();
        let choose = filter_map(tell, move |event: Event| {
            let mut pair = pair.clone();
            *pair.nodes.get_mut(side)? = NodeId::new(&value_of(&event)).ok()?;
            Some(ViewMsg::Trees(pair))
        });
        let option = |node: &NodeId| {
            let name = node.to_string();
            html! { <option value={name.clone()} selected={shown.as_ref() == Some(node)}>{name}</option> }
        };
        html! {
            <label>{if side == 0 { "Tree of" } else { "and of" }}
                <select onchange={choose}>{for model.view.nodes.iter().map(|node| option(&node.node))}</select>
            </label>
        }
    };
    let of_slice = pair.clone();
    let choose = filter_map(tell, move |event: Event| {
        Some(ViewMsg::Trees(TreePair { slice: value_of(&event).parse().ok()?, ..of_slice.clone() }))
    });
    let option =
        |slice: u8| html! { <option value={slice.to_string()} selected={slice == pair.slice}>{slice}</option> };
    html! {
        <div class="sheet-choice">
            {nodes(0)}
            {nodes(1)}
            <label>{"slice"}<select onchange={choose}>{for (0..SLICES).map(option)}</select></label>
        </div>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, cluster, event, key, node};
    use quorate_core::sim::player::Update;

    fn tree(leaves: &[(u16, &str)]) -> MerkleView {
        let mut sums: BTreeMap<(u8, u16), (String, u64)> = BTreeMap::new();
        for (leaf, digest) in leaves {
            for level in 0..LEVELS {
                let index = leaf / ARITY.pow(u32::from(LEVELS - 1 - level));
                let (sum, keys) = sums.entry((level, index)).or_default();
                sum.push_str(digest);
                *keys += 1;
            }
        }
        let nodes =
            sums.into_iter().map(|((level, index), (digest, keys))| MerkleNodeView { level, index, digest, keys });
        MerkleView { slice: 0, whole: true, nodes: nodes.collect() }
    }

    fn model(trees: [Option<MerkleView>; 2]) -> Model {
        let pair = TreePair { slice: 0, nodes: [node("A"), node("B")] };
        let mut model = Model::default();
        let compared = EventKind::Compared { peer: node("B"), slice: 0, differing: 2 };
        let mut frame = cluster(5).frame(vec![event(1, None, 2_000, "A", compared)]);
        frame.trees = Some(TreePairView { pair, trees, bytes: None, comparison: None });
        model.absorb(Update::Frame(frame), 0.0);
        model.stage = StageView::Merkle;
        model.trees_chosen = Some(TreePair { slice: 0, nodes: [node("A"), node("B")] });
        model
    }

    #[test]
    fn only_differing_paths_are_opened() {
        let same = [(0, "a"), (1, "b"), (300, "c")];
        let model = model([Some(tree(&same)), Some(tree(&[(0, "a"), (1, "x"), (300, "c")]))]);
        let sheet = sheet(&model, 816.0, 446.0);
        let said: Vec<_> =
            sheet.spots.iter().map(|spot| spot.says.as_str()).filter(|says| says.starts_with('A')).collect();
        assert_eq!(
            said,
            [
                "A, the root: differs. 3 keys here, 3 there.",
                "A, level 1, index 0: differs. 2 keys here, 2 there.",
                "A, level 2, index 0: differs. 2 keys here, 2 there.",
                "A, level 3, index 0: identical, 1 key.",
                "A, level 3, index 1: differs. 1 key here, 1 there.",
                "A, level 1, index 1: identical, 1 key.",
            ]
        );
        assert_eq!(
            sheet.words,
            [
                "Slice 0: A and B differ on 1 path. Last anti-entropy at 2.000 s: 2 keys differed.",
                "Differs at level 3, index 1: 1 key at A, 1 at B.",
            ]
        );
    }

    #[test]
    fn a_missing_subtree_is_dashed_and_labelled() {
        let model = model([Some(tree(&[(0, "a")])), Some(tree(&[]))]);
        let sheet = sheet(&model, 816.0, 446.0);
        assert!(sheet.list.words().any(|text| text == "missing"));
        assert!(sheet.list.marks.iter().any(|mark| !mark.style.dash.is_empty()));
    }

    #[test]
    fn the_summary_reports_a_node_that_is_down_and_trees_that_agree() {
        let leaves = [(0, "a")];
        let down = sheet(&model([Some(tree(&leaves)), None]), 816.0, 446.0);
        assert!(down.words.first().is_some_and(|words| words.contains("B is down")), "{:?}", down.words);
        let same = sheet(&model([Some(tree(&leaves)), Some(tree(&leaves))]), 336.0, 560.0);
        assert!(same.words.first().is_some_and(|words| words.contains("A and B agree")));
    }

    #[test]
    fn the_selection_suggests_the_trees_and_another_view_wants_none() {
        let with = |fixture: Fixture, selection| {
            let mut model = Model::default();
            model.absorb(Update::Frame(fixture.frame(vec![])), 0.0);
            (model.stage, model.selection) = (StageView::Merkle, selection);
            model
        };
        let mut of_link = with(cluster(5), Selection::Link(node("A"), node("D")));
        assert_eq!(wanted(&of_link).map(|pair| pair.nodes), Some([node("A"), node("D")]));
        let of_key = with(cluster(5), Selection::Key(key("cart")));
        assert_eq!(wanted(&of_key).map(|pair| pair.slice), Some(Position::of(&key("cart")).slice().number()));
        of_link.stage = StageView::Ring;
        assert_eq!(wanted(&of_link), None);
        assert_eq!(wanted(&with(cluster(1), Selection::Nothing)), None, "there is no peer to compare with");
    }
}
