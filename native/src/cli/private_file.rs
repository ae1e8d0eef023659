//! Files that name keys, which other users must not read.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

const OWNER_ONLY: u32 = 0o600;

/// Like [`File::create`], but only its owner may read the file, even if it existed before.
pub(super) fn create(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(true).mode(OWNER_ONLY).open(path)?;
    let metadata = file.metadata()?;
    // A terminal or a pipe keeps its mode, and so does a file on a volume that has none.
    if metadata.is_file() && metadata.permissions().mode() & 0o777 != OWNER_ONLY {
        let _ = file.set_permissions(Permissions::from_mode(OWNER_ONLY));
    }
    Ok(file)
}
