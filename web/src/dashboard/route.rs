//! The dashboard's addresses. They are URL fragments, so they work behind any proxy and never reach a server's log.

use std::fmt::Write as _;

use gloo::utils::window;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::model::StageView;

/// The characters to escape. Those that commonly structure keys stay readable.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':').remove(b'/');

/// The pages without parameters, and their paths.
const FIXED: [(&str, Route); 11] = [
    ("", Route::Overview),
    ("nodes", Route::Nodes(None)),
    ("ring", Route::Stage(StageView::Ring)),
    ("ring/gossip", Route::Stage(StageView::Gossip)),
    ("ring/merkle", Route::Stage(StageView::Merkle)),
    ("ring/quorums", Route::Stage(StageView::Quorum)),
    ("ring/vector-clocks", Route::Stage(StageView::Versions)),
    ("raft", Route::Stage(StageView::Raft)),
    ("trace", Route::Trace(TraceView::Messages)),
    ("trace/clocks", Route::Trace(TraceView::Clocks)),
    ("trace/history", Route::Stage(StageView::History)),
];

/// The two kinds of keys, which are independent of each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Keyspace {
    /// Eventually consistent keys.
    #[default]
    Eventual,
    /// Linearizable keys.
    Strong,
}

impl Keyspace {
    /// Returns its name in addresses.
    #[must_use]
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Eventual => "eventual",
            Self::Strong => "strong",
        }
    }
}

/// The parameters of the Keys page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeysRoute {
    /// The kind of keys.
    pub(crate) keyspace: Keyspace,
    /// The open key.
    pub(crate) key: Option<String>,
    /// The prefix of the listed keys.
    pub(crate) prefix: String,
    /// The range of the listed eventual keys.
    pub(crate) range: Range,
    /// The cursors at which the list's pages after the first begin, up to the current one.
    pub(crate) pages: Vec<String>,
}

impl KeysRoute {
    /// Returns the first page of the same prefix and range, with the same key open.
    #[must_use]
    pub(crate) fn first_page(&self) -> Self {
        Self { pages: Vec::new(), ..self.clone() }
    }

    fn parse(keyspace: Keyspace, key: &str, query: &str) -> Option<Self> {
        let key = Some(decode(key)?).filter(|key| !key.is_empty());
        let mut route = Self { keyspace, key, ..Self::default() };
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "prefix" => route.prefix = decode(value)?,
                "from" => route.range.from = decode(value)?,
                "to" => route.range.to = decode(value)?,
                "page" => route.pages.push(decode(value)?),
                _ => {}
            }
        }
        Some(route)
    }

    fn href(&self) -> String {
        let encode = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
        let key = self.key.as_deref().map(|key| format!("/{}", encode(key))).unwrap_or_default();
        let mut href = format!("#/keys/{}{key}", self.keyspace.name());
        let filters = [("prefix", &self.prefix), ("from", &self.range.from), ("to", &self.range.to)];
        let parameters = filters.into_iter().chain(self.pages.iter().map(|cursor| ("page", cursor)));
        for (index, (name, value)) in parameters.filter(|(_, value)| !value.is_empty()).enumerate() {
            _ = write!(href, "{}{name}={}", if index == 0 { '?' } else { '&' }, encode(value));
        }
        href
    }
}

/// A range of keys. An empty bound is open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Range {
    /// The first key.
    pub(crate) from: String,
    /// The key after the last.
    pub(crate) to: String,
}

/// A view of the Trace page that is not a stage view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TraceView {
    /// The space-time diagram.
    Messages,
    /// The vector clock timeline.
    Clocks,
}

/// A page and its parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// The cluster's health.
    #[default]
    Overview,
    /// The key browser.
    Keys(KeysRoute),
    /// All nodes, or the one with this name.
    Nodes(Option<String>),
    /// One of the drawings that the playground also has.
    Stage(StageView),
    /// The recent requests.
    Trace(TraceView),
    /// An address that names no page.
    Unknown,
}

impl Route {
    /// Returns the page of a key.
    #[must_use]
    pub(crate) fn key(keyspace: Keyspace, key: &str) -> Self {
        Self::Keys(KeysRoute { keyspace, key: Some(key.to_owned()), ..KeysRoute::default() })
    }

    /// Returns the page of a node.
    #[must_use]
    pub(crate) fn node(name: &str) -> Self {
        Self::Nodes(Some(name.to_owned()))
    }

    /// Returns the page in the address bar.
    #[must_use]
    pub(crate) fn current() -> Self {
        Self::parse(&window().location().hash().unwrap_or_default()).unwrap_or(Self::Unknown)
    }

    fn parse(fragment: &str) -> Option<Self> {
        let address = fragment.trim_start_matches('#').trim_start_matches('/');
        let (path, query) = address.split_once('?').unwrap_or((address, ""));
        if let Some((_, route)) = FIXED.iter().find(|(fixed, _)| *fixed == path.trim_end_matches('/')) {
            return Some(route.clone());
        }
        match path.split_once('/').unwrap_or((path, "")) {
            ("nodes", name) => Some(Self::Nodes(Some(decode(name)?))),
            ("keys", rest) => {
                let (keyspace, key) = rest.split_once('/').unwrap_or((rest, ""));
                let keyspace = match keyspace {
                    "" | "eventual" => Keyspace::Eventual,
                    "strong" => Keyspace::Strong,
                    _ => return None,
                };
                KeysRoute::parse(keyspace, key, query).map(Self::Keys)
            }
            _ => None,
        }
    }

    /// Returns the address, for a link.
    #[must_use]
    pub(crate) fn href(&self) -> String {
        match self {
            Self::Nodes(Some(name)) => format!("#/nodes/{}", utf8_percent_encode(name, ESCAPED)),
            Self::Keys(route) => route.href(),
            _ => format!("#/{}", FIXED.iter().find(|(_, route)| route == self).map_or("", |(path, _)| path)),
        }
    }

    /// Goes to the page.
    pub(crate) fn go(&self) {
        // Setting a fragment cannot fail.
        drop(window().location().set_hash(&self.href()));
    }

    /// Goes to the page without adding an entry to the browser's history.
    pub(crate) fn replace(&self) {
        drop(window().location().replace(&self.href()));
    }
}

fn decode(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_is_parsed_from_its_own_address() {
        let keys = ["user:12", "a/b/", "/", "..", "a?prefix=b#c", "100% é &+"].map(|text| {
            Route::Keys(KeysRoute {
                keyspace: Keyspace::Strong,
                key: Some(text.into()),
                prefix: text.into(),
                range: Range { from: "a".into(), to: text.into() },
                pages: vec![text.into(), "z".into()],
            })
        });
        let others = [Route::node("node-1"), Route::Keys(KeysRoute::default())];
        let stages = StageView::of(true).map(Route::Stage);
        for route in FIXED.map(|(_, route)| route).into_iter().chain(keys).chain(others).chain(stages) {
            assert_eq!(Route::parse(&route.href()), Some(route));
        }
    }

    #[test]
    fn typed_addresses_are_understood_or_rejected() {
        for (fragment, route) in [
            ("", Some(Route::Overview)),
            ("#/keys", Some(Route::Keys(KeysRoute::default()))),
            ("#/nodes/", Some(Route::Nodes(None))),
            ("#/keys/eventual/user:12", Some(Route::key(Keyspace::Eventual, "user:12"))),
            ("#/keys/weak/a", None),
            ("#/keys/strong/%ff", None),
            ("#/rings", None),
        ] {
            assert_eq!(Route::parse(fragment), route, "{fragment}");
        }
    }
}
