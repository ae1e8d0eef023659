//! `quorate serve --check`: the checks of a start that change nothing, and so also work beside the running node.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::time::SystemTime;

use quorate_storage::{StorageKind, Store};
use rustix::fs::{Access, access};

use super::{ServeError, fixed_settings, watch_credentials};
use crate::config::{Options, Settings};
use crate::process::reload::Reloads;
use crate::security::tls::Tls;

/// Checks that a node would start with these settings, and accept connections. Logs the warnings of such a start. Must be
/// called inside a tokio runtime.
///
/// # Errors
/// The first problem. Nothing was changed.
pub fn check(settings: &Settings, given: &Options) -> Result<(), ServeError> {
    given.without_effect().for_each(|warning| tracing::warn!("{warning}"));
    if let (_, Some(tls)) = watch_credentials(settings, &Reloads::default())? {
        check_certificate(settings, &tls)?;
    }
    // The running node may have the ports, so only the address is tried.
    let address = settings.listen;
    UdpSocket::bind(SocketAddr::new(address.ip(), 0)).map_err(|source| ServeError::Listen { address, source })?;
    for (flag, file) in [("log-file", &settings.log_file), ("audit-log", &settings.audit_log)] {
        if let Some(path) = file {
            check_file(path).map_err(unwritable(flag, path))?;
        }
    }
    let chained = settings.audit_log.as_ref().filter(|_| settings.integrations.audit_chain);
    if chained.is_some_and(|path| path.exists() && !path.is_file()) {
        return Err(ServeError::Check("--audit-chain needs an --audit-log that is a regular file".into()));
    }
    check_data(settings)
}

fn check_certificate(settings: &Settings, tls: &Tls) -> Result<(), ServeError> {
    let now = SystemTime::now();
    if let Some(validity) = tls.validity() {
        if let Some(lapse) = validity.lapse(now) {
            return Err(ServeError::Check(lapse));
        }
        for notice in validity.chain_notice(now).into_iter().chain(validity.authority_notice(now)) {
            tracing::warn!("{notice}");
        }
    }
    let has_peers = !settings.seeds.is_empty() || settings.discovery.is_some();
    match tls.fault() {
        Some(fault) if has_peers => Err(ServeError::Check(format!("--tls-cert is not fit for a cluster: {fault}"))),
        _ => Ok(()),
    }
}

fn check_data(settings: &Settings) -> Result<(), ServeError> {
    let path = &settings.data_dir;
    let has_store = Store::check(path, settings.storage)?;
    if settings.storage != StorageKind::Memory {
        check_directory(path).map_err(unwritable("data-dir", path))?;
    }
    if !has_store {
        return check_logs_are_outside(settings);
    }
    match fixed_settings::conflicts(settings) {
        Some(conflicts) if conflicts.is_empty() => {}
        Some(conflicts) => {
            return Err(ServeError::Check(format!(
                "the data directory {} needs {}: restore that, or choose another --data-dir",
                path.display(),
                conflicts.join(", and ")
            )));
        }
        None => tracing::warn!(
            "cannot compare the node ID and the cluster's settings with {}, until a node of this release has run there",
            path.display()
        ),
    }
    Ok(())
}

/// A start creates the logs first, and then refuses a new data directory that holds other files.
fn check_logs_are_outside(settings: &Settings) -> Result<(), ServeError> {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.into());
    let mut logs = settings.log_file.iter().chain(&settings.audit_log);
    match logs.find(|log| absolute(log).starts_with(absolute(&settings.data_dir))) {
        Some(log) if settings.storage != StorageKind::Memory => Err(ServeError::Check(format!(
            "a new data directory must be empty, but the log {} would be in it: choose another place for the log",
            log.display()
        ))),
        _ => Ok(()),
    }
}

fn unwritable(flag: &str, path: &Path) -> impl FnOnce(io::Error) -> ServeError {
    move |error| ServeError::Check(format!("--{flag} {} cannot be written by this user: {error}", path.display()))
}

/// Checks that a file can be appended to, or created with its directories.
fn check_file(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        Err(io::ErrorKind::IsADirectory.into())
    } else if path.exists() {
        Ok(access(path, Access::WRITE_OK)?)
    } else {
        check_directory(path)
    }
}

/// Checks that files can be created in a directory, or in the nearest one above it that exists.
fn check_directory(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    match path.ancestors().find(|part| part.exists()) {
        Some(existing) if existing.is_dir() => Ok(access(existing, Access::WRITE_OK | Access::EXEC_OK)?),
        _ => Err(io::ErrorKind::NotADirectory.into()),
    }
}
