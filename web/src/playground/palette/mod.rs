//! The search behind the command palette. It matches commands and concepts by title or by synonym, and accepts console
//! commands. Pure: it only ranks.

mod concepts;
mod entry;
mod synonyms;

use std::collections::BTreeSet;

use quorate_core::id::NodeId;

use crate::components::shortcuts::{BINDINGS, Shortcut};
use crate::model::clients::CLIENTS;
use crate::model::{Model, Selection};
use crate::playground::command::{self, Context};
use crate::playground::demo::catalog;
use crate::text::format;
use concepts::{CONCEPTS, Concept};
pub(crate) use entry::{Offer, Taken};

/// Maximum number of results shown.
const OFFERS_MAX: usize = 9;

/// Returns the entries that match the query, best first.
#[must_use]
pub(crate) fn find(typed: &str, model: &Model) -> Vec<Offer> {
    let (line, typed) = (line(typed.trim(), model), typed.trim().to_lowercase());
    let ranked = |(names, offer): (&str, Offer)| Some((rank(&offer.title.to_lowercase(), names, &typed)?, offer));
    let mut found: Vec<_> = everything(model).into_iter().filter_map(ranked).collect();
    // The sort is stable, so ties keep their original order.
    found.sort_by_key(|(rank, _)| *rank);
    let mut offers: Vec<_> = line.into_iter().chain(found.into_iter().map(|(_, offer)| offer)).collect();
    offers.retain(|offer| is_allowed(&offer.taken, model));
    offers.truncate(OFFERS_MAX);
    offers
}

/// Returns false for a command that the current lesson does not allow.
fn is_allowed(taken: &Taken, model: &Model) -> bool {
    model.focus.tools.as_ref().is_none_or(|tools| match taken {
        Taken::Shortcut(Shortcut::Tool(tool)) => tool.is_in(tools),
        Taken::Shortcut(Shortcut::Workload | Shortcut::Nemesis) => false,
        Taken::Do(actions) => model.focus.forbidden(actions).is_none(),
        Taken::Shortcut(_) | Taken::Select(_) | Taken::Demo(_) => true,
    })
}

/// Returns all entries, each with its synonyms.
fn everything(model: &Model) -> Vec<(&'static str, Offer)> {
    let mut offers = Vec::new();
    for binding in BINDINGS.iter().filter(|binding| !matches!(binding.shortcut, Shortcut::Palette)) {
        let offer = Offer { title: binding.says.into(), keys: binding.keys, taken: Taken::Shortcut(binding.shortcut) };
        offers.push((synonyms::of(binding.shortcut), offer));
    }
    let mut add = |title, names, taken| offers.push((names, Offer { title, keys: "", taken }));
    for (id, _) in catalog::FILES {
        add(format!("Guided demo: {}", id.replace('-', " ")), "", Taken::Demo(id));
    }
    for node in &model.view.nodes {
        add(format!("Inspect node {}", node.node), "", Taken::Select(Selection::Node(node.node.clone())));
    }
    let eventual = model.operations.values().filter(|operation| !operation.is_strong);
    for key in eventual.map(|operation| &operation.key).collect::<BTreeSet<_>>() {
        add(format!("Inspect key {key}"), "", Taken::Select(Selection::Key(key.clone())));
    }
    for operation in model.operations.values().rev() {
        let (verb, at) = (format::operation_verb(operation), format::moment(operation.started_at));
        let title = format!("Inspect {}’s {verb} of {} at {at}", operation.client, operation.key);
        add(title, "", Taken::Select(Selection::Operation(operation.id)));
    }
    for Concept { title, names, leads_to } in CONCEPTS {
        add(title.into(), names, leads_to(model));
    }
    offers
}

