//! The details of one node: all that it reported, its charts, and its place in the layout.

use quorate_api::MemberHealth;
use quorate_api::wording::{count, names, number};
use yew::prelude::*;

use super::columns::{Column, Row};
use super::layout::LayoutPanel;
use super::table::known;
use crate::dashboard::charts::Charts;
use crate::dashboard::health::Health;
use crate::dashboard::health::report::Report;
use crate::dashboard::route::Route;
use crate::dashboard::session::Session;

type Fact = (&'static str, Option<String>);

pub(super) fn view(session: &Session, health: &Health, report: &Report, name: &str) -> Html {
    let back = html! { <a href={Route::Nodes(None).href()}>{"All nodes"}</a> };
    let Some(row) = Row::all(report).into_iter().find(|row| row.name == name) else {
        return html! {
            <p class="callout">
                {format!("According to {}, {name} is not in the cluster. ", report.queried_through)}{back}
            </p>
        };
    };
    let problem = match (&row.member.error, &row.member.not_ready_reason) {
        _ if row.state.is_down() => Some(format!("{} has no status from {name}.", report.queried_through)),
        (Some(error), _) => Some(format!("{} has no status from {name} ({error}).", report.queried_through)),
        (None, Some(Some(reason))) => Some(format!("{name} is not ready: {reason}.")),
        _ => None,
    };
    let cells =
        |columns: &[Column]| columns.iter().map(|column| (column.title(), row.text(*column))).collect::<Vec<Fact>>();
    let region = cells(if report.regions.is_empty() { &[] } else { &[Column::Region] });
    let process = [region, cells(&[Column::Address, Column::Zone, Column::Uptime]), process_facts(row.member)].concat();
    let store = [cells(&[Column::Share, Column::Keys, Column::Disk]), store_facts(row.member)].concat();
    let cluster = [cells(&[Column::Raft]), cluster_facts(row.member)].concat();
    html! {
        <div class="node-details" key={name}>
            <div class="node-heading">
                <h2>{name}</h2>
                <span class={classes!(row.is_problem(Column::State).then_some("is-problem"))}>
                    {row.text(Column::State)}
                </span>
                {back}
            </div>
            if let Some(problem) = problem { <p class="callout warning">{problem}</p> }
            <div class="node-facts">
                {facts("Process", process)}{facts("Storage", store)}{facts("Its view of the cluster", cluster)}
            </div>
            if !row.state.is_down() { <Charts session={session.clone()} nodes={1} node={Some(name.to_owned())} /> }
            <LayoutPanel session={session.clone()} report={health.report.clone()} node={Some(name.to_owned())} />
        </div>
    }
}

fn facts(title: &'static str, facts: Vec<Fact>) -> Html {
    html! {
        <section class="panel">
            <h2>{title}</h2>
            <dl>for (name, value) in facts { <dt>{name}</dt><dd>{known(value)}</dd> }</dl>
        </section>
    }
}

fn process_facts(member: &MemberHealth) -> Vec<Fact> {
    let collection = member.collection.as_ref();
    vec![
        ("Version", member.build()),
        ("Clock skew", collection.map(|collection| format!("{} ms", collection.clock_off_ms))),
        ("Status returned in", member.responded_in_ms.map(|took| format!("{took} ms"))),
    ]
}

fn store_facts(member: &MemberHealth) -> Vec<Fact> {
    let engine = member.storage().map(|storage| match &storage.durability {
        Some(durability) => format!("{}, durability {durability}", storage.engine),
        None => storage.engine.clone(),
    });
    let held = member.hints.as_ref().map(|hints| match hints.total {
        0 => "0".into(),
        total => format!("{} for {}", number(total), names(&hints.targets.keys().collect::<Vec<_>>())),
    });
    vec![
        ("Engine", engine),
        ("Hints that it holds", held),
        ("Hints pending for it", Some(number(member.lag.hints_for_it))),
    ]
}

fn cluster_facts(member: &MemberHealth) -> Vec<Fact> {
    let cluster = member.cluster.as_ref();
    let strong = member.strong_keys.as_ref();
    vec![
        ("Raft leader", strong.map(|strong| strong.leader.clone().unwrap_or_else(|| "none known".into()))),
        ("Strong revision", strong.map(|strong| strong.revision.map_or_else(|| "no replica".into(), number))),
        (
            "Members",
            cluster.map(|seen| {
                format!("{} alive, {} suspected, {} down or unreachable", seen.alive, seen.suspected, seen.dead)
            }),
        ),
        ("Layout version", member.layout_version.map(number)),
        ("In flight", member.load.as_ref().map(|load| count(load.requests.http as u64, "HTTP request"))),
    ]
}
