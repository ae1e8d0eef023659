//! The nodes in a circle, each labelled with what it believes about the subject.

use std::f64::consts::{FRAC_PI_2, TAU};

use quorate_core::membership::ChangeCause;

use super::subject::Subject;
use super::words;
use crate::model::membership::SeenState;
use crate::render::area::Area;
use crate::render::draw_list::{Point, Shape, Style, Token};
use crate::render::labels::Line;
use crate::render::path::Path;
use crate::render::text_box::text_width;
use crate::text::format;
use crate::views::cluster::{Cluster, Node, Route, named_radius};

/// The largest cluster in which every node has a label.
const LABELLED_MAX: usize = 8;
/// The number of segments by which the length of the ellipse is measured.
const SEGMENTS: u32 = 120;
/// The turns away from the preferred direction at which a label is tried, in radians.
const TURNS: [f64; 8] = [0.0, 0.5, -0.5, 1.05, -1.05, 1.57, -1.57, std::f64::consts::PI];

/// The positions of the nodes. The circle is stretched a little towards the shape of its area.
struct Circle {
    center: Point,
    /// The radius of a node.
    radius: f64,
    places: Vec<Point>,
    /// True if labels are best placed to the left and right.
    has_margins: bool,
}

/// Places the nodes, with a ring round the subject. If their labels do not all fit, halos show their beliefs.
pub(super) fn draw(cluster: &mut Cluster<'_>, subject: &Subject<'_>, area: Area, has_incarnations: bool) {
    let (circle, nodes) = (Circle::new(subject, area, cluster.font), &subject.model.view.nodes);
    let (radius, is_few) = (circle.radius, nodes.len() <= LABELLED_MAX);
    (cluster.route, cluster.labels.bounds) = (Route::Circle(circle.center, if is_few { 0.0 } else { 0.6 }), area);
    let ring = Shape::Disc(circle.places[subject.index], radius * 1.1 + 2.0);
    cluster.sheet.list.push(ring, Style::stroke(Token::Ink, (radius * 0.07).max(1.5)));
    for (index, (view, at)) in nodes.iter().zip(&circle.places).enumerate() {
        let description = Some(words::node(subject, index));
        cluster.node(Node { rim: radius * 1.1, description, ..Node::new(&view.node, *at, radius) });
    }
    // Staying clear of the lines between neighbours keeps the labels outside the circle, where no arrow runs.
    let discs = cluster.labels.rings.len();
    for (from, to) in circle.places.iter().zip(circle.places.iter().cycle().skip(1)).filter(|_| is_few) {
        cluster.labels.reserve_path(&Path(vec![*from, *to]));
    }
    let label = |cluster: &mut Cluster<'_>, node, count: usize| {
        let lines = circle.lines(subject, node, has_incarnations, cluster.font);
        circle.label(cluster, node, &lines[..count.min(lines.len())])
    };
    label(cluster, subject.index, 2);
    let is_labelled = [2, 1].into_iter().filter(|_| is_few).any(|count| {
        let before = cluster.labels.clone();
        let all_fit = (0..nodes.len()).all(|node| node == subject.index || label(cluster, node, count));
        if !all_fit {
            cluster.labels = before;
        }
        all_fit
    });
    cluster.labels.rings.truncate(discs);
    for (index, at) in circle.places.iter().enumerate().filter(|_| !is_labelled) {
        // A halo and not a symbol, which would read as the state of this node. That of “dead” has an outline.
        let Some(token) = tint(subject.belief(index)) else { continue };
        let style = Style::stroke(if token == Token::Lost { Token::Ink } else { token }, radius * 0.08);
        cluster.below.push(Shape::Disc(*at, radius * 1.22), style.filled(token));
    }
}

