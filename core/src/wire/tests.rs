//! Holds everything that is sent or stored to its form. `pinned.txt` has an example of every variant, by its bytes and by the names
//! that it had when it was added. A variant that is put in the middle changes the names that are read from old bytes; a field
//! that comes, goes or moves changes what they are.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::explore::{Explorer, Inventor, Label, Reader};
use crate::causality::SiblingSet;
use crate::level::Level;
use crate::message::{Addressee, Envelope, Message};

/// A line for each example: what it is, the variants in it, its bytes. A line `# Level N` stands before those that an older program
/// cannot read.
const PINNED: &str = include_str!("pinned.txt");

/// Variants that stand where an `Option` stood when the first lines were written: an `Option` has no names.
const WAS_OPTION: [&str; 4] = ["Terms.Tokens", "Terms.Partitions", "Content.Deleted", "Content.Value"];

struct Example {
    /// The least level that reads it.
    level: Level,
    variants: Vec<String>,
    bytes: Vec<u8>,
}

impl Example {
    fn of<T: Serialize + DeserializeOwned>(value: &T) -> Self {
        let bytes = super::encode(value);
        Self { level: super::level_of(value), variants: names::<T>(&bytes), bytes }
    }

    /// The examples of one kind in the file.
    fn pinned(kind: &str) -> Vec<Self> {
        let mut level = Level::FIRST;
        let mut examples = Vec::new();
        for line in PINNED.lines() {
            if let Some(number) = line.strip_prefix("# Level ") {
                level = Level::new(number.parse().expect("the number of a level"));
            } else if let Some(line) = line.strip_prefix(kind).and_then(|line| line.strip_prefix(" |")) {
                examples.push(Self::parse(level, line));
            }
        }
        examples
    }

    fn parse(level: Level, line: &str) -> Self {
        let (variants, bytes) = line.split_once('|').expect("a line has three parts");
        let byte = |digits: &[u8]| {
            let digits = core::str::from_utf8(digits).expect("hexadecimal digits");
            u8::from_str_radix(digits, 16).expect("hexadecimal digits")
        };
        let (digits, odd) = bytes.trim().as_bytes().as_chunks::<2>();
        assert!(odd.is_empty(), "half a byte: {line}");
        let variants = variants.split_whitespace().map(String::from).collect();
        Self { level, variants, bytes: digits.iter().map(|digits| byte(digits)).collect() }
    }

    fn line(&self, kind: &str) -> String {
        let bytes: String = self.bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{kind} | {} | {bytes}\n", self.variants.join(" "))
    }
}

/// Checks all pinned examples of one kind, and that each variant it can have is among them.
#[track_caller]
pub(crate) fn check<T: Serialize + DeserializeOwned>(kind: &str) {
    let (mut known, mut counts) = (BTreeSet::new(), BTreeMap::new());
    let pinned = Example::pinned(kind);
    for example in &pinned {
        let read = names::<T>(&example.bytes);
        let is_named = |name: &&String| example.variants.contains(name) || !WAS_OPTION.contains(&name.as_str());
        assert!(
            read.iter().filter(is_named).eq(&example.variants),
            "{kind}: old bytes are read as something else: variants and fields only come last"
        );
        let value: T = postcard::from_bytes(&example.bytes).expect("old bytes are read");
        assert_eq!(super::encode(&value), example.bytes, "{kind}: what was read is written as before");
        let level = super::level_of(&value);
        assert_eq!(
            level, example.level,
            "{kind}: new variants have a level, in wire/gauge.rs and before their examples"
        );
        known.extend(read);
    }
    let (invented, looked_through) = invent::<T>(&mut known, pinned.is_empty());
    for label in pinned.iter().chain(&invented).flat_map(|example| labels::<T>(&example.bytes)) {
        counts.insert(label.site, label.count);
    }
    for (site, count) in counts.into_iter().filter(|(site, _)| !looked_through.contains(site)) {
        let variants = known.iter().filter(|name| name.rsplit_once('.').is_some_and(|(of, _)| of == site)).count();
        assert_eq!(variants, count, "{kind}: {site} has variants that no example has: see SiblingSet::example");
    }
    let missing: String = invented.iter().map(|example| example.line(kind)).collect();
    assert!(missing.is_empty(), "new variants have no example yet; add to core/src/wire/pinned.txt:\n{missing}");
}

fn names<T: DeserializeOwned>(bytes: &[u8]) -> Vec<String> {
    labels::<T>(bytes).into_iter().map(|label| label.name).collect()
}

fn labels<T: DeserializeOwned>(bytes: &[u8]) -> Vec<Label> {
    let mut reader = Reader::new(bytes);
    T::deserialize(Explorer(&mut reader)).expect("what is written can be read");
    reader.finish()
}

/// Examples for the variants that are not known yet, as few as there need be. An enum is looked through where it is first met.
/// Gives those enums, too. A type without variants still has one example.
fn invent<T: Serialize + DeserializeOwned>(
    known: &mut BTreeSet<String>,
    needs_one: bool,
) -> (Vec<Example>, BTreeSet<String>) {
    let mut examples = Vec::new();
    let mut met = BTreeSet::new();
    let mut waiting: Vec<Vec<usize>> = Vec::from([Vec::new()]);
    while let Some(choices) = waiting.pop() {
        let (value, labels) = Inventor::invent::<T>(&choices, whole);
        for (place, label) in labels.iter().enumerate().skip(choices.len().saturating_sub(1)) {
            if met.insert(label.site.clone()) {
                let before: Vec<usize> = labels[..place].iter().map(|label| label.chosen).collect();
                let others = (0..label.count).rev().filter(|other| *other != label.chosen);
                waiting.extend(others.map(|other| before.iter().copied().chain([other]).collect::<Vec<_>>()));
            }
        }
        let example = Example::of::<T>(&value);
        let is_new = example.variants.iter().any(|variant| !known.contains(variant));
        if is_new || (needs_one && examples.is_empty()) {
            known.extend(example.variants.iter().cloned());
            examples.push(example);
        }
    }
    (examples, met)
}

/// A set is checked as a whole.
fn whole(fields: &[&str]) -> Option<Vec<u8>> {
    (fields == ["known", "live", "past"]).then(|| super::encode(&SiblingSet::example()))
}

#[test]
fn messages_are_what_they_were() {
    check::<Envelope>("message");
}

#[test]
fn the_addressee_of_each_message_is_read_from_its_beginning() {
    for Example { bytes, .. } in Example::pinned("message") {
        let expected = match postcard::from_bytes::<Envelope>(&bytes).expect("old bytes are read").message {
            Message::Node(_) => Addressee::Node,
            Message::Shard(slice, _) => Addressee::Shard(slice),
            Message::Strong(_) => Addressee::Strong,
        };
        assert_eq!(Envelope::addressee(&bytes), Ok(expected));
    }
}
