//! Authentication between nodes and towards clients: the shared secret and TLS.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::support::{
    Cluster, Node, START_TIMEOUT, TIMEOUT, eventually, into_result, outcome, quorate, run, write_file,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::{Value, json};

#[test]
fn only_nodes_with_the_secret_may_join_and_both_sides_log_why() {
    let root = tempfile::tempdir().expect("a directory");
    let right = write_file(&root, "right", "correct horse battery staple\n");
    let wrong = write_file(&root, "wrong", "incorrect horse battery staple\n");
    let mut cluster = Cluster::start(2, &["--peer-secret-file", &right]);
    for (id, flags, part) in [
        ("without", vec![], "has none"),
        ("mistaken", vec!["--peer-secret-file", wrong.as_str()], "have different secrets"),
    ] {
        let mut stranger = Node::new(root.path(), id, &flags);
        stranger.start(&cluster.addresses());
        let message = stranger.wait_rejection();
        assert!(message.contains(part) && message.contains("--peer-secret-file"), "{message}");
        assert!(stranger.log().contains("join rejected between"), "{}", stranger.log());
        let expected = format!("{id} failed to authenticate");
        let logs: String = cluster.nodes.iter().map(Node::log).collect();
        assert!(logs.contains(&expected), "{logs}");
        assert!(!logs.contains("horse") && !stranger.log().contains("horse"));
    }
    assert_eq!(cluster.nodes[0].get("/gossip/members").json()["total_members"], 2);
    cluster.grow(&["--peer-secret-file", &right]);
    cluster.wait_converged();
    assert_eq!(cluster.nodes[2].write("key", &json!("through all three")).status, 200);
    assert_eq!(cluster.nodes[0].read("key").json()["value"], "through all three");
}

#[test]
fn a_node_with_a_secret_does_not_join_a_cluster_without_one() {
    let root = tempfile::tempdir().expect("a directory");
    let file = write_file(&root, "secret", "correct horse battery staple");
    let cluster = Cluster::start(1, &[]);
    let mut careful = Node::new(root.path(), "careful", &["--peer-secret-file", &file]);
    careful.start(&cluster.addresses());
    let message = careful.wait_rejection();
    assert!(message.contains("node-1 has none"), "{message}");
    assert_eq!(cluster.nodes[0].get("/gossip/members").json()["total_members"], 1);
}

/// The paths of a CA certificate, a certificate that it has signed for this machine, and that certificate's key.
pub(crate) struct Certificates {
    pub(crate) authority: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl Certificates {
    pub(crate) fn make(directory: &Path, name: &str) -> Self {
        Self::of(directory, name, &["127.0.0.1", "localhost"])
    }

    /// Creates the files for the given host names.
    pub(crate) fn of(directory: &Path, name: &str, hosts: &[&str]) -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, format!("authority {name}"));
        let authority_key = KeyPair::generate().expect("a key");
        let authority = params.self_signed(&authority_key).expect("signs");
        let issuer = Issuer::new(params, authority_key);
        let key = KeyPair::generate().expect("a key");
        let names: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let certificate = CertificateParams::new(names).expect("names").signed_by(&key, &issuer).expect("signs");
        let write = |part: &str, text: String| {
            let path = directory.join(format!("{name}-{part}.pem"));
            fs::write(&path, text).expect("writes");
            path
        };
        Self {
            authority: write("ca", authority.pem()),
            certificate: write("cert", certificate.pem()),
            key: write("key", key.serialize_pem()),
        }
    }

    pub(crate) fn flags(&self) -> Vec<&str> {
        let files = [("--tls-cert", &self.certificate), ("--tls-key", &self.key), ("--tls-ca", &self.authority)];
        files.into_iter().flat_map(|(flag, file)| [flag, file.to_str().expect("text")]).collect()
    }
}

/// Runs a command against a node over TLS. Returns its output or its error message.
fn over_tls(node: &Node, authority: &Path, arguments: &[&str]) -> Result<String, String> {
    into_result(run(quorate(arguments).args(["--endpoint", &node.address()]).env("QUORATE_TLS_CA", authority)))
}

fn wait_alive(node: &Node, authority: &Path, count: u64) {
    eventually(&format!("{} sees {count} members", node.id), START_TIMEOUT, || {
        let status: Value = serde_json::from_str(&over_tls(node, authority, &["status", "--json"]).ok()?).ok()?;
        (status["ready"] == true && status["cluster"]["alive"] == count).then_some(())
    });
}

