//! Tests of the key index: what listings read of it, and how it is built and repaired.

use super::*;
use crate::limits;
use crate::listing::{KeyRange, ListRequest, SortedWalk};
use crate::message::ListMessage;
use crate::salvage::Recovery;
use crate::shard::misindexed_key;

const THREE: [&str; 3] = ["a", "b", "c"];

fn named(prefix: &str, count: usize) -> Vec<Key> {
    (0..count).map(|number| Key::new(&format!("{prefix}{number:05}")).expect("valid")).collect()
}

impl Cluster {
    fn send_all(&mut self, requests: impl IntoIterator<Item = Request>) {
        for (request, count) in requests.into_iter().zip(1..) {
            self.request("a", request);
            if count % 100 == 0 {
                self.run(20);
            }
        }
        self.run(100);
        assert!(core::mem::take(&mut self.replies).values().all(Result::is_ok));
        self.sent.clear();
    }

    fn put_all(&mut self, keys: &[Key]) {
        self.send_all(keys.iter().map(|key| put(key, "1")));
    }

    /// Returns one response of a sorted listing by `a`, and its cursor.
    fn sorted(&mut self, range: &KeyRange, keys_max: usize) -> Result<(Vec<Key>, Option<Key>), ListError> {
        let mut walk = SortedWalk::new(&ListRequest::all(), range, keys_max, Time::ZERO);
        while let requests @ [_, ..] = &walk.next(Time::ZERO)[..] {
            for request in requests {
                self.counter += 1;
                let token = Token(self.counter);
                self.step("a", Input::List { token, request: request.clone() });
                walk.take(request, self.wait_for(|cluster| cluster.pages.remove(&token))?);
            }
        }
        let (found, after) = walk.finish();
        Ok((found.into_iter().map(|found| found.key).collect(), after))
    }

    fn unindexed_ppm(&self, name: &str) -> u32 {
        self.shards[&node(name)].unindexed_ppm()
    }

    #[track_caller]
    fn wait_indexed(&mut self, name: &str) {
        self.wait_for(|cluster| (cluster.unindexed_ppm(name) == 0).then_some(()));
        assert_eq!(misindexed_key(&self.disk(name).rows), None);
    }

    /// Restarts a node with the rows that a salvage keeps of its index.
    fn salvage_index(&mut self, name: &str) {
        let (mut disk, mut batch) = (self.crash(name), Batch::default());
        for (row, _) in disk.rows.rows(Space::Meta).filter(|(row, _)| !Recovery::Alone.keeps(Space::Meta, row)) {
            batch.index(row.to_vec(), None);
        }
        let seq = disk.rows.apply(batch).expect("free space");
        disk.rows.sync(seq);
        self.start(name, disk);
    }
}

#[test]
fn the_rows_read_for_a_prefix_do_not_depend_on_the_other_keys() {
    let (mut cluster, wanted) = (Cluster::new(&["a"]), named("m", 10));
    cluster.put_all(&wanted);
    let rows_read = [100, 3_000].map(|others| {
        cluster.put_all(&[named("a", others), named("z", others)].concat());
        cluster.disk("a").rows_read.take();
        assert_eq!(cluster.sorted(&KeyRange::with_prefix("m"), 100), Ok((wanted.clone(), None)));
        let sorted = cluster.disk("a").rows_read.take();
        let request = ListRequest { prefix: String::from("m"), ..ListRequest::all() };
        assert_eq!(cluster.walk(&["a"], &request).map(BTreeSet::from_iter), Ok(wanted.iter().cloned().collect()));
        (sorted, cluster.disk("a").rows_read.take())
    });
    assert_eq!(rows_read[0], rows_read[1]);
    assert!(rows_read[0].0.max(rows_read[0].1) <= 100, "{rows_read:?}");
}

