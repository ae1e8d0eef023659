//! Failover for the dashboard: tracks the node that it is connected to, the next one to try, and why others could not
//! take over. Pure.

use quorate_api::MemberUrl;

/// The most nodes that one round of attempts tries.
const ROUND_MAX: usize = 5;

/// The dashboard's connection status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    /// No message has arrived yet.
    #[default]
    Connecting,
    /// Events are streaming.
    Connected,
    /// A node responds to requests, but there is no stream.
    Polling,
    /// The node that served the page does not respond. Others may be running, but the page cannot use them.
    Stranded,
    /// No node responds.
    Disconnected,
}

impl Contact {
    /// Returns its name.
    #[must_use]
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Connecting => "Connecting",
            Self::Connected => "Connected",
            Self::Polling => "Polling",
            Self::Stranded => "Stranded",
            Self::Disconnected => "Disconnected",
        }
    }

    /// Returns true if a whole round of attempts has failed.
    #[must_use]
    pub(crate) const fn is_lost(self) -> bool {
        matches!(self, Self::Stranded | Self::Disconnected)
    }
}

/// The reason why the page cannot use a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It responds, but rejects the page's origin: that of a removed node, or of a proxy.
    Origin,
    /// The page's Content-Security-Policy does not list it, because it joined after the page was loaded.
    Policy,
    /// It does not respond.
    Silence,
}

/// A node to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// The node's name, or the host of the page's own address if that is not a member's.
    pub(crate) name: String,
    /// Its origin.
    pub(crate) url: String,
    /// What the last attempt found; `None` if it succeeded, or there was none.
    pub(crate) obstacle: Option<Obstacle>,
}

/// The nodes to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoints {
    /// The address that served the dashboard comes first.
    known: Vec<Endpoint>,
    at: usize,
    /// The number of consecutive failed nodes.
    failures: usize,
    /// True if the page's address is that of a member. Otherwise the browser may have no route to any.
    is_direct: bool,
}

impl Endpoints {
    /// Starts with the origin that served the dashboard.
    #[must_use]
    pub(crate) fn new(url: String) -> Self {
        let name = url.rsplit('/').next().unwrap_or_default().to_owned();
        Self { known: vec![Endpoint { name, url, obstacle: None }], at: 0, failures: 0, is_direct: false }
    }

    /// Returns the origin of the current node.
    #[must_use]
    pub(crate) fn current(&self) -> &str {
        &self.known[self.at].url
    }

    /// Returns the node that served the dashboard.
    #[must_use]
    pub(crate) fn own(&self) -> &Endpoint {
        &self.known[0]
    }

    /// Returns the other members.
    #[must_use]
    pub(crate) fn others(&self) -> &[Endpoint] {
        &self.known[1..]
    }

    /// Returns true if the current node is the one that served the dashboard.
    #[must_use]
    pub(crate) const fn is_own(&self) -> bool {
        self.at == 0
    }

    /// Records that the current node responded.
    pub(crate) fn succeeded(&mut self) {
        self.failures = 0;
        self.known[self.at].obstacle = None;
    }

    /// Records a failure and moves to the next node. Returns true at the end of a round. In a large cluster, each round
    /// tries other nodes, but starts with the one that served the dashboard: it may be the only one within reach.
    pub(crate) fn failed(&mut self, obstacle: Obstacle) -> bool {
        // A request that the policy blocks fails like any other.
        let last = &mut self.known[self.at].obstacle;
        *last = last.filter(|last| *last == Obstacle::Policy).or(Some(obstacle));
        self.failures += 1;
        let is_last = self.failures >= self.known.len().min(ROUND_MAX);
        if is_last && self.known.len() > ROUND_MAX {
            self.known[1..].rotate_left(self.at);
            self.at = 0;
        } else {
            self.at = (self.at + 1) % self.known.len();
        }
        if is_last {
            self.failures = 0;
        }
        is_last
    }

    /// Records that the page's policy has blocked a request to this URL.
    pub(crate) fn blocked(&mut self, url: &str) {
        for endpoint in &mut self.known[1..] {
            if url.strip_prefix(&endpoint.url).is_some_and(|path| path.is_empty() || path.starts_with('/')) {
                endpoint.obstacle = Some(Obstacle::Policy);
            }
        }
    }

    /// Returns what a failed round means. It shows an outage only if the other members could have responded.
    #[must_use]
    pub(crate) fn conclusion(&self) -> Contact {
        let may_run =
            |other: &Endpoint| !self.is_direct || matches!(other.obstacle, Some(Obstacle::Origin | Obstacle::Policy));
        if self.others().iter().any(may_run) { Contact::Stranded } else { Contact::Disconnected }
    }

