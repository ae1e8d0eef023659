//! Embeds the web UI in release builds, so that the binary is self-contained.
//!
//! The web UI is built here, unless `QUORATE_PAGE_DIRECTORY` points to a prebuilt one. Other builds embed nothing and
//! read `dist/` at run time, so the web UI can change without a rebuild. Outside `OUT_DIR`, this script changes only one
//! thing: it has rustup add the WebAssembly target if that is missing.

mod commit;
#[cfg(feature = "page")]
#[path = "../server/src/page/content_type.rs"]
mod content_type;
#[cfg(feature = "page")]
mod embed;
#[cfg(feature = "page")]
mod release;
#[cfg(feature = "page")]
mod wasm_target;

use std::env;
use std::path::PathBuf;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(embedded_page)");
    println!("cargo::rerun-if-changed=build");
    let root = PathBuf::from(variable("CARGO_MANIFEST_DIR")).join("..");
    let is_release = variable("PROFILE") == "release";
    commit::export(&root, is_release);
    if !is_release {
        println!("cargo::rustc-env=QUORATE_PAGE_DIRECTORY={}", root.join("dist").display());
    }
    #[cfg(feature = "page")]
    if is_release && let Err(error) = release::embed_page(&root) {
        println!("cargo::error={error}");
        std::process::exit(1);
    }
}

/// Returns an environment variable that Cargo sets for build scripts.
fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("Cargo sets {name} for build scripts"))
}
