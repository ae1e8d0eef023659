//! The files in `deploy/`, as far as they can be tested on this machine.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{Node, into_result, quorate, run, write_file};

pub(crate) fn read(name: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace root");
    fs::read_to_string(root.join("deploy").join(name)).expect(name)
}

/// The example must be valid as it is, and with any one of its commented-out keys enabled.
#[test]
fn the_example_configuration_uses_only_known_keys() {
    let root = tempfile::tempdir().expect("a directory");
    let example = read("quorate.toml");
    let mut keys = 0;
    let is_key = |line: &str| line.starts_with('#') && !line.starts_with("# ") && line.contains(" = ");
    for commented in example.lines().filter(|line| is_key(line)) {
        keys += 1;
        let key = commented.trim_start_matches('#').split(" = ").next().expect("a key");
        let others = example.lines().filter(|line| !line.starts_with(&format!("{key} =")));
        let lines: Vec<&str> = others.chain([commented.trim_start_matches('#')]).collect();
        let file = write_file(&root, "quorate.toml", &lines.join("\n"));
        let options = quorate::server::config::from_file(Path::new(&file));
        assert!(options.is_ok(), "{commented}: {options:?}");
    }
    assert!(keys > 10, "the example has commented-out keys");
    let (mut node, file) = (Node::new(root.path(), "data", &[]), write_file(&root, "quorate.toml", &example));
    let mut command = quorate(&["serve", "--config", &file, "--port", &node.port.to_string()]);
    command.arg("--data-dir").arg(&node.directory);
    node.spawn(command);
    node.wait_ready();
}

/// Both `systemd-analyze` commands report problems through their exit code.
#[test]
fn systemd_accepts_the_unit_and_finds_it_hardened() {
    let root = tempfile::tempdir().expect("a directory");
    let text = read("systemd/quorate.service");
    let text = text.replace("/usr/bin/quorate ", concat!(env!("CARGO_BIN_EXE_quorate"), " "));
    let unit = &*write_file(&root, "quorate.service", &text);
    for arguments in [&["verify", "--man=no", unit][..], &["security", "--offline=true", "--threshold=20", unit]] {
        let Ok(output) = Command::new("systemd-analyze").args(arguments).output() else {
            crate::support::skip("systemd-analyze is not installed");
            return;
        };
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
fn load_balancers_accept_their_example_configurations() {
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path().to_str().expect("text");
    for (program, name, arguments, accepted) in [
        ("haproxy", "haproxy.cfg", vec!["-c", "-f"], "is valid"),
        // The rest of `nginx -t` opens the system's log files, so only the syntax check counts.
        ("nginx", "nginx.conf", vec!["-t", "-p", directory, "-e", "stderr", "-c"], "syntax is ok"),
    ] {
        let file = write_file(&root, name, &read(&format!("load-balancers/{name}")));
        let Ok(output) = Command::new(program).args(arguments).arg(&file).output() else {
            crate::support::skip(&format!("{program} is not installed"));
            continue;
        };
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(printed.contains(accepted), "{program}: {printed}");
    }
}

/// A 503 can concern a single request, so only `/ready` may take a node out of rotation.
#[test]
fn balancers_do_not_eject_a_node_for_a_failed_request() {
    let nginx = read("load-balancers/nginx.conf");
    let servers: Vec<&str> = nginx.lines().filter(|line| line.trim().starts_with("server 127.")).collect();
    assert!(servers.len() == 3 && servers.iter().all(|line| line.contains("max_fails=0")), "{servers:?}");
    assert!(!read("load-balancers/haproxy.cfg").contains("observe"));
}

#[test]
fn shells_complete_every_command() {
    for shell in ["bash", "fish", "zsh"] {
        let script = into_result(run(&mut quorate(&["completions", shell]))).expect(shell);
        assert!(["serve", "layout", "log-file"].iter().all(|word| script.contains(word)), "{shell}: {script}");
    }
}
