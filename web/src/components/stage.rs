//! The stage: a tab list and the selected view. Each view is a component. To add one, add a `StageView` variant and a
//! match arm here.

use yew::prelude::*;

use super::layer_menu;
use crate::model::{Model, StageView};
use crate::platform::browser::focus_on;
use crate::text::format;
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::common::props::StageProps;
use crate::views::history::pane::HistoryPane;
use crate::views::metrics::pane::MetricsPane;
use crate::views::with_controls::StageWithControls;

/// Renders the stage.
#[component]
pub fn StagePane(props: &StageProps) -> Html {
    let model = props.snapshot.model.borrow();
    let (shown, is_real) = (model.stage, model.is_real);
    let dispatch = props.tell.clone();
    let onkeydown = move |event: KeyboardEvent| {
        if let Some(goal) = shown.after(&event.key(), is_real) {
            event.prevent_default();
            dispatch.emit(ViewMsg::Show(goal));
            focus_on(goal.tab_selector());
        }
    };
    html! {
        <section class="stage" aria-label="Stage">
            <div class="stage-head">
                <div class="stage-tabs" id="stage-tabs" role="tablist" aria-label="Views of the cluster" {onkeydown}>
                    {for StageView::of(is_real).map(|view| tab(props, view, shown))}
                </div>
                <div class="stage-options">
                    {layer_menu::menu(&model, &props.tell)}
                    {quorums(&model, model.beside.is_some(), &props.tell)}
                </div>
            </div>
            <div class="stage-view" id="stage-view" role="tabpanel" aria-labelledby={shown.tab_id()}>
                {view(props.clone(), shown)}
            </div>
        </section>
    }
}

/// Renders the stage of the side-by-side branch. The main stage's tabs select the view for both.
#[component]
pub fn StageBeside(props: &StageProps) -> Html {
    let model = props.snapshot.model.borrow();
    let content = match model.stage {
        StageView::Metrics => html! { <p class="notice">{"Metrics are kept only for the current branch."}</p> },
        shown => view(props.clone(), shown),
    };
    html! {
        <section class="stage" aria-label="Stage of the other branch">
            <div class="stage-head">{quorums(&model, true, &props.tell)}</div>
            <div class="stage-view">{content}</div>
        </section>
    }
}

/// Renders N, R and W, preceded by the branch name if two branches are shown. In a simulated run, clicking them opens
/// the settings form.
pub fn quorums(model: &Model, is_one_of_two: bool, dispatch: &Dispatch) -> Html {
    let replication = model.setting.replication;
    let (r, w) = model.asking.quorums(replication);
    let branch = model.record.branches.iter().find(|branch| branch.id == model.record.branch);
    let figure = |word: &'static str, letter: &'static str, count: u8| {
        html! { <span><span class="word">{word}</span>{letter}<b>{count}</b></span> }
    };
    let statistics = html! {
        <>
            {figure("replicas ", "N ", replication.n.get())}
            {figure("read ", "R ", r)}
            {figure("write ", "W ", w)}
        </>
    };
    let onclick = dispatch.reform(|_: MouseEvent| ViewMsg::Settings);
    html! {
        <div class="quorums">
            if let Some(branch) = branch.filter(|_| is_one_of_two) { <b class="branch">{format::branch(branch)}</b> }
            if model.is_real || model.is_beside {
                <p>{statistics}</p>
            } else {
                <button {onclick} title="Change replicas and quorums (n)">{statistics}</button>
            }
        </div>
    }
}

fn tab(props: &StageProps, view: StageView, shown: StageView) -> Html {
    let onclick = props.tell.reform(move |_: MouseEvent| ViewMsg::Show(view));
    let is_shown = view == shown;
    html! {
        <button role="tab" id={view.tab_id()} aria-selected={is_shown.to_string()} aria-controls="stage-view"
            tabindex={if is_shown { "0" } else { "-1" }} {onclick}>{view.label()}</button>
    }
}

/// Renders one view, without the tabs.
pub fn view(props: StageProps, shown: StageView) -> Html {
    match shown {
        StageView::History => html! { <HistoryPane ..props /> },
        StageView::Metrics => html! { <MetricsPane ..props /> },
        _ => html! { <StageWithControls key={shown.label()} ..props /> },
    }
}
