//! What is known about the open key, and how reads and the outcomes of writes change that.

pub(super) mod action;
pub(super) mod unsaved;

use std::rc::Rc;

use quorate_api::CrdtType;

use self::action::Prompt;
use super::model::clock::time_text;
use super::model::draft::Draft;
use super::model::name::Name;
use super::model::snapshot::Snapshot;
use super::requests::change::Edit;
use super::requests::write::{Change, Outcome, Write};
use crate::dashboard::http::Error;

/// The result of the last action.
#[derive(Clone, PartialEq)]
pub(super) enum Status {
    /// Something happened as expected.
    Info(String),
    /// Something needs attention.
    Warning(String),
    /// A change may have been applied, or may still be, for this reason.
    UnknownChange(String),
    /// A save was not applied, because the key has another version than the edit.
    SaveConflict,
    /// A delete was not applied, because the key no longer has this version.
    DeleteConflict(Rc<Snapshot>),
}

/// The state of the open key.
pub(super) struct State {
    /// The key.
    pub(super) name: Name,
    /// The last successful read.
    pub(super) current: Option<Rc<Snapshot>>,
    /// The error of the last read, if it failed.
    pub(super) read_error: Option<Error>,
    /// For an absent key: whether the other keyspace has a key of this name.
    pub(super) exists_elsewhere: Option<Result<bool, String>>,
    /// Whether the key's strategy is last-writer-wins, once a node has reported it.
    pub(super) is_lww: Option<bool>,
    /// The type of CRDT whose editor is shown while the key is absent.
    pub(super) new_type: Option<CrdtType>,
    /// True while a write is in flight.
    pub(super) is_writing: bool,
    /// The number of completed writes.
    pub(super) writes: u32,
    /// The write whose outcome is unknown, and why.
    pub(super) unknown: Option<(Write, String)>,
    /// The result of the last action.
    pub(super) status: Option<Status>,
    /// The open dialog.
    pub(super) prompt: Option<Prompt>,
    /// True if the edit is shown beside the stored value.
    pub(super) is_comparing: bool,
}

impl State {
    /// Returns the state before the first read.
    pub(super) const fn new(name: Name) -> Self {
        Self {
            name,
            current: None,
            read_error: None,
            exists_elsewhere: None,
            is_lww: None,
            new_type: None,
            is_writing: false,
            writes: 0,
            unknown: None,
            status: None,
            prompt: None,
            is_comparing: false,
        }
    }

    /// Returns what the editor shows: the unsaved edit, or else the key's only value, if it is plain.
    pub(super) fn draft(&self) -> Option<Draft> {
        let only_value =
            || self.current.clone().filter(|current| current.versions.len() == 1 && current.crdt_type().is_none());
        unsaved::get(&self.name).or_else(|| Some(Draft::new(only_value()?, 0)))
    }

    /// Returns true if the key has changed since an edit began.
    pub(super) fn conflicts_with(&self, draft: &Draft) -> bool {
        self.current.as_ref().is_some_and(|current| !current.is_same_version(&draft.base))
    }

    /// Changes the edit.
    pub(super) fn edit(&mut self, change: impl FnOnce(&mut Draft)) {
        if !self.is_writing
            && let Some(mut draft) = self.draft()
        {
            change(&mut draft);
            self.set_draft(Some(draft));
        }
    }

    /// Replaces or discards the edit.
    pub(super) fn set_draft(&mut self, draft: Option<Draft>) {
        let draft = draft.filter(|draft| !draft.is_unchanged() || self.conflicts_with(draft));
        self.is_comparing &= draft.is_some();
        self.status = None;
        unsaved::set(&self.name, draft);
    }

    /// Applies a read that no write of this page preceded.
    pub(super) fn on_read(&mut self, result: Result<Snapshot, Error>) {
        let previous = self.current.clone();
        let Some(current) = self.store(result) else { return };
        if previous.is_some_and(|previous| !previous.is_same_version(&current)) && !self.is_writing {
            let text =
                format!("The key changed while it was open. It was read again at {}.", time_text(current.read_at_ms));
            if unsaved::get(&self.name).is_none() && !matches!(self.status, Some(Status::UnknownChange(_))) {
                self.status = Some(Status::Info(text));
            }
        }
        if !self.is_writing {
            self.settle_unknown(&current);
        }
    }

