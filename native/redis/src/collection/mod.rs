//! Hashes, sets, lists and sorted sets, as the commands see them.
//!
//! A small collection is stored as one value, which `quorate_collection` encodes. A large one is a root under its key, and
//! pages under reserved keys. In memory both are counted B-trees, so each command is written once. The size alone
//! decides how a collection is stored, at the end of each batch.
//!
//! ```text
//! decode       opens the collection that a value stores
//! tree  node   a counted B-tree; its nodes, and how they split and merge
//! page         the encoding of pages and roots
//! store        the pages of one collection
//! reader       the pages that a batch has read, and those that it lacks
//! parts        whole collections for HTTP clients: reads them in parts, and builds their pages
//! ```

mod decode;
mod node;
mod page;
pub mod parts;
mod reader;
mod store;
#[cfg(test)]
mod tests;
mod tree;

use std::ops::Range;

use bytes::Bytes;
pub use quorate_collection::Kind;
use quorate_collection::{Element, encode_score};
use quorate_core::transaction::{PagesId, ROOT_TYPE_PREFIX, StrongKey, Write};
use quorate_core::value::{ContentType, Value};

pub(crate) use self::decode::kind_of;
use self::node::Order;
pub(crate) use self::node::{Key, Member};
pub(crate) use self::reader::{DAMAGED, PageReader, UsedPages};
use self::store::Store;
pub use self::store::page_value;
use self::tree::{Seek, Tree};
use crate::limits::{
    LARGE_BYTES_MAX, MEMBER_BYTES_MAX, MEMBER_COST_BYTES, PART_BYTES, SMALL_BYTES_MAX, SMALL_MEMBERS_MAX,
};

/// The low bits of a scan's cursor, which come from the id. A cursor of a replaced collection thus starts over.
const CURSOR_TAG_BITS: u32 = 16;

/// Returns the type of a collection, from the content type of its root.
#[must_use]
pub fn kind_of_root(content_type: &str) -> Option<Kind> {
    Kind::of_redis_name(content_type.strip_prefix(ROOT_TYPE_PREFIX)?)
}

/// Returns the content type of a root.
#[must_use]
pub fn root_type(kind: Kind) -> ContentType {
    ContentType::new(&format!("{ROOT_TYPE_PREFIX}{}", kind.redis_name())).expect("a short content type")
}

/// Checks the limits of a large collection: with `bytes` in all names and values, and `largest` in those of one member.
///
/// # Errors
/// The limit that it exceeds.
pub fn check_limits(members: usize, bytes: usize, largest: usize) -> Result<(), String> {
    if largest > MEMBER_BYTES_MAX {
        return Err(format!("a member, or a field with its value, has at most {MEMBER_BYTES_MAX} bytes"));
    }
    if bytes.saturating_add(members.saturating_mul(MEMBER_COST_BYTES)) > LARGE_BYTES_MAX {
        return Err(format!(
            "a collection holds at most {LARGE_BYTES_MAX} bytes, counting {MEMBER_COST_BYTES} more for each member"
        ));
    }
    Ok(())
}

/// A collection. A clone is cheap, and its changes do not affect the original.
#[derive(Clone)]
pub(crate) struct Collection<'a> {
    kind: Kind,
    /// By position for a list, and otherwise by name.
    members: Tree,
    /// Only for a sorted set.
    by_score: Option<Tree>,
    store: Store<'a>,
    /// The number of fields ever created in a hash, which orders them.
    created: usize,
    /// The size of the largest member that this batch has added.
    largest: usize,
}

impl<'a> Collection<'a> {
    /// Creates a collection of members that are unique and in its order.
    pub(crate) fn of(kind: Kind, mut members: Vec<Member>, reader: &'a PageReader<'a>) -> Self {
        let by_score = (kind == Kind::SortedSet).then(|| Tree::of(Order::Score, members.clone()));
        if kind == Kind::Hash {
            members.iter_mut().enumerate().for_each(|(index, field)| field.score = index as f64);
        }
        if kind != Kind::List {
            members.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        }
        let created = members.len();
        let largest = members.iter().map(Member::bytes).max().unwrap_or(0);
        let members = Tree::of(order_of(kind), members);
        Self { kind, members, by_score, store: Store::new(reader, None, 1), created, largest }
    }

    /// Creates a collection of elements that were decoded from `bytes`.
    pub(crate) fn of_elements(kind: Kind, elements: &[Element<'_>], bytes: &Bytes, reader: &'a PageReader<'a>) -> Self {
        let member = |element: &Element<'_>| Member {
            name: bytes.slice_ref(element.name),
            value: bytes.slice_ref(element.value),
            score: element.score,
        };
        Self::of(kind, elements.iter().map(member).collect(), reader)
    }

