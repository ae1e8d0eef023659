//! Clients that list all keys, page after page, each page at the next of some nodes. Once a list is complete, it is held to
//! what the history of the keys says: `Oracle`. Nothing here is known to the nodes.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::Invariant;
use super::network::HostIndex;
use super::oracle::Shown;
use super::verdict::Mark;
use super::world::{Item, World};
use crate::causality::SiblingSet;
use crate::config::Strategy;
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId, Token};
use crate::listing::{Detail, ListError, ListPage, ListRequest, ListedKey};
use crate::sorted::SortedMap;
use crate::view::ProcessState;

/// The time that a client waits before it asks the next node for the same page.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// Pages in a row that fail before a client gives up.
const FAILURES_MAX: u32 = 200;

/// The way in which a client lists keys.
#[derive(Clone, Debug)]
pub(super) struct Manner {
    /// The slice at which the list begins.
    pub(super) from: Slice,
    /// The nodes that are asked, in turn.
    pub(super) nodes: Vec<NodeId>,
    pub(super) rows_max: u32,
    pub(super) values: bool,
}

/// A list under way.
#[derive(Clone, Debug)]
pub(super) struct Walking {
    manner: Arc<Manner>,
    /// The number of pages that were asked for.
    turn: usize,
    host: HostIndex,
    from: Position,
    /// Writes that had been acknowledged when it began.
    before: u64,
    /// Writes that had been acknowledged when the page was asked for.
    before_page: u64,
    found: Vec<(Key, SiblingSet)>,
    failures: u32,
}

/// All lists under way, each by the page that it waits for.
#[derive(Clone, Debug, Default)]
pub(super) struct Walks {
    next: u64,
    open: SortedMap<Token, Walking>,
}

/// A request for a page, on its way.
#[derive(Clone, Debug)]
pub(super) struct PageRequest {
    pub(super) host: HostIndex,
    token: Token,
    request: ListRequest,
}

/// A page on its way.
#[derive(Clone, Debug)]
pub(super) struct PageReply {
    token: Token,
    result: Result<ListPage, ListError>,
}

impl World {
    /// A client begins to list all keys.
    pub(super) fn begin_walk(&mut self, manner: Manner) {
        let before = self.checker.oracle.acknowledgements();
        let walking = Walking {
            turn: 0,
            host: 0,
            from: manner.from.first(),
            manner: Arc::new(manner),
            before,
            before_page: before,
            found: Vec::new(),
            failures: 0,
        };
        self.ask_page(walking, Duration::ZERO);
    }

    /// Asks the next node for the next page.
    fn ask_page(&mut self, mut walking: Walking, after: Duration) {
        let nodes = &walking.manner.nodes;
        let Some(host) = nodes.get(walking.turn % nodes.len().max(1)).and_then(|node| self.index(node)) else { return };
        (walking.host, walking.turn) = (host, walking.turn + 1);
        walking.before_page = self.checker.oracle.acknowledgements();
        let detail = if walking.manner.values { Detail::Values } else { Detail::Keys };
        let (from, rows_max) = (walking.from, walking.manner.rows_max);
        let request = ListRequest { from, detail, rows_max, ..ListRequest::all() };
        let token = Token(self.walks.next);
        self.walks.next += 1;
        self.walks.open.insert(token, walking);
        let at = self.now + after + self.network.client_latency();
        self.put(at, Item::List(Arc::new(PageRequest { host, token, request })));
    }

    pub(super) fn page_is_wanted(&mut self, wanted: &PageRequest) {
        let PageRequest { host, token, request } = wanted;
        if !self.walks.open.contains_key(token) {
            return;
        }
        if self.hosts[*host].state != ProcessState::Running {
            return self.miss_page(*token);
        }
        let wishes = self.hosts[*host].list(self.now, *token, request.clone());
        self.fulfil(*host, wishes);
    }

    /// A node has answered a client that lists keys.
    pub(super) fn send_page(&mut self, token: Token, result: Result<ListPage, ListError>) {
        let at = self.now + self.network.client_latency();
        self.put(at, Item::Listed(Arc::new(PageReply { token, result })));
    }

