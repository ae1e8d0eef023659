//! The inspector for a node: its process state and its view of the other members.

use quorate_core::id::NodeId;
use quorate_core::membership::State;
use quorate_core::view::{MemberView, NodeView, ProcessState};
use yew::prelude::*;

use super::action_button::menu_buttons;
use super::changes::last_change;
use crate::components::node_disc::disc;
use crate::model::membership::SeenState;
use crate::model::node_status::is_reporting;
use crate::model::{Model, NodeStatus, Selection, explain};
use crate::text::format;
use crate::views::common::msg::{Dispatch, ViewMsg, select};

/// The maximum number of members listed.
const MEMBERS_MAX: usize = 24;
/// The maximum number of nodes named in a sentence.
const NAMED_MAX: usize = 6;

/// Renders the inspector for a node.
pub(super) fn panel(model: &Model, node: &NodeView, dispatch: &Dispatch) -> Html {
    let (standing, suspecters) = model.standing(node);
    let process = match (node.process, &node.not_ready) {
        _ if model.failure(&node.node).is_some() => model.absence(&node.node).into(),
        (ProcessState::Running, None) => "running and ready".into(),
        (ProcessState::Running, _) if !is_reporting(node) => {
            "it sends no reports, and has not been declared dead".into()
        }
        (ProcessState::Running, Some(reason)) => format!("running, but not ready: {reason}"),
        (ProcessState::Crashed, _) => "crashed".into(),
        (ProcessState::Stopped, _) => "shut down gracefully".into(),
    };
    let seen = match standing {
        NodeStatus::Suspected | NodeStatus::Dead => format!("suspected by {}", names(&suspecters)),
        NodeStatus::Leaving => "handing off its data to leave permanently".into(),
        _ if suspecters.is_empty() && model.is_real => "not suspected by any reporting node".into(),
        _ if suspecters.is_empty() => "not suspected by any node".into(),
        _ if model.is_real => format!("no contact with {}", names(&suspecters)),
        _ => format!("considered down by {}", names(&suspecters)),
    };
    let owned = model.ring_of(&node.node).map(|ring| {
        ring.tokens.iter().filter(|token| ring.owners.get(usize::from(token.owner)) == Some(&node.node)).count()
    });
    // A process that is down has no view of the cluster.
    let (runs, reports) = (node.process == ProcessState::Running, is_reporting(node));
    let name = node.node.clone();
    let mark = dispatch.reform(move |_| ViewMsg::ToggleMark(name.clone()));
    html! {
        <>
            <p class="eyebrow"><span>{"Node"}</span><span>{node.zone.as_str()}</span></p>
            <p class={classes!("title", (!runs).then_some("ended"))}>{disc(model, &node.node)}{if format::badge(node.node.as_str()) == node.node.as_str() { format!("Node {}", node.node) } else { node.node.to_string() }}</p>
            <p class="sub">{process}<br />{seen}
                {for model.host_faults(&node.node).map(|ailment| html! {
                    <><br /><span class="ailment">{format::sentence(ailment.title())}{" "}{ailment.extent()}</span></>
                })}
            </p>
            <dl class="facts">
                <dt>{"keys"}</dt><dd>if reports || !model.is_real { {node.keys} } else { {"unknown"} }</dd>
                if let Some(region) = model.region_of(&node.node) { <dt>{"region"}</dt><dd>{region.view.name.as_str()}</dd> }
                if let Some(owned) = owned { <dt>{"tokens"}</dt><dd>{owned}</dd> }
                if reports {
                    <dt>{"layout version"}</dt><dd>{node.layout_version}</dd>
                    <dt>{"incarnation"}</dt><dd>{node.incarnation}</dd>
                    <dt>{"boot counter"}</dt><dd>{node.boot}</dd>
                }
            </dl>
            if matches!(standing, NodeStatus::Suspected | NodeStatus::Dead) || !suspecters.is_empty() {
                if let Some(why) = explain::explain_suspicion(model, &node.node) { {super::explanation::account(&why, dispatch)} }
            }
            {hints_for(model, &node.node)}
            {last_change(model)}
            if reports {
                <section><h2>{format!("Members as {} sees them", node.node)}</h2>{members(model, node, dispatch)}</section>
            }
            {menu_buttons(model, &model.selection, dispatch)}
            if !model.is_real { <div class="actions"><button class="button quiet" onclick={mark}>{"Mark"}</button></div> }
        </>
    }
}

/// Lists nodes by name, or counts them if there are many.
fn names(nodes: &[NodeId]) -> String {
    if nodes.len() > NAMED_MAX { format::count(nodes.len(), "node") } else { format::list(nodes) }
}

/// Renders the hints that other nodes hold for an unreachable node.
fn hints_for(model: &Model, name: &NodeId) -> Html {
    let line = |node: &NodeView| {
        let hints = node.hints.get(name).filter(|hints| **hints > 0)?;
        Some(html! { <li>{format!("{} holds {}", node.node, format::count(*hints, "hint"))}</li> })
    };
    let lines: Vec<_> = model.view.nodes.iter().filter_map(line).collect();
    html! {
        if !lines.is_empty() { <section><h2>{format!("Hints for {name}")}</h2><ul class="changes">{for lines}</ul></section> }
    }
}

fn members(model: &Model, node: &NodeView, dispatch: &Dispatch) -> Html {
    if node.members.is_empty() {
        return html! { <p class="quiet-text">{"It knows no members."}</p> };
    }
    // If the list is truncated, show unhealthy members first and count the rest.
    let mut members: Vec<_> = node.members.iter().collect();
    if members.len() > MEMBERS_MAX {
        members.sort_by_key(|member| member.state == State::Alive);
    }
    let more = members.len().saturating_sub(MEMBERS_MAX);
    html! {
        <>
            <table class="members">
                <thead><tr>
                    <th scope="col">{"node"}</th><th scope="col">{"state"}</th><th scope="col">{"last seen"}</th>
                </tr></thead>
                <tbody>{for members.into_iter().take(MEMBERS_MAX).map(|member| row(model, &node.node, member, dispatch))}</tbody>
            </table>
            if more > 0 { <p class="quiet-text">{format!("and {more} more")}</p> }
        </>
    }
}

fn row(model: &Model, observer: &NodeId, member: &MemberView, dispatch: &Dispatch) -> Html {
    let (word, class) = match (member.state, member.stopped) {
        (State::Alive, _) => ("alive", "alive"),
        (State::Suspect, _) => ("suspected", "suspected"),
        (State::Dead, true) => ("stopped", "dead"),
        (State::Dead, false) => (model.seen_as(&member.node, SeenState::Dead), "dead"),
        (State::Left, _) => ("left", "dead"),
    };
    let seen = match member.last_seen {
        _ if member.node == *observer => "itself".into(),
        Some(seen) => format!("{} ago", format::duration(model.playback.now.since(seen))),
        None => "never".into(),
    };
    let onclick = select(dispatch, Selection::Node(member.node.clone()));
    html! {
        <tr class={class}>
            <td><button class="node-link" {onclick}>{member.node.as_str()}</button></td>
            <td><i class={classes!("state-sign", class)}></i>{word}</td>
            <td class="time">{seen}</td>
        </tr>
    }
}
