//! The lines below a drawing that respond to the viewer's annotations.

use super::sheet::Sheet;
use crate::render::area::Area;
use crate::render::draw_list::{Point, Token};
use crate::render::labels::Line;

/// Draws a heading and its details at the bottom of an area, makes them the sheet's summary, and returns the rest.
pub(crate) fn draw(sheet: &mut Sheet, area: Area, font: f64, (ink, texts): (Token, [String; 2])) -> Area {
    let (x, top, width) = (area.center().x, area.bottom() - 3.4 * font, area.width - 4.0);
    if !texts[0].is_empty() {
        sheet.words.insert(0, texts.join(". ").trim_end().into());
    }
    let [heading, detail] = texts;
    let heading = Line::title(heading, (1.2 * font).round()).coloured(ink);
    heading.within(width).draw(&mut sheet.list, Point::new(x, top + font));
    Line::detail(detail, font).within(width).draw(&mut sheet.list, Point::new(x, top + 2.5 * font));
    Area { height: top - area.top, ..area }
}
