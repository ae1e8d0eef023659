//! Uses what 09c4ff0 added to the client and the core.

use std::time::Duration;

use quorate_client::{Change, Client};
use quorate_core::sim::{Mode, Schedule};

pub(crate) async fn client(endpoint: &str) -> Result<(), Box<dyn std::error::Error>> {
    let (client, hour) = (Client::connect([endpoint]).await?, Duration::from_secs(3_600));
    assert_eq!(client.increment("visits", 2).await?, 2);
    client.change_many([("visits", Change::increment(3))]).await.remove(0)?;
    assert_eq!(client.get_counter("visits").await?, 5);
    assert_eq!(client.insert("tags", ["a", "b", "c"]).await?, 3);
    assert_eq!(client.remove("tags", ["a"]).await?, 1);
    client.change("tags", Change::remove(["b"]).and_expire(hour)).await?;
    assert!(client.get_set("tags").await?.iter().eq(["c"]));
    assert!(client.persist("tags").await? && client.expire("tags", hour).await?);
    client.set_fields("settings", [("theme", "dark")]).await?;
    assert_eq!(client.get_map::<String>("settings").await?["theme"], "dark");
    Ok(())
}

pub(crate) fn core() {
    assert_eq!(Schedule::swarm(1, Mode::Crdt).judge().violations, []);
}
