//! A counted B-tree: finds members by rank or by key. Its operations cannot fail. They skip a node that cannot be read,
//! because the attempt is then discarded; see `reader`.

use std::mem::take;
use std::ops::Range;
use std::rc::Rc;

use super::node::{Key, Link, Member, Node, Order};
use super::store::Store;
use crate::limits::PAGE_BYTES;

/// The work of copying or moving a member.
const MEMBER_WORK: usize = 50;
/// The size below which a page is merged with a neighbour.
const PAGE_BYTES_MIN: usize = PAGE_BYTES / 4;

/// Where a change applies.
#[derive(Clone, Copy)]
pub(super) enum Seek<'a> {
    Rank(usize),
    /// At the first member that is not below a key, in the leaf to which that key belongs.
    Key(Key<'a>),
}

#[derive(Clone, Debug)]
pub(super) struct Tree {
    order: Order,
    pub(super) top: Link,
}

impl Tree {
    /// Creates a tree of members that are in order. They stay in one node until the first change.
    pub(super) fn of(order: Order, members: Vec<Member>) -> Self {
        Self { order, top: Link::to(Node::Leaf(members), 0, 0) }
    }

    pub(super) const fn with_top(order: Order, top: Link) -> Self {
        Self { order, top }
    }

    /// Returns the number of members for which `is_before` holds. It must hold for all keys up to some point.
    pub(super) fn count_before(&self, store: &Store<'_>, is_before: impl Fn(Key<'_>) -> bool) -> usize {
        let mut link = &self.top;
        let mut rank = 0;
        loop {
            match store.load(link) {
                Some(Node::Inner(links)) => {
                    let index = links[1..].partition_point(|link| is_before(link.bound.key()));
                    rank += links[..index].iter().map(|link| link.members).sum::<usize>();
                    link = &links[index];
                }
                Some(Node::Leaf(members)) => {
                    return rank + members.partition_point(|member| is_before(self.order.key(member)));
                }
                None => return rank,
            }
        }
    }

    pub(super) fn find(&self, store: &Store<'_>, key: Key<'_>) -> Option<&Member> {
        let mut link = &self.top;
        loop {
            match store.load(link)? {
                Node::Inner(links) => link = &links[descend(links, Seek::Key(key)).0],
                Node::Leaf(members) => {
                    let found = members.get(members.partition_point(|member| self.order.key(member) < key));
                    return found.filter(|member| self.order.key(member) == key);
                }
            }
        }
    }

    /// Returns the members with these ranks.
    pub(super) fn range(&self, store: &Store<'_>, ranks: Range<usize>) -> Vec<Member> {
        let mut found = Vec::new();
        if !ranks.is_empty() {
            collect(&self.top, store, ranks, &mut found);
        }
        found
    }

    /// Shortens a range of ranks to the leaves that hold about `bytes_max`, and returns its end. It reads no leaf.
    pub(super) fn end_within(&self, store: &Store<'_>, ranks: Range<usize>, bytes_max: usize) -> usize {
        let mut end = ranks.start;
        let mut bytes = 0;
        while end < ranks.end
            && bytes < bytes_max
            && let Some((leaf, leaf_end)) = self.leaf_at(store, end)
        {
            bytes += leaf.page_bytes();
            end = leaf_end;
        }
        end.min(ranks.end)
    }

    /// Returns the link to the leaf that holds a rank, and the rank after its last member. It does not read that leaf.
    pub(super) fn leaf_at(&self, store: &Store<'_>, rank: usize) -> Option<(&Link, usize)> {
        let mut link = &self.top;
        let mut rest = rank;
        while link.height > 0 {
            let Node::Inner(links) = store.load(link)? else { return None };
            let (index, Seek::Rank(within)) = descend(links, Seek::Rank(rest)) else { return None };
            link = &links[index];
            rest = within;
        }
        Some((link, rank - rest + link.members))
    }

    /// Returns the rank of the first member of a leaf, if its parent has been read.
    pub(super) fn rank_of_known_leaf(&self, store: &Store<'_>, page: u64) -> Option<usize> {
        rank_of_page(&self.top, store, page)
    }

    /// Changes the members of a leaf. `change` gets the sought index, and must leave at least one member.
    pub(super) fn edit(&mut self, store: &mut Store<'_>, seek: Seek<'_>, change: impl FnOnce(&mut Vec<Member>, usize)) {
        self.split_top(store);
        edit(&mut self.top, store, self.order, seek, change);
        self.split_top(store);
    }

    /// Removes the members with these ranks. It reads no leaf that it removes whole.
    pub(super) fn remove(&mut self, store: &mut Store<'_>, ranks: Range<usize>) {
        if ranks.is_empty() {
            return;
        }
        self.split_top(store);
        remove(&mut self.top, store, ranks);
        self.lower_top(store);
    }

    pub(super) fn remove_key(&mut self, store: &mut Store<'_>, key: Key<'_>) {
        let rank = self.count_before(store, |other| other < key);
        self.remove(store, rank..rank + 1);
    }

    /// Adds levels until the top fits a page, so that the root stays small.
    pub(super) fn split_top(&mut self, store: &mut Store<'_>) {
        while self.top.page_bytes() > PAGE_BYTES {
            let height = self.top.height + 1;
            let top = Link { page: store.new_page(), ..take(&mut self.top) };
            if top.height == 0 {
                store.charge(top.members * MEMBER_WORK);
            }
            self.top = Link::to(Node::Inner(top.split(self.order, || store.new_page())), 0, height);
        }
    }

    /// Removes levels while the top has a single link, whose node fits its place.
    fn lower_top(&mut self, store: &mut Store<'_>) {
        while let Some(Node::Inner(links)) = self.top.node.get().map(Rc::as_ref) {
            let fits = |link: &Link| link.page_bytes() <= PAGE_BYTES;
            self.top = match &links[..] {
                [] => Link::to(Node::Leaf(Vec::new()), 0, 0),
                // The size of an inner node is known only once it has been read.
                [only] if fits(only) && store.load(only).is_some() && fits(only) => {
                    store.free_page(only.page);
                    Link { page: 0, ..only.clone() }
                }
                _ => return,
            };
        }
    }

    /// Visits the links whose pages must be written.
    pub(super) fn for_each_change(&self, mut visit: impl FnMut(&Link)) {
        let mut parents = vec![&self.top];
        while let Some(parent) = parents.pop() {
            if let Some(Node::Inner(links)) = parent.node.get().map(Rc::as_ref) {
                for link in links.iter().filter(|link| link.is_changed()) {
                    visit(link);
                    parents.push(link);
                }
            }
        }
    }
}

