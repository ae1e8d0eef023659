//! A minimal baseline for benchmarks: HTTP in front of a map, with W=2 and R=2 of three replicas over TCP. It has none
//! of a node's safety mechanisms: no causality tracking, membership or repair. `cargo xtask bench` measures it beside
//! real nodes on the same host, so that their results can be read as ratios. It is not shipped and must never hold real
//! data.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc as blocking};
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::get;
use axum::serve::ListenerExt as _;
use bytes::Bytes;
use clap::Parser;
use quorate_server::process::allocator::Allocator;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

/// The same allocator as the server's, so that it does not skew the comparison.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// The replication factor.
const REPLICAS: usize = 3;
/// The responses that a read or write needs.
const QUORUM: usize = 2;
/// The delay between attempts to connect to a process that is still starting.
const CONNECT_PAUSE: Duration = Duration::from_millis(20);

#[derive(Parser)]
struct Arguments {
    /// Address to serve clients on
    #[arg(long)]
    http: SocketAddr,
    /// Address to serve peers on
    #[arg(long)]
    listen: SocketAddr,
    /// Addresses of the peers
    #[arg(long, value_delimiter = ',', required = true)]
    peers: Vec<SocketAddr>,
    /// Sync every write to this file before acknowledging it; concurrent writes share one fdatasync
    #[arg(long)]
    journal: Option<PathBuf>,
}

#[derive(Clone, Serialize, Deserialize)]
enum Operation {
    Write { key: String, version: u64, value: Bytes },
    Read { key: String },
}

type Found = Option<(u64, Bytes)>;

/// A journal record, and what to do once it is durable.
type Entry = (Vec<u8>, Box<dyn FnOnce() + Send>);

/// The local replica.
struct Store {
    map: Mutex<HashMap<String, (u64, Bytes)>>,
    journal: Option<blocking::Sender<Entry>>,
}

/// A request that waits for its quorum.
struct Quorum {
    missing: usize,
    newest: Found,
    done: oneshot::Sender<Found>,
}

/// The requests that this process coordinates, by ID.
#[derive(Default)]
struct Waiting(Mutex<HashMap<u64, Quorum>>);

struct App {
    store: Arc<Store>,
    /// The queues of all processes, sorted by address; `None` is the local one.
    processes: Vec<Option<mpsc::UnboundedSender<(u64, Operation)>>>,
    waiting: Arc<Waiting>,
    next: AtomicU64,
}

/// One thread serves all connections: with more, requests would share fewer system calls, and cause more wake-ups.
#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let arguments = Arguments::parse();
    let store = Arc::new(Store { map: Mutex::default(), journal: arguments.journal.map(journal).transpose()? });
    let listener = TcpListener::bind(arguments.listen).await?;
    tokio::spawn(serve_peers(listener, store.clone()));
    let mut addresses: Vec<SocketAddr> = arguments.peers.into_iter().chain([arguments.listen]).collect();
    addresses.sort_unstable();
    let (mut processes, waiting) = (Vec::new(), Arc::<Waiting>::default());
    for address in addresses {
        processes.push(if address == arguments.listen { None } else { Some(connect(address, waiting.clone()).await?) });
    }
    let app = Router::new()
        .route("/ready", get(async || "{}"))
        .route("/api/v1/data/{key}", get(read).put(write))
        .with_state(Arc::new(App { store, processes, waiting, next: AtomicU64::new(0) }));
    // Accept clients only once all peers are connected.
    let clients = TcpListener::bind(arguments.http).await?.tap_io(|stream| drop(stream.set_nodelay(true)));
    axum::serve(clients, app).await
}

async fn write(State(app): State<Arc<App>>, Path(key): Path<String>, value: Bytes) -> (StatusCode, &'static str) {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let version = u64::try_from(since.as_nanos()).unwrap_or_default();
    // A copy, so that the map does not keep the connection's buffer alive.
    match app.coordinate(Operation::Write { key, version, value: Bytes::copy_from_slice(&value) }).await {
        Ok(_) => (StatusCode::OK, "{}"),
        Err(_) => (StatusCode::SERVICE_UNAVAILABLE, ""),
    }
}

async fn read(State(app): State<Arc<App>>, Path(key): Path<String>) -> Result<Bytes, StatusCode> {
    let found = app.coordinate(Operation::Read { key }).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    found.map(|(_, value)| value).ok_or(StatusCode::NOT_FOUND)
}

