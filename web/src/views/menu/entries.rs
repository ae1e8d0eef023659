//! The actions that a menu offers for a selection. Pure.

use std::collections::BTreeSet;

use quorate_core::id::NodeId;
use quorate_sim::{Action, HELD_FOR, MessageFault};

use super::request::Request;
use crate::model::fault_tools::Tool;
use crate::model::faults::{self, Fault, HostFault, link};
use crate::model::regions::RegionLink;
use crate::model::trace::{End, MessageId};
use crate::model::{Model, Selection, StageView};

/// A section of a menu.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Section {
    Main,
    More,
    /// One action for each other node, under this heading.
    Peers(&'static str),
}

/// One press.
pub(super) struct Entry {
    pub(super) section: Section,
    pub(super) label: String,
    pub(super) hint: Option<&'static str>,
    pub(super) actions: Vec<Action>,
}

impl Entry {
    fn new(section: Section, label: impl ToString, actions: Vec<Action>) -> Self {
        Self { section, label: label.to_string(), hint: None, actions }
    }

    /// The entry has no actions if the tool does not apply.
    fn of_tool(model: &Model, section: Section, tool: Tool, targets: &[NodeId]) -> Self {
        let actions = tool.actions(targets, model.view.nodes.len(), |node| model.has_disk_copy(node)).ok();
        let actions = actions.filter(|_| model.focus.tools.as_ref().is_none_or(|tools| tool.is_in(tools)));
        Self { hint: Some(tool.hint()), ..Self::new(section, tool.label(), actions.unwrap_or_default()) }
    }

    /// Returns the accessible name.
    pub(super) fn name(&self) -> String {
        if let Section::Peers(heading) = self.section {
            format!("{heading} {}", self.label)
        } else {
            self.label.clone()
        }
    }
}

/// Returns the entries that have an effect and are permitted, by section. A client sends `request`.
pub(super) fn of(model: &Model, selection: &Selection, request: &Request) -> Vec<Entry> {
    let mut entries = match selection {
        _ if model.is_real || model.is_beside => Vec::new(),
        Selection::RegionLink(region) if let Some(link) = RegionLink::to(model, region) => {
            vec![Entry::new(Section::Main, "Cut", link.cut(model)), Entry::new(Section::Main, "Heal", link.heal(model))]
        }
        Selection::Node(node) => of_process(model, node).into_iter().chain(of_network(model, node)).collect(),
        Selection::Link(a, b) => of_link(model, a, b),
        Selection::Message(id) => of_message(model, *id),
        Selection::Client(client) => {
            let requests = ["Read", "Write"].into_iter().zip(request.actions(model, client));
            requests.map(|(label, actions)| Entry::new(Section::Main, label, actions)).collect()
        }
        _ => Vec::new(),
    };
    entries.retain(|entry| !entry.actions.is_empty() && model.focus.forbidden(&entry.actions).is_none());
    entries.sort_by_key(|entry| entry.section);
    entries
}

/// Returns the nodes that a node's menu acts on: a marked node stands for all marked ones.
pub(super) fn targets<'a>(model: &'a Model, node: &'a NodeId) -> &'a [NodeId] {
    if model.marked.contains(node) { &model.marked } else { std::slice::from_ref(node) }
}

fn of_process(model: &Model, node: &NodeId) -> Vec<Entry> {
    use Section::{Main, More};
    let (runs, has) = (model.runs(node), |title| model.host_faults(node).any(|fault| fault.title() == title));
    let responds = runs && !has("paused");
    let is_member = model.view.strong.as_ref().is_some_and(|group| group.member(node).is_some());
    let tools = [
        (Main, if runs { Tool::Crash } else { Tool::Restart }, true),
        (Main, Tool::Resume, has("paused")),
        (if model.stage == StageView::Raft { Main } else { More }, Tool::Elect, responds && is_member),
        (More, Tool::Pause, responds),
        (More, Tool::Slow, runs && !has("slow")),
        (More, Tool::Stop, responds),
        (More, Tool::Leave, responds),
        (More, Tool::ClockAhead, runs),
        (More, Tool::ClockBehind, runs),
        (More, Tool::LoseDisk, runs),
        (More, Tool::CopyDisk, runs),
        (More, Tool::OldDisk, runs),
    ];
    let fixes = model.host_faults(node).filter(|fault| *fault != HostFault::Paused).map(|ailment| {
        let label = if matches!(ailment, HostFault::Slow(_)) { "Fix speed" } else { "Fix clock" };
        Entry::new(More, label, Fault::Machine { node: node.clone(), ailment }.remedies())
    });
    let is_rare = |tool| {
        matches!(
            tool,
            Tool::Slow
                | Tool::Stop
                | Tool::Leave
                | Tool::ClockAhead
                | Tool::ClockBehind
                | Tool::CopyDisk
                | Tool::OldDisk
        )
    };
    let tools =
        tools.into_iter().filter(|(_, tool, applies)| *applies && !(model.focus.has_short_menus && is_rare(*tool)));
    tools.map(|(section, tool, _)| Entry::of_tool(model, section, tool, targets(model, node))).chain(fixes).collect()
}

