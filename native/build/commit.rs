//! Finds the commit that a binary is built from.

use std::env;
use std::path::Path;
use std::process::Command;

/// Names the commit where the source has no git repository, as in a container build.
const VARIABLE: &str = "QUORATE_COMMIT";
/// The sources of the binary. An edit of one makes it `-dirty`.
const SOURCES: [&str; 10] = [
    "src",
    "api/src",
    "client/src",
    "collection/src",
    "local/src",
    "redis/src",
    "server/src",
    "storage/src",
    "../core/src",
    "../core/sim/src",
];

/// Passes the commit to the compiler, with `-dirty` if the source differs from it.
pub(crate) fn export(root: &Path, is_release: bool) {
    let git = |arguments: &[&str]| {
        // Source that was unpacked inside another repository has no commit of its own.
        let mut git = Command::new("git");
        let output =
            git.args(["--no-optional-locks", "--git-dir=.git"]).args(arguments).current_dir(root).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let described = || {
        let is_dirty =
            git(&["status", "--porcelain", "--untracked-files=no"]).is_some_and(|changes| !changes.is_empty());
        Some(git(&["rev-parse", "--short=7", "HEAD"])? + if is_dirty { "-dirty" } else { "" })
    };
    let commit = env::var(VARIABLE).ok().filter(|commit| !commit.is_empty()).or_else(described);
    println!("cargo::rustc-env=BUILD_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
    }
    // A commit alone does not rebuild a development binary.
    let reflog = git(&["rev-parse", "--git-path", "logs/HEAD"]).map(|path| root.join(path));
    if let Some(reflog) = reflog.filter(|path| is_release && path.exists()) {
        println!("cargo::rerun-if-changed={}", reflog.display());
    }
}
