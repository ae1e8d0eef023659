//! A reload accepts only certificates that peers and clients would accept.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::path::Path;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, Certificate, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use tempfile::TempDir;

use crate::security::trust::tls_client;
use crate::support::{Node, wait_until, write_file};

/// A change to the node's certificate, and to the certificate in `--tls-ca`.
type Change = fn(&mut CertificateParams, &mut CertificateParams);

const VALID: Change = |_, _| {};
const EXPIRED: Change = |own, _| own.not_after = date_time_ymd(2001, 1, 1);
const SERVER_ONLY: Change = |own, _| own.extended_key_usages = vec![ServerAuth];
const CLIENT_ONLY: Change = |own, _| own.extended_key_usages = vec![ClientAuth];
const RELOADED: &str = "reloaded the TLS files";

fn authority() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    params
}

/// Replaces the files in `current` atomically, as Kubernetes does. Returns the node's certificate.
fn issue(root: &TempDir, [own_key, ca_key]: &[KeyPair; 2], change: Change) -> Certificate {
    let (mut own, mut ca) = (CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name"), authority());
    change(&mut own, &mut ca);
    let own = own.signed_by(own_key, &Issuer::new(authority(), ca_key)).expect("signs");
    let ca = ca.self_signed(ca_key).expect("signs");
    let directory = tempfile::tempdir_in(root).expect("a directory");
    for (name, text) in [("cert", own.pem()), ("key", own_key.serialize_pem()), ("ca", ca.pem())] {
        write_file(&directory, name, &text);
    }
    symlink(directory.keep(), root.path().join("next")).expect("links");
    fs::rename(root.path().join("next"), root.path().join("current")).expect("renames");
    own
}

/// Reloads each change in turn, and checks the log and the certificate that a client gets.
fn check(is_standalone: bool, first: Change, reloads: &[(Change, &str)]) {
    let root = tempfile::tempdir().expect("a directory");
    let keys = [(); 2].map(|()| KeyPair::generate().expect("a key"));
    let trusted = write_file(&root, "trusted", &authority().self_signed(&keys[1]).expect("signs").pem());
    let mut expected = issue(&root, &keys, first);
    let [cert, key, ca] =
        ["cert", "key", "ca"].map(|name| format!("--tls-{name}={}/current/{name}", root.path().display()));
    let mut node = Node::new(root.path(), "node", &[&cert, &key, if is_standalone { "--gossip=false" } else { &ca }]);
    node.start(&[]);
    node.wait_log("listens on");
    for &(change, message) in reloads {
        let (offset, issued) = (node.log().len(), issue(&root, &keys, change));
        let level = if message == RELOADED { "INFO" } else { "ERROR" };
        node.signal("HUP");
        wait_until(message, || node.log()[offset..].lines().any(|line| line.contains(level) && line.contains(message)));
        if message == RELOADED {
            expected = issued;
        }
        let mut client = tls_client(Path::new(&trusted), TcpStream::connect(node.address()).expect("connects"));
        client.conn.complete_io(&mut client.sock).expect(message);
        assert_eq!(&client.conn.peer_certificates().expect("a chain")[0], expected.der(), "{message}");
    }
}

#[test]
fn a_reload_keeps_the_certificate_unless_peers_would_accept_the_new_one() {
    let reloads: [(Change, &str); 8] = [
        (EXPIRED, "it has expired"),
        (|own, _| own.not_before = date_time_ymd(3001, 1, 1), "it is not valid yet"),
        (|_, ca| ca.distinguished_name.push(DnType::CommonName, "another"), "valid CA in --tls-ca"),
        (|own, _| own.subject_alt_names.clear(), "does not cover the name 127.0.0.1"),
        (|_, ca| ca.not_after = date_time_ymd(2001, 1, 1), "valid CA in --tls-ca"),
        (SERVER_ONLY, "for client authentication"),
        (CLIENT_ONLY, "for server authentication"),
        (VALID, RELOADED),
    ];
    check(false, VALID, &reloads);
}

#[test]
fn a_certificate_that_is_only_for_clients_can_be_renewed() {
    for is_standalone in [false, true] {
        let reloads =
            [(EXPIRED, "it has expired"), (CLIENT_ONLY, "for server authentication"), (SERVER_ONLY, RELOADED)];
        check(is_standalone, SERVER_ONLY, &reloads);
    }
}