fn of_network(model: &Model, node: &NodeId) -> Vec<Entry> {
    let count = model.view.nodes.len();
    let sides = match faults::of_links(&model.view.nodes, &model.view.links).into_iter().next() {
        Some(Fault::Partition { groups, .. }) => groups,
        Some(Fault::Link { from, to, both_ways: true, cut: true, .. }) if count == 2 => vec![vec![from], vec![to]],
        _ => Vec::new(),
    };
    let side = |node: &NodeId| sides.iter().find(|side| side.contains(node));
    let is_isolated = |node: &NodeId| side(node).is_some_and(|side| side.len() == 1);
    let mut entries = vec![if is_isolated(node) {
        // Other isolated nodes stay so, unless no other node is left.
        let joins = |peer: &NodeId| !is_isolated(peer) || sides.len() == count;
        Entry::new(Section::Main, "Reconnect", heal(model, |a, b| a == node && joins(b)))
    } else {
        let split = Entry::of_tool(model, Section::Main, Tool::Split, targets(model, node));
        Entry::new(Section::Main, "Isolate", split.actions)
    }];
    entries.extend(heal_all(model, Section::More));
    for peer in model.view.nodes.iter().map(|peer| &peer.node).filter(|peer| *peer != node) {
        let mut add = |heading, actions| entries.push(Entry::new(Section::Peers(heading), peer, actions));
        add("Cut link to", cut(model, &[(node, peer), (peer, node)]));
        add("Heal link to", heal(model, |a, b| a == node && b == peer));
        // A node on a minority side brings that side along, so that repeated presses build larger groups.
        let minorities = [node, peer].into_iter().filter_map(side).filter(|side| 2 * side.len() < count);
        let group: BTreeSet<_> = minorities.flatten().chain([node, peer]).collect();
        if group.len() < count && side(node).is_none_or(|side| group != side.iter().collect()) {
            let split = Action::Partition { groups: vec![group.iter().copied().cloned().collect()] };
            let joined = heal(model, |a, b| group.contains(a) && group.contains(b) && side(a) != side(b));
            add("Partition with", [vec![split], joined].concat());
        }
    }
    entries
}

fn of_link(model: &Model, a: &NodeId, b: &NodeId) -> Vec<Entry> {
    let (own, ways) = (heal(model, |from, to| from == a && to == b), [(a, b), (b, a)]);
    // A partition's border opens one of its links, so the entry must say that it heals no other.
    let label = if own.len() < model.view.links.len() { format!("Heal {a}–{b}") } else { "Heal".into() };
    let main = [Entry::new(Section::Main, "Cut", cut(model, &ways)), Entry::new(Section::Main, label, own)];
    let one_way = ways.map(|way| Entry::new(Section::More, format!("Cut {}→{}", way.0, way.1), cut(model, &[way])));
    let tools =
        [Tool::Lossy, Tool::SlowLink].map(|it| Entry::of_tool(model, Section::More, it, &[a.clone(), b.clone()]));
    [main, one_way, tools].into_iter().flatten().chain(heal_all(model, Section::Main)).collect()
}

/// The simulator manipulates only messages that are in flight between two nodes.
fn of_message(model: &Model, id: MessageId) -> Vec<Entry> {
    let arrow = model.trace.arrow(id).filter(|arrow| arrow.from != arrow.to);
    let (MessageId::Sending(sending), Some(End::Arrives(due_at))) = (id, arrow.map(|arrow| arrow.end)) else {
        return Vec::new();
    };
    let is_held = due_at.since(model.playback.now) > HELD_FOR / 2;
    let faults = [
        (Section::Main, "Drop", MessageFault::Drop, true),
        (Section::Main, "Delay", MessageFault::Hold, !is_held),
        (Section::Main, "Release", MessageFault::Release, is_held),
        (Section::More, "Deliver now", MessageFault::Deliver, !is_held),
        (Section::More, "Duplicate", MessageFault::Duplicate, !is_held),
    ];
    let faults = faults.into_iter().filter(|(.., applies)| *applies && due_at > model.playback.now);
    faults
        .map(|(section, label, fault, _)| Entry::new(section, label, vec![Action::Message { sending, fault }]))
        .collect()
}