/// Returns an entry for the query if it is a valid console command.
fn line(typed: &str, model: &Model) -> Option<Offer> {
    let nodes: Vec<NodeId> = model.view.nodes.iter().map(|node| node.node.clone()).collect();
    let context = Context { client: CLIENTS.first()?, node: nodes.first()?, nodes: &nodes };
    let actions = command::parse(typed, &context).ok()?;
    Some(Offer { title: format!("Run: {typed}"), keys: "", taken: Taken::Do(actions) })
}

/// Base ranks of a substring match, a synonym match and a stem match.
const INSIDE: u32 = 100;
const NAMED: u32 = 200;
const ALIKE: u32 = 400;
/// Minimum common prefix of a stem match, as in "inconsistent" and "inconsistency".
const STEM_MIN: usize = 4;
/// Maximum length of the differing endings.
const ENDING_MAX: usize = 3;

/// Ranks an entry for a query; lower is better. Returns `None` if a word of the query does not match.
fn rank(title: &str, names: &str, typed: &str) -> Option<u32> {
    let of = |text| str::split(text, |letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    let (words, names): (Vec<_>, Vec<_>) = (of(title).collect(), of(names).collect());
    let first = |words: &[&str], fits: &dyn Fn(&str) -> bool| {
        words.iter().position(|word| fits(word)).and_then(|at| u32::try_from(at).ok())
    };
    let place = |wanted: &str| {
        let begins = |word: &str| word.starts_with(wanted);
        let is_alike = |word: &str| alike(word, wanted);
        first(&words, &begins)
            .or_else(|| title.contains(wanted).then_some(INSIDE))
            .or_else(|| Some(NAMED + first(&names, &begins)?))
            .or_else(|| Some(ALIKE + first(&words, &is_alike).or_else(|| first(&names, &is_alike))?))
    };
    typed.split([' ', '\t', '-']).filter(|word| !word.is_empty()).map(place).sum()
}

/// Returns whether two words differ only in their endings.
fn alike(word: &str, wanted: &str) -> bool {
    let same = word.chars().zip(wanted.chars()).take_while(|(a, b)| a == b).count();
    same >= STEM_MIN && same + ENDING_MAX >= word.chars().count().max(wanted.chars().count())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::components::shortcuts::keys_of;
    use crate::fixture::{cluster, node};
    use crate::model::StageView;
    use crate::model::fault_tools::Tool;
    use proptest::prelude::*;
    use quorate_core::event::OperationKind;
    use quorate_core::view::{OperationView, OutcomeView};
    use quorate_sim::Action;

    fn model() -> Model {
        crate::fixture::model(cluster(5).put(7, Some(OutcomeView::Written)))
    }

    #[test]
    fn a_short_query_ranks_the_intended_entry_first() {
        for (typed, best) in [
            ("tour", Taken::Shortcut(Shortcut::Demos)),
            ("demo raft safety", Taken::Demo("raft-safety")),
            ("consistent hashing", Taken::Demo("consistent-hashing")),
            ("light", Taken::Shortcut(Shortcut::Theme)),
            ("  NEW run ", Taken::Shortcut(Shortcut::NewRun)),
            ("node b", Taken::Select(Selection::Node(node("B")))),
            ("alice put", Taken::Select(Selection::Operation(7))),
            ("heal", Taken::Do(vec![Action::Heal])),
            ("join", Taken::Shortcut(Shortcut::Tool(Tool::Add))),
        ] {
            assert_eq!(find(typed, &model()).first().map(|offer| offer.taken.clone()), Some(best), "{typed}");
        }
        assert!(find("no such thing", &model()).is_empty());
    }

    #[test]
    fn everything_is_found_by_its_synonyms() {
        let best = |typed: &str| find(typed, &model()).first().map(|offer| offer.title.clone()).unwrap_or_default();
        let wanted = [
            ("stale", "Stale reads"),
            ("outdated", "Stale reads"),
            ("stale reads", "Stale reads"),
            ("inconsistent", "Stale reads"),
            ("inconsistency", "Stale reads"),
            ("conflict", "Run until two values conflict"),
            ("merge", "Siblings"),
            ("siblings", "Siblings"),
            ("split brain", "Partition"),
            ("partition", "Partition"),
            ("netsplit", "Partition"),
            ("failover", "Unhealthy nodes"),
            ("kill", "Crash"),
            ("replica", "Replicas of a key"),
            ("leader", "Show the Raft leader"),
            ("consensus", "Show the Raft leader"),
            ("mutex", "Write a strong key"),
            ("quorum", "Guided demo: quorums"),
            ("replication factor", "New run"),
            ("consistency", "Guarantees"),
            ("linearizable", "Guarantees"),
            ("durability", "Guarantees"),
            ("log", "What happened"),
            ("ttl", "Write a value with a TTL"),
            ("expiration", "Write a value with a TTL"),
            ("tombstone", "Delete a value"),
            ("latency", "Show metrics over time"),
            ("vector clock", "Guided demo: vector clocks"),
            ("causality", "Show the version history"),
            ("hinted handoff", "Guided demo: hinted handoff"),
            ("sloppy", "Run until a hint"),
            ("anti-entropy", "Show the Merkle trees"),
            ("read repair", "Run until something is repaired"),
            ("failure detector", "Show each node’s view"),
            ("sharding", "Show the ring"),
            ("dark mode", "Light or dark"),
            ("tutorial", "Go to the guided demos"),
            ("puzzle", "Choose a lesson"),
            ("screenshot", "Save this moment as an image"),
            ("url", "Share"),
            ("chaos", "Start or stop chaos"),
            ("benchmark", "Start or stop the client workload"),
            ("undo", "Undo the last action"),
            ("backup", "Copy disk"),
            ("scale out", "Add node"),
            ("decommission", "Leave"),
        ];
        let wrong = wanted.iter().filter(|(typed, title)| !best(typed).starts_with(title));
        assert_eq!(wrong.map(|(typed, _)| format!("{typed}: {}", best(typed))).collect::<Vec<_>>(), [""; 0]);
        for typed in [
            "old",
            "lost",
            "network",
            "timeout",
            "packet loss",
            "skew",
            "restore",
            "settings",
            "keyboard",
            "write",
            "read",
        ] {
            assert!(!find(typed, &model()).is_empty(), "{typed}");
        }
    }

    #[test]
    fn a_concept_leads_to_an_example_in_this_run() {
        let mut model = model();
        let leads = |model: &Model| find("stale", model).first().map(|offer| offer.taken.clone());
        assert_eq!(leads(&model), Some(Taken::Shortcut(Shortcut::View(StageView::History))));
        let put = model.operations.get(&7).expect("the fixture has the put").clone();
        let begun = put.ended_at.expect("the put has completed") + std::time::Duration::from_millis(1);
        let read = OperationView {
            id: 8,
            operation: OperationKind::Get,
            value: None,
            started_at: begun,
            ended_at: Some(begun),
            outcome: Some(OutcomeView::Found(vec!["bread".into()])),
            ..put
        };
        model.operations.insert(8, read);
        assert_eq!(leads(&model), Some(Taken::Select(Selection::Operation(8))));
    }

    #[test]
    fn console_commands_are_accepted() {
        for line in ["crash b", "put Cart Milk"] {
            let offers = find(line, &model());
            let Some(Offer { title, taken: Taken::Do(actions), .. }) = offers.first() else { panic!("{offers:?}") };
            assert_eq!((title, actions.len()), (&format!("Run: {line}"), 1), "as it was typed");
        }
    }

    #[test]
    fn an_empty_query_lists_the_first_commands_with_their_keys() {
        let offers = find("", &model());
        assert_eq!(offers.len(), OFFERS_MAX);
        assert_eq!(offers.first().map(|offer| offer.keys), Some(keys_of(Shortcut::PlayOrPause)));
    }

    proptest! {
        #[test]
        fn any_query_gives_a_bounded_number_of_results(typed in any::<String>()) {
            prop_assert!(find(&typed, &model()).len() <= OFFERS_MAX);
        }
    }
}