    /// Updates the members, and keeps the current node. A node of release 0.3.0 reports none.
    pub(crate) fn learn(&mut self, members: &[MemberUrl]) {
        if members.is_empty() {
            return;
        }
        let current = self.known[self.at].clone();
        let before = self.known.split_off(1);
        self.is_direct = false;
        for member in members {
            let url = as_origin(&member.url);
            let name = member.node_id.clone();
            if is_same_node(&url, &self.known[0].url) {
                self.known[0].name = name;
                self.is_direct = true;
            } else {
                let obstacle = before.iter().find(|known| known.url == url).and_then(|known| known.obstacle);
                self.known.push(Endpoint { name, url, obstacle });
            }
        }
        // A member that is leaving serves the page until it stops.
        self.at = self.known.iter().position(|known| known.url == current.url).unwrap_or(self.known.len());
        if self.at == self.known.len() {
            self.known.push(current);
        }
    }
}

/// Spells a member's URL as a browser spells an origin.
fn as_origin(url: &str) -> String {
    let default_port = if url.starts_with("https:") { ":443" } else { ":80" };
    url.strip_suffix(default_port).unwrap_or(url).to_ascii_lowercase()
}

/// Returns true if two origins differ at most in their names for the loopback address.
fn is_same_node(one: &str, other: &str) -> bool {
    let plain = |url: &str| url.replacen("//localhost", "//127.0.0.1", 1).replacen("//[::1]", "//127.0.0.1", 1);
    plain(one) == plain(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the endpoints of a page from `own`, in a cluster whose members have one letter each.
    fn endpoints(own: &str, members: &str) -> Endpoints {
        let mut endpoints = Endpoints::new(own.into());
        endpoints.learn(&urls(members));
        endpoints
    }

    fn urls(names: &str) -> Vec<MemberUrl> {
        names.chars().map(|name| MemberUrl { node_id: name.into(), url: format!("http://{name}:80") }).collect()
    }

    /// Fails a whole round, and returns the names that it tried.
    fn round(endpoints: &mut Endpoints, obstacle: Obstacle) -> String {
        let mut tried = String::new();
        loop {
            tried.push_str(endpoints.current().trim_start_matches("http://"));
            if endpoints.failed(if endpoints.is_own() { Obstacle::Silence } else { obstacle }) {
                return tried;
            }
        }
    }

    #[test]
    fn a_round_tries_the_members_in_the_order_of_the_last_report() {
        let mut endpoints = endpoints("http://a", "acdb");
        assert_eq!(round(&mut endpoints, Obstacle::Silence), "acdb");
        endpoints.failed(Obstacle::Silence);
        for members in ["abcd", "abd", ""] {
            endpoints.learn(&urls(members));
            assert_eq!(endpoints.current(), "http://c", "the current node is kept among {members:?}");
        }
    }

    #[test]
    fn each_round_in_a_large_cluster_tries_the_first_node_and_some_others() {
        let mut endpoints = endpoints("http://a", "abcdefgh");
        assert_eq!([(); 2].map(|()| round(&mut endpoints, Obstacle::Silence)), ["abcde", "afghb"]);
    }

    #[test]
    fn only_the_silence_of_members_within_reach_is_an_outage() {
        for (own, members, obstacle, blocked, expected) in [
            ("http://a", "abc", Obstacle::Silence, "http://cc/health", Contact::Disconnected),
            ("http://a", "abc", Obstacle::Silence, "http://c/health", Contact::Stranded),
            ("http://a", "abc", Obstacle::Origin, "", Contact::Stranded),
            ("https://proxy", "abc", Obstacle::Silence, "", Contact::Stranded),
            ("http://a", "a", Obstacle::Silence, "", Contact::Disconnected),
        ] {
            let mut endpoints = endpoints(own, members);
            endpoints.blocked(blocked);
            round(&mut endpoints, obstacle);
            assert_eq!(endpoints.conclusion(), expected, "{own} {members} {obstacle:?} {blocked}");
        }
    }

    #[test]
    fn a_loopback_address_is_the_same_node_under_any_name() {
        let mut endpoints = Endpoints::new("http://localhost:8081".into());
        let member = |port: u16| MemberUrl { node_id: format!("n{port}"), url: format!("http://127.0.0.1:{port}") };
        endpoints.learn(&[member(8_081), member(8_082)]);
        assert_eq!((endpoints.own().name.as_str(), endpoints.others().len()), ("n8081", 1));
    }
}
