//! `cargo xtask image`: builds a container image with a static server binary, CA certificates and an unprivileged user.
//!
//! It needs no container engine and publishes nothing. The image is reproducible from the same binary.

mod archive;
mod root;
pub(crate) mod scan;

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde_json::{Value, json};

use crate::build::server;
use crate::pgo;
use crate::support::progress::Progress;
use crate::support::tools;
use crate::support::workspace::Workspace;

/// Maximum size of an image.
const IMAGE_BYTES_MAX: u64 = 30_000_000;
/// The public CA certificates, for `--tls-ca`.
const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The process's user. It is numeric, because Kubernetes cannot otherwise verify that it is not root.
const USER: &str = "65532:65532";
/// HTTP, and the two optional Redis ports.
const PORTS: [&str; 3] = ["8080/tcp", "6379/tcp", "6380/tcp"];
const DATA: &str = "/data";
const ENVIRONMENT: [(&str, &str); 3] =
    [("PATH", "/usr/bin"), ("QUORATE_LISTEN", "0.0.0.0"), ("QUORATE_DATA_DIR", DATA)];
const ENTRYPOINT: [&str; 1] = ["/usr/bin/quorate"];
const COMMAND: [&str; 1] = ["serve"];
const HEALTH_CHECK: [&str; 2] = ["/usr/bin/quorate", "health"];
const LABELS: [(&str, &str); 3] = [
    ("org.opencontainers.image.title", "quorate"),
    ("org.opencontainers.image.description", "A replicated key-value store that stays available while nodes fail"),
    ("org.opencontainers.image.licenses", "MIT OR Apache-2.0"),
];

#[derive(Args, Default)]
pub(crate) struct Options {
    /// Use an unoptimised server without the web UI, which builds in minutes
    #[arg(long)]
    trial: bool,
    /// Use this static binary instead of building one
    #[arg(long, value_name = "FILE", conflicts_with = "trial")]
    binary: Option<PathBuf>,
    /// The archive to write [default: image/quorate-VERSION-MACHINE.tar in Cargo's target directory]
    #[arg(long, value_name = "FILE")]
    into: Option<PathBuf>,
    /// Write the files of the image into this directory instead of an archive, as the Dockerfile does
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "into")]
    root: Option<PathBuf>,
}

/// Builds the image.
pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let build = if options.trial { server::static_for_dev } else { static_release };
    let binary = server::given_or(options.binary.as_ref(), || build(workspace, progress))?;
    let files = files(&binary)?;
    if let Some(directory) = &options.root {
        root::write(directory, &files)?;
        progress.log(&format!("wrote the image's files to {}", directory.display()));
        return Ok(());
    }
    let version = server::version(&binary)?;
    let file = options
        .into
        .clone()
        .unwrap_or_else(|| workspace.target().join("image").join(format!("quorate-{version}-{ARCH}.tar")));
    let layer = root::layer(&files)?;
    archive::write(&file, &format!("quorate:{version}"), &layer, |layers| config(&version, layers))?;
    let size = fs::metadata(&file)?.len();
    progress.log(&format!("the image quorate:{version}: {}, {:.1} MB", file.display(), size as f64 / 1e6));
    ensure!(options.trial || size <= IMAGE_BYTES_MAX, "the image is larger than {} MB", IMAGE_BYTES_MAX / 1_000_000);
    Ok(())
}

/// Writes the image's files into a directory, using the given static binary or else a development build.
pub(crate) fn write_root(
    workspace: &Workspace,
    progress: &mut Progress,
    binary: Option<&PathBuf>,
    directory: &Path,
) -> Result<()> {
    let binary = server::given_or(binary, || server::static_for_dev(workspace, progress))?;
    root::write(directory, &files(&binary)?)
}

/// Builds the statically linked release, with PGO.
fn static_release(workspace: &Workspace, progress: &mut Progress) -> Result<PathBuf> {
    let target = tools::ensure_musl_target(progress)?;
    if tools::node().is_ok() {
        // The npm packages provide wasm-opt, without which the web UI is larger.
        tools::ensure_npm_packages(workspace, progress)?;
    }
    pgo::server_for(workspace, progress, &target)
}

