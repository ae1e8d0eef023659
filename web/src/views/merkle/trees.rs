//! Draws the two trees: a row of hashes for each level, with edges from the parent on the path. Children that do not
//! fit are folded into one box.

use super::descent::{Cell, Descent, Row, ancestor, values, verdict};
use super::layout::Layout;
use super::report;
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::cluster::badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The gap between two boxes, in font sizes.
const GAP: f64 = 0.3;

/// The place of a box in a row, which is the same in both trees.
struct Slot {
    /// The indexes of its cells: one, or all that are folded.
    cells: Vec<usize>,
    is_folded: bool,
    /// The distance of its middle from the middle of the tree.
    offset: f64,
    width: f64,
}

/// The state of a box.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    /// Not compared.
    Plain,
    /// Not compared, and on the path.
    Followed,
    Equal,
    Different,
}

/// Draws the name of each node above its tree.
pub(super) fn draw_names(sheet: &mut Sheet, model: &Model, descent: &Descent<'_>, layout: &Layout) {
    let (font, radius) = (layout.font, 1.35 * layout.font);
    for (node, center) in descent.nodes().iter().zip(layout.centers) {
        let is_abbreviated = format::badge(node.as_str()) != node.as_str();
        let name = is_abbreviated.then(|| fit(node.as_str(), font, 600, layout.tree_width - 3.2 * font));
        let width = 2.0 * radius + name.as_ref().map_or(0.0, |name| 0.5 * font + text_width(name, font, 600));
        let (left, y) = (center - width / 2.0, 1.7 * font);
        badge(sheet, model, node, Point::new(left + radius, y), radius);
        if let Some(name) = name {
            sheet.list.label(Point::new(left + width, y), name, font, 600, Align::End, Token::Ink);
        }
    }
}

/// Draws the rows that are shown.
pub(super) fn draw(sheet: &mut Sheet, descent: &Descent<'_>, layout: &Layout) {
    for number in descent.shown.clone() {
        let slots = slots(&descent.rows[number], layout);
        for side in 0..2 {
            let tree_row = TreeRow { descent, layout, number, side };
            if number > descent.shown.start {
                tree_row.draw_edges(&mut sheet.list, followed_offset(&descent.rows[number - 1], layout), &slots);
            }
            slots.iter().for_each(|slot| tree_row.draw_box(sheet, slot));
        }
        draw_row_name(&mut sheet.list, descent, layout, number);
    }
}

/// Returns the distance of the box on the path from the middle of its tree.
pub(super) fn followed_offset(row: &Row, layout: &Layout) -> f64 {
    slots(row, layout).iter().find(|slot| slot.cells == [row.followed]).map_or(0.0, |slot| slot.offset)
}

/// Places the boxes of a row: the one on the path, then those that differ, then its neighbours.
fn slots(row: &Row, layout: &Layout) -> Vec<Slot> {
    let (font, gap) = (layout.font, GAP * layout.font);
    let folded_width = font * if layout.size.is_narrow() { 3.6 } else { 5.8 };
    let available = layout.tree_width - if row.cells.len() > 1 { folded_width + gap } else { 0.0 };
    let width = match row.level {
        Some(0) => 7.6 * font,
        Some(_) => 4.7 * font,
        None => (11.8 * font).min(available).max(font),
    };
    let fitting = |space: f64| (((space + gap) / (width + gap)) as usize).max(1);
    let count = if row.cells.len() <= fitting(layout.tree_width) { row.cells.len() } else { fitting(available) };
    let mut order: Vec<usize> = (0..row.cells.len()).collect();
    order.sort_by_key(|at| (*at != row.followed, !row.cells[*at].differs, at.abs_diff(row.followed)));
    let folded = order.split_off(count);
    order.sort_unstable();
    let mut slots: Vec<Slot> =
        order.into_iter().map(|at| Slot { cells: vec![at], is_folded: false, offset: 0.0, width }).collect();
    if !folded.is_empty() {
        slots.push(Slot { cells: folded, is_folded: true, offset: 0.0, width: folded_width });
    }
    let mut left = -(slots.iter().map(|slot| slot.width + gap).sum::<f64>() - gap) / 2.0;
    for slot in &mut slots {
        slot.offset = left + slot.width / 2.0;
        left += slot.width + gap;
    }
    slots
}

