//! The geometry of the Raft drawing: the members on one side, and the logs and tallies on the other.

use std::f64::consts::FRAC_PI_2;

use crate::render::area::Area;
use crate::render::draw_list::Point;
use crate::views::common::drawing::Size;

/// The most members that are drawn in a circle. A group has more only during a configuration change.
const CIRCLE_MAX: usize = 5;
/// The height of a line of text, in font sizes.
pub(super) const LINE: f64 = 1.25;
/// The height of a tally, in font sizes.
pub(super) const TALLY: f64 = 2.85;
/// The least and the greatest height of a log, in font sizes.
const ROW: (f64, f64) = (2.45, 3.4);

/// The members in a circle.
pub(super) struct Circle {
    /// The centre of each member, clockwise, and the direction of its label.
    pub(super) places: Vec<(Point, f64)>,
    /// The radius of a member's disc.
    pub(super) radius: f64,
    /// The radius of its timer.
    pub(super) timer_radius: f64,
}

/// The parts of the drawing.
pub(super) struct Layout {
    pub(super) font: f64,
    /// `None` if there is space only for the logs.
    pub(super) circle: Option<Area>,
    /// The lines above the logs.
    pub(super) header: Area,
    /// The logs, below a line of indices.
    pub(super) logs: Area,
    /// The height of one log. Members that do not fit are left out.
    pub(super) row: f64,
    pub(super) tallies: Area,
}

impl Layout {
    /// `strip` is the height that clients and other nodes take below the circle.
    pub(super) fn new(size: Size, font: f64, members: usize, header_lines: usize, strip: f64) -> Self {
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
            let (tall, middle) = (height.min(30.0 * font + strip), size.center());
            let circle = Area { left: middle.x - half, top: middle.y - tall / 2.0, width: half, height: tall };
            (Some(circle), Area { left: middle.x + font, width: half - font, ..all })
        } else if height - least >= 12.0 * font && width >= 30.0 * font {
            let (wide, tall) = (width.min(40.0 * font), (height - least).clamp(16.0 * font + strip, 24.0 * font));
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
            circle,
            header: Area { top, height: header, ..panel },
            logs: Area { top: top + header, height: logs, ..panel },
            row,
            tallies: Area { top: top + header + logs + font * 0.5, height: tallies, ..panel },
        }
    }
}

impl Circle {
    /// Uses the corners of a pentagon, which leave each label a place that no link crosses.
    pub(super) fn new(area: Area, members: usize, font: f64) -> Self {
        let radius = (area.height / 14.0).min(area.width / 19.0).clamp(font * 1.25, font * 2.0);
        let timer_radius = radius * 1.25;
        let (gap, middle) = (timer_radius + font * 0.5, area.left + area.width / 2.0);
        let is_roomy = area.height >= 22.0 * font;
        let inset = (timer_radius + 3.0).max(font * LINE * 1.5);
        let top = area.top + font * LINE * if is_roomy { 2.0 } else { 1.0 } + timer_radius + font * 0.2;
        let bottom = area.bottom() - inset;
        let shoulder = (top + (bottom - top) * 0.38).max(top + font * LINE * 3.0);
        let upper = |side: f64| (Point::new(middle + side * (area.width / 2.0 - font * 5.0), shoulder), 0.0);
        let spread = (area.width / 2.0 - gap - font * 9.6).max(timer_radius * 2.0);
        let lower = |side: f64| (Point::new(middle + side * spread, bottom), side * FRAC_PI_2);
        let first = (Point::new(middle, top), 0.0);
        let places = match members {
            1 => vec![(area.center(), FRAC_PI_2)],
            2 => vec![upper(-1.0), upper(1.0)],
            3 => vec![first, lower(1.0), lower(-1.0)],
            4 => vec![upper(-1.0), upper(1.0), lower(1.0), lower(-1.0)],
            _ => vec![first, upper(1.0), lower(1.0), lower(-1.0), upper(-1.0)],
        };
        Self { places, radius, timer_radius }
    }
}