impl App {
    /// Sends a write to all replicas of its key, and a read to only a quorum of them, starting with the local one.
    fn coordinate(&self, operation: Operation) -> oneshot::Receiver<Found> {
        let (id, (done, quorum)) = (self.next.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        lock(&self.waiting.0).insert(id, Quorum { missing: QUORUM, newest: None, done });
        let (first, count) = (first_replica(operation.key(), self.processes.len()), self.processes.len());
        let mut replicas: [_; REPLICAS] = std::array::from_fn(|offset| &self.processes[(first + offset) % count]);
        replicas.sort_by_key(|process| process.is_some());
        let queried = if matches!(operation, Operation::Read { .. }) { QUORUM } else { REPLICAS };
        for process in &replicas[..queried] {
            match process {
                Some(peer) if peer.send((id, operation.clone())).is_ok() => {}
                Some(_) => drop(lock(&self.waiting.0).remove(&id)),
                None => {
                    let waiting = self.waiting.clone();
                    self.store.execute(operation.clone(), move |found| waiting.on_response(id, found));
                }
            }
        }
        quorum
    }
}

impl Waiting {
    fn on_response(&self, id: u64, found: Found) {
        let mut all = lock(&self.0);
        let Some(quorum) = all.get_mut(&id) else { return };
        (quorum.missing, quorum.newest) = (quorum.missing - 1, found.max(quorum.newest.take()));
        if quorum.missing == 0
            && let Some(Quorum { newest, done, .. }) = all.remove(&id)
        {
            drop(all);
            // The client may be gone.
            let _ = done.send(newest);
        }
    }
}

/// Returns the index of the key's first replica. All processes compute the same index.
fn first_replica(key: &str, processes: usize) -> usize {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
    usize::try_from(hash % u64::try_from(processes).expect("fits u64")).expect("fits usize")
}

impl Operation {
    fn key(&self) -> &str {
        match self {
            Self::Write { key, .. } | Self::Read { key } => key,
        }
    }
}

impl Store {
    fn execute(&self, operation: Operation, respond: impl FnOnce(Found) + Send + 'static) {
        let (key, version, value) = match operation {
            Operation::Read { key } => return respond(lock(&self.map).get(&key).cloned()),
            Operation::Write { key, version, value } => (key, version, value),
        };
        let record = postcard::to_allocvec(&(&key, version, &value)).expect("plain data");
        let mut map = lock(&self.map);
        let held = map.entry(key).or_default();
        if held.0 < version {
            *held = (version, value);
        }
        match &self.journal {
            Some(journal) => {
                journal.send((record, Box::new(|| respond(None)))).expect("the journal thread never exits");
            }
            None => respond(None),
        }
    }
}

/// Spawns the group-commit thread, which writes queued records, syncs them and responds.
fn journal(path: PathBuf) -> io::Result<blocking::Sender<Entry>> {
    let mut file = File::create(path)?;
    let (sender, entries) = blocking::channel::<Entry>();
    // Responses are sent from a task, so that each fsync wakes the runtime once.
    let runtime = tokio::runtime::Handle::current();
    std::thread::Builder::new().name("journal".into()).spawn(move || {
        while let Ok(first) = entries.recv() {
            let (records, responses): (Vec<_>, Vec<_>) = std::iter::once(first).chain(entries.try_iter()).unzip();
            file.write_all(&records.concat()).and_then(|()| file.sync_data()).expect("the journal is writable");
            runtime.spawn(async move { responses.into_iter().for_each(|respond| respond()) });
        }
    })?;
    Ok(sender)
}

/// Connects to a peer, and returns the queue for its requests.
async fn connect(address: SocketAddr, waiting: Arc<Waiting>) -> io::Result<mpsc::UnboundedSender<(u64, Operation)>> {
    let stream = loop {
        match TcpStream::connect(address).await {
            Ok(stream) => break stream,
            Err(_) => sleep(CONNECT_PAUSE).await,
        }
    };
    stream.set_nodelay(true)?;
    let (from, to) = stream.into_split();
    let (requests, outgoing) = mpsc::unbounded_channel();
    tokio::spawn(send_all(to, outgoing));
    tokio::spawn(async move {
        let mut from = BufReader::new(from);
        while let Ok((id, found)) = receive(&mut from).await {
            waiting.on_response(id, found);
        }
        // Fail the pending requests, so that no caller hangs.
        lock(&waiting.0).clear();
    });
    Ok(requests)
}

async fn serve_peers(listener: TcpListener, store: Arc<Store>) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let (from, to) = stream.into_split();
        let (responses, outgoing) = mpsc::unbounded_channel();
        tokio::spawn(send_all(to, outgoing));
        let store = store.clone();
        tokio::spawn(async move {
            let mut from = BufReader::new(from);
            while let Ok((id, operation)) = receive::<(u64, Operation)>(&mut from).await {
                let responses = responses.clone();
                store.execute(operation, move |found| drop(responses.send((id, found))));
            }
        });
    }
}

/// Writes messages as they arrive. Messages that are queued together share one system call.
async fn send_all<T: Serialize>(
    mut to: impl AsyncWrite + Unpin,
    mut messages: mpsc::UnboundedReceiver<T>,
) -> io::Result<()> {
    let (mut batch, mut bytes) = (Vec::new(), Vec::new());
    while messages.recv_many(&mut batch, usize::MAX).await > 0 {
        for message in batch.drain(..) {
            let encoded = postcard::to_allocvec(&message).expect("plain data");
            bytes.extend(u32::try_from(encoded.len()).expect("a small message").to_be_bytes());
            bytes.extend_from_slice(&encoded);
        }
        to.write_all(&bytes).await?;
        bytes.clear();
    }
    Ok(())
}

async fn receive<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let length = usize::try_from(from.read_u32().await?).expect("32 bits");
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes).await?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
