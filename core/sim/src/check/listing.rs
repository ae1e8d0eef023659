//! Checks listings of eventual keys against the oracle: each page, and the complete result.

use alloc::format;
use alloc::vec::Vec;

use quorate_core::hash::Position;
use quorate_core::id::Key;
use quorate_core::layout::RegionId;
use quorate_core::listing::{ListPage, ListedKey};
use quorate_core::time::Time;

use super::checker::Checker;
use super::exemption::Exemption;
use super::invariant::Invariant;
use super::oracle::ReadResult;
use super::verdict::CoverageMark;
use crate::clients::OpenListing;
use crate::world::{Cluster, true_wall};

const NO_REGION: RegionId = RegionId(u16::MAX);

impl Checker {
    /// Checks a page like a read: it must reflect every strict write acknowledged before it.
    pub(crate) fn check_page(&mut self, cluster: &Cluster, page: &ListPage, listing: &mut OpenListing) {
        let covered = self.oracle.keys().filter(|key| listing.options.covers(key));
        for key in covered.filter(|key| self.outages.routes_to_abandoned(cluster, listing.host, key)) {
            self.excuses.note(Exemption::RemovedNode, key);
            listing.may_be_stale.insert(key.clone());
        }
        let region = Some(cluster.region_of(cluster.host_name(listing.host)));
        listing.regions.extend(region);
        for ListedKey { key, set, .. } in &page.found {
            let (strict, before) = (self.overlapping() && !listing.may_be_stale.contains(key), listing.before_page);
            let slice = Position::of(key).slice();
            // Owners compare only their live dots, so a page may lack the discarded dot of a retried write.
            let forgotten = |dot| cluster.has_forgotten(slice, dot) || self.oracle.is_seen_by(key, dot, set);
            let read = ReadResult { key, set, strict, region, before };
            if self.oracle.check_read(cluster.now, read, forgotten).is_some() {
                let excused = |dot| forgotten(dot) || self.oracle.is_superseded_by_widening(key, dot, set);
                match self.oracle.check_read(cluster.now, read, excused) {
                    None => self.excuses.note(Exemption::ListedContext, key),
                    stale => self.report(stale),
                }
            }
            if set.live().all(|(_, version)| version.value.value().is_none_or(|value| !value.bytes.is_empty())) {
                self.check_crdt(cluster, key, set, (Some(if strict { before } else { 0 }), region), Time::ZERO);
            }
        }
    }

    /// Checks that a finished listing is complete and correct.
    pub(crate) fn check_listing(&mut self, cluster: &Cluster, listing: &OpenListing) {
        self.mark(CoverageMark::Listed);
        let options = &listing.options;
        let twice = listing.found.windows(2).find(|pair| options.rank(&pair[0].0) >= options.rank(&pair[1].0));
        let mut broken: Vec<_> =
            twice.map(|pair| format!("{:?} was returned twice, or out of order", pair[1].0)).into_iter().collect();
        // If the pages came from different regions, only the writes to all regions must show.
        let region = listing.regions.first().filter(|_| listing.regions.len() == 1).copied().unwrap_or(NO_REGION);
        let (oracle, before) = (&self.oracle, (listing.before, Some(region)));
        if self.overlapping() {
            let shown = |key: &Key| {
                listing.found.binary_search_by_key(&options.rank(key), |(key, _)| options.rank(key)).is_ok()
            };
            for key in oracle.keys().filter(|key| options.covers(key) && !listing.may_be_stale.contains(key)) {
                let last_writer_wins = cluster.may_be_lww(key);
                let may_expire = |dot, deadline| self.may_expire_in_lists(cluster, key, dot, deadline);
                match shown(key) {
                    false if oracle.stands(key, before, last_writer_wins, may_expire) => {
                        broken.push(format!("{key:?} is missing"));
                    }
                    false if oracle.stands(key, before, last_writer_wins, |_, at| at <= true_wall(cluster.now)) => {
                        self.excuses.note(Exemption::ClockSkew, key);
                    }
                    true if oracle.is_gone(key, before) => broken.push(format!("{key:?} had been deleted")),
                    _ => {}
                }
            }
        }
        for (key, _) in &listing.found {
            if !oracle.is_written(key) {
                broken.push(format!("{key:?} was never written"));
            }
            if !options.covers(key) {
                broken.push(format!("{key:?} is outside the prefix or range"));
            }
        }
        let sets = listing.found.iter().filter(|_| listing.options.values);
        let violations: Vec<_> = sets.flat_map(|(key, set)| oracle.check_set(cluster.now, key, set)).collect();
        self.report(violations);
        for detail in broken {
            let detail = format!("in a listing of {} keys, {detail}", listing.found.len());
            self.breaks(Invariant::ListsAreWhole, cluster.now, detail);
        }
    }
}
