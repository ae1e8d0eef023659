//! A chart of how soon reads see an acknowledged write: measured in this run, and predicted for a fault-free cluster.

use quorate_sim::{ConsistencyOptions, Setting};
use yew::prelude::*;

use super::chart::{HEIGHT, WIDTH, edges};
use crate::model::freshness::{Freshness, expected};
use crate::model::metrics::path;

/// The chart's properties.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct Props {
    /// The measured freshness.
    pub(crate) freshness: Freshness,
    /// The inputs for the prediction. Only a simulated run has them, since its network latencies are known.
    pub(crate) expected_for: Option<(Setting, ConsistencyOptions)>,
}

/// Renders the chart, or nothing before the first read.
#[component]
pub(crate) fn FreshnessChart(props: &Props) -> Html {
    let Props { freshness, expected_for } = props;
    let expected = use_memo(expected_for.clone(), |expected_for| {
        expected_for.as_ref().map(|(setting, consistency)| expected(setting, *consistency))
    });
    if freshness.is_empty() {
        return html! {};
    }
    let mark = |(place, text): (f64, &'static str)| html! { <span style={format!("left:{place:.1}%")}>{text}</span> };
    html! {
        <figure class="chart freshness">
            <figcaption><span>{"Reads that see the newest write, by the time since it was acknowledged"}</span></figcaption>
            <svg viewBox={format!("0 -1 {WIDTH} {}", HEIGHT + 2.0)} preserveAspectRatio="none"
                role="img" aria-label={freshness.summary()}>
                {edges()}
                if let Some(expected) = &*expected {
                    <path class="series second" d={path(expected, WIDTH, HEIGHT, 100.0)} />
                }
                <path class="series" d={path(&freshness.series(), WIDTH, HEIGHT, 100.0)} />
            </svg>
            <span class="chart-most">{"100 %"}</span>
            <p class="chart-axis" aria-hidden="true">{for Freshness::axis().into_iter().map(mark)}</p>
            <p class="quiet-text">
                {freshness.summary()}
                {expected.as_deref().map(at_once)}
            </p>
        </figure>
    }
}

/// Describes the dashed line and its first value.
fn at_once(expected: &[Option<f64>]) -> String {
    let share = expected.first().copied().flatten().unwrap_or(100.0);
    format!(" Dashed: expected without faults, at the current quorums; within 1 ms {share:.0}\u{a0}% see it.")
}