impl Circle {
    fn new(subject: &Subject<'_>, area: Area, font: f64) -> Self {
        let count = subject.model.view.nodes.len();
        let longest = format!("{} is suspected", format::badge(subject.name().as_str()));
        let label_width = text_width(&longest, font, 600) + font * 1.4;
        let is_compact = area.width < 2.0 * label_width + 16.0 * font;
        // Six nodes that start at the left have no label above or below, so the circle can be taller.
        let (side, top) = match (count <= LABELLED_MAX, is_compact) {
            (true, false) => (label_width, if count == 6 { font } else { font * 3.4 }),
            (true, true) => (font * 4.0, font * 3.4),
            (false, _) => (font * 0.5, font * 0.5),
        };
        let axes = |radius: f64| {
            let (x, y) = ((area.width / 2.0 - side - radius).max(1.0), (area.height / 2.0 - top - radius).max(1.0));
            (x.min(y * 1.5), y.min(x * 1.35))
        };
        let named = subject.model.view.nodes.iter().map(|view| named_radius(&view.node, font)).fold(0.0, f64::max);
        let largest = (area.width.min(area.height) * 0.068).clamp(named, font * 2.2);
        let (x, y) = axes(font);
        let radius = largest.min(TAU * (x + y) / 2.0 / count as f64 * 0.4).max(1.0);
        let radius = if count > LABELLED_MAX { radius.min(named * 1.3) } else { radius };
        let start = if count == 6 && !is_compact { -FRAC_PI_2 } else { 0.0 };
        let places = spaced_evenly(area.center(), axes(radius), start, count);
        Self { center: area.center(), radius, places, has_margins: !is_compact && count <= LABELLED_MAX }
    }

    fn label(&self, cluster: &mut Cluster<'_>, node: usize, lines: &[Line]) -> bool {
        let (at, outwards) = (self.places[node], self.center.angle_to(self.places[node]));
        let angle =
            if self.has_margins && outwards.sin().abs() > 0.35 { FRAC_PI_2.copysign(outwards) } else { outwards };
        let gaps = [0.4, 0.8, 2.2].map(|gap| self.radius * 1.2 + gap * cluster.font);
        let gaps = &gaps[..if self.places.len() > LABELLED_MAX { 3 } else { 2 }];
        gaps.iter().any(|gap| cluster.labels.write_beside(at, *gap, &TURNS.map(|turn| angle + turn), lines))
    }

    /// Returns the subject's true state, or another node's belief about it.
    fn lines(&self, subject: &Subject<'_>, node: usize, has_incarnations: bool, font: f64) -> Vec<Line> {
        let (model, belief, name) = (subject.model, subject.belief(node), format::badge(subject.name().as_str()));
        let title = if node == subject.index {
            let (process, is_named) = (subject.process(), self.radius >= named_radius(subject.name(), font));
            let text = if is_named { process.to_owned() } else { format!("{name}: {process}") };
            Line::new(text, font, 700, if process == "running" { Token::Ink } else { Token::Lost })
        } else if belief == SeenState::Down {
            Line::new(model.absence(&model.view.nodes[node].node), font, 400, Token::Ink3)
        } else {
            let frame = tint(belief).map(|token| Style::fill(token).opacity(0.2));
            let text = format!("{name} is {}", model.seen_as(subject.name(), belief));
            Line { frame, ..Line::new(text, font, frame.map_or(400, |_| 600), Token::Ink2) }
        };
        let incarnation = subject.entry(node).map(|known| format!("incarnation {}", known.incarnation));
        let note = if has_incarnations { incarnation } else { suspicion_time(subject, node) };
        [title].into_iter().chain(note.map(|note| Line::detail(note, font))).collect()
    }
}

/// Returns the colour of a belief that stands out.
const fn tint(belief: SeenState) -> Option<Token> {
    match belief {
        SeenState::Suspect => Some(Token::Warning),
        SeenState::Dead => Some(Token::Lost),
        _ => None,
    }
}

/// Returns how long a node has suspected the subject, or did before it declared it dead.
fn suspicion_time(subject: &Subject<'_>, node: usize) -> Option<String> {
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
    (tenths > 0).then(|| format!("{word} {}.{} s", tenths / 10, tenths % 10))
}

/// Returns points at equal distances along an ellipse, clockwise from the angle `start`.
fn spaced_evenly(center: Point, (x, y): (f64, f64), start: f64, count: usize) -> Vec<Point> {
    let corner = |step: u32| {
        let unit = Point::default().around(1.0, start + TAU * f64::from(step) / f64::from(SEGMENTS));
        Point::new(center.x + unit.x * x, center.y + unit.y * y)
    };
    let ellipse = Path((0..=SEGMENTS).map(corner).collect());
    (0..count).map(|index| ellipse.at(index as f64 / count as f64)).collect()
}
