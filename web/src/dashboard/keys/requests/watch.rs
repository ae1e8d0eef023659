//! Watches one strong key. The stream is read with `fetch`, because `EventSource` cannot send a token.

use std::cell::Cell;
use std::rc::Rc;

use gloo::timers::callback::Timeout;
use quorate_api::{StoredValue, WatchEvent, encoded};

use crate::dashboard::http::{Error, Request};
use crate::dashboard::keys::model::value::Value;
use crate::dashboard::session::Session;

/// The silence after which a stream counts as broken. A node reports progress at least every 20 s.
const SILENCE_MAX_MS: u32 = 30_000;

/// One change of a key. It keeps only a preview of the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Revision {
    /// The revision.
    pub(crate) number: u64,
    /// What happened: `created`, `updated`, `deleted` or `expired`.
    pub(crate) kind: &'static str,
    /// The preview and the size of the new value, if there is one.
    pub(crate) value: Option<(String, String)>,
}

impl Revision {
    /// Describes a write.
    pub(crate) fn put(number: u64, created_revision: u64, value: &Value) -> Self {
        let kind = if number == created_revision { "created" } else { "updated" };
        Self { number, kind, value: Some((value.preview(), value.size())) }
    }
}

/// Streams the changes after the revision `since`, and advances it. `on_event` also gets each report of progress, as
/// `None`. Returns when the stream ends.
pub(crate) async fn watch(
    session: &Session,
    key: &str,
    since: &Cell<u64>,
    on_event: impl Fn(Option<Revision>),
) -> Result<(), Error> {
    let path = format!("/api/v1/strong/watch?prefix={}&since={}", encoded(key), since.get());
    let chunks = session.stream(Request::get(path)).await?;
    let abort = Rc::new(Cell::new(Some(chunks.abort_guard())));
    let mut events = Events::default();
    loop {
        let abort = Rc::clone(&abort);
        let _silence = Timeout::new(SILENCE_MAX_MS, move || abort.set(None));
        let Some(chunk) = chunks.next().await else { return Ok(()) };
        for (id, data) in events.push(&chunk) {
            if data.is_empty() {
                on_event(None);
            } else if let Some(revision) = revision_of(key, &data).map_err(Error::Invalid)? {
                on_event(Some(revision));
            }
            since.set(id);
        }
    }
}

/// Returns the change of a key in an event, which also has those of longer keys.
fn revision_of(key: &str, data: &str) -> Result<Option<Revision>, String> {
    let WatchEvent { revision, changes, .. } =
        serde_json::from_str(data).map_err(|error| format!("invalid event: {error}"))?;
    let Some(change) = changes.into_iter().rfind(|change| change.key == key) else { return Ok(None) };
    if change.deleted {
        return Ok(Some(Revision {
            number: revision,
            kind: if change.expired { "expired" } else { "deleted" },
            value: None,
        }));
    }
    let value = change.value;
    let value_base64 = change.value_base64;
    let content_type = change.content_type;
    let value = Value::decode(&StoredValue { value, value_base64, content_type, ..StoredValue::default() })?;
    Ok(Some(Revision::put(revision, change.created_revision.unwrap_or_default(), &value)))
}

/// A parser of the node's server-sent events.
#[derive(Default)]
struct Events {
    line: Vec<u8>,
    id: Option<u64>,
    data: Vec<String>,
}

impl Events {
    /// Returns the id and the data of each event that a chunk completes.
    fn push(&mut self, chunk: &[u8]) -> Vec<(u64, String)> {
        let mut events = Vec::new();
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if self.line.pop_if(|last| *last == b'\n').is_none() {
                break;
            }
            let line = String::from_utf8_lossy(&std::mem::take(&mut self.line)).into_owned();
            if let Some(id) = line.strip_prefix("id: ") {
                self.id = id.parse().ok();
            } else if let Some(data) = line.strip_prefix("data: ") {
                self.data.push(data.into());
            } else if line.is_empty() {
                let data = std::mem::take(&mut self.data).join("\n");
                events.extend(self.id.take().map(|id| (id, data)));
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_do_not_depend_on_where_chunks_end() {
        let stream = "id: 1\n\nid: 2\ndata: [\"ü\",\ndata: \ndata: 1]\n\n: comment\nid: 3\n".as_bytes();
        for size in 1..=stream.len() {
            let mut events = Events::default();
            let found: Vec<_> = stream.chunks(size).flat_map(|chunk| events.push(chunk)).collect();
            assert_eq!(found, [(1, String::new()), (2, "[\"ü\",\n\n1]".into())], "{size}");
        }
    }

    #[test]
    fn only_changes_of_the_exact_key_count() {
        let data = r#"{"revision": 7, "changes": [
            {"key": "a", "deleted": true, "expired": true}, {"key": "ab", "value": 1}]}"#;
        assert_eq!(revision_of("a", data), Ok(Some(Revision { number: 7, kind: "expired", value: None })));
        assert_eq!(revision_of("", data), Ok(None));
    }
}
