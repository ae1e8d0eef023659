//! Builds the Debian package: the binary, its systemd unit, an example configuration and the manual.
//!
//! The package is reproducible from the same commit and binary. Nothing is installed.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::build::page;
use crate::support::workspace::Workspace;
use crate::support::{command, directory};

/// Repository files and their paths in the package. Those below `etc` are conffiles, which the operator may edit.
const FILES: [(&str, &str); 8] = [
    ("deploy/systemd/quorate.service", "usr/lib/systemd/system/quorate.service"),
    ("deploy/systemd/quorate-backup.service", "usr/lib/systemd/system/quorate-backup.service"),
    ("deploy/systemd/quorate.sysusers", "usr/lib/sysusers.d/quorate.conf"),
    ("deploy/quorate.toml", "etc/quorate/quorate.toml"),
    ("deploy/logrotate/quorate", "etc/logrotate.d/quorate"),
    ("deploy/debian/copyright", "usr/share/doc/quorate/copyright"),
    ("deploy/debian/lintian-overrides", "usr/share/lintian/overrides/quorate"),
    ("README.md", "usr/share/doc/quorate/README.md"),
];
/// The maintainer scripts.
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];
/// Shells and the paths of their completion scripts.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/quorate"),
    ("fish", "usr/share/fish/vendor_completions.d/quorate.fish"),
    ("zsh", "usr/share/zsh/vendor-completions/_quorate"),
];
const DOCUMENTS: &str = "usr/share/doc/quorate";
/// Prefix of the glibc symbol versions that a binary requires.
const GLIBC: &[u8] = b"GLIBC_2.";

