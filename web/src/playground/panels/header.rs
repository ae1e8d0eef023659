//! The sandbox's part of the header: the current run, the status of its guarantees, sharing and help.

use yew::prelude::*;

use crate::components::icon;
use crate::components::shortcuts::Shortcut;
use crate::model::faults;
use crate::model::{Model, Selection, Snapshot};
use crate::playground::msg::{Dispatch, Msg};
use crate::text::format;
use crate::views::common::guarantees;
use crate::views::common::msg::ViewMsg;

/// The header's properties.
#[derive(Clone, PartialEq, Properties)]
pub struct Props {
    /// The model to show.
    pub snapshot: Snapshot,
    /// The callback for user actions.
    pub dispatch: Dispatch,
}

/// Renders the header.
#[component]
pub fn Header(props: &Props) -> Html {
    let model = props.snapshot.model.borrow();
    let does = |shortcut| props.dispatch.reform(move |_: MouseEvent| Msg::Shortcut(shortcut));
    html! {
        <>
            {run(&model)}
            <span class="space">{verdict(&model, &props.dispatch)}</span>
            <button class="button quiet" onclick={does(Shortcut::Share)} title="Share this moment as a link (s)">
                {"Share"}
            </button>
            <button class="icon-button" onclick={does(Shortcut::Help)} aria-label="Help: keys and commands" title="Help (?)">
                {icon::button(Shortcut::Help, false)}
            </button>
        </>
    }
}

/// Renders the size of the cluster, and what in it is real.
fn run(model: &Model) -> Html {
    let members = model.view.nodes.iter().filter(|node| !faults::has_left(&model.view, node));
    let nodes = if model.frames == 0 { "Starting".into() } else { format::count(members.count(), "node") };
    let (origin, nature) = if model.is_real {
        (String::new(), "Recording of a real cluster")
    } else {
        (format!(", seed {}", model.setting.seed), "Real server code, simulated network")
    };
    html! { <p class="chip nodes run"><span><b>{nodes}</b>{origin}</span><span>{nature}</span></p> }
}

/// Renders the run's first invariant violation as a button that seeks to it, or else the worst of the guarantees. A
/// recording has only its invariants.
fn verdict(model: &Model, dispatch: &Dispatch) -> Html {
    let Some(first) = model.violations.first() else {
        if !model.is_real {
            return guarantees::chip(model, &dispatch.reform(Msg::View));
        }
        let title = "Checked from events alone: no duplicate response, no dot issued twice, no early acknowledgement";
        return html! { <span class="chip verdict ok" {title}><i aria-hidden="true"></i><b>{"no violations"}</b></span> };
    };
    let (at, sentence) = (first.at, first.invariant.sentence());
    let selection = first.key.clone().map_or(Selection::Nothing, Selection::Key);
    let onclick = dispatch.reform(move |_: MouseEvent| Msg::View(ViewMsg::Look(selection.clone(), at)));
    html! {
        <button class="chip verdict broken" {onclick} title={sentence}>
            <i aria-hidden="true"></i><b>{format!("violation at {}", format::moment(at))}</b>
        </button>
    }
}
