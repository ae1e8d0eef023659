//! Salvage of a store that cannot be corrected in place: its readable rows are copied into a new store, which replaces
//! it. The core decides which rows stay valid after a loss (`quorate_core::salvage`).

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_core::salvage::{Loss, NODE_ROWS, Recovery, STRONG_ROWS};
use quorate_core::storage::{Batch, MemoryStore, Space, Storage as _, StorageError};

use super::directory::DataDirectory;
use super::engine::{from_io, from_writing};
use super::journal::{Medium as _, Replay};
use super::table::{Table, Write};
use super::target::{Gap, Target};
use super::volume::Volume;
use super::{DiskEngine, btree, lsm};

/// The initiator of a salvage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// A starting node, which accepts only losses that other nodes can repair.
    Node,
    /// An operator, who accepts any loss.
    Operator,
}

/// The result of a salvage. It displays as a report of what was lost and what happens next.
#[derive(Debug)]
pub struct Salvaged {
    gaps: Vec<Gap>,
    /// The number of keys known to be corrupt.
    emptied: usize,
    has_lost_journal_records: bool,
    /// `None` if the node has lost nothing that it needs.
    recovery: Option<Recovery>,
    /// The path of the corrupt store, if it was replaced and kept.
    set_aside: Option<PathBuf>,
}

impl Salvaged {
    /// Returns whether the node can recover from the loss without an operator.
    pub(super) fn is_self_healing(&self) -> bool {
        self.recovery.is_none_or(Recovery::is_lossless)
    }

    /// Describes what was lost.
    pub(super) fn losses(&self) -> String {
        let in_table = |table: Table| {
            let count = self.gaps.iter().filter(|gap| gap.table == table).count();
            let noun = if count == 1 { "range" } else { "ranges" };
            (count > 0).then(|| format!("{count} key {noun} of the table {:?}", table.name()))
        };
        let journal = self.has_lost_journal_records.then(|| "recent writes in the journal".into());
        Table::ALL.into_iter().filter_map(in_table).chain(journal).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Salvaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.losses().as_str() {
            "" if self.emptied == 0 => write!(f, "rebuilt the store; nothing was lost.")?,
            "" => write!(f, "rebuilt the store.")?,
            losses => write!(f, "rebuilt the store from its readable rows. Unreadable: {losses}.")?,
        }
        if self.emptied > 0 {
            write!(f, " Rows that are corrupt until a replica or a write replaces them: {}.", self.emptied)?;
        }
        match self.recovery {
            None => {}
            Some(Recovery::FromPeers { is_replicated, keeps_votes }) => {
                write!(f, " The node pulls its data from the other replicas.")?;
                if !is_replicated {
                    write!(f, " Keys without another replica may be missing or have older values.")?;
                }
                if !keeps_votes {
                    write!(
                        f,
                        " It gives up its votes and rejoins as a new member. If that costs the majority, as in a cluster \
                         of two, run `quorate layout force THIS_NODE` at another node, wait until this one has rejoined, \
                         and run `quorate strong force` with all nodes that run."
                    )?;
                }
            }
            Some(Recovery::Alone) => {
                write!(f, " Keys may be missing or have older values: use `quorate restore` if you have a backup.")?;
            }
            Some(Recovery::AsNewNode) => write!(
                f,
                " The node keeps its eventual keys, but has lost its strong keys and its cluster state. If it belongs to \
                 a cluster, start it with --seed-nodes. If not, use `quorate restore` if you have a backup."
            )?,
        }
        match &self.set_aside {
            Some(path) => {
                write!(f, " The corrupt files are in {}: delete them when you no longer need them.", path.display())
            }
            None => Ok(()),
        }
    }
}

/// Salvages the store in a directory; the store must be closed. It is not replaced after an error, or if the loss needs
/// an operator and the caller is a node.
pub(super) fn salvage(
    directory: &DataDirectory,
    volume: &Arc<Volume>,
    caller: Caller,
) -> Result<Salvaged, StorageError> {
    let not_written = |error| from_writing(&error);
    let new = directory.clear_new_store().map_err(not_written)?;
    let copied = directory.engine().make(&new).map_err(not_written).and_then(|()| {
        let engine = directory.engine().open(&new, volume, super::CacheSize::MIN)?;
        copy(directory, Target::new(&*engine, volume))
    });
    match copied {
        Ok(mut salvaged) if caller == Caller::Operator || salvaged.is_self_healing() => {
            salvaged.set_aside = directory.replace_store(salvaged.recovery.is_some()).map_err(not_written)?;
            Ok(salvaged)
        }
        refused => directory.clear_new_store().map_err(not_written).and(refused),
    }
}

