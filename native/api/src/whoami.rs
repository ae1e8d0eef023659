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
    /// The token's name, as in the audit log; null if the node requires no token.
    pub name: Option<String>,
    /// The token's role: `read`, `write` or `admin`; null if the node requires no token.
    pub role: Option<String>,
    /// The key prefixes to which the token is limited; null if it is not limited.
    pub prefixes: Option<Vec<String>>,
    /// False if the node rejects writes and WebSockets from the calling page, whose origin `--allow-origin` must list.
    pub origin_allowed: bool,
    /// True if the calling page may write as far as the role permits. Otherwise it needs the `admin` role.
    pub dashboard_write: bool,
    /// Up to 64 members, to which a client can fail over. Those that are not known to be down come first.
    #[serde(default)]
    pub members: Vec<MemberUrl>,
}

/// Where a member serves the API and the dashboard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberUrl {
    /// Its id.
    pub node_id: String,
    /// The URL of its advertised address, such as `https://10.0.0.1:8080`.
    pub url: String,
}
