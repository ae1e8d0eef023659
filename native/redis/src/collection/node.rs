//! The nodes of a counted B-tree, in memory. Each is stored as one page.

use std::cell::OnceCell;
use std::mem::take;
use std::rc::Rc;

use bytes::Bytes;

use crate::limits::PAGE_BYTES;

/// The bytes that a page needs for a member beyond its name and value, and for a link beyond its bound's name.
const MEMBER_OVERHEAD_BYTES: usize = 10;
const LINK_OVERHEAD_BYTES: usize = 20;

/// A field of a hash, a member of a set or sorted set, or an element of a list.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Member {
    pub(crate) name: Bytes,
    /// The value of a field; otherwise empty.
    pub(crate) value: Bytes,
    /// The score in a sorted set. In a hash it is the order of creation, which pages do not store.
    pub(crate) score: f64,
}

impl Member {
    pub(crate) const fn named(name: Bytes) -> Self {
        Self { name, value: Bytes::new(), score: 0.0 }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.name.len() + self.value.len()
    }
}

/// A position in the order of a tree: a score, and then a name.
pub(crate) type Key<'a> = (f64, &'a [u8]);

/// What orders the members of a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Nothing: they are found by rank alone.
    Position,
    Name,
    Score,
}

impl Order {
    pub(super) fn key(self, member: &Member) -> Key<'_> {
        match self {
            Self::Position => (0.0, b""),
            Self::Name => (0.0, &member.name),
            Self::Score => (member.score, &member.name),
        }
    }

    /// Returns the shortest bound that is above `before`, and not above `after`.
    fn bound_between(self, before: &Member, after: &Member) -> Bound {
        let (before_score, before_name) = self.key(before);
        let (score, name) = self.key(after);
        let common = before_name.iter().zip(name).take_while(|(one, other)| one == other).count();
        let length = if before_score == score { name.len().min(common + 1) } else { 0 };
        Bound { score, name: after.name.slice(..length) }
    }
}

/// Separates a subtree from the previous one: its members are not below the bound, and all earlier ones are.
#[derive(Clone, Debug, Default)]
pub(super) struct Bound {
    pub(super) score: f64,
    pub(super) name: Bytes,
}

impl Bound {
    pub(super) fn key(&self) -> Key<'_> {
        (self.score, &self.name)
    }
}

#[derive(Clone, Debug)]
pub(super) enum Node {
    Leaf(Vec<Member>),
    /// At least one link. The bound of the first has no meaning.
    Inner(Vec<Link>),
}

impl Node {
    /// Returns the number of members in its subtree, and their bytes.
    pub(super) fn totals(&self) -> (usize, usize) {
        match self {
            Self::Leaf(members) => (members.len(), members.iter().map(Member::bytes).sum()),
            Self::Inner(links) => {
                (links.iter().map(|link| link.members).sum(), links.iter().map(|link| link.bytes).sum())
            }
        }
    }
}

/// What a parent knows about a subtree without reading it.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub(super) bound: Bound,
    /// The number of its page; 0 for the top of a tree, which is stored in the root.
    pub(super) page: u64,
    /// 0 for a leaf.
    pub(super) height: u8,
    pub(super) members: usize,
    /// The bytes of the members' names and values.
    pub(super) bytes: usize,
    /// The size of the subtree's pages that must be written.
    pub(super) changed_bytes: usize,
    /// Empty until it is read. Copies of a tree share their nodes until they change them.
    pub(super) node: OnceCell<Rc<Node>>,
}

impl Link {
    /// Links to a new node.
    pub(super) fn to(node: Node, page: u64, height: u8) -> Self {
        let mut link = Self { page, height, node: OnceCell::from(Rc::new(node)), ..Self::default() };
        link.note_change();
        link
    }

    pub(super) const fn is_changed(&self) -> bool {
        self.changed_bytes > 0
    }

