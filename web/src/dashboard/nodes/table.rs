//! The table of nodes, which can be sorted and filtered.

use yew::prelude::*;

use super::columns::{Column, Row};
use crate::dashboard::grid::grid;
use crate::dashboard::health::fetch::Fetched;
use crate::dashboard::health::report::Report;
use crate::dashboard::route::Route;
use crate::platform::browser::value_of;

/// The number of nodes above which the table has a filter, and lists problems first.
const SHORT_TABLE_MAX: usize = 8;

/// The table's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The cluster's health.
    pub(crate) report: Fetched<Report>,
}

/// Renders the table.
#[component]
pub(crate) fn NodeTable(props: &Props) -> Html {
    let chosen_order = use_state_eq(|| None::<(Column, bool)>);
    let filter = use_state_eq(String::new);
    let Some(report) = &props.report.value else { return Html::default() };
    let is_long = report.nodes.len() > SHORT_TABLE_MAX;
    let by_name = if report.regions.is_empty() { Column::Node } else { Column::Region };
    let (sorted_by, is_descending) = chosen_order.unwrap_or((if is_long { Column::State } else { by_name }, false));
    let mut rows = Row::all(report);
    rows.retain(|row| !is_long || row.matches(&filter));
    rows.sort_by(
        |one, other| if is_descending { other.compare(one, sorted_by) } else { one.compare(other, sorted_by) },
    );
    let heading = |column: Column| {
        let order = (column == sorted_by).then_some(if is_descending { "descending" } else { "ascending" });
        let chosen_order = chosen_order.clone();
        let onclick = move |_| chosen_order.set(Some((column, column == sorted_by && !is_descending)));
        html! {
            <th scope="col" class={column.is_numeric().then_some("number")} aria-sort={order}>
                <button {onclick}>{column.title()}</button>
            </th>
        }
    };
    let oninput = {
        let filter = filter.clone();
        move |event: InputEvent| filter.set(value_of(&event))
    };
    html! {
        <section class={classes!("panel", "node-table", props.report.error.is_some().then_some("is-stale"))}>
            if is_long {
                <div class="node-filter">
                    <input type="search" aria-label="Filter nodes" placeholder="Filter by name, state, zone…"
                        value={(*filter).clone()} {oninput} />
                    <span class="muted" role="status">{format!("{} of {} nodes", rows.len(), report.nodes.len())}</span>
                </div>
            }
            {grid("Nodes", Html::from_iter(Column::of(report).map(heading)), rows.iter().map(|found| row(report, found)))}
        </section>
    }
}

fn row(report: &Report, row: &Row<'_>) -> Html {
    let cell = |column: Column| {
        let class = classes!(column.is_numeric().then_some("number"), row.is_problem(column).then_some("is-problem"));
        html! { <td {class} data-column={column.title()}>{known(row.text(column))}</td> }
    };
    html! {
        <tr key={row.name} data-node={row.name.to_owned()}>
            <th scope="row"><a class="member-link" href={Route::node(row.name).href()}>{row.name}</a></th>
            {for Column::of(report).skip(1).map(cell)}
        </tr>
    }
}

/// Renders a value, or marks it as unknown.
pub(super) fn known(text: Option<String>) -> Html {
    text.map_or_else(|| html! { <span class="muted is-unknown">{"unknown"}</span> }, Html::from)
}
