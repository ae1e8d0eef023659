//! Reloading files while the node runs: when they change, and on request.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::time::interval;

use crate::text;

/// The interval between checks of the files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// State that is reloaded from files.
pub trait Reload: Send + Sync + 'static {
    /// Applies the current content of the files, and returns a description of any change.
    ///
    /// # Errors
    /// A message that describes the problem with the files, and what is in effect because of it.
    fn reload(&self) -> Result<Option<String>, String>;
}

/// Everything that is reloaded on request. Clones share the list.
#[derive(Clone, Default)]
pub struct Reloads(Arc<Mutex<Vec<Arc<dyn Reload>>>>);

impl Reloads {
    /// Adds something to reload.
    pub fn add(&self, read: Arc<dyn Reload>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(read);
    }

    /// Reloads all files, and logs changes and errors.
    pub(crate) async fn reload(&self) {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let read = move || all.iter().map(|read| read.reload()).collect::<Vec<_>>();
        let Ok(results) = tokio::task::spawn_blocking(read).await else { return };
        if results.iter().all(|result| *result == Ok(None)) {
            tracing::info!("reloaded all files; nothing has changed");
        }
        for result in results {
            match result {
                Ok(change) => change.iter().for_each(|change| tracing::info!("{change}")),
                Err(error) => tracing::error!("{error}"),
            }
        }
    }
}

/// Polls for changes until the target is dropped. A repeated error is logged once.
pub(crate) async fn follow(read: Weak<impl Reload>) {
    let mut polls = interval(POLL_INTERVAL);
    let mut last_error = String::new();
    loop {
        polls.tick().await;
        let Some(read) = read.upgrade() else { return };
        // The file may be on a stalled disk.
        let Ok(result) = tokio::task::spawn_blocking(move || read.reload()).await else { return };
        match result {
            Ok(change) => {
                last_error.clear();
                if let Some(change) = change {
                    tracing::info!("{change}");
                }
            }
            Err(error) if last_error != error => {
                tracing::error!("{error}");
                last_error = error;
            }
            Err(_) => {}
        }
    }
}

/// Returns true if a file of credentials that cannot be read must grant nothing. Its operator has deleted it, or replaced
/// it with one that the node may not read, perhaps to revoke something. Other errors, such as a lack of file descriptors,
/// say nothing about the file, and clients could provoke them.
pub(crate) fn is_withdrawn(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied)
}

/// Describes a problem that has left the previous state in effect.
pub(crate) fn unchanged(problem: impl Display) -> String {
    text::without_credentials(&format!("{problem}; keeping the previous configuration"))
}
