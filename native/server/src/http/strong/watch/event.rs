//! The text of server-sent events. A large change is encoded once, whatever the number of events that contain it.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use quorate_api::WatchChange;
use quorate_core::transaction::{Revision, Stored, StrongError, StrongKey};

use crate::http::common::response::json_text;
use crate::http::strong::render::{entry, seconds_left, text_of};
use crate::memory::Pool;

/// Changes of this size or more are shared between events. Smaller ones are copied.
const SHARED_BYTES_MIN: usize = 256;
/// The memory of a frame beyond its text.
const FRAME_BYTES: usize = 128;

/// The change of one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change<'a> {
    pub(super) key: &'a StrongKey,
    /// `None` if the key was removed.
    pub(super) stored: Option<&'a Stored>,
    pub(super) is_expiry: bool,
}

impl Change<'_> {
    /// The change as JSON, without the TTL, which counts down, and without the closing brace.
    fn text(self) -> Vec<u8> {
        let mut json = match self.stored {
            Some(stored) => {
                let stored = Stored { deadline_ms: None, ..stored.clone() };
                json_text(&entry(self.key, &stored, 0), stored.value.bytes.len())
            }
            None => {
                let key = text_of(self.key);
                let expired = self.is_expiry;
                json_text(&WatchChange { key, deleted: true, expired, ..WatchChange::default() }, 0)
            }
        };
        json.pop();
        if !json.contains(&b'\n') && !json.contains(&b'\r') {
            return json;
        }
        // A line break ends a field. The client joins the fields with line breaks again.
        json.split(|byte| matches!(byte, b'\n' | b'\r')).collect::<Vec<_>>().join(&b"\ndata: "[..])
    }

    fn bytes(self) -> usize {
        self.key.as_bytes().len() + self.stored.map_or(0, |stored| stored.value.bytes.len())
    }
}

/// One event, in the pieces in which it is written.
#[derive(Clone, Debug)]
pub(super) struct Event(Arc<[Bytes]>);

impl Event {
    /// An event without changes: it only advances the client's last id.
    pub(super) fn progress(revision: Revision) -> Self {
        Self([format!("id: {revision}\n\n").into()].into())
    }

    /// The end of the initial keys.
    pub(super) fn ready(revision: Revision) -> Self {
        Self(
            [format!("id: {revision}\ndata: {{\"revision\":{revision},\"ready\":true,\"changes\":[]}}\n\n").into()]
                .into(),
        )
    }

    /// Returns a comment with the reason why the stream ends.
    pub(super) fn end(error: &StrongError) -> Self {
        Self([format!(": {}: {error}\n", error.code()).into()].into())
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    pub(super) fn frames(self) -> impl Iterator<Item = Bytes> {
        (0..self.0.len()).map(move |index| self.0[index].clone())
    }
}

/// The text of a large change.
struct Shared(Arc<Bytes>);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// An event encoder, which tracks the large changes that a queue or a connection still holds.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    shared: HashMap<(Revision, StrongKey), Weak<Bytes>>,
    /// The size of `shared` at which its dead entries are removed.
    purge_at: usize,
    /// Charged with each text for as long as it is held.
    pool: Arc<Pool>,
}

impl Encoder {
    pub(super) fn new(pool: Arc<Pool>) -> Self {
        Self { pool, ..Self::default() }
    }

    fn charged(pool: &Arc<Pool>, text: Vec<u8>) -> Bytes {
        pool.force(text.capacity() + FRAME_BYTES).attach(text.into())
    }

