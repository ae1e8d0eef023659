//! `cargo xtask archive` builds the server and packs it as an archive and a Debian package, both with licences and
//! checksums. `cargo xtask release` also runs the checks that are too slow for CI.
//!
//! If `QUORATE_BINARY` is set, both only pack that binary, which takes seconds. Nothing is published.

mod debian;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::build::page::{self, Quality};
use crate::build::server;
use crate::check::sim::Sweep;
use crate::check::{browser, lint, trunk};
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, directory, tools};
use crate::{image, pgo};

/// Repository files that are shipped with the binary.
const FILES: [&str; 8] = [
    "CHANGELOG.md",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "README.md",
    "deploy/quorate.toml",
    "deploy/systemd/quorate-backup.service",
    "deploy/systemd/quorate.service",
    "deploy/systemd/quorate.sysusers",
];
/// Name prefixes of a dependency's licence files and notices.
const LICENCES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// The environment variable that names a binary to pack instead of building one.
const BINARY: &str = "QUORATE_BINARY";

/// Runs `cargo xtask archive`.
pub(crate) fn archives(workspace: &Workspace, progress: &mut Progress) -> Result<ExitCode> {
    build_and_pack(workspace, progress)?;
    Ok(progress.summary(|_| "cargo xtask archive".to_owned()))
}

/// Runs `cargo xtask release`.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, sweep: &Sweep) -> Result<ExitCode> {
    if let Some(binary) = build_and_pack(workspace, progress)? {
        progress.check("advisories", |progress| lint::advisories(workspace, progress));
        progress.check("scan", |progress| image::scan::check(workspace, progress));
        progress.check("trunk", |progress| trunk::check_release(workspace, progress));
        progress.check("budgets", |progress| browser::budgets(workspace, progress).map(|()| Outcome::Passed));
        progress.check("sweep", |_| sweep.run(workspace, &binary));
    }
    Ok(progress.summary(|_| "cargo xtask release".to_owned()))
}

/// Returns the binary if it was built here.
fn build_and_pack(workspace: &Workspace, progress: &mut Progress) -> Result<Option<PathBuf>> {
    if let Some(binary) = env::var_os(BINARY) {
        pack(workspace, progress, Path::new(&binary));
        progress.note("build and checks", Outcome::Skipped(format!("{BINARY} is set")), Duration::ZERO);
        return Ok(None);
    }
    ensure!(cfg!(target_os = "linux"), "packaging needs Linux: use `cargo install --locked --path native` here");
    // The npm packages provide wasm-opt, without which the web UI is larger.
    tools::ensure_npm_packages(workspace, progress)?;
    let binary = pgo::server(workspace, progress)?;
    progress.check("smoke", |progress| smoke(workspace, progress, &binary));
    pack(workspace, progress, &binary);
    Ok(Some(binary))
}

fn pack(workspace: &Workspace, progress: &mut Progress, binary: &Path) {
    progress.check("archive", |progress| {
        let archive = archive(workspace, binary)?;
        progress.log(&format!("the archive: {}", archive.display()));
        Ok(Outcome::Passed)
    });
    progress.check("package", |progress| {
        if Command::new("dpkg-deb").arg("--version").output().is_err() {
            return tools::skip_or_fail(progress, &anyhow!("dpkg-deb is not installed"));
        }
        let directory = directory(workspace);
        let package = debian::package(workspace, binary, &server::version(binary)?, &licences(workspace)?, &directory)?;
        write_sum(&package)?;
        progress.log(&format!("the package: {}", package.display()));
        Ok(Outcome::Passed)
    });
}

/// Returns the directory for release artefacts.
fn directory(workspace: &Workspace) -> PathBuf {
    workspace.target().join("archive")
}

/// Checks that the web UI loads from the binary and from static files, compressed if the browser accepts that.
fn smoke(workspace: &Workspace, progress: &mut Progress, binary: &Path) -> Result<Outcome> {
    let mut tests = Command::new(tools::node()?);
    tests.arg("--test").arg(workspace.browser_tests().join("smoke.test.mjs")).current_dir(workspace.root());
    tests.env("CHROMIUM", tools::chromium(progress)?).env("QUORATE_BINARY", binary).env("QUORATE_RELEASE", "1");
    tests.env("QUORATE_PAGE", Quality::Release.directory(workspace));
    command::run(&mut tests).map(|()| Outcome::Passed)
}

