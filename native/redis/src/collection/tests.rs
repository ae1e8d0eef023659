//! Large collections, through commands on a store that supplies only the keys that a task asks for.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_core::rng::Rng;
use quorate_core::transaction::{Execution, Item, Program, Snapshot};

use super::node::{Link, Node};
use super::parts::with_reader;
use super::*;
use crate::key::strong_key;
use crate::transcript::{batch, command};
use crate::{Batch, Task, evaluate_or_replace};

#[derive(Default)]
struct Keys {
    items: BTreeMap<StrongKey, Item>,
    batches: u64,
    /// The bytes of values that were read or written.
    traffic: usize,
}

fn key() -> StrongKey {
    strong_key(0, b"k").unwrap()
}

impl Keys {
    /// Stores a collection of the members `m0`, `m1` and so on under `k`, as a restore does.
    fn with(kind: Kind, count: usize) -> Self {
        let member = |number| Member { name: format!("m{number}").into(), value: "value".into(), score: number as f64 };
        let members: Vec<_> = (0..count).map(member).collect();
        let built = parts::build(kind, &encode(kind, &members)).unwrap();
        let pages = built.pages.into_iter().map(|(number, page)| (PagesId(7).page(number), page_value(page)));
        let values = pages.chain([(key(), parts::root(kind, PagesId(7), &built.root))]);
        Self { items: values.map(|(key, value)| (key, Item { value, deadline_ms: None })).collect(), ..Self::default() }
    }

    fn snapshot(&mut self, keys: &[StrongKey]) -> Snapshot {
        let items: BTreeMap<_, _> =
            keys.iter().filter_map(|key| Some((key.clone(), self.items.get(key)?.clone()))).collect();
        self.traffic += items.values().map(|item| item.value.bytes.len()).sum::<usize>();
        Snapshot { items, allows_pages: true, ..Snapshot::default() }
    }

    fn task(&mut self, lines: &[&str]) -> Task {
        self.batches += 1;
        let batch = Batch { seed: self.batches << 32, ..batch(lines.iter().copied().map(command).collect()) };
        let mut task = Task::new(batch, vec![key(), strong_key(0, b"other").unwrap()], Vec::new());
        if lines.iter().any(|line| line.starts_with("EVAL")) {
            task.allow_undeclared_keys(None, false);
        }
        task
    }

    /// Runs commands in one batch. Returns the responses with spaces for line ends.
    fn run_all(&mut self, lines: &[&str]) -> String {
        let mut task = self.task(lines);
        let execution = loop {
            let snapshot = self.snapshot(&task.keys);
            if let Some(execution) = task.run(&snapshot) {
                break execution;
            }
        };
        assert!(!Batch::must_split(&execution), "{lines:?}");
        let Execution { writes, reply } = execution;
        for (key, write) in writes {
            match write {
                Write::Put(item) => {
                    self.traffic += item.value.bytes.len();
                    self.items.insert(key, item);
                }
                Write::Expire(deadline_ms) => self.items.get_mut(&key).unwrap().deadline_ms = deadline_ms,
                Write::Delete => drop(self.items.remove(&key)),
            }
        }
        String::from_utf8_lossy(&reply).replace("\r\n", " ").trim_end().into()
    }

    fn run(&mut self, line: &str) -> String {
        self.run_all(&[line])
    }

    /// Returns the strings of a response.
    fn strings(&mut self, line: &str) -> Vec<String> {
        self.run(line).split(' ').filter(|word| !word.starts_with(['*', '$'])).map(String::from).collect()
    }

    /// Checks that the pages of `k` are exactly those that it links to, or has named as garbage. Returns its height.
    fn check_pages(&self) -> u8 {
        fn visit(link: &Link, store: &Store<'_>, pages: &mut BTreeSet<u64>) {
            assert!(link.page == 0 || pages.insert(link.page), "a page has two parents");
            if let Node::Inner(links) = store.load(link).expect("a page is missing") {
                links.iter().for_each(|link| visit(link, store, pages));
            }
        }
        let root = self.items.get(&key()).map(|item| &item.value);
        let Some((root, id)) = root.zip(root.and_then(PagesId::of_root)) else { return 0 };
        let mut pages = BTreeSet::new();
        let height = with_reader(&Snapshot { items: self.items.clone(), ..Snapshot::default() }, |reader| {
            let collection = Collection::of_root(root, reader).expect("a valid root");
            assert!(!collection.is_small());
            collection.trees().for_each(|tree| visit(&tree.top, &collection.store, &mut pages));
            collection.members.top.height
        });
        for (_, record) in self.items.iter().filter(|(key, _)| PagesId::of_garbage(key) == Some(id)) {
            let numbers = record.value.bytes.as_chunks().0.iter();
            numbers.for_each(|number| assert!(pages.insert(u64::from_be_bytes(*number)), "a live page is garbage"));
        }
        let stored = self.items.keys().filter(|key| PagesId::of_page(key) == Some(id));
        assert!(stored.cloned().eq(pages.into_iter().map(|page| id.page(page))), "a page has leaked");
        height
    }
}

