//! Tests of peer connections over loopback sockets.

use std::path::PathBuf;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::IntoResponse as _;
use axum::routing::get;
use hyper::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::handshake::{Hello, Offer};
use super::*;
use crate::security::revocations::Revocations;
use crate::security::tokens::Tokens;

/// A receiver that forwards every message. It treats `bad` as malformed, and blocks the connection on `stuck`.
struct Collector {
    messages: mpsc::Sender<(NodeId, Bytes)>,
    refusals: mpsc::Sender<String>,
    /// The node of each version report.
    reported: Mutex<Vec<NodeId>>,
}

impl Receive for Collector {
    async fn receive(&self, from: &NodeId, lane: Lane, frames: Vec<Bytes>, _: &Objection) -> Result<(), String> {
        assert!(matches!(lane, Lane::Membership | Lane::Data | Lane::View), "earlier releases know no other lane");
        for frame in frames {
            if frame == "stuck" {
                std::future::pending::<()>().await;
            }
            if frame == "bad" {
                return Err("malformed message".into());
            }
            self.messages.send((from.clone(), frame)).await.map_err(|_| "the test is over")?;
        }
        Ok(())
    }

    async fn max_version(&self, node: &NodeId, _: ClusterVersion) {
        locked(&self.reported).push(node.clone());
    }

    async fn refused(&self, _: &NodeId, _: &Address, reason: &str) {
        self.refusals.send(reason.into()).await.expect("the test listens");
    }
}

struct TestNode {
    peers: Peers<Collector>,
    id: NodeId,
    address: Address,
    messages: mpsc::Receiver<(NodeId, Bytes)>,
    refusals: mpsc::Receiver<String>,
}

/// Writes a file that lasts as long as the test's runtime, because a node reloads its credentials.
fn file(content: &str) -> PathBuf {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, content).expect("writes");
    let path = file.path().to_owned();
    tokio::spawn(async move {
        let _file = file;
        std::future::pending::<()>().await;
    });
    path
}

impl TestNode {
    async fn start(name: &str, cluster: &str) -> Self {
        Self::with_secret(name, cluster, None).await
    }

    async fn in_cluster(name: &str, id: u128) -> Self {
        let node = Self::start(name, "c").await;
        node.peers.set_cluster(Some(ClusterId(id)));
        node
    }

    async fn with_secret(name: &str, cluster: &str, secret: Option<&str>) -> Self {
        Self::with_credentials(name, cluster, secret, None).await
    }

    /// Starts a node with this tokens file, unless it is empty, in a cluster at version `needed`.
    async fn with_tokens(name: &str, lines: &str, needed: ClusterVersion) -> Self {
        let tokens =
            (!lines.is_empty()).then(|| Tokens::watch(file(lines), None, Revocations::default()).expect("good"));
        let node = Self::with_credentials(name, "c", None, tokens).await;
        node.peers.set_needed(needed);
        node
    }

    /// Sends a message to another node; returns the reason if it is rejected.
    async fn reaches(&mut self, other: &mut Self) -> Result<(), String> {
        self.peers.contact(other.address.clone(), "hello".into());
        tokio::select! {
            _ = other.next() => Ok(()),
            refusal = self.refusals.recv() => Err(refusal.expect("open")),
        }
    }

    async fn with_credentials(name: &str, cluster: &str, secret: Option<&str>, tokens: Option<Arc<Tokens>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address: Address = listener.local_addr().expect("bound").to_string().parse().expect("good");
        let id: NodeId = name.parse().expect("a good name");
        let identity = PeerIdentity {
            node: id.clone(),
            cluster: cluster.parse().expect("a good name"),
            address: address.clone(),
            instance: listener.local_addr().expect("bound").port().into(),
        };
        let secret = secret.map(|secret| Secret::watch(file(secret), Revocations::default()).expect("good"));
        let (messages_in, messages) = mpsc::channel(1_000);
        let (refusals_in, refusals) = mpsc::channel(1_000);
        let collector = Collector { messages: messages_in, refusals: refusals_in, reported: Mutex::default() };
        let credentials = PeerCredentials { secret, tokens, ..PeerCredentials::default() };
        let peers = Peers::new(identity, credentials, collector, &Loops::current());
        let acceptor = peers.clone();
        let accept = async move |mut request: Request| {
            upgrade(&acceptor, &mut request, ()).unwrap_or_else(|| StatusCode::UPGRADE_REQUIRED.into_response())
        };
        let router = Router::new().route(PATH, get(async move |request: Request| accept(request).await));
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { peers, id, address, messages, refusals }
    }

