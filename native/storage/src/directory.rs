//! A node's data directory: its lock, its format version and its storage engine.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use quorate_core::cluster_version::ClusterVersion;
use quorate_core::storage::StorageError;

use super::DiskEngine;
use super::journal::Journal;
use super::volume::{Volume, free_bytes_of};

/// The format of a directory that has no write-ahead log yet, and the oldest one that this binary reads: no released
/// version wrote formats 1 to 3.
/// The format file has a line with the number, and one that names the engine.
const FORMAT: u32 = 4;
/// The format for the newest cluster version. Each version since the first has added rows that older binaries cannot
/// read.
const FORMAT_NEWEST: u32 = format_of(ClusterVersion::NEWEST);
/// The prefix of the format file's first line.
const FORMAT_TITLE: &str = "quorate data directory, format ";
/// The prefix of its second line.
const ENGINE_TITLE: &str = "engine ";
/// The prefix of its third line. It repeats a two-digit format, which one flipped bit could turn into a newer one.
const REPEAT_TITLE: &str = "again: format ";
/// Names the format and the engine.
pub(super) const FORMAT_FILE: &str = "format";
/// Held locked by the process that uses the directory.
const LOCK_FILE: &str = "quorate.lock";
/// The two files of the write-ahead log.
pub(super) const JOURNAL: [&str; 2] = ["journal.0", "journal.1"];
/// The directory with the files of large rows.
const VALUES: &str = "values";
/// The engine's own directory.
pub(super) const STORE: &str = "store";
/// The engine's directory during creation. A crash may leave it behind; it holds no acknowledged data.
const STORE_UNFINISHED: &str = "store.new";
/// A complete store with the salvaged rows, until it has replaced the corrupt one.
const STORE_SALVAGED: &str = "store.salvaged";
/// An empty file that exists while the store is known to be corrupt.
const CORRUPT_MARK: &str = "corrupt";
/// A copy of settings in the store, for other processes. A start never reads it.
const FIXED_SETTINGS: &str = "fixed-settings.json";
/// The format file while it is being written.
const FORMAT_UNFINISHED: &str = "format.new";

/// Entries that file systems and their tools create in the root of a volume.
const SYSTEM_ENTRIES: [&str; 8] =
    ["lost+found", ".snapshot", ".snapshots", ".zfs", "aquota.user", "aquota.group", ".Trashes", ".DS_Store"];

/// An unusable data directory. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// Another process holds the lock.
    #[error("the data directory {} is in use by another process: stop it, or choose another --data-dir", .0.display())]
    Locked(PathBuf),
    /// The directory contains unrelated files.
    #[error(
        "{} is not a data directory of quorate (it contains {found:?} and no valid \"format\" file): choose an empty \
         or new one with --data-dir", path.display()
    )]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// One of the unrelated files.
        found: String,
    },
    /// A newer release wrote the directory.
    #[error(
        "the data directory {} has format {found}, but this binary supports {FORMAT} to {FORMAT_NEWEST}: use the \
         newer binary that wrote it", path.display()
    )]
    Newer {
        /// The directory.
        path: PathBuf,
        /// The directory's format.
        found: u32,
    },
    /// An unsupported older release wrote the directory.
    #[error(
        "the data directory {} has format {found}, but this binary supports {FORMAT} to {FORMAT_NEWEST}: use the \
         older binary that wrote it, or rejoin the cluster with an empty --data-dir", path.display()
    )]
    Older {
        /// The directory.
        path: PathBuf,
        /// The directory's format.
        found: u32,
    },
    /// Another engine created the directory.
    #[error(
        "the data directory {} was created with --storage {}, not {}: use that engine, or choose an empty --data-dir \
         so that the node pulls all its data from its peers", path.display(), made.as_str(), wanted.as_str()
    )]
    OtherEngine {
        /// The directory.
        path: PathBuf,
        /// The engine that created it.
        made: DiskEngine,
        /// The requested engine.
        wanted: DiskEngine,
    },
    /// The directory holds a store, which an in-memory node would ignore.
    #[error(
        "the data directory {} was created with --storage {}, not memory: use that engine, or another --data-dir",
        path.display(), made.as_str()
    )]
    NotInMemory {
        /// The directory.
        path: PathBuf,
        /// The engine that created it.
        made: DiskEngine,
    },
    /// This process cannot write to the directory.
    #[error(
        "the data directory {} cannot be written ({source}): give this process's user write permission, mount its \
         file system writable, or choose another --data-dir", path.display()
    )]
    NotWritable {
        /// The directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another I/O error.
    #[error("the data directory {} cannot be used: {source}", path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

impl DirectoryError {
    /// Returns true if the directory does not fit the settings or the binary, so that a retry would fail too.
    #[must_use]
    pub const fn is_mismatch(&self) -> bool {
        !matches!(self, Self::Locked(_) | Self::NotWritable { .. } | Self::Io { .. })
    }

    fn from_io(path: &Path, source: io::Error) -> Self {
        let path = path.into();
        match source.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Self::NotWritable { path, source },
            _ => Self::Io { path, source },
        }
    }
}