    /// Opens a large collection. Returns `None` if the value is not a valid root.
    pub(crate) fn of_root(root: &Value, reader: &'a PageReader<'a>) -> Option<Self> {
        let kind = kind_of_root(root.content_type.as_str())?;
        let (next_page, tops) = page::decode_root(&root.bytes)?;
        let mut tops = tops.into_iter();
        let members = Tree::with_top(order_of(kind), tops.next()?);
        let by_score = tops.next().map(|top| Tree::with_top(Order::Score, top));
        let store = Store::new(reader, Some(PagesId::of_root(root)?), next_page);
        let collection = Self { kind, created: members.top.members, members, by_score, store, largest: 0 };
        let is_valid = collection.by_score.is_some() == (kind == Kind::SortedSet) && collection.check_limits().is_ok();
        is_valid.then_some(collection)
    }

    pub(crate) const fn kind(&self) -> Kind {
        self.kind
    }

    pub(crate) const fn len(&self) -> usize {
        self.members.top.members
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes of its names and values.
    pub(crate) const fn bytes(&self) -> usize {
        self.members.top.bytes
    }

    /// Returns true if it is stored as one value.
    pub(crate) const fn is_small(&self) -> bool {
        self.len() <= SMALL_MEMBERS_MAX && self.bytes() <= SMALL_BYTES_MAX
    }

    pub(crate) fn check_limits(&self) -> Result<(), String> {
        check_limits(self.len(), self.bytes(), self.largest)
    }

    /// Returns the approximate size of the pages that its changes write.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.trees().map(|tree| tree.top.changed_bytes).sum()
    }

    fn trees(&self) -> impl Iterator<Item = &Tree> {
        std::iter::once(&self.members).chain(&self.by_score)
    }

    /// Returns the tree that ranks refer to.
    fn ranked(&self) -> &Tree {
        self.by_score.as_ref().unwrap_or(&self.members)
    }

    /// Finds a member of anything but a list.
    pub(crate) fn get(&self, name: &[u8]) -> Option<&Member> {
        self.members.find(&self.store, (0.0, name))
    }

    /// Returns the members with these ranks. Those of a hash or set follow the order of the names.
    pub(crate) fn range(&self, ranks: Range<usize>) -> Vec<Member> {
        self.ranked().range(&self.store, ranks)
    }

    pub(crate) fn at(&self, rank: usize) -> Option<Member> {
        self.range(rank..rank + 1).pop()
    }

    /// Returns all members. The fields of a small hash are in the order of their creation.
    pub(crate) fn all(&self) -> Vec<Member> {
        let mut members = self.range(0..self.len());
        if self.kind == Kind::Hash {
            members.sort_by(|one, other| one.score.total_cmp(&other.score));
        }
        members
    }

