//! The pages Ring, Raft and Trace: the playground's drawings of the real cluster, with the inspector beside them.

use quorate_core::id::Key;
use quorate_core::view::TreePairView;
use web_sys::HtmlInputElement;
use yew::prelude::*;

use super::header::page_name;
use super::live::Live;
use super::merkle_trees::MerkleTrees;
use super::raft_status::Group;
use super::raft_table::RaftMembers;
use super::route::{Keyspace, Route, TraceView};
use super::session::Session;
use super::vector_clocks::Clocks;
use crate::components::inspector::Inspector;
use crate::components::shortcuts::Shortcut;
use crate::components::status_line::status_line;
use crate::components::story::spoken;
use crate::components::{layer_menu, pane_buttons, stage};
use crate::model::{Model, Selection, StageView};
use crate::platform::browser::media_matches;
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::common::props::StageProps;
use crate::views::merkle;
use crate::views::spacetime::pane::LanesPane;

/// The views of all three pages, with their labels.
const VIEWS: [(Route, &str); 9] = [
    (Route::Stage(StageView::Ring), "Ring"),
    (Route::Stage(StageView::Gossip), "Gossip"),
    (Route::Stage(StageView::Merkle), "Merkle"),
    (Route::Stage(StageView::Quorum), "Quorums"),
    (Route::Stage(StageView::Versions), "Vector clocks"),
    (Route::Stage(StageView::Raft), "Raft"),
    (Route::Trace(TraceView::Messages), "Messages"),
    (Route::Trace(TraceView::Clocks), "Clock timeline"),
    (Route::Stage(StageView::History), "History"),
];

/// The state that outlasts a change of page.
#[derive(Clone, PartialEq)]
pub(crate) struct Controls {
    /// The number of theme changes so far.
    pub(crate) theme: u32,
    /// True if the inspector is open.
    pub(crate) is_inspecting: bool,
    /// True while the stream is being recorded.
    pub(crate) is_recording: bool,
    /// Starts a recording, or stops and saves it.
    pub(crate) on_record: Callback<()>,
    /// Receives the result of each poll of the Raft group, and `None` when polling ends.
    pub(crate) on_raft: Callback<Option<Result<Group, String>>>,
    /// Receives the result of each poll of the Merkle trees, and `None` when polling ends.
    pub(crate) on_trees: Callback<Option<Box<TreePairView>>>,
    /// Receives the shortcut of a button.
    pub(crate) on_shortcut: Callback<Shortcut>,
}

/// The page's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The stream's state.
    pub(crate) live: Live,
    /// The view to show.
    pub(crate) route: Route,
    /// The state that outlasts the page.
    pub(crate) controls: Controls,
}

/// Renders the page.
#[component]
pub(crate) fn DrawingsPage(props: &Props) -> Html {
    let Props { live, route, controls, .. } = props;
    let model = live.snapshot.model.borrow();
    let is_inspecting = controls.is_inspecting && !model.view.nodes.is_empty();
    let on_record = controls.on_record.reform(|_: MouseEvent| ());
    html! {
        <div class={classes!("drawings", is_inspecting.then_some("inspecting"))}>
            <section class="stage" aria-label="Drawing">
                <div class="stage-head">
                    {tabs(route)}
                    <div class="stage-options">
                        if page_name(route) == "Ring" { {key_form(&live.dispatch)} }
                        if matches!(route, Route::Stage(_)) { {layer_menu::menu(&model, &live.dispatch)} }
                        if page_name(route) == "Ring" { {stage::quorums(&model, false, &live.dispatch)} }
                        <button class="button quiet" onclick={on_record}
                            title="Record events for replay in the playground">
                            {if controls.is_recording { "Save recording" } else { "Record" }}
                        </button>
                    </div>
                </div>
                <div class="stage-view" id="stage-view">{drawing(props)}</div>
                if *route == Route::Stage(StageView::Raft) {
                    <RaftMembers session={props.session.clone()} live={live.clone()} on_poll={&controls.on_raft} />
                }
                if let Some(pair) = merkle::wanted(&model).filter(|_| *route == Route::Stage(StageView::Merkle)) {
                    <MerkleTrees session={props.session.clone()} {pair} on_poll={&controls.on_trees} />
                }
                if page_name(route) == "Trace" && *route != Route::Trace(TraceView::Clocks) {
                    <p class="sampling">
                        {"A sample of the requests since this page was opened. Under load, most are not traced."}
                    </p>
                }
                {status_line(&model, &live.dispatch)}
            </section>
            if is_inspecting {
                <aside class="right" aria-label="Inspector">
                    {pane_buttons::close_inspector(&controls.on_shortcut)}
                    <Inspector snapshot={live.snapshot.clone()} dispatch={&live.dispatch} />
                    {page_link(&model)}
                </aside>
            }
            <p class="spoken" aria-live="polite">{spoken(&model, None)}</p>
        </div>
    }
}

/// Renders the links to the views of the current page.
fn tabs(current: &Route) -> Html {
    let link = |(route, label): &(Route, &'static str)| {
        html! { <a href={route.href()} aria-current={(route == current).then_some("page")}>{*label}</a> }
    };
    let views = VIEWS.iter().filter(|(route, _)| page_name(route) == page_name(current));
    if views.clone().count() < 2 {
        return Html::default();
    }
    html! { <nav class="views" aria-label="Views">{for views.map(link)}</nav> }
}

/// Renders the field that selects the key whose replicas the drawings show.
fn key_form(dispatch: &Dispatch) -> Html {
    let dispatch = dispatch.clone();
    let onchange = move |event: Event| {
        let input: HtmlInputElement = event.target_unchecked_into();
        let name = input.value();
        let selection = if name.is_empty() { Ok(Selection::Nothing) } else { Key::new(&name).map(Selection::Key) };
        input.set_custom_validity(&selection.as_ref().err().map(ToString::to_string).unwrap_or_default());
        match selection {
            Ok(selection) => dispatch.emit(ViewMsg::Inspect(selection)),
            Err(_) => _ = input.report_validity(),
        }
    };
    html! {
        <input id="ring-key" placeholder="Locate a key" aria-label="Locate an eventual key" autocomplete="off"
            autocapitalize="off" spellcheck="false" {onchange} />
    }
}

/// Renders the link to the page of the selected node or key.
fn page_link(model: &Model) -> Html {
    let (route, label) = match &model.selection {
        Selection::Node(node) => (Route::node(node.as_str()), "Open in Nodes"),
        Selection::Key(key) => (Route::key(Keyspace::Eventual, key.as_str()), "Open in Keys"),
        _ => return Html::default(),
    };
    html! { <a class="button quiet" href={route.href()}>{label}</a> }
}

fn drawing(props: &Props) -> Html {
    let stage = StageProps {
        snapshot: props.live.snapshot.clone(),
        dispatch: props.live.dispatch.clone(),
        theme: props.controls.theme,
        reduced_motion: media_matches("(prefers-reduced-motion: reduce)"),
        failure: None,
    };
    let is_empty = props.live.snapshot.model.borrow().view.nodes.is_empty();
    match props.route {
        Route::Stage(view) if !is_empty || view == StageView::Raft => stage::view(stage, view),
        Route::Trace(TraceView::Clocks) => {
            html! { <Clocks session={props.session.clone()} live={props.live.clone()} /> }
        }
        _ if is_empty => html! { <p class="no-reports">{"This drawing needs live events, and none have arrived."}</p> },
        _ => html! { <LanesPane ..stage /> },
    }
}
