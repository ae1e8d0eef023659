//! Finds the tools that are not built from `Cargo.lock`, and installs them where that is allowed.
//!
//! Outside the repository it installs only compiler targets and components and, as root on Debian, system packages.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};

use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, directory};

/// The oldest binaryen that is known to support this compiler's output.
const BINARYEN_VERSION_MIN: u32 = 123;

/// The oldest Node version that can run the tests.
const NODE_VERSION_MIN: u32 = 20;
const NPM: &str = if cfg!(windows) { "npm.cmd" } else { "npm" };

/// The compiler target of the web UI.
const WASM_TARGET: &str = "wasm32-unknown-unknown";

/// Finds a program on the `PATH`.
pub(crate) fn on_path(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH")?;
    env::split_paths(&path)
        .map(|directory| directory.join(format!("{name}{}", env::consts::EXE_SUFFIX)))
        .find(|file| file.is_file())
}

/// Returns the `PATH` with `directory` prepended.
pub(crate) fn path_with(directory: &Path) -> Result<OsString> {
    let rest = env::var_os("PATH").unwrap_or_default();
    let directories = std::iter::once(directory.to_owned()).chain(env::split_paths(&rest));
    env::join_paths(directories).context("a directory with a colon cannot be on the PATH")
}

/// A tool from crates.io, at an exact version.
pub(crate) struct Tool<'a> {
    /// The name of the package and of its binary.
    pub(crate) name: &'a str,
    pub(crate) version: &'a str,
    /// True if it is built with its default features.
    pub(crate) whole: bool,
}

impl Tool<'_> {
    /// Returns the tool's binary. Unless it is on the `PATH`, it is installed below `target/tools`: prebuilt from
    /// conda-forge if micromamba is there, and otherwise from source.
    pub(crate) fn ensure(&self, workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
        let root = workspace.target().join("tools").join(self.name);
        let find =
            || on_path(self.name).into_iter().chain([root.join("bin").join(self.name)]).find(|file| self.fits(file));
        if find().is_none() {
            install_from_conda(progress, &root, &format!("{}={}", self.name, self.version))?;
        }
        if find().is_none() {
            self.compile(workspace, progress, &root)?;
        }
        find().with_context(|| format!("{} {} does not run", self.name, self.version))
    }

    /// An unoptimised build is fast enough, and compiles in half the time.
    fn compile(&self, workspace: &Workspace, progress: &mut Progress, root: &Path) -> Result<()> {
        let package = format!("{}@{}", self.name, self.version);
        progress.part(&format!("cargo install {package} (takes minutes, once)"), |_| {
            let build = root.join("build");
            let mut cargo = workspace.cargo();
            cargo.args(["install", "--debug", "--quiet", "--locked", "--force", &package, "--root"]).arg(root);
            if !self.whole {
                cargo.arg("--no-default-features");
            }
            command::run(cargo.env("CARGO_TARGET_DIR", &build).env("CARGO_PROFILE_DEV_DEBUG", "false"))?;
            directory::remove(&build)
        })
    }

    fn fits(&self, program: &Path) -> bool {
        let output = Command::new(program).arg("--version").output();
        output.is_ok_and(|output| {
            String::from_utf8_lossy(&output.stdout).split_whitespace().any(|word| word == self.version)
        })
    }
}

/// Finds a program on the `PATH`, or else installs it below `target/tools` from conda-forge, if that is possible.
pub(crate) fn from_conda(workspace: &Workspace, progress: &mut Progress, name: &str) -> Result<Option<PathBuf>> {
    let root = workspace.target().join("tools").join(name);
    let find = || on_path(name).or_else(|| Some(root.join("bin").join(name)).filter(|file| file.is_file()));
    if find().is_none() {
        install_from_conda(progress, &root, name)?;
    }
    Ok(find())
}

/// Does nothing without micromamba, and only logs a failure.
fn install_from_conda(progress: &Progress, root: &Path, package: &str) -> Result<()> {
    let Some(micromamba) = on_path("micromamba") else { return Ok(()) };
    directory::remove(root)?;
    let mut create = Command::new(micromamba);
    create.args(["create", "--yes", "--quiet", "--override-channels", "--channel=conda-forge", "--prefix"]);
    if let Err(error) = command::run(create.arg(root).arg(package)) {
        progress.log(&format!("{error:#}"));
    }
    Ok(())
}

/// Returns a Cargo command that embeds the list of dependencies in the binaries that it builds.
pub(crate) fn cargo_auditable(workspace: &Workspace, progress: &mut Progress) -> Result<Command> {
    // It cannot report its version, which `Tool::ensure` needs.
    let tool = Tool { name: "cargo-auditable", version: "0.7.7", whole: true };
    let root = workspace.target().join("tools").join(format!("{}-{}", tool.name, tool.version));
    if !root.join("bin").join(tool.name).is_file() {
        tool.compile(workspace, progress, &root)?;
    }
    let mut cargo = workspace.cargo();
    cargo.env("PATH", path_with(&root.join("bin"))?).arg("auditable");
    Ok(cargo)
}

