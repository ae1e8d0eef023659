//! Says how to add a node, which only its own command line can do.

use yew::prelude::*;

use crate::dashboard::health::report::Report;

/// The most seeds in the command.
const SEEDS_MAX: usize = 3;

pub(super) fn view(report: &Report) -> Html {
    let owners = report.layout.owners.iter().filter_map(|owner| report.nodes.get(&owner.node_id));
    let mut members: Vec<_> = owners.collect();
    members.sort_by_key(|member| member.error.is_some());
    let seeds: Vec<&str> = members.iter().map(|member| member.address.as_str()).take(SEEDS_MAX).collect();
    let is_local = seeds.iter().all(|seed| ["127.", "localhost:", "[::1]:"].iter().any(|host| seed.starts_with(host)));
    let place = if is_local { "--port PORT" } else { "--listen ADDRESS" };
    let region = if report.regions.is_empty() { "" } else { " --region REGION" };
    let command = format!("quorate serve --node-id NAME{region} {place} --seed-nodes {}", seeds.join(","));
    html! {
        <section class="panel join-panel" aria-label="Add a node">
            <h2>{"Add a node"}</h2>
            <p>{"Start it with a new name and an empty data directory. It then takes over its share of the keys."}</p>
            <p><code>{command}</code></p>
            <p class="muted">
                {"If the other nodes have "}<code>{"--cluster"}</code>
                {", TLS, tokens or a peer secret, it needs the same. "}
                <a href="./manual/docs/membership.html#rebalancing-and-decommissioning">{"Manual"}</a>
            </p>
        </section>
    }
}
