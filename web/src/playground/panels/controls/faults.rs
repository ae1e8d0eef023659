//! The faults panel: the nodes to target, the fault injection tools and the active faults.

use std::rc::Rc;

use quorate_core::sim::Action;
use quorate_core::sim::lesson::LessonTool;
use quorate_core::time::Time;
use quorate_core::view::NodeView;
use yew::prelude::*;

use super::sliders::Choosing;
use crate::components::icon;
use crate::components::node_disc::disc;
use crate::components::shortcuts::{Shortcut, keys_of};
use crate::model::fault_tools::Tool;
use crate::model::faults::{self, Fault, HostFault};
use crate::model::{Model, Selection, Snapshot};
use crate::playground::lesson::handout::Handout;
use crate::playground::msg::{Dispatch, Msg};
use crate::text::format;
use crate::views::common::msg::ViewMsg;

/// The maximum number of tools in a lesson for which hints are shown inline.
const HINTS_MAX: usize = 4;
/// The tools that the sandbox shows without being asked.
const BASIC_TOOLS: [Tool; 4] = [Tool::Crash, Tool::Restart, Tool::Split, Tool::Add];

/// The panel's properties.
#[derive(Clone, PartialEq, Properties)]
pub struct Props {
    /// The model to show.
    pub snapshot: Snapshot,
    /// The callback for user actions.
    pub tell: Dispatch,
    /// The current remark for the user.
    pub remark: Option<String>,
    /// The current lesson, which restricts the allowed tools.
    pub lesson: Option<Rc<Handout>>,
}

/// Renders the fault injection panel.
#[component]
pub fn Faults(props: &Props) -> Html {
    let model = props.snapshot.model.borrow();
    let tool = |tool: Tool| {
        let onclick = props.tell.reform(move |_: MouseEvent| Msg::Use(tool));
        html! { <button {onclick} title={tool.hint()}>{icon::tool(tool)}{tool.label()}</button> }
    };
    let nemesis = props.tell.reform(|_: MouseEvent| Msg::Shortcut(Shortcut::Nemesis));
    let targets = model.targets();
    let line = match (&props.remark, targets.as_slice()) {
        (Some(remark), _) => html! { <span class="remark">{remark}</span> },
        (None, []) => html! { {"Pick a node, then a tool."} },
        (None, some) => html! { <>{"Applies to "}<b>{format::list(some)}</b></> },
    };
    if let Some(lesson) = &props.lesson {
        let tools = Tool::COMMON.into_iter().chain(Tool::FURTHER).filter(|tool| tool.is_in(&lesson.tools));
        let (tools, hints): (Vec<_>, Vec<_>) = tools.map(|allowed| (tool(allowed), allowed.hint())).unzip();
        return html! {
            <section class="faults">
                <h2 hidden={tools.is_empty() && !lesson.allows(LessonTool::Quorums) && !lesson.allows(LessonTool::Tokens)}>
                    {"Your tools"}
                </h2>
                <Choosing setting={model.setting.clone()} tools={lesson.tools.clone()} tell={props.tell.clone()} />
                if !tools.is_empty() {
                    {picks(&model, &props.tell)}
                    <div class="tools">{for tools}</div>
                    <p class="targets">{line}</p>
                    if props.remark.is_none() && hints.len() <= HINTS_MAX {
                        <ul class="tool-hints">{for hints.into_iter().map(|hint| html! { <li>{hint}</li> })}</ul>
                    }
                } else if let Some(remark) = &props.remark {
                    <p class="targets remark">{remark}</p>
                }
                {active(&model, &props.tell)}
            </section>
        };
    }
    let further = Tool::COMMON.into_iter().chain(Tool::FURTHER).filter(|tool| !BASIC_TOOLS.contains(tool));
    html! {
        <section class="faults">
            <div class="faults-head">
                <h2>{"Faults"}</h2>
                <button class="nemesis" aria-pressed={model.playback.nemesis.to_string()} onclick={nemesis}
                    title={format!("Random partitions, crashes and pauses, each healed in turn ({})", keys_of(Shortcut::Nemesis))}>
                    {if model.playback.nemesis { "Stop chaos" } else { "Start chaos" }}
                </button>
            </div>
            {picks(&model, &props.tell)}
            <div class="tools">{for BASIC_TOOLS.map(tool)}</div>
            <details class="further">
                <summary>{"More faults"}</summary>
                <div class="tools">{for further.map(tool)}</div>
            </details>
            <p class="targets">{line}</p>
            {active(&model, &props.tell)}
        </section>
    }
}

/// Renders the nodes as toggles, so that a target can be picked whichever view is on the stage.
fn picks(model: &Model, dispatch: &Dispatch) -> Html {
    let targets = model.targets();
    let pick = |node: &NodeView| {
        let name = node.node.clone();
        let pressed = targets.contains(&name).to_string();
        // A node that is a target only because it is selected is released by clearing the selection.
        let is_selected = model.marked.is_empty() && model.selection == Selection::Node(name.clone());
        let onclick = dispatch.reform(move |_: MouseEvent| {
            Msg::View(if is_selected { ViewMsg::Select(Selection::Nothing) } else { ViewMsg::ToggleMark(name.clone()) })
        });
        html! { <button {onclick} aria-pressed={pressed}>{disc(model, &node.node)}</button> }
    };
    html! {
        <div class="picks" role="group" aria-label="Targets of the next fault">
            {for model.view.nodes.iter().map(pick)}
        </div>
    }
}

fn active(model: &Model, dispatch: &Dispatch) -> Html {
    let faults = faults::active(&model.view);
    let several_links = faults.iter().filter(|fault| fault.is_of_network()).count() > 1;
    let heal_all = (several_links && model.focus.forbidden(&[Action::Heal]).is_none()).then(|| {
        let onclick = dispatch.reform(|_: MouseEvent| Msg::View(ViewMsg::Do(vec![Action::Heal])));
        html! { <li key="all"><span></span><button {onclick}>{"Heal all links"}</button></li> }
    });
    html! {
        <ul class="active-faults" aria-label="Active faults">
            {for faults.iter().map(|fault| row(model, dispatch, fault))}
            {heal_all}
        </ul>
    }
}

fn row(model: &Model, dispatch: &Dispatch, fault: &Fault) -> Html {
    let remedies = fault.remedies();
    let is_allowed = model.focus.forbidden(&remedies).is_none();
    let onclick = dispatch.reform(move |_: MouseEvent| Msg::View(ViewMsg::Do(remedies.clone())));
    let since = fault.since().or_else(|| down_since(model, fault));
    let age = since.map(|since| format::duration(model.playback.now.since(since)));
    let sign = match fault {
        Fault::Down { .. } => Some("down"),
        Fault::Machine { .. } => Some("ailing"),
        Fault::Partition { .. } | Fault::Link { .. } => None,
    };
    html! {
        <li key={fault.title()}>
            <i class={classes!("fault-sign", sign)}></i>
            <span>{fault.title()}</span><span class="time">{age}</span>
            if is_allowed {
                <button {onclick} aria-label={format!("{}: {}", fault.remedy(), fault.title())}>{fault.remedy()}</button>
            }
        </li>
    }
}

/// Returns the time at which a process went down or paused, if the trace has it.
fn down_since(model: &Model, fault: &Fault) -> Option<Time> {
    let (Fault::Down { node, .. } | Fault::Machine { node, ailment: HostFault::Paused }) = fault else { return None };
    model.trace.spells().filter(|spell| spell.node == *node && spell.until.is_none()).last().map(|spell| spell.since)
}
