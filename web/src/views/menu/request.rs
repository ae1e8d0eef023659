//! The request that a client's menu sends. Pure.

use quorate_core::id::{Key, NodeId};
use quorate_core::view::OperationView;
use quorate_sim::{Action, ClientOperation, StrongOperation, node_name};

use crate::model::{Model, Selection, StageView};
use crate::views::raft::SIDES;

const VALUES: [&str; 6] = ["milk", "eggs", "tea", "rice", "jam", "figs"];

/// The editable parts of a request.
pub(super) struct Request {
    pub(super) key: Key,
    pub(super) value: String,
    pub(super) via: NodeId,
    pub(super) is_strong: bool,
}

impl Request {
    /// Suggests the key on display, a value that it has not had, and the client's last coordinator if that still runs.
    pub(super) fn suggested(model: &Model, client: &Selection) -> Self {
        let latest = || model.operations.values().rev();
        let shows_raft = match model.stage {
            StageView::Linearization => latest().next().is_some_and(|operation| operation.is_strong),
            view => view == StageView::Raft && model.view.strong.is_some() && !model.focus.shows(&SIDES),
        };
        let is_strong = if model.focus.tools.is_some() { model.focus.is_strong } else { shows_raft };
        let recent = latest().find(|operation| operation.is_strong == is_strong).map(|operation| operation.key.clone());
        let key = model.topic.clone().or(recent).unwrap_or_else(|| Key::new("cart").expect("a valid key"));
        let values: Vec<_> = latest().filter(|past| past.key == key).filter_map(|past| past.value.as_deref()).collect();
        let next_number = values.first().and_then(|last| last.parse::<u64>().ok()?.checked_add(1));
        let word =
            VALUES.into_iter().find(|word| !values.contains(word)).unwrap_or(VALUES[values.len() % VALUES.len()]);
        let nodes = model.view.nodes.iter().map(|node| &node.node);
        let via = last_of(model, client).map(|last| &last.node).into_iter().chain(nodes).find(|node| model.runs(node));
        let value = next_number.map_or_else(|| word.into(), |number| number.to_string());
        Self { key, value, via: via.cloned().unwrap_or_else(|| node_name(0)), is_strong }
    }

    /// Returns the actions of the read and of the write. A drawing of both kinds of key gets a request for each.
    pub(super) fn actions(&self, model: &Model, client: &str) -> [Vec<Action>; 2] {
        let kinds = [self.is_strong].into_iter().chain(model.focus.shows(&SIDES).then_some(true));
        let (reads, writes) = kinds.map(|is_strong| <(_, _)>::from(self.of_kind(model, client, is_strong))).unzip();
        [reads, writes]
    }

    fn of_kind(&self, model: &Model, client: &str, is_strong: bool) -> [Action; 2] {
        let (key, value) = (self.key.clone(), self.value.trim().to_owned());
        if is_strong {
            let put = StrongOperation::Put { key: key.to_string(), value, informed: false, ttl_ms: None };
            let send =
                |operation| Action::Strong { client: client.into(), node: self.via.clone(), operation, retry: vec![] };
            return [StrongOperation::Get { key: key.to_string() }, put].map(send);
        }
        [ClientOperation::Get { key: key.clone() }, ClientOperation::Put { key, value, informed: false }]
            .map(|operation| model.request(client.into(), self.via.clone(), operation, None))
    }
}

/// Returns the latest operation of a selected client.
pub(super) fn last_of<'a>(model: &'a Model, client: &Selection) -> Option<&'a OperationView> {
    model.operations.values().rfind(|operation| matches!(client, Selection::Client(name) if *name == operation.client))
}
