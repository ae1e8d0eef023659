//! The identity and the permissions of the caller.

use serde::{Deserialize, Serialize};

/// What the caller may do on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WhoamiResponse {
    /// The responding node.
    pub node_id: String,
    /// The name of its cluster.
    pub cluster_name: String,
    /// The token's name; null if it has none, or if the node requires no token.
    pub name: Option<String>,
    /// The token's role: `read`, `write` or `admin`; null if the node requires no token.
    pub role: Option<String>,
    /// The key prefixes to which the token is limited; null if it is not limited.
    pub prefixes: Option<Vec<String>>,
    /// True if the calling web page may write as far as the role permits. False means that it needs the `admin` role.
    pub dashboard_write: bool,
}
