//! Uses what 3bf6d2e added to the client and the core.

use quorate_client::{Client, Feed, FeedEvent};
use quorate_core::prefetch::Prefetch;
use quorate_core::shard::Shard;
use quorate_core::sim::{Mode, REGION_SEEDS, Schedule};
use quorate_core::strong::Strong;

type Error = Box<dyn std::error::Error>;

/// Reads until the feed has reported a key and then a checkpoint, and returns the cursor.
async fn cursor_after(mut feed: Feed, key: &str, is_deleted: bool) -> Result<String, Error> {
    let mut is_reported = false;
    loop {
        match feed.next().await.expect("an endless stream")? {
            FeedEvent::Key(state) => is_reported |= state.key == key && state.is_deleted == is_deleted,
            FeedEvent::Checkpoint { cursor, .. } if is_reported => return Ok(cursor),
            _ => {}
        }
    }
}

pub(crate) async fn client(endpoint: &str) -> Result<(), Error> {
    let client = Client::connect([endpoint]).await?;
    let prices = [("price/tea", "3"), ("price/coffee", "4"), ("price/milk", "1")];
    assert!(client.put_many(prices).await.iter().all(Result::is_ok));
    let mut keys = client.sorted_keys("price/", "price/d"..);
    for expected in [Some("price/milk"), Some("price/tea"), None] {
        assert_eq!(keys.next().await.transpose()?.as_deref(), expected);
    }
    let cursor = cursor_after(client.follow("price/", None), "price/tea", false).await?;
    client.in_all_regions().delete_many(["price/tea"]).await.remove(0)?;
    cursor_after(client.follow("price/", Some(&cursor)), "price/tea", true).await?;
    Ok(())
}

pub(crate) fn core() {
    assert_eq!(Schedule::swarm(REGION_SEEDS.start, Mode::Crdt).judge().violations, []);
}

/// `core_api.rs` omits methods with a `where` clause.
fn enable_prefetch<S: Prefetch>(shard: &mut Shard<S>, strong: &mut Strong<S>) {
    shard.enable_prefetch();
    strong.enable_prefetch();
}
