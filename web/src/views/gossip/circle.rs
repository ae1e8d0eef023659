//! The nodes in a circle, each labelled with what it believes about the subject.

use std::f64::consts::{FRAC_PI_2, TAU};

use quorate_core::membership::ChangeCause;

use super::area::Area;
use super::labels::{Labels, named_radius};
use super::subject::Subject;
use super::words;
use crate::model::Selection;
use crate::model::membership::SeenState;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::text_width;
use crate::text::format;
use crate::views::common::node_badge;
use crate::views::common::sheet::{Sheet, Spot};

/// The largest cluster in which every node has a label.
const LABELLED_MAX: usize = 8;
/// The number of segments by which the length of the ellipse is measured.
const SEGMENTS: u32 = 120;
/// The height of a line of text, in font sizes.
const LINE: f64 = 1.2;

/// A line of a node's label: its text, weight and colour.
type Line = (String, u16, Token);

/// The positions of the nodes. The circle is stretched a little towards the shape of its area.
pub(super) struct Circle {
    area: Area,
    pub(super) font: f64,
    /// The radius of a node.
    pub(super) radius: f64,
    /// The centre of each node.
    pub(super) places: Vec<Point>,
    /// True if there is no space for labels at the sides.
    is_compact: bool,
    /// True if the nodes are large enough for their names.
    has_names: bool,
    /// True if every node has a label. Otherwise halos show the beliefs.
    is_labelled: bool,
}

impl Circle {
    pub(super) fn new(subject: &Subject<'_>, area: Area, font: f64) -> Self {
        let count = subject.model.view.nodes.len();
        let longest = format!("{} is suspected", format::badge(subject.name().as_str()));
        let label_width = text_width(&longest, font, 600) + font * 1.4;
        let is_compact = area.width() < 2.0 * label_width + 16.0 * font;
        // Six nodes that start at the left have no label above or below, so the circle can be taller.
        let (side, top) = match (count <= LABELLED_MAX, is_compact) {
            (true, false) => (label_width, if count == 6 { font } else { font * 3.4 }),
            (true, true) => (font * 4.0, font * 3.4),
            (false, _) => (font * 0.5, font * 0.5),
        };
        let axes = |radius: f64| {
            let (x, y) = ((area.width() / 2.0 - side - radius).max(1.0), (area.height() / 2.0 - top - radius).max(1.0));
            (x.min(y * 1.5), y.min(x * 1.35))
        };
        let named = named_radius(subject.model, font);
        let largest = (area.width().min(area.height()) * 0.068).clamp(named, font * 2.2);
        let (x, y) = axes(font);
        let radius = largest.min(TAU * (x + y) / 2.0 / count as f64 * 0.4).max(1.0);
        let radius = if count > LABELLED_MAX { radius.min(named * 1.3) } else { radius };
        let start = if count == 6 && !is_compact { -FRAC_PI_2 } else { 0.0 };
        let places = spaced_evenly(area.center(), axes(radius), start, count);
        Self { area, font, radius, places, is_compact, has_names: radius >= named, is_labelled: false }
    }

    /// Returns the distance from a node's centre at which arrows and labels begin.
    pub(super) fn clearance(&self) -> f64 {
        self.radius * 1.2 + 3.0
    }

    pub(super) fn center(&self) -> Point {
        self.area.center()
    }

    /// Returns whether a straight line between two nodes could pass through a third.
    pub(super) const fn is_crowded(&self) -> bool {
        self.places.len() > LABELLED_MAX
    }

    /// Draws a faint line between each two nodes, unless there are too many.
    pub(super) fn draw_links(&self, list: &mut DrawList) {
        for (index, from) in self.places.iter().enumerate().filter(|_| !self.is_crowded()) {
            for to in &self.places[..index] {
                let (start, end) = (from.step_towards(*to, self.clearance()), to.step_towards(*from, self.clearance()));
                list.line(start, end, Style::stroke(Token::Fainter, 1.5));
            }
        }
    }

