//! Checks that the Grafana dashboard and the Prometheus alerts use only metrics, labels and values that a node serves.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::{Cluster, Node};

const ALERTS: &str = "deploy/prometheus/alerts.yml";
const ALERTS_TESTS: &str = "deploy/prometheus/alerts.test.yml";
const DASHBOARD: &str = "deploy/grafana/quorate.json";

/// Labels that Prometheus adds to samples, either always or through its configuration.
const ADDED: [&str; 4] = ["instance", "job", "cluster", "namespace"];
/// Keywords that precede a list of labels.
const GROUPING: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace root").to_owned()
}

fn read(file: &str) -> String {
    fs::read_to_string(repository().join(file)).expect(file)
}

/// Splits an expression, or a line of `/metrics`, into words, quoted strings and punctuation.
fn tokens(mut text: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$');
    let mut found = Vec::new();
    while let Some(first) = text.chars().next() {
        let length = match first {
            '"' => text[1..].find('"').expect("a closing quote") + 2,
            _ if is_word(first) => text.find(|c| !is_word(c)).unwrap_or(text.len()),
            _ => first.len_utf8(),
        };
        if !first.is_whitespace() {
            found.push(&text[..length]);
        }
        text = &text[length..];
    }
    found
}

/// Returns the labels between braces, each with its value or pattern.
fn matchers(tokens: &[&str]) -> Vec<(String, String)> {
    let inside = tokens.split(|token| *token == "}").next().unwrap_or_default();
    let pairs = inside.split(|token| *token == ",").filter(|pair| !pair.is_empty());
    pairs.map(|pair| (pair[0].to_owned(), pair[pair.len() - 1].trim_matches('"').to_owned())).collect()
}

/// The metrics that a node serves, and the error codes under which failed requests are counted.
struct Served {
    helps: BTreeMap<String, String>,
    labels: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    codes: BTreeSet<String>,
}

impl Served {
    fn by(node: &Node) -> Self {
        let text = String::from_utf8(node.get("/metrics").body).expect("text");
        let helps = text.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
        let mut labels: BTreeMap<String, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let tokens = tokens(line);
            let of_metric = labels.entry(tokens[0].to_owned()).or_default();
            for (label, value) in matchers(if tokens[1] == "{" { &tokens[2..] } else { &[] }) {
                of_metric.entry(label).or_default().insert(value);
            }
        }
        let interface = node.get("/openapi.json").json();
        let codes = &interface["components"]["schemas"]["Error"]["properties"]["error"]["properties"]["code"];
        let codes = codes["x-meanings"].as_array().expect("meanings").iter();
        Self {
            helps: helps.map(|(name, help)| (name.to_owned(), help.to_owned())).collect(),
            labels,
            codes: codes.filter_map(|code| Some(code["code"].as_str()?.to_owned())).collect(),
        }
    }

    fn has_metric(&self, metric: &str) -> bool {
        self.labels.contains_key(metric) || self.helps.contains_key(metric)
    }

    /// Checks for a label. For a metric without samples, the help text must name it.
    fn has_label(&self, metric: &str, label: &str) -> bool {
        let is_named = || self.helps.get(metric).is_some_and(|help| tokens(help).contains(&label));
        ADDED.contains(&label) || self.labels.get(metric).map_or_else(is_named, |labels| labels.contains_key(label))
    }

    /// Checks each alternative of a pattern separately. A dashboard variable matches any value.
    fn has_value(&self, metric: &str, label: &str, pattern: &str) -> bool {
        let values = self.labels.get(metric).and_then(|labels| labels.get(label));
        let is_code =
            |value: &str| metric == "quorate_requests_total" && label == "outcome" && self.codes.contains(value);
        let is_served = |value: &str| values.is_some_and(|values| values.contains(value)) || is_code(value);
        // Prometheus 3 stores the bucket bound 25 as "25.0".
        let as_served = |value| if label == "le" { str::trim_end_matches(value, "[.]0") } else { value };
        pattern.starts_with('$') || pattern.split('|').map(as_served).all(is_served)
    }

    /// Returns the names in a query that this node does not serve.
    fn unknown(&self, query: &Query) -> Vec<String> {
        let tokens = tokens(&query.expression);
        let metrics: Vec<&str> = tokens.iter().copied().filter(|token| token.starts_with("quorate_")).collect();
        let mut unknown: Vec<String> =
            metrics.iter().filter(|metric| !self.has_metric(metric)).map(|metric| (*metric).to_owned()).collect();
        let mut labels: Vec<&str> = query.labels.iter().map(String::as_str).collect();
        let mut metric = "";
        for (at, token) in tokens.iter().enumerate() {
            let rest = &tokens[at + 1..];
            if token.starts_with("quorate_") {
                metric = token;
            } else if *token == "{" {
                let known = |(label, value): &(String, String)| {
                    ADDED.contains(&label.as_str()) || self.has_value(metric, label, value)
                };
                let wrong = matchers(rest).into_iter().filter(|pair| !known(pair));
                unknown.extend(wrong.map(|(label, value)| format!("{metric}{{{label}={value}}}")));
            } else if GROUPING.contains(token) && rest.first() == Some(&"(") {
                labels.extend(rest[1..].iter().take_while(|token| **token != ")").filter(|token| **token != ","));
            }
        }
        let is_served = |label: &str| metrics.iter().any(|metric| self.has_label(metric, label));
        let uses_node_metrics = !metrics.is_empty();
        unknown.extend(labels.into_iter().filter(|label| uses_node_metrics && !is_served(label)).map(str::to_owned));
        unknown
    }
}

