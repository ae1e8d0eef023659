//! The expiry of a certificate is announced, and a faulty certificate is reported with its cause.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use serde_json::Value;
use tempfile::TempDir;

use crate::security::trust::without_certificate;
use crate::support::{Node, TIMEOUT, eventually, has_program, into_result, outcome, quorate, run, wait_until};

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
const YEAR: i64 = 365 * DAY;

/// The start and the end of a certificate's validity, in seconds from now.
type Period = (i64, i64);
const LONG: Period = (-YEAR, YEAR);
const ENDING: Period = (-YEAR, HOUR);
const ENDED: Period = (-YEAR, -HOUR);

/// The files `cert`, `key` and `ca`. The chain has an intermediate certificate, and `ca` also an unrelated, expired CA.
struct Files {
    root: TempDir,
    keys: [KeyPair; 4],
    now: u64,
}

impl Files {
    fn new(periods: [Period; 3]) -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let keys = [(); 4].map(|()| KeyPair::generate().expect("a key"));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs();
        let files = Self { root, keys, now };
        files.issue(periods);
        files
    }

    fn path(&self, name: &str) -> String {
        self.root.path().join(name).display().to_string()
    }

    fn params(&self, name: &str, (start, end): Period) -> CertificateParams {
        let time = |offset| date_time_ymd(1970, 1, 1) + Duration::from_secs(self.now.saturating_add_signed(offset));
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = time(start);
        params.not_after = time(end);
        if name != "node" {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        params
    }

    fn issue(&self, [own, intermediate, authority]: [Period; 3]) {
        let [own_key, intermediate_key, authority_key, other_key] = &self.keys;
        let intermediate = self.params("intermediate", intermediate);
        let authority = self.params("authority", authority);
        let chain = [
            self.params("node", own).signed_by(own_key, &Issuer::from_params(&intermediate, intermediate_key)),
            intermediate.signed_by(intermediate_key, &Issuer::from_params(&authority, authority_key)),
        ];
        let trusted = [authority.self_signed(authority_key), self.params("other", ENDED).self_signed(other_key)];
        for (name, certificates) in [("cert", chain), ("ca", trusted)] {
            let text = certificates.map(|certificate| certificate.expect("signs").pem()).concat();
            fs::write(self.path("next"), text).expect("writes");
            fs::rename(self.path("next"), self.path(name)).expect("renames");
        }
        fs::write(self.path("key"), own_key.serialize_pem()).expect("writes");
    }

    fn start(&self, id: &str, seeds: &[String]) -> Node {
        let [cert, key, ca] = ["cert", "key", "ca"].map(|name| format!("--tls-{name}={}", self.path(name)));
        let mut node = Node::new(self.root.path(), id, &[&cert, &key, &ca]);
        node.start(seeds);
        node.wait_log("listens on");
        node
    }

    /// Returns the body of a response.
    fn get(&self, node: &Node, path: &str) -> String {
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        let response = without_certificate(node.port, self.path("ca").as_ref(), &request);
        response.split_once("\r\n\r\n").expect("a body").1.to_owned()
    }

    fn warnings(&self, node: &Node) -> Vec<Value> {
        let status: Value = serde_json::from_str(&self.get(node, "/api/v1/status")).expect("JSON");
        let warnings = status["warnings"].as_array().into_iter().flatten();
        warnings.filter(|warning| warning["code"] != "disk_low").cloned().collect()
    }
}

#[test]
fn an_expiry_is_announced_in_the_log_the_status_and_the_metrics_until_the_renewal() {
    for (periods, file, end, text) in [
        ([ENDING, LONG, LONG], "tls-cert", HOUR, "the certificate in --tls-cert expires at"),
        ([LONG, ENDING, LONG], "tls-cert", HOUR, "an intermediate certificate in --tls-cert expires at"),
        ([LONG, LONG, ENDING], "tls-ca", HOUR, "signed this node's certificate expires at"),
        ([LONG, LONG, ENDED], "tls-ca", -HOUR, "signed this node's certificate expired at"),
    ] {
        let files = Files::new(periods);
        let node = files.start("node", &[]);
        node.wait_log(text);
        node.wait_log("ready to serve");
        let [warning] = &files.warnings(&node)[..] else { panic!("one warning that {text}") };
        assert_eq!(warning["code"], "certificate_expiring");
        let metrics = files.get(&node, "/metrics");
        let expiry = files.now.saturating_add_signed(end);
        assert!(metrics.contains(&format!("quorate_certificate_expiry_timestamp_seconds{{file=\"{file}\"}} {expiry}")));
        assert!(metrics.contains("quorate_warnings{code=\"certificate_expiring\"} 1"), "{metrics}");

        // A certificate for a day is not due while a third of it remains.
        files.issue([(-16 * HOUR, 8 * HOUR), LONG, LONG]);
        wait_until("the renewal ends the warning", || files.warnings(&node).is_empty());
        assert!(files.get(&node, "/metrics").contains("quorate_warnings{code=\"certificate_expiring\"} 0"));
        assert_eq!(node.log().matches(text).count(), 1, "{}", node.log());
    }
}