/// Returns the index of the link to follow, and what to seek below it.
fn descend<'a>(links: &[Link], seek: Seek<'a>) -> (usize, Seek<'a>) {
    match seek {
        Seek::Key(key) => (links[1..].partition_point(|link| link.bound.key() <= key), seek),
        Seek::Rank(mut rank) => {
            let mut index = 0;
            while index + 1 < links.len() && rank >= links[index].members {
                rank -= links[index].members;
                index += 1;
            }
            (index, Seek::Rank(rank))
        }
    }
}

/// Returns the indexes of the links that hold some of these ranks, each with those ranks within its subtree.
fn overlaps(links: &[Link], ranks: &Range<usize>) -> Vec<(usize, Range<usize>)> {
    let mut found = Vec::new();
    let mut first = 0;
    for (index, link) in links.iter().enumerate() {
        let within = ranks.start.saturating_sub(first)..ranks.end.saturating_sub(first).min(link.members);
        if !within.is_empty() {
            found.push((index, within));
        }
        first += link.members;
    }
    found
}

fn collect(link: &Link, store: &Store<'_>, ranks: Range<usize>, found: &mut Vec<Member>) {
    match store.load(link) {
        Some(Node::Leaf(members)) => {
            store.charge(ranks.len() * MEMBER_WORK);
            found.extend_from_slice(members.get(ranks).unwrap_or_default());
        }
        Some(Node::Inner(links)) => {
            overlaps(links, &ranks).into_iter().for_each(|(index, ranks)| collect(&links[index], store, ranks, found));
        }
        None => {}
    }
}

fn rank_of_page(link: &Link, store: &Store<'_>, page: u64) -> Option<usize> {
    if link.height == 0 {
        return (link.page == page).then_some(0);
    }
    let Node::Inner(links) = link.node.get()?.as_ref() else { return None };
    store.charge(links.len());
    let mut first = 0;
    for link in links {
        if let Some(rank) = rank_of_page(link, store, page) {
            return Some(first + rank);
        }
        first += link.members;
    }
    None
}

fn edit(
    link: &mut Link,
    store: &mut Store<'_>,
    order: Order,
    seek: Seek<'_>,
    change: impl FnOnce(&mut Vec<Member>, usize),
) {
    match store.load_mut(link) {
        Some(Node::Leaf(members)) => {
            let index = match seek {
                Seek::Rank(rank) => rank.min(members.len()),
                Seek::Key(key) => members.partition_point(|member| order.key(member) < key),
            };
            change(members, index);
        }
        Some(Node::Inner(links)) => {
            let (index, seek) = descend(links, seek);
            edit(&mut links[index], store, order, seek, change);
            if links[index].page_bytes() > PAGE_BYTES {
                let parts = take(&mut links[index]).split(order, || store.new_page());
                links.splice(index..=index, parts);
            }
        }
        None => return,
    }
    link.note_change();
}

fn remove(link: &mut Link, store: &mut Store<'_>, ranks: Range<usize>) {
    match store.load_mut(link) {
        Some(Node::Leaf(members)) => {
            members.drain(ranks.start.min(members.len())..ranks.end.min(members.len()));
        }
        Some(Node::Inner(links)) => {
            let mut first = 0;
            for (index, ranks) in overlaps(links, &ranks).into_iter().rev() {
                if ranks.len() == links[index].members {
                    store.free_subtree(&links.remove(index));
                } else {
                    remove(&mut links[index], store, ranks);
                }
                first = index;
            }
            // Only the two ends of the range can remain.
            merge_if_small(links, first + 1, store);
            merge_if_small(links, first, store);
        }
        None => return,
    }
    link.note_change();
}

/// Merges a changed node with a neighbour. The later one keeps its page, so that a scan which deletes what it has seen
/// keeps its cursor.
fn merge_if_small(links: &mut Vec<Link>, index: usize, store: &mut Store<'_>) {
    if !links.get(index).is_some_and(|link| link.is_changed() && link.page_bytes() < PAGE_BYTES_MIN) {
        return;
    }
    for later in index.max(1)..links.len().min(index + 2) {
        let pair = &links[later - 1..=later];
        let fits = || pair[0].page_bytes() + pair[1].bound.name.len() + pair[1].page_bytes() <= PAGE_BYTES;
        // The size of an inner node is known only once it has been read.
        if fits() && pair.iter().all(|link| store.load(link).is_some()) && fits() {
            let earlier = links.remove(later - 1);
            store.free_page(earlier.page);
            links[later - 1].absorb(earlier);
            return;
        }
    }
}
