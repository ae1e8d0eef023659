//! The order in which a lock is granted, and what that costs.

use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::Client;
use quorate_local::{Process, Signal};
use tokio::time::timeout;

use crate::support::{Cluster, Node, TIMEOUT, quorate, run, wait_until, write_file};

const HOUR: Duration = Duration::from_secs(3_600);
const TOKEN: &str = "job-0123456789abcdef";
const AUTHORIZED: (&str, &str) = ("Authorization", "Bearer job-0123456789abcdef");

fn wait_for_queue(node: &Node, length: usize) {
    wait_until(&format!("{length} wait"), || {
        let listed = node.request("GET", "/api/v1/strong/list?prefix=job/", &[AUTHORIZED], b"").json();
        listed["keys"].as_array().is_some_and(|keys| keys.len() == length)
    });
}

fn transactions_and_watches(node: &Node) -> usize {
    let metrics = String::from_utf8(node.get("/metrics").body).expect("text");
    let counts = metrics.lines().filter(|line| line.contains("/strong/transaction") || line.contains("/strong/watch"));
    counts.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn waiters_are_served_in_order_of_arrival_with_a_few_requests_each() {
    const WAITERS: usize = 24;
    let cluster = Cluster::start(1, &[]);
    let node = &cluster.nodes[0];
    let strong = Client::connect(cluster.addresses()).await.expect("connects").strong();
    let first = strong.lock("job", HOUR).await.expect("it is free");
    let served = Arc::new(Mutex::new(Vec::new()));
    let mut waiters = Vec::new();
    for number in 0..WAITERS {
        let (strong, served) = (strong.clone(), served.clone());
        waiters.push(tokio::spawn(async move {
            let lock = strong.lock("job", HOUR).await.expect("acquired");
            served.lock().expect("no panic").push(number);
            assert!(lock.release().await.expect("released"));
        }));
        wait_for_queue(node, number + 1);
    }
    waiters.remove(7).abort();
    assert!(first.release().await.expect("released"));
    // The former holder is the last to arrive, although the lock is free.
    timeout(TIMEOUT, strong.lock("job", HOUR)).await.expect("in time").expect("acquired");
    assert_eq!(*served.lock().expect("no panic"), (0..WAITERS).filter(|number| *number != 7).collect::<Vec<_>>());
    let requests = transactions_and_watches(node);
    assert!((3 * WAITERS..8 * WAITERS).contains(&requests), "{requests} requests");

    let longest = "n".repeat(1_024);
    let held = strong.lock(&longest, HOUR).await.expect("it is free");
    let (next, _) = tokio::join!(strong.lock(&longest, HOUR), held.release());
    next.expect("a name without space for a ticket is still a lock");
}

#[test]
fn the_queue_respects_a_plain_holder_and_outlives_its_waiters_with_a_limited_token() {
    let root = tempfile::tempdir().expect("a directory");
    let tokens = write_file(&root, "tokens", &format!("write {TOKEN} prefix=job"));
    let node = Node::started(root.path(), "node", &["--tokens-file", &tokens]);
    let lock = |flag: &str| -> Command {
        let mut lock = quorate(&["lock", "job", flag, "--token", TOKEN, "--endpoint", &node.address(), "--"]);
        lock.args(["/bin/sh", "-c", "echo $QUORATE_FENCING_TOKEN"]);
        lock
    };
    // The holder follows the manual's recipe.
    let mut token = None;
    wait_until("the lock is taken", || {
        let taken =
            node.request("PUT", "/api/v1/strong/data/job?ttl_s=3600", &[AUTHORIZED, ("If-None-Match", "*")], b"x");
        token = taken.json()["created_revision"].as_u64();
        token.is_some()
    });
    let mut length = 0;
    let [mut interrupted, mut killed, mut last] = ["--ttl=1h", "--ttl=3s", "--ttl=1h"].map(|ttl| {
        let waiter = Process::spawn(lock(ttl).stdout(Stdio::piped())).expect("starts");
        length += 1;
        wait_for_queue(&node, length);
        waiter
    });
    assert_eq!(run(&mut lock("--wait=100ms")).status.code(), Some(124));
    interrupted.signal(Signal::TERM).expect("sent");
    wait_for_queue(&node, 2);
    killed.signal(Signal::KILL).expect("sent");
    assert!(last.try_wait().expect("polled").is_none(), "the lock is held");
    assert_eq!(node.request("DELETE", "/api/v1/strong/data/job", &[AUTHORIZED], b"").status, 200);
    assert!(last.wait_within(TIMEOUT).expect("polled").expect("its turn comes").success());
    let printed = std::io::read_to_string(last.stdout.take().expect("piped")).expect("text");
    assert!(printed.trim().parse().ok() > token, "{printed}");
    wait_for_queue(&node, 0);
}
