//! The totals and the table of results. It is paged, because it is rendered again after each verdict.

use std::collections::BTreeMap;

use yew::prelude::*;

use super::gradebook::{Entry, Gradebook};
use crate::platform::browser::value_of;
use crate::text::format::short;

const PAGE_ROWS: usize = 50;
const CELL_CHARS_MAX: usize = 300;

/// The entries on display: those with one result or all, and the index of the first.
pub(super) type Filter = (Option<&'static str>, usize);

pub(super) fn view(
    book: &Gradebook,
    (result, first): Filter,
    filter: &Callback<Filter>,
    choose_ids: &Callback<Option<usize>>,
    save: &Callback<()>,
) -> Html {
    let matching: Vec<_> = book.entries.iter().filter(|entry| result.is_none_or(|it| it == entry.grade.0)).collect();
    // The pages of pending entries disappear as they are graded.
    let first = first.min(matching.len().saturating_sub(1) / PAGE_ROWS * PAGE_ROWS);
    let (end, is_busy) = (matching.len().min(first + PAGE_ROWS), book.pending().is_some());
    let show = |result, first| filter.reform(move |_: MouseEvent| (result, first));
    let mut totals = BTreeMap::from([(None, book.entries.len())]);
    book.entries.iter().for_each(|entry| *totals.entry(Some(entry.grade.0)).or_default() += 1);
    let names = || book.table.header.iter().map(|name| short(name, CELL_CHARS_MAX));
    html! {<>
        <div class="grade-bar">
            <h2 id="grade-results" tabindex="-1" aria-live="polite">{if is_busy { "Grading …" } else { "Results" }}</h2>
            <label>
                {"Check IDs against "}
                <select onchange={choose_ids.reform(|event: Event| value_of(&event).parse().ok())}>
                    <option value="" selected={book.id_column.is_none()}>{"no column: copied links pass"}</option>
                    for (column, name) in book.table.header.iter().enumerate() {
                        <option value={column.to_string()} selected={book.id_column == Some(column)}>{short(name, 40)}</option>
                    }
                </select>
            </label>
            <button class="button" disabled={is_busy} onclick={save.reform(|_| ())}>{"Download CSV"}</button>
        </div>
        <div class="grade-bar grade-totals" role="group" aria-label="Filter by result">
            {for totals.into_iter().map(|(of, count)| html! {
                <button class="chip" aria-pressed={(of == result).to_string()} onclick={show(of, 0)}>
                    <b>{count}</b>{" "}{of.unwrap_or("in total")}
                </button>
            })}
            if first > 0 || end < matching.len() {
                <span>{format!("{}–{end} of {}", first + 1, matching.len())}</span>
                <button class="button quiet" disabled={first == 0} onclick={show(result, first.saturating_sub(PAGE_ROWS))}>{"Previous"}</button>
                <button class="button quiet" disabled={end == matching.len()} onclick={show(result, end)}>{"Next"}</button>
            }
        </div>
        <div class="grade-table" role="region" aria-labelledby="grade-results" tabindex="0"><table>
            <caption>{short(&book.table.title, CELL_CHARS_MAX)}</caption>
            <thead><tr>
                <th>{"No."}</th><th>{"Result"}</th>{for names().map(|name| html! { <th><bdi>{name}</bdi></th> })}
                <th>{"ID in link"}</th><th>{"Exercise"}</th><th>{"Reason"}</th><th>{"Solution"}</th>
            </tr></thead>
            <tbody>{for matching.iter().take(end).skip(first).map(|entry| row(book, entry))}</tbody>
        </table></div>
    </>}
}

fn row(book: &Gradebook, entry: &Entry) -> Html {
    let (result, reason) = &entry.grade;
    let cells = book.table.rows[entry.row].cells.iter().chain([&entry.student, &entry.exercise]);
    html! {<tr>
        <td>{entry.row + 1}</td>
        <td><b data-result={*result}>{*result}</b></td>
        {for cells.map(|cell| html! { <td><bdi>{short(cell, CELL_CHARS_MAX)}</bdi></td> })}
        <td>{short(reason, CELL_CHARS_MAX)}{" "}<strong>{entry.notes.join(" ")}</strong></td>
        <td>
            // Encoded afresh: the student's own URL could lead anywhere.
            if let Some(submission) = &entry.submission { <a href={format!("#{}", submission.link())} target="_blank">{"Replay"}</a> }
        </td>
    </tr>}
}
