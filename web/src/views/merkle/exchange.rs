//! Draws an anti-entropy exchange: its messages between the two roots, and its size beside that of all keys.

use quorate_core::time::Time;
use quorate_core::view::{ExchangeStage, ExchangeTraffic};

use super::descent::{Cost, Descent};
use super::layout::Layout;
use super::report::{amount, content, stage_name};
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::text_box::text_width;
use crate::text::format;

/// The number of messages that have space reserved, so that the rows do not move while an exchange proceeds.
const USUAL_MESSAGES: usize = 11;

/// Draws the messages from top to bottom, as far as they have travelled.
pub(super) fn draw_messages(list: &mut DrawList, descent: &Descent<'_>, layout: &Layout, now: Time) {
    let (font, top) = (layout.font, layout.row_bottom(0));
    for x in layout.centers {
        list.line(Point::new(x, top), Point::new(x, layout.bottom), Style::stroke(Token::Faint, 1.5));
    }
    let Some(exchange) = descent.exchange() else {
        let at = Point::new(layout.size.center().x, f64::midpoint(top, layout.bottom));
        return list.label(at, "no difference found yet", font, 400, Align::Middle, Token::Ink3);
    };
    let pitch = (layout.bottom - top - 0.4 * font) / exchange.messages.len().max(USUAL_MESSAGES) as f64;
    let initiator = usize::from(descent.nodes()[1] == exchange.initiator);
    for (row, message) in exchange.messages.iter().enumerate() {
        // A response stays close to its request.
        let nudge = ((pitch - 1.1 * font) * 0.4).max(0.0) * f64::from(u8::from(message.is_response));
        let y = top + 0.4 * font + pitch * (row as f64 + 0.5) - nudge;
        let sender = initiator ^ usize::from(message.is_response);
        let [from, to] = [sender, 1 - sender].map(|side| Point::new(layout.centers[side], y));
        draw_message(list, message, [from, to], font, now);
        let [left, right] = [layout.centers[0] - 0.8 * font, layout.centers[1] + 0.8 * font].map(|x| Point::new(x, y));
        if !message.is_response {
            list.label(left, stage_name(message.stage), font, 600, Align::End, Token::Ink2);
        }
        list.label(right, amount(message.bytes), font, 400, Align::Start, Token::Ink3);
    }
}

/// Draws an arrow with its label in a gap.
fn draw_message(list: &mut DrawList, message: &ExchangeTraffic, [from, to]: [Point; 2], font: f64, now: Time) {
    let (token, weight) = match (message.stage, message.is_response) {
        (ExchangeStage::Repair, _) => (Token::RepairLine, 700),
        (_, true) => (Token::Ink3, 400),
        (_, false) => (Token::Ink, 400),
    };
    let style = Style::stroke(token, if weight == 700 { font / 6.0 } else { font / 11.0 });
    let text = content(message);
    let travelled = now.0.saturating_sub(message.sent_at.0) as f64;
    let share = (travelled / message.due_at.0.saturating_sub(message.sent_at.0).max(1) as f64).min(1.0);
    let gap = (text_width(&text, font, weight) / 2.0 + 0.4 * font) / from.distance(to).max(1.0);
    let at = |share| from.towards(to, share);
    if share < 0.5 - gap {
        list.arrow(from, at(share.max(0.01)), style);
    } else {
        list.line(from, at(0.5 - gap), style);
    }
    if share > 0.5 + gap {
        list.arrow(at(0.5 + gap), at(share), style);
    }
    list.label(at(0.5), text, font, weight, Align::Middle, token);
}

/// Draws two bars on one scale, below the trees.
pub(super) fn draw_cost(list: &mut DrawList, cost: &Cost, layout: &Layout) {
    let (font, is_narrow) = (layout.font, layout.size.is_narrow());
    let saved = match cost.saved {
        Some(percent @ 1..) => format!(", {percent}% less"),
        Some(percent @ ..0) => format!(", {}% more", -percent),
        Some(0) | None => String::new(),
    };
    let keys = format::count(cost.keys, "key");
    let all_keys = if is_narrow { keys } else { format!("{keys} with values") };
    let bars = [
        ("anti-entropy".to_owned(), cost.sent, saved, Token::Repair, Token::RepairLine),
        (
            format!("{}{all_keys}", if cost.keys > 1 { "all " } else { "" }),
            cost.all_keys,
            String::new(),
            Token::Faint,
            Token::Ink2,
        ),
    ];
    let left = bars.iter().map(|bar| text_width(&bar.0, font, 600) + 1.2 * font).fold(layout.centers[0], f64::max);
    let amount_width = font * if cost.sent * 2 > cost.all_keys { 13.5 } else { 6.5 };
    let right = layout.centers[1].min(layout.size.width - amount_width);
    let scale = (right - left).max(font) / cost.sent.max(cost.all_keys) as f64;
    for (row, (name, bytes, remark, fill, ink)) in bars.into_iter().enumerate() {
        let (y, end) = (layout.bottom + font * (1.3 + 1.6 * row as f64), left + (scale * bytes as f64).max(2.0));
        list.label(Point::new(left - 0.8 * font, y), name, font, 600, Align::End, ink);
        list.push(
            Shape::Rounded(Point::new(left, y - 0.55 * font), Point::new(end, y + 0.55 * font), 3.0),
            Style::fill(fill),
        );
        list.label(Point::new(end + 0.5 * font, y), amount(bytes) + &remark, font, 700, Align::Start, ink);
    }
}
