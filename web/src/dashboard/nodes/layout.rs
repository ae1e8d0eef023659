//! The layout panel: edits weights, zones and the replication, removes nodes, previews and applies the change, and
//! follows rebalancing.

use quorate_api::wording::names;
use quorate_api::{LayoutChanges, LayoutOwner, LayoutResponse, LayoutVersionResponse, PlanResponse};
use quorate_core::limits::REPLICATION_MAX;
use yew::prelude::*;

use super::action::{CHANGE_TIMEOUT_MS, ConfirmButton, ConfirmedAction, failure};
use super::columns::natural;
use super::edits::Edits;
use super::plan;
use crate::dashboard::grid::grid;
use crate::dashboard::health::fetch::Fetched;
use crate::dashboard::health::report::Report;
use crate::dashboard::http::{Error, Request};
use crate::dashboard::notice;
use crate::dashboard::rights::Role;
use crate::dashboard::session::Session;
use crate::platform::browser::value_of;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) session: Session,
    pub(super) report: Fetched<Report>,
    /// The only owner to show. If it is down, the panel opens with the plan for its removal.
    #[prop_or_default]
    pub(super) node: Option<String>,
}

pub(super) enum Msg {
    SetWeight(String, String),
    SetZone(String, String),
    ToggleRemoval(String),
    /// Sets N, R or W, by index.
    SetReplication(usize, String),
    Discard,
    Preview,
    /// The plan for the edits that were current when it was requested.
    Planned(Box<Edits>, Result<PlanResponse, Error>),
    Apply,
    Applied(Result<LayoutVersionResponse, Error>),
}

#[derive(Default)]
pub(super) struct LayoutPanel {
    edits: Edits,
    plan: Option<PlanResponse>,
    is_applying: bool,
    /// The result of the last request: the version that it applied, or the error.
    outcome: Option<Result<u64, String>>,
}

fn layout(context: &Context<LayoutPanel>) -> Option<&LayoutResponse> {
    Some(&context.props().report.value.as_ref()?.layout)
}

fn is_down(report: &Fetched<Report>, node: &str) -> bool {
    report.value.as_ref().and_then(|report| report.nodes.get(node)).is_some_and(|member| member.status == "dead")
}

/// Returns N, R and W.
fn replication(context: &Context<LayoutPanel>) -> Option<[u8; 3]> {
    let numbers = context.props().report.value.as_ref()?.replication.as_ref()?;
    Some([numbers.n, numbers.r, numbers.w])
}