/// Writes `quorate_VERSION_ARCHITECTURE.deb` into the directory.
pub(super) fn package(
    workspace: &Workspace,
    binary: &Path,
    version: &str,
    licences: &str,
    directory: &Path,
) -> Result<PathBuf> {
    let root = directory.join("debian");
    directory::remove(&root)?;
    let architecture = architecture()?;
    let mut git = Command::new("git");
    let changed = command::output(git.args(["log", "-1", "--format=%ct"]).current_dir(workspace.root()))?;

    for (shell, place) in COMPLETIONS {
        let script = command::output(Command::new(binary).args(["completions", shell]))?;
        install(script.as_bytes(), &root, place, 0o644)?;
    }
    let binary = fs::read(binary).context("cannot read the binary")?;
    install(&binary, &root, "usr/bin/quorate", 0o755)?;
    for (from, to) in FILES {
        install(&read(workspace, from)?, &root, to, 0o644)?;
    }
    manual(workspace, &root, licences)?;
    changelog(&root, version, changed.trim())?;

    let control = String::from_utf8(read(workspace, "deploy/debian/control")?)?
        .replace("@VERSION@", version)
        .replace("@ARCHITECTURE@", &architecture)
        .replace("@GLIBC@", &glibc(&binary).context("the binary requires no glibc version")?)
        .replace("@SIZE@", &size_kib(&root)?.to_string());
    install(control.as_bytes(), &root, "DEBIAN/control", 0o644)?;
    for script in SCRIPTS {
        install(&read(workspace, &format!("deploy/debian/{script}"))?, &root, &format!("DEBIAN/{script}"), 0o755)?;
    }
    let conffiles = FILES.iter().filter(|(_, to)| to.starts_with("etc/")).map(|(_, to)| format!("/{to}\n"));
    install(conffiles.collect::<String>().as_bytes(), &root, "DEBIAN/conffiles", 0o644)?;
    install(sums(&root)?.as_bytes(), &root, "DEBIAN/md5sums", 0o644)?;

    let file = directory.join(format!("quorate_{version}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.args(["--root-owner-group", "--build"]).arg(&root).arg(&file).env("SOURCE_DATE_EPOCH", changed.trim());
    command::output(&mut build)?;
    fs::remove_dir_all(&root)?;
    Ok(file)
}

fn architecture() -> Result<String> {
    Ok(command::output(Command::new("dpkg").arg("--print-architecture"))?.trim().to_owned())
}

fn read(workspace: &Workspace, name: &str) -> Result<Vec<u8>> {
    fs::read(workspace.root().join(name)).with_context(|| format!("cannot read {name}"))
}

/// Writes a file, and sets exact permissions on it and its directories, regardless of the umask.
fn install(content: &[u8], root: &Path, place: &str, mode: u32) -> Result<()> {
    let path = root.join(place);
    let directory = path.parent().context("the path has no parent directory")?;
    fs::create_dir_all(directory)?;
    for directory in directory.ancestors().take_while(|directory| directory.starts_with(root)) {
        fs::set_permissions(directory, fs::Permissions::from_mode(0o755))?;
    }
    fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(fs::set_permissions(&path, fs::Permissions::from_mode(mode))?)
}

/// Installs the manual, keeping the links between its pages valid, and the licences of the dependencies.
fn manual(workspace: &Workspace, root: &Path, licences: &str) -> Result<()> {
    let pages = fs::read_dir(workspace.root().join("docs")).context("cannot list docs/")?;
    for page in pages {
        let name = page?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".md") {
            install(&read(workspace, &format!("docs/{name}"))?, root, &format!("{DOCUMENTS}/docs/{name}"), 0o644)?;
        }
    }
    install(licences.as_bytes(), root, &format!("{DOCUMENTS}/LICENSES-OF-DEPENDENCIES"), 0o644)
}

fn changelog(root: &Path, version: &str, changed: &str) -> Result<()> {
    let date = command::output(Command::new("date").args(["--utc", "--rfc-email", "--date", &format!("@{changed}")]))?;
    let text = format!(
        "quorate ({version}) stable; urgency=medium\n\n  * Version {version}.\n\n \
         -- The Quorate authors <authors@quorate.invalid>  {date}"
    );
    let place = format!("{DOCUMENTS}/changelog");
    install(text.as_bytes(), root, &place, 0o644)?;
    command::run(Command::new("gzip").args(["--best", "--no-name"]).arg(root.join(place)))
}

/// Returns the newest glibc version that a binary requires.
fn glibc(binary: &[u8]) -> Option<String> {
    let places = binary.windows(GLIBC.len()).enumerate().filter(|(_, name)| *name == GLIBC);
    let minor = |(place, _): (usize, &[u8])| {
        let digits = binary[place + GLIBC.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        digits.map(|byte| u32::from(byte - b'0')).reduce(|number, digit| number * 10 + digit)
    };
    places.filter_map(minor).max().map(|minor| format!("2.{minor}"))
}

fn size_kib(root: &Path) -> Result<u64> {
    let sizes = page::list(root)?.into_iter().map(|file| Ok(fs::metadata(root.join(file))?.len().div_ceil(1_024)));
    sizes.sum()
}

/// Returns the checksums for `dpkg --verify`, covering all files except control files and conffiles.
fn sums(root: &Path) -> Result<String> {
    let mut md5sum = Command::new("md5sum");
    let files = page::list(root)?;
    md5sum.args(files.iter().filter(|file| !file.starts_with("DEBIAN/") && !file.starts_with("etc/")));
    command::output(md5sum.current_dir(root))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_glibc_version_is_required() {
        for (binary, expected) in [
            (&b"\0GLIBC_2.9\0GLIBC_2.34\0GLIBC_2.4\0"[..], Some("2.34")),
            (b"GLIBC_2.17", Some("2.17")),
            (b"GLIBC_PRIVATE GLIBC_2.", None),
        ] {
            assert_eq!(glibc(binary).as_deref(), expected);
        }
    }

    #[test]
    fn the_package_is_reproducible() {
        let is_installed = |program: &str| Command::new(program).arg("--version").output().is_ok();
        if !is_installed("dpkg-deb") {
            assert!(!crate::support::tools::is_ci(), "dpkg-deb is not installed");
            eprintln!("skipped: dpkg-deb is not installed");
            return;
        }
        let directory = tempfile::tempdir().expect("a directory");
        let workspace = Workspace::find().expect("the repository");
        let binary = directory.path().join("binary");
        fs::write(&binary, "#!/bin/sh\necho completes # GLIBC_2.34").expect("written");
        fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).expect("permissions set");
        let make = || {
            let file = package(&workspace, &binary, "1.2.3", "licences", directory.path()).expect("a package");
            fs::read(file).expect("read")
        };
        assert!(make() == make());
        let file = directory
            .path()
            .join(format!("quorate_1.2.3_{}.deb", architecture().expect("dpkg prints the architecture")));
        let listed = command::output(Command::new("dpkg-deb").arg("--contents").arg(&file)).expect("listed");
        for line in [
            "-rwxr-xr-x root/root",
            "./usr/bin/quorate",
            "./etc/quorate/quorate.toml",
            "./usr/share/doc/quorate/changelog.gz",
        ] {
            assert!(listed.contains(line), "{line}: {listed}");
        }
    }
}
