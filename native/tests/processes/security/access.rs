//! Access control: the `Origin` and `Host` checks for browsers, and token authentication.

use std::fs;

use crate::support::http::Response;
use crate::support::{Cluster, Node, TIMEOUT, eventually, into_result, quorate, run, wait_until, write_file};
use serde_json::{Value, json};

fn with_origin(node: &Node, method: &str, path: &str, origin: &str) -> Response {
    let headers = [("Origin", origin), ("Content-Type", "application/json")];
    node.request(method, path, &headers, br#"{"key":"k","value":1}"#)
}

#[track_caller]
fn forbidden(response: &Response, hint: &str) {
    assert_eq!((response.status, response.code().as_str()), (403, "forbidden"), "{response:?}");
    assert!(response.message().contains(hint), "{response:?}");
}

#[test]
fn an_unknown_host_name_is_rejected_against_dns_rebinding() {
    let cluster = Cluster::start(1, &["--allow-origin", "http://db.example.org:8080"]);
    let node = &cluster.nodes[0];
    let named = |host: &str| node.request("GET", "/api/v1/status", &[("Host", host)], b"");
    for host in ["evil.example", "evil.example:8080", "127.0.0.1.evil.example", "db.example.org.evil.example"] {
        forbidden(&named(host), "--allow-origin");
        let headers = [("Host", host), ("Content-Type", "text/plain")];
        forbidden(&node.request("PUT", "/api/v1/data/key", &headers, b"harm"), "IP address");
    }
    for host in [&*node.address(), "localhost", "[::1]:1", "node", "db.example.org"] {
        assert_eq!(named(host).status, 200, "{host}");
    }
    // Health probes may use any host name; their response reveals nothing.
    assert_eq!(node.request("GET", "/health", &[("Host", "evil.example")], b"").status, 200);
    assert_eq!(node.read("key").status, 404);
}

#[test]
fn member_origins_read_from_every_node_and_write_only_where_enabled() {
    let mut cluster = Cluster::start(2, &[]);
    let (port, other) = (cluster.nodes[0].port, cluster.nodes[1].address());
    cluster.grow(&["--dashboard-write", "--allow-origin", "https://shop.example.org"]);
    cluster.wait_converged();
    let (closed, open) = (&cluster.nodes[0], &cluster.nodes[2]);
    for origin in [format!("http://{other}"), format!("http://localhost:{port}"), format!("http://127.0.0.1:{port}")] {
        let read = with_origin(closed, "GET", "/gossip/members", &origin);
        assert_eq!((read.status, read.header("access-control-allow-origin")), (200, Some(&*origin)));
        // The CORS header lets the browser expose the error.
        let rejected = with_origin(closed, "POST", "/kv/set", &origin);
        forbidden(&rejected, "--dashboard-write");
        assert_eq!(rejected.header("access-control-allow-origin"), Some(&*origin));
        assert_eq!(with_origin(closed, "POST", "/api/v1/layout/revert", &origin).status, 403);
        assert_eq!(with_origin(open, "POST", "/kv/set", &origin).status, 200);
    }
    for origin in ["http://evil.example", "null", "http://127.0.0.1:1", "https://shop.example.org.evil.example"] {
        for node in [closed, open] {
            for (method, path) in [("GET", "/gossip/members"), ("POST", "/kv/set"), ("GET", "/api/v1/data/k")] {
                let response = with_origin(node, method, path, origin);
                forbidden(&response, "--allow-origin");
                assert_eq!(
                    response.header("access-control-allow-origin"),
                    None,
                    "the error is not exposed to this origin"
                );
            }
        }
    }
    forbidden(&with_origin(closed, "GET", "/gossip/members", "https://shop.example.org"), "--allow-origin");
    assert_eq!(with_origin(open, "POST", "/kv/set", "https://shop.example.org").status, 200);
    assert_eq!(closed.read("k").json()["value"], json!(1));
}

#[test]
fn a_cors_preflight_succeeds_only_for_an_allowed_origin() {
    let cluster = Cluster::start(1, &["--allow-origin", "https://shop.example.org"]);
    let node = &cluster.nodes[0];
    let preflight = |origin: &str| {
        let headers = [("Origin", origin), ("Access-Control-Request-Method", "PUT")];
        node.request("OPTIONS", "/api/v1/data/key", &headers, b"")
    };
    let yes = preflight("https://shop.example.org");
    assert_eq!((yes.status, yes.header("access-control-allow-origin")), (204, Some("https://shop.example.org")));
    assert!(yes.header("access-control-allow-methods").is_some_and(|methods| methods.contains("PUT")));
    assert!(yes.header("access-control-allow-headers").is_some_and(|headers| headers.contains("x-quorate-context")));
    let no = preflight("https://evil.example");
    assert_eq!((no.status, no.header("access-control-allow-origin")), (403, None));
    assert_eq!(node.request("OPTIONS", "/api/v1/data/key", &[], b"").status, 405);
}

const READER: &str = "reader-token-0123456789";
const WRITER: &str = "writer-token-0123456789";
const ADMIN: &str = "admin-token-0123456789";

/// Starts a node that requires tokens. Returns it and its tokens file.
fn node_with_tokens(root: &tempfile::TempDir, flags: &[&str]) -> (Node, String) {
    let file = write_file(root, "tokens", &format!("read {READER}\nwrite {WRITER}\n# all\nadmin {ADMIN}\n"));
    (Node::started(root.path(), "node", &[&["--tokens-file", &file], flags].concat()), file)
}

fn with_token(node: &Node, method: &str, path: &str, token: &str) -> Response {
    let value = format!("Bearer {token}");
    node.request(method, path, &[("Authorization", &value)], br#"{"key":"k","value":1}"#)
}

#[track_caller]
fn unauthenticated(response: &Response) {
    assert_eq!((response.status, response.code().as_str()), (401, "unauthenticated"), "{response:?}");
    assert_eq!(response.json()["error"]["retryable"], false);
    assert_eq!(response.header("www-authenticate"), Some("Bearer"));
}

#[test]
fn a_token_grants_exactly_the_permissions_of_its_role() {
    let root = tempfile::tempdir().expect("a directory");
    let (node, _) = node_with_tokens(&root, &[]);
    for path in ["/health", "/ready", "/", "/playground"] {
        assert_eq!(node.get(path).status, 200, "{path}");
    }
    for (method, path, least) in [
        ("GET", "/api/v1/status", READER),
        ("GET", "/gossip/members", READER),
        ("GET", "/api/v1/cluster/health", READER),
        ("GET", "/api/v1/cluster/history", READER),
        ("POST", "/kv/set", WRITER),
        ("DELETE", "/kv/delete?key=k", WRITER),
        ("GET", "/kv/stats", READER),
        ("POST", "/api/v1/layout/revert", ADMIN),
        ("POST", "/gossip/join", ADMIN),
        ("POST", "/gossip/leave", ADMIN),
    ] {
        unauthenticated(&node.request(method, path, &[], b"{}"));
        for wrong in ["", "x", "reader-token-012345678", "Reader-token-0123456789"] {
            unauthenticated(&with_token(&node, method, path, wrong));
        }
        let basic = [("Authorization", "Basic reader-token-0123456789")];
        unauthenticated(&node.request(method, path, &basic, b"{}"));
        let mut suffices = false;
        for token in [READER, WRITER, ADMIN] {
            suffices |= token == least;
            let response = with_token(&node, method, path, token);
            assert!(response.status != 401, "{response:?}");
            assert_eq!(response.status != 403, suffices, "{method} {path}: {response:?}");
            if !suffices {
                forbidden(&response, "role");
            }
        }
    }
    let page = format!("http://{}", node.address());
    let by_page = |token: &str| {
        let value = format!("Bearer {token}");
        let headers = [("Authorization", value.as_str()), ("Origin", &page)];
        node.request("POST", "/kv/set", &headers, br#"{"key":"k","value":1}"#).status
    };
    assert_eq!((by_page(WRITER), by_page(ADMIN)), (403, 200));
    let log = node.log();
    assert!([READER, WRITER, ADMIN].iter().all(|token| !log.contains(token)), "{log}");
}

/// A token with prefixes may use only the routes marked `x-limited`, which check each key.
#[test]
fn a_token_with_prefixes_reaches_its_keys_and_no_others() {
    let root = tempfile::tempdir().expect("a directory");
    let (node, file) = node_with_tokens(&root, &[]);
    let shop = "shop-token-0123456789";
    fs::write(&file, format!("write {shop} prefix=shop: prefix=cart:\nadmin {ADMIN}\n")).expect("writes");
    wait_until("the token is accepted", || with_token(&node, "GET", "/api/v1/ring", shop).status == 200);
    let send = |method: &str, path: &str, body: &str| {
        let value = format!("Bearer {shop}");
        node.request(method, path, &[("Authorization", &value), ("Content-Type", "application/json")], body.as_bytes())
    };
    for (method, path, body) in [
        ("PUT", "/api/v1/data/KEY", r#"{"value": 1}"#),
        ("POST", "/api/v1/data/KEY", r#"{"add": 1}"#),
        ("GET", "/api/v1/data/KEY", ""),
        ("POST", "/kv/set", r#"{"key": "KEY", "value": 1}"#),
        ("GET", "/kv/get?key=KEY", ""),
        ("GET", "/api/v1/ring?key=KEY", ""),
        ("GET", "/api/v1/replicas?key=KEY", ""),
        ("GET", "/api/v1/replicas/local?key=KEY", ""),
        ("POST", "/kv/delete", r#"{"key": "KEY"}"#),
        ("DELETE", "/kv/delete?key=KEY", ""),
        ("DELETE", "/api/v1/data/KEY", ""),
    ] {
        for (key, status) in [("shop:1", 200), ("cart:1", 200), ("shop", 403), ("user:1", 403)] {
            let response = send(method, &path.replace("KEY", key), &body.replace("KEY", key));
            assert_eq!(response.status, status, "{method} {path} {key}: {response:?}");
            assert!(status == 200 || response.message().contains("begin with \"shop:\" or \"cart:\""), "{response:?}");
        }
    }
    let batch = r#"{"operations": [{"put": "shop:1", "value": 1}, {"get": "user:1"}, {"delete": "user:1"}]}"#;
    let outcomes = send("POST", "/api/v1/batch", batch).json()["results"].clone();
    let statuses: Vec<&Value> = outcomes.as_array().expect("a list").iter().map(|outcome| &outcome["status"]).collect();
    assert_eq!(statuses, [200, 403, 403], "{outcomes}");

    // Neither bounds nor a cursor widen the prefix of a listing.
    for key in ["a", "shop:1", "z"] {
        let admin = [("Authorization", &*format!("Bearer {ADMIN}"))];
        assert_eq!(node.request("PUT", &format!("/api/v1/data/{key}"), &admin, b"1").status, 200);
    }
    let listed = |query: &str| send("GET", &format!("/api/v1/keys?order=key&{query}"), "");
    assert_eq!(listed("prefix=shop:&from=A&to=zz&after=k.QQ").json()["keys"], json!(["shop:1"]));
    assert_eq!(listed("from=shop:&to=shop;").status, 403);

    let interface = node.get("/openapi.json?all=true").json();
    for (path, methods) in interface["paths"].as_object().expect("paths") {
        for (method, about) in methods.as_object().expect("methods") {
            if about["x-role"].is_string() && about["x-limited"].is_null() {
                let response = send(&method.to_uppercase(), &path.replace("{node}", "node"), "{}");
                forbidden(&response, "");
            }
        }
    }
}

#[test]
fn a_batch_needs_the_role_that_each_operation_needs() {
    let root = tempfile::tempdir().expect("a directory");
    let (node, _) = node_with_tokens(&root, &[]);
    let body = br#"{"operations": [{"put": "k", "value": 1}, {"get": "k"}]}"#;
    for (token, expected) in [(READER, [403, 404]), (WRITER, [200, 404])] {
        let value = format!("Bearer {token}");
        let response = node.request("POST", "/api/v1/batch", &[("Authorization", &value)], body).json();
        assert_eq!(response["results"][0]["status"], expected[0], "{response}");
        // The read runs concurrently with the write and may already see it.
        assert!(response["results"][1]["status"] == expected[1] || token == WRITER, "{response}");
    }
}

#[test]
fn tokens_are_added_and_revoked_without_a_restart() {
    let root = tempfile::tempdir().expect("a directory");
    let (node, file) = node_with_tokens(&root, &[]);
    let status = |token: &str| with_token(&node, "GET", "/api/v1/status", token).status;
    let other = "another-token-0123456789";
    assert_eq!((status(READER), status(other)), (200, 401));
    fs::write(&file, format!("read {other}")).expect("writes");
    wait_until("the new token is accepted", || status(other) == 200);
    assert_eq!(status(READER), 401);
    // A malformed line neither keeps a removed token valid, nor blocks the other lines.
    fs::write(&file, format!("read\nread {READER}")).expect("writes");
    node.wait_log("only its 1 valid tokens are accepted");
    assert_eq!((status(READER), status(other)), (200, 401));
}

#[test]
fn whoami_reports_the_token_and_what_the_calling_page_may_do() {
    let root = tempfile::tempdir().expect("a directory");
    let file = write_file(&root, "tokens", &format!("write {WRITER} name=shop prefix=a%20b\nadmin {ADMIN}\n"));
    let node =
        Node::started(root.path(), "node", &["--tokens-file", &file, "--allow-origin", "https://ui.example.org"]);
    let whoami = |query: &str, token: &str| {
        node.request("GET", &format!("/api/v1/whoami{query}"), &[("Authorization", &format!("Bearer {token}"))], b"")
    };
    let identity = |token: &str| ["name", "role", "prefixes"].map(|field| whoami("", token).json()[field].clone());
    assert_eq!(identity(WRITER), [json!("shop"), json!("write"), json!(["a b"])]);
    assert_eq!(identity(ADMIN), [json!("token on line 2"), json!("admin"), Value::Null]);
    unauthenticated(&whoami("", READER));
    let members = json!([{ "node_id": "node", "url": format!("http://{}", node.address()) }]);
    assert_eq!(whoami("", WRITER).json()["members"], members);
    for (origin, expected) in [
        (format!("http://{}", node.address()), [true, false]),
        ("https://ui.example.org".into(), [true, true]),
        ("https://other.example.org".into(), [false, false]),
    ] {
        let body = whoami(&format!("?origin={origin}"), WRITER).json();
        assert_eq!(json!([body["origin_allowed"], body["dashboard_write"]]), json!(expected), "{origin}");
    }
    assert_eq!(whoami("?origin=nonsense", WRITER).status, 400);
}

#[test]
fn status_requests_are_relayed_to_the_named_member() {
    let cluster = Cluster::start(2, &[]);
    let get = |index: usize, target: &str| cluster.nodes[index].request("GET", target, &[], b"");
    for path in ["/api/v1/strong/status", "/api/v1/strong/log", "/api/v1/vector-clock"] {
        for index in [0, 1] {
            let name = get(index, path).json()["node_id"].as_str().expect("a name").to_owned();
            assert_eq!(get(0, &format!("{path}?node={name}")).json()["node_id"], name, "{path}");
        }
        let unknown = get(0, &format!("{path}?node=nobody"));
        assert!(unknown.status == 404 && unknown.message().contains("not a member"), "{unknown:?}");
    }
    let other = get(1, "/api/v1/strong/status").json()["node_id"].as_str().expect("a name").to_owned();
    assert_eq!(get(0, &format!("/api/v1/strong/status?node={other}&timeout_ms=0")).status, 400);
}

#[test]
fn the_cli_sends_a_token_and_cluster_health_reaches_all_members() {
    let root = tempfile::tempdir().expect("a directory");
    let (node, file) = node_with_tokens(&root, &[]);
    let mut second = Node::new(root.path(), "second", &["--tokens-file", &file]);
    second.start_and_wait(&[node.address()]);
    let command = |arguments: &[&str], token: Option<&str>| {
        let mut command = quorate(arguments);
        command.args(["--endpoint", &node.address()]).envs(token.map(|token| ("QUORATE_TOKEN", token)));
        into_result(run(&mut command))
    };
    assert!(command(&["put", "key", "1"], Some(WRITER)).is_ok());
    assert_eq!(command(&["get", "key"], Some(READER)), Ok("1\n".into()));
    assert_eq!(command(&["get", "key", "--token", READER], None), Ok("1\n".into()));
    let message = command(&["get", "key"], None).expect_err("rejected");
    assert!(message.contains("(unauthenticated)") && message.contains("QUORATE_TOKEN"), "{message}");
    let message = command(&["put", "key", "2"], Some(READER)).expect_err("rejected");
    assert!(message.contains("(forbidden)") && message.contains("write"), "{message}");
    for (token, part) in [(WRITER, "(forbidden)"), (ADMIN, "send the request to a surviving node")] {
        let message = command(&["layout", "force", "node", "--yes"], Some(token)).expect_err("rejected");
        assert!(message.contains(part), "{message}");
    }
    let health: Value = eventually("both members respond", TIMEOUT, || {
        let health = with_token(&node, "GET", "/api/v1/cluster/health", READER).json();
        (health["members"] == 2).then_some(health)
    });
    assert_eq!(health["answered"], 2, "{health}");
}