/// Starts two nodes with these certificates, and waits until they form a cluster.
fn start_pair(root: &Path, own: &Certificates) -> [Node; 2] {
    let mut nodes = ["node-1", "node-2"].map(|id| Node::new(root, id, &own.flags()));
    let seed = vec![nodes[0].address()];
    nodes.iter_mut().for_each(|node| node.start(&seed));
    nodes.iter().for_each(|node| wait_alive(node, &own.authority, 2));
    nodes
}

#[test]
fn nodes_and_clients_use_tls_and_trust_only_their_ca() {
    let root = tempfile::tempdir().expect("a directory");
    let (own, foreign) = (Certificates::make(root.path(), "own"), Certificates::make(root.path(), "foreign"));
    let nodes = start_pair(root.path(), &own);

    over_tls(&nodes[0], &own.authority, &["put", "key", "1", "--w", "all"]).expect("written");
    assert_eq!(over_tls(&nodes[1], &own.authority, &["get", "key"]), Ok("1\n".into()));
    let message = over_tls(&nodes[0], &foreign.authority, &["get", "key"]).expect_err("the CA is not trusted");
    assert!(message.contains("TLS handshake") && message.contains("certificate"), "{message}");
    let members = over_tls(&nodes[1], &own.authority, &["members"]).expect("works");
    assert!(members.contains(&nodes[0].address()), "{members}");
    let bench = ["bench", "--connections", "2", "--keys", "4", "--for", "100ms", "--json"];
    let statistics: Value =
        serde_json::from_str(&over_tls(&nodes[0], &own.authority, &bench).expect("works")).expect("JSON");
    assert!(statistics["failed"] == 0 && statistics["operations"] != 0, "{statistics}");

    // A node or client that uses plain HTTP gets an explanation.
    let plain = nodes[0].get("/api/v1/status");
    assert_eq!((plain.status, plain.code().as_str()), (400, "invalid_argument"));
    assert!(plain.message().contains("https"), "{}", plain.message());
    let mut without = Node::new(root.path(), "without", &[]);
    let mut stranger = Node::new(root.path(), "stranger", &foreign.flags());
    without.start(&[nodes[0].address()]);
    stranger.start(&[nodes[0].address()]);
    for (node, part) in [(&without, "status 400"), (&stranger, "invalid peer certificate")] {
        node.wait_log(part);
        assert!(node.log().contains(&nodes[0].address()), "{}", node.log());
    }
    wait_alive(&nodes[0], &own.authority, 2);
    let logs: String = nodes.iter().map(Node::log).collect();
    assert!(logs.contains("listens on https://") && !logs.contains("PRIVATE KEY"), "{logs}");
}

#[test]
fn nodes_discovered_through_dns_are_verified_against_the_queried_name() {
    let root = tempfile::tempdir().expect("a directory");
    let own = Certificates::of(root.path(), "own", &["localhost"]);
    let mut nodes: Vec<Node> = (1..=2).map(|number| Node::new(root.path(), &format!("node-{number}"), &[])).collect();
    let service = format!("dns://localhost:{}", nodes[0].port);
    for node in &mut nodes {
        let advertised = format!("localhost:{}", node.port);
        let flags = ["--advertise", &advertised, "--discovery-service", &service];
        node.set_flags(&[&own.flags()[..], &flags].concat());
        node.start(&[]);
    }
    for node in &nodes {
        eventually("the node sees both members", START_TIMEOUT, || {
            let endpoint = format!("localhost:{}", node.port);
            let command = &mut quorate(&["members", "--endpoint", &endpoint]);
            let output = run(command.env("QUORATE_TLS_CA", &own.authority));
            (String::from_utf8_lossy(&output.stdout).matches("alive").count() == 2).then_some(())
        });
    }
}

/// Speaks TLS on a socket, without a client certificate.
pub(crate) fn tls_client(authority: &Path, stream: TcpStream) -> StreamOwned<ClientConnection, TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authority).expect("a certificate")).expect("valid");
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().expect("versions");
    let config = config.with_root_certificates(roots).with_no_client_auth();
    let name = "127.0.0.1".try_into().expect("a name");
    StreamOwned::new(ClientConnection::new(Arc::new(config), name).expect("valid"), stream)
}