/// Returns one of 400 names. Their long common prefixes make a high tree of few members.
fn long_name(rng: &mut Rng) -> String {
    let number = rng.below(400) as usize;
    format!("{}{number}", "x".repeat([1, 300, 900, 5_000][number % 4]))
}

fn long_names(rng: &mut Rng, most: u64) -> Vec<String> {
    (0..rng.between(1, most)).map(|_| long_name(rng)).collect()
}

#[test]
fn a_list_equals_a_vector_while_it_grows_and_shrinks() {
    let mut heights = BTreeSet::new();
    for seed in 0..4 {
        let mut rng = Rng::labelled(seed, "list");
        let mut keys = Keys::default();
        let mut model: Vec<String> = Vec::new();
        for _ in 0..80 {
            let mut lines = Vec::new();
            for _ in 0..rng.between(1, 3) {
                let at = rng.below(model.len().max(1) as u64) as usize;
                let names = long_names(&mut rng, 120);
                lines.push(match rng.below(12) {
                    0 if !model.is_empty() => {
                        let end = rng.between(at as u64, model.len() as u64 - 1) as usize;
                        model = model[at..=end].into();
                        format!("LTRIM k {at} {end}")
                    }
                    1 | 2 if !model.is_empty() => {
                        model[at].clone_from(&names[0]);
                        format!("LSET k {at} {}", names[0])
                    }
                    3 | 4 => {
                        model.retain(|element| *element != names[0]);
                        format!("LREM k 0 {}", names[0])
                    }
                    5..=7 => {
                        model.truncate(model.len().saturating_sub(names.len()));
                        format!("RPOP k {}", names.len())
                    }
                    _ => {
                        model.splice(..0, names.iter().rev().cloned());
                        format!("LPUSH k {}", names.join(" "))
                    }
                });
            }
            keys.run_all(&lines.iter().map(String::as_str).collect::<Vec<_>>());
            assert_eq!(keys.strings("LRANGE k 0 -1"), model, "seed {seed}");
            heights.insert(keys.check_pages());
        }
    }
    assert_eq!(heights, [0, 1, 2].into());
}

#[test]
fn a_sorted_set_equals_a_sorted_vector_while_it_grows_and_shrinks() {
    let mut heights = BTreeSet::new();
    for seed in 0..4 {
        let mut rng = Rng::labelled(seed, "sorted set");
        let mut keys = Keys::default();
        let mut model: Vec<(u64, String)> = Vec::new();
        for _ in 0..80 {
            let names = long_names(&mut rng, 25);
            let score = rng.below(4);
            let at = rng.below(model.len().max(1) as u64) as usize;
            let line = match rng.below(12) {
                0 => {
                    model.retain(|(other, _)| *other < score);
                    format!("ZREMRANGEBYSCORE k {score} inf")
                }
                1 => {
                    model.drain(at..model.len().min(at + names.len()));
                    format!("ZREMRANGEBYRANK k {at} {}", at + names.len() - 1)
                }
                2..=4 => {
                    model.retain(|(_, name)| !names.contains(name));
                    format!("ZREM k {}", names.join(" "))
                }
                _ => {
                    model.retain(|(_, name)| !names.contains(name));
                    model.extend(names.iter().map(|name| (score, name.clone())));
                    format!("ZADD k {score} {}", names.join(&format!(" {score} ")))
                }
            };
            model.sort();
            model.dedup();
            assert!(keys.run(&line).starts_with(':'));
            assert!(keys.strings("ZRANGE k 0 -1").iter().eq(model.iter().map(|(_, name)| name)), "seed {seed}");
            let rank = model.iter().position(|(_, name)| *name == names[0]);
            assert_eq!(
                keys.run(&format!("ZRANK k {}", names[0])),
                rank.map_or_else(|| "$-1".into(), |rank| format!(":{rank}"))
            );
            heights.insert(keys.check_pages());
        }
    }
    assert!(heights.contains(&0) && heights.last() >= Some(&4), "{heights:?}");
}

