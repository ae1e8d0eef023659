//! Every setting takes its documented values, and no others, alike from a flag, a variable and the file.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use clap::{Args as _, FromArgMatches as _};
use quorate_server::config::{Options, Settings, from_environment, from_file};
use serde_json::json;

use crate::security::trust::Certificates;
use crate::support::{Node, outcome, quorate, write_file};

/// A setting, its valid and its invalid values, and the settings that it needs. The first value is its example.
type Row = (&'static str, &'static str, &'static str, &'static str);

const NAME: &str = "node-1 7 a.b_c LONGEST";
const BOOL: &str = "true false yes off 1 0";
const PORT: &str = "0 65536 -1 1.5";
const TLS: &str = "tls-cert=a tls-key=a tls-ca=a";
const JWT: &str = "tokens-file=a jwt-keys-file=a jwt-issuer=a jwt-audience=a";
const REGISTRY: &str = "discovery-service=etcd://localhost:1/a";

const ROWS: &[Row] = &[
    ("node-id", NAME, "a/b LONGESTx", ""),
    ("port", "8080 1 65535", PORT, ""),
    ("kv-port", "8081 1 65535", PORT, ""),
    ("redis-port", "6379 1 65535", PORT, ""),
    ("redis-eventual-port", "6380 1 65535", PORT, ""),
    ("redis-standby-offset", "21000 0 65534", "65535 -1", "redis-port=1"),
    ("listen", "127.0.0.1 0.0.0.0 :: [::1]", "localhost 127.0.0.1:80", "insecure=true advertise=a:1"),
    ("advertise", "localhost:8080 [::1]:1 http://a:65535", "a a:0", ""),
    ("data-dir", "data 7", "", ""),
    ("seed-node", "127.0.0.1:1,127.0.0.1:2 http://127.0.0.1:1", "127.0.0.1", ""),
    ("discovery-service", "etcd://localhost:1/a consul://a:8500/b dns://a:8080 dns://a", "a:1 etcd://a:1 dns://", ""),
    ("discovery-token-file", "DIR/secret", "DIR/missing", REGISTRY),
    ("discovery-tls-ca", "DIR/own-ca.pem", "DIR/secret", REGISTRY),
    ("initial-nodes", "node-1,b,c 7", "a/b", ""),
    ("cluster", NAME, "a/b", ""),
    ("replication-factor", "3 1 16", "0 17", ""),
    ("read-quorum", "2 1 16", "0 17", "replication-factor=16"),
    ("write-quorum", "2 1 16", "0 17", "replication-factor=16"),
    ("placement", "tokens:150 tokens:1 tokens:1024 partitions:1 partitions:1024", "tokens:1025 partitions:3", ""),
    ("strategy", "session/=lww =siblings =lww,cart/=siblings", "lww a=lww,a=siblings", ""),
    ("region", "eu 7", "a/b", ""),
    ("peer-compression", "regions all off", "lz4", ""),
    ("zone", "rack-7 7", "", ""),
    ("weight", "2 1 100", "0 101", ""),
    ("tag", "rack=7 a= a=b=c", "rack =7", ""),
    ("gossip", BOOL, "2", ""),
    ("gossip-interval", "200ms 1ms 1h", "0s 200", ""),
    ("probe-interval", "600ms 301ms 1h", "300ms", ""),
    ("probe-timeout", "300ms 1ms 599ms", "0s 600ms", ""),
    ("suspicion-multiplier", "6 1 100", "0 101", ""),
    ("evict-after", "24h 0s never", "24", ""),
    ("stay-when-left", BOOL, "2", ""),
    ("raft-heartbeat-interval", "100ms 10ms 5s", "9ms 5001ms", "raft-election-timeout=10s"),
    ("raft-election-timeout", "500ms 200ms 10s", "199ms 10001ms", ""),
    ("raft-log-size", "32MiB 1MiB 1GiB 1073741824", "1048575 1025MiB", ""),
    ("strong-history", "10m 1s 7d", "999ms 169h", ""),
    ("hints-max", "100000 1 4294967295", "0 4294967296", ""),
    ("durability", "sync os interval:1ms interval:1h", "interval:0s interval:61m", ""),
    ("storage", "lsm btree memory", "disk", ""),
    ("storage-compression", "lz4 none", "gzip", ""),
    ("response-compression", BOOL, "2", ""),
    ("cache-size", "64MiB 16MiB 16Mi", "16777215 16MB", ""),
    ("shards", "2 1 64", "0 65", ""),
    ("max-value-size", "1MiB 1 16MiB", "0 16777217", ""),
    ("client-memory", "640MiB 32MiB 1024GiB", "33554431", ""),
    ("tls-cert", "DIR/own-cert.pem", "", TLS),
    ("tls-key", "DIR/own-key.pem", "", TLS),
    ("tls-ca", "DIR/own-ca.pem", "", TLS),
    ("tokens-file", "DIR/tokens", "", ""),
    ("jwt-keys-file", "DIR/keys", "", JWT),
    ("jwt-issuer", "https://id.example.org a,b", "", JWT),
    ("jwt-audience", "quorate 123", "", JWT),
    ("peer-secret-file", "DIR/secret", "", ""),
    ("insecure", BOOL, "2", ""),
    ("allow-origin", "https://shop.example.org http://a:1,https://b", "shop.example.org", ""),
    ("dashboard-write", BOOL, "2", ""),
    ("log-format", "json text", "xml", ""),
    ("log-file", "log", "", ""),
    ("audit-log", "audit", "", ""),
    ("audit-chain", BOOL, "2", "audit-log=a"),
    ("otlp-endpoint", "http://127.0.0.1:4318", "127.0.0.1:4318", ""),
    ("trace-sample-ratio", "0.05 0 1 1.0 1e-6", "-0.1 1.1 nan", "otlp-endpoint=http://a"),
    ("query-handler", "load=http://127.0.0.1:9000/load?a=b", "load quorate.health=http://a", ""),
];

