//! The stored encoding of the pages and the root of a large collection. It never changes.
//!
//! A restore uploads pages, so decoding trusts nothing: whatever it accepts, the tree's operations end without a panic.

use std::cell::OnceCell;
use std::rc::Rc;

use bytes::Bytes;
use quorate_core::transaction::PagesId;
use serde::{Deserialize, Serialize};

use super::node::{Bound, Link, Member, Node};
use crate::limits::LARGE_BYTES_MAX;

/// No tree within the size limit is higher, even with two links in each node.
const HEIGHT_MAX: u8 = 32;
/// No collection uses so many page numbers in its life, so they never overflow.
const PAGE_NUMBER_MAX: u64 = 1 << 62;

/// A node. `B` is a string of bytes.
#[derive(Serialize, Deserialize)]
enum Page<B> {
    /// Names and values.
    Plain(Vec<(B, B)>),
    /// Names and scores.
    Scored(Vec<(B, f64)>),
    /// For each link: the score and the name of its bound, its page, its members and their bytes.
    Inner(Vec<(f64, B, u64, u32, u32)>),
}

/// What follows the id in a root.
#[derive(Serialize, Deserialize)]
struct Root<B> {
    next_page: u64,
    /// The height and the top node of each tree.
    tops: Vec<(u8, Page<B>)>,
}

fn page_of(link: &Link, has_scores: bool) -> Page<&Bytes> {
    let narrow = |count: usize| u32::try_from(count).expect("a collection is within its size limit");
    match link.node.get().map(Rc::as_ref).expect("a node that is written has been read") {
        Node::Leaf(members) if has_scores => Page::Scored(members.iter().map(|one| (&one.name, one.score)).collect()),
        Node::Leaf(members) => Page::Plain(members.iter().map(|one| (&one.name, &one.value)).collect()),
        Node::Inner(links) => Page::Inner(
            links
                .iter()
                .map(|link| (link.bound.score, &link.bound.name, link.page, narrow(link.members), narrow(link.bytes)))
                .collect(),
        ),
    }
}

fn node_of(page: Page<&[u8]>, stored: &Bytes, height: u8) -> Option<Node> {
    let part = |part| stored.slice_ref(part);
    let number = |score: f64| Some(score).filter(|score| !score.is_nan());
    let node = match (page, height) {
        (Page::Plain(members), 0) => {
            let member = |(name, value)| Member { name: part(name), value: part(value), score: 0.0 };
            Node::Leaf(members.into_iter().map(member).collect())
        }
        (Page::Scored(members), 0) => {
            let member = |(name, score)| Some(Member { score: number(score)?, ..Member::named(part(name)) });
            Node::Leaf(members.into_iter().map(member).collect::<Option<_>>()?)
        }
        (Page::Inner(links), 1..=HEIGHT_MAX) => {
            let link = |(score, name, page, members, bytes): (f64, _, u64, u32, u32)| {
                let bound = Bound { score: number(score)?, name: part(name) };
                let members = Some(members as usize).filter(|members| *members > 0)?;
                Some(Link { bound, page, height: height - 1, members, bytes: bytes as usize, ..Link::default() })
            };
            Node::Inner(links.into_iter().map(link).collect::<Option<_>>()?)
        }
        _ => return None,
    };
    let (members, bytes) = node.totals();
    ((1..=LARGE_BYTES_MAX).contains(&members) && bytes <= LARGE_BYTES_MAX).then_some(node)
}

pub(super) fn encode(link: &Link, has_scores: bool) -> Bytes {
    postcard::to_allocvec(&page_of(link, has_scores)).expect("every page serialises").into()
}

/// Decodes the page of a link. Returns `None` unless it is what the link says.
pub(super) fn decode(link: &Link, stored: &Bytes) -> Option<Node> {
    let node = node_of(postcard::from_bytes(stored).ok()?, stored, link.height)?;
    (node.totals() == (link.members, link.bytes)).then_some(node)
}

/// Returns the name of the first member in a page, if that is a leaf.
pub(super) fn first_name(stored: &Bytes) -> Option<Bytes> {
    match node_of(postcard::from_bytes(stored).ok()?, stored, 0)? {
        Node::Leaf(members) => members.into_iter().next().map(|member| member.name),
        Node::Inner(_) => None,
    }
}

pub(super) fn encode_root<'a>(
    id: PagesId,
    next_page: u64,
    tops: impl Iterator<Item = &'a Link>,
    has_scores: bool,
) -> Bytes {
    let root = Root { next_page, tops: tops.map(|top| (top.height, page_of(top, has_scores))).collect() };
    postcard::to_extend(&root, Vec::from(id.0.to_be_bytes())).expect("every root serialises").into()
}

/// Returns the next page number of a root, and the top of each tree.
pub(super) fn decode_root(stored: &Bytes) -> Option<(u64, Vec<Link>)> {
    let Root { next_page, tops } = postcard::from_bytes(stored.get(size_of::<PagesId>()..)?).ok()?;
    let top = |(height, page)| {
        let node = node_of(page, stored, height)?;
        let (members, bytes) = node.totals();
        Some(Link { height, members, bytes, node: OnceCell::from(Rc::new(node)), ..Link::default() })
    };
    let tops = tops.into_iter().map(top).collect::<Option<_>>()?;
    (1..PAGE_NUMBER_MAX).contains(&next_page).then_some((next_page, tops))
}
