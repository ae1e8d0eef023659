//! The colour rule of all views: values and Raft terms have colours, and a fault is red. Everything else is neutral,
//! except the owners on the ring and the health of a member. A coloured mark always carries its text as well.

use quorate_core::id::Key;
use quorate_core::view::OperationView;
use xxhash_rust::xxh64::xxh64;

use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::{DrawList, Style, Token};

/// The opacity of a colour behind text.
pub(crate) const BEHIND_TEXT: f64 = 0.32;

fn nth(number: u64) -> Token {
    Token::Tint((number % u64::from(Token::TINTS)) as u8)
}

pub(crate) fn of_term(term: u64) -> Token {
    nth(term.saturating_sub(1))
}

/// Returns the colour of a value. A key's values take the colours in the order of their first writes, so that
/// neighbours differ. `text` may be shortened with an ellipsis.
pub(crate) fn of_value(model: &Model, text: &str) -> Token {
    let is_same = |value: &str| text.strip_suffix('…').map_or(value == text, |start| value.starts_with(start));
    let writes = || model.operations.values().filter(|write| write.value.as_deref().is_some_and(is_same));
    let shown = model.key_on_display();
    let write = writes().find(|write| Some(&write.key) == shown.as_ref()).or_else(|| writes().next());
    let place = write.and_then(|write| written(model, &write.key).into_iter().position(is_same));
    nth(place.map_or_else(|| xxh64(text.as_bytes(), 0), |place| place as u64))
}

/// Returns the colour of the value that an operation writes.
pub(crate) fn of_write(model: &Model, write: &OperationView) -> Option<Token> {
    write.value.as_deref().map(|value| of_value(model, value))
}

/// Returns the distinct values that were written to a key, oldest first.
fn written<'a>(model: &'a Model, key: &Key) -> Vec<&'a str> {
    let mut values = Vec::new();
    for operation in model.operations.values().filter(|operation| operation.key == *key) {
        values.extend(operation.value.as_deref().filter(|value| !values.contains(value)));
    }
    values
}

/// Fills a card with the colour of each value, side by side.
pub(crate) fn fill(list: &mut DrawList, model: &Model, values: &[impl AsRef<str>], card: Area, radius: f64) {
    let width = card.width / values.len() as f64;
    for (index, value) in values.iter().enumerate() {
        let stripe = Area { left: card.left + index as f64 * width, width, ..card };
        list.push(stripe.rounded(radius), Style::fill(of_value(model, value.as_ref())).opacity(BEHIND_TEXT));
    }
}
