//! The share dialog. It offers the current moment, the lesson or the learner's solution as a link or an iframe, and the
//! run as a file.

use web_sys::HtmlInputElement;
use yew::prelude::*;

use crate::components::shortcuts::Shortcut;
use crate::platform::browser;
use crate::playground::lesson::course::{ActionSource, Course};
use crate::playground::lesson::url::LessonLink;
use crate::playground::msg::{Dispatch, Msg};
use crate::playground::panels::checkbox::checkbox;
use crate::render::image::Format;

/// The dialog's properties.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct Props {
    /// The run up to this moment, as encoded by `share`; empty if it has no URL.
    pub(crate) run: AttrValue,
    /// The current lesson.
    pub(crate) course: Option<Course>,
    /// The callback for user actions.
    pub(crate) dispatch: Dispatch,
}

/// The thing to share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Moment,
    Lesson,
    Solution,
}

/// The dialog's options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Choices {
    kind: Kind,
    without_tips: bool,
    alone: bool,
    as_frame: bool,
}

impl Choices {
    /// Returns the URL fragment, or `None` if the run is too long for a URL.
    fn text(self, props: &Props) -> Option<String> {
        let run = (!props.run.is_empty()).then(|| props.run.to_string());
        let id = props.course.as_ref().map(|course| course.handout.id.as_str()).unwrap_or_default();
        match self.kind {
            Kind::Moment => run,
            Kind::Lesson => {
                let invitation = LessonLink::to(id);
                Some(LessonLink { without_tips: self.without_tips, alone: self.alone, ..invitation }.to_string())
            }
            Kind::Solution => run.map(|run| LessonLink { solution: Some(run), ..LessonLink::to(id) }.to_string()),
        }
    }

    /// Returns the URL, or the HTML of an iframe that embeds it.
    fn shared(self, props: &Props) -> Option<String> {
        let (page, text) = (browser::page_address(), self.text(props)?);
        Some(if self.as_frame {
            format!(
                "<iframe src=\"{page}?embed=1#{text}\" width=\"960\" height=\"600\" style=\"border:0\" title=\"Quorate\"></iframe>"
            )
        } else {
            format!("{page}#{text}")
        })
    }
}

/// Renders the share dialog.
#[component]
pub(crate) fn Share(props: &Props) -> Html {
    let course = props.course.as_ref();
    let chosen = use_state(|| {
        let kind = if course.is_some() { Kind::Lesson } else { Kind::Moment };
        Choices { kind, without_tips: false, alone: false, as_frame: false }
    });
    let copied = use_state(|| None);
    let shared = chosen.shared(props);
    let copy = {
        let (shared, copied) = (shared.clone(), copied.clone());
        Callback::from(move |event| copied.set(shared.clone().filter(|_| browser::copy_previous(&event))))
    };
    let kind = |kind: Kind, text: &'static str, is_there: bool| {
        let state = chosen.clone();
        let onclick = move |_: MouseEvent| state.set(Choices { kind, ..*state });
        html! { <button {onclick} aria-pressed={(chosen.kind == kind).to_string()} disabled={!is_there}>{text}</button> }
    };
    let check = |text: &'static str, checked: bool, to: fn(Choices, bool) -> Choices| {
        let chosen = chosen.clone();
        checkbox(text, checked, move |checked| chosen.set(to(*chosen, checked)))
    };
    let is_solved = course.is_some_and(|course| course.reached().is_some() && course.source != ActionSource::Shown);
    let is_copied = copied.is_some() && *copied == shared;
    html! {
        <div class="share">
            if course.is_some() {
                <div class="segmented" role="group" aria-label="Kind">
                    {kind(Kind::Moment, "This moment", true)}
                    {kind(Kind::Lesson, "This lesson", true)}
                    {kind(Kind::Solution, "My solution", is_solved)}
                </div>
            }
            if let Some(shared) = shared {
                <p>{about(chosen.kind)}</p>
                if chosen.kind != Kind::Moment && course.is_some_and(|course| course.handout.is_local()) {
                    <p>{"It opens only in a browser that has opened this lesson’s file. For everyone else, put the file beside this page, and open #lesson=FILE.json."}</p>
                }
                <div class="share-address">
                    <input id="share-address" readonly={true} value={shared.clone()}
                        aria-label={if chosen.as_frame { "HTML of the frame" } else { "Link" }} />
                    <button class="button" onclick={copy}>{if is_copied { "Copied" } else { "Copy" }}</button>
                </div>
                if chosen.kind == Kind::Lesson {
                    {check("with tips", !chosen.without_tips, |at, tips| Choices { without_tips: !tips, ..at })}
                    {check("only this lesson, without the others", chosen.alone, |at, alone| Choices { alone, ..at })}
                }
                {check("as a frame for slides", chosen.as_frame, |at, as_frame| Choices { as_frame, ..at })}
                <p class="quiet-text" role="status">{format!("{} characters", shared.len())}</p>
            } else {
                <p>{"This run has no link, because it is too long or is a recording. Share it as a file instead."}</p>
            }
            {files(&props.dispatch)}
        </div>
    }
}

const fn about(kind: Kind) -> &'static str {
    match kind {
        Kind::Moment => "The link replays this run up to this moment: same seed, same actions, same hash.",
        Kind::Lesson => "The link starts the lesson, with the same cluster for every learner.",
        Kind::Solution => "The link contains the run, which is replayed and checked again when opened.",
    }
}

/// Renders the buttons for files and images.
fn files(dispatch: &Dispatch) -> Html {
    let does = |shortcut| dispatch.reform(move |_: MouseEvent| Msg::Shortcut(shortcut));
    html! {
        <div class="actions">
            <button class="button quiet" onclick={does(Shortcut::Save)}>{"Save the run as a file"}</button>
            {open_file(dispatch)}
            <button class="button quiet" onclick={does(Shortcut::Image(Format::Svg))}>{"Save a picture (SVG)"}</button>
            <button class="button quiet" onclick={does(Shortcut::Image(Format::Png))}>{"Save a picture (PNG)"}</button>
        </div>
    }
}

/// Renders the button that opens a run, a recording, a lesson or a demo.
pub(crate) fn open_file(dispatch: &Dispatch) -> Html {
    let dispatch = dispatch.clone();
    let onchange = Callback::from(move |event: Event| {
        let Some(input) = event.target_dyn_into::<HtmlInputElement>() else { return };
        if let Some(file) = input.files().and_then(|files| files.get(0)) {
            let dispatch = dispatch.clone();
            browser::read(&file, move |text| dispatch.emit(Msg::OpenText(text.unwrap_or_default())));
        }
        // Reset the input, so that choosing the same file again after fixing it fires another change event.
        input.set_value("");
    });
    html! {
        <label class="button quiet file">
            {"Open a file"}
            <input id="open-file" type="file" accept=".json,.jsonl,application/json"
                aria-label="Open a run, a recording, a lesson or a demo from a file" {onchange} />
        </label>
    }
}
