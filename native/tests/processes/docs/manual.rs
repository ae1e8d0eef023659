//! Checks that the manual's tables match the binary and that its commands work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Cluster, Node, has_program, quorate, run, run_within};

/// Environment variable that rewrites the tables instead of comparing them.
const UPDATE: &str = "UPDATE_DOCS";
/// Time allowed for the commands of one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(180);
/// The ports used in the manual.
const PORTS: [&str; 3] = ["8081", "8082", "8083"];

/// Shell code that precedes a page's commands. The script stops at a failed command or an HTTP error other than 404.
const PRELUDE: &str = r#"
set -eo pipefail
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
curl() {
  local all status
  all=$(command curl -sS -w '\n%{http_code}' "$@")
  status=${all##*$'\n'}
  printf '%s\n' "${all%$'\n'*}"
  case $status in 2*|404) ;; *) echo "curl $* returned $status" >&2; return 1 ;; esac
}
settled() {
    for _ in $(seq 600); do case $(quorate layout show) in *'is in progress'*) sleep 0.1 ;; *) return ;; esac; done
    echo "data is still moving" >&2; return 1
}
serving() {
  for port in "$@"; do
    for _ in $(seq 600); do [ "$(command curl -s -o /dev/null -w '%{http_code}' "127.0.0.1:$port/ready")" = 200 ] && continue 2; sleep 0.1; done
    echo "no node serves on $port" >&2; return 1
  done
}
joined() {
  for _ in $(seq 600); do
    [ "$(command curl -s "127.0.0.1:$1/api/v1/layout" | grep -o '"place"' | wc -l)" = $# ] && return; sleep 0.1
  done
  echo "not every node has become an owner" >&2; return 1
}
"#;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace root").to_owned()
}

pub(crate) fn read(page: &str) -> String {
    fs::read_to_string(repository().join(page)).expect(page)
}

/// Formats a Markdown table.
fn table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let headers: Vec<String> = headers.iter().map(|head| (*head).to_owned()).collect();
    let rule = vec!["---".to_owned(); headers.len()];
    [line(&headers), line(&rule)].into_iter().chain(rows.into_iter().map(|row| line(&row))).collect()
}