#[test]
fn one_member_among_many_takes_at_most_three_times_the_bytes_of_one_among_ten_thousand() {
    let counts = [10_000, if std::env::var_os("EXHAUSTIVE_TESTS").is_some() { 1_000_000 } else { 150_000 }];
    let cases: [(Kind, &[&str]); 4] = [
        (Kind::Hash, &["HGET k m777", "HSET k m777 new", "HDEL k m778", "HRANDFIELD k", "HSCAN k 0"]),
        (Kind::Set, &["SISMEMBER k m777", "SADD k new", "SREM k m778", "SPOP k"]),
        (Kind::List, &["LINDEX k 777", "LSET k 777 new", "RPUSH k new", "LPOP k", "LREM k 1 m5"]),
        (Kind::SortedSet, &["ZRANK k m777", "ZINCRBY k 500 m777", "ZPOPMAX k", "ZCOUNT k 5 900", "ZREVRANGE k 0 9"]),
    ];
    for (kind, lines) in cases {
        let [few, many] = counts.map(|count| {
            let mut keys = Keys::with(kind, count);
            for line in lines {
                assert!(!keys.run(line).starts_with('-'), "{line}");
            }
            keys.traffic
        });
        assert!(many <= 3 * few, "{kind:?}: {few} and {many} bytes");
    }
}

#[test]
fn a_scan_returns_every_member_that_stays_while_others_come_and_go() {
    for seed in 0..6 {
        let mut rng = Rng::labelled(seed, "scan");
        let mut keys = Keys::with(Kind::Set, 6_000);
        let mut unseen: BTreeSet<String> = (0..6_000).step_by(5).map(|number| format!("m{number}")).collect();
        let mut cursor = "0".to_owned();
        for call in 0.. {
            assert!(call < 500, "the scan does not end");
            let mut page = keys.strings(&format!("SSCAN k {cursor}"));
            cursor = page.remove(0);
            page.iter().for_each(|member| _ = unseen.remove(member));
            if cursor == "0" {
                break;
            }
            // Names with one prefix are neighbours, so this splits and merges leaves.
            let first = rng.below(60) * 100;
            let stay = |number: &u64| !number.is_multiple_of(5);
            let gone: String = (first..first + 400).filter(stay).map(|number| format!(" m{number}")).collect();
            let new: String = (0..100).map(|number| format!(" m{}-{number}", rng.below(3) + first)).collect();
            keys.run_all(&[&format!("SREM k{gone}"), &format!("SADD k{new}")]);
        }
        assert_eq!(unseen, BTreeSet::new(), "seed {seed}");
        keys.check_pages();
    }
}

#[test]
fn whole_collections_are_renamed_copied_and_trimmed() {
    let mut keys = Keys::with(Kind::List, 60_000);
    let before = keys.traffic;
    for (line, expected) in [("LTRIM k 20000 -20001", "+OK"), ("RENAME k other", "+OK"), ("RENAME other k", "+OK")] {
        assert_eq!(keys.run(line), expected);
    }
    assert!(keys.traffic - before < 100_000, "no leaf that goes or moves is read");
    keys.check_pages();
    let value = "v".repeat(1 << 20);
    for (line, expected) in [
        ("COPY k other", ":1"),
        ("LSET other 0 changed", "+OK"),
        ("LINDEX k 0", "$6 m20000"),
        ("TYPE k", "+list"),
        ("GET k", "-WRONGTYPE"),
        (&format!("RPUSH k {value}"), ":20001"),
        (
            &format!("RPUSH k {value}{}", "v".repeat(32 * 1_024 + 1)),
            "-ERR a member, or a field with its value, has at most",
        ),
        ("LTRIM k 0 999", "+OK"),
    ] {
        assert!(keys.run(line).starts_with(expected), "{line:.30}");
    }
    assert_eq!(keys.items[&key()].value.content_type.as_str(), Kind::List.content_type());
}