    async fn next(&mut self) -> (NodeId, Bytes) {
        timeout(Duration::from_secs(10), self.messages.recv()).await.expect("in time").expect("open")
    }

    fn knows(&self, other: &Self) {
        self.peers.set_address(other.id.clone(), other.address.clone());
        self.peers.set_trusted([(other.id.clone(), other.address.clone())].into());
    }
}

#[tokio::test]
async fn messages_arrive_in_order_on_both_lanes_and_both_ways() {
    let (mut one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    one.knows(&other);
    other.knows(&one);
    for number in 0..500_u32 {
        one.peers.send(&other.id, Lane::Data, vec![number.to_be_bytes().to_vec().into()]);
    }
    for number in 0..500_u32 {
        assert_eq!(other.next().await, (one.id.clone(), number.to_be_bytes().to_vec().into()));
    }
    one.peers.send(&other.id, Lane::Membership, vec!["hello".into()]);
    assert_eq!(other.next().await, (one.id.clone(), "hello".into()));
    other.peers.contact(one.address.clone(), "stranger".into());
    assert_eq!(one.next().await, (other.id.clone(), "stranger".into()));
}

#[tokio::test]
async fn a_blocked_lane_delays_no_other() {
    let (one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    one.knows(&other);
    for lane in [Lane::Data, Lane::Strong, Lane::Log, Lane::Raft] {
        one.peers.send(&other.id, lane, vec!["passes".into(), "stuck".into()]);
        assert_eq!(other.next().await.1, "passes", "{lane:?}");
    }
}

#[tokio::test]
async fn a_message_of_many_megabytes_arrives_intact() {
    let (one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    one.knows(&other);
    let large: Bytes = (0..20_000_000_u32).map(|index| index.to_le_bytes()[index as usize % 4]).collect();
    one.peers.send(&other.id, Lane::Data, vec![large.clone()]);
    assert!(other.next().await.1 == large);
}

#[tokio::test]
async fn unsendable_messages_are_dropped_and_counted_and_the_link_recovers() {
    let (one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    one.peers.send(&other.id, Lane::Data, vec!["address unknown".into()]);
    assert_eq!(one.peers.counters().dropped.load(Ordering::Relaxed), 1);
    one.peers.send(&other.id, Lane::Data, vec![vec![0; 5_000_000].into()]);
    one.peers.set_address(other.id.clone(), "127.0.0.1:1".parse().expect("good"));
    one.peers.send(&other.id, Lane::Data, vec!["nobody listens".into()]);
    one.knows(&other);
    one.peers.send(&other.id, Lane::Membership, vec![vec![0; 5_000_000].into()]);
    one.peers.send(&other.id, Lane::Membership, vec!["fits".into()]);
    assert_eq!(other.next().await.1, "fits");
    let all_counted = async {
        while one.peers.counters().dropped.load(Ordering::Relaxed) < 4 {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(10), all_counted).await.expect("counted in time");
}

#[tokio::test]
async fn a_malformed_message_closes_only_its_connection() {
    let (one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    one.knows(&other);
    one.peers.send(&other.id, Lane::Data, vec!["bad".into()]);
    // The link reconnects. Messages sent in the meantime may be lost.
    let until_through = async {
        loop {
            one.peers.send(&other.id, Lane::Data, vec!["good".into()]);
            tokio::select! {
                message = other.messages.recv() => return message.expect("open"),
                () = tokio::time::sleep(Duration::from_millis(20)) => {}
            }
        }
    };
    let (_, message) = timeout(Duration::from_secs(10), until_through).await.expect("in time");
    assert_eq!(message, "good");
    assert_eq!(other.peers.counters().malformed.load(Ordering::Relaxed), 1);
}

/// Proxies connections to a node. Each message on the returned channel stalls the open connections without closing
/// them, like TCP's backoff after a partition.
async fn proxy(to: Address) -> (Address, mpsc::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string().parse().expect("good");
    let (stall, mut stalls) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut stalled = Vec::new();
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(to.as_str()).await.expect("the node listens");
            tokio::select! {
                biased;
                _ = stalls.recv() => stalled.push((near, far)),
                _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
            }
        }
    });
    (address, stall)
}

#[tokio::test]
async fn a_stalled_connection_is_replaced() {
    let (one, mut other) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    let (address, stall) = proxy(other.address.clone()).await;
    one.peers.set_address(other.id.clone(), address);
    for round in ["first connection", "second", "third"] {
        let until_through = async {
            loop {
                one.peers.send(&other.id, Lane::Data, vec![round.into()]);
                let received = timeout(Duration::from_millis(20), other.messages.recv()).await;
                if received.is_ok_and(|message| message.expect("open").1 == round) {
                    break;
                }
            }
        };
        timeout(Duration::from_secs(60), until_through).await.expect(round);
        stall.send(()).await.expect("the proxy runs");
    }
}

/// `copies.rs` and `join.rs` in `core/src/node` parse the start of these texts.
#[tokio::test]
async fn nodes_of_other_clusters_and_duplicate_names_are_rejected_with_the_reason() {
    let mut node = TestNode::start("a", "red").await;
    let taken = format!("the name a is taken by the node at {}: ", node.address);
    for (name, cluster, start, flag) in
        [("b", "blue", "it belongs to cluster red", "--cluster"), ("a", "red", taken.as_str(), "--node-id")]
    {
        let reason = TestNode::start(name, cluster).await.reaches(&mut node).await.expect_err("rejected");
        assert!(reason.starts_with(start) && reason.contains(flag), "{reason}");
    }
}

#[tokio::test]
async fn a_node_of_another_cluster_is_received_but_not_taken_for_the_member_of_its_name() {
    let (mut node, mut member) = (TestNode::in_cluster("a", 1).await, TestNode::in_cluster("b", 1).await);
    node.knows(&member);
    for (name, is_member_connected) in [("b", false), ("b", true), ("a", true)] {
        let mut foreign = TestNode::in_cluster(name, 2).await;
        locked(&node.peers.0.receiver.reported).clear();
        foreign.knows(&node);
        foreign.peers.send(&node.id, Lane::View, vec!["view".into()]);
        foreign.peers.flushed().await;
        assert_eq!((foreign.reaches(&mut node).await, node.reaches(&mut foreign).await), (Ok(()), Ok(())));
        assert_eq!(node.peers.is_connected(&member.id), is_member_connected);
        assert!(!locked(&node.peers.0.receiver.reported).contains(&member.id));
        assert_eq!(member.reaches(&mut node).await, Ok(()));
        assert!(node.messages.is_empty(), "the live view gets nothing");
    }
    assert!(TestNode::in_cluster("b", 1).await.reaches(&mut node).await.is_err(), "a copy is still rejected");
}

#[tokio::test]
async fn connections_follow_a_node_into_another_cluster() {
    let (mut one, mut other) = (TestNode::in_cluster("a", 1).await, TestNode::start("b", "c").await);
    for (cluster, is_connected) in [(None, true), (Some(2), false), (Some(1), true), (Some(3), false)] {
        other.peers.set_cluster(cluster.map(ClusterId));
        assert_eq!((other.reaches(&mut one).await, one.reaches(&mut other).await), (Ok(()), Ok(())));
        let connected = [one.peers.is_connected(&other.id), other.peers.is_connected(&one.id)];
        assert_eq!(connected, [is_connected; 2], "{cluster:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_closed_only_if_it_should_carry_keepalives() {
    let node = TestNode::start("a", "c").await;
    for (lane, is_closed) in [(Lane::Data, false), (Lane::Membership, true)] {
        let ((mut near, far), hello) = (tokio::io::duplex(4_096), Hello { lane, ..Hello::example("b", 1, "b:1") });
        frame::write(&mut near, &handshake::encode(&hello)).await.expect("writes");
        let offer = offer(ClusterVersion::NEWEST);
        let served = timeout(Duration::from_secs(120), node.peers.0.clone().serve(far, offer)).await;
        assert_eq!(served.is_ok(), is_closed, "{lane:?}");
    }
}

#[tokio::test]
async fn only_nodes_with_the_same_secret_connect() {
    let secrets = [None, Some("one secret of many"), Some("another one of many")];
    for (opener, accepter) in secrets.into_iter().flat_map(|one| secrets.map(|other| (one, other))) {
        let mut one = TestNode::with_secret("a", "c", opener).await;
        let mut other = TestNode::with_secret("b", "c", accepter).await;
        one.peers.contact(other.address.clone(), "hello".into());
        let outcome = tokio::select! {
            received = other.next() => Ok(received),
            refusal = one.refusals.recv() => Err(refusal.expect("open")),
        };
        match outcome {
            Ok(received) => {
                assert_eq!(received, (one.id.clone(), "hello".into()));
                assert_eq!(opener, accepter);
            }
            Err(reason) => {
                assert!(opener != accepter && reason.contains("--peer-secret-file"), "{reason}");
                assert!(!reason.contains("of many"), "{reason}");
            }
        }
    }
}

const ADMIN: &str = "admin aaaaaaaaaaaaaaaa\nwrite wwwwwwwwwwwwwwww";

#[tokio::test]
async fn a_node_with_tokens_admits_only_members_and_holders_of_an_admin_token() {
    const NO_ADMIN: &str = "write wwwwwwwwwwwwwwww prefix=a\nread rrrrrrrrrrrrrrrr";
    for (own, others, member_key, is_admitted) in [
        (ADMIN, ADMIN, None, true),
        (ADMIN, "admin bbbbbbbbbbbbbbbb\nadmin aaaaaaaaaaaaaaaa", None, true),
        (ADMIN, "", None, false),
        (ADMIN, "admin bbbbbbbbbbbbbbbb", None, false),
        (ADMIN, "admin wwwwwwwwwwwwwwww", None, false),
        (ADMIN, "admin bbbbbbbbbbbbbbbb", Some(1), true),
        (ADMIN, "", Some(1), true),
        (ADMIN, "", Some(2), false),
        (NO_ADMIN, "read rrrrrrrrrrrrrrrr\nwrite wwwwwwwwwwwwwwww", None, true),
        (NO_ADMIN, "write wwwwwwwwwwwwwwww", None, false),
    ] {
        let mut guarded = TestNode::with_tokens("a", own, ClusterVersion::NEWEST).await;
        let mut other = TestNode::with_tokens("b", others, ClusterVersion::OLDEST).await;
        guarded.peers.set_member_key([1; 32]);
        guarded.knows(&other);
        other.knows(&guarded);
        member_key.into_iter().for_each(|byte| other.peers.set_member_key([byte; 32]));
        for outcome in [other.reaches(&mut guarded).await, guarded.reaches(&mut other).await] {
            assert_eq!(outcome.is_ok(), is_admitted, "{others:?}, {member_key:?}: {outcome:?}");
            assert!(outcome.err().is_none_or(|reason| reason.contains("--tokens-file")));
        }
    }
}

/// Returns what a peer without tokens offers.
const fn offer(max_cluster_version: ClusterVersion) -> Offer {
    Offer { max_cluster_version, cluster: None, authenticates: false, accepts_lz4: false }
}

#[tokio::test]
async fn only_the_previous_release_needs_no_token_as_a_known_peer_with_a_secret_until_the_upgrade_is_finished() {
    let (oldest, newest) = (ClusterVersion::OLDEST, ClusterVersion::NEWEST);
    let secret = Some("one secret of many");
    for (secret, needed, supported, name, is_admitted) in [
        (secret, oldest, oldest, "member", true),
        (secret, oldest, oldest, "seed", true),
        (secret, oldest, oldest, "stranger", false),
        (secret, oldest, newest, "member", false),
        (secret, newest, oldest, "member", false),
        (None, oldest, oldest, "member", false),
    ] {
        let tokens = Tokens::watch(file(ADMIN), None, Revocations::default()).expect("good");
        let node = TestNode::with_credentials("a", "c", secret, Some(tokens)).await;
        node.peers.set_needed(needed);
        node.peers.set_trusted([("member".parse().expect("good"), "m:1".parse().expect("good"))].into());
        node.peers.0.dials_without_token(&"seed".parse().expect("good"), oldest);
        let admits = node.peers.0.admits_without_token(&Hello::example(name, 1, "m:1"), supported);
        assert_eq!(admits, is_admitted, "{name} of version {supported} at {needed}, {secret:?}");
    }
}

#[tokio::test]
async fn a_new_node_with_tokens_joins_no_seed_without_them() {
    let (mut new, mut seed) =
        (TestNode::with_tokens("a", ADMIN, ClusterVersion::OLDEST).await, TestNode::start("b", "c").await);
    assert!(new.reaches(&mut seed).await.is_err() && seed.reaches(&mut new).await.is_err());
}

/// Replays the proof of an earlier handshake.
#[tokio::test]
async fn a_replayed_proof_is_rejected() {
    let node = TestNode::with_secret("b", "c", Some("one secret of many")).await;
    let secret = secret::Key::new(b"one secret of many");
    let hello = handshake::encode(&Hello { has_secret: true, ..Hello::example("a", 1, "127.0.0.1:1") });
    let mut proven = None;
    for is_replay in [false, true] {
        let (mut near, far) = tokio::io::duplex(65_536);
        let peers = node.peers.clone();
        tokio::spawn(async move { peers.0.serve(far, offer(ClusterVersion::NEWEST)).await });
        frame::write(&mut near, &hello).await.expect("writes");
        let challenge = frame::read(&mut near, 4_096).await.expect("reads").expect("a challenge");
        let proof = *proven.get_or_insert_with(|| secret.proof(secret::Side::Opener, &hello, &challenge));
        frame::write(&mut near, &handshake::encode(&proof)).await.expect("writes");
        let verdict = frame::read(&mut near, 4_096).await.expect("reads").expect("a verdict");
        let verdict = handshake::decode(&verdict).expect("good");
        assert_eq!(matches!(verdict, handshake::Verdict::Refused { .. }), is_replay, "{verdict:?}");
    }
}

#[tokio::test]
async fn a_release_that_is_too_old_is_rejected_with_the_fix() {
    let (mut old, new) = (TestNode::start("a", "c").await, TestNode::start("b", "c").await);
    new.peers.set_needed(ClusterVersion::new(ClusterVersion::NEWEST.number() + 1));
    old.knows(&new);
    old.peers.send(&new.id, Lane::Data, vec!["1".into()]);
    let refusal = timeout(Duration::from_secs(10), old.refusals.recv()).await.expect("in time").expect("open");
    assert!(refusal.contains("run a newer release"), "{refusal}");
    let mut headers = HeaderMap::new();
    assert_eq!(handshake::peer_max_version(&headers), ClusterVersion::new(0));
    headers.insert(handshake::VERSIONS_HEADER, handshake::supported_versions().parse().expect("a header"));
    assert_eq!(handshake::peer_max_version(&headers), ClusterVersion::NEWEST);
}
