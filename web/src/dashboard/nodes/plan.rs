//! The preview of a layout change: each node's share before and after, and the data that would move.

use quorate_api::wording::{agree, names, percent};
use quorate_api::{PlanNode, PlanResponse, PlanTransfer};
use yew::prelude::*;

use super::columns::natural;
use crate::dashboard::grid::grid;
use crate::text::format;

/// Renders a plan.
pub(super) fn view(plan: &PlanResponse) -> Html {
    let PlanResponse { replication, warnings, waits_for, .. } = plan;
    let changes = |node: &&PlanNode| {
        node.takes.ranges + node.gives.ranges > 0 || (node.share_after_percent - node.share_before_percent).abs() > 0.05
    };
    let mut moving: Vec<&PlanNode> = plan.nodes.iter().filter(changes).collect();
    moving.sort_by_key(|node| natural(&node.node_id));
    let headings = html! {<>
        <th scope="col">{"Node"}</th>
        for title in ["Data share", "Receives", "Gives up"] { <th scope="col" class="number">{title}</th> }
    </>};
    html! {
        <div class="layout-plan">
            <h3>
                {format!("Plan for layout version {}", plan.version)}
                <span class="muted">{" · nothing has moved yet"}</span>
            </h3>
            if let Some(to) = replication {
                <p>{format!("The replication would become N={} R={} W={}.", to.n, to.r, to.w)}</p>
            }
            if moving.is_empty() && replication.is_some() {
                <p>{"No range would change its owners. They would compare their replicas, and copy what they lack."}</p>
            } else if moving.is_empty() {
                <p>{"No data would move."}</p>
            } else {
                {grid("Planned changes", headings, moving.into_iter().map(row))}
            }
            for warning in warnings { <p class="callout warning">{warning}</p> }
            if !waits_for.is_empty() {
                <p class="callout warning">
                    {format!(
                        "This change cannot complete without {}, which {} down or unreachable.",
                        names(waits_for),
                        agree(waits_for, "is", "are"),
                    )}
                </p>
            }
        </div>
    }
}

fn row(node: &PlanNode) -> Html {
    html! {
        <tr>
            <th scope="row">{&node.node_id}</th>
            <td class="number">{format!("{:.1} % → {:.1} %", node.share_before_percent, node.share_after_percent)}</td>
            <td class="number">{transfer(&node.takes)}</td>
            <td class="number">{transfer(&node.gives)}</td>
        </tr>
    }
}

fn transfer(transfer: &PlanTransfer) -> String {
    match transfer.bytes {
        _ if transfer.ranges == 0 => "nothing".into(),
        Some(bytes) => format!("{}, about {}", percent(transfer.percent), format::bytes(bytes)),
        None => percent(transfer.percent),
    }
}
