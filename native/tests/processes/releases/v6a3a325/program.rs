//! Uses what 6a3a325 added to the client and the core.

use std::time::Duration;

use quorate::Client;
use quorate::client::strong::{Attempt, Change, Entry, Expected, Outcome, Transaction, Written};
use quorate_core::id::Key;
use quorate_core::request::{Operation, Request};

pub(crate) async fn client(endpoint: &str) -> Result<(), Box<dyn std::error::Error>> {
    let (client, hour) = (Client::connect([endpoint]).await?, Duration::from_secs(3_600));
    assert!(client.put_many([("fruit:a", "apple"), ("fruit:p", "pear")]).await.iter().all(Result::is_ok));
    client.delete_many(["fruit:p"]).await.remove(0)?;
    assert!(client.get_many(["fruit:a"]).await.remove(0)?.value().is_some());
    assert_eq!(client.keys("fruit:").next().await.transpose()?.as_deref(), Some("fruit:a"));

    let strong = client.strong();
    let mut changes = strong.watch("colour", None).await?;
    let Written { revision, .. } = strong.put_for("colour", "red", hour).await?;
    let Change { keys, .. } = changes.next().await?;
    assert_eq!(keys.len(), 1);
    let _: Attempt = strong.put_if("colour", "green", Expected::Revision(revision)).await?;
    let entry: Entry = strong.list("colour").next().await.expect("a key")?;
    assert!(entry.revision > revision && entry.created_revision == revision);
    let _ = async |transaction: Transaction| strong.transaction(&transaction).await.map(|done: Outcome| done.succeeded);
    assert!(strong.delete("colour").await? && strong.get("colour").await?.is_none());
    let lock = strong.lock("job", hour).await?;
    assert!(lock.is_held() && lock.fencing_token() > revision && strong.try_lock("job", hour).await?.is_none());
    assert!(lock.release().await?);
    Ok(())
}

pub(crate) fn core() {
    let value = quorate_core::value::Value::json("1");
    let request = Request { ttl_s: Some(60), ..Request::write(Key::new("cart").expect("a key"), Some(value), None) };
    assert!(matches!(request.operation, Operation::Write { context: None, .. }));
}
