//! Backup files follow Unix conventions for pipes, links, modes, signals and concurrent runs.

use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, symlink};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use tempfile::TempDir;

use super::{backup, verify};
use crate::support::{Cluster, TIMEOUT, eventually, into_result, quorate, run};

fn start() -> (Cluster, TempDir) {
    let cluster = Cluster::start(1, &[]);
    assert_eq!(cluster.nodes[0].write("greeting", &json!("hello")).status, 200);
    (cluster, TempDir::new().expect("a directory"))
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().display().to_string()).collect()
}

#[test]
fn links_are_followed_and_modes_are_kept() {
    let (cluster, directory) = start();
    let path = |name: &str| directory.path().join(name);
    for (name, mode) in [("private", 0o600), ("shared", 0o640)] {
        fs::write(path(name), "old").expect("written");
        fs::set_permissions(path(name), Permissions::from_mode(mode)).expect("set");
    }
    symlink("shared", path("link")).expect("linked");
    symlink("absent", path("dangling")).expect("linked");
    for (given, written, mode) in
        [("new", "new", 0o600), ("private", "private", 0o600), ("link", "shared", 0o640), ("dangling", "absent", 0o600)]
    {
        backup(&cluster.nodes[0], &path(given)).expect("saved");
        verify(&path(written)).expect("a backup");
        assert_eq!(fs::metadata(path(written)).expect("there").permissions().mode() & 0o777, mode, "{given}");
        assert_eq!(path(given).is_symlink(), given != written);
    }
    for rejected in [path(""), path("none/"), path("none/file")] {
        let error = backup(&cluster.nodes[0], &rejected).expect_err("no file");
        assert!(error.contains("cannot be written"), "{error}");
    }
    assert_eq!(names(directory.path()).len(), 6, "no temporary file is left");
}

#[test]
fn pipes_and_descriptors_are_written_to() {
    let (cluster, directory) = start();
    let pipe = directory.path().join("pipe");
    assert!(run(Command::new("mkfifo").arg(&pipe)).status.success());
    thread::scope(|scope| {
        let reader = scope.spawn(|| verify(&pipe));
        backup(&cluster.nodes[0], &pipe).expect("saved");
        reader.join().expect("no panic").expect("a backup");
    });
    assert!(fs::metadata(&pipe).expect("there").file_type().is_fifo());
    for script in [
        "$0 backup - | $0 backup --verify -",
        "$0 backup /dev/stdout | $0 restore /dev/stdin",
        "$0 backup /dev/stdout > file && $0 backup --verify file",
        "$0 backup /dev/fd/3 3>&1 >/dev/null | $0 backup --verify -",
        "echo > file; $0 backup /dev/fd/3 3>> file && $0 backup --verify file && test -z \"$(head -1 file)\"",
    ] {
        let mut shell = Command::new("bash");
        shell.args(["-o", "pipefail", "-c", script, env!("CARGO_BIN_EXE_quorate")]).current_dir(directory.path());
        into_result(run(shell.env("QUORATE_ENDPOINT", cluster.nodes[0].address()))).expect(script);
    }
}

#[test]
fn a_concurrent_backup_that_is_interrupted_leaves_the_other_intact() {
    let (cluster, directory) = start();
    let path = directory.path().join("nightly");
    // Endpoints that never respond keep the first backup running.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoints = vec![silent.local_addr().expect("bound").to_string(); 30].join(",");
    let mut first = quorate(&["backup", "--endpoint", &endpoints]);
    let mut first = first.arg(&path).stderr(Stdio::null()).spawn().expect("the binary starts");
    eventually("the first backup has a temporary file", TIMEOUT, || names(directory.path()).pop());
    let second = backup(&cluster.nodes[0], &path);
    crate::support::send_signal(first.id(), "TERM");
    assert_eq!(first.wait().expect("the process exits").signal(), Some(15));
    second.and_then(|_| verify(&path)).expect("the second backup is intact");
    assert_eq!(names(directory.path()), ["nightly"]);
}

#[test]
fn gzip_is_read_and_other_encodings_are_reported() {
    let directory = TempDir::new().expect("a directory");
    let (path, text) = (directory.path().join("backup"), include_str!("null.backup"));
    let mut gzip = GzEncoder::new(File::create(&path).expect("created"), Compression::fast());
    gzip.write_all(text.as_bytes()).and_then(|()| gzip.try_finish()).expect("written");
    assert!(verify(&path).expect("a backup").contains("1 strong keys and 1 keys"));
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (bytes, cause) in [(utf16, "UTF-16"), (b"\x28\xb5\x2f\xfd..".to_vec(), "zstd"), (Vec::new(), "empty")] {
        fs::write(&path, bytes).expect("written");
        let error = verify(&path).expect_err("rejected");
        assert!(error.contains(cause), "{error}");
    }
}
