//! Merges JSON siblings as text. Their common ancestor is gone, so nothing tells which of two values is the change, or
//! whether a field was added or removed. The user therefore decides every difference. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::json::formatted;
use super::snapshot::Snapshot;

/// The depth below which objects are compared as a whole.
const DEPTH_MAX: usize = 8;
/// The most differences that the user is asked about.
const DIFFERENCES_MAX: usize = 200;

/// The merge of some siblings, with its open decisions.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Merge {
    root: Part,
    /// The places where the siblings differ.
    pub(crate) differences: Vec<Difference>,
}

/// A place where the siblings differ.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// The names of the fields that lead to it; empty for the whole value.
    pub(crate) path: Vec<String>,
    /// The choices.
    pub(crate) alternatives: Vec<Alternative>,
}

/// One way to decide a difference.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Alternative {
    /// The indexes of the siblings that have it; none for the union of arrays.
    pub(crate) siblings: Vec<usize>,
    /// The formatted JSON; `None` if the field is absent.
    pub(crate) json: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Part {
    /// JSON that all siblings share.
    Same(String),
    /// The index of a difference.
    Open(usize),
    Object(Vec<(String, Self)>),
}

impl Merge {
    /// Returns the merge of a key's siblings, if they are all JSON objects or all JSON arrays.
    pub(crate) fn of(snapshot: &Snapshot) -> Option<Self> {
        let values = snapshot.versions.iter().map(|version| &version.value);
        let texts: Option<Vec<&str>> =
            values.map(|value| value.text().filter(|_| value.is_json() && value.crdt_type().is_none())).collect();
        Self::of_texts(&texts?)
    }

    fn of_texts(texts: &[&str]) -> Option<Self> {
        if !texts.iter().all(|text| fields(text).is_some()) && !texts.iter().all(|text| items(text).is_some()) {
            return None;
        }
        let mut differences = Vec::new();
        let values: Vec<_> = texts.iter().copied().map(Some).collect();
        let root = compare(&values, &mut Vec::new(), &mut differences);
        (differences.len() <= DIFFERENCES_MAX).then_some(Self { root, differences })
    }

    /// Returns the merged JSON, given the index of an alternative for each difference. `None` until all are chosen.
    pub(crate) fn text(&self, choices: &[Option<usize>]) -> Option<String> {
        let chosen = self
            .differences
            .iter()
            .enumerate()
            .map(|(index, difference)| Some(difference.alternatives.get((*choices.get(index)?)?)?.json.as_deref()));
        formatted(&self.root.text(&chosen.collect::<Option<Vec<_>>>()?)?)
    }
}

impl Part {
    /// Returns its JSON, or `None` if it is to be absent.
    fn text(&self, chosen: &[Option<&str>]) -> Option<String> {
        match self {
            Self::Same(json) => Some(json.clone()),
            Self::Open(index) => chosen[*index].map(Into::into),
            Self::Object(fields) => {
                let field = |(name, part): &(String, Self)| {
                    Some(format!("{}:{}", serde_json::Value::from(name.as_str()), part.text(chosen)?))
                };
                Some(format!("{{{}}}", fields.iter().filter_map(field).collect::<Vec<_>>().join(",")))
            }
        }
    }
}

/// Compares what each sibling has at a path, and adds the differences.
fn compare(values: &[Option<&str>], path: &mut Vec<String>, differences: &mut Vec<Difference>) -> Part {
    let mut alternatives = Vec::<Alternative>::new();
    for (sibling, value) in values.iter().enumerate() {
        let json = value.and_then(formatted);
        match alternatives.iter_mut().find(|known| known.json == json) {
            Some(known) => known.siblings.push(sibling),
            None => alternatives.push(Alternative { siblings: vec![sibling], json }),
        }
    }
    if let [Alternative { json: Some(json), .. }] = &alternatives[..] {
        return Part::Same(json.clone());
    }
    let objects: Option<Vec<_>> = values.iter().map(|value| fields((*value)?)).collect();
    if let Some(objects) = objects.filter(|_| path.len() < DEPTH_MAX) {
        return compare_fields(&objects, path, differences);
    }
    if let Some(json) = union(values).filter(|json| alternatives.iter().all(|known| known.json.as_ref() != Some(json)))
    {
        alternatives.push(Alternative { siblings: Vec::new(), json: Some(json) });
    }
    differences.push(Difference { path: path.clone(), alternatives });
    Part::Open(differences.len() - 1)
}

