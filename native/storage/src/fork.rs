//! Moves the data directory of a stopped node to a new cluster.

use std::error::Error;
use std::fs;
use std::path::Path;

use quorate_core::id::ClusterName;
use quorate_core::storage::Storage as _;

use super::Store;
use super::directory::{DataDirectory, STORE, unless_missing};
use super::open::{OpenError, absolute_path, chown_recursively, open};
use crate::{CacheSize, Durability};

/// Gives the store in a directory the identity of a new cluster with this name.
pub fn fork(path: &Path, name: &ClusterName) -> Result<(), Box<dyn Error>> {
    let engine = DataDirectory::engine_of(path)?.ok_or_else(|| OpenError::Missing(absolute_path(path)))?;
    let owner = fs::metadata(path.join(STORE)).or_else(|_| fs::metadata(path))?;
    let result = rewrite(Store::on_disk(open(path, engine, Durability::Sync, CacheSize::MIN)?), name);
    // The operator may be root while the node runs as another user.
    if rustix::process::geteuid().is_root() {
        chown_recursively(&path.join(STORE), &owner)?;
    }
    result?;
    // It names the former cluster.
    Ok(unless_missing(fs::remove_file(DataDirectory::fixed_settings(path)))?)
}

fn rewrite(mut store: Store, name: &ClusterName) -> Result<(), Box<dyn Error>> {
    let unchanged = || format!("nothing was changed: the directory's cluster is already named {name}, or it has none");
    store.apply(quorate_core::node::fork(&store, name)?.ok_or_else(unchanged)?)?;
    Ok(store.checkpoint()?)
}
