//! Validates the manifests, alerts and load balancer configurations in `deploy/` with the programs that read them.
//!
//! It starts no service and contacts no cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::build::page;
use crate::support::progress::{Outcome, Progress};
use crate::support::workspace::Workspace;
use crate::support::{command, directory, tools};

/// The manifests that users apply.
pub(crate) const KUBERNETES: &str = "deploy/kubernetes";
/// Its variants, each in a directory below it.
const OVERLAYS: [&str; 5] = ["tls", "redis", "tls-redis", "backup", "backup-tls"];
/// The oldest Kubernetes version whose API has every field in the manifests, and the newest known version.
const KUBERNETES_VERSIONS: [&str; 2] = ["1.30", "1.37"];

pub(crate) fn check(workspace: &Workspace, progress: &mut Progress) -> Result<Outcome> {
    let missing = match (kubernetes(workspace, progress), others(workspace, progress)) {
        (Ok(None), Ok(None)) => return Ok(Outcome::Passed),
        (kubernetes, others) => kubernetes?.or(others?).context("a tool is missing")?,
    };
    tools::skip_or_fail(progress, &missing)
}

/// Validates the manifests against the Kubernetes schemas. Returns `Some` if a tool is missing.
fn kubernetes(workspace: &Workspace, progress: &mut Progress) -> Result<Option<anyhow::Error>> {
    let validator = match validator(workspace, progress) {
        Ok(packages) => packages,
        Err(missing) => return Ok(Some(missing)),
    };
    let manifests = if can_render() {
        let mut rendered = vec![("kubernetes.yaml".to_owned(), render(workspace, KUBERNETES)?)];
        for overlay in OVERLAYS {
            rendered
                .push((format!("kubernetes-{overlay}.yaml"), render(workspace, &format!("{KUBERNETES}/{overlay}"))?));
        }
        rendered
    } else {
        progress.log("without kubectl 1.27 or newer, only the base manifests are checked, not the overlays");
        vec![("kubernetes.yaml".to_owned(), plain(workspace)?)]
    };
    for (name, manifests) in manifests {
        for version in KUBERNETES_VERSIONS {
            validate(workspace, &validator, &name, version, &manifests)?;
        }
        let misspelt = manifests.replace("readOnlyRootFilesystem", "readOnlyRootFileSystem");
        let accepted = validate(workspace, &validator, "misspelt.yaml", KUBERNETES_VERSIONS[1], &misspelt);
        ensure!(accepted.is_err(), "a misspelt field was accepted, so the validation is ineffective");
    }
    progress.log(&format!("{KUBERNETES} is valid for Kubernetes {}", KUBERNETES_VERSIONS.join(" and ")));
    Ok(None)
}

/// Returns the directory of the Python packages that provide the Kubernetes schemas and a YAML parser.
pub(crate) fn validator(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    tools::python_package(workspace, progress, "kubernetes-validate", "1.37.0")
}

/// Renders the manifests of a directory as `kubectl apply -k` would send them.
pub(crate) fn render(workspace: &Workspace, directory: &str) -> Result<String> {
    let kubectl = tools::on_path("kubectl").context("kubectl is not installed")?;
    command::output(Command::new(kubectl).arg("kustomize").arg(workspace.root().join(directory)))
}

/// Returns true if the installed kubectl supports the fields of the kustomizations. Debian 12's does not.
fn can_render() -> bool {
    let kustomize = tools::on_path("kubectl")
        .map(|kubectl| command::output(Command::new(kubectl).args(["version", "--client"])).unwrap_or_default());
    kustomize.is_some_and(|version| version.contains("Kustomize Version: v5"))
}

/// Returns the base manifests, without kustomize's changes.
fn plain(workspace: &Workspace) -> Result<String> {
    let directory = workspace.root().join(KUBERNETES).join("base");
    let files = page::list(&directory)?.into_iter().filter(|name| name != "kustomization.yaml");
    let read = |name| fs::read_to_string(directory.join(&name)).with_context(|| format!("cannot read {name}"));
    Ok(files.map(read).collect::<Result<Vec<_>>>()?.join("\n---\n"))
}

