//! Passwords, TLS, restricted users, replicas and clusters as the source.

use std::net::{Shutdown, TcpListener};
use std::{io, thread};

use super::{Redis, check, import};
use crate::redis::client::socket;
use crate::security::trust::Certificates;
use crate::support::{Cluster, free_port, wait_until, write_file};

#[test]
fn a_source_may_need_credentials_which_are_never_printed() {
    let (root, tls_port) = (tempfile::tempdir().expect("a directory"), free_port().to_string());
    let certificates = Certificates::make(root.path(), "source");
    let [_, cert, _, key, _, ca] = certificates.flags()[..] else { panic!("three files") };
    let flags = ["--tls-port", &tls_port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca];
    let Some(redis) = Redis::start(&flags) else { return };
    redis.run(&[
        "ACL SETUSER reader on >sesame@/ ~* +@read -memory",
        "ACL SETUSER narrow on >sesame ~h +@read +select",
        "HSET h f v",
        "SELECT 1",
        "SET k v",
        "CONFIG SET requirepass sesame",
    ]);
    let (cluster, file) = (Cluster::start(1, &[]), write_file(&root, "password", "sesame\r\n"));
    let mutual = ["--source-ca", ca, "--source-cert", cert, "--source-key", key];
    for (url, flags, variable, code, part) in [
        ("redis://:sesame@PLAIN", &[][..], "", 0, "2 keys imported"),
        ("valkey://PLAIN", &[], "sesame", 0, "2 keys imported"),
        ("redis://default@PLAIN", &["--source-password-file", &file], "", 0, "2 keys imported"),
        ("redis://reader:sesame%40%2F@PLAIN/0", &[], "", 0, "1 keys imported"),
        ("redis://reader@PLAIN", &[], "sesame@/", 1, "only database 0"),
        ("redis://narrow@PLAIN", &[], "sesame", 1, "\"k\" in database 1: NOPERM"),
        ("redis://PLAIN", &[], "", 1, "requires a password"),
        ("redis://:sesame2@PLAIN", &[], "", 1, "WRONGPASS"),
        ("redis://:sesame@PLAIN/x", &[], "", 2, "must be redis://"),
        ("redis://PLAIN", &["--help"], "sesame", 0, "QUORATE_SOURCE_PASSWORD"),
        ("rediss://TLS", &mutual, "sesame", 0, "2 keys imported"),
        ("rediss://TLS", &mutual[..2], "sesame", 1, "nothing was imported"),
        ("rediss://TLS", &["--source-ca", cert], "sesame", 1, "not signed by a trusted CA"),
        ("redis://TLS", &[], "sesame", 1, "use rediss://"),
        ("redis://PLAIN", &mutual, "sesame", 2, "need a rediss:// URL"),
    ] {
        let url =
            url.replace("PLAIN", &format!("127.0.0.1:{}", redis.port)).replace("TLS", &format!("127.0.0.1:{tls_port}"));
        let mut command = import(&cluster.nodes[0], &url, flags);
        command.env("QUORATE_SOURCE_PASSWORD", variable);
        assert!(!check(command, code, &[part]).contains("sesame"), "{url}");
    }
}

#[test]
fn a_replica_is_complete_only_while_it_has_a_primary() {
    let Some(primary) = Redis::start(&["--repl-diskless-sync-delay", "0"]) else { return };
    primary.run(&["SET k v"]);
    let replica = Redis::start(&["--replicaof", "127.0.0.1", &primary.port.to_string()]).expect("it is installed");
    let (cluster, mut primary) = (Cluster::start(1, &[]), Some(primary));
    for (state, code) in [("master_link_status:up", 0), ("master_link_status:down", 1)] {
        wait_until(state, || replica.run(&["INFO replication"]).to_string().contains(state));
        check(import(&cluster.nodes[0], &replica.url(), &[]), code, &["1 keys imported"]);
        drop(primary.take());
    }
    replica.run(&["ACL SETUSER reader on >password ~* +@read +select"]);
    check(import(&cluster.nodes[0], &replica.url().replace("//", "//reader:password@"), &[]), 1, &["is a replica"]);
}

/// Starts a load balancer that forwards one connection to each port in turn, and returns its URL.
fn balancer(ports: [u16; 3]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("redis://{}", listener.local_addr().expect("an address"));
    thread::spawn(move || -> io::Result<()> {
        for port in ports {
            let (client, server) = (listener.accept()?.0, socket(port));
            for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
                thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
            }
        }
        Ok(())
    });
    url
}

#[test]
fn all_primaries_of_a_cluster_are_read_or_named() {
    let buses = [0; 2].map(|_| free_port().to_string());
    let start = |bus: &String| {
        Redis::start(&["--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-node-timeout", "600000"])
    };
    let [Some(first), Some(second)] = buses.each_ref().map(start) else { return };
    second.run(&["CLUSTER ADDSLOTSRANGE 8192 16383"]);
    first.run(&["CLUSTER ADDSLOTSRANGE 0 8191", &format!("CLUSTER MEET 127.0.0.1 {} {}", second.port, buses[1])]);
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    first.run(&["SET b v", "ACL SETUSER reader on >password ~* +@read +select"]);
    second.run(&["SET a v"]);
    check(import(node, &first.url(), &[]), 0, &["2 keys imported"]);
    check(import(node, &first.url().replace("//", "//reader:password@"), &[]), 1, &["other nodes", "1 keys imported"]);
    for (scanned, code, part) in [(first.port, 0, "2 keys imported"), (second.port, 1, "leads to several nodes")] {
        check(import(node, &balancer([first.port, scanned, first.port]), &[]), code, &[part]);
    }
    let id = first.run(&["CLUSTER MYID"]).to_string();
    second.run(&[&format!("CLUSTER SETSLOT 9000 MIGRATING {}", id.trim_matches('"'))]);
    check(import(node, &first.url(), &[]), 1, &["is migrating a slot", "2 keys imported"]);
    drop(second);
    check(import(node, &first.url(), &[]), 1, &["(slots 8192-16383) were not read", "1 keys imported"]);
}
