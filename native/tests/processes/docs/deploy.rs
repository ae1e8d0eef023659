//! The files in `deploy/`, as far as they can be tested on this machine.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use quorate_local::Process;
use serde_json::json;

use crate::redis::client::{Client, socket};
use crate::redis::{open_ports, strong};
use crate::support::{
    Cluster, Node, free_port, has_program, http, into_result, outcome, quorate, run, skip, wait_until, write_file,
};

pub(crate) fn read(name: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace root");
    fs::read_to_string(root.join("deploy").join(name)).expect(name)
}

/// The example must be valid as it is, and with its commented-out keys enabled.
#[test]
fn the_example_configuration_uses_only_known_keys() {
    let root = tempfile::tempdir().expect("a directory");
    let example = read("quorate.toml");
    let lines =
        example.lines().map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line));
    let enabled = lines.collect::<Vec<_>>().join("\n");
    assert!(enabled.contains("\nlisten = "));
    let options = quorate_server::config::from_file(Path::new(&write_file(&root, "quorate.toml", &enabled)));
    quorate_server::config::Settings::new(options.expect("known keys, each once")).expect("they fit together");
    let (mut node, file) = (Node::new(root.path(), "data", &[]), write_file(&root, "quorate.toml", &example));
    let mut command = quorate(&["serve", "--config", &file, "--port", &node.port.to_string()]);
    command.arg("--data-dir").arg(&node.directory);
    node.spawn(command);
    node.wait_ready();
}

/// A first start would fix the node's name and its cluster's settings before the operator has chosen them.
#[test]
fn the_package_restarts_the_node_on_an_upgrade_but_does_not_start_it_on_installation() {
    let root = tempfile::tempdir().expect("a directory");
    let log = root.path().join("log");
    for program in ["systemd-sysusers", "install", "deb-systemd-helper", "deb-systemd-invoke", "systemctl"] {
        let text = format!("#!/bin/sh\necho \"$*\" >> {}\n[ \"$1\" != debian-installed ]", log.display());
        fs::set_permissions(write_file(&root, program, &text), fs::Permissions::from_mode(0o755)).expect("sets");
    }
    let script = write_file(&root, "postinst", &read("debian/postinst").replace("/run/systemd/system", "/"));
    let calls = |previous: &str| {
        let mut shell = Command::new("/bin/sh");
        into_result(run(shell.args([&script, "configure", previous]).env("PATH", root.path()))).expect("succeeds");
        fs::read_to_string(&log).expect("reads")
    };
    let first = calls("");
    assert!(!first.contains("start") && !first.contains("enable"), "{first}");
    assert!(calls("0.3.0").contains("\nrestart quorate.service"));
}

#[test]
fn the_procedures_for_kubernetes_agree_with_its_files() {
    let manual = super::manual::read("docs/containers.md");
    for undone_by_apply in ["kubectl scale", "kubectl set", "kubectl edit", "kubectl patch", "kubectl rollout undo"] {
        assert!(!manual.lines().any(|line| line.starts_with(undone_by_apply)), "{undone_by_apply}");
    }
    let names = manual.lines().find(|line| line.contains("*.quorate-peers.NAMESPACE.svc")).expect("the names");
    for (directory, file) in [("base", "stateful-set.yaml"), ("backup", "backup.yaml")] {
        let kustomization = read(&format!("kubernetes/{directory}/kustomization.yaml"));
        assert!(kustomization.contains("../components/image") && !kustomization.contains("images:"), "{directory}");
        let manifest = read(&format!("kubernetes/{directory}/{file}"));
        let hosts = manifest.lines().filter_map(|line| line.trim().strip_prefix("value: ")?.strip_suffix(":8080"));
        for host in hosts.map(|host| host.trim_start_matches("dns://")) {
            let name = host.replace("$(POD_NAMESPACE)", "NAMESPACE").replace("$(POD_NAME)", "*");
            assert!(names.split_whitespace().any(|covered| covered == name), "the certificate must cover {name}");
        }
    }
}

