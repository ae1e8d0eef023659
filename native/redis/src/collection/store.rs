//! The pages of one collection: reads them for its trees, and numbers the new and the freed ones.

use std::rc::Rc;

use bytes::Bytes;
use quorate_core::transaction::{Item, PagesId, StrongKey, Write};
use quorate_core::value::{ContentType, Value};

use super::node::{Link, Node};
use super::page;
use super::reader::PageReader;
use crate::limits::PAGE_BYTES;

/// The work of searching a node, of changing one, and of decoding a byte of a page.
const SEARCH_WORK: usize = 100;
const CHANGE_WORK: usize = 300;
const DECODING_WORK: usize = 2;

#[derive(Clone)]
pub(super) struct Store<'a> {
    reader: &'a PageReader<'a>,
    /// `None` until the collection has been stored in pages.
    pub(super) id: Option<PagesId>,
    /// No number is used twice, so a freed page can be deleted at any later time.
    pub(super) next_page: u64,
    freed: Vec<u64>,
    /// The pages from this number on are new in this batch.
    first_new_page: u64,
}

/// Returns the value of a page or of a garbage record.
pub fn page_value(bytes: Bytes) -> Value {
    Value { content_type: ContentType::new("page").expect("a short content type"), bytes }
}

pub(super) fn put(bytes: Bytes) -> Write {
    Write::Put(Item { value: page_value(bytes), deadline_ms: None })
}

impl<'a> Store<'a> {
    pub(super) const fn new(reader: &'a PageReader<'a>, id: Option<PagesId>, next_page: u64) -> Self {
        Self { reader, id, next_page, freed: Vec::new(), first_new_page: next_page }
    }

    pub(super) const fn reader(&self) -> &'a PageReader<'a> {
        self.reader
    }

    /// Takes work from the batch's budget. Returns false if the batch will be discarded.
    pub(super) fn charge(&self, work: usize) -> bool {
        self.reader.budget.charge(work).is_ok()
    }

    /// Returns the node of a link. `None` means that the attempt will be discarded.
    pub(super) fn load<'n>(&self, link: &'n Link) -> Option<&'n Node> {
        if !self.charge(SEARCH_WORK) {
            return None;
        }
        if let Some(node) = link.node.get() {
            return Some(node);
        }
        let bytes = if link.height == 0 { link.page_bytes() } else { PAGE_BYTES };
        let stored = self.reader.find(self.id?.page(link.page), bytes).ok()?;
        self.charge(stored.map_or(0, Bytes::len).min(PAGE_BYTES) * DECODING_WORK);
        let Some(node) = stored.and_then(|stored| page::decode(link, stored)) else {
            self.reader.report_damage();
            return None;
        };
        Some(link.node.get_or_init(|| Rc::new(node)))
    }

    /// Like [`Self::load`], for a change. The caller must then call [`Link::note_change`].
    pub(super) fn load_mut<'n>(&self, link: &'n mut Link) -> Option<&'n mut Node> {
        self.charge(CHANGE_WORK);
        self.load(link)?;
        link.node.get_mut().map(Rc::make_mut)
    }

    /// Returns the first name in a leaf as it is stored, unless that has been freed.
    pub(super) fn first_name_in(&self, page: u64) -> Option<Bytes> {
        if self.freed.contains(&page) {
            return None;
        }
        page::first_name(self.reader.find(self.id?.page(page), PAGE_BYTES).ok()??)
    }

    pub(super) const fn new_page(&mut self) -> u64 {
        self.next_page += 1;
        self.next_page - 1
    }

    pub(super) fn free_page(&mut self, page: u64) {
        if page < self.first_new_page {
            self.freed.push(page);
        }
    }

    /// Frees all pages of a subtree. It reads only the inner ones.
    pub(super) fn free_subtree(&mut self, link: &Link) {
        self.free_page(link.page);
        if link.height > 0
            && let Some(Node::Inner(links)) = self.load(link)
        {
            links.iter().for_each(|link| self.free_subtree(link));
        }
    }

    /// Deletes the freed pages that have been read. The others may be many, so they are left to the sweeper.
    pub(super) fn delete_freed(&mut self, id: PagesId, writes: &mut Vec<(StrongKey, Write)>) {
        let mut unread = Vec::new();
        for page in std::mem::take(&mut self.freed) {
            let key = id.page(page);
            if self.reader.is_in_snapshot(&key) {
                writes.push((key, Write::Delete));
            } else {
                unread.extend(page.to_be_bytes());
            }
        }
        if !unread.is_empty() {
            writes.push((id.garbage(self.new_page()), put(unread.into())));
        }
    }
}
