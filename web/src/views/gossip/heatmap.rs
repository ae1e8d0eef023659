//! The membership matrix of a cluster that is too large for a symbol per cell: blocks of cells show their worst state.

use quorate_core::view::NodeView;

use crate::model::membership::SeenState;
use crate::model::{Model, Selection};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::common::sheet::{Sheet, Spot};

/// Minimum size of a block, in pixels.
const BLOCK_MIN: f64 = 7.0;
/// Maximum number of blocks in a row.
const BLOCKS_MAX: usize = 48;

/// Draws the blocks, each with a bar whose height shows its worst state.
pub(super) fn draw(sheet: &mut Sheet, model: &Model, area: Area, font: f64) {
    let nodes = &model.view.nodes;
    let space = area.width.min(area.height - font * 1.4).max(BLOCK_MIN);
    let corner = Point::new(area.center().x - space / 2.0, area.top);
    let most = (1..=BLOCKS_MAX).rfind(|blocks| *blocks as f64 * BLOCK_MIN <= space).unwrap_or(1);
    let each = nodes.len().div_ceil(most);
    let groups: Vec<&[NodeView]> = nodes.chunks(each).collect();
    let side = space / groups.len() as f64;
    let name = |group: &&[NodeView]| match group {
        [first, .., last] => format!("{} to {}", first.node, last.node),
        _ => group[0].node.to_string(),
    };
    let names: Vec<_> = groups.iter().map(name).collect();
    let mut rows = vec![vec![Block::default(); groups.len()]; groups.len()];
    for ((observer, subject), belief) in &model.membership().notable {
        rows[observer / each][subject / each].count(*subject, *belief);
    }
    for (row, blocks) in rows.iter().enumerate() {
        for (column, block) in blocks.iter().enumerate() {
            let at = Point::new(corner.x + column as f64 * side, corner.y + row as f64 * side);
            let all = groups[row].len() * groups[column].len();
            block.draw(&mut sheet.list, at, side, all);
            let description = format!("{} about {}: {}.", names[row], names[column], block.description(all));
            let selects = block.worst.map_or(Selection::Nothing, |(_, at)| Selection::Node(nodes[at].node.clone()));
            sheet.spots.push(Spot::area(Area::new(at.x, at.y, side, side), description, selects));
        }
    }
    let below = Area::between(Point::new(corner.x, corner.y + space), Point::new(corner.x + space, area.bottom()));
    label_suspects(&mut sheet.list, nodes, &rows, below, font);
}

/// Labels the columns of suspected or dead nodes, as far as space allows.
fn label_suspects(list: &mut DrawList, nodes: &[NodeView], rows: &[Vec<Block>], below: Area, font: f64) {
    let (side, mut free_from) = (below.width / rows.len() as f64, below.left);
    for column in 0..rows.len() {
        let worst = rows.iter().filter_map(|row| row[column].worst).max();
        let Some((_, subject)) = worst.filter(|(belief, _)| *belief >= SeenState::Suspect) else { continue };
        let name = fit(nodes[subject].node.as_str(), font, 600, below.width);
        let width = text_width(&name, font, 600);
        let left = (below.left + (column as f64 + 0.5) * side - width / 2.0).min(below.right() - width).max(below.left);
        if left >= free_from {
            free_from = left + width + font / 2.0;
            list.text(Point::new(left, below.top + font * 1.1), name, font, 600, Align::Start, Token::Ink);
        }
    }
}

/// The counts of states in a block.
#[derive(Clone, Default)]
struct Block {
    down: usize,
    suspect: usize,
    dead: usize,
    other: usize,
    /// The worst state in the block, and its subject.
    worst: Option<(SeenState, usize)>,
}

impl Block {
    fn count(&mut self, subject: usize, belief: SeenState) {
        match belief {
            SeenState::Down => self.down += 1,
            SeenState::Suspect => self.suspect += 1,
            SeenState::Dead => self.dead += 1,
            SeenState::Behind | SeenState::Unknown | SeenState::Gone => self.other += 1,
            SeenState::Own | SeenState::Alive => {}
        }
        if belief > self.worst.map_or(SeenState::Alive, |(worst, _)| worst) {
            self.worst = Some((belief, subject));
        }
    }

    fn draw(&self, list: &mut DrawList, at: Point, side: f64, all: usize) {
        let (far, gap) = (Point::new(at.x + side, at.y + side), 0.5);
        let ground = if self.down == all { Token::Fainter } else { Token::Segment };
        list.push(Shape::Rect(at, Point::new(far.x - gap, far.y - gap)), Style::fill(ground));
        // Height encodes the state without colour: full for dead, half for suspect, a line for the rest.
        let (height, token, some) = match self {
            Self { dead: 1.., .. } => (1.0, Token::Lost, self.dead),
            Self { suspect: 1.., .. } => (0.5, Token::WarningLine, self.suspect),
            Self { other: 1.., .. } => (0.2, Token::Gossip, self.other),
            _ => return,
        };
        let width = (side * some as f64 / all as f64).max(side * 0.35);
        let bar = Point::new(at.x, far.y - side * height);
        list.push(Shape::Rect(bar, Point::new(at.x + width - gap, far.y - gap)), Style::fill(token));
    }

    fn description(&self, all: usize) -> String {
        let parts = [
            (self.dead, "declared dead"),
            (self.suspect, "suspected"),
            (self.other, "outdated or departed"),
            (self.down, "without a view"),
        ];
        let counts: Vec<_> =
            parts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        if counts.is_empty() { "all alive".into() } else { format!("of {all} cells, {}", format::list(&counts)) }
    }
}