    /// Labels the subject, and the other nodes if all of their labels fit. Returns the space that is then taken.
    pub(super) fn label_nodes(&mut self, list: &mut DrawList, subject: &Subject<'_>, has_incarnations: bool) -> Labels {
        let mut labels = Labels::new(self.area, self.places.iter().map(|at| (*at, self.radius + 2.0)).collect());
        // Staying clear of the lines between neighbours keeps the labels outside the circle, where no arrow runs.
        let neighbours = self.places.iter().copied().zip(self.places.iter().copied().cycle().skip(1));
        labels.lines.extend(neighbours.filter(|_| !self.is_crowded()));
        self.label(list, &mut labels, subject.index, &self.own_lines(subject, has_incarnations), None);
        if self.is_crowded() {
            return labels;
        }
        for line_count in [2, 1] {
            let (mut attempt, mut marks) = (labels.clone(), DrawList::default());
            let all_fit = (0..self.places.len()).filter(|node| *node != subject.index).all(|node| {
                let mut lines = self.belief_lines(subject, node, has_incarnations);
                lines.truncate(line_count);
                self.label(&mut marks, &mut attempt, node, &lines, tint(subject.belief(node))).is_some()
            });
            if all_fit {
                list.marks.append(&mut marks.marks);
                self.is_labelled = true;
                labels = attempt;
                break;
            }
        }
        labels.lines.clear();
        labels
    }

    /// Draws the nodes, with a ring around the subject. Without labels, those that suspect it or declared it dead are
    /// marked.
    pub(super) fn draw_nodes(&self, sheet: &mut Sheet, subject: &Subject<'_>) {
        let (model, list) = (subject.model, &mut sheet.list);
        for (index, (node, at)) in model.view.nodes.iter().zip(&self.places).enumerate() {
            let belief = subject.belief(index);
            if let Some(token) = tint(belief).filter(|_| !self.is_labelled) {
                // A halo and not a symbol, which would read as the state of this node. That of “dead” has an outline.
                let outline = if belief == SeenState::Dead { Token::Ink } else { token };
                let style = Style::stroke(outline, self.radius * 0.08).filled(token);
                list.push(Shape::Disc(*at, self.radius * if self.has_names { 1.26 } else { 1.1 }), style);
            }
            if self.has_names {
                node_badge::draw(list, model, &node.node, *at, self.radius);
            } else if belief == SeenState::Down {
                list.push(Shape::Disc(*at, self.radius), Style::stroke(Token::Ink3, 1.0).filled(Token::Stage));
            } else {
                list.push(Shape::Disc(*at, self.radius * 0.75), Style::fill(node_badge::colour(model, &node.node)));
            }
            let Area { from, to } = Area::around(*at, self.radius * 2.0, self.radius * 2.0);
            let selects = Selection::Node(node.node.clone());
            sheet.spots.push(Spot::rect(from, to, words::node(subject, index), selects));
        }
        let ring = Shape::Disc(self.places[subject.index], self.radius * 1.1 + 2.0);
        list.push(ring, Style::stroke(Token::Ink, (self.radius * 0.07).max(1.5)));
    }

    /// Returns the angle from the centre to a node, clockwise from the top.
    fn outwards(&self, node: usize) -> f64 {
        let (at, center) = (self.places[node], self.area.center());
        (at.x - center.x).atan2(center.y - at.y)
    }

    fn label(
        &self,
        list: &mut DrawList,
        labels: &mut Labels,
        node: usize,
        lines: &[Line],
        tint: Option<Token>,
    ) -> Option<()> {
        let width = lines.iter().map(|(text, weight, _)| text_width(text, self.font, *weight)).fold(0.0, f64::max);
        let (outwards, line_height) = (self.outwards(node), self.font * LINE);
        let is_lateral = !self.is_compact && outwards.sin().abs() > 0.35 && !self.is_crowded();
        let angle = if is_lateral { FRAC_PI_2.copysign(outwards) } else { outwards };
        let padding = self.font * 0.3;
        let size = (width + 2.0 * padding, line_height * lines.len() as f64 + padding);
        let at = self.places[node];
        let mut distances =
            [0.0, self.font * 0.5, self.font * 2.0].into_iter().take(if self.is_crowded() { 3 } else { 2 });
        let area = distances.find_map(|further| labels.beside(at, self.clearance() + further, angle, size))?;
        if let Some(token) = tint {
            list.push(Shape::Rounded(area.from, area.to, padding * 1.5), Style::fill(token).opacity(0.2));
        }
        let area = area.inset(padding, padding / 2.0);
        let (x, align) = match area {
            _ if area.from.x > at.x => (area.from.x, Align::Start),
            _ if area.to.x < at.x => (area.to.x, Align::End),
            _ => (area.center().x, Align::Middle),
        };
        for (row, (text, weight, token)) in lines.iter().enumerate() {
            let y = area.from.y + (row as f64 + 0.5) * line_height;
            list.label(Point::new(x, y), text, self.font, *weight, align, tint.map_or(*token, |_| Token::OnSegment));
        }
        Some(())
    }

