//! Logging setup: format, filter and destination.

mod destination;
mod file;

use std::env;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt};

use crate::config::{LogFormat, Settings};
use crate::process::reload::{self, Reloads};
use crate::text;
use destination::{Destination, marked};
pub use file::LogFileError;
pub(crate) use file::{LogFile, Unwritten};

/// The filter if `RUST_LOG` is unset: `info` for Quorate, `warn` for libraries.
const DEFAULT_FILTER: &str = "warn,quorate=info";

/// The target of the audit chain's hashes. They are evidence, so only a filter that names this target hides them.
pub(super) const AUDIT_CHAIN: &str = "quorate::audit_chain";

/// The file of the main log, if it has one.
static MAIN_FILE: OnceLock<Arc<LogFile>> = OnceLock::new();
/// The other log files of this process.
static OTHER_FILES: Mutex<Vec<Weak<LogFile>>> = Mutex::new(Vec::new());

/// Opens a further log. Its unwritten lines are reported in the main log.
pub(crate) fn open_other(path: &Path) -> Result<Arc<LogFile>, LogFileError> {
    let file = Arc::new(LogFile::open(path, |report| {
        tracing::error!("{report}");
        // Both files may be on the same full disk, and `RUST_LOG` may hide even errors.
        if MAIN_FILE.get().is_some() || !tracing::enabled!(tracing::Level::ERROR) {
            file::to_stderr(report);
        }
    })?);
    OTHER_FILES.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&file));
    Ok(file)
}

/// Writes the buffered lines of all log files, or reports them as lost. Call it before the process exits.
pub fn close() {
    let others = OTHER_FILES.lock().unwrap_or_else(PoisonError::into_inner).clone();
    others.iter().filter_map(Weak::upgrade).chain(MAIN_FILE.get().cloned()).for_each(|file| file.close());
}

/// The log of a node.
#[derive(Clone, Debug)]
pub struct Log(Destination);

impl Log {
    /// Initialises logging. Call it once, before anything else starts.
    pub fn start(settings: &Settings) -> Result<Self, LogFileError> {
        let destination = match &settings.log_file {
            Some(path) => {
                let file = LogFile::open(path, file::to_stderr)?;
                Destination::File(MAIN_FILE.get_or_init(|| file.into()).clone())
            }
            None => Destination::of_stderr(),
        };
        let wanted = env::var(EnvFilter::DEFAULT_ENV).ok().filter(|wanted| !wanted.is_empty());
        let (filter, refused) = match wanted.map(|wanted| EnvFilter::try_new(format!("{AUDIT_CHAIN}=info,{wanted}"))) {
            Some(Ok(filter)) => (filter, None),
            Some(Err(error)) => (EnvFilter::new(DEFAULT_FILTER), Some(error)),
            None => (EnvFilter::new(DEFAULT_FILTER), None),
        };
        let is_terminal = matches!(destination, Destination::Stderr) && io::stderr().is_terminal();
        let lines = fmt::layer()
            .with_ansi(is_terminal)
            .with_writer(destination.clone())
            // Drop a line that cannot be written: reporting the error on the same stream would panic.
            .log_internal_errors(false);
        let lines = match (settings.log_format, &destination) {
            (LogFormat::Text, Destination::Journal) => lines.with_target(false).without_time().boxed(),
            (LogFormat::Text, _) => lines.with_target(false).boxed(),
            (LogFormat::Json, _) => lines.json().flatten_event(true).boxed(),
        };
        tracing_subscriber::registry().with(lines).with(filter).init();
        if let Some(error) = refused {
            tracing::warn!("ignoring invalid {}: {error}", EnvFilter::DEFAULT_ENV);
        }
        Ok(Self(destination))
    }

    /// Returns a log on standard error, for use before logging is initialised.
    #[must_use]
    pub fn of_stderr() -> Self {
        Self(Destination::of_stderr())
    }

    /// Reopens the log file after it was moved, and checks for that on each reload. Must be called inside a tokio
    /// runtime.
    pub fn follow(&self, reloads: &Reloads) {
        if let Destination::File(file) = &self.0 {
            reloads.add(file.clone());
            tokio::spawn(reload::follow(Arc::downgrade(file)));
        }
    }

    /// Reports a fatal error on standard error, and in the log file if there is one.
    pub fn report_error(&self, reason: impl std::fmt::Display) {
        let reason = text::without_credentials(&reason.to_string());
        let text = format!("quorate: {reason}\n").into_bytes();
        let text = if matches!(self.0, Destination::Journal) { marked(tracing::Level::ERROR, &text) } else { text };
        // Standard error may be closed; the exit code still reports the failure.
        let _ = io::stderr().write_all(&text);
        if matches!(self.0, Destination::File(_)) {
            tracing::error!("{reason}");
        }
    }
}
