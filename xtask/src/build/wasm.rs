//! Runs Cargo for WebAssembly. Development and test builds use the prebuilt standard library.
//!
//! A single call builds everything that the tests need: the web UI's binaries, the package and the component tests.
//! Separate calls would resolve different features, and rebuild most of it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};
use serde_json::Value;

use crate::build::small_std;
use crate::support::command;
use crate::support::workspace::Workspace;

/// All binaries share the core with planted bugs, so that it is compiled once.
const PLANTED: &str = "--features=quorate-web/planted";

/// Builds the web UI's binaries, unoptimised.
pub(crate) fn for_dev(workspace: &Workspace) -> Result<Artifacts> {
    let mut cargo = workspace.cargo();
    cargo.args(["build", "--package=quorate-web", "--bins", PLANTED]);
    Artifacts::of(cargo)
}

/// Builds everything for the tests, with a core that is fast enough to simulate minutes.
pub(crate) fn for_tests(workspace: &Workspace) -> Result<Artifacts> {
    let mut cargo = workspace.cargo_for_tests();
    cargo.args(["build", "--profile=test", "--package=quorate-web", "--package=quorate-wasm"]);
    cargo.args(["--lib", "--bins", "--test=components", PLANTED]);
    Artifacts::of(cargo)
}

/// Builds the web UI's binaries for a release.
pub(crate) fn for_release(workspace: &Workspace) -> Result<Artifacts> {
    let mut cargo = small_std::cargo(workspace)?;
    cargo.args(["build", "--profile=web", "--package=quorate-web", "--bins", PLANTED]);
    Artifacts::of(cargo)
}

/// The artefacts that Cargo reported.
pub(crate) struct Artifacts(Vec<Value>);

impl Artifacts {
    /// Runs a `cargo build` for WebAssembly.
    pub(crate) fn of(mut cargo: Command) -> Result<Self> {
        cargo.args(["--target=wasm32-unknown-unknown", "--message-format=json-render-diagnostics"]);
        let messages = command::output(&mut cargo)?;
        let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        Ok(Self(messages.filter(|message| message["reason"] == "compiler-artifact").collect()))
    }

    /// Returns the single WebAssembly file of a package's target: a binary, a library for JavaScript, or a test binary.
    ///
    /// # Errors
    /// The target did not produce exactly one such file.
    pub(crate) fn file(&self, manifest: &Path, target: &str) -> Result<PathBuf> {
        let files: Vec<PathBuf> = self
            .0
            .iter()
            .filter(|message| is_path(&message["manifest_path"], manifest))
            .filter_map(|message| wasm_file(message, target))
            .collect();
        match &files[..] {
            [file] => Ok(file.clone()),
            _ => bail!("{} has no {target} that compiles to WebAssembly", manifest.display()),
        }
    }
}

/// Returns an artefact's WebAssembly file, if it belongs to the target `name`.
fn wasm_file(message: &Value, name: &str) -> Option<PathBuf> {
    let target = &message["target"];
    let kinds = target["kind"].as_array()?;
    if target["name"] != *name || !kinds.iter().any(|kind| kind == "bin" || kind == "cdylib" || kind == "test") {
        return None;
    }
    let files = message["filenames"].as_array()?.iter().filter_map(Value::as_str);
    files.map(PathBuf::from).find(|file| file.extension().is_some_and(|extension| extension == "wasm"))
}

fn is_path(value: &Value, path: &Path) -> bool {
    value.as_str().is_some_and(|value| Path::new(value) == path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_target_of_the_package_matches() {
        let message = |kind: &str, name: &str, file: &str| serde_json::json!({"manifest_path": "/w/Cargo.toml", "target": {"kind": [kind], "name": name}, "filenames": ["/t/x.d", file]});
        let built = Artifacts(vec![
            message("bin", "worker", "/t/worker.wasm"),
            message("cdylib", "quorate_wasm", "/t/quorate_wasm.wasm"),
            message("lib", "web", "/t/libweb.rlib"),
            message("bin", "native", "/t/native"),
        ]);
        let file = |manifest: &str, target| built.file(Path::new(manifest), target).map_err(|error| error.to_string());
        assert_eq!(file("/w/Cargo.toml", "worker"), Ok(PathBuf::from("/t/worker.wasm")));
        assert_eq!(file("/w/Cargo.toml", "quorate_wasm"), Ok(PathBuf::from("/t/quorate_wasm.wasm")));
        for missing in ["web", "native", "other"] {
            let error = file("/w/Cargo.toml", missing).expect_err("there is no such file");
            assert_eq!(error, format!("/w/Cargo.toml has no {missing} that compiles to WebAssembly"));
        }
        assert!(file("/v/Cargo.toml", "worker").expect_err("another package").contains("has no worker"));
    }
}
