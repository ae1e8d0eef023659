//! Reads the intact rows of a database file that redb cannot use.

use std::fs::File;
use std::io;
use std::path::Path;

use quorate_core::storage::StorageError;
use redb::StorageBackend;
use redb::backends::FileBackend;

use super::super::engine::from_io;
use super::super::table::Table;
use super::super::target::{Gap, Target};
use super::page::{self, HEADER_BYTES, Pointer, Widths};
use super::walk::{Found, walk};

/// The name of the database file.
pub(super) const FILE: &str = "rows.redb";

/// The name of a table, with its root and its widths.
type Listed = (Vec<u8>, (Option<Pointer>, Widths));

/// An error of the source or the target store.
struct Failed(StorageError);

impl From<io::Error> for Failed {
    fn from(error: io::Error) -> Self {
        Self(from_io(&error))
    }
}

/// Copies the intact rows of the database in a directory.
pub(crate) fn salvage(store: &Path, target: &mut Target<'_>) -> Result<(), StorageError> {
    let file = File::open(store.join(FILE)).map_err(|error| from_io(&error))?;
    let file = FileBackend::new(file).map_err(|error| StorageError::Io(error.to_string()))?;
    for (name, tree) in tables(&file).map_err(|error| from_io(&error))? {
        let Some(table) = Table::ALL.into_iter().find(|table| table.name().as_bytes() == name) else { continue };
        let mut copy = |found: Found<'_>| {
            match found {
                Found::Page { .. } => {}
                Found::Row(key, row) => target.set(table, key, Some(row)).map_err(Failed)?,
                Found::CorruptRow(key) => target.set_corrupt(table, key).map_err(Failed)?,
                Found::Gap(from, to) => target.gaps.push(Gap { table, from: from.into(), to: to.map(Into::into) }),
            }
            Ok(())
        };
        walk(&file, tree, &mut copy).map_err(|Failed(error)| error)?;
    }
    Ok(())
}

/// Returns the tables of the latest commit whose table list is readable. Falling back is safe: the previous commit has
/// every row that is no longer in the journal.
fn tables(file: &impl StorageBackend) -> io::Result<Vec<Listed>> {
    let mut header = [0; HEADER_BYTES];
    file.read(0, &mut header)?;
    for slot in page::slots(&mut header).into_iter().flatten() {
        let (mut tables, mut is_complete) = (Vec::new(), true);
        walk(file, (slot.tables, Widths::default()), &mut |found| {
            match found {
                Found::Page { .. } => {}
                Found::Row(name, definition) => tables.push((name.into(), page::table(definition))),
                Found::CorruptRow(_) | Found::Gap(..) => is_complete = false,
            }
            io::Result::Ok(())
        })?;
        if is_complete {
            return Ok(tables);
        }
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, format!("the list of tables in {FILE} is unreadable")))
}
