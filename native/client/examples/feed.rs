//! A cache of the eventual keys below a prefix. The cluster needs `quorate layout apply --feed-retention 24h`.

use std::collections::BTreeMap;
use std::error::Error;

use quorate_client::{Client, FeedEvent};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    run(&Client::connect(["127.0.0.1:8081", "127.0.0.1:8082"]).await?).await
}

pub(crate) async fn run(client: &Client) -> Result<(), Box<dyn Error>> {
    client.put("price/tea", "3.50").await?;
    let (mut feed, mut cache) = (client.follow("price/", None), BTreeMap::new());
    while let Some(event) = feed.next().await {
        match event? {
            FeedEvent::Reset => cache.clear(),
            FeedEvent::Key(state) if state.is_deleted => drop(cache.remove(&state.key)),
            FeedEvent::Key(state) => drop(cache.insert(state.key, state.values)),
            FeedEvent::Checkpoint { .. } if cache.contains_key("price/tea") => drop(client.delete("price/tea").await?),
            _ => break,
        }
    }
    assert!(!cache.contains_key("price/tea"));
    Ok(())
}
