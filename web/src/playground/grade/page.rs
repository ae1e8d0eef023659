//! The page's component: it takes the input, and sends the Worker one submission at a time.

use gloo::timers::callback::Timeout;
use gloo::utils::document;
use web_sys::{File, FileList, HtmlInputElement, HtmlSelectElement, HtmlTextAreaElement};
use yew::prelude::*;

use super::file::{self, ENCODINGS};
use super::gradebook::Gradebook;
use super::results::{self, Filter};
use super::table::Table;
use crate::components::icon;
use crate::model::exercise::{BUILD, Request, Response};
use crate::platform::browser::{focus_on, remember, remembered, save};
use crate::platform::worker::{HOMEWORK, Link};

const REPLAY_TIMEOUT_MS: u32 = 60_000;
const NO_LINKS: &str = "No solution link was found. Each contains “#exercise=”. Paste the addresses, not their labels.";
const NO_WORKER: &str = "The simulator could not be loaded. Check the connection, and grade again.";

pub(crate) enum Msg {
    Files(Option<FileList>),
    /// A position in [`ENCODINGS`].
    Encoding(usize),
    Paste(String),
    Text(Result<String, &'static str>),
    /// `None` if the Worker crashed or timed out.
    Worker(Option<Box<Response>>),
    Filter(Filter),
    IdColumn(Option<usize>),
    Download,
}

#[derive(Default)]
pub(crate) struct GradePage {
    list: NodeRef,
    /// The latest input, if it is a file. Choosing another encoding reads it again.
    file: Option<File>,
    /// A position in [`ENCODINGS`].
    encoding: usize,
    book: Option<Gradebook>,
    filter: Filter,
    error: &'static str,
    worker: Option<Link>,
    /// Set while a replay is in progress.
    timeout: Option<Timeout>,
}

impl GradePage {
    fn read_file(&self, context: &Context<Self>) {
        let Some(file) = self.file.clone() else { return };
        let (encoding, _) = ENCODINGS[self.encoding];
        context.link().send_future(async move { Msg::Text(file::read(&file, encoding).await) });
    }

    /// Terminates the Worker, so that no late verdict arrives, and starts another if there is work left.
    fn restart(&mut self, context: &Context<Self>) {
        (self.worker, self.timeout) = (None, None);
        if self.book.as_ref().and_then(Gradebook::pending).is_some() {
            let link = context.link().clone();
            self.worker = Link::open(HOMEWORK, move |response| link.send_message(Msg::Worker(response))).ok();
            self.error = if self.worker.is_none() { NO_WORKER } else { "" };
        }
    }

    fn receive(&mut self, context: &Context<Self>, response: Option<&Response>) {
        let (Some(book), Some(worker)) = (&mut self.book, &self.worker) else { return };
        match response {
            Some(Response::Ready) => {}
            Some(Response::Graded(verdict)) => book.record(Some(verdict)),
            Some(_) => return,
            None if self.timeout.is_some() => book.record(None),
            None => return self.error = NO_WORKER,
        }
        let Some(submission) = response.and_then(|_| book.pending()) else { return self.restart(context) };
        worker.say(&Request::Grade(submission.clone()));
        let link = context.link().clone();
        self.timeout = Some(Timeout::new(REPLAY_TIMEOUT_MS, move || link.send_message(Msg::Worker(None))));
    }
}

impl Component for GradePage {
    type Message = Msg;
    type Properties = ();

    fn create(context: &Context<Self>) -> Self {
        if let Some(text) = remembered() {
            context.link().send_message(Msg::Text(Ok(text)));
        }
        document().set_title("Grade homework · Quorate");
        Self::default()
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
                let table = text.and_then(|text| {
                    // It is graded again after a reload or Back.
                    Table::read(&text).inspect(|_| remember("grade", &text)).ok_or(NO_LINKS)
                });
                self.error = table.as_ref().err().copied().unwrap_or_default();
                let Ok(table) = table else { return true };
                (self.book, self.filter) = (Some(Gradebook::new(table)), Filter::default());
                self.restart(context);
                // Each arrow key in the encoding menu reads the file again, so the menu keeps the focus.
                let is_in_menu = document().active_element().is_some_and(|element| element.tag_name() == "SELECT");
                if !is_in_menu {
                    focus_on("#grade-results");
                }
            }
            Msg::Worker(response) => self.receive(context, response.as_deref()),
            Msg::Filter(filter) => self.filter = filter,
            Msg::IdColumn(column) => {
                self.book = self.book.take().map(|book| Gradebook::with_id_column(book.table, column));
                self.restart(context);
            }
            Msg::Download => self.book.iter().for_each(|book| save("quorate-grades.csv", &book.to_csv())),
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
                <p>{"Each solution is replayed in this browser, with the bug and without it. Nothing is uploaded."}</p>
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
                    {results::view(book, self.filter, &link.callback(Msg::Filter), &link.callback(Msg::IdColumn), &link.callback(|()| Msg::Download))}
                }
            </main>
        </div>}
    }
}