fn files(binary: &Path) -> Result<Vec<root::File>> {
    let server = fs::read(binary).with_context(|| format!("cannot read {}", binary.display()))?;
    ensure!(is_static(&server)?, "{} is dynamically linked, but the image has no shared libraries", binary.display());
    let certificates = fs::read(CERTIFICATES)
        .with_context(|| format!("cannot read {CERTIFICATES}: install the package ca-certificates"))?;
    Ok(root::files(server, certificates))
}

/// Returns the image configuration. The health check is a Docker extension, which other engines ignore.
fn config(version: &str, layers: &Value) -> Value {
    let set = |names: &[&str]| -> Value { names.iter().map(|name| ((*name).to_owned(), json!({}))).collect() };
    let mut labels: Value = LABELS.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect();
    labels["org.opencontainers.image.version"] = json!(version);
    let health_check: Vec<&str> = ["CMD"].into_iter().chain(HEALTH_CHECK).collect();
    json!({
        "architecture": architecture(ARCH),
        "os": "linux",
        "created": archive::CREATED,
        "config": {
            "User": USER,
            "ExposedPorts": set(&PORTS),
            "Env": ENVIRONMENT.map(|(name, value)| format!("{name}={value}")),
            "Entrypoint": ENTRYPOINT,
            "Cmd": COMMAND,
            "Volumes": set(&[DATA]),
            "WorkingDir": DATA,
            "Labels": labels,
            "StopSignal": "SIGTERM",
            "Healthcheck": { "Test": health_check },
        },
        "rootfs": { "type": "layers", "diff_ids": layers },
        "history": [{ "created": archive::CREATED, "created_by": "cargo xtask image" }],
    })
}

/// Returns the OCI name of a CPU architecture.
fn architecture(machine: &str) -> &str {
    match machine {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns true if a binary is statically linked, that is, needs no dynamic loader.
fn is_static(program: &[u8]) -> Result<bool> {
    const INTERPRETER: u32 = 3;
    let number = |at: usize, length: usize| -> Result<usize> {
        let bytes = program.get(at..at + length).context("the ELF header is truncated")?;
        Ok(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    };
    // 64-bit little-endian ELF; see elf(5).
    if !program.starts_with(&[0x7f, b'E', b'L', b'F', 2, 1]) {
        bail!("not a 64-bit little-endian ELF binary");
    }
    let (table, entry_size, entries) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    for entry in 0..entries {
        if number(table + entry * entry_size, 4)? == INTERPRETER as usize {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dynamically_linked_binary_is_detected() {
        let own = fs::read("/proc/self/exe").expect("this program");
        assert!(!is_static(&own).expect("a program"), "the tests are linked dynamically");
        for bytes in [&b"#!/bin/sh"[..], &own[..60], b""] {
            assert!(is_static(bytes).is_err());
        }
    }

    /// Building with Docker must produce the same image.
    #[test]
    fn the_dockerfile_matches_the_image_configuration() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../Dockerfile");
        let text = fs::read_to_string(file).expect("a Dockerfile").replace("\\\n", " ");
        let (_, last_stage) = text.split_once("FROM scratch\n").expect("a last stage");
        let lines: Vec<String> =
            last_stage.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        let list = |items: &[&str]| json!(items).to_string().replace(',', ", ");
        let pairs = |pairs: &[(&str, &str)], quote: &str| {
            pairs.iter().map(|(name, value)| format!("{name}={quote}{value}{quote}")).collect::<Vec<_>>().join(" ")
        };
        for expected in [
            format!("USER {USER}"),
            format!("EXPOSE {}", PORTS.join(" ")),
            format!("VOLUME {DATA}"),
            format!("WORKDIR {DATA}"),
            format!("ENV {}", pairs(&ENVIRONMENT, "")),
            format!("LABEL {}", pairs(&LABELS, "\"")),
            format!("ENTRYPOINT {}", list(&ENTRYPOINT)),
            format!("CMD {}", list(&COMMAND)),
            format!("HEALTHCHECK CMD {}", list(&HEALTH_CHECK)),
        ] {
            assert!(lines.contains(&expected), "{expected:?} is not among {lines:#?}");
        }
    }
}