/// The public key of RFC 8037, appendix A.2.
const KEYS: &str = r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

/// Settings in the form of each source.
#[derive(Default)]
struct Forms {
    flags: Vec<String>,
    variables: Vec<(String, String)>,
    file: String,
}

impl Forms {
    fn of<'a>(settings: impl IntoIterator<Item = (&'a str, &'a str)>, directory: &Path) -> Self {
        let mut forms = Self::default();
        for (name, value) in settings {
            let value = value.replace("DIR", &directory.to_string_lossy()).replace("LONGEST", &"x".repeat(64));
            let is_bare = value.parse::<f64>().is_ok() || value.parse::<bool>().is_ok();
            let written = if is_bare { value.clone() } else { json!(value).to_string() };
            forms.file += &[name, " = ", &written, "\n"].concat();
            forms.flags.push(format!("--{name}={value}"));
            forms.variables.push((format!("QUORATE_{}", name.to_uppercase().replace('-', "_")), value));
        }
        forms
    }

    /// Returns the options that each source gives, as text, if they are valid.
    fn read(self, file: &Path) -> [Option<String>; 3] {
        fs::write(file, self.file).expect("writes");
        let command = Options::augment_args(clap::Command::new("serve").no_binary_name(true));
        let of_flags = command.try_get_matches_from(self.flags).and_then(|found| Options::from_arg_matches(&found));
        [of_flags.ok(), from_environment(self.variables).ok(), from_file(file).ok()]
            .map(|options| options.filter(|options| Settings::new(options.clone()).is_ok()))
            .map(|options| options.map(|options| format!("{options:?}")))
    }
}

fn named_files() -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a directory");
    Certificates::make(root.path(), "own");
    write_file(&root, "tokens", "admin admin-token-01234567890");
    write_file(&root, "secret", "correct-horse-battery-staple");
    write_file(&root, "keys", KEYS);
    root
}

#[test]
fn every_source_takes_the_examples_and_bounds_of_every_setting() {
    let command = Options::augment_args(clap::Command::new("serve"));
    let all: BTreeSet<_> = command.get_arguments().filter_map(clap::Arg::get_long).collect();
    assert_eq!(ROWS.iter().map(|row| row.0).collect::<BTreeSet<_>>(), all, "every flag needs a row");
    let root = named_files();
    for &(name, valid, invalid, needs) in ROWS {
        let needs = needs.split(' ').filter_map(|setting| setting.split_once('=')).filter(|(other, _)| *other != name);
        for (values, is_valid) in [(valid, true), (invalid, false)] {
            for value in values.split_whitespace() {
                let forms = Forms::of(needs.clone().chain([(name, value)]), root.path());
                let [of_flag, of_variable, of_file] = forms.read(&root.path().join("file"));
                assert_eq!(of_flag.is_some(), is_valid, "--{name} {value}");
                assert_eq!([&of_variable, &of_file], [&of_flag; 2], "{name} = {value}");
            }
        }
    }
}

#[test]
fn an_empty_list_in_the_file_sets_nothing() {
    let root = tempfile::tempdir().expect("a directory");
    for name in ["seed-node", "initial-nodes", "strategy", "tag", "allow-origin", "query-handler"] {
        let options = from_file(write_file(&root, "file", &format!("{name} = []")).as_ref()).expect(name);
        assert_eq!(format!("{options:?}"), format!("{:?}", Options::default()));
    }
}

#[test]
fn all_examples_together_pass_a_check_from_every_source() {
    let root = named_files();
    let examples = ROWS.iter().map(|(name, valid, ..)| (*name, valid.split(' ').next().expect("an example")));
    let forms = Forms::of(examples, root.path());
    let mut commands = [(); 3].map(|()| quorate(&["serve", "--check"]));
    commands[0].args(forms.flags);
    commands[1].envs(forms.variables);
    commands[2].args(["--config", &write_file(&root, "file", &forms.file)]);
    for mut command in commands {
        let (code, _, errors) = outcome(command.current_dir(&root));
        assert!(code == 0 && errors.contains("--insecure has no effect"), "{errors}");
    }
}

#[test]
fn a_node_serves_with_the_lowest_and_with_the_highest_values() {
    let lowest = "replication-factor=1 placement=partitions:1 weight=1 suspicion-multiplier=1 evict-after=0s \
                  raft-heartbeat-interval=10ms raft-election-timeout=20ms raft-log-size=1MiB strong-history=1s \
                  hints-max=1 durability=interval:1ms cache-size=16MiB shards=1 max-value-size=1 client-memory=32MiB";
    let highest = "replication-factor=16 read-quorum=16 write-quorum=16 placement=tokens:1024 weight=100 \
                   suspicion-multiplier=100 raft-log-size=1GiB strong-history=7d hints-max=4294967295 \
                   durability=interval:1h shards=64 max-value-size=16MiB client-memory=1024GiB";
    let root = tempfile::tempdir().expect("a directory");
    for (id, settings) in [("lowest", lowest), ("highest", highest)] {
        let flags: Vec<String> = settings.split(' ').map(|setting| format!("--{setting}")).collect();
        let node = Node::started(root.path(), id, &flags.iter().map(String::as_str).collect::<Vec<_>>());
        for kind in [&[][..], &["strong"]] {
            node.cli(&[kind, &["put", "key", "7"]].concat()).expect(id);
            assert!(node.cli(&[kind, &["get", "key"]].concat()).expect(id).contains('7'));
        }
    }
}
