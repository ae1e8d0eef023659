//! The HTTP/1.1 server: serves the connections of a listener, and times out idle ones. Independent of the routes.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::UPGRADE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_storage::locked;
use tokio::sync::watch;
use tower_service::Service as _;

use super::drain::Lingering;
use super::socket::{Busy, Watched};
use crate::http::common::body::Passed;
use crate::http::{Certified, ConnectionPermit};
use crate::limits::{HEAD_BYTES_MAX, HEAD_TIMEOUT, IDLE_MAX};
use crate::listener::{Activity, Connection, End, Ends, Listener};
use crate::loops::Loops;
use crate::memory::Memory;
use crate::security::tls::{Accepted, Tls};

/// During shutdown, a connection is closed after this long without progress.
const STILL_MAX: Duration = Duration::from_millis(500);

/// A request handler. Each connection has its own clone.
pub(crate) trait RequestHandler: Clone + Send + 'static {
    /// Handles a request.
    fn handle(&mut self, request: Request) -> impl Future<Output = Response> + Send;
}

impl RequestHandler for Router {
    async fn handle(&mut self, request: Request) -> Response {
        let Ok(response) = self.call(request).await;
        response
    }
}

/// The address of the client that has sent a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientAddress(pub(crate) SocketAddr);

/// A handler that adds the client's address to each request.
#[derive(Clone)]
struct Addressed<A>(A, SocketAddr);

impl<A: RequestHandler> RequestHandler for Addressed<A> {
    fn handle(&mut self, mut request: Request) -> impl Future<Output = Response> + Send {
        request.extensions_mut().insert(ClientAddress(self.1));
        self.0.handle(request)
    }
}

/// An HTTP server with a bound listener.
#[derive(Debug)]
pub(crate) struct Server(Listener);

impl Server {
    /// Binds the listener. Clients and nodes share `connections_max` connections; further ones wait.
    ///
    /// # Errors
    /// Fails if the address is in use or is not local.
    #[expect(clippy::unused_async, reason = "it needs a runtime, and callers await it")]
    pub(crate) async fn bind(address: SocketAddr, connections_max: usize, tls: Option<Tls>) -> io::Result<Self> {
        Listener::bind(address, connections_max, tls).map(Self)
    }

    /// Binds another listener that shares this one's connection limit.
    ///
    /// # Errors
    /// Fails like [`Self::bind`].
    #[expect(clippy::unused_async, reason = "it needs a runtime, and callers await it")]
    pub(crate) async fn beside(&self, address: SocketAddr) -> io::Result<Self> {
        self.0.beside(address).map(Self)
    }

    pub(crate) const fn listener(&self) -> &Listener {
        &self.0
    }

    /// Spreads the connections of this listener, and of those bound beside it later, over these event loops.
    pub(crate) fn spread_over(self, loops: Loops) -> Self {
        Self(self.0.spread_over(loops))
    }

    /// Charges the requests of this listener to `memory`.
    pub(crate) fn charging(self, memory: Arc<Memory>) -> Self {
        Self(self.0.charging(memory))
    }

    /// Accepts connections until `stop` is set. Then waits for the open ones to finish their current response and
    /// close.
    pub(crate) async fn run(self, routes: impl RequestHandler, stop: watch::Receiver<bool>) {
        let memory = self.0.memory();
        let announcing = tokio::spawn(async move { memory.announce_shortages().await });
        let serve = move |Connection { accepted, address, permit, ends, .. }| {
            serve(accepted, Addressed(routes, address), ConnectionPermit(permit), ends)
        };
        self.0.run(needs_tls(), stop, serve).await;
        announcing.abort();
    }
}

/// Returns the response to a client that connects to a TLS port without TLS.
fn needs_tls() -> Bytes {
    let body = r#"{"error":{"code":"invalid_argument","message":"this port requires TLS: use https, or quorate with --tls-ca","retryable":false}}"#;
    let length = body.len();
    let head = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n"
    );
    (head + body).into()
}

/// Returns once a request head or the idle connection times out. Uses one timer per connection, because a timer per
/// request would cost as much as reading its head.
async fn timed_out(activity: &Mutex<Activity>) {
    loop {
        let left = {
            let Activity { requests, head_since, since, .. } = &*locked(activity);
            match head_since {
                Some(begun) => HEAD_TIMEOUT.saturating_sub(begun.elapsed()),
                None if *requests == 0 => IDLE_MAX.saturating_sub(since.elapsed()).min(HEAD_TIMEOUT),
                None => HEAD_TIMEOUT,
            }
        };
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left).await;
    }
}

/// Returns once the connection has no request in flight, and the client has stopped receiving the last response.
async fn still(activity: &Mutex<Activity>) {
    loop {
        let quiet = {
            let activity = locked(activity);
            if activity.requests == 0 { activity.since.elapsed() } else { Duration::ZERO }
        };
        if quiet >= STILL_MAX {
            return;
        }
        tokio::time::sleep(STILL_MAX - quiet).await;
    }
}

