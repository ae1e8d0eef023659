//! The inspector for a key: its owners, its fallback nodes, and the versions on each replica.

use std::collections::BTreeSet;

use quorate_core::event::OperationKind;
use quorate_core::id::{Key, NodeId};
use quorate_core::view::{KeyView, OperationView, OutcomeView, ReplicaView, VersionView};
use yew::prelude::*;

use super::changes::last_change;
use crate::components::node_disc::disc;
use crate::model::ttl::TtlState;
use crate::model::{Model, Selection, explain, outcome, parts};
use crate::text::format;
use crate::views::common::msg::{Dispatch, select};

/// Renders the inspector for a key.
pub(super) fn panel(model: &Model, name: &Key, dispatch: &Dispatch) -> Html {
    let Some(key) = model.watched_key() else {
        return html! {
            <>
                <p class="eyebrow">{"Key"}</p>
                <p class="title">{name.as_str()}</p>
                if model.is_real { <p class="sub">{"Its owners have not reported their replicas yet."}</p> }
            </>
        };
    };
    html! {
        <>
            <p class="eyebrow"><span>{"Key"}</span><span class="mono">{format!("{:08x}", key.hash)}</span></p>
            <p class="title">{format::short(name.as_str(), 40)}</p>
            <p class="sub">{summary(model, key)}</p>
            if key.replicas.iter().any(|replica| parts::has_parts(&replica.versions)) {
                <p class="quiet-text">{"It is stored as parts, each with its own dot. A read merges them into one value."}</p>
            }
            {replicas(model, key)}
            if let Some(why) = explain::siblings(model, key).filter(|_| sibling_count(key) > 1) { {super::explanation::account(&why, dispatch)} }
            {behind(model, key, dispatch)}
            {last_change(model)}
            {operations(model, name, dispatch)}
        </>
    }
}

/// Explains, for each owner that missed the last write, why it did.
fn behind(model: &Model, key: &KeyView, dispatch: &Dispatch) -> Html {
    let writes =
        model.operations.values().filter(|write| write.is_of(&key.key) && write.operation != OperationKind::Get);
    let Some(last) = writes.rev().find(|write| write.outcome == Some(OutcomeView::Written)) else {
        return html! {};
    };
    let accounts: Vec<_> = key.primaries.iter().filter_map(|owner| explain::missed(model, last, owner)).collect();
    super::explanation::accounts(&accounts, dispatch)
}

/// Summarises a key: whether its replicas agree, which owners are down, and its expiry.
pub(super) fn summary(model: &Model, key: &KeyView) -> String {
    let (seen, silent): (Vec<_>, Vec<_>) = key.primaries.iter().cloned().partition(|owner| model.reports(owner));
    let agreement = match seen.len() {
        0 => "Its replicas are unknown.".into(),
        _ if key.replicas.is_empty() && !silent.is_empty() => format!("It is not on {}.", format::list(&seen)),
        _ => agreement(&KeyView { primaries: seen, ..key.clone() }),
    };
    let groups = silent.chunk_by(|one, other| model.absence(one) == model.absence(other)).map(|nodes| {
        let verb = if nodes.len() == 1 { "is" } else { "are" };
        format!(" {} {verb} {}.", format::list(nodes), model.absence(&nodes[0]))
    });
    let down = groups.collect::<Vec<_>>().concat();
    let term = match TtlState::of_key(key, model.wall_ms(model.playback.now)) {
        None => String::new(),
        Some(term @ TtlState::Runs { .. }) => format!(" It has {}.", term.said()),
        Some(term @ TtlState::Ended(_)) => {
            format!(" It {}: reads skip it, and it awaits GC.", term.said())
        }
    };
    format!("{agreement}{down}{term}")
}

fn agreement(key: &KeyView) -> String {
    let versions =
        |node: &NodeId| key.replicas.iter().find(|replica| replica.node == *node).map(dots).unwrap_or_default();
    let held: BTreeSet<_> = key.primaries.iter().map(versions).collect();
    match (held.len(), sibling_count(key)) {
        (0 | 1, 0) => "No replica holds it.".into(),
        (0 | 1, 1) if key.primaries.len() < 2 => format!("{} holds it.", format::list(&key.primaries)),
        (0 | 1, 1) => format!("{} are in sync.", format::list(&key.primaries)),
        (0 | 1, several) => format!("{several} siblings remain until a write resolves them."),
        (_, _) => "Its replicas have diverged.".into(),
    }
}

fn sibling_count(key: &KeyView) -> usize {
    key.replicas.iter().map(|replica| parts::sibling_count(&replica.versions)).max().unwrap_or(0)
}

fn dots(replica: &ReplicaView) -> BTreeSet<(u128, u64)> {
    replica.versions.iter().map(|version| (version.actor.0, version.counter)).collect()
}

