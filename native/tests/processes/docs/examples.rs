//! Runs the examples of the client's documentation, and checks that the manual's Rust examples compile: each of those is
//! part of a function in this file.

#[expect(dead_code, reason = "their `main` uses fixed ports")]
#[path = "../../../client/examples"]
mod documented {
    pub(super) mod feed;
    pub(super) mod lock;
    pub(super) mod many;
    pub(super) mod siblings;
    pub(super) mod transaction;
    pub(super) mod watch;
}

use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_client::strong::{Attempt, Expected, KeyEvent};
use quorate_client::{Change, ErrorKind, FeedEvent};

use crate::support::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_of_the_client_work_repeatedly() -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::start(3, &[]);
    let client = quorate_client::Client::connect(cluster.addresses()).await?;
    crate::eventual::changes::retain(&cluster, "1h");
    for _ in 0..2 {
        documented::siblings::run(&client).await?;
        documented::feed::run(&client).await?;
        documented::many::run(&client).await?;
        documented::transaction::run(&client).await?;
        documented::lock::run(&client).await?;
        documented::watch::run(&client).await?;
    }
    Ok(())
}

#[rustfmt::skip]
#[expect(dead_code, unused_variables, reason = "it uses fixed ports, so it is only compiled")]
async fn examples(clean: impl AsyncFn(u64) -> Result<(), Box<dyn Error>>) -> Result<(), Box<dyn Error>> {
    let client = quorate_client::Client::connect(["127.0.0.1:8081", "127.0.0.1:8082"]).await?;
    client.put("greeting", "hello").await?;
    let found = client.get("greeting").await?;
    let mut keys = client.keys("user:");
    while let Some(key) = keys.next().await {
        println!("{}", key?);
    }
    let mut feed = client.follow("user:", None);
    while let Some(event) = feed.next().await {
        println!("{:?}", event?);
    }
    let written = client.put_many([("apple", "red"), ("pear", "green")]).await;
    let found = client.get_many(["apple", "pear"]).await;
    client.delete_many(["pear"]).await;
    let visits = client.increment("visits", 1).await?;
    client.insert("cart", ["milk", "eggs"]).await?;
    client.set_fields("user:1", [("name", "Ada")]).await?;
    client.change("cart", Change::remove(["eggs"]).and_expire(Duration::from_secs(3600))).await?;
    let cart = client.get_set("cart").await?;
    let results = client.change_many([("apple", Change::increment(1)), ("pear", Change::increment(2))]).await;
    let strong = client.strong();
    strong.put_if("color", "green", Expected::Revision(1)).await?;
    let lock = strong.lock("jobs/cleaner", Duration::from_secs(10)).await?;
    clean(lock.fencing_token()).await?;
    lock.release().await?;
    Ok(())
}

/// Uses the names that the manual shows outside its examples: in sentences, tables and comments.
#[expect(dead_code, reason = "it is only compiled")]
async fn names(client: quorate::Client) -> Result<(), quorate::client::Error> {
    let _ = (client.sorted_keys("user:", "user:1".."user:5"), client.sorted_keys("user:", ..));
    client.expire("cart", Duration::from_secs(1)).await?;
    client.persist("cart").await?;
    match client.in_all_regions().get("cart").await {
        Ok(found) => drop((found.value()?, &found.values, &found.context)),
        Err(error) => drop((error.may_appear(), error.kind() == ErrorKind::WrongCluster)),
    }
    let event = client.follow("user:", None).next().await;
    let _ = matches!(event, Some(Ok(FeedEvent::Reset | FeedEvent::Key(_) | FeedEvent::Checkpoint { .. })));
    let strong = client.strong();
    let attempt = strong.put_if("color", "green", Expected::Revision(1)).await?;
    let _ = matches!(attempt, Attempt::Written { .. } | Attempt::Refused { .. });
    strong.delete_prefix("jobs/").await?;
    strong.delete_all().await?;
    let event = strong.watch("jobs/", None).await?.next_event().await?;
    let _ = matches!(event.keys[0], KeyEvent::Put(_) | KeyEvent::Deleted(_) | KeyEvent::Expired(_));
    Ok(())
}

/// Returns the code without comments and indentation.
fn code(text: &str) -> String {
    text.lines().map(|line| line.split(" //").next().unwrap_or_default().trim()).collect::<Vec<_>>().join("\n")
}

#[test]
fn every_rust_example_of_the_manual_is_compiled() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let pages = fs::read_dir(root.join("docs")).expect("lists").map(|entry| entry.expect("reads").path());
    let (compiled, mut count) = (code(include_str!("examples.rs")), 0);
    for page in pages.filter(|path| path.is_file()).chain([root.join("README.md")]) {
        for rest in fs::read_to_string(&page).expect("text").split("```rust\n").skip(1) {
            let block = rest.split("\n```").next().unwrap_or_default();
            assert!(
                compiled.contains(&code(block)),
                "copy this block of {} into examples.rs:\n{block}",
                page.display()
            );
            count += 1;
        }
    }
    assert!(count > 0, "the manual has examples");
}