/// Cuts those of the directed links that are not cut yet.
fn cut(model: &Model, ways: &[(&NodeId, &NodeId)]) -> Vec<Action> {
    let is_cut = |way| model.view.links.iter().any(|link| link.cut && (&link.from, &link.to) == way);
    ways.iter().filter(|way| !is_cut(**way)).map(|(from, to)| link(from, to, true, 0)).collect()
}

/// Heals the faulty links whose ends match in either order.
fn heal(model: &Model, matches: impl Fn(&NodeId, &NodeId) -> bool) -> Vec<Action> {
    let faulty = model.view.links.iter().filter(|way| matches(&way.from, &way.to) || matches(&way.to, &way.from));
    faulty.map(|way| link(&way.from, &way.to, false, 0)).collect()
}

fn heal_all(model: &Model, section: Section) -> Option<Entry> {
    (!model.view.links.is_empty()).then(|| Entry::of_tool(model, section, Tool::Heal, &[]))
}

#[cfg(test)]
mod tests {
    use quorate_core::view::ProcessState::Crashed;
    use quorate_sim::lesson::LessonTool::{Crash, CutOff, HealLink, Read, Restart};

    use super::*;
    use crate::fixture::{cluster, model, node};

    fn entries(model: &Model, selection: &Selection) -> Vec<Entry> {
        of(model, selection, &Request::suggested(model, selection))
    }

    #[test]
    fn a_menu_offers_what_has_an_effect_and_is_permitted() {
        let (a, link, bob) =
            (Selection::Node(node("A")), Selection::Link(node("A"), node("B")), Selection::Client("bob".into()));
        let isolated = || cluster(3).split(&[&["A"], &["B", "C"]]);
        for (fixture, selection, tools, expected) in [
            (cluster(3), &a, Some(vec![Crash, Restart]), "Crash"),
            (cluster(3).down("A", Crashed), &a, Some(vec![Crash, Restart]), "Restart"),
            (cluster(3).down("A", Crashed), &a, Some(vec![Crash]), ""),
            (cluster(3), &a, Some(vec![CutOff]), "Isolate, Partition with B, Partition with C"),
            (cluster(1), &a, Some(vec![CutOff]), ""),
            (isolated(), &a, Some(vec![HealLink]), "Reconnect, Heal link to B, Heal link to C"),
            (cluster(2).cut(&["A>B", "B>A"]), &a, Some(vec![CutOff]), "Reconnect, Heal link to B"),
            (cluster(3), &link, None, "Cut, Cut A→B, Cut B→A, Lossy, Slow link"),
            (isolated(), &link, None, "Heal A–B, Heal all, Lossy, Slow link"),
            (isolated(), &link, Some(vec![HealLink]), "Heal A–B"),
            (cluster(3).cut(&["A>B", "B>A"]), &link, Some(vec![HealLink]), "Heal"),
            (cluster(3), &bob, None, "Read, Write"),
            (cluster(3), &bob, Some(vec![Read]), "Read"),
        ] {
            let mut model = model(fixture);
            model.focus.tools = tools;
            assert_eq!(entries(&model, selection).iter().map(Entry::name).collect::<Vec<_>>().join(", "), expected);
            model.is_real = true;
            assert!(entries(&model, selection).is_empty(), "a real cluster is only inspected");
        }
    }

    #[test]
    fn a_partition_grows_its_minority_and_splits_its_majority() {
        let model = model(cluster(5).split(&[&["A", "B"], &["C", "D", "E"]]));
        for (name, group, healed) in [("Partition with A", "A B C", 4), ("Partition with D", "C D", 0)] {
            let entry = entries(&model, &Selection::Node(node("C"))).into_iter().find(|entry| entry.name() == name);
            let actions = entry.expect(name).actions;
            assert_eq!(actions[0], Action::Partition { groups: vec![group.split(' ').map(node).collect()] });
            assert_eq!(actions.len(), 1 + healed);
        }
    }
}
