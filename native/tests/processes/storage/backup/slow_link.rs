//! Backup and restore through a link of 1 Mbit/s with a round trip of 200 ms.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::Client;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

use crate::support::{Cluster, into_result, quorate, run};

const BYTE_TIME: Duration = Duration::from_micros(8);
const DELAY: Duration = Duration::from_millis(100);

/// The time at which a link's queue is empty, and the bytes that it has carried in both directions.
type Link = Arc<Mutex<(Instant, usize)>>;

/// Forwards one direction of a connection. The queue has no limit, so a sender sees nothing of its progress.
async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, link: Link) {
    let (queue, mut queued) = tokio::sync::mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((due, bytes)) = queued.recv().await {
            sleep_until(due).await;
            let _ = to.write_all(&bytes).await;
        }
    });
    let mut buffer = [0; 4_096];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        let (empty_at, bytes) = &mut *link.lock().expect("no panic");
        *empty_at = Instant::now().max(*empty_at) + BYTE_TIME * u32::try_from(count).expect("small");
        *bytes += count;
        let _ = queue.send((*empty_at + DELAY, buffer[..count].to_vec()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_crosses_a_slow_link_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let endpoint = listener.local_addr().expect("bound").to_string();
    let (source, target) = (Cluster::start(1, &[]), Cluster::start(1, &["--advertise", &endpoint]));
    let link = Link::new((Instant::now(), 0).into());
    let (shared, address) = (link.clone(), target.nodes[0].address());
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let (near, far) = (near.into_split(), TcpStream::connect(&address).await.expect("connects").into_split());
            tokio::spawn(forward(near.0, far.1, shared.clone()));
            tokio::spawn(forward(far.0, near.1, shared.clone()));
        }
    });
    // The large value takes longer than an attempt's timeout, and so do the others together.
    let sizes = [300_000, 50_000, 50_000, 50_000, 50_000, 50_000, 50_000];
    let client = Client::connect(source.addresses()).await.expect("connects");
    for (key, size) in sizes.into_iter().enumerate() {
        client.put(&key.to_string(), json!("x".repeat(size))).await.expect("written");
    }
    let file = source.nodes[0].directory.with_extension("backup");
    super::backup(&source.nodes[0], &file).expect("saved");
    for command in ["restore", "backup"] {
        let output = into_result(run(quorate(&[command, "--endpoint", &endpoint]).arg(&file))).expect(command);
        let bytes = std::mem::take(&mut link.lock().expect("no panic").1);
        assert!(output.starts_with("7 keys") && bytes < sizes.iter().sum::<usize>() * 5 / 4, "{output}: {bytes} bytes");
    }
}
