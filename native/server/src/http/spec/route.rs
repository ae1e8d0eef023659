//! `Route`, an entry in the route table, and its description for OpenAPI.

use std::sync::Arc;

use axum::routing::MethodRouter;
use schemars::{JsonSchema, SchemaGenerator};

use super::schema::SchemaOf;
use crate::http::App;
use crate::security::tokens::Role;

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// No checks, even during shutdown: the route exposes only public information, or authenticates by itself.
    Anyone,
    /// No token: the web UI and the OpenAPI document.
    Public,
    /// The read role.
    Read,
    /// The write role.
    Write,
    /// The admin role, for changes of membership and ownership.
    Admin,
}

impl Access {
    /// Returns the role that is needed if tokens are enabled, or `None` if the route needs no token.
    pub(crate) const fn role(self) -> Option<Role> {
        match self {
            Self::Anyone | Self::Public => None,
            Self::Read => Some(Role::Read),
            Self::Write => Some(Role::Write),
            Self::Admin => Some(Role::Admin),
        }
    }
}

/// A route: one method of one path.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    /// The method, in lower case.
    pub(crate) method: &'static str,
    /// The path in the syntax of axum.
    pub(crate) path: &'static str,
    pub(crate) access: Access,
    /// A description of what a prefix-limited token may do here; `None` if it is rejected. Otherwise the handler must
    /// pass each key to `access::check_key`.
    pub(crate) limited: Option<&'static str>,
    /// True if the body writes keys.
    pub(crate) writes_keys: bool,
    /// True if a response about an eventual key may be sent back as the body.
    pub(crate) takes_responses: bool,
    pub(crate) about: About,
    pub(crate) handler: Handler,
}

/// The paths whose GET ignores unknown parameters, such as those that clients add to bypass a cache. Never add one.
const LENIENT_READS: &[&str] = &[
    "/api/v1/cluster/health",
    "/api/v1/cluster/members",
    "/api/v1/data/{*key}",
    "/api/v1/layout",
    "/api/v1/merkle-tree",
    "/api/v1/merkle-tree/compare/{node}",
    "/api/v1/ring",
    "/api/v1/status",
    "/api/v1/upgrade",
    "/api/v1/vector-clock",
    "/debug/pprof/profile",
    "/gossip/events",
    "/gossip/members",
    "/gossip/rumors",
    "/gossip/status",
    "/kv/get",
    "/kv/stats",
    "/metrics",
    "/status",
    "/ws",
];

/// A function that creates the handler.
type Handler = fn() -> MethodRouter<Arc<App>>;

impl Route {
    const fn new(
        method: &'static str,
        path: &'static str,
        access: Access,
        handler: Handler,
        summary: &'static str,
    ) -> Self {
        let about = About {
            name: None,
            summary,
            parameters: &[],
            body: None,
            has_bytes: false,
            status: 200,
            content_type: "application/json",
            response: None,
            headers: &[],
        };
        Self { method, path, access, limited: None, writes_keys: false, takes_responses: false, about, handler }
    }

    /// Returns true if unknown parameters are ignored.
    pub(crate) fn is_lenient(&self) -> bool {
        self.method == "get" && LENIENT_READS.contains(&self.path)
    }

    /// Returns true if a request may change state. A batch or a transaction needs the `write` role only if it does.
    pub(crate) fn changes_state(&self) -> bool {
        matches!(self.access, Access::Write | Access::Admin) || self.writes_keys
    }

    /// Marks a route whose body writes keys.
    pub(crate) const fn writes_keys(mut self) -> Self {
        self.writes_keys = true;
        self
    }

    pub(crate) const fn takes_responses(mut self) -> Self {
        self.takes_responses = true;
        self
    }

    pub(crate) const fn named(mut self, tag: Tag, name: &'static str) -> Self {
        self.about.name = Some((tag, name));
        self
    }

    pub(crate) const fn with(mut self, parameters: &'static [Parameter]) -> Self {
        self.about.parameters = parameters;
        self
    }

    pub(crate) const fn limited(mut self, rights: &'static str) -> Self {
        self.limited = Some(rights);
        self
    }

    pub(crate) const fn body<T: JsonSchema>(mut self) -> Self {
        self.about.body = Some(SchemaGenerator::subschema_for::<T>);
        self
    }

    pub(crate) const fn or_bytes(mut self) -> Self {
        self.about.has_bytes = true;
        self
    }

