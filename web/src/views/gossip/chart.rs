//! The bar chart of the nodes that know a rumour after each gossip round.

use quorate_core::membership::State;

use super::rumour::Rumour;
use super::subject::Subject;
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::{fit, text_width};
use crate::text::format;

/// The number of columns that are reserved, so that the bars keep their width while a rumour spreads.
const COLUMNS_MIN: usize = 6;
/// The largest height of the chart, in font sizes.
const HEIGHT_MAX: f64 = 21.0;

/// Draws the chart with its title.
pub(super) fn draw(list: &mut DrawList, subject: &Subject<'_>, area: Area, font: f64) {
    let area = area.inset(0.0, (area.height - font * HEIGHT_MAX).max(0.0) / 2.0);
    let mut heading = |row: f64, text: &str, weight, token| {
        let at = Point::new(area.left, area.top + font * (0.9 + row * 1.3));
        list.text(at, fit(text, font, weight, area.width), font, weight, Align::Start, token);
    };
    let Some(rumour) = &subject.rumour else {
        heading(0.0, "No recent rumour", 600, Token::Ink2);
        if !subject.model.is_real && !subject.model.is_beside {
            heading(1.0, "Crash or pause a node.", 400, Token::Ink3);
        }
        return;
    };
    let name = fit(subject.name().as_str(), font, 700, area.width * 0.45);
    heading(0.0, &format!("“{name} {}”", rumour.update(subject.model)), 700, Token::Ink);
    let spread = format!("known to {} of {}", rumour.informed(), format::count(rumour.population, "node"));
    heading(1.0, &spread, 400, Token::Ink2);
    let left = area.left + text_width("round", font, 400) + font * 0.4;
    let plot =
        Area::between(Point::new(left, area.top + font * 4.0), Point::new(area.right(), area.bottom() - font * 1.5));
    if plot.height >= font {
        list.text(Point::new(area.left, plot.bottom() + font * 1.2), "round", font, 400, Align::Start, Token::Ink3);
        list.label(Point::new(left - font * 0.4, plot.top), "all", font, 400, Align::End, Token::Ink3);
        draw_bars(list, rumour, plot, font);
    }
}

fn draw_bars(list: &mut DrawList, rumour: &Rumour<'_>, plot: Area, font: f64) {
    let last = rumour.rounds();
    let widest = [rumour.population.to_string(), format!("…{last}")].map(|label| text_width(&label, font, 600));
    let label_width = widest[0].max(widest[1]) + font * 0.2;
    let fitting = (2..=16).rfind(|columns| *columns as f64 * label_width <= plot.width).unwrap_or(2);
    let columns = (last + 1).max(COLUMNS_MIN).min(fitting);
    let step = plot.width / columns as f64;
    let token = match rumour.state() {
        State::Alive => Token::Healthy,
        State::Suspect => Token::Warning,
        State::Dead | State::Left => Token::Lost,
    };
    let (from, to) = plot.corners();
    list.line(from, Point::new(to.x, from.y), Style::stroke(Token::Faint, 1.0).dashed(&[4.0, 4.0]));
    for column in 0..columns {
        // A rumour that waited for a partition to heal has more rounds than columns. The last one is always shown.
        let round = if column + 1 == columns { last.max(column) } else { column };
        let x = plot.left + (column as f64 + 0.5) * step;
        let label = if round > column { format!("…{round}") } else { round.to_string() };
        list.text(Point::new(x, plot.bottom() + font * 1.2), label, font, 400, Align::Middle, Token::Ink3);
        if round > last {
            continue;
        }
        let informed = rumour.informed_by(round);
        let top = plot.bottom() - plot.height * informed as f64 / rumour.population.max(1) as f64;
        let bar = Shape::Rect(Point::new(x - step * 0.36, top), Point::new(x + step * 0.36, plot.bottom()));
        list.push(bar, Style::fill(token).opacity(if round == last { 1.0 } else { 0.55 }));
        // The count of an almost full bar goes above the dashed line instead of across it.
        let baseline = if top - plot.top < font * 1.3 { plot.top } else { top } - font * 0.3;
        list.text(Point::new(x, baseline), informed.to_string(), font, 600, Align::Middle, Token::Ink);
    }
    list.line(Point::new(plot.left, plot.bottom()), to, Style::stroke(Token::Faint, 1.0));
}