    /// Returns the number of members of a sorted set for which `is_before` holds, which must be the first ones.
    pub(crate) fn count_before(&self, is_before: impl Fn(Key<'_>) -> bool) -> usize {
        self.ranked().count_before(&self.store, is_before)
    }

    /// Adds or replaces a member of anything but a list. Returns true if it is new.
    pub(crate) fn insert(&mut self, mut member: Member) -> bool {
        let old = self.get(&member.name).cloned();
        if self.kind == Kind::Hash {
            self.created += 1;
            member.score = old.as_ref().map_or(self.created as f64, |old| old.score);
        }
        if old.as_ref() == Some(&member) {
            return false;
        }
        self.largest = self.largest.max(member.bytes());
        let name = member.name.clone();
        if let Some(by_score) = &mut self.by_score {
            if let Some(old) = &old {
                by_score.remove_key(&mut self.store, (old.score, &name));
            }
            let seek = Seek::Key((member.score, &name));
            by_score.edit(&mut self.store, seek, |members, index| members.insert(index, member.clone()));
        }
        self.members.edit(&mut self.store, Seek::Key((0.0, &name)), |members, index| match members.get_mut(index) {
            Some(old) if old.name == member.name => *old = member,
            _ => members.insert(index, member),
        });
        old.is_none()
    }

    /// Removes a member of anything but a list. Returns true if it existed.
    pub(crate) fn remove(&mut self, name: &[u8]) -> bool {
        let Some(score) = self.get(name).map(|member| member.score) else { return false };
        self.members.remove_key(&mut self.store, (0.0, name));
        if let Some(by_score) = &mut self.by_score {
            by_score.remove_key(&mut self.store, (score, name));
        }
        true
    }

    /// Inserts an element into a list.
    pub(crate) fn insert_at(&mut self, rank: usize, element: Bytes) {
        self.largest = self.largest.max(element.len());
        let insert = |members: &mut Vec<Member>, index| members.insert(index, Member::named(element));
        self.members.edit(&mut self.store, Seek::Rank(rank), insert);
    }

    /// Replaces an element of a list.
    pub(crate) fn replace_at(&mut self, rank: usize, element: Bytes) {
        self.largest = self.largest.max(element.len());
        self.members.edit(&mut self.store, Seek::Rank(rank), |members, index| members[index].name = element);
    }

    /// Removes the members with these ranks.
    pub(crate) fn remove_range(&mut self, ranks: Range<usize>) {
        let is_sorted_set = self.by_score.is_some();
        // The names of a sorted set are spread over its pages, so a few members are cheaper to keep than many to remove.
        if ranks.len() == self.len() || is_sorted_set && 2 * ranks.len() > self.len() {
            let kept = [self.range(0..ranks.start), self.range(ranks.end..self.len())].concat();
            *self = Self::of(self.kind, kept, self.store.reader());
        } else if let Some(by_score) = &mut self.by_score {
            for member in by_score.range(&self.store, ranks.clone()) {
                self.members.remove_key(&mut self.store, (0.0, &member.name));
            }
            by_score.remove(&mut self.store, ranks);
        } else {
            self.members.remove(&mut self.store, ranks);
        }
    }

    /// Returns a copy that shares no page with it.
    pub(crate) fn copy(&self) -> Self {
        Self::of(self.kind, self.all(), self.store.reader())
    }

    /// Returns true if a scan returns it in parts.
    pub(crate) const fn is_paged(&self) -> bool {
        self.store.id.is_some() && !self.is_small()
    }

    /// Continues a scan by name. Returns the next cursor, and the members of whole leaves: about `count`, or a megabyte.
    /// A cursor names the next leaf. If that is gone, the scan starts over, which Redis's guarantees allow.
    pub(crate) fn scan(&self, cursor: u64, count: usize) -> (u64, Vec<Member>) {
        let Self { members, store, .. } = self;
        let tag = store.id.map_or(0, |id| u64::from(id.0 as u16));
        let page = Some(cursor >> CURSOR_TAG_BITS).filter(|page| *page > 0 && page << CURSOR_TAG_BITS | tag == cursor);
        let rank_of = |page| {
            members.rank_of_known_leaf(store, page).or_else(|| {
                let first = store.first_name_in(page)?;
                Some(members.count_before(store, |(_, name)| *name < *first))
            })
        };
        let start = page.and_then(rank_of).unwrap_or(0);
        let wanted = start..start.saturating_add(count).min(self.len());
        let last = members.end_within(store, wanted, PART_BYTES).max(start + 1) - 1;
        let end = members.leaf_at(store, last).map_or(start, |(_, end)| end);
        let next = if end < self.len() { members.leaf_at(store, end) } else { None };
        (next.map_or(0, |(leaf, _)| leaf.page << CURSOR_TAG_BITS | tag), members.range(store, start..end))
    }

    /// Returns the value of its key, and adds the writes of its pages. `new_id` is used if it needs pages and has none.
    pub(crate) fn save(&self, new_id: PagesId, writes: &mut Vec<(StrongKey, Write)>) -> Value {
        if self.is_small() {
            let content_type = ContentType::new(self.kind.content_type()).expect("a short content type");
            return Value { content_type, bytes: encode(self.kind, &self.all()) };
        }
        let mut saved = self.clone();
        let id = self.store.id.unwrap_or(new_id);
        saved.store.delete_freed(id, writes);
        let bytes = saved.encode_pages(id, |page, bytes| writes.push((id.page(page), store::put(bytes))));
        Value { content_type: root_type(self.kind), bytes }
    }

    /// Passes on the changed pages with their numbers, and returns the bytes of the root.
    fn encode_pages(&mut self, id: PagesId, mut take: impl FnMut(u64, Bytes)) -> Bytes {
        let has_scores = self.by_score.is_some();
        for tree in std::iter::once(&mut self.members).chain(&mut self.by_score) {
            tree.split_top(&mut self.store);
            tree.for_each_change(|link| take(link.page, page::encode(link, has_scores)));
        }
        page::encode_root(id, self.store.next_page, self.trees().map(|tree| &tree.top), has_scores)
    }
}

const fn order_of(kind: Kind) -> Order {
    match kind {
        Kind::List => Order::Position,
        Kind::Hash | Kind::Set | Kind::SortedSet => Order::Name,
    }
}

/// Encodes members as a RESP array.
fn encode(kind: Kind, members: &[Member]) -> Bytes {
    let items = members.iter().flat_map(|Member { name, value, score }| {
        let second = match kind {
            Kind::Hash => Some(value.clone()),
            Kind::SortedSet => Some(encode_score(*score).into()),
            Kind::Set | Kind::List => None,
        };
        std::iter::once(name.clone()).chain(second)
    });
    quorate_collection::encode(kind.width() * members.len(), items).into()
}
