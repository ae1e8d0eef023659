//! Positions an open menu, and moves the focus within it.

use gloo::utils::{document, document_element};
use wasm_bindgen::JsCast;
use web_sys::HtmlElement;

use crate::views::common::sheet::Spot;

/// The distance from the subject and from the edges of the window, in pixels.
const GAP: f64 = 8.0;

/// Puts the menu beside its subject, or else below or above it, where it scrolls if the window is too low.
pub(super) fn place(menu: &HtmlElement, subject: &Spot) {
    let (window, Spot { from, to, .. }, middle) = (document_element(), subject, subject.middle());
    let [right, bottom] = [window.client_width(), window.client_height()].map(|edge| f64::from(edge) - GAP);
    let (width, height) = (f64::from(menu.offset_width()), f64::from(menu.scroll_height()));
    let sides = [to.x + GAP, from.x - GAP - width];
    let (above, below) = (from.y - 2.0 * GAP, bottom - to.y - GAP);
    let (left, top, space) = match sides.into_iter().find(|left| *left >= GAP && left + width <= right) {
        Some(left) => (left, (middle.y - 40.0).min(bottom - height), bottom - GAP),
        None if below >= height.min(above) => (middle.x - width / 2.0, to.y + GAP, below),
        None => (middle.x - width / 2.0, from.y - GAP - height, above),
    };
    let (left, top) = (left.min(right - width).max(GAP), top.max(GAP));
    menu.style().set_css_text(&format!("left:{left:.0}px;top:{top:.0}px;max-height:{space:.0}px"));
}

/// Moves the focus for an arrow key, Home or End. Returns `None` for other keys.
pub(super) fn move_focus(menu: &HtmlElement, key: &str) -> Option<()> {
    let items = menu.query_selector_all("[role=menuitem]").ok()?;
    let (count, active) = (items.length(), document().active_element()?);
    let here = (0..count).find(|index| active.is_same_node(items.item(*index).as_ref()));
    let goal = match (key, here) {
        ("ArrowDown" | "ArrowRight", Some(here)) => here + 1,
        ("ArrowUp" | "ArrowLeft", Some(here)) => here + count - 1,
        ("ArrowDown" | "ArrowRight" | "Home", _) => 0,
        ("ArrowUp" | "ArrowLeft" | "End", _) => count - 1,
        _ => return None,
    };
    items.item(goal % count)?.dyn_into::<HtmlElement>().ok()?.focus().ok()
}