/// Finds a working, recent enough `wasm-opt`, on the `PATH` or in the npm packages of the browser tests.
pub(crate) fn wasm_opt(workspace: &Workspace) -> Option<PathBuf> {
    let npm = workspace.browser_tests().join("node_modules/.bin/wasm-opt");
    on_path("wasm-opt")
        .into_iter()
        .chain(npm.is_file().then_some(npm))
        .find(|file| binaryen_version(file).is_some_and(|version| version >= BINARYEN_VERSION_MIN))
}

fn binaryen_version(wasm_opt: &Path) -> Option<u32> {
    let output = Command::new(wasm_opt).arg("--version").output().ok()?;
    first_number(&String::from_utf8_lossy(&output.stdout))
}

/// Returns the first integer in a program's version output.
pub(crate) fn first_number(text: &str) -> Option<u32> {
    text.split(|c: char| !c.is_ascii_digit()).find(|digits| !digits.is_empty())?.parse().ok()
}

/// Installs the compiler's WebAssembly target if it is missing.
pub(crate) fn ensure_wasm_target(progress: &mut Progress) -> Result<()> {
    ensure_target(progress, WASM_TARGET)
}

/// Installs a compiler target if it is missing.
pub(crate) fn ensure_target(progress: &mut Progress, target: &str) -> Result<()> {
    let directory = command::output(rustc().args(["--print=target-libdir", "--target", target]))?;
    if fs::read_dir(directory.trim()).is_ok_and(|mut files| files.next().is_some()) {
        return Ok(());
    }
    rustup_add(progress, "target", target).with_context(|| format!("the Rust target {target} is required"))
}

fn rustup_add(progress: &mut Progress, kind: &str, name: &str) -> Result<()> {
    progress
        .part(&format!("rustup {kind} add {name}"), |_| command::run(Command::new("rustup").args([kind, "add", name])))
}

/// Installs the musl target for static binaries and its C compiler if they are missing, and returns the target's name.
pub(crate) fn ensure_musl_target(progress: &mut Progress) -> Result<String> {
    from_debian(progress, "musl-gcc", "musl-tools")?;
    let target = format!("{}-unknown-linux-musl", env::consts::ARCH);
    ensure_target(progress, &target)?;
    Ok(target)
}

/// Installs the standard library's source if it is missing. A release of the web UI rebuilds the standard library.
pub(crate) fn ensure_std_source(progress: &mut Progress) -> Result<()> {
    if has_std_source()? {
        return Ok(());
    }
    rustup_add(progress, "component", "rust-src").context("the web UI needs the source of Rust's standard library")
}

/// Returns true if the standard library's source is installed.
pub(crate) fn has_std_source() -> Result<bool> {
    Ok(sysroot()?.join("lib/rustlib/src/rust/library/std").is_dir())
}

/// Returns true for the compiler that the workspace names. `cargo install --git` may use a newer one.
pub(crate) fn has_pinned_compiler() -> Result<bool> {
    Ok(command::output(rustc().arg("--version"))?.starts_with(concat!("rustc ", env!("CARGO_PKG_RUST_VERSION"), ".")))
}

/// Installs the compiler's LLVM tools if they are missing. A release needs them for profile-guided optimisation.
pub(crate) fn ensure_llvm_tools(progress: &mut Progress) -> Result<()> {
    if profdata()?.is_file() {
        return Ok(());
    }
    rustup_add(progress, "component", "llvm-tools").context("a release needs the compiler's LLVM tools")
}

/// Returns the path of `llvm-profdata`, which merges the profiles of an instrumented binary.
pub(crate) fn profdata() -> Result<PathBuf> {
    Ok(sysroot()?.join("lib/rustlib").join(host()?).join("bin/llvm-profdata"))
}

/// Returns the host's target triple.
pub(crate) fn host() -> Result<String> {
    Ok(command::output(rustc().arg("--print=host-tuple"))?.trim().to_owned())
}

fn sysroot() -> Result<PathBuf> {
    Ok(command::output(rustc().arg("--print=sysroot"))?.trim().into())
}

fn rustc() -> Command {
    Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
}

/// Returns true in CI, where a check that cannot run fails instead of being skipped.
pub(crate) fn is_ci() -> bool {
    env::var_os("CI").is_some_and(|value| value == "true")
}

/// Returns the outcome of a check that lacks a tool: skipped with a prominent message, or a failure in CI.
pub(crate) fn skip_or_fail(progress: &Progress, missing: &anyhow::Error) -> Result<Outcome> {
    if is_ci() {
        bail!("{missing:#}");
    }
    progress.log(&format!("!!! NOT TESTED: {missing:#} !!!"));
    Ok(Outcome::Skipped(format!("{missing:#}")))
}

