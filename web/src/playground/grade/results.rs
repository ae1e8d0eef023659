//! The results, by link or by student. They are paged, because they are rendered again after each verdict.

use std::collections::BTreeMap;

use yew::prelude::*;

use super::gradebook::{Entry, Gradebook, Work};
use super::points::{self, Points, Score};
use super::settings::Settings;
use crate::platform::browser::value_of;
use crate::playground::lab::seeds::Seeds;
use crate::text::format::short;

const PAGE_ROWS: usize = 50;
const CELL_CHARS_MAX: usize = 300;

/// The rows on display.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Listing {
    #[default]
    Links,
    /// The links with this result.
    Result(&'static str),
    Students,
}

/// What the teacher does with the results.
pub(crate) enum Action {
    /// Lists rows, from this index.
    List(Listing, usize),
    IdColumn(Option<usize>),
    Seeds(Seeds),
    /// Includes or excludes an exercise or a lab.
    Toggle(&'static str),
    SaveResults,
    SaveGradebook,
    SaveForCanvas,
}

pub(super) fn view(
    book: &Gradebook,
    settings: &Settings,
    (listing, first): (Listing, usize),
    on: &Callback<Action>,
) -> Html {
    let is_listed = |entry: &&Entry| listing == Listing::Links || listing == Listing::Result(entry.grade.0);
    let entries: Vec<_> = book.entries.iter().filter(is_listed).collect();
    let points = (listing == Listing::Students).then(|| Points::new(book, &settings.excluded));
    let count = points.as_ref().map_or(entries.len(), |points| points.students.len());
    // The pages of pending entries disappear as they are graded.
    let first = first.min(count.saturating_sub(1) / PAGE_ROWS * PAGE_ROWS);
    let end = count.min(first + PAGE_ROWS);
    let show = |listing, first| on.reform(move |_: MouseEvent| Action::List(listing, first));
    let chip = |of: Listing, label: Html| {
        html! { <button class="chip" aria-pressed={(of == listing).to_string()} onclick={show(of, 0)}>{label}</button> }
    };
    let mut totals = BTreeMap::new();
    book.entries.iter().for_each(|entry| *totals.entry(entry.grade.0).or_insert(0) += 1);
    html! {<>
        {heading(book, settings.seeds, on)}
        <div class="grade-bar grade-totals" role="group" aria-label="Filter by result">
            {chip(Listing::Links, html! { <><b>{book.entries.len()}</b>{" in total"}</> })}
            {for totals.into_iter().map(|(result, count)| chip(Listing::Result(result), html! { <><b>{count}</b>{" "}{result}</> }))}
            {chip(Listing::Students, html! { <b>{"Gradebook"}</b> })}
            if first > 0 || end < count {
                <span>{format!("{}–{end} of {count}", first + 1)}</span>
                <button class="button quiet" disabled={first == 0} onclick={show(listing, first.saturating_sub(PAGE_ROWS))}>{"Previous"}</button>
                <button class="button quiet" disabled={end == count} onclick={show(listing, end)}>{"Next"}</button>
            }
        </div>
        if let Some(points) = &points {
            {exports(book, settings, on)}
            {table(book, "points", students(book, points, first..end))}
        } else {
            {table(book, "links", links(book, &entries[first..end], settings.seeds))}
        }
    </>}
}

fn heading(book: &Gradebook, seeds: Seeds, on: &Callback<Action>) -> Html {
    let is_busy = book.pending().is_some();
    let has_labs = book.entries.iter().any(|entry| matches!(entry.submission, Some(Work::Lab(_))));
    html! {
        <div class="grade-bar">
            <h2 id="grade-results" tabindex="-1" aria-live="polite">{if is_busy { "Grading …" } else { "Results" }}</h2>
            if has_labs { {seeds.fields(&on.reform(Action::Seeds))} }
            <label>
                {"Check IDs against "}
                <select onchange={on.reform(|event: Event| Action::IdColumn(value_of(&event).parse().ok()))}>
                    <option value="" selected={book.id_column.is_none()}>{"no column: copied links pass"}</option>
                    for (column, name) in book.table.header.iter().enumerate() {
                        <option value={column.to_string()} selected={book.id_column == Some(column)}>{short(name, 40)}</option>
                    }
                </select>
            </label>
            <button class="button" disabled={is_busy} onclick={on.reform(|_| Action::SaveResults)}>{"Download CSV"}</button>
        </div>
    }
}

fn exports(book: &Gradebook, settings: &Settings, on: &Callback<Action>) -> Html {
    let is_busy = book.pending().is_some();
    html! {
        <div class="grade-bar">
            <span class="items" role="group" aria-label="Counted exercises and labs">
                {"Count:"}
                for item in points::items(book) {
                    <label><input type="checkbox" checked={!settings.excluded.contains(item)} onchange={on.reform(move |_| Action::Toggle(item))} />{item}</label>
                }
            </span>
            <button class="button" disabled={is_busy} onclick={on.reform(|_| Action::SaveGradebook)}>{"Download for Moodle"}</button>
            <button class="button" disabled={is_busy} onclick={on.reform(|_| Action::SaveForCanvas)}>{"Download for Canvas"}</button>
        </div>
    }
}

fn table(book: &Gradebook, class: &'static str, content: Html) -> Html {
    html! {
        <div class="grade-table" role="region" aria-labelledby="grade-results" tabindex="0">
            <table {class}><caption>{short(&book.table.title, CELL_CHARS_MAX)}</caption>{content}</table>
        </div>
    }
}

fn names(book: &Gradebook) -> Html {
    book.table.header.iter().map(|name| html! { <th><bdi>{short(name, CELL_CHARS_MAX)}</bdi></th> }).collect()
}

fn cell(text: &str) -> Html {
    html! { <td><bdi>{short(text, CELL_CHARS_MAX)}</bdi></td> }
}

fn students(book: &Gradebook, points: &Points<'_>, page: std::ops::Range<usize>) -> Html {
    let score = |score: &Score| match score {
        Score::Open => {
            html! { <td><strong title="See the result of its link, and the note.">{"undecided"}</strong></td> }
        }
        _ => html! { <td>{score.text()}</td> },
    };
    html! {<>
        <thead><tr>{names(book)}<th>{"Graded ID"}</th>for item in &points.items { <th>{*item}</th> }<th>{"Total"}</th></tr></thead>
        <tbody>
            for student in &points.students[page] {
                <tr>
                    {for student.cells.iter().map(|text| cell(text))}{cell(student.id)}
                    {for student.scores.iter().map(score)}<td><b>{student.total()}</b></td>
                </tr>
            }
        </tbody>
    </>}
}

fn links(book: &Gradebook, entries: &[&Entry], seeds: Seeds) -> Html {
    html! {<>
        <thead><tr>
            <th>{"No."}</th><th>{"Result"}</th>{names(book)}
            <th>{"ID in link"}</th><th>{"Exercise"}</th><th>{"Reason"}</th><th>{"Solution"}</th>
        </tr></thead>
        <tbody>{for entries.iter().map(|entry| row(book, entry, seeds))}</tbody>
    </>}
}

fn row(book: &Gradebook, entry: &Entry, seeds: Seeds) -> Html {
    let (result, reason) = &entry.grade;
    let cells = book.table.rows[entry.row].cells.iter().chain([&entry.student, &entry.exercise]);
    // Only the fragment: the student's own URL could lead anywhere.
    let fragment = entry.submission.as_ref().map(|work| match work {
        Work::Exercise(submission) => submission.link(),
        Work::Lab(_) => format!("{}{}", entry.url.split_once('#').unwrap_or_default().1, seeds.parameters()),
    });
    html! {<tr>
        <td>{entry.row + 1}</td>
        <td><b data-result={*result}>{*result}</b></td>
        {for cells.map(|text| cell(text))}
        <td>{short(reason, CELL_CHARS_MAX)}{" "}<strong>{entry.notes.join(" ")}</strong></td>
        <td>if let Some(fragment) = fragment { <a href={format!("#{fragment}")} target="_blank">{"Replay"}</a> }</td>
    </tr>}
}
