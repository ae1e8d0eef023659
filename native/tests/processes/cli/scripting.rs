//! The command line as scripts use it: exit codes, closed pipes, endpoints that hang, and misspelt variables.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::thread;

use crate::support::{Cluster, Node, TIMEOUT, eventually, outcome, quorate, wait_until};

fn at(endpoints: &str, arguments: &[&str]) -> Command {
    let mut command = quorate(arguments);
    command.env("QUORATE_ENDPOINT", endpoints);
    command
}

fn wait_healthy(node: &Node) {
    wait_until("the node is healthy", || outcome(&mut at(&node.address(), &["health"])).0 == 0);
}

fn single_node() -> Cluster {
    let cluster = Cluster::start(1, &["--storage", "memory"]);
    wait_healthy(&cluster.nodes[0]);
    cluster
}

/// Opens a port that accepts connections and never responds, like that of a paused process.
fn hanging() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    (listener, address)
}

#[test]
fn exit_codes_and_warnings_report_the_result() {
    let cluster = single_node();
    let endpoints = format!(" http://{}/ ,\n", cluster.nodes[0].address());
    let lock = r#"{"if": [{"key": "k", "exists": false}], "then": [{"put": "k", "value": 1, "ttl_s": 600.0}]"#;
    let [plain, empty_else, with_else] =
        ["}", r#", "else": []}"#, r#", "else": [{"get": "k"}]}"#].map(|end| lock.to_owned() + end);
    for (arguments, code, part) in [
        (&["strong", "transaction", &plain][..], 0, ""),
        (&["strong", "transaction", &plain], 1, "precondition_failed"),
        (&["strong", "transaction", &empty_else, "--json"], 1, "precondition_failed"),
        (&["strong", "transaction", &with_else], 0, ""),
        (&["strong", "transaction", r#"{"then": [{"renew": "k"}]}"#], 1, "needs \"ttl_s\""),
        (&["strong", "transaction", r#"{"then": [{"renew": "k", "ttl_s": null}]}"#], 0, ""),
        (&["strong", "put", "new", "1", "--if-revision", "0"], 0, ""),
        (&["strong", "put", "new", "2", "--if-revision", "0"], 1, "precondition_failed"),
        (&["strong", "transaction", "@/no/such.json"], 1, "/no/such.json"),
        (&["delete", "--prefix", "k", "--yes"], 0, "strong keys with this prefix remain"),
        (&["delete", "--prefix", "other", "--yes"], 0, ""),
        (&["status", "--endpoint", " , "], 2, "at least one"),
        (&["status", "--endpoint", &format!("https://{}", cluster.nodes[0].address())], 1, "--tls-ca"),
    ] {
        let (found, _, errors) = outcome(&mut at(&endpoints, arguments));
        assert_eq!((found, errors.is_empty()), (code, part.is_empty()), "{arguments:?}: {errors}");
        assert!(errors.contains(part), "{arguments:?}: {errors}");
    }
    let (code, _, errors) = outcome(at(&endpoints, &["status"]).env("QUORATE_TOKN", "sesame"));
    assert!(code == 0 && errors.contains("QUORATE_TOKN") && errors.ends_with("QUORATE_TOKEN\n"), "{errors}");
}

#[test]
fn a_misspelt_flag_is_never_stored_but_other_values_may_begin_with_a_hyphen() {
    let cluster = single_node();
    let run = |parts: &[&[&str]]| outcome(&mut at(&cluster.nodes[0].address(), &parts.concat()));
    for (write, read) in [
        (&["put", "plain"][..], &["get", "plain"][..]),
        (&["strong", "put", "leader"], &["strong", "get", "leader"]),
        (&["set", "add", "set"], &["get", "set"]),
        (&["map", "set", "map"], &["get", "map"]),
        (&["counter", "add", "counter"], &["get", "counter"]),
    ] {
        for flag in ["--if-absnt", "--tll=5s", "-x"] {
            assert_eq!(run(&[write, &[flag]]).0, 2, "{write:?} {flag}");
        }
        assert!(run(&[read]).2.contains("not_found"), "{read:?}");
    }
    assert!(run(&[&["strong", "put", "leader", "--if-absnt"]]).2.contains("'--if-absent'"));
    for value in [&["-5"][..], &["-1.5e-3"], &["- item"], &["-----BEGIN KEY-----"], &["--", "--flag"]] {
        for kind in [&[][..], &["strong"]] {
            assert_eq!(run(&[kind, &["put", "k", "--raw"], value]).0, 0, "{kind:?} {value:?}");
            assert_eq!(run(&[kind, &["get", "k", "--raw"]]).1, value[value.len() - 1]);
        }
    }
    assert_eq!(run(&[&["counter", "add", "counter", "-5"]]).1, "-5\n");
    assert_eq!(run(&[&["set", "add", "set", "-5", "--", "--flag"]]).1, "[\"--flag\",\"-5\"]\n");
}

#[test]
fn a_command_for_the_wrong_kind_of_key_names_the_right_one() {
    let cluster = single_node();
    let run = |line: &str| outcome(&mut at(&cluster.nodes[0].address(), &line.split(' ').collect::<Vec<_>>()));
    assert_eq!((run("strong put s 1").0, run("put e 1").0), (0, 0));
    for (line, code, hint) in [
        ("get s", 1, Some("`quorate strong get`")),
        ("get s --raw", 1, Some("`quorate strong get`")),
        ("delete s", 0, Some("`quorate strong delete`")),
        ("strong get e", 1, Some("`quorate get`")),
        ("strong delete e", 0, Some("`quorate delete`")),
        ("get neither", 1, None),
        ("strong get neither", 1, None),
        ("delete e", 0, None),
    ] {
        let (found, output, errors) = run(line);
        assert_eq!((found, errors.contains("has this name")), (code, hint.is_some()), "{line}: {errors}");
        assert!(
            hint.is_none_or(|hint| errors.contains(hint) && !output.contains("durable")),
            "{line}: {output}{errors}"
        );
    }
}

#[test]
fn the_help_groups_the_commands_by_task() {
    let (code, help, _) = outcome(&mut quorate(&["--help"]));
    assert!(code == 0 && help.contains("\n\nRun a node:\n  serve  ") && help.contains("\nOptions:\n  -h"), "{help}");
}

#[test]
fn a_closed_pipe_changes_neither_the_effect_nor_the_exit_code() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    let closed = || Stdio::from(io::pipe().expect("a pipe").1);
    for (arguments, code) in [
        (&["put", "k", "{no JSON"][..], 0),
        (&["keys"], 0),
        (&["status"], 0),
        (&["strong", "watch"], 0),
        (&["events", "--follow"], 0),
        (&["completions", "bash"], 0),
        (&["layout", "apply", "--weight", "node-1=2", "--yes"], 0),
        (&["bench", "--keys", "1", "--connections", "1", "--for", "10ms"], 0),
        (&["strong", "transaction", r#"{"if": [{"key": "k", "exists": true}], "then": [{"delete": "k"}]}"#], 1),
        (&["backup", "-"], 1),
    ] {
        let mut child = at(&node.address(), arguments).stdout(closed()).stderr(closed()).spawn().expect("starts");
        let status = eventually("the command exits", TIMEOUT, || child.try_wait().expect("a child"));
        assert_eq!(status.code(), Some(code), "{arguments:?}");
    }
    assert_eq!(node.read("k").status, 200);
    assert_eq!(node.get("/api/v1/layout").json()["owners"][0]["weight"], 2);
}

#[test]
fn commands_fail_over_from_a_hanging_endpoint() {
    let (cluster, (_listener, hanging)) = (single_node(), hanging());
    let endpoints = format!("{hanging}, {}", cluster.nodes[0].address());
    thread::scope(|scope| {
        for arguments in [
            &["health"][..],
            &["status"],
            &["members"],
            &["events"],
            &["put", "k", "1"],
            &["upgrade", "status"],
            &["layout", "apply", "--weight", "node-1=2", "--yes"],
            &["bench", "--keys", "1", "--connections", "1", "--for", "10ms"],
        ] {
            let mut command = at(&endpoints, arguments);
            scope.spawn(move || {
                let (code, _, errors) = outcome(&mut command);
                assert_eq!(code, 0, "{arguments:?}: {errors}");
            });
        }
    });
}

#[test]
fn a_change_with_an_unknown_outcome_is_not_sent_to_a_second_node() {
    let ((first, first_address), (second, second_address)) = (hanging(), hanging());
    // The mock responds to the probes, then reads the change and drops the connection.
    let server = thread::spawn(move || {
        loop {
            let mut stream = BufReader::new(first.accept().expect("a connection").0);
            let head: Vec<_> =
                (&mut stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            if !head[0].starts_with("GET") {
                return head[0].clone();
            }
            let response = b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
            stream.get_mut().write_all(response).expect("writes");
        }
    });
    let endpoints = format!("{first_address},{second_address}");
    let (code, _, errors) = outcome(&mut at(&endpoints, &["layout", "revert"]));
    assert!(code == 1 && errors.contains("may have been applied"), "{errors}");
    assert!(server.join().expect("no panic").starts_with("POST /api/v1/layout/revert"));

    // The first endpoint is down now, and another node must not leave in its place.
    let (code, _, errors) = outcome(&mut at(&endpoints, &["leave"]));
    assert!(code == 1 && !errors.contains(&second_address), "{errors}");
    second.set_nonblocking(true).expect("a socket");
    for stream in second.incoming().map_while(Result::ok) {
        let line = BufReader::new(stream).lines().next().and_then(Result::ok).unwrap_or_default();
        assert!(!line.starts_with("POST"), "{line}");
    }
}

#[test]
fn health_fails_without_a_quorum_while_status_succeeds() {
    let mut cluster = Cluster::start(2, &["--storage", "memory"]);
    wait_healthy(&cluster.nodes[0]);
    cluster.nodes[1].kill();
    let address = cluster.nodes[0].address();
    let (code, _, errors) = outcome(&mut at(&address, &["health"]));
    assert!(code == 1 && errors.contains("is unhealthy"), "{errors}");
    assert_eq!(outcome(&mut at(&address, &["status"])).0, 0);
}

#[test]
fn a_node_logs_a_misspelt_variable() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(root.path(), "node", &["--storage", "memory"]);
    let mut command = node.command(&[]);
    command.env("QUORATE_DATADIR", "data");
    node.spawn(command);
    node.wait_ready();
    assert!(node.log().contains("QUORATE_DATADIR; the closest known one is QUORATE_DATA_DIR"), "{}", node.log());
}
