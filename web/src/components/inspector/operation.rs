//! The inspector for an operation: the request, when each replica responded, and when the quorum was reached.

use std::time::Duration;

use quorate_core::event::OperationKind;
use quorate_core::id::NodeId;
use quorate_core::time::Time;
use quorate_core::view::{OperationView, OutcomeView, VoteView};
use yew::prelude::*;

use crate::components::node_disc::disc;
use crate::model::freshness::Sight;
use crate::model::{Model, Selection, StageView, explain};
use crate::text::format;
use crate::views::common::icon::Sign;
use crate::views::common::msg::{Dispatch, ViewMsg, select};

/// The width of a vote's track, in pixels.
const TRACK: f64 = 138.0;

/// Renders the inspector for an operation.
pub(super) fn panel(model: &Model, operation: &OperationView, dispatch: &Dispatch) -> Html {
    let key = format::short(operation.key.as_str(), 28);
    let select_key = select(dispatch, Selection::Key(operation.key.clone()));
    let show_logs = dispatch.reform(|_: MouseEvent| ViewMsg::Show(StageView::Raft));
    html! {
        <>
            <p class="eyebrow"><span>{"Operation"}</span><span>{&operation.client}</span></p>
            <p class="title">{Sign::Client.icon()}{format::operation_verb(operation)}{" "}
                if operation.is_strong { {key} } else { <button class="key-link" onclick={select_key}>{key}</button> }
            </p>
            <p class="sub">{format!("from {} to {} at {}", operation.client, operation.node, format::moment(operation.started_at))}
                {via(operation)}</p>
            if let Some(value) = &operation.value { <p class="value mono"><ins>{format::short(value, 120)}</ins></p> }
            if operation.is_strong { {strong_headline(operation)} } else { {headline(model, operation)}{votes(model, operation)} }
            {ending(model, operation)}
            {super::explanation::accounts(&explain::operation(model, operation), dispatch)}
            if operation.is_strong && model.stage != StageView::Raft {
                <div class="actions"><button class="button quiet" onclick={show_logs}>{"Show the logs"}</button></div>
            }
            if let Some(key) = model.watched_key().filter(|_| !operation.is_strong) {
                <section>
                    <h2>{"Current replicas"}</h2>
                    <p class="quiet-text">{super::key::summary(model, key)}</p>
                    {super::key::replicas(model, key)}
                </section>
            }
        </>
    }
}

/// Renders the latency and the revision of an operation on a strong key, which has no replica votes.
fn strong_headline(operation: &OperationView) -> Option<Html> {
    let took = format::duration(operation.ended_at?.since(operation.started_at));
    let revision = operation.revision.map(|revision| html! { <span>{format!("revision {revision}")}</span> });
    Some(html! { <p class="big"><b>{format!("+{took}")}</b>{revision}</p> })
}

fn via(operation: &OperationView) -> Option<String> {
    let coordinator = operation.coordinator.as_ref().filter(|node| **node != operation.node)?;
    Some(format!(", {} by {coordinator}", if operation.is_strong { "led" } else { "coordinated" }))
}

fn headline(model: &Model, operation: &OperationView) -> Html {
    let replication = model.replication();
    let (letter, wanted) = match operation.operation {
        OperationKind::Get => ("R", replication.r),
        OperationKind::Put | OperationKind::Delete => ("W", replication.w),
    };
    let wanted = operation.quorum.unwrap_or_else(|| wanted.get());
    let decisive = operation.votes.iter().find(|vote| vote.decisive);
    match decisive {
        Some(vote) => {
            let elapsed = format::duration(vote.at.since(operation.started_at));
            html! { <p class="big"><b>{format!("+{elapsed}")}</b><span>{format!("{letter} = {wanted} met")}</span></p> }
        }
        // A real cluster reports the outcomes of more requests than it traces.
        None if model.is_real && (operation.votes.is_empty() || !has_failed(operation)) => {
            html! { <p class="quiet-text">{"The replicas’ responses to this request were not traced."}</p> }
        }
        None => {
            let count = operation.votes.len();
            let word = if operation.ended_at.is_some() { "responses: no quorum" } else { "responses so far" };
            html! { <p class="big"><b>{format!("{count} of {wanted}")}</b><span>{word}</span></p> }
        }
    }
}

const fn has_failed(operation: &OperationView) -> bool {
    matches!(operation.outcome, Some(OutcomeView::Failed { .. }))
}