/// Names a row between the trees. For the roots, it states the result of their comparison.
fn draw_row_name(list: &mut DrawList, descent: &Descent<'_>, layout: &Layout, number: usize) {
    let (row, font) = (&descent.rows[number], layout.font);
    let at = Point::new(layout.size.center().x, layout.row_top(number) + layout.box_height / 2.0);
    if row.level == Some(0) && descent.compares {
        let (text, token) =
            if row.cells[0].differs { ("roots differ", Token::Lost) } else { ("roots match", Token::Ink) };
        let size = if layout.size.is_narrow() { font } else { (1.25 * font).round() };
        list.label(at, text, size, 700, Align::Middle, token);
        let (near, far) = (text_width(text, size, 700) / 2.0 + 0.6 * font, layout.centers[1] - at.x - 4.3 * font);
        for sign in [-1.0, 1.0].into_iter().filter(|_| far > near + font) {
            let [from, to] = [near, far].map(|distance| Point::new(at.x + sign * distance, at.y));
            list.line(from, to, Style::stroke(token, 1.5).dashed(&[2.0, 5.0]));
        }
    } else if !layout.size.is_narrow() {
        list.label(at, report::row_name(row.level), font, 400, Align::Middle, Token::Ink3);
    }
}

/// One row of one tree.
struct TreeRow<'a> {
    descent: &'a Descent<'a>,
    layout: &'a Layout,
    number: usize,
    side: usize,
}

