//! The directory that holds the value log's files.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use super::super::journal::Medium;

/// A set of numbered files. Tests have an in-memory implementation.
pub(crate) trait Folder: Send + Sync + 'static {
    /// A file.
    type File: Medium + Send + Sync + 'static;

    /// Returns the number and size of each file, in ascending order of number.
    fn files(&self) -> io::Result<Vec<(u32, u64)>>;

    /// Creates the folder if necessary, and opens the directories whose fsync makes its new files survive a power failure.
    fn prepare(&self) -> io::Result<Vec<File>> {
        Ok(Vec::new())
    }

    /// Creates an empty file, after [`Self::prepare`].
    fn create(&self, number: u32) -> io::Result<Self::File>;

    /// Opens a file for reading.
    fn open(&self, number: u32) -> io::Result<Self::File>;

    /// Removes a file.
    fn remove(&self, number: u32) -> io::Result<()>;
}

/// A directory on disk. It is created together with its first file.
#[derive(Debug)]
pub(crate) struct Directory(pub(crate) PathBuf);

impl Directory {
    fn file(&self, number: u32) -> PathBuf {
        self.0.join(format!("{number:08}"))
    }
}

impl Folder for Directory {
    type File = File;

    fn files(&self) -> io::Result<Vec<(u32, u64)>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry = entry?;
            if let Some(number) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
                files.push((number, entry.metadata()?.len()));
            }
        }
        files.sort_unstable();
        Ok(files)
    }

    fn prepare(&self) -> io::Result<Vec<File>> {
        if !self.0.exists() {
            fs::create_dir(&self.0)?;
        }
        Ok(vec![File::open(&self.0)?, File::open(self.0.join(".."))?])
    }

    fn create(&self, number: u32) -> io::Result<File> {
        File::create_new(self.file(number))
    }

    fn open(&self, number: u32) -> io::Result<File> {
        File::open(self.file(number))
    }

    fn remove(&self, number: u32) -> io::Result<()> {
        fs::remove_file(self.file(number))
    }
}