fn validate(workspace: &Workspace, packages: &Path, name: &str, version: &str, manifests: &str) -> Result<()> {
    let directory = workspace.target().join("deploy");
    directory::create(&directory)?;
    let file = directory.join(name);
    fs::write(&file, manifests).with_context(|| format!("cannot write {}", file.display()))?;
    let mut validator = Command::new("python3");
    validator.env("PYTHONPATH", packages).args(["-m", "kubernetes_validate", "--strict", "--kubernetes-version"]);
    let output = validator.arg(version).arg(&file).output().context("cannot start python3")?;
    ensure!(
        output.status.success(),
        "Kubernetes {version} rejects the manifests:\n{}",
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(())
}

/// A kind of file, and the program that validates it.
struct Check {
    directory: &'static str,
    ending: &'static str,
    program: &'static str,
    package: &'static str,
    arguments: &'static [&'static str],
}

/// The first matching check applies.
const CHECKS: [Check; 4] = [
    Check {
        directory: "deploy/prometheus",
        ending: ".test.yml",
        program: "promtool",
        package: "prometheus",
        arguments: &["test", "rules"],
    },
    Check {
        directory: "deploy/prometheus",
        ending: ".yml",
        program: "promtool",
        package: "prometheus",
        arguments: &["check", "rules"],
    },
    Check {
        directory: "deploy/load-balancers",
        ending: ".cfg",
        program: "haproxy",
        package: "haproxy",
        arguments: &["-c", "-f"],
    },
    Check {
        directory: "deploy/load-balancers",
        ending: ".conf",
        program: "nginx",
        package: "nginx-light",
        arguments: &["-t", "-c"],
    },
];

/// Validates the Prometheus and load balancer files. Returns `Some` if a tool is missing.
fn others(workspace: &Workspace, progress: &mut Progress) -> Result<Option<anyhow::Error>> {
    let mut missing = None;
    for (check, file) in files(workspace.root())? {
        match tools::from_debian(progress, check.program, check.package) {
            Ok(program) => command::run(Command::new(program).args(check.arguments).arg(file))?,
            Err(error) => missing = Some(error),
        }
    }
    Ok(missing)
}

/// Returns every file that has a check, together with that check.
fn files(root: &Path) -> Result<Vec<(&'static Check, PathBuf)>> {
    let mut files = Vec::new();
    for directory in ["deploy/prometheus", "deploy/load-balancers"] {
        let path = root.join(directory);
        if !path.exists() {
            continue;
        }
        for entry in fs::read_dir(&path).with_context(|| format!("cannot list {}", path.display()))? {
            let file = entry?.path();
            let fits = |check: &&Check| check.directory == directory && file.to_string_lossy().ends_with(check.ending);
            files.extend(CHECKS.iter().find(fits).map(|check| (check, file.clone())));
        }
    }
    files.sort_by(|(_, one), (_, other)| one.cmp(other));
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_gets_the_check_for_its_kind() {
        let root = tempfile::tempdir().expect("a temporary directory");
        assert!(files(root.path()).expect("missing directories are skipped").is_empty());
        for file in ["prometheus/a.yml", "prometheus/a.test.yml", "load-balancers/b.cfg", "load-balancers/README.md"] {
            let path = root.path().join("deploy").join(file);
            fs::create_dir_all(path.parent().expect("a directory")).expect("created");
            fs::write(path, "").expect("written");
        }
        let found = files(root.path()).expect("listed");
        let found: Vec<_> = found
            .iter()
            .map(|(check, file)| (check.arguments.join(" "), file.file_name().expect("a name").to_str().expect("text")))
            .collect();
        let expected = [("-c -f", "b.cfg"), ("test rules", "a.test.yml"), ("check rules", "a.yml")];
        assert_eq!(found, expected.map(|(arguments, file)| (arguments.to_owned(), file)));
    }
}
