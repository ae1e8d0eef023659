//! Keyboard navigation on the ring: arrow keys move between nodes, and Space marks one.

use quorate_core::id::NodeId;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

use crate::views::common::msg::ViewMsg;
use crate::views::common::props::StageProps;
use crate::views::ring::layout::display_order;

/// Focuses the button of the matching node. Returns false if it has none.
pub(super) fn focus(ground: &NodeRef, is_wanted: impl Fn(&str) -> bool) -> bool {
    let Some(buttons) = ground.cast::<Element>().and_then(|ground| ground.query_selector_all(".node").ok()) else {
        return false;
    };
    let mut buttons = (0..buttons.length()).filter_map(|index| buttons.item(index)?.dyn_into::<HtmlElement>().ok());
    let found = buttons.find(|button| button.get_attribute("data-node").is_some_and(|name| is_wanted(&name)));
    found.is_some_and(|button| button.focus().is_ok())
}

/// Handles a key press on a node, and returns the node to move to. Space marks the node; other keys propagate.
pub(super) fn node_key(props: &StageProps, index: usize, event: &KeyboardEvent) -> Option<NodeId> {
    let model = props.snapshot.model.borrow();
    let nodes = &model.view.nodes;
    let order = display_order(&model);
    let count = order.len().max(1);
    let here = order.iter().position(|node| *node == index).unwrap_or_default();
    let goal = match event.key().as_str() {
        "ArrowRight" | "ArrowDown" => (here + 1) % count,
        "ArrowLeft" | "ArrowUp" => (here + count - 1) % count,
        "Home" => 0,
        "End" => count - 1,
        " " => {
            event.prevent_default();
            let marked = nodes.get(index).map(|node| node.node.clone());
            drop(model);
            marked.into_iter().for_each(|node| props.tell.emit(ViewMsg::ToggleMark(node)));
            return None;
        }
        _ => return None,
    };
    event.prevent_default();
    order.get(goal).and_then(|node| nodes.get(*node)).map(|node| node.node.clone())
}
