//! Draws an anti-entropy exchange: its messages between the two roots, and its size beside that of all keys.

use quorate_core::id::NodeId;
use quorate_core::view::{ExchangeStage, ExchangeTraffic};

use super::descent::{Cost, Descent};
use super::layout::Layout;
use super::report::{amount, content, stage_name};
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Style, Token};
use crate::render::path::Path;
use crate::render::text_box::text_width;
use crate::text::format;
use crate::views::cluster::{Cluster, Label, Message, in_flight};

/// The number of messages that have space reserved, so that the rows do not move while an exchange proceeds.
const USUAL_MESSAGES: usize = 11;

/// Draws the messages from top to bottom, as far as they have travelled.
pub(super) fn draw_messages(cluster: &mut Cluster<'_>, descent: &Descent<'_>, layout: &Layout) {
    let (list, font, top) = (&mut cluster.sheet.list, layout.font, layout.row_bottom(0));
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
        let path = Path([sender, 1 - sender].map(|side| Point::new(layout.centers[side], y)).into());
        add_message(cluster, message, [sender, 1 - sender].map(|side| &descent.nodes()[side]), path);
        let list = &mut cluster.sheet.list;
        let [left, right] = [layout.centers[0] - 0.8 * font, layout.centers[1] + 0.8 * font].map(|x| Point::new(x, y));
        if !message.is_response {
            list.label(left, stage_name(message.stage), font, 600, Align::End, Token::Ink2);
        }
        list.label(right, amount(message.bytes), font, 400, Align::Start, Token::Ink3);
    }
}

/// Adds an arrow with its label in a gap.
fn add_message(cluster: &mut Cluster<'_>, message: &ExchangeTraffic, [from, to]: [&NodeId; 2], path: Path) {
    let (model, font, now) = (cluster.model, cluster.font, cluster.now);
    let (token, weight) = match (message.stage, message.is_response) {
        (ExchangeStage::Repair, _) => (Token::Ink, 700),
        (_, true) => (Token::Ink3, 400),
        (_, false) => (Token::Ink, 400),
    };
    let (text, style) = (content(message), Style::stroke(token, if weight == 700 { font / 6.0 } else { font / 11.0 }));
    let gap = Area::around(path.at(0.5), text_width(&text, font, weight) + 0.8 * font, font / 2.0);
    cluster.labels.list.push(gap.rounded(0.0), Style::fill(Token::Stage));
    cluster.labels.list.label(path.at(0.5), text, font, weight, Align::Middle, token);
    let past = Message::delivered(from, to, style, Label::None);
    let times = (message.sent_at, Some(message.due_at));
    let flying =
        in_flight(model, now).find(|arrow| arrow.from == past.from && (arrow.sent_at, arrow.end.at()) == times);
    let state = flying.map_or(past.state, |arrow| Message::of(model, arrow, now).state);
    cluster.messages.push(Message { state, path: Some(path), ..past });
}

/// Draws two bars on one scale, below the trees.
pub(super) fn draw_cost(list: &mut DrawList, cost: &Cost, layout: &Layout) {
    let (font, is_narrow) = (layout.font, layout.size.is_narrow());
    let saved = match cost.saved {
        Some(percent @ 1..) => format!(", {percent}% less"),
        Some(percent @ ..0) => format!(", {}% more", -percent),
        Some(0) | None => String::new(),
    };
    let keys = format!("{}{}", if cost.keys > 1 { "all " } else { "" }, format::count(cost.keys, "key"));
    let all_keys = if is_narrow { keys } else { format!("{keys} with values") };
    let (fill, ink) =
        if cost.sent > cost.all_keys { (Token::Ink3, Token::Ink) } else { (Token::Healthy, Token::HealthyLine) };
    let bars = [
        ("anti-entropy".to_owned(), cost.sent, saved, fill, ink),
        (all_keys, cost.all_keys, String::new(), Token::Faint, Token::Ink2),
    ];
    let left = bars.iter().map(|bar| text_width(&bar.0, font, 600) + 1.2 * font).fold(layout.centers[0], f64::max);
    let amount_width = font * if cost.sent * 2 > cost.all_keys { 13.5 } else { 6.5 };
    let right = layout.centers[1].min(layout.size.width - amount_width);
    let scale = (right - left).max(font) / cost.sent.max(cost.all_keys) as f64;
    for (row, (name, bytes, remark, fill, ink)) in bars.into_iter().enumerate() {
        let (y, end) = (layout.bottom + font * (1.3 + 1.6 * row as f64), left + (scale * bytes as f64).max(2.0));
        list.label(Point::new(left - 0.8 * font, y), name, font, 600, Align::End, ink);
        list.push(Area::new(left, y - 0.55 * font, end - left, 1.1 * font).rounded(3.0), Style::fill(fill));
        list.label(Point::new(end + 0.5 * font, y), amount(bytes) + &remark, font, 700, Align::Start, ink);
    }
}
