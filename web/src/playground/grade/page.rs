//! The page's component: it takes the input, and grades one submission at a time.

use gloo::timers::callback::Timeout;
use gloo::utils::document;
use quorate_sim::lab::{Counterexample, Job};
use web_sys::{File, FileList, HtmlInputElement, HtmlSelectElement, HtmlTextAreaElement};
use yew::prelude::*;

use super::file::{self, ENCODINGS};
use super::gradebook::{FAILED, Grade, Gradebook, Work, grade_of};
use super::points::Points;
use super::results::{self, Action, Listing};
use super::settings::Settings;
use super::table::Table;
use crate::components::icon;
use crate::model::exercise::{BUILD, Rejection, Request, Response};
use crate::model::lab::link::Solution;
use crate::platform::browser::{focus_on, save};
use crate::platform::worker::{HOMEWORK, Link};
use crate::playground::lab::catalog::Assignment;
use crate::playground::lab::trial::{NOT_LOADED, STUCK, Trial, Update};

const REPLAY_TIMEOUT_MS: u32 = 60_000;
/// A lab gets this much more time for each seed.
const SEED_TIMEOUT_MS: u32 = 5_000;
const NO_LINKS: &str =
    "No solution link was found. Each contains “#exercise=” or “#lab=”. Paste the addresses, not their labels.";

pub(crate) enum Msg {
    Files(Option<FileList>),
    /// A position in [`ENCODINGS`].
    Encoding(usize),
    Paste(String),
    Text(Result<String, &'static str>),
    /// `None` if the exercises' Worker crashed.
    Worker(Option<Box<Response>>),
    Trial(Update),
    TimedOut,
    Results(Action),
}

#[derive(Default)]
pub(crate) struct GradePage {
    list: NodeRef,
    /// The latest input, if it is a file. Choosing another encoding reads it again.
    file: Option<File>,
    /// A position in [`ENCODINGS`].
    encoding: usize,
    book: Option<Gradebook>,
    settings: Settings,
    /// The rows on display, and the index of the first.
    listing: (Listing, usize),
    error: &'static str,
    /// The exercises' Worker.
    worker: Option<Link>,
    trial: Option<Trial>,
    /// Set while a replay is in progress.
    timeout: Option<Timeout>,
}

impl GradePage {
    fn read_file(&self, context: &Context<Self>) {
        let Some(file) = self.file.clone() else { return };
        let (encoding, _) = ENCODINGS[self.encoding];
        context.link().send_future(async move { Msg::Text(file::read(&file, encoding).await) });
    }

    /// Ends any replay, so that no late verdict arrives, and starts again with another gradebook.
    fn restart(&mut self, context: &Context<Self>, book: Gradebook) {
        self.settings.id_column = book.id_column;
        self.settings.store();
        (self.book, self.worker, self.error) = (Some(book), None, "");
        self.grade_next(context);
    }

    fn grade_next(&mut self, context: &Context<Self>) {
        (self.trial, self.timeout) = (None, None);
        let Some(book) = &mut self.book else { return };
        while let Some(Work::Lab(solution)) = book.pending()
            && let Some(grade) = self.settings.known_grade(solution)
        {
            book.record(&grade);
        }
        let link = context.link().clone();
        let limit_ms = match (book.pending(), &self.worker) {
            (None, _) => return self.worker = None,
            (Some(Work::Exercise(_)), None) => {
                // Its first message leads back here.
                self.worker = Link::open(HOMEWORK, move |response| link.send_message(Msg::Worker(response))).ok();
                return self.error = if self.worker.is_none() { NOT_LOADED } else { "" };
            }
            (Some(Work::Exercise(submission)), Some(worker)) => {
                worker.say(&Request::Grade(submission.clone()));
                REPLAY_TIMEOUT_MS
            }
            (Some(Work::Lab(Solution { lab, code, .. })), _) => {
                let Some(Assignment { lab, .. }) = Assignment::find(lab) else {
                    return self.record(context, &grade_of(Some(&Err(Rejection::UnknownExercise))));
                };
                let job = Job { lab, scope: self.settings.seeds.scope(), explain: false };
                self.trial = Trial::start(&job, code, link.callback(Msg::Trial));
                REPLAY_TIMEOUT_MS + SEED_TIMEOUT_MS * self.settings.seeds.count()
            }
        };
        self.timeout = Some(Timeout::new(limit_ms, move || link.send_message(Msg::TimedOut)));
    }

