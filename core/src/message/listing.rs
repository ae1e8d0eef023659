//! Messages by which a node reads a page of keys from the owners of a slice. The protocol is in `shard::listing`.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Rejection;
use crate::causality::SiblingSet;
use crate::hash::{Position, Slice};
use crate::id::{Key, RequestId};
use crate::layout::LayoutId;
use crate::limits;
use crate::listing::{IndexRun, KeyRange};
use crate::merkle::Sum;
use crate::ring::PositionRange;

/// A request for the keys of a slice, or its response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListMessage {
    /// A request to an owner for the objects in parts of the slice.
    Request {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The sender's layout.
        layout: LayoutId,
        /// The layout version under whose owners the sender reads.
        under: u64,
        /// The filter and limits.
        wanted: ListFilter,
        /// The parts, in ring order. The receiver owns them.
        parts: Vec<ListPart>,
    },
    /// The response to [`Self::Request`].
    Response {
        /// The id of the request.
        request: RequestId,
        /// The objects, as far as the owner has scanned.
        result: Result<ListResponse, Rejection>,
    },
    /// A request to an owner for a run of the slice's key index.
    Scan {
        /// The request id, echoed in the response.
        request: RequestId,
        /// The sender's layout.
        layout: LayoutId,
        /// The layout version under whose owners the sender reads.
        under: u64,
        /// The range at whose start the run begins.
        range: KeyRange,
        /// Most keys to return.
        rows_max: u32,
    },
    /// The response to [`Self::Scan`].
    Scanned {
        /// The id of the request.
        request: RequestId,
        /// The run, or `None` if the owner has not indexed the slice yet.
        result: Result<Option<IndexRun>, Rejection>,
    },
    /// A [`Self::Request`] for known keys, which the owner can look up instead of scanning the parts.
    Lookup {
        /// The request id, echoed in the [`Self::Response`].
        request: RequestId,
        /// The sender's layout.
        layout: LayoutId,
        /// The layout version under whose owners the sender reads.
        under: u64,
        /// The filter and limits.
        wanted: ListFilter,
        /// The parts, in ring order. The receiver owns them.
        parts: Vec<ListPart>,
        /// The keys to read in those parts, in ring order.
        keys: Vec<Key>,
    },
}

/// The filter and limits of a list request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListFilter {
    /// The key prefix.
    pub(crate) prefix: String,
    /// Set if the values are requested too.
    pub(crate) values: bool,
    /// Most rows to read for the response.
    pub(crate) rows_max: u32,
}

/// A part of a slice with the same owners throughout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListPart {
    /// Its first position.
    pub(crate) first: Position,
    /// Its last position.
    pub(crate) last: Position,
    /// Another owner's sum for this part. An owner with the same sum lists nothing.
    pub(crate) known: Option<Sum>,
}

/// One owner's response to a list request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListResponse {
    /// One entry per scanned part, in request order. The last one may be incomplete.
    pub(crate) parts: Vec<Listed>,
    /// Rows that were read.
    pub(crate) rows: u32,
    /// Bytes that were read.
    pub(crate) bytes: u32,
}

/// The objects of one part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Listed {
    /// The part matches the sum in the request.
    Same,
    /// The part's objects.
    Objects {
        /// The objects, including tombstones, in ring order.
        objects: Vec<(Key, SiblingSet)>,
        /// Objects of which no owner has a readable replica, each with its remaining versions.
        lost: Vec<(Key, SiblingSet)>,
        /// The last position scanned.
        upto: Position,
        /// The sum of all objects that were read up to that position, which may include some without the prefix.
        sum: Sum,
    },
}

impl ListPart {
    /// Returns the part's positions.
    #[must_use]
    pub(crate) const fn range(&self) -> PositionRange {
        PositionRange { first: self.first, last: self.last }
    }
}

impl ListMessage {
    /// Validates a received message: everything is inside the slice, sorted and within the limits.
    pub(super) fn validate(&self, slice: Slice) -> Result<(), String> {
        let is_good = match self {
            Self::Scan { range, .. } => {
                let (from, to) = range.bounds();
                // Either bound may be a key and one more character.
                from.len() + to.map_or(0, str::len) <= 3 * limits::KEY_BYTES_MAX
            }
            Self::Scanned { result: Ok(Some(run)), .. } => {
                run.keys.iter().all(|key| Position::of(key).slice() == slice)
            }
            Self::Request { parts, wanted, .. } => is_valid_request(slice, wanted, parts),
            Self::Lookup { parts, wanted, keys, .. } => {
                is_valid_request(slice, wanted, parts)
                    && keys.len() <= limits::LIST_PARTS_MAX
                    && keys.is_sorted_by_key(Position::of)
            }
            Self::Response { result: Ok(response), .. } => {
                let is_inside = |listed: &Listed| match listed {
                    Listed::Same => true,
                    Listed::Objects { objects, lost, upto, .. } => {
                        let mut objects = objects.iter().chain(lost);
                        upto.slice() == slice && objects.all(|(key, _)| Position::of(key).slice() == slice)
                    }
                };
                response.parts.len() <= limits::LIST_PARTS_MAX && response.parts.iter().all(is_inside)
            }
            Self::Response { result: Err(_), .. } | Self::Scanned { result: Ok(None) | Err(_), .. } => true,
        };
        if is_good { Ok(()) } else { Err(String::from("a key listing with invalid parts or objects")) }
    }
}

fn is_valid_request(slice: Slice, wanted: &ListFilter, parts: &[ListPart]) -> bool {
    let is_inside =
        |part: &ListPart| part.first <= part.last && [part.first, part.last].iter().all(|at| at.slice() == slice);
    (1..=limits::LIST_PARTS_MAX).contains(&parts.len())
        && wanted.prefix.len() <= limits::KEY_BYTES_MAX
        && parts.iter().all(is_inside)
        && parts.is_sorted_by(|one, next| one.last < next.first)
}