fn compare_fields(objects: &[Vec<(String, &str)>], path: &mut Vec<String>, differences: &mut Vec<Difference>) -> Part {
    let by_name: Vec<BTreeMap<_, _>> = objects.iter().map(|object| object.iter().cloned().collect()).collect();
    let mut seen = BTreeSet::new();
    let mut parts = Vec::new();
    for (name, _) in objects.iter().flatten().filter(|(name, _)| seen.insert(name)) {
        let values: Vec<_> = by_name.iter().map(|object| object.get(name).copied()).collect();
        path.push(name.clone());
        parts.push((name.clone(), compare(&values, path, differences)));
        path.pop();
    }
    Part::Object(parts)
}

/// Returns the items of all arrays, each as often as the array that has it most often. `None` for other values.
fn union(values: &[Option<&str>]) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut all = Vec::new();
    for value in values {
        let mut counts = BTreeMap::<String, usize>::new();
        for item in items((*value)?)? {
            let json = formatted(item.get())?;
            let count = counts.entry(json.clone()).or_default();
            *count += 1;
            if seen.insert((json, *count)) {
                all.push(item.get());
            }
        }
    }
    formatted(&format!("[{}]", all.join(",")))
}

fn items(text: &str) -> Option<Vec<&RawValue>> {
    serde_json::from_str(text).ok()
}

/// Returns the fields of an object in their order. `None` for other values, and if a name is repeated.
fn fields(text: &str) -> Option<Vec<(String, &str)>> {
    struct Fields;
    impl<'de> Visitor<'de> for Fields {
        type Value = Vec<(String, &'de str)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut fields = Vec::new();
            while let Some((name, value)) = map.next_entry::<String, &'de RawValue>()? {
                fields.push((name, value.get()));
            }
            Ok(fields)
        }
    }
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let fields = deserializer.deserialize_map(Fields).ok()?;
    deserializer.end().ok()?;
    let name_count = fields.iter().map(|(name, _)| name).collect::<BTreeSet<_>>().len();
    (name_count == fields.len()).then_some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists each difference as `path: alternative | alternative`.
    fn differences(texts: &[&str]) -> Option<Vec<String>> {
        let compact = |alternative: &Alternative| {
            alternative.json.as_deref().unwrap_or("absent").split_whitespace().collect::<String>()
        };
        let line = |difference: &Difference| {
            let alternatives: Vec<_> = difference.alternatives.iter().map(compact).collect();
            format!("{}: {}", difference.path.join("."), alternatives.join(" | "))
        };
        Some(Merge::of_texts(texts)?.differences.iter().map(line).collect())
    }

    #[test]
    fn every_difference_is_a_decision() {
        for (texts, expected) in [
            ([r#"{"c":"red","size":2}"#, r#"{"size":1, "c":"blue"}"#], &[r#"c: "red" | "blue""#, "size: 2 | 1"][..]),
            ([r#"{"a":1,"b":null}"#, r#"{"a":1,"c":{}}"#], &["b: null | absent", "c: absent | {}"]),
            ([r#"{"a":{"x":1,"y":2}}"#, r#"{"a":{"x":1,"y":3}}"#], &["a.y: 2 | 3"]),
            ([r#"{"a":[1,2]}"#, r#"{"a":[1,3,1]}"#], &["a: [1,2] | [1,3,1] | [1,2,3,1]"]),
            ([r#"{"a":{"x":1,"x":2}}"#, r#"{"a":{"x":2}}"#], &[r#"a: {"x":1,"x":2} | {"x":2}"#]),
            (["[1,2]", "[1]"], &[": [1,2] | [1]"]),
            ([r#"{"a":1,"b":[ ]}"#, r#"{"b":[],"a":1}"#], &[]),
        ] {
            assert_eq!(differences(&texts).expect("they merge"), expected, "{texts:?}");
        }
    }

    #[test]
    fn other_values_have_no_merge() {
        let many: Vec<_> = (0..=DIFFERENCES_MAX).map(|number| format!(r#""{number}":1"#)).collect();
        let many = format!("{{{}}}", many.join(","));
        for texts in [[r#"{"a":1}"#, "[2]"], ["1", "2"], ["[1]", "[1"], ["{}", &many]] {
            assert_eq!(differences(&texts), None, "{texts:?}");
        }
    }

    #[test]
    fn there_is_a_result_only_once_all_is_decided() {
        let texts = [r#"{"id":12345678901234567890123,"a":1,"b":1}"#, r#"{"id":12345678901234567890123,"a":2}"#];
        let merge = Merge::of_texts(&texts).expect("objects");
        assert_eq!(merge.text(&[Some(1), None]), None);
        assert_eq!(merge.text(&[Some(1), Some(0)]), formatted(r#"{"id":12345678901234567890123,"a":2,"b":1}"#));
        assert_eq!(merge.text(&[Some(0), Some(1)]), formatted(r#"{"id":12345678901234567890123,"a":1}"#));
    }
}