    /// Returns the approximate size of its page; 0 for an inner node that has not been read.
    pub(super) fn page_bytes(&self) -> usize {
        match self.node.get().map(Rc::as_ref) {
            Some(Node::Inner(links)) => links.iter().map(Self::bytes_in_parent).sum(),
            None if self.height > 0 => 0,
            _ => self.bytes + self.members * MEMBER_OVERHEAD_BYTES,
        }
    }

    const fn bytes_in_parent(&self) -> usize {
        self.bound.name.len() + LINK_OVERHEAD_BYTES
    }

    /// Counts again after a change of its node.
    pub(super) fn note_change(&mut self) {
        let Some(node) = self.node.get_mut().map(Rc::make_mut) else { return };
        let mut changed_below = 0;
        if let Node::Inner(links) = node {
            if let Some(first) = links.first_mut() {
                first.bound = Bound::default();
            }
            changed_below = links.iter().map(|link| link.changed_bytes).sum();
        }
        (self.members, self.bytes) = node.totals();
        self.changed_bytes = self.page_bytes() + changed_below;
    }

    /// Splits a node that has been read into nodes that fit a page. The first keeps the page, so that the cursor of a
    /// scan still finds the members that it has not passed.
    pub(super) fn split(mut self, order: Order, mut new_page: impl FnMut() -> u64) -> Vec<Self> {
        let mut parts: Vec<(Bound, Node)> = Vec::new();
        match self.node.take().map(Rc::unwrap_or_clone) {
            Some(Node::Leaf(members)) => {
                let mut previous = Member::default();
                for part in partition(members, 1, |member| member.bytes() + MEMBER_OVERHEAD_BYTES) {
                    let bound = order.bound_between(&previous, &part[0]);
                    previous = part[part.len() - 1].clone();
                    parts.push((bound, Node::Leaf(part)));
                }
            }
            // With two links in each node, the tree stays shallow however long the bounds are.
            Some(Node::Inner(links)) => {
                for mut part in partition(links, 2, Self::bytes_in_parent) {
                    parts.push((take(&mut part[0].bound), Node::Inner(part)));
                }
            }
            None => return vec![self],
        }
        let link = |(index, (bound, node)): (usize, (Bound, Node))| match index {
            0 => Self { bound: take(&mut self.bound), ..Self::to(node, self.page, self.height) },
            _ => Self { bound, ..Self::to(node, new_page(), self.height) },
        };
        parts.into_iter().enumerate().map(link).collect()
    }

    /// Takes the members of the previous sibling. Both have been read.
    pub(super) fn absorb(&mut self, mut previous: Self) {
        let bound = std::mem::replace(&mut self.bound, previous.bound);
        match (previous.node.take().map(Rc::unwrap_or_clone), self.node.get_mut().map(Rc::make_mut)) {
            (Some(Node::Leaf(earlier)), Some(Node::Leaf(members))) => drop(members.splice(..0, earlier)),
            (Some(Node::Inner(earlier)), Some(Node::Inner(links))) => {
                links[0].bound = bound;
                links.splice(..0, earlier);
            }
            _ => unreachable!("siblings have one height"),
        }
        self.note_change();
    }
}

/// Splits items into runs of similar size. A run exceeds a page only in order to have `items_min` items.
fn partition<T>(items: Vec<T>, items_min: usize, bytes_of: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let total: usize = items.iter().map(&bytes_of).sum();
    let target = total / total.div_ceil(PAGE_BYTES).max(1);
    let mut runs: Vec<Vec<T>> = Vec::new();
    let mut run_bytes = 0;
    for item in items {
        let bytes = bytes_of(&item);
        let is_full = run_bytes >= target || run_bytes + bytes > PAGE_BYTES;
        match runs.last_mut() {
            Some(run) if run.len() < items_min || !is_full => run.push(item),
            _ => {
                runs.push(vec![item]);
                run_bytes = 0;
            }
        }
        run_bytes += bytes;
    }
    runs
}