    /// Applies the outcome of a write.
    pub(super) fn on_outcome(&mut self, write: Write, outcome: Outcome) {
        self.is_writing = false;
        self.writes += 1;
        let verb = if matches!(write.change, Change::Save(_)) { "saved" } else { "deleted" };
        match outcome {
            Outcome::Applied(result) => {
                let current = self.store(result);
                self.unknown = None;
                self.new_type = None;
                self.is_comparing = false;
                self.status = Some(applied(&write.change, current.as_deref()));
            }
            // A failed retry says nothing about the attempts before it.
            Outcome::Conflict(result) if write.is_retry => {
                self.store(result);
                self.set_unknown(write, "the key has changed since".into());
            }
            Outcome::Rejected(reason) if write.is_retry => self.set_unknown(write, reason),
            Outcome::Unknown(reason) => self.set_unknown(write, reason),
            Outcome::Conflict(result) => {
                let is_read = self.store(result).is_some();
                self.status = Some(match write.change {
                    Change::Delete(base) if is_read => Status::DeleteConflict(base),
                    Change::Save(_) if is_read && unsaved::get(&self.name).is_some() => Status::SaveConflict,
                    _ => Status::Warning(format!("Not {verb}: the key changed after you read it.")),
                });
            }
            Outcome::Rejected(reason) => self.status = Some(Status::Warning(format!("Not {verb}: {reason}."))),
        }
    }

    /// Applies the outcome of a change.
    pub(super) fn on_change(&mut self, edit: &Edit, outcome: Outcome) {
        self.is_writing = false;
        self.writes += 1;
        self.status = Some(match outcome {
            Outcome::Applied(result) | Outcome::Conflict(result) => {
                // Removing the last member leaves the key absent, but its editor open.
                self.new_type = self.current.as_ref().and_then(|current| current.crdt_type()).or(self.new_type);
                self.store(result);
                Status::Info(edit.done())
            }
            Outcome::Rejected(reason) => Status::Warning(format!("Not changed: {reason}.")),
            Outcome::Unknown(reason) => Status::UnknownChange(reason),
        });
    }

    fn set_unknown(&mut self, mut write: Write, reason: String) {
        write.is_retry = true;
        self.unknown = Some((write, reason));
        // A live update may have shown the result already.
        if let Some(current) = self.current.clone() {
            self.settle_unknown(&current);
        }
    }

    fn store(&mut self, result: Result<Snapshot, Error>) -> Option<Rc<Snapshot>> {
        self.read_error = result.as_ref().err().cloned();
        self.current = Some(Rc::new(result.ok()?));
        self.current.clone()
    }

    /// Concludes a write with an unknown outcome, once the key has another version.
    fn settle_unknown(&mut self, current: &Snapshot) {
        let Some((write, _)) = self.unknown.take_if(|(write, _)| !current.is_same_version(write.change.base())) else {
            return;
        };
        self.status = Some(if write.change.is_reflected_in(current) {
            clear_saved(&self.name, &write);
            self.is_comparing = false;
            let result = if current.versions.is_empty() { "no value" } else { "the value that you saved" };
            Status::Info(format!("The key now has {result}."))
        } else {
            Status::Warning("The key has changed since. Whether your change was applied in between is unknown.".into())
        });
    }
}

/// Removes the unsaved edit once it has been saved or its key deleted, unless the user has continued it.
pub(super) fn clear_saved(name: &Name, write: &Write) {
    if unsaved::get(name) == write.edit {
        unsaved::set(name, None);
    }
}

/// Describes an applied change, given a read after it.
fn applied(change: &Change, current: Option<&Snapshot>) -> Status {
    let done = if matches!(change, Change::Save(_)) { "Saved" } else { "Deleted" };
    match current.filter(|current| !change.is_reflected_in(current)) {
        None => Status::Info(format!("{done}.")),
        Some(current) if current.versions.len() > 1 => {
            Status::Warning(format!("{done}, but the key has siblings from a concurrent write."))
        }
        Some(_) => Status::Warning(format!("{done}, but a read just afterwards returned another version, shown here.")),
    }
}