    fn record(&mut self, context: &Context<Self>, grade: &Grade) {
        self.book.iter_mut().for_each(|book| book.record(grade));
        self.grade_next(context);
    }

    /// Gives up the replay in progress.
    fn abandon(&mut self, context: &Context<Self>) {
        self.worker = None;
        self.record(context, &grade_of(None));
    }

    fn receive(&mut self, context: &Context<Self>, response: Option<&Response>) {
        match response {
            Some(Response::Ready) => self.grade_next(context),
            Some(Response::Graded(verdict)) => self.record(context, &grade_of(Some(verdict))),
            Some(_) => {}
            None if self.timeout.is_some() => self.abandon(context),
            None => self.error = NOT_LOADED,
        }
    }

    /// Handles news of a lab. Returns true if the page has changed.
    fn follow(&mut self, context: &Context<Self>, update: Update) -> bool {
        let Some(Work::Lab(solution)) = self.book.as_ref().and_then(Gradebook::pending) else { return false };
        let (has_passed, reason) = match update {
            Update::Progress(_) => return false,
            Update::NotLoaded => {
                (self.trial, self.timeout, self.error) = (None, None, NOT_LOADED);
                return true;
            }
            // A busy machine can cause this too, so it is not remembered.
            Update::Stuck(stage) => {
                self.record(context, &(FAILED, format!("Stage “{}”: {STUCK}", stage.name())));
                return true;
            }
            Update::Judged(report) => match report.failure {
                Some(Counterexample { stage, seed, reason, .. }) => {
                    let seed = seed.map(|seed| format!(", seed {seed}")).unwrap_or_default();
                    (false, format!("Stage “{}”{seed}: {reason}", stage.name()))
                }
                None => (true, format!("Passed all {} runs.", report.runs)),
            },
        };
        self.settings.note_grade(solution, has_passed, reason);
        self.grade_next(context);
        true
    }