impl TreeRow<'_> {
    fn row(&self) -> &Row {
        &self.descent.rows[self.number]
    }

    fn cells<'a>(&'a self, slot: &'a Slot) -> impl Iterator<Item = &'a Cell> {
        slot.cells.iter().map(|at| &self.row().cells[*at])
    }

    fn look(&self, slot: &Slot) -> Look {
        match self.descent.compares {
            true if self.cells(slot).any(|cell| cell.differs) => Look::Different,
            true => Look::Equal,
            false if slot.cells == [self.row().followed] => Look::Followed,
            false => Look::Plain,
        }
    }

    fn draw_edges(&self, list: &mut DrawList, parent_offset: f64, slots: &[Slot]) {
        let (center, font) = (self.layout.centers[self.side], self.layout.font);
        let from = Point::new(center + parent_offset, self.layout.row_bottom(self.number - 1));
        let mut edges: Vec<(Point, Style)> = Vec::new();
        for slot in slots {
            let style = match self.look(slot) {
                Look::Different if slot.cells == [self.row().followed] => Style::stroke(Token::Lost, font / 5.0),
                Look::Different => Style::stroke(Token::Lost, font / 10.0),
                Look::Followed => Style::stroke(Token::Ink, font / 7.0),
                Look::Equal | Look::Plain => Style::stroke(Token::Faint, font / 12.0),
            };
            // A folded box gets a bundle of edges.
            let count = slot.cells.len().min(3);
            for edge in 0..count {
                let x = center + slot.offset + slot.width * ((edge + 1) as f64 / (count + 1) as f64 - 0.5);
                edges.push((Point::new(x, self.layout.row_top(self.number)), style));
            }
        }
        edges.sort_by(|one, other| one.1.width.total_cmp(&other.1.width));
        edges.into_iter().for_each(|(to, style)| list.line(from, to, style));
    }

    fn draw_box(&self, sheet: &mut Sheet, slot: &Slot) {
        let (font, look, list) = (self.layout.font, self.look(slot), &mut sheet.list);
        let x = self.layout.centers[self.side] + slot.offset;
        let from = Point::new(x - slot.width / 2.0, self.layout.row_top(self.number));
        let to = Point::new(x + slot.width / 2.0, self.layout.row_bottom(self.number));
        let keys: u64 = self.cells(slot).map(|cell| cell.keys[self.side]).sum();
        let (outline, ink) = match look {
            Look::Different => (Style::stroke(Token::Lost, font / 8.0), Token::Lost),
            Look::Followed => (Style::stroke(Token::Ink, font / 8.0), Token::Ink),
            Look::Equal if self.number == 0 => (Style::stroke(Token::Ink, font / 8.0), Token::Ink),
            Look::Equal | Look::Plain => (Style::stroke(Token::Faint, font / 12.0), Token::Ink2),
        };
        let outline = if slot.is_folded || keys == 0 { outline.dashed(&[4.0, 3.0]) } else { outline };
        let shape = Shape::Rounded(from, to, 0.45 * font);
        list.push(shape.clone(), outline.filled(Token::Stage));
        if look == Look::Different {
            list.push(shape, Style::fill(Token::Lost).opacity(0.07));
        }
        let cell = &self.row().cells[slot.cells[0]];
        let entry = cell.entry.as_ref().filter(|_| !slot.is_folded);
        let (title, caption) = self.labels(slot, look, keys);
        let (weight, width) = (if slot.is_folded { 400 } else { 700 }, slot.width - 0.2 * font);
        let line = |row: f64| Point::new(x, from.y + row * font);
        list.label(line(0.85), fit(&title, font, weight, width), font, weight, Align::Middle, ink);
        let caption_ink =
            if entry.is_some() && outline.stroke != Some(Token::Faint) { Token::Ink } else { Token::Ink3 };
        list.label(line(1.98), fit(&caption, font, 400, width), font, 400, Align::Middle, caption_ink);
        if let Some(entry) = entry.filter(|_| look == Look::Different) {
            let word = verdict(entry, self.side);
            let token = if word == "newer" { Token::Ink } else { Token::Lost };
            list.label(Point::new(x, to.y + 0.9 * font), word, font, 700, Align::Middle, token);
        }
        sheet.spots.push(Spot::rect(from, to, self.description(slot, keys), self.selection(slot)));
    }

    /// Returns the two lines of a box.
    fn labels(&self, slot: &Slot, look: Look, keys: u64) -> (String, String) {
        let sign = match look {
            Look::Different => "≠ ",
            Look::Equal => "= ",
            Look::Plain | Look::Followed => "",
        };
        let mut count = format::count(keys, "key");
        if text_width(&count, self.layout.font, 400) > slot.width - 0.2 * self.layout.font {
            count = keys.to_string();
        }
        let cell = &self.row().cells[slot.cells[0]];
        // Where there is space, say what the digits are.
        let prefix = if slot.width > 7.5 * self.layout.font { "hash " } else { "" };
        let hash = cell.hashes[self.side].as_ref().map(|hash| format!("{prefix}{hash}"));
        let hash = hash.as_deref();
        match &cell.entry {
            _ if slot.is_folded && self.layout.size.is_narrow() => {
                (format!("{sign}+{}", slot.cells.len()), "more".into())
            }
            _ if slot.is_folded && look == Look::Different => {
                let differing = self.cells(slot).filter(|cell| cell.differs).count();
                let verb = if differing == 1 { "differs" } else { "differ" };
                (format!("{} more", slot.cells.len()), format!("{differing} {verb}"))
            }
            _ if slot.is_folded => (format!("{sign}{} more", slot.cells.len()), count),
            None => (format!("{sign}{}", hash.unwrap_or("none")), count),
            Some(entry) => {
                let name = fit(entry.key.as_str(), self.layout.font, 400, 0.55 * slot.width);
                let title = hash.unwrap_or(if keys == 0 { "none" } else { "version" });
                (format!("{sign}{title}"), format!("{name}: {}", values(&entry.replicas[self.side])))
            }
        }
    }

    fn description(&self, slot: &Slot, keys: u64) -> String {
        let (node, cell) = (&self.descent.nodes()[self.side], &self.row().cells[slot.cells[0]]);
        let state = if self.cells(slot).any(|cell| cell.differs) { "differs" } else { "equal" };
        let (keys, hash) = (format::count(keys, "key"), cell.hashes[self.side].as_deref().unwrap_or("none"));
        match (&cell.entry, self.row().level) {
            (_, level) if slot.is_folded => {
                format!("{node}, {}: {} more, {state}, {keys}.", report::row_name(level), slot.cells.len())
            }
            (Some(entry), _) => format!("{node}, {}: {}, {state}.", entry.key, values(&entry.replicas[self.side])),
            (None, Some(0)) => format!("{node}, the root: hash {hash}, {state}, {keys}."),
            (None, level) => {
                format!("{node}, {}, index {}: hash {hash}, {state}, {keys}.", report::row_name(level), cell.index)
            }
        }
    }

    /// Selects a key below a box, preferably one that differs, so that the path leads there.
    fn selection(&self, slot: &Slot) -> Selection {
        let cell = &self.row().cells[slot.cells[0]];
        let below = self.row().level.filter(|level| *level > 0).and_then(|level| {
            let keys = self.descent.keys().iter().filter(|key| ancestor(key.leaf, level) == cell.index);
            keys.min_by_key(|key| !key.differs())
        });
        let node = || Selection::Node(self.descent.nodes()[self.side].clone());
        cell.entry.as_ref().or(below).map_or_else(node, |entry| Selection::Key(entry.key.clone()))
    }
}
