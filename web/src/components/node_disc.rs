//! A node in running text: a small disc with its name, in the colour that it has in the drawings.

use quorate_core::id::NodeId;
use yew::prelude::*;

use crate::model::Model;
use crate::text::format;
use crate::views::common::node_badge::{colour, ink};

/// Renders a node's disc.
pub(crate) fn disc(model: &Model, node: &NodeId) -> Html {
    let ink = ink(model, node);
    let style = format!("--fill:var({});--text:var({})", colour(model, node).property(), ink.property());
    html! { <span class="disc" {style} title={node.to_string()}>{format::badge(node.as_str())}</span> }
}