/// Renders the versions on each owner, each fallback node and any other holder.
pub(super) fn replicas(model: &Model, key: &KeyView) -> Html {
    let holding = |node: &NodeId| key.replicas.iter().find(|replica| replica.node == *node);
    let owners = key.primaries.iter().enumerate().map(|(index, node)| (node, format!("replica {}", index + 1)));
    let fallbacks =
        key.fallbacks.iter().filter(|node| holding(node).is_some()).map(|node| (node, "fallback".to_owned()));
    let is_listed = |node: &NodeId| key.primaries.contains(node) || key.fallbacks.contains(node);
    let others = key.replicas.iter().filter(|replica| !is_listed(&replica.node));
    let others = others.map(|replica| {
        let region = key.primaries.first().and_then(|owner| model.remote_region(&replica.node, owner));
        (&replica.node, region.map_or_else(|| "not an owner".to_owned(), |region| format!("in the region {region}")))
    });
    let row = |(node, part): (&NodeId, String)| {
        html! {
            <li>
                {disc(model, node)}
                <div>
                    <p class="part">{named(node)}{part}</p>
                    if model.reports(node) {
                        {versions(model, holding(node))}
                    } else {
                        <p class="quiet-text">{format!("is {}", model.absence(node))}</p>
                    }
                </div>
            </li>
        }
    };
    html! {
        <>
            <ul class="replicas">{for owners.chain(fallbacks).chain(others).map(row)}</ul>
            if let Some(first) = key.fallbacks.iter().find(|node| model.failure(node).is_none()) {
                <p class="quiet-text">{format!("If an owner is unreachable, {first} is the fallback.")}</p>
            }
        </>
    }
}

/// Renders a key's operations, newest first.
fn operations(model: &Model, key: &Key, dispatch: &Dispatch) -> Html {
    let row = |operation: &OperationView| {
        let onclick = select(dispatch, Selection::Operation(operation.id));
        let (word, class) = outcome::summary(operation, &model.operations);
        html! {
            <li><button {onclick}>
                <span class="who">{&operation.client}</span><span class="what">{format::operation_verb(operation)}</span>
                <span class={classes!("outcome", class)}>{word}</span>
            </button></li>
        }
    };
    let found = model.operations.values().rev().filter(|operation| operation.is_of(key)).take(10);
    let rows: Vec<_> = found.map(row).collect();
    if rows.is_empty() {
        return html! {};
    }
    let heading = if model.is_real { "Traced requests" } else { "Requests" };
    html! { <section><h2>{heading}</h2><ol class="history">{for rows}</ol></section> }
}

/// Returns a node's full name as a prefix, if its badge abbreviates it.
fn named(node: &NodeId) -> Option<String> {
    (format::badge(node.as_str()) != node.as_str()).then(|| format!("{node}, "))
}

fn versions(model: &Model, holding: Option<&ReplicaView>) -> Html {
    match holding.map(|replica| replica.versions.as_slice()) {
        None | Some([]) => html! { <p class="quiet-text">{"holds nothing"}</p> },
        Some(versions) => {
            html! { <>{for versions.iter().map(|held| version(model, held, parts::has_parts(versions)))}</> }
        }
    }
}

fn version(model: &Model, version: &VersionView, is_among_parts: bool) -> Html {
    // Among parts, “deleted” would seem to be said of the key.
    let is_tombstone = is_among_parts && version.value.is_none() && version.deadline_ms.is_none();
    let text = if is_tombstone { "tombstone".into() } else { format::value(version, 60) };
    let issuer = version.issuer.as_ref().map_or_else(|| "?".into(), ToString::to_string);
    let term = TtlState::of(version, model.wall_ms(model.playback.now));
    let ended = term.is_some_and(TtlState::has_expired).then_some("ended");
    html! {
        <>
            <p class={classes!("version", "mono", ended)}>
                <span>{text}</span><span class="dot">{format!("{issuer}:{}", version.counter)}</span>
            </p>
            if let Some(term) = term { <p class="term">{term.said()}</p> }
        </>
    }
}

#[cfg(test)]
mod tests {
    use super::{agreement, summary};
    use crate::fixture::{cart, cluster, ending, model};
    use quorate_core::view::ProcessState;

    #[test]
    fn the_summary_reports_whether_replicas_agree() {
        assert_eq!(agreement(&cart()), "Its replicas have diverged.");
        let mut key = cart();
        key.primaries.pop();
        assert_eq!(agreement(&key), "A and C are in sync.");
        for replica in &mut key.replicas {
            let mut sibling = replica.versions.first().cloned().expect("it holds one");
            sibling.counter += 1;
            replica.versions.push(sibling);
        }
        assert_eq!(agreement(&key), "2 siblings remain until a write resolves them.");
        key.replicas.clear();
        assert_eq!(agreement(&key), "No replica holds it.");
    }

    #[test]
    fn an_owner_that_is_down_is_not_reported_as_diverged() {
        let model = model(cluster(5).down("D", ProcessState::Crashed));
        assert_eq!(summary(&model, &cart()), "A and C are in sync. D is down.");
    }

    #[test]
    fn a_key_is_not_called_absent_while_an_owner_is_down() {
        let mut key = cart();
        key.replicas.clear();
        let one_down = cluster(5).down("D", ProcessState::Crashed);
        assert_eq!(summary(&model(one_down), &key), "It is not on A and C. D is down.");
        let all_down = ["A", "C", "D"].iter().fold(cluster(5), |nodes, name| nodes.down(name, ProcessState::Crashed));
        assert_eq!(summary(&model(all_down), &key), "Its replicas are unknown. A, C and D are down.");
    }

    #[test]
    fn the_summary_reports_the_ttl_and_that_an_expired_value_awaits_gc() {
        for (wall_ms, said) in [
            (5_000, "A and C are in sync. It has 10 s left."),
            (19_000, "A and C are in sync. It expired 4 s ago: reads skip it, and it awaits GC."),
        ] {
            let mut fixture = cluster(5);
            fixture.view.wall_ms = wall_ms;
            let mut key = ending(cart(), 5_000, 15_000);
            key.primaries.pop();
            assert_eq!(summary(&model(fixture), &key), said);
        }
    }
}