/// Finds Node, and checks that it is recent enough for the tests.
pub(crate) fn node() -> Result<PathBuf> {
    let node = on_path("node").context("Node is not installed; the tests need version 20 or newer, with npm")?;
    command::output(Command::new(NPM).arg("--version")).context("npm is not installed (on Debian: the package npm)")?;
    let version = command::output(Command::new(&node).arg("--version"))?;
    let major = first_number(&version).unwrap_or(0);
    ensure!(major >= NODE_VERSION_MIN, "Node {} is too old; the tests need 20 or newer", version.trim());
    Ok(node)
}

/// Installs the npm packages of the browser tests, unless they are up to date with the lock file.
pub(crate) fn ensure_npm_packages(workspace: &Workspace, progress: &mut Progress) -> Result<()> {
    let directory = workspace.browser_tests();
    let installed = modified(&directory.join("node_modules/.package-lock.json"));
    if installed.is_some() && installed >= modified(&directory.join("package-lock.json")) {
        return Ok(());
    }
    progress.part("npm ci", |_| command::run(Command::new(NPM).arg("ci").current_dir(&directory)))
}

/// Returns the modification time of a file, if it exists.
pub(crate) fn modified(file: &Path) -> Option<SystemTime> {
    fs::metadata(file).and_then(|metadata| metadata.modified()).ok()
}

/// Finds Chromium. The headless shell is installed from Debian's packages if allowed, even beside a full browser: it is
/// the same engine, and opens a page with half the work.
pub(crate) fn chromium(progress: &mut Progress) -> Result<PathBuf> {
    from_debian(progress, "chromium-headless-shell", "chromium-headless-shell").or_else(|missing| {
        progress.log(&format!("{missing:#}; a full browser makes the tests slower"));
        ["chromium", "chromium-browser", "google-chrome"].into_iter().find_map(on_path).ok_or(missing)
    })
}

/// Finds a program, installing its Debian package if allowed.
///
/// # Errors
/// The program is missing. The error names its package.
pub(crate) fn from_debian(progress: &mut Progress, program: &str, package: &str) -> Result<PathBuf> {
    if let Some(program) = on_path(program) {
        return Ok(program);
    }
    install_from_debian(progress, &[package])?;
    on_path(program).with_context(|| format!("{program} is not installed (on Debian: the package {package})"))
}

/// Finds pip, installing it if allowed.
pub(crate) fn pip(progress: &mut Progress) -> Result<PathBuf> {
    from_debian(progress, "pip3", "python3-pip")
}

/// Installs an exact version of a Python package into Cargo's target directory, and returns its directory for
/// `PYTHONPATH`.
///
/// # Errors
/// Python or pip is missing, or the registry is unreachable.
pub(crate) fn python_package(
    workspace: &Workspace,
    progress: &mut Progress,
    name: &str,
    version: &str,
) -> Result<PathBuf> {
    let pip = pip(progress)?;
    // A package's dependencies differ between versions of Python.
    let python = command::output(Command::new("python3").arg("--version"))?.trim().replace(' ', "-");
    let directory = workspace.target().join("tools").join(python).join(format!("{name}-{version}"));
    if directory.exists() {
        return Ok(directory);
    }
    progress.part(&format!("pip3 install {name}=={version}"), |_| {
        // Install into a temporary directory and rename it, so that an interrupted installation starts over.
        let unfinished = directory.with_extension("unfinished");
        directory::remove(&unfinished)?;
        let mut pip = Command::new(pip);
        pip.args(["install", "--quiet", "--disable-pip-version-check", "--root-user-action=ignore", "--target"]);
        command::run(pip.arg(&unfinished).arg(format!("{name}=={version}")))?;
        fs::rename(&unfinished, &directory)?;
        Ok(directory)
    })
}

/// Installs packages when running as root on Debian, and does nothing otherwise. No service is started.
pub(crate) fn install_from_debian(progress: &mut Progress, packages: &[&str]) -> Result<()> {
    let is_root = cfg_select! { unix => nix::unistd::Uid::effective().is_root(), _ => false };
    if !is_root || !Path::new("/etc/debian_version").exists() {
        return Ok(());
    }
    progress.part(&format!("apt-get install {}", packages.join(" ")), |_| {
        command::run(Command::new("apt-get").arg("update"))?;
        command::run(
            Command::new("apt-get")
                .args(["install", "--yes", "--no-install-recommends"])
                .args(packages)
                .env("DEBIAN_FRONTEND", "noninteractive")
                // Read by invoke-rc.d, through which packages start their services.
                .env("RUNLEVEL", "1"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_parsed_from_tool_output() {
        let table = [
            ("wasm-opt version 123 (version_123)", Some(123)),
            ("v20.20.2", Some(20)),
            ("Chromium 156.0.1", Some(156)),
            ("no version", None),
            ("", None),
        ];
        for (text, expected) in table {
            assert_eq!(first_number(text), expected, "{text:?}");
        }
    }

    #[test]
    fn programs_are_found_on_the_path() {
        assert!(on_path("sh").is_some_and(|path| path.is_absolute()));
        assert_eq!(on_path("no-such-program"), None);
    }
}
