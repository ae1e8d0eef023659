//! Targeted races between clients and faults on one key within a second. Drawn independently, they would coincide once
//! in hundreds of runs.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use quorate_core::id::{Key, NodeId, RequestKey};
use quorate_core::rng::Rng;
use quorate_core::time::Time;

use super::{CLIENTS, Draw, SETTLING, ns};
use crate::{Action, ClientOperation, DiskFault, RequestOptions};

/// The maximum number of coordinator restarts in the middle of a write, per run.
const RESTARTS_MAX: u64 = 16;
/// The maximum number of write queues on one key that wait for a full disk, per run.
const QUEUES_MAX: u64 = 4;
/// The maximum number of writes per run that a full disk rejects while other disks accept them.
const REJECTIONS_MAX: u64 = 16;
/// The range of the number of writes in such a queue.
const QUEUE: (u64, u64) = (60, 120);
/// The maximum number of partitions per run across which a write is deleted and retried.
const DUPLICATES_MAX: u64 = 4;

impl Draw {
    /// Draws the races of a run, if it has any.
    pub(super) fn meet(&mut self) {
        let mut rng = Rng::labelled(self.setting.seed, "meetings");
        let (begin, end) = (Time::ZERO + SETTLING, Time::ZERO + self.scale.duration);
        if self.nodes.len() == 1 {
            for _ in 0..rng.between(1, QUEUES_MAX) {
                let at = Time(rng.between(begin.0, end.0));
                self.queue_at_a_full_disk(at, &mut rng);
            }
            self.restart_with_all_keys(end, &mut rng);
        } else if rng.chance(500_000) {
            for _ in 0..rng.between(1, RESTARTS_MAX) {
                let at = Time(rng.between(begin.0, end.0));
                self.restart_within_a_write(at, &mut rng);
            }
            for _ in 0..rng.between(1, REJECTIONS_MAX) {
                let at = Time(rng.between(begin.0, end.0));
                self.reject_between_two_writes(at, &mut rng);
            }
            for number in 0..rng.between(1, DUPLICATES_MAX) {
                let at = Time(rng.between(begin.0, end.0));
                self.duplicate_across_a_partition(at, number, &mut rng);
            }
        }
    }

    /// Restarts the node at the end, when its store is largest, because a node scans its store on startup.
    fn restart_with_all_keys(&mut self, end: Time, rng: &mut Rng) {
        let back = end + Duration::from_millis(rng.between(10, 5_000));
        self.crash_and_restart(end, back, self.nodes[0].clone());
    }

    /// One client writes, its possible coordinator restarts immediately, and another client writes the same key.
    fn restart_within_a_write(&mut self, at: Time, rng: &mut Rng) {
        let key = self.keys.pick(rng);
        let node = |rng: &mut Rng, draw: &Self| rng.pick(&draw.nodes).expect("a cluster has nodes").clone();
        let (first, second, restarted) = (node(rng, self), node(rng, self), node(rng, self));
        self.write(at, &first, &key, &format!("before {}", at.0), rng);
        let ends = at + Duration::from_micros(rng.between(2_000, 60_000));
        let back = ends + Duration::from_millis(rng.between(10, 150));
        self.crash_and_restart(ends, back, restarted);
        let later = back + Duration::from_millis(rng.between(0, 300));
        self.write(later, &second, &key, &format!("after {}", at.0), rng);
    }

    /// One client reads, then writes with that context. In between another client writes while the disk of the possible
    /// coordinator is full.
    fn reject_between_two_writes(&mut self, at: Time, rng: &mut Rng) {
        let (key, node) = (self.keys.pick(rng), rng.pick(&self.nodes).expect("a cluster has nodes").clone());
        let reader = String::from(CLIENTS[0]);
        let mut request = |at, operation| {
            let (client, node, options) = (reader.clone(), node.clone(), RequestOptions::default());
            self.at(at, Action::Client { client, node, operation, options });
        };
        let put = ClientOperation::Put { key: key.clone(), value: format!("informed {}", at.0), informed: true };
        request(at, ClientOperation::Get { key: key.clone() });
        request(at + Duration::from_millis(900), put);
        self.at(at + Duration::from_millis(200), Action::Disk { node: node.clone(), fault: DiskFault::Full });
        let operation = ClientOperation::Put { key, value: format!("refused {}", at.0), informed: false };
        let (client, options) = (String::from(CLIENTS[1]), RequestOptions::default());
        self.at(at + Duration::from_millis(300), Action::Client { client, node: node.clone(), operation, options });
        self.at(at + Duration::from_millis(800), Action::Disk { node, fault: DiskFault::Healthy });
    }

    /// One side of a partition acknowledges a write with an idempotency key. The write is deleted with its context, and
    /// a duplicate of it reaches the other side.
    fn duplicate_across_a_partition(&mut self, at: Time, number: u64, rng: &mut Rng) {
        let mut nodes = self.nodes.clone();
        rng.shuffle(&mut nodes);
        let (near, far) = nodes.split_at(nodes.len() / 2);
        self.at(at, Action::Partition { groups: [near.to_vec()].into() });
        let after = |seconds| at + Duration::from_secs(seconds);
        let key = Key::new(&format!("duplicate-{number}")).expect("a valid key");
        let put = ClientOperation::Put { key: key.clone(), value: format!("once {number}"), informed: false };
        let delete = ClientOperation::Delete { key, informed: true };
        let named = RequestOptions { request_key: Some(RequestKey(rng.u128())), ..RequestOptions::default() };
        let deleter = if rng.chance(500_000) { &far[0] } else { &near[0] };
        for (seconds, client, node, operation, options) in [
            // The duplicate may supersede this tombstone, which the original write has not seen.
            (9, CLIENTS[1], &far[0], delete.clone(), RequestOptions::default()),
            (10, CLIENTS[0], &near[0], put.clone(), named.clone()),
            (12, CLIENTS[0], deleter, delete, RequestOptions::default()),
            (14, CLIENTS[2], &far[0], put, named),
        ] {
            self.at(after(seconds), Action::Client { client: client.into(), node: node.clone(), operation, options });
        }
        self.at(after(16), Action::Heal);
    }

    /// Many writes queue behind one that waits for a slow disk, which then has no space for any of them.
    fn queue_at_a_full_disk(&mut self, at: Time, rng: &mut Rng) {
        let (key, node) = (self.keys.pick(rng), self.nodes[0].clone());
        let disk = |fault| Action::Disk { node: node.clone(), fault };
        self.at(at, disk(DiskFault::Slow { sync_max: Duration::from_secs(1) }));
        for number in 0..rng.between(QUEUE.0, QUEUE.1) {
            let at = at + Duration::from_micros(1_000 + 10 * number);
            self.write(at, &node, &key, &format!("waits {number} since {}", at.0), rng);
        }
        self.at(at + Duration::from_millis(20), disk(DiskFault::Full));
        let lasts = Duration::from_nanos(rng.between(ns(Duration::from_secs(2)), ns(Duration::from_secs(6))));
        self.at(at + lasts, disk(DiskFault::Healthy));
    }

    /// Sends a write without an idempotency key, a context or retries.
    fn write(&mut self, at: Time, node: &NodeId, key: &Key, value: &str, rng: &mut Rng) {
        let client = String::from(*rng.pick(&CLIENTS).expect("the list is not empty"));
        let operation = ClientOperation::Put { key: key.clone(), value: value.into(), informed: false };
        self.at(at, Action::Client { client, node: node.clone(), operation, options: RequestOptions::default() });
    }
}
