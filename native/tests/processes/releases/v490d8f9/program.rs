//! Uses the client and the core as 490d8f9 offered them.

use std::time::Duration;

use quorate::Client;
use quorate::client::{ClientOptions, Context, Error, ErrorKind, Found, Quorum, ReadOptions, Value, WriteOptions};
use quorate_core::id::Key;
use quorate_core::sim::{Action, ClientOperation, RequestOptions, Setting, World, node_name};

pub(crate) async fn client(endpoint: &str) -> Result<(), Box<dyn std::error::Error>> {
    let options = ClientOptions { token: None, tls: None, timeout: Duration::from_secs(60) };
    let client = Client::connect_with([endpoint], options).await?;
    let seen: Context = client.put("cart", Value::json(&["milk"])?).await?;
    assert_eq!(client.get("cart").await?.value().expect("a value").parse::<Vec<String>>()?, ["milk"]);
    let after = |context| WriteOptions { context: Some(context), w: None, pw: None, strict: true, timeout: None };
    for item in ["eggs", "tea"] {
        client.put_with("cart", item, after(seen.clone())).await?;
    }
    let one = ReadOptions { r: Some(Quorum::Count(1)), pr: None, timeout: None };
    let Found { values, context, .. } = client.get_with("cart", one).await?;
    assert_eq!(values.len(), 2);
    client.delete_with("cart", after(context)).await?;
    assert!(client.get("cart").await?.values.is_empty());
    let error: Error = client.delete(&"long".repeat(300)).await.expect_err("the key is too long");
    let _: ErrorKind = error.kind();
    assert!(!error.may_appear());
    Ok(())
}

pub(crate) fn core() {
    let mut world = World::new(&Setting { nodes: 3, ..Setting::default() });
    world.run_until(world.now() + Duration::from_secs(3));
    let operation = ClientOperation::Put { key: Key::new("cart").expect("a key"), value: "1".into(), informed: false };
    let options = RequestOptions::default();
    world.apply(&Action::Client { client: "client".into(), node: node_name(0), operation, options });
    world.run_until(world.now() + Duration::from_secs(3));
    let verdict = world.conclude();
    assert_eq!((verdict.violations.len(), verdict.tally.outcomes["written"]), (0, 1));
}