fn copy(directory: &DataDirectory, mut target: Target<'_>) -> Result<Salvaged, StorageError> {
    match directory.engine() {
        DiskEngine::Lsm => lsm::salvage(&directory.store(), &mut target)?,
        DiskEngine::Btree => btree::salvage(&directory.store(), &mut target)?,
    }
    let has_lost_journal_records = replay(directory, &mut target)?;
    let is_needed = |gap: &Gap| matches!(gap.table, Table::Meta | Table::Objects | Table::Strong);
    let mut recovery = None;
    if has_lost_journal_records || target.gaps.iter().any(is_needed) {
        recovery = Some(recover(&mut target, has_lost_journal_records)?);
    }
    if recovery.is_some() || target.gaps.iter().any(|gap| gap.table == Table::Tree) {
        // The core rebuilds missing Merkle trees.
        retain(&mut target, Space::Tree, |_| false)?;
    }
    target.flush()?;
    Ok(Salvaged { gaps: target.gaps, emptied: target.emptied, has_lost_journal_records, recovery, set_aside: None })
}

/// Copies the rows of the journal. Returns whether records were lost.
fn replay(directory: &DataDirectory, target: &mut Target<'_>) -> Result<bool, StorageError> {
    let files = directory.journal().map_err(|error| StorageError::Io(error.to_string()))?;
    let [one, other] = files.map(|file| file.content().map_err(|error| from_io(&error)));
    let mut contents = [one?, other?];
    let Replay { records, after_loss, .. } = Replay::read(&mut contents, target.volume);
    // A Raft log must have no holes, so the strong keys stay as they were before the loss.
    let is_strong = |write: &Write| {
        write.table == Table::Strong || write.table == Table::Meta && write.key.starts_with(STRONG_ROWS)
    };
    let later = after_loss.iter().flatten().map(|record| (*record, true));
    for (record, is_after_loss) in records.into_iter().map(|record| (record, false)).chain(later) {
        for write in Write::all_in(record)?.into_iter().filter(|write| !(is_after_loss && is_strong(write))) {
            target.set(write.table, &write.key, write.row.as_deref())?;
        }
    }
    Ok(after_loss.is_some())
}

/// Adjusts the remaining rows so that the node does not rely on lost ones.
fn recover(target: &mut Target<'_>, has_lost_journal_records: bool) -> Result<Recovery, StorageError> {
    let (mut rows, mut batch) = (MemoryStore::default(), Batch::default());
    for prefix in [NODE_ROWS, STRONG_ROWS] {
        target.visit(Table::Meta, prefix, |_, key, row| {
            if Recovery::reads(key) {
                batch.put(Space::Meta, key.clone(), row);
            }
            Ok(key.starts_with(prefix))
        })?;
    }
    rows.apply(batch)?;
    let gaps = |table: Table| target.gaps.iter().filter(move |gap| gap.table == table);
    let touches = |prefix: &[u8]| gaps(Table::Meta).any(|gap| gap.touches(prefix));
    let loss = Loss {
        node_rows: has_lost_journal_records || touches(NODE_ROWS),
        raft_rows: has_lost_journal_records || touches(STRONG_ROWS),
        strong_keys: gaps(Table::Strong).next().is_some(),
        // The Raft state is in the last row of the strong keys' table, and in the metadata.
        strong_state: touches(STRONG_ROWS) || gaps(Table::Strong).any(|gap| gap.to.is_none()),
    };
    let (recovery, batch) = Recovery::plan(&rows, loss);
    for space in [Space::Meta, Space::Strong] {
        retain(target, space, |key| recovery.keeps(space, key))?;
    }
    for change in batch.changes {
        target.set(change.space.into(), &change.key, change.row.as_deref())?;
    }
    Ok(recovery)
}

fn retain(target: &mut Target<'_>, space: Space, keeps: impl Fn(&[u8]) -> bool) -> Result<(), StorageError> {
    target.visit(space.into(), &[], |target, key, _| {
        if !keeps(key) {
            target.set(space.into(), key, None)?;
        }
        Ok(true)
    })
}