    pub(super) fn page_arrives(&mut self, reply: &PageReply) {
        match &reply.result {
            Ok(page) => {
                let Some(mut walking) = self.walks.open.remove(&reply.token) else { return };
                self.judge_page(page, walking.before_page);
                walking.found.extend(page.found.iter().map(|found| (found.key.clone(), found.set.clone())));
                walking.failures = 0;
                if page.upto == Position::MAX {
                    return self.judge_walk(&walking);
                }
                walking.from = page.upto.next();
                self.ask_page(walking, Duration::ZERO);
            }
            Err(error) => {
                self.checker.count(error.code());
                self.miss_page(reply.token);
            }
        }
    }

    fn miss_page(&mut self, token: Token) {
        let Some(mut walking) = self.walks.open.remove(&token) else { return };
        walking.failures += 1;
        if walking.failures <= FAILURES_MAX {
            self.ask_page(walking, RETRY_AFTER);
        }
    }

    /// The process of a node has ended, and with it the connections of its clients.
    pub(super) fn miss_pages_of(&mut self, host: HostIndex) {
        let open = self.walks.open.iter().filter(|(_, walking)| walking.host == host);
        let tokens: Vec<Token> = open.map(|(token, _)| *token).collect();
        tokens.into_iter().for_each(|token| self.miss_page(token));
    }

    /// A page is a read: it shows every strict write that was acknowledged before.
    fn judge_page(&mut self, page: &ListPage, before: u64) {
        let (oracle, hosts) = (&self.checker.oracle, &self.hosts);
        let strict = self.checker.overlapping();
        let violations: Vec<_> = page
            .found
            .iter()
            .filter_map(|ListedKey { key, set, .. }| {
                let slice = Position::of(key).slice();
                let forgotten = |dot| hosts.iter().any(|host| host.has_forgotten(slice, dot));
                oracle.check_read(self.now, Shown { key, set, strict, before }, forgotten)
            })
            .collect();
        violations.into_iter().for_each(|violation| self.checker.broken(violation));
    }

    /// Holds a complete list to its promise.
    fn judge_walk(&mut self, walking: &Walking) {
        self.checker.mark(Mark::Listed);
        let place = |(key, _): &(Key, SiblingSet)| (Position::of(key), key.clone());
        let twice = walking.found.windows(2).find(|pair| place(&pair[0]) >= place(&pair[1]));
        let mut broken: Vec<_> =
            twice.map(|pair| format!("{:?} came twice, or out of its turn", pair[1].0)).into_iter().collect();
        let oracle = &self.checker.oracle;
        if self.checker.overlapping() {
            let shown =
                |key: &Key| walking.found.binary_search_by_key(&(Position::of(key), key.clone()), place).is_ok();
            for key in oracle.keys().filter(|key| Position::of(key) >= walking.manner.from.first()) {
                let last_writer_wins = self.setting.strategies.of(key) == Strategy::Lww;
                let may_expire = |dot, deadline| self.may_expire_in_lists(key, dot, deadline);
                match shown(key) {
                    false if oracle.stands(key, walking.before, last_writer_wins, may_expire) => {
                        broken.push(format!("{key:?} is missing"));
                    }
                    true if oracle.is_gone(key, walking.before) => broken.push(format!("{key:?} had been deleted")),
                    _ => {}
                }
            }
        }
        for (key, _) in &walking.found {
            if !oracle.is_written(key) {
                broken.push(format!("{key:?} was never written"));
            }
        }
        let sets = walking.found.iter().filter(|_| walking.manner.values);
        let violations: Vec<_> = sets.flat_map(|(key, set)| oracle.check_set(self.now, key, set)).collect();
        violations.into_iter().for_each(|violation| self.checker.broken(violation));
        for detail in broken {
            self.checker.breaks(
                Invariant::ListsAreWhole,
                self.now,
                format!("in a list of {} keys {detail}", walking.found.len()),
            );
        }
    }
}