/// A data directory, locked by this process until the value is dropped.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    engine: DiskEngine,
    format: AtomicU32,
    _lock: File,
}

impl DataDirectory {
    /// Locks a directory, creating it if needed, and checks its format and engine. `make_store` must create the given
    /// directory with the engine's empty files; it runs only for a new data directory.
    pub(crate) fn open(
        path: &Path,
        engine: DiskEngine,
        make_store: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Result<Self, DirectoryError> {
        let failed = |source| DirectoryError::from_io(path, source);
        make_directory(path).map_err(failed)?;
        let rewritten = inferred_format(path);
        let found = Self::format_for(path, engine)?;
        let lock = lock(path)?;
        if found.is_none() {
            make_private(path);
            make(path, engine, make_store).map_err(failed)?;
        }
        if let Some((format, _)) = rewritten {
            tracing::warn!("rewriting the corrupt file {}; check this disk", path.join(FORMAT_FILE).display());
            write_format(path, engine, format).map_err(failed)?;
        }
        let format = AtomicU32::new(found.unwrap_or(FORMAT));
        let directory = Self { path: path.into(), engine, format, _lock: lock };
        if path.join(STORE_SALVAGED).exists() {
            directory.finish_replacing().map_err(failed)?;
        }
        Ok(directory)
    }

    /// Returns the format of an existing directory, or `None` if it is empty. Fails if this engine cannot use it.
    pub(super) fn format_for(path: &Path, engine: DiskEngine) -> Result<Option<u32>, DirectoryError> {
        let found = inferred_format(path).map_or_else(|| read_format(path), |found| Ok(Some(found)))?;
        match found {
            Some((format, made)) if made == engine => Ok(Some(format)),
            Some((_, made)) => Err(DirectoryError::OtherEngine { path: path.into(), made, wanted: engine }),
            None => match foreign_file(path).map_err(|source| DirectoryError::from_io(path, source))? {
                Some(found) => Err(DirectoryError::Foreign { path: path.into(), found }),
                None => Ok(None),
            },
        }
    }

    /// Returns the engine of an existing data directory, or `None` if there is none.
    pub(super) fn engine_of(path: &Path) -> Result<Option<DiskEngine>, DirectoryError> {
        let found = inferred_format(path).map_or_else(|| read_format(path), |found| Ok(Some(found)))?;
        Ok(found.map(|(_, engine)| engine))
    }

    pub(super) const fn engine(&self) -> DiskEngine {
        self.engine
    }

    /// Returns the path of the file that marks a data directory's store as corrupt.
    pub fn corrupt_mark(path: &Path) -> PathBuf {
        path.join(CORRUPT_MARK)
    }

    /// Returns the path of the file in which a node lists the settings that its store has fixed.
    pub fn fixed_settings(path: &Path) -> PathBuf {
        path.join(FIXED_SETTINGS)
    }

    /// Removes the unfinished store, if there is one, and returns its path.
    pub(super) fn clear_new_store(&self) -> io::Result<PathBuf> {
        let new = self.path.join(STORE_UNFINISHED);
        unless_missing(fs::remove_dir_all(&new)).map(|()| new)
    }

    /// Replaces the store and its write-ahead log with the new store. Returns the path of the old files if they are
    /// kept.
    pub(super) fn replace_store(&self, keeps_old: bool) -> io::Result<Option<PathBuf>> {
        fs::rename(self.path.join(STORE_UNFINISHED), self.path.join(STORE_SALVAGED))?;
        let old = self.finish_replacing()?;
        if keeps_old { Ok(Some(old)) } else { fs::remove_dir_all(old).map(|()| None) }
    }

    /// Moves the old store and its write-ahead log into a separate directory, and returns its path. Startup repeats
    /// this after a crash.
    fn finish_replacing(&self) -> io::Result<PathBuf> {
        let mut places = (1_u32..).map(|number| self.path.join(format!("{CORRUPT_MARK}.{number}")));
        let old = places.find(|place| !place.join(STORE).exists()).expect("there are enough numbers");
        fs::create_dir_all(&old)?;
        File::open(&self.path)?.sync_all()?;
        for name in JOURNAL.into_iter().chain([STORE]) {
            unless_missing(fs::rename(self.path.join(name), old.join(name)))?;
        }
        unless_missing(fs::remove_file(Self::corrupt_mark(&self.path)))?;
        File::open(&old)?.sync_all()?;
        // The new store gets its write-ahead log first, or a crash would leave it looking as if it had lost one.
        self.start_journal()?;
        fs::rename(self.path.join(STORE_SALVAGED), self.store())?;
        File::open(&self.path)?.sync_all().map(|()| old)
    }

    fn start_journal(&self) -> io::Result<()> {
        let volume = Volume::new(free_bytes_of(&self.path), None);
        match Journal::open(self.journal_files()?, 0, &volume, |_| Ok(())) {
            Ok(_) => Ok(()),
            Err(StorageError::Full) => Err(io::ErrorKind::StorageFull.into()),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Returns true if the write-ahead log has been started. The format is raised then, before a row is stored.
    pub(super) fn was_used(&self) -> bool {
        self.format.load(Ordering::Relaxed) > FORMAT
    }

    /// Raises the format to that of `cluster_version`, so that older binaries reject data that they cannot
    /// read.
    ///
    /// # Errors
    /// The file system's error. The format is unchanged.
    pub(crate) fn need(&self, cluster_version: ClusterVersion) -> Result<(), StorageError> {
        let format = format_of(cluster_version);
        if format > self.format.load(Ordering::Relaxed) {
            write_format(&self.path, self.engine, format).map_err(|error| StorageError::Io(error.to_string()))?;
            self.format.store(format, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Opens the files of the write-ahead log. A missing one is created empty, and its loss is noticed when it is read.
    pub(crate) fn journal(&self) -> Result<[File; 2], DirectoryError> {
        self.journal_files().map_err(|source| DirectoryError::from_io(&self.path, source))
    }

    fn journal_files(&self) -> io::Result<[File; 2]> {
        let open =
            |name| OpenOptions::new().create(true).truncate(false).read(true).write(true).open(self.path.join(name));
        let files = [open(JOURNAL[0])?, open(JOURNAL[1])?];
        File::open(&self.path)?.sync_all()?;
        Ok(files)
    }

    /// Returns the directory with the files of large rows.
    #[must_use]
    pub(crate) fn values(&self) -> PathBuf {
        self.path.join(VALUES)
    }

    /// Returns the directory with the engine's files.
    #[must_use]
    pub(crate) fn store(&self) -> PathBuf {
        self.path.join(STORE)
    }
}

/// Creates a directory if it is missing, and syncs its parents so that it survives a power failure.
fn make_directory(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|part| !part.exists()).count();
    fs::create_dir_all(&path)?;
    for parent in path.ancestors().skip(1).take(missing) {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

/// Denies other users access to a new data directory, which they could read without a token. This fails on a volume
/// that belongs to another user, or whose file system has no modes.
fn make_private(path: &Path) {
    if let Err(error) = fs::set_permissions(path, fs::Permissions::from_mode(0o700)) {
        tracing::warn!("cannot make the data directory {} private to this user: {error}", path.display());
    }
}

fn lock(path: &Path) -> Result<File, DirectoryError> {
    let failed = |source| DirectoryError::from_io(path, source);
    let file =
        OpenOptions::new().create(true).truncate(false).write(true).open(path.join(LOCK_FILE)).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DirectoryError::Locked(path.into())),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}

/// Reads the format and the engine. Returns `None` if there is no format file.
fn read_format(path: &Path) -> Result<Option<(u32, DiskEngine)>, DirectoryError> {
    let foreign = || DirectoryError::Foreign { path: path.into(), found: FORMAT_FILE.into() };
    let text = match fs::read_to_string(path.join(FORMAT_FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(foreign()),
        Err(source) => return Err(DirectoryError::from_io(path, source)),
    };
    let mut lines = text.lines();
    let number = lines.next().and_then(|line| line.strip_prefix(FORMAT_TITLE)).and_then(|rest| rest.parse().ok());
    let repeated = text.lines().nth(2).and_then(|line| line.strip_prefix(REPEAT_TITLE)?.parse().ok());
    match number {
        Some(found) if found > FORMAT_NEWEST && repeated.is_some_and(|other| differ_in_one_bit(found, other)) => {
            Err(foreign())
        }
        Some(found) if found > FORMAT_NEWEST => Err(DirectoryError::Newer { path: path.into(), found }),
        Some(found) if found < FORMAT => Err(DirectoryError::Older { path: path.into(), found }),
        Some(found) => {
            let name = lines.next().and_then(|line| line.strip_prefix(ENGINE_TITLE));
            let engine = DiskEngine::ALL.into_iter().find(|engine| Some(engine.as_str()) == name);
            engine.map(|engine| Some((found, engine))).ok_or_else(foreign)
        }
        None => Err(foreign()),
    }
}

/// Returns true if the decimal texts of two numbers differ in one bit.
fn differ_in_one_bit(one: u32, other: u32) -> bool {
    let (one, other) = (one.to_string(), other.to_string());
    one.len() == other.len() && one.bytes().zip(other.bytes()).map(|(a, b)| (a ^ b).count_ones()).sum::<u32>() == 1
}

/// Infers the format and engine of a used directory whose format file is corrupt. Picks the lowest format that this
/// binary writes; the node then raises it to that of its cluster.
fn inferred_format(path: &Path) -> Option<(u32, DiskEngine)> {
    // One flipped bit turns the digit of a valid format into that of one that no release has written.
    let is_corrupt = matches!(read_format(path), Err(DirectoryError::Foreign { .. } | DirectoryError::Older { .. }));
    let engines = [("keyspaces", DiskEngine::Lsm), ("rows.redb", DiskEngine::Btree)];
    let (_, engine) = engines.into_iter().find(|(name, _)| path.join(STORE).join(name).exists())?;
    let format = format_of(ClusterVersion::OLDEST);
    (is_corrupt && JOURNAL.iter().all(|name| path.join(name).exists())).then_some((format, engine))
}

pub(super) fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Returns a file that belongs neither to the file system nor to an interrupted first start.
fn foreign_file(path: &Path) -> io::Result<Option<String>> {
    let ours = [LOCK_FILE, STORE, STORE_UNFINISHED, FORMAT_UNFINISHED, FIXED_SETTINGS];
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if !ours.iter().chain(&SYSTEM_ENTRIES).any(|known| name == *known) {
            return Ok(Some(name.to_string_lossy().into_owned()));
        }
    }
    Ok(None)
}

/// Initialises a data directory. The next start can resume after any step; writing the format file completes it.
fn make(path: &Path, engine: DiskEngine, make_store: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let unfinished = path.join(STORE_UNFINISHED);
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished)?;
    }
    if !path.join(STORE).exists() {
        make_store(&unfinished)?;
        fs::rename(&unfinished, path.join(STORE))?;
        File::open(path)?.sync_all()?;
    }
    write_format(path, engine, FORMAT)
}

/// Returns the format that a cluster version requires.
const fn format_of(cluster_version: ClusterVersion) -> u32 {
    cluster_version.number() as u32 + 2
}

fn write_format(path: &Path, engine: DiskEngine, format: u32) -> io::Result<()> {
    let mut file = File::create(path.join(FORMAT_UNFINISHED))?;
    writeln!(file, "{FORMAT_TITLE}{format}\n{ENGINE_TITLE}{}", engine.as_str())?;
    if format >= 10 {
        writeln!(file, "{REPEAT_TITLE}{format}")?;
    }
    file.sync_all()?;
    fs::rename(path.join(FORMAT_UNFINISHED), path.join(FORMAT_FILE))?;
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(path: &Path) -> Result<DataDirectory, DirectoryError> {
        DataDirectory::open(path, DiskEngine::Lsm, |store| fs::create_dir(store))
    }

    fn refused(path: &Path) -> String {
        open(path).expect_err("refused").to_string()
    }

    #[test]
    fn a_new_directory_is_made_and_opened_again() {
        let root = tempfile::tempdir().expect("a directory");
        let path = root.path().join("a/b");
        let first = open(&path).expect("made");
        assert!(first.store().is_dir());
        drop(first);
        fs::write(path.join(STORE).join("row"), "1").expect("writes");
        let again =
            DataDirectory::open(&path, DiskEngine::Lsm, |_| Err(io::ErrorKind::Other.into())).expect("not made again");
        assert!(again.store().join("row").exists());
    }

    #[test]
    fn an_interrupted_first_start_is_resumed() {
        let root = tempfile::tempdir().expect("a directory");
        for leftover in [STORE, STORE_UNFINISHED] {
            let path = root.path().join(leftover);
            fs::create_dir_all(path.join(leftover)).expect("makes");
            fs::write(path.join(FORMAT_UNFINISHED), "quor").expect("writes");
            open(&path).expect("goes on");
            assert!(path.join(FORMAT_FILE).exists() && !path.join(STORE_UNFINISHED).exists());
        }
    }

    #[test]
    fn the_format_rises_with_the_cluster_version_and_never_falls() {
        let root = tempfile::tempdir().expect("a directory");
        let format = || fs::read_to_string(root.path().join(FORMAT_FILE)).expect("reads");
        let directory = open(root.path()).expect("made");
        for (cluster_version, part) in [
            (ClusterVersion::OLDEST, "format 20"),
            (ClusterVersion::NEWEST, "format 21"),
            (ClusterVersion::OLDEST, "format 21"),
        ] {
            directory.need(cluster_version).expect("written");
            assert!(format().contains(part), "{}", format());
        }
        drop(directory);
        open(root.path()).expect("this binary reads it").need(ClusterVersion::OLDEST).expect("nothing to do");
        assert!(format().contains("format 21"));
    }

    #[test]
    fn a_new_directory_is_private_and_a_used_one_keeps_its_mode() {
        let root = tempfile::tempdir().expect("a directory");
        let mode = |path: &Path| fs::metadata(path).expect("exists").permissions().mode() & 0o777;
        let set_mode = |path: &Path| fs::set_permissions(path, fs::Permissions::from_mode(0o750)).expect("set");
        let (missing, empty) = (root.path().join("missing/data"), root.path().join("empty"));
        fs::create_dir(&empty).expect("made");
        set_mode(&empty);
        for path in [missing, empty] {
            drop(open(&path).expect("made"));
            assert_eq!(mode(&path), 0o700);
            set_mode(&path);
            drop(open(&path).expect("opened"));
            assert_eq!(mode(&path), 0o750);
        }
    }

    #[test]
    fn a_locked_directory_cannot_be_opened_twice() {
        let root = tempfile::tempdir().expect("a directory");
        let first = open(root.path()).expect("made");
        assert!(refused(root.path()).contains("in use by another process"));
        drop(first);
        open(root.path()).expect("free again");
    }

    #[test]
    fn foreign_newer_and_older_directories_are_refused_and_left_alone() {
        let root = tempfile::tempdir().expect("a directory");
        for (place, name, content, part) in [
            ("a", "photo.jpg", "", "not a data directory"),
            ("b", FORMAT_FILE, "something else\n", "not a data directory"),
            ("c", FORMAT_FILE, "quorate data directory, format 4\nengine steam\n", "not a data directory"),
            ("d", FORMAT_FILE, "quorate data directory, format 99\nengine lsm\n", "has format 99"),
            ("e", FORMAT_FILE, "quorate data directory, format 3\nengine lsm\n", "has format 3"),
        ] {
            let path = root.path().join(place);
            fs::create_dir_all(&path).expect("makes");
            fs::write(path.join(name), content).expect("writes");
            assert!(refused(&path).contains(part), "{}", refused(&path));
            assert!(refused(&path).contains(name) || part.starts_with("has"));
            assert_eq!(fs::read_dir(&path).expect("reads").count(), 1);
        }
    }

    #[test]
    fn no_flipped_bit_makes_the_newest_format_look_newer() {
        let root = tempfile::tempdir().expect("a directory");
        let file = root.path().join(FORMAT_FILE);
        let is_newer = || matches!(read_format(root.path()), Err(DirectoryError::Newer { .. }));
        write_format(root.path(), DiskEngine::Lsm, FORMAT_NEWEST + 1).expect("writes");
        assert!(is_newer());
        write_format(root.path(), DiskEngine::Lsm, FORMAT_NEWEST).expect("writes");
        let intact = fs::read(&file).expect("reads");
        for bit in 0..intact.len() * 8 {
            let mut flipped = intact.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            fs::write(&file, flipped).expect("writes");
            assert!(!is_newer(), "bit {bit}");
        }
    }

    #[test]
    fn a_new_volume_may_contain_file_system_entries() {
        for name in SYSTEM_ENTRIES {
            let root = tempfile::tempdir().expect("a directory");
            fs::create_dir(root.path().join(name)).expect("makes");
            open(root.path()).expect(name);
        }
    }

    #[test]
    fn a_directory_belongs_to_the_engine_that_made_it() {
        let root = tempfile::tempdir().expect("a directory");
        let open_btree = || DataDirectory::open(root.path(), DiskEngine::Btree, |store| fs::create_dir(store));
        drop(open_btree().expect("made"));
        assert!(refused(root.path()).contains("was created with --storage btree, not lsm"), "{}", refused(root.path()));
        open_btree().expect("its own");
    }

    #[test]
    fn the_error_for_an_unwritable_directory_names_the_fix() {
        for kind in [io::ErrorKind::PermissionDenied, io::ErrorKind::ReadOnlyFilesystem] {
            let error = DirectoryError::from_io(Path::new("/mnt/data"), kind.into()).to_string();
            assert!(error.contains("/mnt/data") && error.contains("mount its file system writable"), "{error}");
        }
        // Not even root can create directories there.
        assert!(
            refused(Path::new("/sys/quorate")).contains("cannot be written"),
            "{}",
            refused(Path::new("/sys/quorate"))
        );
    }
}
