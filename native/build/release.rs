//! Embeds the web UI in a release build, and builds it first unless a prebuilt one is given.

use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{embed, variable};

/// The compilation target of the web UI.
const WASM_TARGET: &str = "wasm32-unknown-unknown";
/// The environment variable that points to a prebuilt web UI.
const PREBUILT: &str = "QUORATE_PAGE_DIRECTORY";
/// The sources of the web UI, relative to the root of the repository.
const SOURCES: [&str; 13] = [
    "Cargo.lock",
    "Cargo.toml",
    "core/Cargo.toml",
    "core/src",
    "wasm/Cargo.toml",
    "wasm/src",
    "web",
    "index.html",
    "docs",
    "README.md",
    "CHANGELOG.md",
    "ARCHITECTURE.md",
    "wasm/README.md",
];

/// Generates the table of web UI files that the crate includes.
pub(crate) fn embed_page(root: &Path) -> io::Result<()> {
    let out = PathBuf::from(variable("OUT_DIR"));
    println!("cargo::rerun-if-env-changed={PREBUILT}");
    let page = match env::var_os(PREBUILT) {
        Some(given) => PathBuf::from(given),
        None => build_page(root, &out)?,
    };
    println!("cargo::rerun-if-changed={}", page.display());
    let table = embed::table(&page, &out)?;
    fs::write(out.join("page_files.rs"), table)
}

/// Builds the web UI with `xtask` and returns its directory.
fn build_page(root: &Path, out: &Path) -> io::Result<PathBuf> {
    for source in SOURCES {
        println!("cargo::rerun-if-changed={}", root.join(source).display());
    }
    check_target()?;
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
        eprintln!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        return Err(io::Error::other("cannot build the web UI; see the build output below"));
    }
    Ok(page)
}

fn check_target() -> io::Result<()> {
    let output = Command::new(variable("RUSTC")).args(["--print=target-libdir", "--target", WASM_TARGET]).output()?;
    if Path::new(String::from_utf8_lossy(&output.stdout).trim()).is_dir() {
        return Ok(());
    }
    let toolchain = env::var("RUSTUP_TOOLCHAIN").map(|name| format!(" --toolchain {name}")).unwrap_or_default();
    Err(io::Error::other(format!(
        "the embedded web UI needs the WebAssembly target, which is not installed: \
         run `rustup target add {WASM_TARGET}{toolchain}`, then build again"
    )))
}