    fn act(&mut self, context: &Context<Self>, action: Action) {
        let Some(book) = self.book.take() else { return };
        let points = || Points::new(&book, &self.settings.excluded);
        match action {
            Action::IdColumn(column) => return self.restart(context, Gradebook::with_id_column(book.table, column)),
            Action::Seeds(seeds) => {
                self.settings.seeds = seeds;
                return self.restart(context, Gradebook::with_id_column(book.table, book.id_column));
            }
            Action::List(listing, first) => self.listing = (listing, first),
            Action::Toggle(item) => {
                if !self.settings.excluded.remove(item) {
                    self.settings.excluded.insert(item.into());
                }
                self.settings.store();
            }
            Action::SaveResults => save("quorate-grades.csv", &book.to_csv()),
            Action::SaveGradebook => save("quorate-gradebook.csv", &points().to_csv()),
            Action::SaveForCanvas => save("quorate-canvas.csv", &points().to_canvas_csv()),
        }
        self.book = Some(book);
    }
}

impl Component for GradePage {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        document().set_title("Grade homework · Quorate");
        let mut page = Self { settings: Settings::load(), ..Self::default() };
        if let Some(table) = Table::read(&page.settings.text) {
            let column = page.settings.id_column.filter(|column| *column < table.header.len());
            page.restart(context, Gradebook::with_id_column(table, column));
        }
        page
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Files(Some(files)) if files.length() > 1 => self.error = "Drop one file at a time.",
            Msg::Files(files) => {
                let Some(file) = files.and_then(|files| files.get(0)) else { return false };
                self.file = Some(file);
                self.read_file(context);
            }
            Msg::Encoding(position) => {
                self.encoding = position;
                self.read_file(context);
            }
            Msg::Paste(text) => {
                self.file = None;
                context.link().send_message(Msg::Text(Ok(text)));
            }
            Msg::Text(text) => {
                let (table, text) = match text.and_then(|text| Ok((Table::read(&text).ok_or(NO_LINKS)?, text))) {
                    Ok(read) => read,
                    Err(error) => {
                        self.error = error;
                        return true;
                    }
                };
                (self.settings.text, self.listing) = (text, Default::default());
                self.settings.excluded.clear();
                self.restart(context, Gradebook::new(table));
                // Each arrow key in the encoding menu reads the file again, so the menu keeps the focus.
                let is_in_menu = document().active_element().is_some_and(|element| element.tag_name() == "SELECT");
                if !is_in_menu {
                    focus_on("#grade-results");
                }
            }
            Msg::Worker(response) => self.receive(context, response.as_deref()),
            Msg::Trial(update) => return self.follow(context, update),
            Msg::TimedOut => self.abandon(context),
            Msg::Results(action) => self.act(context, action),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let (link, list) = (context.link(), self.list.clone());
        let text = move || list.cast::<HtmlTextAreaElement>().map(|list| list.value()).unwrap_or_default();
        let choose =
            link.callback(|event: Event| Msg::Files(event.target_unchecked_into::<HtmlInputElement>().files()));
        let choose_encoding = link.batch_callback(|event: Event| {
            let position = event.target_unchecked_into::<HtmlSelectElement>().selected_index();
            usize::try_from(position).ok().map(Msg::Encoding)
        });
        // Otherwise, choosing the same file again would fire no event.
        let reset = |event: MouseEvent| event.target_unchecked_into::<HtmlInputElement>().set_value("");
        let ondrop = link.batch_callback(|event: DragEvent| {
            let files = event.data_transfer()?.files().filter(|files| files.length() > 0)?;
            event.prevent_default();
            Some(Msg::Files(Some(files)))
        });
        html! {<div class="grade" {ondrop}>
            <header class="site-header">
                <a class="site-name" href="#">{icon::logo()}<span>{"Quorate"}</span></a>
                <nav aria-label="Site"><a href="#demos">{"Course"}</a><a href="./manual/docs/grading.html">{"Help"}</a></nav>
                <span class="quiet-text">{"Build "}{BUILD}</span>
            </header>
            <main>
                <h1>{"Grade homework"}</h1>
                <p>{"Exercises are replayed in this browser, and labs run in a sandbox. Nothing is uploaded."}</p>
                <label for="grade-list">{"Paste solution links or spreadsheet rows, or drop a CSV file"}</label>
                <textarea id="grade-list" ref={&self.list} wrap="off" spellcheck="false"
                    placeholder="Ada Lovelace, 1815, …#exercise=early-ack&student=1815&solution=…" />
                <div class="grade-bar">
                    <button class="button" onclick={link.callback(move |_| Msg::Paste(text()))}>{"Grade this list"}</button>
                    <label class="button quiet">
                        {"Grade a CSV file …"}<input class="spoken" type="file" onclick={reset} onchange={choose} />
                    </label>
                    <label>
                        {"File encoding "}
                        <select onchange={choose_encoding}>
                            for (position, (_, name)) in ENCODINGS.into_iter().enumerate() {
                                <option selected={position == self.encoding}>{name}</option>
                            }
                        </select>
                    </label>
                    <p class="bad" role="alert">{self.error}</p>
                </div>
                if let Some(book) = &self.book {
                    {results::view(book, &self.settings, self.listing, &link.callback(Msg::Results))}
                }
            </main>
        </div>}
    }
}
