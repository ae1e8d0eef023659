//! `quorate page`: exports the playground to a directory, for static hosting. The dashboard is left out, because only a
//! node can serve it.

use std::fs;
use std::io;
use std::path::Path;

use bytes::Bytes;
use quorate_server::page::Page;

/// The prefix of the dashboard's file names.
const DASHBOARD: &str = "dashboard";

/// An error while exporting the playground.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ExportError {
    /// This binary does not include the web UI.
    #[error("this binary does not include the web UI: {remedy}")]
    NoPage {
        /// How to get it.
        remedy: &'static str,
    },
    /// The output directory is not empty.
    #[error("{0} is not empty: choose a new or empty directory with --out, so that nothing there is overwritten")]
    NotEmpty(String),
    /// A file cannot be written.
    #[error("cannot write {path}: {source}")]
    Io {
        /// The path.
        path: String,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Writes the playground's files to `out` and returns their number.
pub(crate) fn export(page: Page, out: &Path) -> Result<usize, ExportError> {
    let files = page.paths().into_iter().filter_map(|path| {
        let content = page.file(&path)?.raw;
        Some((path, content))
    });
    let remedy = if let Page::Omitted { remedy } = page { remedy } else { "run `cargo xtask web` first" };
    write(files.collect(), remedy, out)
}

fn write(mut files: Vec<(String, Bytes)>, remedy: &'static str, out: &Path) -> Result<usize, ExportError> {
    // The document links to every style sheet.
    files.retain(|(path, _)| !path.starts_with(DASHBOARD) || Path::new(path).extension().is_some_and(|it| it == "css"));
    if files.is_empty() {
        return Err(ExportError::NoPage { remedy });
    }
    let failed = |path: &Path, source| ExportError::Io { path: path.display().to_string(), source };
    fs::create_dir_all(out).map_err(|error| failed(out, error))?;
    if fs::read_dir(out).map_err(|error| failed(out, error))?.next().is_some() {
        return Err(ExportError::NotEmpty(out.display().to_string()));
    }
    for (path, content) in &files {
        let file = out.join(path);
        let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&file, content));
        written.map_err(|error| failed(&file, error))?;
    }
    Ok(files.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_playground_is_written_into_an_empty_directory_and_the_dashboard_is_not() {
        let root = tempfile::tempdir().expect("a directory");
        let out = root.path().join("site");
        let files = || {
            ["index.html", "dashboard.js", "dashboard.css", "snippets/a.js"]
                .map(|path| (path.to_owned(), Bytes::from("1")))
        };
        assert_eq!(write(files().into(), "", &out).expect("written"), 3);
        assert!(out.join("index.html").exists() && out.join("snippets/a.js").exists());
        assert!(!out.join("dashboard.js").exists());
        let refused = write(files().into(), "", &out).expect_err("it is not empty").to_string();
        assert!(refused.contains("--out"), "{refused}");
        assert!(matches!(write(Vec::new(), "", &root.path().join("none")), Err(ExportError::NoPage { .. })));
    }
}
