//! `cargo xtask scan`: checks the image's dependencies for known vulnerabilities, with Trivy.
//!
//! Trivy downloads its database, so this needs the internet.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;

use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, tools};

const MISSING: &str = "Trivy is not installed: put trivy or micromamba on the PATH";

#[derive(Args)]
pub(crate) struct Options {
    /// Scan this image archive instead of building one
    #[arg(long, value_name = "FILE")]
    image: Option<PathBuf>,
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let trivy = tools::from_conda(workspace, progress, "trivy")?.context(MISSING)?;
    let image = workspace.target().join("image/scanned.tar");
    if options.image.is_none() {
        super::run(workspace, progress, &super::Options { into: Some(image.clone()), ..Default::default() })?;
    }
    scan(|| Command::new(&trivy), options.image.as_ref().unwrap_or(&image))
}

/// The step of `cargo xtask release`.
pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    if tools::from_conda(workspace, progress, "trivy")?.is_none() {
        return tools::skip_or_fail(progress, &anyhow!(MISSING));
    }
    run(workspace, progress, &Options { image: None }).map(|()| Outcome::Passed)
}

fn scan(trivy: impl Fn() -> Command, image: &Path) -> Result<()> {
    let trivy = |arguments: &[&str]| {
        let mut command = trivy();
        command.args(["image", "--quiet"]).args(arguments).arg("--input").arg(image);
        command.env("TRIVY_DISABLE_TELEMETRY", "true").env("TRIVY_SKIP_VERSION_CHECK", "true");
        command
    };
    // Without the list, Trivy would find nothing to check, and succeed.
    let components = command::output(&mut trivy(&["--format=cyclonedx"]))?;
    ensure!(
        components.contains("pkg:cargo/tokio@"),
        "Trivy finds no list of dependencies in {}: build its binary with `cargo auditable`",
        image.display()
    );
    command::run(&mut trivy(&["--scanners=vuln", "--severity=HIGH,CRITICAL", "--exit-code=1"]))
        .context("the image has a vulnerability of high severity, or Trivy cannot download its database")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_finding_or_a_missing_list_of_dependencies_fails_the_scan() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        for (components, code, expected) in
            [("pkg:cargo/tokio@1", 0, ""), ("pkg:cargo/tokio@1", 1, "high severity"), ("{}", 0, "cargo auditable")]
        {
            // Stands in for Trivy as the script `image` of a shell.
            let script = format!("case $2 in --format=*) echo '{components}' ;; *) exit {code} ;; esac");
            fs::write(directory.path().join("image"), script).expect("written");
            let shell = || {
                let mut shell = Command::new("sh");
                shell.current_dir(directory.path());
                shell
            };
            let error = scan(shell, Path::new("image.tar")).err().map(|error| error.to_string()).unwrap_or_default();
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        }
    }
}
