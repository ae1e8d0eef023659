//! Batch operations. Each key has its own result.

use quorate_client::Client;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run(&Client::connect(["127.0.0.1:8081", "127.0.0.1:8082"]).await?).await
}

pub(crate) async fn run(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
    let prices = [("price:apple", 120), ("price:pear", 140), ("price:plum", 90)];
    for outcome in client.put_many(prices.map(|(key, price)| (key, serde_json::json!(price)))).await {
        outcome?;
    }
    let mut sum = 0;
    for found in client.get_many(prices.map(|(key, _)| key)).await {
        if let Some(price) = found?.value()? {
            sum += price.parse::<u32>()?;
        }
    }
    assert_eq!(sum, 350);
    for outcome in client.delete_many(["price:plum"]).await {
        outcome?;
    }
    Ok(())
}
