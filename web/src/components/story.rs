//! Renders the story, the run's notable events as sentences: the inspector's list, the newest line for the status
//! line, and the announcement for screen readers.

use std::time::Duration;

use quorate_core::event::EventKind;
use quorate_core::membership::ChangeKind;
use quorate_core::time::Time;
use quorate_core::view::OperationView;
use yew::prelude::*;

use crate::components::chips;
use crate::model::freshness::Sight;
use crate::model::{Model, Selection, explain, traffic};
use crate::text::format;
use crate::text::story::{Line, PAUSE, Tone};
use crate::views::common::msg::{Dispatch, ViewMsg, select};

/// Returns the announcement for screen readers. In order of preference: the remark, the explanation of the
/// selected operation while paused, the narration, or the newest line of the story.
#[must_use]
pub(crate) fn spoken(model: &Model, remark: Option<&str>) -> String {
    remark
        .map(Into::into)
        .or_else(|| explanation(model))
        .or_else(|| model.pacing.sentence.clone())
        .or_else(|| newest_line(model))
        .unwrap_or_default()
}

/// Renders the sentence under the stage: the narration, or else the newest line, or `fallback` before any action.
pub(crate) fn narration(model: &Model, fallback: &str) -> Html {
    let pacing = &model.pacing;
    let newest = || (pacing.can_undo || model.is_real).then(|| newest_line(model)).flatten();
    let sentence = pacing.sentence.clone().or_else(|| newest().map(|line| format::sentence(&line) + "."));
    html! {
        <p class="narration" data-resting={pacing.is_resting.to_string()}>
            {skipped(pacing.skipped)}<span class="narrated">{chips::text(model, sentence.as_deref().unwrap_or(fallback))}</span>
        </p>
    }
}

/// Renders the label for skipped time.
pub(crate) fn skipped(time: Option<Duration>) -> Html {
    html! { if let Some(time) = time { <span class="skipped">{format::duration(time)}{" later"}</span>{" "} } }
}

fn explanation(model: &Model) -> Option<String> {
    let operation = model.selected_operation().filter(|_| !model.playback.playing)?;
    explain::operation(model, operation).into_iter().next().map(|account| account.answer)
}

/// Returns the newest line. Includes the user's own requests, but not those of a workload or a real cluster.
fn newest_line(model: &Model) -> Option<String> {
    let has_crowd = model.is_real || model.playback.workload.is_some();
    entries(model, !has_crowd).first().map(|entry| format!("{} at {}", entry.text, format::moment(entry.at)))
}

/// A line of the list and the selection that it links to.
struct Entry {
    key: String,
    at: Time,
    text: String,
    class: &'static str,
    leads_to: Option<Selection>,
}

impl Entry {
    fn of(line: &Line) -> Self {
        let class = match line.tone {
            Tone::Action => "deed",
            Tone::Bad => "bad",
            Tone::Good => "good",
            Tone::Plain => "plain",
        };
        let leads_to = line.event.map(Selection::Event);
        Self { key: line.number.to_string(), at: line.at, text: line.text.clone(), class, leads_to }
    }
}

/// Returns the lines, newest first. Omits cluster bootstrap, whose events are too many and too fast to read.
fn entries(model: &Model, with_requests: bool) -> Vec<Entry> {
    if model.playback.settling {
        return Vec::new();
    }
    let lines = if with_requests { model.story.with_requests() } else { model.story.newest_first().collect() };
    let mut entries = stale_reads(model, with_requests);
    entries.extend(lines.into_iter().filter(|line| is_in_focus(model, line)).map(Entry::of));
    entries.retain(|entry| entry.at >= model.playback.begin);
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.at));
    entries
}

/// Returns false for a line about traffic that the lesson hides. A node's death or return is shown regardless, because
/// it changes where requests go.
fn is_in_focus(model: &Model, line: &Line) -> bool {
    let event = || model.trace.log().find(line.event?);
    model.focus.traffic.is_none()
        || event().is_none_or(|event| match &event.kind {
            EventKind::MemberChanged { change } if matches!(change.kind, ChangeKind::Died | ChangeKind::Revived) => {
                true
            }
            kind => model.focus.shows_traffic(traffic::of_event(kind)),
        })
}

/// Returns lines for stale reads; only the first of each streak unless `with_requests`. No event reports these, because
/// no node can detect them.
fn stale_reads(model: &Model, with_requests: bool) -> Vec<Entry> {
    let reads = model.operations.values().filter(|read| Sight::is_old(read, &model.operations));
    let mut reads: Vec<_> = reads.filter_map(|read| Some((read.ended_at?, read))).collect();
    reads.sort_by_key(|(at, _)| *at);
    let mut before = None;
    reads.retain(|(at, _)| before.replace(*at).is_none_or(|before| with_requests || at.since(before) >= PAUSE));
    let entry = |(at, read): (Time, &OperationView)| Entry {
        key: format!("read {}", read.id),
        at,
        text: format!("{} read a stale value of {}", read.client, format::short(read.key.as_str(), 24)),
        class: "bad",
        leads_to: Some(Selection::Operation(read.id)),
    };
    reads.into_iter().map(entry).collect()
}

/// Renders the list, newest first, with a toggle for individual requests.
pub(crate) fn list(model: &Model, dispatch: &Dispatch, with_requests: &UseStateHandle<bool>) -> Html {
    let entries = entries(model, **with_requests);
    let (setter, is_on) = (with_requests.setter(), **with_requests);
    let onclick = move |_| setter.set(!is_on);
    html! {
        <section class="happened">
            <div class="happened-head">
                <h2>{"What happened"}</h2>
                <button class="family" aria-pressed={with_requests.to_string()} {onclick}
                    title="Also show requests, replica writes and hints">{"requests"}</button>
            </div>
            <div class="story-scroll" tabindex="0" role="region" aria-label="What happened, newest first">
                if entries.is_empty() { <p class="quiet-text">{"Nothing yet."}</p> }
                <ol class="story">{for entries.iter().map(|entry| row(entry, dispatch))}</ol>
            </div>
        </section>
    }
}

fn row(entry: &Entry, dispatch: &Dispatch) -> Html {
    let text = match entry.leads_to.clone() {
        Some(selection) => html! { <button class="told" onclick={select(dispatch, selection)}>{&entry.text}</button> },
        None => html! { <span class="told">{&entry.text}</span> },
    };
    html! { <li class={entry.class} key={entry.key.clone()}>{text}<span class="time">{format::moment(entry.at)}</span></li> }
}

/// Renders the newest notable line. Clicking it shows the list.
pub(crate) fn newest(model: &Model, dispatch: &Dispatch) -> Html {
    let entries = entries(model, false);
    let Some(entry) = entries.first() else { return html! {} };
    let onclick = dispatch.reform(|_: MouseEvent| ViewMsg::Inspect(Selection::Nothing));
    html! {
        <button class={classes!("newest", entry.class)} {onclick} title="What happened">
            <span class="told">{&entry.text}</span><span class="time">{format::moment(entry.at)}</span>
        </button>
    }
}
