//! The geometry of the Raft drawing: the members on one side, and the logs and tallies on the other.

use crate::render::draw_list::{Align, Point};
use crate::views::common::drawing::Size;

/// The most members that are drawn in a circle. A group has more only during a configuration change.
const CIRCLE_MAX: usize = 5;
/// The height of a line of text, in font sizes.
pub(super) const LINE: f64 = 1.25;
/// The height of a tally, in font sizes.
pub(super) const TALLY: f64 = 2.85;
/// The least and the greatest height of a log, in font sizes.
const ROW: (f64, f64) = (2.45, 3.4);

/// A rectangle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) left: f64,
    pub(super) top: f64,
    pub(super) width: f64,
    pub(super) height: f64,
}

impl Area {
    pub(super) fn right(self) -> f64 {
        self.left + self.width
    }

    pub(super) fn bottom(self) -> f64 {
        self.top + self.height
    }
}

/// The position of a member in the circle, and of its label.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) at: Point,
    /// The anchor of the label: its middle, or its last line if it is above the member.
    pub(super) label_at: Point,
    pub(super) align: Align,
    pub(super) label_width: f64,
    /// The most lines in the label.
    pub(super) lines: usize,
}

/// The members in a circle.
pub(super) struct Circle {
    /// A place for each member, clockwise.
    pub(super) places: Vec<Place>,
    /// The radius of a member's disc.
    pub(super) radius: f64,
    /// The radius of its timer.
    pub(super) timer_radius: f64,
}

/// The parts of the drawing.
pub(super) struct Layout {
    pub(super) font: f64,
    /// `None` if there is space only for the logs.
    pub(super) circle: Option<Circle>,
    /// The lines above the logs.
    pub(super) header: Area,
    /// The logs, below a line of indices.
    pub(super) logs: Area,
    /// The height of one log. Members that do not fit are left out.
    pub(super) row: f64,
    pub(super) tallies: Area,
}

impl Layout {
    pub(super) fn new(size: Size, members: usize, header_lines: usize) -> Self {
        let font = size.font();
        let margin = if size.is_narrow() { 6.0 } else { font * 0.6 };
        let (width, height) = (size.width - 2.0 * margin, size.height - 2.0 * margin);
        let all = Area { left: margin, top: margin, width, height };
        let header = font * (header_lines as f64 * LINE + 0.3);
        let fixed = header + font * (LINE + 0.5);
        let rows = members as f64 * font;
        let least = fixed + rows * ROW.0 + 2.0 * font * TALLY;
        let (circle, panel) = if members > CIRCLE_MAX {
            (None, all)
        } else if width >= 56.0 * font && height >= 20.0 * font {
            let half = (width / 2.0).min(40.0 * font);
            let (tall, middle) = (height.min(30.0 * font), size.center());
            let circle = Area { left: middle.x - half, top: middle.y - tall / 2.0, width: half, height: tall };
            (Some(circle), Area { left: middle.x + font, width: half - font, ..all })
        } else if height - least >= 12.0 * font && width >= 30.0 * font {
            let (wide, tall) = (width.min(40.0 * font), (height - least).clamp(16.0 * font, 24.0 * font));
            let circle = Area { left: (size.width - wide) / 2.0, top: margin, width: wide, height: tall };
            (Some(circle), Area { top: margin + tall, height: height - tall, ..circle })
        } else {
            (None, all)
        };
        let spare = panel.height - fixed - rows * ROW.0;
        let slots = (spare / (font * TALLY)).floor().clamp(0.0, if spare > 12.0 * font { 3.0 } else { 2.0 });
        let tallies = slots * font * TALLY;
        let for_rows = panel.height - fixed - tallies;
        let row = (for_rows / members as f64).clamp(font * ROW.0, font * ROW.1);
        let logs = font * LINE + for_rows.min(row * members as f64);
        let top = panel.top + (panel.height - header - logs - font * 0.5 - tallies) / 2.0;
        Self {
            font,
            circle: circle.map(|area| Circle::new(area, members, font)),
            header: Area { top, height: header, ..panel },
            logs: Area { top: top + header, height: logs, ..panel },
            row,
            tallies: Area { top: top + header + logs + font * 0.5, height: tallies, ..panel },
        }
    }
}

impl Circle {
    /// Uses the corners of a pentagon, which leave each label a place that no link crosses.
    fn new(area: Area, members: usize, font: f64) -> Self {
        let radius = (area.height / 14.0).min(area.width / 19.0).clamp(font * 1.25, font * 2.0);
        let timer_radius = radius * 1.25;
        let (gap, middle) = (timer_radius + font * 0.5, area.left + area.width / 2.0);
        let is_roomy = area.height >= 22.0 * font;
        let inset = (timer_radius + 3.0).max(font * LINE * 1.5);
        let top = area.top + font * LINE * if is_roomy { 2.0 } else { 1.0 } + timer_radius + font * 0.2;
        let bottom = area.bottom() - inset;
        let (label_width, side_inset) = (font * 10.0, font * 5.0);
        let shoulder = (top + (bottom - top) * 0.38).max(top + font * LINE * 3.0);
        let beside = |x: f64, y: f64, side: f64| {
            let label_at = Point::new(x + side * gap, y);
            let (align, label_width) = if side > 0.0 {
                (Align::Start, area.right() - label_at.x)
            } else {
                (Align::End, label_at.x - area.left)
            };
            Place { at: Point::new(x, y), label_at, align, label_width, lines: 3 }
        };
        let upper = |side: f64| {
            let at = Point::new(middle + side * (area.width / 2.0 - side_inset), shoulder);
            let label_at = Point::new(at.x, shoulder - timer_radius - font * 0.85);
            Place { at, label_at, align: Align::Middle, label_width, lines: 3 }
        };
        let spread = (area.width / 2.0 - gap - font * 9.6).max(timer_radius * 2.0);
        let lower = |side: f64| beside(middle + side * spread, bottom, side);
        let first = Place {
            at: Point::new(middle, top),
            label_at: Point::new(middle, top - timer_radius - font * 0.9),
            align: Align::Middle,
            label_width: area.width,
            lines: if is_roomy { 2 } else { 1 },
        };
        let places = match members {
            1 => vec![beside(middle, f64::midpoint(top, bottom), 1.0)],
            2 => vec![upper(-1.0), upper(1.0)],
            3 => vec![first, lower(1.0), lower(-1.0)],
            4 => vec![upper(-1.0), upper(1.0), lower(1.0), lower(-1.0)],
            _ => vec![first, upper(1.0), lower(1.0), lower(-1.0), upper(-1.0)],
        };
        Self { places, radius, timer_radius }
    }
}