/// Compares the table between `<!-- NAME: ..` and `<!-- end -->`, or rewrites it.
fn check(page: &str, name: &str, table: &str) {
    let text = read(page);
    let begin = text.find(&format!("<!-- {name}: ")).unwrap_or_else(|| panic!("{page} has no table {name}"));
    let begin = begin + text[begin..].find('\n').expect("a line") + 1;
    let end = begin + text[begin..].find("<!-- end -->").expect("an end marker");
    let wanted = format!("\n{table}\n");
    if std::env::var_os(UPDATE).is_some() {
        fs::write(repository().join(page), [&text[..begin], &wanted, &text[end..]].concat()).expect("writes");
    } else {
        assert!(text[begin..end] == wanted, "{page} is out of date: run this test with {UPDATE}=1");
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Parses the flags of a help text into rows of name, default and description.
fn flags(help: &str) -> Vec<Vec<String>> {
    let joined = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
    let row = |entry: &str| {
        let (head, body) = entry.split_once('\n')?;
        let meaning = joined(body.split("\n\n").next()?);
        let (meaning, default) = meaning.split_once(" [default: ").unwrap_or((&meaning, ""));
        let values = body.lines().filter_map(|line| line.trim().strip_prefix("- ")?.split(':').next());
        let values: Vec<&str> = values.collect();
        let values = if values.is_empty() { String::new() } else { format!(": {}", values.join(", ")) };
        let meaning = meaning.split(" [").next().unwrap_or_default();
        let default = default.split(']').next().unwrap_or_default();
        Some(vec![format!("`--{}`", joined(head)), default.to_owned(), format!("{meaning}{values}")])
    };
    let entries =
        help.split("\n      --").skip(1).filter(|entry| !entry.starts_with("config") && !entry.starts_with("check"));
    entries.filter_map(row).collect()
}

/// Parses the output of `/metrics` into rows of name, type, label names and description.
///
/// Labels are taken from the samples, so a metric that has no sample yet lists none.
fn metric_rows(metrics: &str) -> Vec<Vec<String>> {
    let row = |family: &str| {
        let mut lines = family.lines();
        let (name, meaning) = lines.next().and_then(|line| line.split_once(' ')).expect("a name and a help text");
        let kind = lines.next().and_then(|line| line.strip_prefix(&format!("# TYPE {name} "))).expect("a type");
        let pairs = lines.filter_map(|sample| sample.split_once('{')).flat_map(|(_, pairs)| pairs.split("\","));
        let labels: BTreeSet<&str> = pairs.filter_map(|pair| Some(pair.split_once("=\"")?.0)).collect();
        let labels: Vec<_> = labels.iter().filter(|label| **label != "le").map(|label| format!("`{label}`")).collect();
        vec![format!("`{name}`"), kind.to_owned(), labels.join(", "), meaning.to_owned()]
    };
    metrics.split("# HELP ").skip(1).map(row).collect()
}

/// Parses the response to `COMMAND DOCS` into rows of group, commands, role and support on the eventual port.
fn redis_rows(node: &Node) -> Vec<Vec<String>> {
    let mut rows: BTreeMap<[String; 3], Vec<String>> = BTreeMap::new();
    for [name, group, summary] in crate::redis::command_docs(node) {
        let facts = summary.strip_prefix("role: ").and_then(|facts| facts.split_once("; eventual port: "));
        let (role, eventual) = facts.expect("a role and the support");
        rows.entry([group, role.into(), eventual.into()]).or_default().push(format!("`{}`", name.to_uppercase()));
    }
    let row = |([group, role, eventual], mut names): ([String; 3], Vec<String>)| {
        names.sort();
        vec![group, names.join(" "), role, eventual]
    };
    rows.into_iter().map(row).collect()
}

#[test]
fn the_table_of_redis_commands_matches_the_binary() {
    let root = tempfile::tempdir().expect("a directory");
    let node = Node::started(root.path(), "node", &["--redis-port", &crate::support::free_port().to_string()]);
    check("docs/redis.md", "commands", &table(&["group", "commands", "role", "eventual port"], redis_rows(&node)));
}

#[test]
fn the_tables_match_the_binary() {
    let root = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(root.path(), "node", &[]);
    node.start(&[]);
    node.wait_ready();
    let interface = node.get("/openapi.json?all=true").json();

    let error = &interface["components"]["schemas"]["Error"]["properties"]["error"];
    let meanings = error["properties"]["code"]["x-meanings"].as_array().expect("meanings");
    let row = |one: &Value| vec![text(&one["status"]), format!("`{}`", text(&one["code"])), text(&one["description"])];
    check("docs/api.md", "errors", &table(&["status", "code", "meaning"], meanings.iter().map(row)));

    let paths = interface["paths"].as_object().expect("paths");
    let operations = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods");
        methods.iter().map(move |(method, about)| {
            let role = about["x-role"].as_str().unwrap_or_default();
            vec![format!("`{} {path}`", method.to_uppercase()), text(&about["summary"]), role.to_owned()]
        })
    });
    check("docs/api.md", "routes", &table(&["route", "does", "role"], operations));

    let limited = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").iter();
        let methods = methods.filter(|(_, about)| about["x-role"].is_string());
        methods.map(move |(method, about)| {
            let rights = about["x-limited"].as_str().unwrap_or("refused");
            vec![format!("`{} {path}`", method.to_uppercase()), rights.to_owned()]
        })
    });
    check("docs/security.md", "limited", &table(&["route", "a token with prefixes"], limited));

    let metrics = String::from_utf8(node.get("/metrics").body).expect("text");
    check("docs/monitoring.md", "metrics", &table(&["metric", "type", "labels", "meaning"], metric_rows(&metrics)));

    let help = run(&mut quorate(&["serve", "--help"])).stdout;
    let help = String::from_utf8(help).expect("text");
    check("docs/configuration.md", "flags", &table(&["flag", "default", "meaning"], flags(&help)));

    check("docs/limits.md", "limits", &table(&["what", "limit", "beyond it"], crate::server::limits::rows()));
}

/// Returns the commands in a page's shell blocks, except Cargo commands, which other test steps run.
fn commands(page: &str) -> String {
    let text = read(page);
    let blocks = text.split("\n```sh\n").skip(1).map(|rest| rest.split("\n```").next().expect("a block"));
    let waits =
        |block: &str| (block.contains("quorate serve") && !block.contains("\nuntil ")).then_some("serving $PORTS");
    let lines = blocks.flat_map(|block| block.lines().chain(waits(block)));
    // A script is faster than a person. A plan is rejected if a node joins before it is applied, and only four layout
    // versions can be active while data moves.
    let changes_layout = |line: &str| line.starts_with("quorate remove") || line.starts_with("quorate layout apply");
    let lines =
        lines.flat_map(|line| changes_layout(line).then_some("joined $PORTS; settled").into_iter().chain([line]));
    lines.filter(|line| !line.starts_with("cargo ")).fold(String::new(), |all, line| all + line + "\n")
}