#[test]
fn a_script_finds_its_pages_even_if_it_loops_until_they_change() {
    let test = || {
        let mut keys = Keys::with(Kind::SortedSet, 5_000);
        let trim = "while(redis.call('zcard',KEYS[1])>4900)do\nredis.call('zpopmin',KEYS[1])end";
        assert_eq!(keys.run(&format!("EVAL {trim} 1 k")), "$-1");
        assert_eq!(keys.run("ZRANGE k 0 0"), "*1 $4 m100");
        let scan =
            "local\nn,c=0,'0';repeat\nlocal\nr=redis.call('zscan','k',c);c=r[1];n=n+#r[2]/2;until\nc=='0';return\nn";
        assert_eq!(keys.run(&format!("EVAL {} 0", scan.replace("c);", "c,'count',1000);"))), ":4900");
    };
    std::thread::Builder::new().stack_size(crate::script::STACK_BYTES).spawn(test).unwrap().join().unwrap();
}

#[test]
fn programs_that_wait_for_one_collection_get_their_pages_together() {
    let mut keys = Keys::with(Kind::Hash, 50_000);
    let mut program = |number: usize| keys.task(&[&format!("HSET k m{} new", number * 997)]).to_program();
    let programs: Vec<Program> = (0..50).map(&mut program).collect();
    let mut first = programs[0].clone();
    let snapshot = loop {
        let snapshot = keys.snapshot(&first.keys);
        match evaluate_or_replace(&first, &snapshot, &programs[1..]).unwrap() {
            Ok(_) => break snapshot,
            Err(replacement) => first = replacement,
        }
    };
    for program in &programs {
        assert_eq!(evaluate_or_replace(program, &snapshot, []).unwrap().unwrap().reply, ":0\r\n");
    }
}

#[test]
fn a_lost_page_is_an_error_and_changes_nothing() {
    let mut keys = Keys::with(Kind::Set, 2_000);
    keys.items.remove(&PagesId(7).page(1));
    let before = keys.items.clone();
    for line in ["SISMEMBER k m0", "SADD k m0 zzz", "SMEMBERS k"] {
        assert!(keys.run(line).starts_with("-ERR a page of the collection is missing"), "{line}");
    }
    assert_eq!(keys.items, before);
    assert_eq!(keys.run_all(&["SISMEMBER k m999", "DEL k"]), ":1 :1");
}

/// Later releases read these bytes.
#[test]
fn the_encodings_of_pages_and_roots_are_pinned() {
    let long = "x".repeat(SMALL_BYTES_MAX);
    let hash = parts::build(Kind::Hash, &quorate_collection::encode(4, ["a", "1", "b", &long]).into()).unwrap();
    assert_eq!(hash.pages[0], (1, Bytes::from_static(b"\0\x01\x01a\x011")));
    assert_eq!(
        hash.root,
        b"\x03\x01\x01\x02\x02\0\0\0\0\0\0\0\0\0\x01\x01\x02\0\0\0\0\0\0\0\0\x01b\x02\x01\x81\x80\x04"[..]
    );
    let set = parts::build(Kind::SortedSet, &quorate_collection::encode(4, ["a", "2", &long, "3"]).into()).unwrap();
    assert_eq!(set.pages[0].1, b"\x01\x01\x01a\0\0\0\0\0\0\0\x40"[..]);
    assert_eq!(root_type(Kind::SortedSet).as_str(), "application/x-quorate-paged-zset");
    assert_eq!(PagesId(1).page(2).as_bytes()[..], *[&b"\xff\xffp"[..], &[0; 15], &[1], &[0; 7], &[2]].concat());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn no_uploaded_bytes_cause_a_panic(
        edits in prop::collection::vec((any::<prop::sample::Index>(), 0..60_usize, any::<u8>()), 1..12),
    ) {
        let mut keys = Keys::with(Kind::SortedSet, 1_100);
        for (index, at, byte) in edits {
            let index = index.index(keys.items.len());
            let value = &mut keys.items.values_mut().nth(index).unwrap().value;
            let mut bytes = value.bytes.to_vec();
            bytes[at] = byte;
            value.bytes = bytes.into();
        }
        for line in ["ZSCAN k 0", "ZADD k 5 m0 9 m1000", "ZREVRANK k m1", "ZPOPMAX k 3", "ZREMRANGEBYRANK k 0 200"] {
            keys.run(line);
        }
    }
}
