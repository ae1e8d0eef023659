//! The table of regions, with the backlog for each.

use std::time::Duration;

use quorate_api::RegionHealth;
use quorate_api::wording::{names, number};
use yew::prelude::*;

use crate::dashboard::grid::grid;
use crate::dashboard::health::report::Report;
use crate::text::format;

/// The lag from which a region is marked. A healthy link confirms a write within 2 s.
const LAGGING: Duration = Duration::from_secs(10);

/// Renders the table. Empty if there is only one region.
pub(super) fn view(report: &Report) -> Html {
    let headings = html! {<>
        <th scope="col">{"Region"}</th>
        for title in ["Lag", "Pending keys", "Replicas", "Owners alive"] { <th scope="col" class="number">{title}</th> }
        <th scope="col">{"Nodes"}</th>
    </>};
    html! {
        if let Some(own) = report.region_of(&report.queried_through) {
            <section class="panel region-table">
                {grid("Regions", headings, report.regions.iter().map(row))}
                <p class="muted">
                    {"Pending keys are writes that the region has yet to confirm, counted once per replica that holds them. "}
                    {format!("The counts of eventual keys above cover only {own}, the region of {}.", report.queried_through)}
                </p>
            </section>
        }
    }
}

fn row(region: &RegionHealth) -> Html {
    let lag = Duration::from_millis(region.lag_ms);
    // The nodes that did not respond may hold any number of writes for this region.
    let is_complete = region.missing_reports.is_empty();
    let at_least = if is_complete { "" } else { "at least " };
    let (lag_text, pending) = match region.pending_keys {
        0 if is_complete => ("none".into(), number(0)),
        0 => ("unknown".into(), "unknown".into()),
        keys if lag >= LAGGING => {
            (format!("{at_least}{}, lagging", format::roughly(lag)), format!("{at_least}{}", number(keys)))
        }
        keys => (format!("{at_least}{}", format::duration(lag)), format!("{at_least}{}", number(keys))),
    };
    let is_lagging = lag >= LAGGING || !is_complete;
    let cell = |title: &'static str, is_problem: bool, text: String| {
        html! { <td class={classes!("number", is_problem.then_some("is-problem"))} data-column={title}>{text}</td> }
    };
    html! {
        <tr key={region.name.clone()} data-region={region.name.clone()}>
            <th scope="row">{&region.name} if region.home { <span class="muted">{" home"}</span> }</th>
            {cell("Lag", is_lagging, lag_text)}
            {cell("Pending keys", is_lagging, pending)}
            {cell("Replicas", false, region.in_effect.n.to_string())}
            {cell("Owners alive", region.alive < region.owners, format!("{} of {}", region.alive, region.owners))}
            <td data-column="Nodes">{names(&region.nodes)}</td>
        </tr>
    }
}