async fn serve(accepted: Accepted, routes: impl RequestHandler, permit: ConnectionPermit, mut ends: Ends) {
    let Accepted { stream, is_certified } = accepted;
    let held = permit.clone();
    let activity = Activity::new();
    let seen = activity.clone();
    let service = service_fn(move |request: Request<Incoming>| {
        let mut routes = routes.clone();
        let busy = Arc::new(Busy::begin(seen.clone()));
        let (head, body) = request.into_parts();
        let body = match body.is_end_stream() {
            true => Body::empty(),
            false => Body::new(Lingering::new(body, &head.headers, busy.clone())),
        };
        let mut request = Request::from_parts(head, body);
        if request.headers().contains_key(UPGRADE) {
            // An upgraded connection outlives this function.
            request.extensions_mut().insert(permit.clone());
        }
        if is_certified {
            request.extensions_mut().insert(Certified);
        }
        async move {
            let response = routes.handle(request).await;
            if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                busy.upgrade();
            }
            // The request lasts until both its body and the response body are dropped.
            let pass = move |bytes| {
                let _held = &busy;
                bytes
            };
            Ok::<_, Infallible>(response.map(|body| Passed { body, pass }))
        }
    });
    let connection = http1::Builder::new()
        .header_read_timeout(None)
        // `Watched` rejects a longer head first.
        .max_buf_size(HEAD_BYTES_MAX + 1)
        // Some clients, such as `nc`, close their sending side after the request and then wait for the response.
        .half_close(true)
        .serve_connection(TokioIo::new(Watched::new(stream, activity.clone(), ends.memory.buffers.clone())), service)
        .with_upgrades();
    tokio::pin!(connection);
    // The set polls its one future only when that was woken, and not for each request.
    let mut ending = FuturesUnordered::from_iter([ends.wait(&activity, timed_out(&activity))]);
    let result = tokio::select! {
        // Let the connection make progress before checking whether to close it.
        biased;
        result = &mut connection => result,
        end = ending.next() => {
            if end != Some(End::Graceful) {
                return;
            }
            connection.as_mut().graceful_shutdown();
            tokio::select! {
                result = connection => result,
                () = still(&activity) => return,
            }
        }
    };
    if let Err(error) = result {
        tracing::trace!("a connection ended: {error}");
    }
    drop(held);
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::sync::{Notify, Semaphore};
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::limits::{CLIENT_MEMORY_DEFAULT, Shares};
    use crate::listener::{IDLE_MIN, stopped};
    use crate::memory::SHORTAGE_INTERVAL;

    fn memory() -> Arc<Memory> {
        Memory::new(Shares::of(CLIENT_MEMORY_DEFAULT, false))
    }

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n";

    fn router() -> Router {
        Router::new().route("/", get(async || "served"))
    }

    /// Sends `sent` on a new connection, and returns the time until the server closes it.
    async fn ended_after(sent: &[u8]) -> Duration {
        let (mut near, far) = tokio::io::duplex(65_536);
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.expect("open");
        let (_stop, stop) = watch::channel(false);
        let ends = Ends { stop, crowded: Arc::default(), memory: memory() };
        let accepted = Accepted { stream: Box::new(far), is_certified: false };
        tokio::spawn(serve(accepted, router(), ConnectionPermit(Arc::new(permit)), ends));
        near.write_all(sent).await.expect("it fits");
        let (begun, mut response) = (Instant::now(), Vec::new());
        timeout(IDLE_MAX * 2, near.read_to_end(&mut response)).await.expect("it ends").expect("reads");
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_heads_and_idle_connections_time_out() {
        let slow = &b"GET / HTTP/1.1\r\nHost: x\r\nX-Slow: "[..];
        let second = &[REQUEST, slow].concat()[..];
        // Load balancers keep connections for up to 600 s.
        let idle = Duration::from_secs(650);
        for (sent, limit) in [(&b""[..], idle), (REQUEST, idle), (b"GET / HT", HEAD_TIMEOUT), (slow, HEAD_TIMEOUT)] {
            let took = ended_after(sent).await;
            assert!(took.abs_diff(limit) < Duration::from_secs(1), "{took:?}");
        }
        assert!(ended_after(second).await <= IDLE_MAX + Duration::from_secs(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_shortage_closes_stalled_connections_and_no_others() {
        let unsent_body = &b"PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n"[..];
        // The bytes that the client sends, and whether a shortage of connections, or of memory, closes it.
        for (sent, expected) in [
            (unsent_body, [true, true]),
            (b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n", [true, true]),
            (b"GET / HT", [true, true]),
            (REQUEST, [true, false]),
            (b"GET /slow HTTP/1.1\r\nHost: x\r\n\r\n", [false, false]),
        ] {
            for (lacks_connections, is_closed) in [true, false].into_iter().zip(expected) {
                let (mut near, far) = tokio::io::duplex(1_024);
                let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.expect("open");
                let ((_stop, stop), crowded, memory) = (watch::channel(false), Arc::<Notify>::default(), memory());
                let ends = Ends { stop, crowded: crowded.clone(), memory: memory.clone() };
                let router = router()
                    .route("/large", get(async || "x".repeat(10_240)))
                    .route("/slow", get(std::future::pending::<()>));
                let accepted = Accepted { stream: Box::new(far), is_certified: false };
                let serving = tokio::spawn(serve(accepted, router, ConnectionPermit(Arc::new(permit)), ends));
                near.write_all(sent).await.expect("it fits");
                for _ in 0..8 {
                    tokio::time::sleep(SHORTAGE_INTERVAL).await;
                    if lacks_connections { crowded.notify_waiters() } else { memory.shortage.notify_waiters() }
                }
                assert_eq!(serving.is_finished(), is_closed, "{}", String::from_utf8_lossy(sent));
            }
        }
    }

    #[tokio::test]
    async fn idle_connections_are_closed_to_admit_new_ones() {
        let (router, started) = (router(), Arc::new(Notify::new()));
        let (begun, (release, wait)) = (started.clone(), watch::channel(false));
        let slow = get(async move || {
            begun.notify_one();
            stopped(&mut wait.clone()).await;
            "slow"
        });
        let server = Server::bind("127.0.0.1:0".parse().expect("an address"), 3, None).await.expect("binds");
        let address = server.0.socket.local_addr().expect("bound");
        let (_stop, stop) = watch::channel(false);
        tokio::spawn(server.run(router.route("/slow", slow), stop));
        let mut busy = TcpStream::connect(address).await.expect("connects");
        busy.write_all(b"GET /slow HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.expect("writes");
        started.notified().await;
        let mut idle = Vec::new();
        for _ in 0..2 {
            let mut stream = TcpStream::connect(address).await.expect("connects");
            stream.write_all(b"GET / HTTP/1.1\r\nX-Slow: ").await.expect("writes");
            idle.push(stream);
        }
        for _ in 0..5 {
            let mut stream = TcpStream::connect(address).await.expect("connects");
            stream.write_all(REQUEST).await.expect("writes");
            let mut response = [0; 12];
            let read = timeout(Duration::from_secs(20), stream.read_exact(&mut response)).await;
            read.expect("a slot is freed in time").expect("answered");
            assert_eq!(&response, b"HTTP/1.1 200");
            idle.push(stream);
        }
        // The connection with a request in flight stayed open.
        release.send(true).expect("the handler is waiting");
        let mut response = String::new();
        busy.read_to_string(&mut response).await.expect("answered");
        assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("slow"), "{response}");
    }

    #[tokio::test]
    async fn graceful_shutdown_finishes_responses_and_does_not_wait_for_idle_connections() {
        const BYTES: usize = 8 * 1_024 * 1_024;
        let server = Server::bind("127.0.0.1:0".parse().expect("an address"), 8, None).await.expect("binds");
        let address = server.0.socket.local_addr().expect("bound");
        let (stop, stopped) = watch::channel(false);
        let large = get(async || "x".repeat(BYTES));
        let running = tokio::spawn(server.run(router().route("/large", large), stopped));
        let _silent = TcpStream::connect(address).await.expect("connects");
        let mut served = TcpStream::connect(address).await.expect("connects");
        served.write_all(b"GET /large HTTP/1.1\r\nHost: x\r\n\r\n").await.expect("writes");
        let mut first = [0; 12];
        served.read_exact(&mut first).await.expect("it begins");
        stop.send(true).expect("it runs");
        let mut rest = Vec::new();
        served.read_to_end(&mut rest).await.expect("it ends");
        assert!(rest.len() > BYTES, "{} bytes", rest.len());
        timeout(Duration::from_secs(20), running).await.expect("in time").expect("it has not failed");
    }

    /// Reads a large response in chunks with pauses, during a connection shortage. Returns the bytes received.
    async fn taken_with_pauses(pause: Duration) -> usize {
        let (mut near, far) = tokio::io::duplex(1_024);
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.expect("open");
        let (_stop, stop) = watch::channel(false);
        let crowded = Arc::new(Notify::new());
        let ends = Ends { stop, crowded: crowded.clone(), memory: memory() };
        let router = Router::new().route("/", get(async || "x".repeat(10_240)));
        let accepted = Accepted { stream: Box::new(far), is_certified: false };
        let serving = tokio::spawn(serve(accepted, router, ConnectionPermit(Arc::new(permit)), ends));
        near.write_all(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.expect("it fits");
        let (mut part, mut taken) = ([0; 1_024], 0);
        loop {
            let count = near.read(&mut part).await.expect("reads");
            taken += count;
            if count == 0 {
                serving.await.expect("it ends");
                return taken;
            }
            // Let the server write what it can before time advances.
            tokio::task::yield_now().await;
            tokio::time::advance(pause).await;
            crowded.notify_waiters();
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_keeps_its_connection_but_a_stalled_one_does_not() {
        assert!(taken_with_pauses(IDLE_MIN / 2).await > 10_240);
        assert!(taken_with_pauses(IDLE_MIN * 2).await < 10_240);
    }
}