    /// Encodes the event of a revision, whose data is a `WatchEvent`. TTLs count from `clock_ms`.
    pub(super) fn encode(&mut self, revision: Revision, changes: &[Change<'_>], clock_ms: u64) -> Event {
        self.encode_after(format!("id: {revision}\ndata: {{\"revision\":{revision}"), revision, changes, clock_ms)
    }

    /// Encodes a page of the initial keys. It has no id, because a client that resumed from it would lack the rest.
    pub(super) fn encode_initial(&mut self, revision: Revision, keys: &[Change<'_>], clock_ms: u64) -> Event {
        self.encode_after(format!("data: {{\"revision\":{revision},\"initial\":true"), revision, keys, clock_ms)
    }

    fn encode_after(&mut self, head: String, revision: Revision, changes: &[Change<'_>], clock_ms: u64) -> Event {
        let mut frames = Vec::new();
        let mut text = (head + ",\"changes\":[").into_bytes();
        for (index, change) in changes.iter().enumerate() {
            if index > 0 {
                text.push(b',');
            }
            if change.bytes() < SHARED_BYTES_MIN {
                text.extend(change.text());
            } else {
                frames.extend([Self::charged(&self.pool, std::mem::take(&mut text)), self.share(revision, *change)]);
            }
            if let Some(ttl_s) = change.stored.and_then(|stored| seconds_left(stored, clock_ms)) {
                text.extend(format!(",\"ttl_s\":{ttl_s}").bytes());
            }
            text.push(b'}');
        }
        text.extend(b"]}\n\n");
        frames.push(Self::charged(&self.pool, text));
        Event(frames.into())
    }

    fn share(&mut self, revision: Revision, change: Change<'_>) -> Bytes {
        if self.shared.len() >= self.purge_at {
            self.shared.retain(|_, text| text.strong_count() > 0);
            self.purge_at = 2 * self.shared.len() + 64;
        }
        // A copy of the key: its bytes may be a slice of a whole message.
        let key = StrongKey::new(change.key.as_bytes().to_vec()).expect("it is a key");
        let known = self.shared.entry((revision, key)).or_default();
        let text = known.upgrade().unwrap_or_else(|| Arc::new(Self::charged(&self.pool, change.text())));
        *known = Arc::downgrade(&text);
        Bytes::from_owner(Shared(text))
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::WatchEvent;
    use quorate_core::value::Value;

    use super::*;

    fn key(name: &'static str) -> StrongKey {
        StrongKey::new(name).expect("good")
    }

    fn stored(json: String) -> Stored {
        Stored { revision: Revision(4), created: Revision(3), deadline_ms: Some(2_500), value: Value::json(json) }
    }

    #[test]
    fn each_revision_is_one_event_whatever_is_in_its_values() {
        for digits in ["1".to_owned(), "1".repeat(SHARED_BYTES_MIN)] {
            let (keys, stored) = (["a", "b", "c"].map(key), stored(format!("[{digits},\n2]")));
            let changes = [
                Change { key: &keys[0], stored: Some(&stored), is_expiry: false },
                Change { key: &keys[1], stored: None, is_expiry: false },
                Change { key: &keys[2], stored: None, is_expiry: true },
            ];
            let event = Encoder::default().encode(Revision(4), &changes, 1_000);
            let expected = format!(
                "id: 4\ndata: {{\"revision\":4,\"changes\":[{{\"key\":\"a\",\"value\":[{digits},\n\
                 data: 2],\"revision\":4,\"created_revision\":3,\"ttl_s\":2}},{{\"key\":\"b\",\"deleted\":true}},\
                 {{\"key\":\"c\",\"deleted\":true,\"expired\":true}}]}}\n\n"
            );
            assert_eq!(String::from_utf8_lossy(&event.frames().collect::<Vec<_>>().concat()), expected);
        }
    }

    #[test]
    fn the_data_of_an_event_equals_the_serialised_type() {
        let (key, stored) = (key("a"), stored("1".into()));
        let changes = [Some(&stored), None].map(|stored| Change { key: &key, stored, is_expiry: true });
        let text = Encoder::default().encode(Revision(4), &changes, 0).frames().collect::<Vec<_>>().concat();
        let data = text.strip_prefix(b"id: 4\ndata: ").expect("an event").trim_ascii_end();
        assert_eq!(json_text(&serde_json::from_slice::<WatchEvent<'_>>(data).expect("its data"), 0), data);
    }

    #[test]
    fn events_share_a_large_change_while_one_of_them_holds_it() {
        let (key, stored, mut encoder) = (key("a"), stored("1".repeat(1_000)), Encoder::default());
        let change = [Change { key: &key, stored: Some(&stored), is_expiry: false }];
        let [early, late] = [0, 2_000].map(|clock_ms| encoder.encode(Revision(4), &change, clock_ms));
        assert_eq!(early.0[1].as_ptr(), late.0[1].as_ptr());
        assert_ne!(early.0[2], late.0[2], "each has its own TTL");
        drop((early, late));
        assert!(encoder.shared.values().all(|text| text.strong_count() == 0));
    }
}