#[test]
fn many_tombstones_give_empty_responses_whose_cursor_advances() {
    let (mut cluster, keys) = (Cluster::new(&["a"]), named("k", limits::LIST_ROWS_MAX as usize * 2));
    let (last, deleted) = keys.split_last().expect("there are keys");
    cluster.put_all(&keys);
    cluster.send_all(deleted.iter().map(delete));
    let (mut range, mut cursors) = (KeyRange::default(), Vec::new());
    loop {
        match cluster.sorted(&range, 10).expect("it is up") {
            (found, None) => break assert_eq!(found, core::slice::from_ref(last)),
            (found, Some(after)) => {
                assert!(found.is_empty() && cursors.last() < Some(&after));
                range = range.after(&after);
                cursors.push(after);
            }
        }
    }
    assert!(!cursors.is_empty(), "one response has read all tombstones");
}

#[test]
fn an_owner_counts_only_once_it_has_indexed_the_slice() {
    let (mut cluster, keys) = (Cluster::new(&THREE), named("k", 300));
    cluster.put_all(&keys);
    for (name, is_available) in [("b", true), ("c", false)] {
        cluster.salvage_index(name);
        cluster.disk(name).full = true;
        cluster.run(2_000);
        assert!(cluster.unindexed_ppm(name) > 900_000, "a full disk pauses indexing");
        match cluster.sorted(&KeyRange::default(), 1_000) {
            Err(ListError::NotReady { reason }) if !is_available => {
                assert!(reason.contains("built on b, c"), "{reason}");
            }
            result => assert!(is_available && result == Ok((keys.clone(), None)), "{result:?}"),
        }
        let request = ListRequest { prefix: String::from("k0000"), ..ListRequest::all() };
        assert_eq!(cluster.walk(&["b"], &request).expect("ring order needs no index").len(), 10);
    }
    cluster.disk("c").full = false;
    cluster.wait_indexed("c");
    assert_eq!(cluster.sorted(&KeyRange::default(), 1_000), Ok((keys, None)));
}

#[test]
fn indexing_resumes_after_a_crash_and_includes_the_writes_meanwhile() {
    let (mut cluster, keys) = (Cluster::new(&["a"]), named("k", 600));
    cluster.put_all(&keys[..400]);
    cluster.salvage_index("a");
    cluster.run(200);
    cluster.put_all(&keys[400..]);
    let before = cluster.unindexed_ppm("a");
    assert!((100_000..900_000).contains(&before), "{before}");
    cluster.restart("a");
    assert!(cluster.unindexed_ppm("a") <= before + 100_000, "it does not start over");
    cluster.wait_indexed("a");
    assert_eq!(cluster.sorted(&KeyRange::default(), 1_000), Ok((keys, None)));
}

#[test]
fn a_corrupt_index_is_built_again_while_the_other_owners_serve() {
    let (mut cluster, keys) = (Cluster::new(&THREE), named("k", 100));
    cluster.put_all(&keys);
    cluster.disk("a").has_corrupt_index = true;
    assert_eq!(cluster.sorted(&KeyRange::default(), 1_000), Ok((keys.clone(), None)));
    assert!(cluster.unindexed_ppm("a") > 0);
    cluster.disk("a").has_corrupt_index = false;
    cluster.wait_indexed("a");
    cluster.down(&["b"]);
    assert_eq!(cluster.sorted(&KeyRange::default(), 1_000), Ok((keys, None)));
}

#[test]
fn a_sorted_listing_looks_its_keys_up_instead_of_scanning_for_them() {
    let mut cluster = Cluster::new(&THREE);
    let keys = named("key-", 300);
    cluster.put_all(&keys);
    assert_eq!(cluster.sorted(&KeyRange::with_prefix("key-"), 1_000), Ok((keys, None)));
    let is_scan = |message: &ShardMessage| matches!(message, ShardMessage::List(ListMessage::Request { .. }));
    assert_eq!(cluster.count_sent(is_scan), 0);
}
