//! Running text in which nodes, values and Raft terms look as they do on the stage.

use std::collections::BTreeMap;

use quorate_core::id::NodeId;
use quorate_core::view::ContentView;
use yew::prelude::*;

use crate::model::Model;
use crate::render::draw_list::Token;
use crate::text::mentions::{self, Mention};
use crate::views::common::{node_badge, tint};

pub(crate) fn text(model: &Model, text: &str) -> Html {
    let nodes: Vec<&str> = model.view.nodes.iter().map(|node| node.node.as_str()).collect();
    let entries = entry_terms(model);
    let written = model.operations.values().filter_map(|operation| operation.value.as_deref());
    let values: Vec<&str> = written.chain(entries.keys().map(String::as_str)).collect();
    let tinted = |part: &str, colour: Token| {
        html! { <span class="mention" style={format!("--fill:var({})", colour.property())}>{part}</span> }
    };
    let chip = |(part, mention): (&str, Mention<'_>)| match mention {
        Mention::Nothing => Html::from(part),
        Mention::Node => NodeId::new(part).map_or_else(|_| Html::from(part), |name| node(model, &name)),
        Mention::Term(term) => tinted(part, tint::of_term(term)),
        Mention::Value(entry) if let Some(term) = entries.get(entry) => tinted(part, tint::of_term(*term)),
        Mention::Value(value) => tinted(part, tint::of_value(model, value)),
    };
    mentions::split(text, &nodes, &values).into_iter().map(chip).collect()
}

fn node(model: &Model, node: &NodeId) -> Html {
    let (fill, ink) = (node_badge::colour(model, node), node_badge::ink(model, node));
    let style = format!("--fill:var({});--text:var({})", fill.property(), ink.property());
    html! { <span class="mention-node" {style}>{node.as_str()}</span> }
}

/// Returns the term of each write in the Raft logs, by its label.
fn entry_terms(model: &Model) -> BTreeMap<String, u64> {
    let logs = model.view.strong.iter().flat_map(|group| &group.members).flat_map(|member| &member.log);
    let overwritten = model.view.raft_activity.iter().flat_map(|seen| &seen.overwritten).map(|old| &old.entry);
    let label = |content: &ContentView| match content {
        ContentView::Transaction { key, value: Some(value), .. } => Some(format!("{key}={value}")),
        _ => None,
    };
    overwritten.chain(logs).filter_map(|entry| Some((label(&entry.content)?, entry.term))).collect()
}