/// Both `systemd-analyze` commands report problems through their exit code.
#[test]
fn systemd_accepts_the_units_and_finds_them_hardened() {
    ["quorate.service", "quorate-backup.service"].into_iter().for_each(check_unit);
}

fn check_unit(name: &str) {
    let root = tempfile::tempdir().expect("a directory");
    let text = read(&format!("systemd/{name}"));
    let text = text.replace("/usr/bin/quorate ", concat!(env!("CARGO_BIN_EXE_quorate"), " "));
    let unit = &*write_file(&root, name, &text);
    for arguments in [&["verify", "--man=no", unit][..], &["security", "--offline=true", "--threshold=20", unit]] {
        let Ok(output) = Command::new("systemd-analyze").args(arguments).output() else {
            skip("systemd-analyze is not installed");
            return;
        };
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

/// Expands a system call, or one of systemd's groups of them.
fn system_calls(name: &str) -> BTreeSet<String> {
    if !name.starts_with('@') {
        return [name.into()].into();
    }
    let listed = into_result(run(Command::new("systemd-analyze").args(["syscall-filter", name]))).expect(name);
    listed.lines().skip(1).map(str::trim).filter(|line| !line.starts_with('#')).flat_map(system_calls).collect()
}

#[test]
fn the_unit_allows_the_system_calls_and_sockets_of_a_node() {
    if !has_program("strace") || !has_program("systemd-analyze") {
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    let [trace, audit] = ["trace", "audit"].map(|name| write_file(&root, name, ""));
    let mut node = Node::new(root.path(), "a", &["--audit-log", &audit]);
    open_ports(&mut node);
    node.start_under("strace", &["-Df", "-o", &trace]);
    node.wait_ready();
    wait_until("a script runs", || strong(&node).run("EVAL return 0") == "nil");
    assert_eq!(node.write("large", &json!("x".repeat(100_000))).status, 200);
    for path in ["/metrics", "/debug/pprof/profile?seconds=1"] {
        assert_eq!(node.get(path).status, 200, "{path}");
    }
    assert_eq!(node.terminate().code(), Some(0));

    let (unit, trace) = (read("systemd/quorate.service"), fs::read_to_string(trace).expect("reads"));
    let setting =
        |name| unit.lines().filter_map(move |line| line.strip_prefix::<&str>(name)).flat_map(str::split_whitespace);
    let allowed = setting("SystemCallFilter=").fold(BTreeSet::new(), |allowed, name| match name.strip_prefix('~') {
        Some(name) => &allowed - &system_calls(name),
        None => &allowed | &system_calls(name),
    });
    assert!(trace.contains("fdatasync("));
    for line in trace.lines() {
        let Some((call, first)) = line.split_whitespace().nth(1).and_then(|word| word.split_once('(')) else {
            continue;
        };
        assert!(allowed.contains(call) || call == "???", "{line}");
        assert!(call != "socket" || setting("RestrictAddressFamilies=").any(|name| first.starts_with(name)), "{line}");
        assert!(!line.contains("PROT_WRITE|PROT_EXEC"), "MemoryDenyWriteExecute forbids {line}");
    }
}

#[test]
fn a_node_knows_its_memory_where_the_unit_hides_most_of_proc() {
    let sandboxed = |command: &[&str]| {
        let script = "mount -t proc -o subset=pid proc /proc && exec \"$@\"";
        outcome(Command::new("unshare").args(["--mount", "sh", "-c", script, "sh"]).args(command))
    };
    if sandboxed(&["true"]).0 != 0 {
        return skip("this user may not mount a file system");
    }
    let port = format!("--port={}", free_port());
    let flags = ["serve", &port, "--data-dir=/dev/null", "--cache-size=99999999MiB"];
    let rejected = sandboxed(&[&[env!("CARGO_BIN_EXE_quorate")], &flags[..]].concat());
    assert!(rejected.0 == 2 && rejected.2.contains("container has only"), "{rejected:?}");
}

/// Starts a load balancer with its optional sections enabled, in front of one running node and two that are down.
/// Returns its ports for HTTP, strong keys and eventual keys.
fn start_balancer(program: &str, name: &str, node: &Node) -> (Process, [u16; 3]) {
    let example = read(&format!("load-balancers/{name}"));
    let is_prose = |rest: &str| rest.starts_with(' ') && !rest.starts_with("  ");
    let lines = example.lines().map(|line| line.strip_prefix('#').filter(|rest| !is_prose(rest)).unwrap_or(line));
    let (ports, down) = ([(); 3].map(|()| free_port()), free_port());
    let port = |word: &str| match word {
        "8000" => ports[0].to_string(),
        "6379" => ports[1].to_string(),
        "6380" => ports[2].to_string(),
        "8081" => node.port.to_string(),
        "7081" => node.flag("--redis-port").into(),
        "7181" => node.flag("--redis-eventual-port").into(),
        "8082" | "8083" | "7082" | "7083" | "7182" | "7183" => down.to_string(),
        other => other.into(),
    };
    let text = lines.collect::<Vec<_>>().join("\n") + "\n";
    let words = text.split_inclusive([':', ';', ' ', '\n']).map(|word| word.split_at(word.len() - 1));
    let text: String = words.map(|(word, end)| port(word) + end).collect();
    let file = node.directory.with_extension(name).display().to_string();
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {file}.tmp;"));
    fs::write(&file, text.replace("\nhttp {", &format!("\nhttp {{ access_log off; {}", paths.concat())))
        .expect("writes");
    let mut command = Command::new(program);
    match program {
        "nginx" => {
            command.args(["-e", "stderr", "-g", &format!("daemon off; master_process off; pid {file}.pid;"), "-c"])
        }
        _ => command.args(["-db", "-f"]),
    };
    (Process::spawn_logged(command.arg(file), &node.log_path()).expect("starts"), ports)
}

#[test]
fn load_balancers_pass_on_watches_long_headers_and_both_redis_ports() {
    if !Path::new("/usr/lib/nginx/modules/ngx_stream_module.so").exists() {
        return skip("the stream module of nginx is not installed");
    }
    let cluster = Cluster::start_with(1, &[], open_ports);
    cluster.wait_voters();
    crate::eventual::changes::retain(&cluster, "1h");
    for (program, name) in [("haproxy", "haproxy.cfg"), ("nginx", "nginx.conf")] {
        if !has_program(program) {
            continue;
        }
        let (_balancer, [port, redis @ ..]) = start_balancer(program, name, &cluster.nodes[0]);
        wait_until(&format!("{program} serves"), || {
            http::send(port, "GET", "/ready", &[("Cookie", &"x".repeat(20_000))], b"")
                .is_ok_and(|got| got.status == 200)
        });
        // The cursor of the largest cluster is shorter than this padding, which a node trims.
        let cursor = cluster.nodes[0].get("/api/v1/changes?since=now").json()["cursor"].take();
        let path = format!("/api/v1/changes?wait_ms=1&since={}{}", cursor.as_str().expect("text"), "+".repeat(30_000));
        assert_eq!(http::send(port, "GET", &path, &[], b"").expect("a response").status, 200);
        let mut watch = socket(port);
        watch.write_all(b"GET /api/v1/strong/watch?prefix=redis HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("sent");
        let mut lines = BufReader::new(watch).lines().map(|line| line.expect("the stream is not buffered"));
        assert_eq!(lines.next().as_deref(), Some("HTTP/1.1 200 OK"));
        for port in redis {
            wait_until("a node that runs is chosen", || {
                let mut client = socket(port);
                client.write_all(b"PING\r\n").and_then(|()| client.peek(&mut [0])).is_ok_and(|bytes| bytes > 0)
            });
            // Each port has its own keys.
            assert_eq!(Client::connect(port).run(&format!("INCR {program}")), ":1");
        }
        assert!(lines.take(50).any(|line| line.contains(program)));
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
            skip(&format!("{program} is not installed"));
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
