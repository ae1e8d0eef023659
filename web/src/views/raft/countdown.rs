//! The `countdown` layer: the election timers as bars on one scale, so that the shortest stands out.

use quorate_core::time::Time;

use super::group::Group;
use super::layout::{LINE, Layout};
use crate::render::area::Area;
use crate::render::draw_list::{Align, Point, Style, Token};
use crate::views::cluster::badge;
use crate::views::common::node_badge;
use crate::views::common::sheet::Sheet;

/// Draws the bars in the place of the logs.
pub(super) fn draw(sheet: &mut Sheet, group: &Group<'_>, layout: &Layout, now: Time) {
    let (font, area) = (layout.font, layout.logs);
    let heading = Point::new(area.left, area.top + font * LINE / 2.0);
    sheet.list.label(heading, "Election timers", font, 600, Align::Start, Token::Ink2);
    let lengths = group.activity.timers.iter().map(|timer| timer.due_at.since(timer.reset_at).as_secs_f64());
    let pixels_per_second = (area.width - 8.0 * font) / lengths.fold(1.0, f64::max).ceil();
    for (middle, member) in layout.rows().zip(&group.members) {
        badge(sheet, group.model, member.node, Point::new(area.left + font, middle), font * 0.98);
        let left = member.timer.map(|timer| timer.due_at.since(now));
        let width = left.unwrap_or_default().as_secs_f64() * pixels_per_second;
        let bar = Area::new(area.left + 2.5 * font, middle - 0.5 * font, width, font);
        sheet.list.push(bar.rounded(width.min(font) / 4.0), Style::fill(node_badge::colour(group.model, member.node)));
        let text = left.map_or_else(|| member.role.into(), |left| format!("{} ms", left.as_millis()));
        sheet.list.label(Point::new(bar.right() + 0.4 * font, middle), text, font, 400, Align::Start, Token::Ink2);
    }
}
