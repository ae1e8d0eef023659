//! The edits in the layout panel, and the request that they amount to. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::api::{LayoutChangeRequest, LayoutResponse};
use quorate_core::id::Zone;

/// The fields as typed, by node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Edits {
    pub(super) weights: BTreeMap<String, String>,
    pub(super) zones: BTreeMap<String, String>,
    pub(super) removed: BTreeSet<String>,
}

impl Edits {
    /// Returns the changes to a layout, `None` if there are none, or the first invalid field.
    pub(super) fn request(&self, layout: &LayoutResponse) -> Result<Option<LayoutChangeRequest>, String> {
        let mut request = LayoutChangeRequest { base: Some(layout.version), ..LayoutChangeRequest::default() };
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
        Ok((!is_empty).then_some(request))
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::api::LayoutOwner;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_valid_differences_are_requested() {
        let owner =
            |node: &str| LayoutOwner { node_id: node.into(), zone: "z".into(), weight: 1, ..LayoutOwner::default() };
        let layout = LayoutResponse { version: 7, owners: vec![owner("a"), owner("b")], ..LayoutResponse::default() };
        let request = |weight: &str, zone: &str, removed: &str| {
            let typed = |text: &str| [("a".to_owned(), text.to_owned())].into();
            let edits = Edits { weights: typed(weight), zones: typed(zone), removed: [removed.to_owned()].into() };
            edits.request(&layout).map(|request| json!(request))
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
