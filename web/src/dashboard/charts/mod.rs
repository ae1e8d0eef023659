//! The charts of requests, errors, latency and hints in the last 15 minutes, for the cluster or for one node.

mod series;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::wording::names;
use quorate_api::{HistoryResponse, encoded};
use web_sys::Element;
use yew::prelude::*;

use self::series::{HEIGHT, Metric};
use super::health::fetch::use_fetch;
use super::session::Session;
use crate::platform::browser::value_of;
use crate::text::format;

/// The charts' properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The number of nodes that each poll queries, which sets how often it is made.
    pub(crate) nodes: usize,
    /// The only node to show; `None` for the sum of all.
    #[prop_or_default]
    pub(crate) node: Option<String>,
    /// The seconds since nodes went down, which the charts mark.
    #[prop_or_default]
    pub(crate) failure_ages_s: Vec<u64>,
}

/// Renders the four charts, which share one cursor.
#[component]
pub(crate) fn Charts(props: &Props) -> Html {
    let query = props.node.as_ref().map(|node| format!("?node={}", encoded(node))).unwrap_or_default();
    let interval_ms = u32::try_from(300 * props.nodes).unwrap_or(u32::MAX).max(5_000);
    let fetched =
        use_fetch::<HistoryResponse>(&props.session, Some(format!("/api/v1/cluster/history{query}")), interval_ms);
    let cursor = use_state_eq(|| None::<usize>);
    let empty = HistoryResponse { interval_s: 5, ..HistoryResponse::default() };
    let history = fetched.value.as_deref().unwrap_or(&empty);
    let marks = series::marks(history, &props.failure_ages_s);
    let note = match (&fetched.error, &fetched.value) {
        (Some(error), Some(_)) => Some(format!("These charts are stale: {error}.")),
        (Some(error), None) => Some(format!("The history could not be loaded: {error}.")),
        (None, _) => missing(history),
    };
    html! {
        <section class={classes!("history-charts", fetched.error.is_some().then_some("is-stale"))}
            aria-label="The last 15 minutes">
            for metric in Metric::ALL { {chart(metric, history, &marks, &cursor)} }
            if let Some(note) = note {
                <p class="muted">{note}if !marks.is_empty() { {" A dashed line marks a loss of contact."} }</p>
            }
        </section>
    }
}

/// Names the nodes that the charts leave out, by reason.
fn missing(history: &HistoryResponse) -> Option<String> {
    let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, reason) in &history.missing {
        let reason = if reason.starts_with("not queried") { "down or unreachable" } else { reason };
        by_reason.entry(reason).or_default().push(node);
    }
    let groups: Vec<_> = by_reason.iter().map(|(reason, nodes)| format!("{} ({reason})", names(nodes))).collect();
    (!groups.is_empty()).then(|| format!("The charts have no data from {}.", names(&groups)))
}

fn chart(metric: Metric, history: &HistoryResponse, marks: &str, cursor: &UseStateHandle<Option<usize>>) -> Html {
    let values = metric.series(history);
    let width = series::width(history);
    let peak = values.iter().flatten().copied().reduce(f64::max);
    let top = series::ceiling(peak.unwrap_or(0.0));
    let (line, area) = series::paths(&values, width, top);
    let age = cursor.unwrap_or(0);
    let newest = width - 1;
    let (figure, beside) = metric.reading(history, age);
    let moment = moment(history, age);
    let summary = peak.map_or_else(|| "no data".into(), |peak| format!("peak {}", metric.format(peak)));
    let [slid, hovered, left, blurred] = [(); 4].map(|()| cursor.setter());
    let oninput =
        move |event: InputEvent| slid.set(value_of(&event).parse().ok().and_then(|at| newest.checked_sub(at)));
    let onpointermove = move |event: PointerEvent| {
        let share =
            f64::from(event.offset_x()) / f64::from(event.target_unchecked_into::<Element>().client_width().max(1));
        hovered.set(Some(((1.0 - share.clamp(0.0, 1.0)) * newest as f64).round() as usize));
    };
    html! {
        <figure class="panel history-chart" data-metric={metric.title()}>
            <figcaption><h2>{metric.title()}</h2><span class="muted">{&summary}</span></figcaption>
            <p><b>{&figure}</b>{" "}<span class="muted">{&beside}</span></p>
            <div class="trend-plot">
                if peak.is_some() { <span aria-hidden="true">{metric.format(top)}</span> }
                <svg viewBox={format!("0 0 {newest} {HEIGHT}")} preserveAspectRatio="none" aria-hidden="true">
                    <path class="trend-area" d={area} />
                    <path class="trend-mark" d={marks.to_owned()} />
                    <path class="trend-line" d={line} />
                    if cursor.is_some() {
                        <path class="trend-cursor" d={format!("M{} 0V{HEIGHT}", newest.saturating_sub(age))} />
                    }
                </svg>
                // An invisible slider makes each value available to the keyboard and to screen readers.
                <input type="range" min="0" max={newest.to_string()} value={newest.saturating_sub(age).to_string()}
                    aria-label={format!("{} in the last 15 minutes, {summary}", metric.title())}
                    aria-valuetext={format!("{moment}: {figure} {beside}")}
                    {oninput} {onpointermove} onpointerleave={move |_| left.set(None)} onblur={move |_| blurred.set(None)} />
            </div>
            <div class="trend-axis" aria-hidden="true">
                <span>{if age == 0 { "15 min ago" } else { "" }}</span><span>{moment}</span>
            </div>
        </figure>
    }
}

/// Describes an interval's age, and says so if some nodes have no data for it.
fn moment(history: &HistoryResponse, age: usize) -> String {
    let ago = match history.interval_s * age as u64 {
        0 => "now".into(),
        seconds @ ..120 => format!("{seconds} s ago"),
        seconds => format!("{} ago", format::duration(Duration::from_secs(seconds))),
    };
    let all = history.nodes.len() + history.missing.len();
    match history.intervals.get(age) {
        Some(Some(interval)) if interval.nodes < all => format!("{ago}, {} of {all} nodes", interval.nodes),
        _ => ago,
    }
}