#[test]
fn a_node_is_not_ready_while_its_certificate_is_out_of_date() {
    if !has_program("curl") {
        return;
    }
    for (periods, text) in [
        ([(-YEAR, 3), LONG, LONG], "the certificate in --tls-cert expired at"),
        ([LONG, ENDED, LONG], "an intermediate certificate in --tls-cert expired at"),
        ([(HOUR, YEAR), LONG, LONG], "is not valid before"),
    ] {
        let files = Files::new(periods);
        let node = files.start("node", &[]);
        // Like the probes of Kubernetes and of load balancers, this does not verify the certificate.
        let url = format!("https://{}/ready", node.address());
        let ready = || outcome(Command::new("curl").args(["-sk", "--noproxy", "*", "-w", " %{http_code}", &url])).1;
        let response = eventually(text, TIMEOUT, || Some(ready()).filter(|response| response.contains(text)));
        assert!(response.ends_with(" 503"), "{response}");
        wait_until("it logs that", || node.log().lines().any(|line| line.contains("ERROR") && line.contains(text)));
        let (code, _, errors) = outcome(node.command(&[]).arg("--check"));
        assert!(code == 2 && errors.contains(text), "{errors}");
        files.issue([LONG; 3]);
        wait_until("the renewal makes it ready", || ready().ends_with(" 200"));
    }
}

#[test]
fn peers_and_clients_name_an_expired_certificate_in_a_text_that_does_not_change() {
    let files = Files::new([ENDED, LONG, LONG]);
    let seed = files.start("seed", &[]);
    let cause = "invalid peer certificate: a certificate in its chain has expired";
    let error = seed.cli(&["status", "--tls-ca", &files.path("ca")]).expect_err("rejected");
    assert!(error.contains(cause), "{error}");
    let joiner = files.start("joiner", &[seed.address()]);
    joiner.wait_log(cause);
    // That takes five seconds, in which the node retries.
    joiner.wait_log("not ready to serve");
    let log = joiner.log();
    let warnings: Vec<_> = log.lines().filter_map(|line| Some(line.split_once("WARN")?.1)).collect();
    assert_eq!(warnings.len(), warnings.iter().collect::<BTreeSet<_>>().len(), "{log}");
    assert!(warnings.iter().filter(|warning| warning.contains(cause)).count() <= 2, "{log}");
}

#[test]
fn a_node_whose_certificate_its_seed_rejects_says_so() {
    let files = Files::new([LONG; 3]);
    let seed = files.start("seed", &[]);
    // This node trusts the seed, but has a certificate from a CA that the seed does not know.
    let stranger = Files::new([LONG; 3]);
    let both = [&files, &stranger].map(|files| fs::read(files.path("ca")).expect("reads")).concat();
    fs::write(stranger.path("ca"), both).expect("writes");
    let joiner = stranger.start("joiner", &[seed.address()]);
    joiner.wait_log("the peer rejects this node's certificate");
}

#[test]
fn the_usual_mistakes_with_openssl_are_reported_with_their_cause() {
    if !has_program("openssl") {
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    let script = "set -e
        new() { openssl req -newkey ec -pkeyopt ec_paramgen_curve:$1 -nodes -subj /CN=$2 -keyout $2.key \"${@:3}\"; }
        sign() { openssl x509 -req -in node.csr -CA $1.crt -CAkey $1.key -CAcreateserial \"${@:2}\"; }
        new P-256 ca -x509 -out ca.crt
        new P-256 other -x509 -out other.crt
        new P-521 large -x509 -out large.crt
        new P-256 node -out node.csr
        echo subjectAltName=IP:127.0.0.1 > named; echo basicConstraints=CA:FALSE > nameless
        sign ca -out plain.crt
        sign ca -extfile nameless -out nameless.crt
        sign ca -extfile named -sha1 -out sha1.crt
        sign other -extfile named -out foreign.crt";
    into_result(run(Command::new("bash").args(["-c", script]).current_dir(&root))).expect("issues certificates");
    // OpenSSL 3.2 and later create version 3 by default.
    let plain = outcome(Command::new("openssl").args(["x509", "-in", "plain.crt", "-text"]).current_dir(&root)).1;
    for (certificate, key, cause) in [
        ("plain.crt", "node.key", if plain.contains("Version: 1") { "version 1" } else { "subjectAltName" }),
        ("plain.crt", "other.key", "belongs to another certificate"),
        ("ca.crt", "ca.key", "basicConstraints=CA:FALSE"),
        ("nameless.crt", "node.key", "127.0.0.1 in its subjectAltName"),
        ("sha1.crt", "node.key", "SHA-1"),
        ("foreign.crt", "node.key", "not signed by a currently valid CA"),
        ("large.crt", "large.key", "P-256 or P-384"),
    ] {
        let mut command = quorate(&["serve", "--check", "--seed-node", "127.0.0.1:1", "--tls-ca", "ca.crt"]);
        let (code, _, errors) = outcome(command.args(["--tls-cert", certificate, "--tls-key", key]).current_dir(&root));
        assert!(code == 2 && errors.contains(cause), "{certificate}: {errors}");
    }
}
