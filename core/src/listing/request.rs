//! The requests that a walk makes to the shards of its node, their pages, and its budget for reading keys.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{KeyRange, ListPage, ListRequest};
use crate::change_log::{LogPage, LogQuery};
use crate::hash::{Position, Slice};
use crate::id::{Key, NodeId};
use crate::layout::LayoutId;
use crate::limits;

/// The part of a slice that a page covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Everything from the request's position on.
    Ring,
    /// These keys, which are in ring order. The quorum must include those of the nodes that own them, unless they reject
    /// the read.
    Keys(Vec<Key>, Arc<[NodeId]>),
    /// A run of the key index, from the start of this range.
    Index(KeyRange),
}

/// A request of a walk to the shard of one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalkRequest {
    /// Keys, in the order of the scope.
    Keys(ListRequest, Scope),
    /// Rows of a change log.
    Log(LogRequest),
}

/// A request for rows of a node's change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRequest {
    pub(crate) node: NodeId,
    /// Any slice of the shard whose log is read.
    pub(crate) slice: Slice,
    pub(crate) query: LogQuery,
    /// If set, the request fails under any other layout.
    pub(crate) only_under: Option<LayoutId>,
    pub(crate) timeout: Duration,
}

/// The response to a [`WalkRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WalkPage {
    /// The keys of [`Scope::Ring`] or [`Scope::Keys`].
    Keys(ListPage),
    /// The keys of [`Scope::Index`].
    Index(IndexRun),
    /// The rows of [`WalkRequest::Log`].
    Log(LogPage),
}

/// The keys of an index scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexRun {
    /// The keys in byte order, including deleted ones.
    pub keys: Vec<Key>,
    /// False if the range has more keys after the last one.
    pub(crate) is_finished: bool,
}

impl From<ListRequest> for WalkRequest {
    /// Requests a page in ring order.
    fn from(request: ListRequest) -> Self {
        Self::Keys(request, Scope::Ring)
    }
}

impl WalkRequest {
    /// Returns the slice that it concerns.
    #[must_use]
    pub fn slice(&self) -> Slice {
        match self {
            Self::Keys(request, _) => request.slice(),
            Self::Log(request) => request.slice,
        }
    }

    /// Returns at most `pages_max` requests that read keys, preferably the first ones.
    pub(crate) fn of_keys<'a>(
        template: &ListRequest,
        keys: impl Iterator<Item = &'a Key>,
        pages_max: usize,
        required: &Arc<[NodeId]>,
    ) -> Vec<Self> {
        let mut by_slice: BTreeMap<Slice, Vec<Key>> = BTreeMap::new();
        for key in keys {
            let slice = Position::of(key).slice();
            if by_slice.len() < pages_max || by_slice.contains_key(&slice) {
                by_slice.entry(slice).or_default().push(key.clone());
            }
        }
        let read = |(slice, mut keys): (Slice, Vec<Key>)| {
            keys.truncate(limits::LIST_PARTS_MAX);
            keys.sort_by_key(Position::of);
            let page = ListRequest { from: slice.first(), prefix: Default::default(), ..template.clone() };
            Self::Keys(page, Scope::Keys(keys, required.clone()))
        };
        by_slice.into_iter().map(read).collect()
    }
}

impl WalkPage {
    /// Returns the response to a request in ring order.
    ///
    /// # Panics
    /// If it is the response to a scan of the key index or of a log.
    #[must_use]
    pub fn into_keys(self) -> ListPage {
        match self {
            Self::Keys(page) => page,
            Self::Index(_) | Self::Log(_) => panic!("a request in ring order returns keys"),
        }
    }
}

/// The number and size of the keys that one response has read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadBudget {
    rows: u32,
    bytes: u32,
}

impl ReadBudget {
    pub(crate) const fn is_spent(self) -> bool {
        self.rows >= limits::LIST_ROWS_MAX || self.bytes >= limits::LIST_BYTES_MAX
    }

    /// Returns the number of keys to read next. Objects are assumed to be large until some have been read.
    pub(crate) fn affordable(self) -> usize {
        let size = self.bytes.saturating_add(limits::PAGE_BYTES_MAX / 2) / (self.rows + 1);
        (limits::LIST_BYTES_MAX.saturating_sub(self.bytes) / size.max(1)).max(1) as usize
    }

    /// Counts a page, and returns those of the requested keys that it covers.
    pub(crate) fn spend<'a>(&mut self, keys: &'a [Key], page: &ListPage) -> &'a [Key] {
        let read = &keys[..keys.partition_point(|key| Position::of(key) <= page.upto)];
        self.rows += u32::try_from(read.len()).expect("a page has few parts");
        self.bytes = self.bytes.saturating_add(page.bytes);
        read
    }
}
