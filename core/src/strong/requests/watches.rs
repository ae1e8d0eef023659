//! Watch requests. A watch responds with the first changes. If there are none for a second, a linearizable read
//! confirms that this replica is current, and the response is empty. Without that confirmation the request fails, so
//! silence never hides a lost leader.

use alloc::vec::Vec;

use super::Requests;
use super::request::{PAGE, Request, RequestNumber, State, Watch, WatchFormat};
use crate::planted::planted;
use crate::storage::{Storage, StorageError};
use crate::strong::context::Context;
use crate::strong::replica::Replica;
use crate::strong::state_machine::Events;
use crate::transaction::{Revision, StrongError, StrongQuery};

/// The maximum number of history pages that watches read in one go.
const PAGES_MAX: usize = 2;

/// Decides which watches read the history next.
#[derive(Clone, Debug, Default)]
pub(super) struct Watches {
    /// The watch that most recently read the history.
    served_last: RequestNumber,
    /// True if a watch has more history to read.
    has_backlog: bool,
}

impl Watches {
    pub(super) const fn has_backlog(&self) -> bool {
        self.has_backlog
    }
}

impl Requests {
    /// Advances the watches that lag behind the replica, a few at a time, round-robin.
    pub(super) fn advance_watches<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &mut Replica,
    ) -> Result<(), StorageError> {
        let last = replica.state_machine().state.revision;
        let mut behind: Vec<RequestNumber> =
            self.pending.watching().filter(|(_, since)| *since < last).map(|(number, _)| number).collect();
        let served = behind.partition_point(|number| *number <= self.watches.served_last);
        behind.rotate_left(served);
        self.watches.has_backlog = behind.len() > PAGES_MAX;
        planted!(context.bugs(), WatchCatchesUpSlowly, self.watches.has_backlog = false);
        for number in behind.into_iter().take(PAGES_MAX) {
            self.watches.served_last = number;
            if let Err(error) = self.read_changes(context, replica, number) {
                self.pending.fail_over(context, replica, number, error, None)?;
            }
        }
        Ok(())
    }

    /// Does the watch work that no write triggers: catching up, and confirming the leader.
    pub(super) fn poll_watches<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: Option<&mut Replica>,
    ) -> Result<(), StorageError> {
        let Some(replica) = replica else {
            self.watches.has_backlog = false;
            let watching: Vec<_> = self.pending.watching().collect();
            watching.into_iter().for_each(|(number, _)| self.pending.postpone(number));
            return Ok(());
        };
        planted!(context.bugs(), WatchCatchesUpSlowly, {
            self.confirm_idle_watches(context, replica);
            return Ok(());
        });
        self.advance_watches(context, replica)?;
        self.confirm_idle_watches(context, replica);
        Ok(())
    }

    /// Starts a read for each idle watch, to confirm that there is still a leader.
    fn confirm_idle_watches<S>(&mut self, context: &mut Context<S>, _replica: &Replica) {
        let now = context.now();
        let is_idle = |(number, _): &(RequestNumber, Revision)| {
            self.pending.watch(*number).is_some_and(|watch| now >= watch.idle_at)
        };
        for (number, _since) in self.pending.watching().filter(is_idle).collect::<Vec<_>>() {
            planted!(context.bugs(), WatchWithoutLeader, {
                self.pending.finish_watch(context, number, _replica.client_clock_ms(now), Events::none(_since));
                continue;
            });
            if self.pending.begin_confirming(number) {
                self.reads.add(number);
            }
        }
    }

    /// Checks for changes when a watch starts on this replica, or when the read that confirms its leader completes.
    pub(super) fn check_watch<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        self.read_changes(context, replica, number)?;
        if let Some(&Request { state: State::Watching { since }, .. }) = self.pending.get(number)
            && self.pending.watch(number).is_some_and(|watch| watch.is_confirming)
        {
            self.pending.finish_watch(context, number, replica.client_clock_ms(context.now()), Events::none(since));
        }
        Ok(())
    }

    /// Reads one page of the history for a watch, and responds if there is something to report.
    fn read_changes<S: Storage>(
        &mut self,
        context: &mut Context<S>,
        replica: &Replica,
        number: RequestNumber,
    ) -> Result<(), StorageError> {
        let Some(&Watch { format, report_at, .. }) = self.pending.watch(number) else { return Ok(()) };
        let Some(&Request { state: State::Watching { since }, .. }) = self.pending.get(number) else { return Ok(()) };
        self.pending.advance_watch(number, since);
        let (now, map) = (context.now(), replica.state_machine());
        let (last, compaction_revision) = (map.state.revision, map.state.compaction_revision);
        if since >= last {
            return Ok(());
        }
        if since < compaction_revision {
            self.pending.finish(
                context,
                number,
                Err(StrongError::Compacted { revision: since, floor: compaction_revision }),
            );
            return Ok(());
        }
        let Some(Request { query: StrongQuery::Watch { range, .. }, .. }) = self.pending.get(number) else {
            return Ok(());
        };
        let read =
            |storage: &S| map.events(storage, range, since, PAGE, format != WatchFormat::Events { values: false });
        if !context.is_loaded(read) {
            // The next timer continues.
            self.watches.has_backlog = false;
            return Ok(());
        }
        let page = read(&context.storage)?;
        self.pending.advance_watch(number, page.upto);
        let reports = format != WatchFormat::Changes && (page.upto >= last || now >= report_at);
        if reports || !page.changes.is_empty() {
            self.pending.finish_watch(context, number, replica.client_clock_ms(now), page);
        } else if page.upto < last {
            planted!(context.bugs(), WatchCatchesUpSlowly, return Ok(()));
            self.watches.has_backlog = true;
        }
        Ok(())
    }
}
