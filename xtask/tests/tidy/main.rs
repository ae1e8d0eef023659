//! Structural rules that the compiler does not check: allowed dependencies, no IO in the core, maximum file length, and
//! a module comment in every file.
//!
//! The tests read sources as text, and run nothing but `cargo metadata`.

mod cycles;
mod planted;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const FILE_LINES_MAX: usize = 1_000;
const CLIENT_PACKAGES_MAX: usize = 90;
const CRATES: [&str; 5] = ["core", "wasm", "native", "web", "xtask"];

fn root() -> PathBuf {
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo runs the tests");
    Path::new(&manifest).parent().expect("xtask is below the root").to_owned()
}

/// Returns the relative path and the text of every file with this extension in our own crates.
fn files(extension: &str) -> Vec<(String, String)> {
    fn walk(root: &Path, directory: &Path, extension: &str, files: &mut Vec<(String, String)>) {
        for entry in fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                if !path.ends_with("node_modules") && !path.ends_with("target") {
                    walk(root, &path, extension, files);
                }
            } else if path.extension().is_some_and(|found| found == extension) {
                let name = path.strip_prefix(root).expect("below the root").to_string_lossy().into_owned();
                files.push((name, fs::read_to_string(&path).expect("UTF-8")));
            }
        }
    }
    let root = root();
    let mut found = Vec::new();
    for directory in CRATES {
        walk(&root, &root.join(directory), extension, &mut found);
    }
    found.sort();
    found
}

/// Returns a file's code, without comments and test modules.
fn code(text: &str) -> String {
    let is_inline = |at: &usize| text[*at..].lines().nth(1).is_some_and(|line| line.ends_with('{'));
    let tests = text.match_indices("#[cfg(test)]\nmod ").map(|(at, _)| at).find(is_inline).unwrap_or(text.len());
    let without_comment = |line: &str| line.split("//").next().unwrap_or_default().to_owned();
    text[..tests].lines().map(without_comment).collect::<Vec<_>>().join("\n")
}

#[track_caller]
fn none(problems: &[String]) {
    assert!(problems.is_empty(), "\n  {}\n", problems.join("\n  "));
}

#[test]
fn no_file_is_too_long() {
    assert!(files("rs").len() > CRATES.len(), "sources are found");
    let mut problems = Vec::new();
    for extension in ["rs", "mjs", "js", "css"] {
        for (name, text) in files(extension) {
            let lines = text.lines().count();
            if lines > FILE_LINES_MAX {
                problems.push(format!("{name} has {lines} lines: split it, the limit is {FILE_LINES_MAX}"));
            }
        }
    }
    none(&problems);
}

#[test]
fn every_file_has_a_module_comment() {
    let is_documented = |text: &str| {
        let first = text.lines().find(|line| !line.trim().is_empty() && !line.starts_with("#!["));
        first.is_some_and(|line| line.starts_with("//! "))
    };
    let undocumented = files("rs").into_iter().filter(|(_, text)| !is_documented(text));
    none(
        &undocumented
            .map(|(name, _)| format!("{name} should begin with a module comment (`//! …`)"))
            .collect::<Vec<_>>(),
    );
}

#[test]
fn no_markers_of_unfinished_work_remain() {
    // Split, so that this file does not match itself.
    let marks = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:")];
    let mut problems = Vec::new();
    for extension in ["rs", "mjs", "toml"] {
        for (name, text) in files(extension) {
            for (index, line) in text.lines().enumerate() {
                if marks.iter().any(|mark| line.contains(mark)) {
                    problems.push(format!("{name}:{}: {}", index + 1, line.trim()));
                }
            }
        }
    }
    none(&problems);
}

