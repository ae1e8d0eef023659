//! The image's root file system: the server, CA certificates, and the account of an unprivileged user.

use std::fs;
use std::io::{Seek as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tar::{Builder, EntryType, Header};

use crate::support::directory;

/// The UID and GID of the process.
const ACCOUNT: u64 = 65_532;
const PASSWD: &str = "root:x:0:0:root:/:/sbin/nologin\nquorate:x:65532:65532:quorate:/data:/sbin/nologin\n";
const GROUP: &str = "root:x:0:\nquorate:x:65532:\n";

/// A file or directory below the root.
pub(super) struct File {
    path: &'static str,
    mode: u32,
    owner: u64,
    /// `None` for a directory.
    content: Option<Vec<u8>>,
}

/// A layer, in the form that the image stores and in the form whose digest its configuration lists.
pub(super) struct Layer {
    /// The compressed archive.
    pub(super) packed: Vec<u8>,
    /// The uncompressed archive.
    pub(super) plain: Vec<u8>,
}

/// Returns all files, with each directory before its contents.
pub(super) fn files(server: Vec<u8>, certificates: Vec<u8>) -> Vec<File> {
    let directory = |path, mode, owner| File { path, mode, owner, content: None };
    let file = |path, mode, content| File { path, mode, owner: 0, content: Some(content) };
    vec![
        directory("data", 0o755, ACCOUNT),
        directory("etc", 0o755, 0),
        file("etc/group", 0o644, GROUP.into()),
        file("etc/passwd", 0o644, PASSWD.into()),
        directory("etc/ssl", 0o755, 0),
        directory("etc/ssl/certs", 0o755, 0),
        file("etc/ssl/certs/ca-certificates.crt", 0o644, certificates),
        directory("tmp", 0o1777, 0),
        directory("usr", 0o755, 0),
        directory("usr/bin", 0o755, 0),
        file("usr/bin/quorate", 0o755, server),
    ]
}

/// Writes the files into a directory, owned by the current user.
pub(super) fn write(directory: &Path, files: &[File]) -> Result<()> {
    directory::create(directory)?;
    for file in files {
        let path = directory.join(file.path);
        let written = match &file.content {
            Some(content) => fs::write(&path, content),
            None => fs::create_dir_all(&path),
        };
        written
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(file.mode)))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Packs the files into a layer. Timestamps are zero and the order is fixed, for reproducibility.
pub(super) fn layer(files: &[File]) -> Result<Layer> {
    let mut tar = Builder::new(Vec::new());
    for file in files {
        let content = file.content.as_deref().unwrap_or_default();
        let mut header = Header::new_ustar();
        header.set_entry_type(if file.content.is_some() { EntryType::Regular } else { EntryType::Directory });
        header.set_mode(file.mode);
        header.set_uid(file.owner);
        header.set_gid(file.owner);
        header.set_mtime(0);
        header.set_size(content.len() as u64);
        let path = if file.content.is_some() { file.path.to_owned() } else { format!("{}/", file.path) };
        tar.append_data(&mut header, path, content)?;
    }
    let plain = tar.into_inner()?;
    Ok(Layer { packed: gzip(&["--best", "--no-name"], &plain)?, plain })
}

/// Runs gzip on `bytes`. Compressing in this unoptimised binary would take minutes.
fn gzip(arguments: &[&str], bytes: &[u8]) -> Result<Vec<u8>> {
    let mut file = tempfile::tempfile()?;
    file.write_all(bytes)?;
    file.rewind()?;
    let output = Command::new("gzip").args(arguments).stdin(file).output().context("cannot start gzip")?;
    ensure!(output.status.success(), "gzip failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_reproducible() {
        let layer = || layer(&files(b"server".to_vec(), b"certificates".to_vec())).expect("packed");
        let (first, second) = (layer(), layer());
        assert_eq!(first.packed, second.packed);
        assert_eq!(gzip(&["--decompress"], &first.packed).expect("unpacked"), first.plain);
    }

    #[test]
    fn the_unprivileged_user_owns_only_the_data_directory() {
        let layer = layer(&files(b"server".to_vec(), Vec::new())).expect("packed");
        let mut archive = tar::Archive::new(&layer.plain[..]);
        let mut owned = Vec::new();
        for entry in archive.entries().expect("an archive") {
            let entry = entry.expect("an entry");
            if entry.header().uid().expect("a number") == ACCOUNT {
                owned.push(entry.path().expect("a path").display().to_string());
            }
        }
        assert_eq!(owned, ["data/"]);
    }
}
