//! The names that earlier releases made public, so that their programs keep compiling. Nothing else uses them.
//!
//! Each module here is re-exported, hidden, by the module that had its names.

pub(crate) mod api {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize};

    pub use crate::api::QueryReply as QueryAnswer;

    /// [`crate::api::LayoutChanges`] without the replication.
    #[allow(missing_docs, reason = "see its successor")]
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(default, deny_unknown_fields)]
    pub struct LayoutChangeRequest<N: Ord = String, Z = String, S = String> {
        #[serde(skip_serializing_if = "Option::is_none")]
        pub base: Option<u64>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub remove: Vec<N>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub replace: BTreeMap<N, N>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub weight: BTreeMap<N, u16>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub zone: BTreeMap<N, Z>,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        pub strategy: BTreeMap<String, S>,
    }

    impl<N: Ord, Z, S> Default for LayoutChangeRequest<N, Z, S> {
        fn default() -> Self {
            let (replace, weight, zone, strategy) = Default::default();
            Self { base: None, remove: Vec::new(), replace, weight, zone, strategy }
        }
    }
}