#[test]
fn the_core_and_the_simulator_cannot_do_io() {
    let mut problems = Vec::new();
    for directory in ["core/src/", "core/sim/src/"] {
        let library = fs::read_to_string(root().join(directory).join("lib.rs")).expect("the crate's root");
        for attribute in ["#![no_std]", "#![forbid(unsafe_code)]"] {
            if !library.lines().any(|line| line == attribute) {
                problems.push(format!("{directory}lib.rs should have a line {attribute}"));
            }
        }
        let is_source = |name: &str| name.starts_with(directory) && !name.ends_with("tests.rs");
        for (name, text) in files("rs").into_iter().filter(|(name, _)| is_source(name)) {
            if code(&text).replace("#[cfg(test)]\nextern crate std;", "").contains("extern crate std") {
                problems.push(format!("{name} links the standard library outside tests"));
            }
        }
    }
    none(&problems);
}

/// Maps each package to the workspace members that it depends on, including dev-dependencies.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps"])
        .current_dir(root())
        .output()
        .expect("Cargo runs");
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    let name = |value: &serde_json::Value| value["name"].as_str().expect("a name").to_owned();
    let members: BTreeSet<String> = packages.iter().map(name).collect();
    let depends_on = |package: &serde_json::Value| {
        let dependencies = package["dependencies"].as_array().expect("dependencies");
        dependencies.iter().map(name).filter(|dependency| members.contains(dependency)).collect()
    };
    packages.iter().map(|package| (name(package), depends_on(package))).collect()
}

#[test]
fn workspace_crates_have_only_the_allowed_dependencies() {
    let mut problems = Vec::new();
    for (package, used) in dependencies() {
        let allowed = match package.as_str() {
            "quorate" => &[
                "quorate-api",
                "quorate-client",
                "quorate-collection",
                "quorate-core",
                "quorate-local",
                "quorate-redis",
                "quorate-server",
                "quorate-sim",
                "quorate-storage",
            ][..],
            "quorate-server" => {
                &["quorate-api", "quorate-client", "quorate-core", "quorate-local", "quorate-redis", "quorate-storage"]
            }
            // Its contract test also runs against the simulated disk.
            "quorate-storage" => &["quorate-core", "quorate-local", "quorate-sim"],
            "quorate-client" => &["quorate-api"],
            "quorate-redis" => &["quorate-collection", "quorate-core"],
            "quorate-sim" => &["quorate-core"],
            "quorate-protocol" | "quorate-wasm" => &["quorate-core", "quorate-sim"],
            "quorate-web" => &["quorate-api", "quorate-collection", "quorate-core", "quorate-sim"],
            // It must not share a mistake with what it judges.
            "quorate-judge" => &["quorate-local"],
            "xtask" => &["quorate-local"],
            "quorate-api" | "quorate-collection" | "quorate-core" | "quorate-local" | "xtask-bindgen"
            | "xtask-others" => &[],
            _ => panic!("the package {package} has no rule here"),
        };
        for wrong in used.iter().filter(|name| !allowed.contains(&name.as_str())) {
            problems.push(format!("{package} must not depend on {wrong}"));
        }
    }
    none(&problems);
}

#[test]
fn the_judge_includes_no_source_of_another_crate() {
    let includes = |(name, text): &(String, String)| {
        name.starts_with("native/judge/") && ["#[path", "include!"].iter().any(|way| text.contains(way))
    };
    none(&files("rs").into_iter().filter(includes).map(|(name, _)| name).collect::<Vec<_>>());
}

#[test]
fn the_client_is_small_and_portable() {
    let tree = ["tree", "--package=quorate-client", "--edges=normal,build", "--prefix=none"];
    let output = Command::new(env!("CARGO")).args(tree).current_dir(root()).output().expect("Cargo runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let packages: BTreeSet<&str> = text.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    assert!((1..=CLIENT_PACKAGES_MAX).contains(&packages.len()), "{packages:#?}");
    let is_client = |name: &str| name.starts_with("native/client/") || name.starts_with("native/api/");
    for (name, text) in files("rs").iter().filter(|(name, _)| is_client(name)) {
        assert!(!text.contains("::unix"), "{name} would not compile on Windows");
    }
}

#[test]
fn lock_files_contain_no_registry_urls() {
    let lock = fs::read_to_string(root().join("web/tests/package-lock.json")).expect("a lock file");
    assert!(lock.contains("\"integrity\""), "the lock file pins packages");
    assert!(!lock.contains("\"resolved\""), "install with the .npmrc beside it");
}
