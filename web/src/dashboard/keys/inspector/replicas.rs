//! The version of an eventual key on each replica. Polling it transfers no values, and reveals writes by other clients.

use std::rc::Rc;

use quorate_api::{Replica, ReplicasResponse, encoded};
use yew::prelude::*;

use crate::dashboard::grid::grid;
use crate::dashboard::keys::model::clock::{now_ms, time_text};
use crate::dashboard::poll::use_poll;
use crate::dashboard::route::Route;
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;
use crate::model::node_status::Failures;
use crate::text::format;

/// The polling interval. It exceeds the time for which the node waits for the replicas.
const POLL_MS: u32 = 5_000;

/// The properties of the table.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The key.
    pub(crate) name: AttrValue,
    /// A number that changes when the replicas should be polled at once.
    pub(crate) writes: u32,
    /// Called with each report.
    pub(crate) on_report: Callback<Rc<ReplicasResponse>>,
}

/// Renders the table.
#[component]
pub(crate) fn Replicas(props: &Props) -> Html {
    let failures = use_context::<Failures>().unwrap_or_default();
    let report = use_state(|| None::<Result<(Rc<ReplicasResponse>, f64), String>>);
    let request = use_mut_ref(|| None::<Task>);
    let setter = report.setter();
    let session = props.session.clone();
    let on_report = props.on_report.clone();
    let path = format!("/api/v1/replicas?key={}", encoded(&props.name));
    use_poll((session.clone(), props.writes), POLL_MS, move || {
        let session = session.clone();
        let path = path.clone();
        let setter = setter.clone();
        let on_report = on_report.clone();
        *request.borrow_mut() = Some(Task::spawn(async move {
            let result = session.get::<ReplicasResponse>(&path).await.map(Rc::new);
            result.iter().for_each(|report| on_report.emit(report.clone()));
            setter.set(Some(result.map(|report| (report, now_ms())).map_err(|error| error.to_string())));
        }));
    });
    let headings = html! { <><th>{"Node"}</th><th>{"State"}</th><th>{"Version vector"}</th></> };
    let content = match &*report {
        None => html! { <p class="key-note">{"Querying the replicas…"}</p> },
        Some(Err(reason)) => html! { <p class="key-note">{format!("Unknown: {reason}.")}</p> },
        Some(Ok((report, at_ms))) => html! {<>
            {grid("Replicas", headings, report.replicas.iter().map(|replica| row(replica, report, &failures)))}
            <p class="key-note">{format!("Compared among the replicas that responded at {}.", time_text(*at_ms))}</p>
        </>},
    };
    html! { <section class="key-replicas"><h3>{"Replicas"}</h3>{content}</section> }
}

fn row(replica: &Replica, report: &ReplicasResponse, failures: &Failures) -> Html {
    let failure = failures.get(&replica.node_id).map(|state| state.label());
    let error = replica.error.as_deref().map(|error| failure.unwrap_or(error));
    let vector = replica.vector_clock.as_ref().map_or_else(
        || "unknown".into(),
        |vector| {
            let entries: Vec<String> = vector.clocks.iter().map(|(node, count)| format!("{node}: {count}")).collect();
            format!("{{{}}}", entries.join(", "))
        },
    );
    let is_behind = replica.state != "up_to_date";
    let unknown = report.replicas.iter().filter(|other| other.state == "unknown").count();
    let is_alone = unknown > 0 && unknown + 1 == report.replicas.len();
    let state = if is_alone && !is_behind { "the only response".into() } else { replica.state.replace('_', " ") };
    let state = match replica.values {
        Some(0) if replica.state != "missing" => format!("{state}, no value"),
        Some(count @ 2..) => format!("{state}, {count} concurrent values"),
        _ => state,
    };
    let hint = |(holder, count): (&String, &u64)| {
        let text = format!("{holder} holds {} for this node, counting all keys", format::count(*count, "hint"));
        html! { <span class="key-facts">{text}</span> }
    };
    html! {
        <tr>
            <td><a href={Route::node(&replica.node_id).href()}>{&replica.node_id}</a></td>
            <td>
                <span class={classes!(is_behind.then_some("warn"))}>{state}</span>
                if let (Some(kind), Some(value)) = (replica.crdt_type, &replica.value) {
                    <span class="key-facts">{format!("{} {}", kind.name(), format::short(value.0.get(), 80))}</span>
                }
                if let Some(error) = error { <span class="key-facts">{error}</span> }
                {for replica.hints.iter().filter(|_| is_behind).map(hint)}
            </td>
            <td class="mono">{vector}</td>
        </tr>
    }
}