    fn own_lines(&self, subject: &Subject<'_>, has_incarnations: bool) -> Vec<Line> {
        let process = subject.process();
        let name = format::badge(subject.name().as_str());
        let text = if self.has_names { process.to_owned() } else { format!("{name}: {process}") };
        let mut lines = vec![(text, 700, if process == "running" { Token::Ink } else { Token::Lost })];
        lines.extend(incarnation(subject, subject.index).filter(|_| has_incarnations));
        lines
    }

    fn belief_lines(&self, subject: &Subject<'_>, node: usize, has_incarnations: bool) -> Vec<Line> {
        let (model, belief) = (subject.model, subject.belief(node));
        let (weight, token) = match belief {
            SeenState::Down => return vec![(model.absence(&model.view.nodes[node].node).into(), 400, Token::Ink3)],
            SeenState::Suspect | SeenState::Dead => (600, Token::Ink),
            _ => (400, Token::Ink2),
        };
        let name = format::badge(subject.name().as_str());
        let text = format!("{name} is {}", model.seen_as(subject.name(), belief));
        let note = if has_incarnations { incarnation(subject, node) } else { suspicion_time(subject, node) };
        [(text, weight, token)].into_iter().chain(note).collect()
    }
}

/// Returns the colour of a belief that stands out.
const fn tint(belief: SeenState) -> Option<Token> {
    match belief {
        SeenState::Suspect => Some(Token::Copy),
        SeenState::Dead => Some(Token::Lost),
        _ => None,
    }
}

fn incarnation(subject: &Subject<'_>, node: usize) -> Option<Line> {
    subject.entry(node).map(|known| (format!("incarnation {}", known.incarnation), 400, Token::Ink2))
}

/// Returns how long a node has suspected the subject, or did before it declared it dead.
fn suspicion_time(subject: &Subject<'_>, node: usize) -> Option<Line> {
    let model = subject.model;
    let observer = &model.view.nodes[node].node;
    let mut changes = model.trace.log().member_changes();
    let (event, change) = changes.rfind(|(event, change)| event.node == *observer && change.node == *subject.name())?;
    let (word, time) = match (subject.belief(node), &change.why) {
        (SeenState::Suspect, _) => ("for", model.playback.now.since(event.at)),
        (SeenState::Dead, ChangeCause::SuspicionTimeout { waited, .. }) => ("after", *waited),
        _ => return None,
    };
    let tenths = time.as_millis() / 100;
    (tenths > 0).then(|| (format!("{word} {}.{} s", tenths / 10, tenths % 10), 400, Token::Ink2))
}

/// Returns points at equal distances along an ellipse, clockwise from the angle `start`.
fn spaced_evenly(center: Point, (x, y): (f64, f64), start: f64, count: usize) -> Vec<Point> {
    let corner = |step: u32| {
        let unit = Point::default().around(1.0, start + TAU * f64::from(step) / f64::from(SEGMENTS));
        Point::new(center.x + unit.x * x, center.y + unit.y * y)
    };
    let segments: Vec<_> = (0..SEGMENTS).map(|step| (corner(step), corner(step + 1))).collect();
    let spacing = segments.iter().map(|(from, to)| from.distance(*to)).sum::<f64>() / count as f64;
    let (mut places, mut ahead) = (Vec::with_capacity(count), 0.0);
    for (from, to) in segments {
        let length = from.distance(to);
        while ahead <= length && places.len() < count {
            places.push(from.step_towards(to, ahead));
            ahead += spacing;
        }
        ahead -= length;
    }
    places
}