/// Sends a request over TLS without a client certificate, and reads until the server closes the connection.
pub(super) fn without_certificate(port: u16, authority: &Path, request: &str) -> String {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("connects");
    stream.set_read_timeout(Some(TIMEOUT)).expect("sets");
    let mut stream = tls_client(authority, stream);
    stream.write_all(request.as_bytes()).expect("writes");
    let mut response = Vec::new();
    // The server may close the connection without a TLS `close_notify`.
    let _ = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

#[test]
fn a_client_without_a_certificate_is_served_but_never_accepted_as_a_peer() {
    let root = tempfile::tempdir().expect("a directory");
    let own = Certificates::make(root.path(), "own");
    let mut node = Node::new(root.path(), "node", &own.flags());
    node.start(&[]);
    wait_alive(&node, &own.authority, 1);
    let get = |path: &str, headers: &str| {
        without_certificate(node.port, &own.authority, &format!("GET {path} HTTP/1.1\r\nHost: x\r\n{headers}\r\n"))
    };
    let served = get("/health", "Connection: close\r\n");
    assert!(served.starts_with("HTTP/1.1 200"), "{served}");
    let rejected = get("/internal/peer", "Connection: upgrade, close\r\nUpgrade: quorate/1\r\n");
    assert!(rejected.starts_with("HTTP/1.1 403") && rejected.contains("--tls-ca"), "{rejected}");
}

#[test]
fn invalid_certificate_and_key_files_are_reported() {
    let root = tempfile::tempdir().expect("a directory");
    let (own, other) = (Certificates::make(root.path(), "own"), Certificates::make(root.path(), "other"));
    let [empty, binary, encrypted] =
        ["empty", "binary", "encrypted"].map(|name| root.path().join(name).with_extension("pem"));
    fs::write(&empty, "no certificate").expect("writes");
    fs::write(&binary, b"0\x82\x01\x0a0\x82").expect("writes");
    fs::write(&encrypted, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIIF\n-----END ENCRYPTED PRIVATE KEY-----\n")
        .expect("writes");
    for (certificate, key, parts) in [
        (&empty, &own.key, vec!["empty.pem", "--tls-cert", "BEGIN CERTIFICATE"]),
        (&own.certificate, &empty, vec!["empty.pem", "--tls-key"]),
        (&binary, &own.key, vec!["binary.pem", "DER", "openssl"]),
        (&own.certificate, &encrypted, vec!["encrypted.pem", "passphrase", "openssl pkey"]),
        (&own.certificate, &other.key, vec!["own-cert.pem", "other-key.pem", "another certificate"]),
    ] {
        let mut command =
            quorate(&["serve", "--storage", "memory", "--port", &crate::support::free_port().to_string()]);
        command.arg("--tls-cert").arg(certificate).arg("--tls-key").arg(key).arg("--tls-ca").arg(&own.authority);
        let (code, _, text) = outcome(&mut command);
        assert_eq!(code, 1, "{text}");
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
}

/// The files are saved as Notepad does, and the node's certificate follows that of its CA.
#[test]
fn certificates_are_accepted_with_a_bom_crlf_and_a_reversed_chain() {
    let root = tempfile::tempdir().expect("a directory");
    let own = Certificates::make(root.path(), "own");
    let read = |path| fs::read_to_string(path).expect("reads");
    let both = format!("{}{}", read(&own.authority), read(&own.certificate));
    for (path, text) in [(&own.certificate, both), (&own.key, read(&own.key)), (&own.authority, read(&own.authority))] {
        fs::write(path, format!("\u{feff}{}", text.replace('\n', "\r\n"))).expect("writes");
    }
    start_pair(root.path(), &own);
}

#[test]
fn certificates_are_renewed_while_the_nodes_run() {
    let root = tempfile::tempdir().expect("a directory");
    let (own, renewed) = (Certificates::make(root.path(), "own"), Certificates::make(root.path(), "renewed"));
    let old_authority = root.path().join("old-ca.pem");
    fs::copy(&own.authority, &old_authority).expect("copies");
    let mut nodes = start_pair(root.path(), &own);

    fs::write(&own.certificate, "no certificate").expect("writes");
    nodes[0].wait_log("keeping the previous certificate");
    wait_alive(&nodes[0], &old_authority, 2);

    for (from, to) in
        [(&renewed.certificate, &own.certificate), (&renewed.key, &own.key), (&renewed.authority, &own.authority)]
    {
        fs::copy(from, to).expect("copies");
    }
    nodes.iter().for_each(|node| wait_alive(node, &renewed.authority, 2));
    let message = over_tls(&nodes[0], &old_authority, &["status"]).expect_err("the old CA is no longer trusted");
    assert!(message.contains("certificate"), "{message}");
    // New peer connections use the renewed certificates.
    nodes[1].kill();
    let seed = [nodes[0].address()];
    nodes[1].start(&seed);
    nodes.iter().for_each(|node| wait_alive(node, &renewed.authority, 2));
}