/// Renders a track for each owner with the time of its response, and a line where the quorum was reached.
fn votes(model: &Model, operation: &OperationView) -> Html {
    if model.is_real && operation.votes.is_empty() {
        return html! {};
    }
    let owners: Vec<NodeId> = model.watched_key().map(|key| key.primaries.clone()).unwrap_or_default();
    let rounds = rounds(&operation.votes);
    let scale = Scale::new(operation, model.playback.now);
    let line = operation.votes.iter().find(|vote| vote.decisive).map(|vote| {
        html! { <i class="quorum-line" style={format!("left:{:.1}px", 33.0 + scale.place(vote.at))}></i> }
    });
    let last = rounds.len().saturating_sub(1);
    let round = |(index, votes): (usize, &&[VoteView])| {
        let silent = owners.iter().filter(|owner| index == last && !votes.iter().any(|vote| vote.node == **owner));
        let responded = votes.iter().map(|vote| (&vote.node, Some(vote)));
        let rows = responded.chain(silent.map(|owner| (owner, None)));
        let heading = (rounds.len() > 1).then_some(if index == last { "write phase" } else { "read phase" });
        html! {
            <>
                if let Some(heading) = heading { <li class="round">{heading}</li> }
                {for rows.map(|(node, vote)| track(model, node, vote, operation, &scale))}
            </>
        }
    };
    html! {
        <div class="answers">
            {line}
            <ol class="votes" aria-label="Responses">{for rounds.iter().enumerate().map(round)}</ol>
        </div>
    }
}

/// Splits the votes into rounds: a count that does not increase starts a new one. Always returns at least one round.
fn rounds(votes: &[VoteView]) -> Vec<&[VoteView]> {
    if votes.is_empty() {
        return vec![votes];
    }
    votes.chunk_by(|before, after| after.count > before.count).collect()
}

struct Scale {
    start: Time,
    whole: Duration,
}

impl Scale {
    fn new(operation: &OperationView, now: Time) -> Self {
        let end = operation.ended_at.unwrap_or(now);
        let last = operation.votes.iter().map(|vote| vote.at).max().unwrap_or(end);
        let whole = end.max(last).since(operation.started_at).max(Duration::from_micros(1));
        Self { start: operation.started_at, whole }
    }

    fn place(&self, at: Time) -> f64 {
        (at.since(self.start).as_secs_f64() / self.whole.as_secs_f64()).min(1.0) * TRACK
    }
}

fn track(model: &Model, node: &NodeId, vote: Option<&VoteView>, operation: &OperationView, scale: &Scale) -> Html {
    let (bar, words) = match vote {
        Some(vote) => {
            let place = scale.place(vote.at);
            let class = classes!("vote", vote.decisive.then_some("decisive"));
            let style = format!("width:{place:.1}px");
            let label = format!("reply {}, +{}", vote.count, format::duration(vote.at.since(operation.started_at)));
            (html! { <i {class} {style}></i> }, html! { <span>{label}</span> })
        }
        None if model.is_real => (html! {}, html! { <span class="time">{"none seen"}</span> }),
        None if operation.ended_at.is_some() => {
            (html! { <i class="vote none"></i> }, html! { <span class="bad">{"no reply"}</span> })
        }
        None => (html! {}, html! { <span class="time">{"not yet"}</span> }),
    };
    html! { <li>{disc(model, node)}<span class="track">{bar}</span>{words}</li> }
}

fn ending(model: &Model, operation: &OperationView) -> Html {
    let took = operation.ended_at.map(|ended| format::duration(ended.since(operation.started_at)));
    match (&operation.outcome, took) {
        (Some(OutcomeView::Failed { message, .. }), Some(took)) => {
            html! { <p class="ending bad">{format!("{} got an error after {took}: {message}", operation.client)}</p> }
        }
        (Some(OutcomeView::Written), Some(took)) => {
            html! { <p class="ending">{format!("{} got “ok” after {took}.", operation.client)}</p> }
        }
        (Some(OutcomeView::Found(values)), Some(took)) => {
            let is_old = Sight::is_old(operation, &model.operations);
            let found = match (values.len(), is_old) {
                (0, false) => "no value".into(),
                (0, true) => "a stale “not found”".into(),
                (1, false) => "one value".into(),
                (1, true) => "a stale value".into(),
                (several, false) => format!("{several} siblings"),
                (several, true) => format!("{several} stale values"),
            };
            let value = |value: &String| {
                let mark = is_old.then(|| html! { <span class="old">{"stale"}</span> });
                html! { <p class={classes!("value", "mono", is_old.then_some("is-old"))}><ins>{format::short(value, 120)}</ins>{mark}</p> }
            };
            html! {
                <>
                    <p class={classes!("ending", is_old.then_some("warn"))}>
                        {format!("{} got {found} after {took}.", operation.client)}
                    </p>
                    {for values.iter().map(value)}
                </>
            }
        }
        _ if model.is_real => html! { <p class="ending">{"No response to the client has been seen."}</p> },
        _ => html! { <p class="ending">{format!("{} is waiting.", operation.client)}</p> },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::node;

    #[test]
    fn a_count_that_does_not_increase_starts_a_new_round() {
        for (counts, expected) in
            [(vec![], vec![0]), (vec![1, 2], vec![2]), (vec![1, 2, 1, 2, 3], vec![2, 3]), (vec![1, 1], vec![1, 1])]
        {
            let vote = |count: &u8| VoteView { node: node("A"), at: Time::ZERO, count: *count, decisive: false };
            let votes: Vec<_> = counts.iter().map(vote).collect();
            assert_eq!(rounds(&votes).iter().map(|round| round.len()).collect::<Vec<_>>(), expected, "{counts:?}");
        }
    }
}
