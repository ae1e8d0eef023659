//! `cargo xtask serve`: builds and serves the playground, and rebuilds it when a source file changes. It does what
//! `trunk serve` does, without the minutes that it takes to compile Trunk.

#[path = "../../native/server/src/page/content_type.rs"]
mod content_type;
mod http;

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, thread};

use anyhow::{Context, Result};
use clap::Args;

use self::http::Site;
use crate::build::page::{self, Quality};
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;

/// As in `Trunk.toml`.
const WATCHED: [&str; 8] =
    ["index.html", "Cargo.toml", "core", "wasm", "web", "docs", "native/api", "native/collection"];
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Args)]
pub(crate) struct Options {
    /// Port to listen on
    #[arg(long, env = "TRUNK_SERVE_PORT", default_value_t = 3000)]
    port: u16,
    /// Address to listen on
    #[arg(long, env = "TRUNK_SERVE_ADDRESS", default_value_t = Ipv4Addr::LOCALHOST.into())]
    address: IpAddr,
    /// Reuse the test build
    #[arg(long, hide = true)]
    tested: bool,
}

/// Runs until Ctrl-C.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let Options { port, address, tested } = *options;
    let bind = || {
        TcpListener::bind((address, port))
            .with_context(|| format!("cannot listen on port {port} of {address}; see --port"))
    };
    // Fail before the build, which takes minutes.
    drop(bind()?);
    let quality = if tested { Quality::Tested } else { Quality::Dev };
    let mut built_from = sources(workspace.root());
    let site = Arc::new(Site::new(page::build(workspace, progress, quality)?));
    let listener = bind()?;
    println!(
        "\nThe playground is ready at http://{}/ and is rebuilt on every change. Ctrl-C stops it.\n",
        listener.local_addr()?
    );
    site.clone().serve(listener);
    loop {
        thread::sleep(WATCH_INTERVAL);
        let current = sources(workspace.root());
        if current != built_from {
            built_from = current;
            match page::build(workspace, progress, quality) {
                Ok(_) => site.reload(),
                Err(error) => progress.log(&format!("{error:#}; still serving the last build")),
            }
        }
    }
}

/// Returns the watched files with their modification times.
fn sources(root: &Path) -> Vec<(PathBuf, Option<SystemTime>)> {
    let (mut pending, mut files) = (Vec::from(WATCHED.map(|name| root.join(name))), Vec::new());
    // Editors keep their state in hidden files.
    let is_source =
        |entry: &fs::DirEntry| entry.file_name().to_str().is_some_and(|name| name != "tests" && !name.starts_with('.'));
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.flatten().filter(is_source).map(|entry| entry.path()));
        } else {
            let modified = crate::support::tools::modified(&path);
            files.push((path, modified));
        }
    }
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sources_of_the_web_ui_trigger_a_build() {
        let root = tempfile::tempdir().expect("a directory");
        for (name, triggers) in [
            ("index.html", true),
            ("web/src/a.rs", true),
            ("web/src/.a.rs.swp", false),
            ("web/tests/a.mjs", false),
            ("data/a", false),
        ] {
            let (before, file) = (sources(root.path()), root.path().join(name));
            fs::create_dir_all(file.parent().expect("a parent")).and_then(|()| fs::write(&file, "")).expect("written");
            assert_eq!(sources(root.path()) != before, triggers, "{name}");
        }
    }
}
