//! Embeds the web UI in a release build, and builds it first unless a prebuilt one is given.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{embed, variable, wasm_target};

/// The environment variable that points to a prebuilt web UI.
const PREBUILT: &str = "QUORATE_PAGE_DIRECTORY";
/// The sources of the web UI, relative to the root of the repository.
const SOURCES: [&str; 18] = [
    "Cargo.lock",
    "Cargo.toml",
    "core/Cargo.toml",
    "core/src",
    "core/sim/Cargo.toml",
    "core/sim/src",
    "native/api/src",
    "native/collection/src",
    "wasm/Cargo.toml",
    "wasm/package",
    "wasm/src",
    "web",
    "index.html",
    "docs",
    "README.md",
    "CHANGELOG.md",
    "ARCHITECTURE.md",
    "wasm/README.md",
];
/// The environment variable that forbids installing the WebAssembly target.
const NO_RUSTUP: &str = "QUORATE_NO_RUSTUP";
/// The number of lines of a failed build's output that are shown.
const OUTPUT_LINES: usize = 20;

/// Generates the table of web UI files that the crate includes. If the web UI cannot be built, the server goes without.
///
/// # Errors
/// The files cannot be embedded. Releases and images pass a prebuilt web UI, so they never lack it.
pub(crate) fn embed_page(root: &Path) -> io::Result<()> {
    let out = PathBuf::from(variable("OUT_DIR"));
    println!("cargo::rerun-if-env-changed={PREBUILT}");
    let given = env::var_os(PREBUILT).map(PathBuf::from);
    given.iter().for_each(|page| println!("cargo::rerun-if-changed={}", page.display()));
    match given.map_or_else(|| build_page(root, &out), Ok) {
        Ok(page) => {
            fs::write(out.join("page_files.rs"), embed::table(&page, &out)?)?;
            println!("cargo::rustc-cfg=embedded_page");
        }
        Err(cause) => {
            let warning = format!("building the server WITHOUT the dashboard and the playground: {cause}");
            warning.lines().for_each(|line| println!("cargo::warning={line}"));
            // A missing file counts as changed, so the next build tries again.
            println!("cargo::rerun-if-changed={}", out.join("missing").display());
        }
    }
    Ok(())
}

/// Builds the web UI with `xtask` and returns its directory.
fn build_page(root: &Path, out: &Path) -> io::Result<PathBuf> {
    for source in SOURCES {
        println!("cargo::rerun-if-changed={}", root.join(source).display());
    }
    let may_install = env::var_os(NO_RUSTUP).is_none_or(|value| value.is_empty());
    wasm_target::ensure(variable("RUSTC").as_ref(), may_install.then_some("rustup".as_ref()))?;
    let page = out.join("page");
    let mut cargo = Command::new(variable("CARGO"));
    cargo.current_dir(root).args(["run", "--locked", "--package=xtask", "--", "web", "--release", "--install-nothing"]);
    cargo.arg("--into").arg(&page).env("CARGO_TARGET_DIR", out.join("target"));
    // Flags for the host's CPU do not apply to WebAssembly.
    for flags in ["CARGO_ENCODED_RUSTFLAGS", "RUSTFLAGS", "CARGO_BUILD_TARGET", "RUSTC_WORKSPACE_WRAPPER"] {
        cargo.env_remove(flags);
    }
    let output = cargo.output()?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<&str> = errors.lines().collect();
        let last = lines[lines.len().saturating_sub(OUTPUT_LINES)..].join("\n");
        return Err(io::Error::other(format!("their build failed. Fix this error, then install again:\n{last}")));
    }
    for (_, warning) in String::from_utf8_lossy(&output.stdout).lines().filter_map(|line| line.split_once("warning: "))
    {
        println!("cargo::warning={warning}");
    }
    Ok(page)
}