/// A Prometheus expression, and the labels used in its legend or annotations.
#[derive(Debug)]
struct Query {
    expression: String,
    labels: Vec<String>,
}

impl Query {
    fn new(expression: &str, words: &str, mark: &str) -> Self {
        let is_no_label = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let labels = words.split(mark).skip(1).filter_map(|rest| rest.trim_start().split(is_no_label).next());
        Self { expression: expression.to_owned(), labels: labels.map(str::to_owned).collect() }
    }
}

/// Returns the text of each rule, from its name to the next rule.
fn rules(alerts: &str) -> impl Iterator<Item = &str> {
    alerts.split("- alert: ").skip(1)
}

/// Returns the expression of a rule: the rest of its line, or the indented block below.
fn expression(rule: &str) -> String {
    let (_, rest) = rule.split_once("\n        expr: ").expect("a rule has an expression");
    let (line, below) = rest.split_once('\n').expect("more follows");
    let below = below.lines().take_while(|line| line.starts_with("          "));
    if line == "|" { below.collect::<Vec<_>>().join("\n") } else { line.to_owned() }
}

/// Collects all expressions of the dashboard, including those of its variables.
fn collect_queries(part: &Value, found: &mut Vec<Query>) {
    for name in ["expr", "definition"] {
        if let Some(expression) = part[name].as_str() {
            found.push(Query::new(expression, part["legendFormat"].as_str().unwrap_or_default(), "{{"));
        }
    }
    let parts = part.as_array().into_iter().flatten().chain(part.as_object().into_iter().flat_map(|map| map.values()));
    parts.filter(|part| part.is_array() || part.is_object()).for_each(|part| collect_queries(part, found));
}

#[test]
fn the_dashboard_and_the_alerts_use_only_served_metrics() {
    let cluster = Cluster::start(1, &[]);
    let mut served = Served::by(&cluster.nodes[0]);
    // `quorate backup --every` writes these to a file, which `storage::backup::schedule` reads.
    served.labels.extend(crate::storage::backup::schedule::METRICS.map(|name| (name.into(), BTreeMap::new())));
    let alerts = read(ALERTS);
    let mut queries: Vec<_> = rules(&alerts).map(|rule| Query::new(&expression(rule), rule, "$labels.")).collect();
    collect_queries(&serde_json::from_str(&read(DASHBOARD)).expect("JSON"), &mut queries);
    assert!(queries.len() > 40, "{queries:?}");
    for query in queries {
        assert_eq!(served.unknown(&query), [""; 0], "{query:?}");
    }

    for (expression, legend, expected) in [
        ("sum by (status) (quorate_members{status=\"dead\"})", "{{status}}", ""),
        ("rate(quorate_requests_total{job=\"$job\", outcome=~\"ok|timeout\"}[5m])", "{{ operation }}", ""),
        ("rate(quorate_request_duration_seconds_bucket[5m])", "{{le}}", ""),
        ("max by (node) (quorate_collection_held_up_seconds)", "", ""),
        ("quorate_redy == 0", "", "quorate_redy"),
        ("quorate_members{status=\"ded\"}", "", "quorate_members{status=ded}"),
        ("quorate_members{state=\"dead\"}", "", "quorate_members{state=dead}"),
        ("quorate_requests_total{outcome=~\"ok|late\"}", "", "quorate_requests_total{outcome=ok|late}"),
        ("sum by (state) (quorate_members)", "", "state"),
        ("max by (target) (quorate_collection_held_up_seconds)", "", "target"),
        ("quorate_members", "{{state}}", "state"),
    ] {
        assert_eq!(served.unknown(&Query::new(expression, legend, "{{")).concat(), expected, "{expression}");
    }
}

#[test]
fn every_alert_has_a_test_and_links_to_a_section_of_the_manual() {
    let (alerts, tests) = (read(ALERTS), read(ALERTS_TESTS));
    for rule in rules(&alerts) {
        let name = rule.lines().next().unwrap_or_default();
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "{ALERTS_TESTS} has no test of {name}");
    }
    let links: Vec<&str> = alerts.lines().filter_map(|line| line.trim().strip_prefix("manual: ")).collect();
    assert!(links.len() > 5, "{links:?}");
    for link in links {
        let (page, chapter) = link.split_once('#').expect("a page and a chapter");
        let anchor =
            |line: &str| line.trim_start_matches('#').trim().to_lowercase().replace(['(', ')'], "").replace(' ', "-");
        let page = read(page);
        assert!(page.lines().filter(|line| line.starts_with('#')).any(|line| anchor(line) == chapter), "{link}");
    }
}