/// Runs the commands of a page on other ports, in a temporary directory.
fn try_page(page: &str, ports: &[u16]) {
    try_pages(&[page], ports);
}

/// Runs the commands of pages that continue each other.
fn try_pages(pages: &[&str], ports: &[u16]) {
    if !has_program("curl") {
        return;
    }
    let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
    let commands: String = pages.iter().map(|page| commands(page)).collect();
    let mut script = format!("{PRELUDE}PORTS='{}'\n{commands}", ports.join(" "));
    // Other systems are absent.
    for written in ["127.0.0.1:4318", "127.0.0.1:9000"] {
        script = script.replace(written, &format!("127.0.0.1:{}", crate::support::free_port()));
    }
    for (written, port) in PORTS.iter().zip(&ports) {
        script = script
            .replace(&format!(":{written}"), &format!(":{port}"))
            .replace(&format!("--port {written}"), &format!("--port {port}"));
    }
    run_script(&pages.join(", "), &script);
}

/// Runs commands of the manual in a temporary directory.
pub(crate) fn run_script(page: &str, script: &str) -> String {
    let root = tempfile::tempdir().expect("a directory");
    let binary = Path::new(env!("CARGO_BIN_EXE_quorate")).parent().expect("a directory").display().to_string();
    let path = format!("{binary}:{}", std::env::var("PATH").unwrap_or_default());
    let mut shell = Command::new("bash");
    shell.arg("-c").arg(script).current_dir(root.path()).env("PATH", path);
    let output = run_within(PAGE_TIMEOUT, &mut shell);
    let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{page}: {}\n{}\n{script}", lossy(&output.stderr), lossy(&output.stdout));
    lossy(&output.stdout)
}

#[test]
fn commands_for_a_running_cluster_work() {
    for page in [
        "README.md",
        "docs/api.md",
        "docs/backups.md",
        "docs/change-feed.md",
        "docs/clients.md",
        "docs/crdts.md",
        "docs/monitoring.md",
        "docs/playground.md",
        "docs/strong-keys.md",
    ] {
        let cluster = Cluster::start(3, &[]);
        let ports: Vec<u16> = cluster.nodes.iter().map(|node| node.port).collect();
        try_page(page, &ports);
    }
}

#[test]
fn commands_that_create_and_change_a_cluster_work() {
    let pages = ["docs/operate.md", "docs/membership.md", "docs/upgrading.md", "docs/recovery.md"];
    try_pages(&pages, &[0; 3].map(|_| crate::support::free_port()));
}

#[test]
fn commands_of_the_tutorial_work() {
    try_page("docs/tutorial.md", &[0; 3].map(|_| crate::support::free_port()));
}

#[test]
fn commands_that_start_a_single_node_work() {
    for page in ["docs/audit.md", "docs/compression.md", "docs/queries.md", "docs/tracing.md"] {
        try_page(page, &[crate::support::free_port()]);
    }
}

#[test]
fn the_recipe_for_certificates_works() {
    if has_program("openssl") {
        try_page("docs/security.md", &[0; 2].map(|_| crate::support::free_port()));
    }
}

/// Guards against pages whose commands no test runs.
#[test]
fn every_page_with_commands_is_tested() {
    let tried = [
        "README.md",
        "api.md",
        "audit.md",
        "backups.md",
        "change-feed.md",
        "clients.md",
        "compression.md",
        "crdts.md",
        "monitoring.md",
        "playground.md",
        "operate.md",
        "membership.md",
        "upgrading.md",
        "recovery.md",
        "queries.md",
        "regions.md",
        "security.md",
        "strong-keys.md",
        "tracing.md",
        "tutorial.md",
    ];
    for entry in fs::read_dir(repository().join("docs")).expect("lists") {
        let name = entry.expect("reads").file_name().into_string().expect("text");
        if name.ends_with(".md") && !tried.contains(&name.as_str()) {
            assert_eq!(commands(&format!("docs/{name}")), "", "{name}");
        }
    }
}