impl Component for LayoutPanel {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let Props { report, node, .. } = context.props();
        if let Some(node) = node.as_ref().filter(|node| is_down(report, node)) {
            context.link().send_message_batch(vec![Msg::ToggleRemoval(node.clone()), Msg::Preview]);
        }
        Self::default()
    }

    /// Withdraws the removal of a node that was down and has returned.
    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        let count = self.edits.removed.len();
        self.edits.removed.retain(|node| !is_down(&old.report, node) || is_down(&context.props().report, node));
        if self.edits.removed.len() < count {
            self.plan = None;
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let session = context.props().session.clone();
        let before = self.edits.clone();
        match msg {
            Msg::SetWeight(node, typed) => drop(self.edits.weights.insert(node, typed)),
            Msg::SetZone(node, typed) => drop(self.edits.zones.insert(node, typed)),
            Msg::ToggleRemoval(node) => {
                if !self.edits.removed.remove(&node) {
                    self.edits.removed.insert(node);
                }
            }
            Msg::SetReplication(index, typed) => self.edits.replication[index] = Some(typed),
            Msg::Discard => self.edits = Edits::default(),
            Msg::Preview => {
                let Some(changes) = self.changes(context) else { return false };
                let edits = Box::new(before.clone());
                let request = Request::post("/api/v1/layout/plan").json(&changes);
                context.link().send_future(async move { Msg::Planned(edits, session.call(request).await) });
            }
            Msg::Planned(edits, _) if *edits != self.edits => return false,
            Msg::Planned(_, Ok(plan)) => (self.plan, self.outcome) = (Some(plan), None),
            Msg::Planned(_, Err(error)) => (self.plan, self.outcome) = (None, Some(Err(format!("No plan: {error}")))),
            Msg::Apply => {
                let Some(changes) = self.changes(context).filter(|_| self.current_plan(context).is_some()) else {
                    return true;
                };
                self.is_applying = true;
                let request = Request::post("/api/v1/layout/apply").json(&changes).timeout_ms(CHANGE_TIMEOUT_MS);
                context.link().send_future(async move { Msg::Applied(session.call(request).await) });
            }
            Msg::Applied(result) => {
                let edits = if result.is_ok() { Edits::default() } else { before };
                let outcome = result.map(|layout| layout.version);
                *self = Self { edits, outcome: Some(outcome.map_err(|error| failure(&error))), ..Self::default() };
                context.props().report.refresh.emit(());
                return true;
            }
        }
        if self.edits != before {
            self.plan = None;
            self.outcome = None;
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { session, node, .. } = context.props();
        let Some(layout) = layout(context) else { return Html::default() };
        let mut owners: Vec<_> =
            layout.owners.iter().filter(|owner| node.as_ref().is_none_or(|node| *node == owner.node_id)).collect();
        owners.sort_by_key(|owner| natural(&owner.node_id));
        let titles = ["Owner", "Weight", "Zone", "Slices synced", "Remove"];
        let headings = html! { for title in titles { <th scope="col">{title}</th> } };
        // A later version, such as a revert, may have undone the change.
        let applied = self.outcome.iter().flatten().find(|version| **version >= layout.version);
        html! {
            <section class="panel layout-editor" aria-label="Layout">
                <h2>{format!("Layout version {}", layout.version)}</h2>
                {progress(context, layout)}
                if owners.is_empty() {
                    <p>{"This node is not an owner in the newest layout."}</p>
                } else {
                    {grid("Owners", headings, owners.into_iter().map(|owner| self.row(context, owner, layout.progress.slices)))}
                    if node.is_none() { {for replication(context).map(|numbers| self.replication_fields(context, numbers))} }
                    {self.controls(context, layout)}
                }
                <div role="status">
                    if let Some(version) = applied { {format!("Applied as layout version {version}.")} }
                </div>
                if let Some(Err(error)) = &self.outcome { <p class="callout critical" role="alert">{error}</p> }
                {notice::read_only(&session.rights, Role::Admin)}
            </section>
        }
    }
}

impl LayoutPanel {
    fn changes(&self, context: &Context<Self>) -> Option<LayoutChanges> {
        self.edits.request(layout(context)?, replication(context)).ok().flatten()
    }

    /// Returns the plan, unless the layout has changed since it was made.
    fn current_plan(&self, context: &Context<Self>) -> Option<&PlanResponse> {
        self.plan.as_ref().filter(|plan| layout(context).is_some_and(|layout| layout.version == plan.base))
    }

    fn row(&self, context: &Context<Self>, owner: &LayoutOwner, slices: u32) -> Html {
        let node = &owner.node_id;
        let is_removed = self.edits.removed.contains(node);
        let on = |message: fn(String, String) -> Msg| {
            let node = node.clone();
            context.link().callback(move |event: InputEvent| message(node.clone(), value_of(&event)))
        };
        let weight = self.edits.weights.get(node).cloned().unwrap_or_else(|| owner.weight.to_string());
        let zone = self.edits.zones.get(node).unwrap_or(&owner.zone).clone();
        let disabled = is_removed || self.is_applying;
        html! {
            <tr key={node.as_str()} class={is_removed.then_some("is-removed")}>
                <th scope="row">{node}</th>
                <td>
                    <input type="number" min="1" max="100" value={weight} oninput={on(Msg::SetWeight)} {disabled}
                        aria-label={format!("Weight of {node}")} />
                </td>
                <td>
                    <input type="text" value={zone} oninput={on(Msg::SetZone)} {disabled} spellcheck="false"
                        aria-label={format!("Zone of {node}")} />
                </td>
                <td>{format!("{} of {slices}", owner.slices_synced)}</td>
                <td>
                    <input type="checkbox" checked={is_removed} oninput={on(|node, _| Msg::ToggleRemoval(node))}
                        disabled={self.is_applying} aria-label={format!("Remove {node}")} />
                </td>
            </tr>
        }
    }