/// Writes `quorate-VERSION-MACHINE.tar.gz` and its checksum file.
fn archive(workspace: &Workspace, binary: &Path) -> Result<PathBuf> {
    let version = server::version(binary)?;
    let name = format!("quorate-{version}-{}-{}", env::consts::ARCH, env::consts::OS);
    let directory = directory(workspace);
    let contents = directory.join(&name);
    directory::remove(&directory)?;
    directory::create(&contents)?;
    fs::copy(binary, contents.join("quorate")).context("cannot copy the binary")?;
    for file in FILES {
        let name = Path::new(file).file_name().context("a file has a name")?;
        fs::copy(workspace.root().join(file), contents.join(name)).with_context(|| format!("cannot copy {file}"))?;
    }
    fs::write(contents.join("LICENSES-OF-DEPENDENCIES"), licences(workspace)?)?;
    fs::write(contents.join("SHA256SUMS"), sums(&contents)?)?;

    let file = directory.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--owner=0", "--group=0", "--sort=name", "--file"]).arg(&file);
    command::run(tar.arg("--directory").arg(&directory).arg(&name))?;
    write_sum(&file)?;
    Ok(file)
}

/// Writes a file's checksum next to it.
fn write_sum(file: &Path) -> Result<()> {
    let mut name = file.as_os_str().to_owned();
    name.push(".sha256");
    fs::write(&name, sum_line(file)?).with_context(|| format!("cannot write {}", name.display()))
}

/// Returns a line for each file in the directory, in the format of `sha256sum --check`.
fn sums(directory: &Path) -> Result<String> {
    page::list(directory)?.iter().map(|name| sum_line(&directory.join(name))).collect()
}

fn sum_line(file: &Path) -> Result<String> {
    let bytes = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let digest: String = Sha256::digest(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    let name = file.file_name().context("a file has a name")?.to_string_lossy();
    Ok(format!("{digest}  {name}\n"))
}

/// Returns the licences of all crates in the binary or its web UI, with duplicate texts merged.
fn licences(workspace: &Workspace) -> Result<String> {
    let mut cargo = workspace.cargo();
    cargo.args(["metadata", "--format-version=1", "--locked"]);
    let metadata: Value = serde_json::from_str(&command::output(&mut cargo)?)?;
    let packages = metadata["packages"].as_array().context("`cargo metadata` lists no packages")?;
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for package in packages.iter().filter(|package| !package["source"].is_null()) {
        let text = |field: &str| package[field].as_str().unwrap_or_default();
        let name = format!("{} {} ({})", text("name"), text("version"), text("license"));
        let directory = Path::new(text("manifest_path")).parent().context("a manifest path has no parent directory")?;
        for licence in licence_files(directory)? {
            texts.entry(String::from_utf8_lossy(&fs::read(licence)?).trim().to_owned()).or_default().push(name.clone());
        }
    }
    ensure!(!texts.is_empty(), "no dependency has a licence: have the crate sources been downloaded?");
    let part =
        |(text, names): (&String, &Vec<String>)| format!("{}\n\n{text}\n\n{}\n\n", names.join("\n"), "-".repeat(80));
    Ok(texts.iter().map(part).collect())
}

fn licence_files(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory).with_context(|| format!("cannot list {}", directory.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        if path.is_file() && LICENCES.iter().any(|licence| name.starts_with(licence)) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_use_the_sha256sum_format() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in [("b", "abc"), ("a", "")] {
            fs::write(directory.path().join(name), text).expect("written");
        }
        let expected = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855  a\n\
                        ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad  b\n";
        assert_eq!(sums(directory.path()).expect("read"), expected);
    }

    #[test]
    fn licences_are_found_by_their_usual_names() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for name in ["LICENSE-MIT", "license.txt", "COPYING", "README.md", "Cargo.toml"] {
            fs::write(directory.path().join(name), "").expect("written");
        }
        let found = licence_files(directory.path()).expect("listed");
        let names: Vec<_> = found.iter().filter_map(|file| file.file_name()?.to_str()).collect();
        assert_eq!(names, ["COPYING", "LICENSE-MIT", "license.txt"]);
    }
}
