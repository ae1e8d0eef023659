//! The edits in the layout panel, and the request that they amount to. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::{LayoutChanges, LayoutResponse, ReplicationChange};
use quorate_core::config::Replication;
use quorate_core::id::Zone;

/// The fields as typed, by node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Edits {
    pub(super) weights: BTreeMap<String, String>,
    pub(super) zones: BTreeMap<String, String>,
    pub(super) removed: BTreeSet<String>,
    /// N, R and W.
    pub(super) replication: [Option<String>; 3],
}

impl Edits {
    /// Returns the changes to a layout with these N, R and W, `None` if there are none, or the first invalid field.
    pub(super) fn request(
        &self,
        layout: &LayoutResponse,
        numbers: Option<[u8; 3]>,
    ) -> Result<Option<LayoutChanges>, String> {
        let mut request = LayoutChanges::default();
        request.base = Some(layout.version);
        if numbers.is_none() && self.replication.iter().any(Option::is_some) {
            return Err("The current N, R and W are unknown. Try again, or discard the changes.".into());
        }
        request.replication = numbers.map(|numbers| self.replication_change(numbers)).transpose()?.flatten();
        for owner in &layout.owners {
            let node = &owner.node_id;
            if self.removed.contains(node) {
                request.remove.push(node.clone());
                continue;
            }
            if let Some(typed) = self.weights.get(node) {
                let weight = typed.trim().parse().ok().filter(|weight| (1..=100).contains(weight));
                let weight =
                    weight.ok_or_else(|| format!("The weight of {node} must be a whole number from 1 to 100."))?;
                request.weight.extend((weight != owner.weight).then(|| (node.clone(), weight)));
            }
            if let Some(zone) = self.zones.get(node).map(|typed| typed.trim()).filter(|zone| *zone != owner.zone) {
                Zone::new(zone).map_err(|error| format!("The zone of {node} is invalid: {error}."))?;
                request.zone.insert(node.clone(), zone.into());
            }
        }
        let is_empty = request.remove.is_empty() && request.weight.is_empty() && request.zone.is_empty();
        Ok((!is_empty || request.replication.is_some()).then_some(request))
    }

    fn replication_change(&self, current: [u8; 3]) -> Result<Option<ReplicationChange>, String> {
        let typed = |index: usize| self.replication[index].as_ref().map(|typed| typed.trim().parse().unwrap_or(0));
        let wanted = [0, 1, 2].map(|index| typed(index).unwrap_or(current[index]));
        Replication::new(wanted[0], wanted[1], wanted[2]).map_err(|error| format!("Invalid replication: {error}."))?;
        let [n, r, w] = [0, 1, 2].map(|index| Some(wanted[index]).filter(|number| *number != current[index]));
        Ok(ReplicationChange::new(n, r, w))
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::LayoutOwner;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_changed_and_valid_numbers_of_the_replication_are_requested() {
        for (typed, expected) in [
            (["3", "2", " 2"], Some(json!(null))),
            (["5", "3", "2"], Some(json!({ "base": 0, "replication": { "n": 5, "r": 3 } }))),
            (["1", "2", "2"], None),
            (["3", "", "2"], None),
            (["300", "2", "2"], None),
        ] {
            let edits = Edits { replication: typed.map(|text| Some(text.into())), ..Edits::default() };
            let request = edits.request(&LayoutResponse::default(), Some([3, 2, 2]));
            assert_eq!(request.ok().map(|request| json!(request)), expected, "{typed:?}");
            assert!(edits.request(&LayoutResponse::default(), None).is_err(), "{typed:?} is not ignored");
        }
    }

    #[test]
    fn only_valid_differences_are_requested() {
        let owner =
            |node: &str| LayoutOwner { node_id: node.into(), zone: "z".into(), weight: 1, ..LayoutOwner::default() };
        let layout = LayoutResponse { version: 7, owners: vec![owner("a"), owner("b")], ..LayoutResponse::default() };
        let request = |weight: &str, zone: &str, removed: &str| {
            let typed = |text: &str| [("a".to_owned(), text.to_owned())].into();
            let edits = Edits {
                weights: typed(weight),
                zones: typed(zone),
                removed: [removed.to_owned()].into(),
                ..Edits::default()
            };
            edits.request(&layout, Some([3, 2, 2])).map(|request| json!(request))
        };
        assert_eq!(request("1", "z", "gone"), Ok(json!(null)));
        assert_eq!(
            request("2", "y", "b"),
            Ok(json!({ "base": 7, "remove": ["b"], "weight": { "a": 2 }, "zone": { "a": "y" } }))
        );
        assert_eq!(request("", "", "a"), Ok(json!({ "base": 7, "remove": ["a"] })));
        for (weight, zone) in [("0", "z"), ("1.5", "z"), ("", "z"), ("1", "a b")] {
            assert!(request(weight, zone, "b").is_err(), "{weight:?} {zone:?}");
        }
    }
}
