//! Changes to CRDTs, and to the TTL of any eventual key. Unlike a write, a change replaces only the versions that it
//! concerns, so concurrent changes merge. `plan` works out those versions; [`crate::causality::Part`] describes them.

mod draft;
mod entries;
mod overwrite;
mod plan;
mod removal;
mod whole;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};
pub use smol_str::SmolStr as Text;

pub(crate) use self::draft::{Draft, NewVersion};
pub(crate) use self::overwrite::{Overwrite, tombstone_scope};
pub(crate) use self::plan::{Increment, Plan};
pub use self::removal::is_redis_key;
pub(crate) use self::removal::{Resolution, Rules};
pub use self::whole::{Sibling, SiblingValue};
pub use crate::causality::CrdtType;
use crate::causality::Dot;
use crate::error::RequestError;
use crate::limits;
use crate::time::WallTime;

/// The length to which a description cuts each name and value.
const DESCRIBED_CHARS_MAX: usize = 40;

/// A change to one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    /// The change to the value.
    pub edit: Edit,
    /// The change to the expiry time. A request's TTL is converted to [`Expiry::At`].
    pub expiry: Expiry,
    /// True to delete the key first, whatever its type, as a restore does.
    pub replace: bool,
}

/// A change to the value of a key. An absent key counts as zero or as empty, and a key without members or fields is
/// absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Edit {
    /// Keeps the value, of any type.
    #[default]
    Keep,
    /// Adds to a counter, or to a plain value that is an integer.
    Add(i64),
    /// Changes a set.
    Set {
        /// The members to insert.
        insert: BTreeSet<Text>,
        /// The members to remove.
        remove: BTreeSet<Text>,
    },
    /// Changes a map.
    Map {
        /// The fields to set. Each value must be JSON text, which the caller checks.
        set: BTreeMap<Text, Text>,
        /// The fields to remove.
        remove: BTreeSet<Text>,
    },
    /// Removes members of a set or fields of a map, whichever the key holds.
    Remove(BTreeSet<Text>),
    /// Gives the key these siblings, which are ordered newest first. Without [`Change::replace`], it changes only a key
    /// that is absent. It needs `ClusterVersion::WHOLE_KEYS`.
    Whole(Vec<Sibling>),
}

/// A change to the expiry time of a key. It has no effect on an absent key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expiry {
    /// Keeps the expiry time.
    #[default]
    Keep,
    /// Removes the expiry time.
    Never,
    /// Sets the expiry time.
    At(WallTime),
}

/// The effect of a change, as its coordinator saw it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changed {
    /// The number of members or fields that were created or removed. It is 1 for an increment, and for a change that
    /// only sets or removes an expiry time.
    pub count: u32,
    /// The first dot of the change; `None` if there was nothing to change.
    pub dot: Option<Dot>,
}

impl From<Edit> for Change {
    fn from(edit: Edit) -> Self {
        Self { edit, ..Self::default() }
    }
}

impl Edit {
    /// Returns the names and sizes of the members or fields that it writes.
    fn written(&self) -> impl Iterator<Item = (&Text, usize)> {
        let (members, fields) = match self {
            Self::Set { insert, .. } => (Some(insert), None),
            Self::Map { set, .. } => (None, Some(set)),
            Self::Keep | Self::Add(_) | Self::Remove(_) | Self::Whole(_) => (None, None),
        };
        let members = members.into_iter().flatten().map(|name| (name, name.len()));
        members.chain(fields.into_iter().flatten().map(|(name, value)| (name, name.len() + value.len())))
    }

    const fn removed(&self) -> Option<&BTreeSet<Text>> {
        match self {
            Self::Set { remove, .. } | Self::Map { remove, .. } | Self::Remove(remove) => Some(remove),
            Self::Keep | Self::Add(_) | Self::Whole(_) => None,
        }
    }
}

impl Change {
    /// Returns the siblings, if it writes a whole key.
    #[must_use]
    pub fn whole(&self) -> Option<&[Sibling]> {
        if let Edit::Whole(siblings) = &self.edit { Some(siblings) } else { None }
    }

    /// Returns the size of its names and values, in bytes.
    #[must_use]
    pub(crate) fn bytes(&self) -> usize {
        if let Some(siblings) = self.whole() {
            return siblings.iter().map(|sibling| sibling.value.bytes()).sum();
        }
        let removed = self.edit.removed().into_iter().flatten().map(Text::len);
        self.edit.written().map(|(_, bytes)| bytes).chain(removed).sum()
    }

    /// Returns an upper bound on the number of versions that it writes.
    pub(crate) fn versions_max(&self) -> usize {
        // A counter, the number that it counts from, and an expiry time.
        self.edit.written().count() + 3
    }

    /// Runs the checks that do not depend on the key's value.
    pub(crate) fn validate(&self) -> Result<(), RequestError> {
        if let Some(siblings) = self.whole() {
            return whole::validate(siblings);
        }
        let (count, bytes) = self.edit.written().fold((0, 0), |(count, bytes), (_, size)| (count + 1, bytes + size));
        check_size(count, bytes, if self.replace { limits::CRDT_RESTORE_FACTOR } else { 1 })?;
        let Some(removed) = self.edit.removed() else { return Ok(()) };
        if removed.len() > limits::SIBLINGS_WIRE_MAX {
            let reason = format!("it removes more than {} members or fields: split it", limits::SIBLINGS_WIRE_MAX);
            return Err(RequestError::InvalidChange(reason));
        }
        match self.edit.written().find(|(name, _)| removed.contains(*name)) {
            Some((name, _)) => Err(RequestError::InvalidChange(format!("it both writes and removes {name:?}"))),
            None => Ok(()),
        }
    }
}

/// A short description, such as `insert milk, remove eggs`.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = |text: &Text| text.chars().take(DESCRIBED_CHARS_MAX).collect::<String>();
        let mut steps: Vec<String> = self.replace.then(|| "replace".into()).into_iter().collect();
        match &self.edit {
            Edit::Add(amount) => steps.push(format!("add {amount}")),
            Edit::Set { insert, .. } => steps.extend(insert.iter().map(|name| format!("insert {}", short(name)))),
            Edit::Map { set, .. } => {
                steps.extend(set.iter().map(|(name, value)| format!("set {} = {}", short(name), short(value))));
            }
            Edit::Whole(siblings) => steps.push(format!("copy {} values", siblings.len())),
            Edit::Keep | Edit::Remove(_) => {}
        }
        steps.extend(self.edit.removed().into_iter().flatten().map(|name| format!("remove {}", short(name))));
        if self.expiry == Expiry::Never {
            steps.push("remove the TTL".into());
        } else if steps.is_empty() {
            steps.push("set the TTL".into());
        }
        f.write_str(&steps.join(", "))
    }
}

/// Rejects additions that leave a set or map beyond a multiple of its limits.
const fn check_size(entries: usize, bytes: usize, factor: usize) -> Result<(), RequestError> {
    if entries > factor * limits::CRDT_ENTRIES_MAX || bytes > factor * limits::CRDT_BYTES_MAX {
        return Err(RequestError::CrdtFull { entries: entries as u64, bytes: bytes as u64 });
    }
    Ok(())
}