    fn replication_fields(&self, context: &Context<Self>, numbers: [u8; 3]) -> Html {
        let field = |(index, label): (usize, &'static str)| {
            let value = self.edits.replication[index].clone().unwrap_or_else(|| numbers[index].to_string());
            let oninput =
                context.link().callback(move |event: InputEvent| Msg::SetReplication(index, value_of(&event)));
            html! {
                <label>{label}
                    <input type="number" min="1" max={REPLICATION_MAX.to_string()} {value} {oninput} disabled={self.is_applying} />
                </label>
            }
        };
        let labels = ["Replicas N", "Read quorum R", "Write quorum W"];
        html! { <div class="replication-fields">{for labels.into_iter().enumerate().map(field)}</div> }
    }

    fn controls(&self, context: &Context<Self>, layout: &LayoutResponse) -> Html {
        let request = self.edits.request(layout, replication(context));
        let plan = self.current_plan(context);
        let send = |message: fn() -> Msg| context.link().callback(move |_: MouseEvent| message());
        let removed = request.iter().flatten().map(|request| request.remove.as_slice()).find(|nodes| !nodes.is_empty());
        let disabled = self.is_applying || !context.props().session.rights.can_admin();
        html! {<>
            <div class="button-row">
                <button class="button quiet" onclick={send(|| Msg::Preview)} disabled={!matches!(request, Ok(Some(_)))}>
                    {"Preview"}
                </button>
                if self.edits != Edits::default() {
                    <button class="button quiet" onclick={send(|| Msg::Discard)} disabled={self.is_applying}>
                        {"Discard"}
                    </button>
                }
                if let Err(error) = &request { <span class="is-problem" role="alert">{error}</span> }
                if self.plan.is_some() && plan.is_none() && !self.is_applying {
                    <span class="is-problem" role="alert">
                        {"The layout has changed since the plan was made. Preview again."}
                    </span>
                }
            </div>
            if let Some(plan) = plan {
                {plan::view(plan)}
                if let Some(nodes) = removed {
                    <ConfirmButton label={format!("Remove {}", names(nodes))} {disabled}
                        consequence="This applies the plan. A removed node gives up its data, and can only return as a \
                            new member."
                        on_confirm={context.link().callback(|()| Msg::Apply)} />
                } else {
                    <button class="button" onclick={send(|| Msg::Apply)} {disabled}>{"Apply"}</button>
                }
            }
        </>}
    }
}

/// Renders the progress of rebalancing, with a way to revert it.
fn progress(context: &Context<LayoutPanel>, layout: &LayoutResponse) -> Html {
    let Props { session, report, .. } = context.props();
    if layout.active_versions.len() <= 1 {
        return html! { <p class="muted">{"No rebalancing is in progress."}</p> };
    }
    let passed = layout.progress.passed;
    let slices = layout.progress.slices;
    let waiting = match (layout.waits_for.as_slice(), &layout.remedy) {
        ([], _) => String::new(),
        (nodes, None) => format!(" Waiting for {}.", names(nodes)),
        (nodes, Some(_)) => format!(" Blocked by {} (down or unreachable).", names(nodes)),
    };
    let consequence = "This cancels all layout changes in progress, not only the latest, and removes any node that \
        joined during them.";
    html! {
        <div class="rebalancing-progress">
            <p>{format!("Rebalancing: {passed} of {slices} slices have moved.{waiting}")}</p>
            <progress max={slices.to_string()} value={passed.to_string()} aria-label="Slices moved"></progress>
            <ConfirmedAction session={session.clone()} path="/api/v1/layout/revert" label="Revert the changes"
                {consequence} on_done={report.refresh.clone()} />
        </div>
    }
}
