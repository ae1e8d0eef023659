//! Reloading the configuration of a running node. Some options take effect immediately.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use super::options::Options;
use super::pages::PageRights;
use super::settings::Settings;
use super::sources::{self, SourceError};
use crate::process::reload::{self, Reload};

/// Flags that take effect without a restart.
const LIVE: [&str; 2] = ["allow-origin", "dashboard-write"];

/// The sources of a node's options.
#[derive(Clone, Debug)]
pub struct Sources {
    /// Options from the command line and the environment, which cannot change.
    fixed: Options,
    file: Option<PathBuf>,
}

impl Sources {
    /// Combines the sources. Flags override the environment, which overrides the file.
    #[must_use]
    pub fn new(flags: Options, environment: Options, file: Option<PathBuf>) -> Self {
        Self { fixed: flags.or(environment), file }
    }

    /// Reads the file and returns the merged options.
    ///
    /// # Errors
    /// [`SourceError`] if the file is unreadable or invalid.
    pub fn read(&self) -> Result<Options, SourceError> {
        let file = self.file.as_deref().map(sources::from_file).transpose()?;
        Ok(self.fixed.clone().or(file.unwrap_or_default()))
    }
}

/// The options that a node runs with.
#[derive(Debug)]
pub struct Running {
    sources: Sources,
    options: Mutex<Options>,
    pages: PageRights,
}

impl Running {
    /// Wraps the options that were read from `sources`, and the browser permissions derived from them.
    #[must_use]
    pub fn new(sources: Sources, options: Options, pages: PageRights) -> Self {
        Self { sources, options: Mutex::new(options), pages }
    }

    /// Returns the options that were set explicitly.
    pub fn options(&self) -> Options {
        self.options.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Reload for Running {
    fn reload(&self) -> Result<Option<String>, String> {
        let fresh = self.sources.read().map_err(reload::unchanged)?;
        let settings = Settings::new(fresh.clone()).map_err(reload::unchanged)?;
        let mut options = self.options.lock().unwrap_or_else(PoisonError::into_inner);
        let is_live = |name: &String| LIVE.contains(&name.as_str());
        let (live, fixed): (Vec<_>, Vec<_>) = options.differences(&fresh).into_iter().partition(is_live);
        self.pages.replace(&settings.pages);
        (options.allow_origin, options.dashboard_write) = (fresh.allow_origin, fresh.dashboard_write);
        let changes = [(live, "applied now"), (fixed, "needs a restart")];
        let changes = changes.iter().filter(|(names, _)| !names.is_empty());
        let changes: Vec<_> = changes.map(|(names, since)| format!("{since}: {}", names.join(", "))).collect();
        Ok((!changes.is_empty()).then(|| format!("the configuration has changed; {}", changes.join("; "))))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_reload_applies_a_change_or_reports_that_it_needs_a_restart() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("quorate.toml");
        let write = |text: &str| fs::write(&path, text).expect("writes");
        write("port = 81\nzone = 'a'");
        let flags = Options { zone: "of-flag".parse().ok(), ..Options::default() };
        let sources = Sources::new(flags, Options::default(), Some(path.clone()));
        let options = sources.read().expect("good");
        let settings = Settings::new(options.clone()).expect("good");
        let running = Running::new(sources, options, settings.pages.clone());
        let origin = "https://shop.example.org".parse().expect("an origin");

        assert_eq!(running.reload(), Ok(None));
        write("port = 81\nzone = 'b'");
        assert_eq!(running.reload(), Ok(None), "the flag overrides the file");
        write("port = 82\nweight = 2\ndashboard-write = true\nallow-origin = 'https://shop.example.org'");
        let change = running.reload().expect("good").expect("news");
        assert!(
            change.ends_with("applied now: allow-origin, dashboard-write; needs a restart: port, weight"),
            "{change}"
        );
        assert!(settings.pages.allow(&origin) && settings.pages.may_write());
        let again = running.reload().expect("good").expect("it still waits for a restart");
        assert!(again.ends_with("changed; needs a restart: port, weight"), "{again}");
        for wrong in ["prot = 1", "write-quorum = 9", "port ="] {
            write(wrong);
            assert!(running.reload().is_err(), "{wrong}");
        }
        assert!(settings.pages.allow(&origin), "an invalid file changes nothing");
    }
}
