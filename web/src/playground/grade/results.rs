//! The totals and the table of results. It is paged, because it is rendered again after each verdict.

use yew::prelude::*;

use super::gradebook::{Entry, Gradebook};
use crate::platform::browser::value_of;

const PAGE_ROWS: usize = 50;
const CELL_BYTES_MAX: usize = 300;

/// The entries on display: those with one result or all, from the `first`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Filter {
    result: Option<&'static str>,
    first: usize,
}

pub(crate) enum Action {
    Filter(Filter),
    IdColumn(Option<usize>),
    Download,
}

pub(super) fn view(book: &Gradebook, Filter { result, first }: Filter, act: &Callback<Action>) -> Html {
    let matching: Vec<_> = book.entries.iter().filter(|entry| result.is_none_or(|it| it == entry.grade().0)).collect();
    let (end, is_busy) = (matching.len().min(first + PAGE_ROWS), book.pending().is_some());
    let show = |result, first| act.reform(move |_: MouseEvent| Action::Filter(Filter { result, first }));
    let total = |of: Option<&'static str>, count: usize| {
        html! {
            <button class="chip" aria-pressed={(of == result).to_string()} onclick={show(of, 0)}>
                <b>{count}</b>{" "}{of.unwrap_or("in total")}
            </button>
        }
    };
    let names = || book.table.header.iter().map(|name| shorten(name));
    // An option that the user has chosen before ignores `selected`, so its key replaces it.
    let option = |column: Option<usize>, name: String| {
        let (value, selected) = (column.map(|it| it.to_string()).unwrap_or_default(), column == book.id_column);
        html! { <option key={format!("{value} {selected}")} value={value.clone()} {selected}>{name}</option> }
    };
    html! {<>
        <div class="grade-bar">
            <h2 id="grade-results" tabindex="-1" aria-live="polite">{if is_busy { "Grading …" } else { "Results" }}</h2>
            <label>{"Check IDs against "}
                <select onchange={act.reform(|event: Event| Action::IdColumn(value_of(&event).parse().ok()))}>
                    {option(None, "no column".into())}{for names().enumerate().map(|(column, name)| option(Some(column), name))}
                </select>
            </label>
            <button class="button" disabled={is_busy} onclick={act.reform(|_| Action::Download)}>{"Download CSV"}</button>
        </div>
        <div class="grade-bar grade-totals" role="group" aria-label="Filter by result">
            {total(None, book.entries.len())}{for book.totals().into_iter().map(|(of, count)| total(Some(of), count))}
            if first > 0 || end < matching.len() {
                <span>{format!("{}–{end} of {}", first + 1, matching.len())}</span>
                <button class="button quiet" disabled={first == 0} onclick={show(result, first.saturating_sub(PAGE_ROWS))}>{"Previous"}</button>
                <button class="button quiet" disabled={end == matching.len()} onclick={show(result, end)}>{"Next"}</button>
            }
        </div>
        if book.id_column.is_none() { <p>{"Without a column of IDs, each result counts for the ID in its link."}</p> }
        <div class="grade-table" role="region" aria-labelledby="grade-results" tabindex="0"><table>
            <caption>{shorten(&book.table.title)}</caption>
            <thead><tr>
                <th>{"No."}</th><th>{"Result"}</th>{for names().map(|name| html! { <th><bdi>{name}</bdi></th> })}
                <th>{"ID in link"}</th><th>{"Exercise"}</th><th>{"Reason"}</th><th>{"Solution"}</th>
            </tr></thead>
            <tbody>{for matching.iter().take(end).skip(first).map(|entry| row(book, entry))}</tbody>
        </table></div>
    </>}
}

fn row(book: &Gradebook, entry: &Entry) -> Html {
    let (result, reason) = entry.grade();
    let cells = book.table.rows[entry.row].cells.iter().chain([&entry.student, &entry.exercise]);
    html! {<tr>
        <td>{entry.row + 1}</td>
        <td><b data-result={*result}>{*result}</b></td>
        {for cells.map(|cell| html! { <td><bdi>{shorten(cell)}</bdi></td> })}
        <td>{shorten(reason)}{" "}<strong>{entry.note()}</strong></td>
        <td>
            // Encoded afresh: the student's own URL could lead anywhere.
            if let Some(submission) = &entry.submission { <a href={format!("#{}", submission.link())} target="_blank">{"Replay"}</a> }
        </td>
    </tr>}
}

fn shorten(text: &str) -> String {
    let (shown, rest) = text.split_at(text.floor_char_boundary(CELL_BYTES_MAX));
    format!("{shown}{}", if rest.is_empty() { "" } else { "…" })
}
