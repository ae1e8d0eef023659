//! Deleting every key takes an explicit request: an empty prefix may be an unset variable.

use quorate::Client;
use quorate::client::ErrorKind;

use crate::support::Cluster;

#[tokio::test]
async fn an_empty_prefix_deletes_nothing_and_all_deletes_every_key() {
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let strong = Client::connect([node.address()]).await.expect("connects").strong();
    for (kind, route) in [(&[][..], "/api/v1/keys"), (&["strong"], "/api/v1/strong/keys")] {
        let cli = |arguments: &[&str]| node.cli(&[kind, arguments].concat());
        cli(&["put", "k", "1"]).expect("written");
        for query in ["", "?prefix=", "?prefix=&all=false", "?prefix=k&all=true"] {
            assert_eq!(node.request("DELETE", &format!("{route}{query}"), &[], b"").status, 400, "{route}{query}");
        }
        for flags in [&["--prefix", ""][..], &["--prefix", "k", "--all"], &["k", "--all"]] {
            let error = cli(&[&["delete", "--yes"], flags].concat()).expect_err("rejected");
            assert!(error.contains("--all"), "{error}");
        }
        assert_eq!(strong.delete_prefix("").await.map_err(|error| error.kind()), Err(ErrorKind::InvalidArgument));
        for flags in [&["--all"][..], &["--prefix", "", "--all"]] {
            assert_eq!(cli(&["get", "k"]).as_deref(), Ok("1\n"));
            cli(&[&["delete", "--yes"], flags].concat()).expect("deleted");
            cli(&["get", "k"]).expect_err("absent");
            cli(&["put", "k", "1"]).expect("written");
        }
    }
    assert_eq!(strong.delete_all().await.expect("deleted"), 1);
}