    pub(crate) const fn status(mut self, status: u16) -> Self {
        self.about.status = status;
        self
    }

    pub(crate) const fn returns<T: JsonSchema>(mut self) -> Self {
        self.about.response = Some(SchemaGenerator::subschema_for::<T>);
        self
    }

    pub(crate) const fn sets(mut self, headers: &'static [Parameter]) -> Self {
        self.about.headers = headers;
        self
    }

    pub(crate) const fn content_type(mut self, content_type: &'static str) -> Self {
        self.about.content_type = content_type;
        self
    }
}

/// Creates a GET route.
pub(crate) const fn reads(path: &'static str, access: Access, handler: Handler, summary: &'static str) -> Route {
    Route::new("get", path, access, handler, summary)
}

/// Creates a POST route.
pub(crate) const fn posts(path: &'static str, access: Access, handler: Handler, summary: &'static str) -> Route {
    Route::new("post", path, access, handler, summary)
}

/// Creates a PUT route.
pub(crate) const fn puts(path: &'static str, access: Access, handler: Handler, summary: &'static str) -> Route {
    Route::new("put", path, access, handler, summary)
}

/// Creates a DELETE route.
pub(crate) const fn deletes(path: &'static str, access: Access, handler: Handler, summary: &'static str) -> Route {
    Route::new("delete", path, access, handler, summary)
}

/// A group of operations, which generators turn into a class or a module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tag {
    Eventual,
    Strong,
    Events,
    Status,
    Cluster,
    Copies,
    Diagnostics,
}

impl Tag {
    pub(crate) const ALL: [Self; 7] =
        [Self::Eventual, Self::Strong, Self::Events, Self::Status, Self::Cluster, Self::Copies, Self::Diagnostics];

    /// Returns its name and its description.
    pub(crate) const fn text(self) -> (&'static str, &'static str) {
        match self {
            Self::Eventual => ("eventual", "Eventual keys, which stay available during failures."),
            Self::Strong => ("strong", "Strong keys, which are linearizable."),
            Self::Events => ("events", "Events and queries that are broadcast to all members."),
            Self::Status => ("status", "The state of a node and its cluster."),
            Self::Cluster => ("cluster", "Membership, layout and upgrades."),
            Self::Copies => ("copies", "What restores, imports and mirrors use."),
            Self::Diagnostics => ("diagnostics", "Replicas, the ring, gossip, the Raft log and profiles."),
        }
    }
}

/// The description of a route.
#[derive(Clone, Copy, Debug)]
pub(crate) struct About {
    /// The group and the name of the operation in generated clients, which lack a route without one.
    pub(crate) name: Option<(Tag, &'static str)>,
    /// The summary, one line.
    pub(crate) summary: &'static str,
    /// The parameters in the query and in headers; those in the path are part of `Route::path`.
    pub(crate) parameters: &'static [Parameter],
    /// The schema of the JSON body; `None` if the route takes no body.
    pub(crate) body: Option<SchemaOf>,
    /// True if the value may also be bytes of any type: in the body if there is one, and otherwise in the response.
    pub(crate) has_bytes: bool,
    /// The status of a successful response.
    pub(crate) status: u16,
    /// The content type of a successful response.
    pub(crate) content_type: &'static str,
    /// The schema of a successful response, or of the data of each event in a stream.
    pub(crate) response: Option<SchemaOf>,
    /// The headers that a successful response can have, besides those of all routes.
    pub(crate) headers: &'static [Parameter],
}

/// A parameter in the query, or in a header if its name begins with a capital: its name, its kind and its meaning.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Parameter(pub(crate) &'static str, pub(crate) Kind, pub(crate) &'static str);

// The parameters that several routes share.
pub(crate) const TIMEOUT: Parameter = Parameter("timeout_ms", Kind::Whole, "request timeout in milliseconds");
pub(crate) const PREFIX: Parameter = Parameter("prefix", Kind::Text, "only keys with this prefix");
pub(crate) const LIMIT: Parameter =
    Parameter("limit", Kind::Whole, "maximum number of keys to return, 1 to 10,000; defaults to 1,000");

impl Parameter {
    /// Returns true if the parameter is a header.
    pub(crate) fn is_header(&self) -> bool {
        self.0.starts_with(|c: char| c.is_ascii_uppercase())
    }
}

/// The type of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    /// A required string.
    Needed,
    Whole,
    Flag,
    /// A number of replicas, or `all`.
    Quorum,
}
