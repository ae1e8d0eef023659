//! Fills the frame: with the stage and its panes, and with the controls of the sandbox or of a lesson.

use std::cell::RefCell;
use std::rc::Rc;

use yew::prelude::*;

use super::App;
use crate::components::inspector::Inspector;
use crate::components::panes::Pane;
use crate::components::shortcuts::Shortcut;
use crate::components::stage::{StageBeside, StagePane};
use crate::components::{layer_menu, pane_buttons, story};
use crate::model::Snapshot;
use crate::playground::frame::Frame;
use crate::playground::lesson::course::Course;
use crate::playground::msg::Msg;
use crate::playground::panels::controls::cluster;
use crate::playground::panels::controls::console::Console;
use crate::playground::panels::header::Header;
use crate::playground::panels::lesson;
use crate::playground::panels::playback::buttons::Transport;
use crate::playground::panels::props::PanelProps;
use crate::playground::practice;
use crate::views::common::props::StageProps;
use crate::views::spacetime::pane::LanesPane;

impl App {
    pub(super) fn frame(&self, panel: &PanelProps, course: Option<&Course>) -> Html {
        let (model, dispatch) = (self.model.borrow(), &panel.dispatch);
        let (title, header, sentence) = if let Some(course) = course {
            (course.handout.title.as_str(), lesson::header(course, dispatch), lesson::text(course, &model, dispatch))
        } else {
            let header = html! { <Header snapshot={panel.snapshot.clone()} dispatch={dispatch} /> };
            let sentence = html! { <div class="sentence">{self.narration(None)}</div> };
            (if model.is_real { "Recording" } else { "Sandbox" }, header, sentence)
        };
        let navigation = match course {
            Some(course) => lesson::navigation(course, &model, dispatch),
            None => html! { <div class="frame-navigation"><Transport ..panel.clone() /></div> },
        };
        let on_theme = dispatch.reform(|()| Msg::Shortcut(Shortcut::Theme));
        let on_lessons = dispatch.reform(|event: MouseEvent| {
            event.prevent_default();
            Msg::Shortcut(Shortcut::Lessons)
        });
        html! {
            <Frame title={title.to_owned()} {header} controls={self.controls(panel, course)} {sentence} {navigation}
                {on_theme} {on_lessons}>
                {self.stage(panel, course)}
            </Frame>
        }
    }

    /// Renders the stage between its panes. Closed panes stay mounted, so that they keep their input.
    fn stage(&self, panel: &PanelProps, course: Option<&Course>) -> Html {
        let model = self.model.borrow();
        let stage = StageProps {
            snapshot: panel.snapshot.clone(),
            dispatch: panel.dispatch.reform(Msg::View),
            theme: self.theme,
            reduced_motion: self.reduced_motion,
            failure: None,
        };
        let snapshot = |other| Snapshot { model: Rc::new(RefCell::new(other)), revision: self.revision };
        html! {<>
            if !model.is_real {
                <section class="left" aria-label="Requests">
                    <Console panel={panel.clone()} lesson={course.map(|course| Rc::clone(&course.handout))} requester={self.selected_client} />
                </section>
            }
            <div class="middle">
                <div class="stages">
                    {self.wait()}
                    <StagePane failure={self.failure.clone()} ..stage.clone() />
                    if let Some(other) = model.of_branch_beside() { <StageBeside snapshot={snapshot(other)} ..stage.clone() /> }
                </div>
                <LanesPane ..stage.clone() />
            </div>
            <section class="right" aria-label="Inspector">
                {pane_buttons::close_inspector(&panel.dispatch.reform(Msg::Shortcut))}
                <Inspector snapshot={stage.snapshot.clone()} dispatch={&stage.dispatch} />
            </section>
        </>}
    }

    /// Renders the row under the stage. A lesson and an embed show only what leads back to their drawing.
    fn controls(&self, panel: &PanelProps, course: Option<&Course>) -> Html {
        let (model, dispatch) = (self.model.borrow(), &panel.dispatch);
        let is_sandbox = course.is_none() && !self.embedded;
        let is_offered = |pane| (is_sandbox || self.panes.is_shown(pane)) && !(model.is_real && pane == Pane::Controls);
        html! {<>
            if course.is_none_or(|course| course.handout.view != model.stage) {
                {layer_menu::with_views(&model, &dispatch.reform(Msg::View))}
            }
            if let Some(course) = course {
                {practice::status(&model, self.narration(Some(course)), lesson::feedback(course))}
                {lesson::tools(course, &model, dispatch)}
            }
            if is_sandbox { {cluster::menu(&model, panel)} }
            if is_sandbox && !model.is_real && model.operations.is_empty() { {cluster::samples(&model, dispatch)} }
            {pane_buttons::toggles(&self.panes, is_offered, &dispatch.reform(Msg::Shortcut))}
        </>}
    }

    /// Renders a remark, or else what is happening, or else what to touch.
    fn narration(&self, course: Option<&Course>) -> Html {
        if let Some(remark) = self.remark.as_ref().filter(|remark| !remark.is_empty()) {
            return html! { <p class="remark">{remark}</p> };
        }
        let model = self.model.borrow();
        let invitation = match course {
            Some(course) => lesson::invitation(&course.handout),
            None if model.is_real => "Click or tap anything to inspect it.",
            None => "Click or tap a node to crash it, a message to drop it, or a client to send a request.",
        };
        story::narration(&model, invitation)
    }
}
