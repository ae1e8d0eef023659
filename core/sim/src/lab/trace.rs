//! What happened in a lab's run, for the student to step through.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use quorate_core::time::Time;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Later events are left out.
const EVENTS_MAX: usize = 10_000;
const TEXT_BYTES_MAX: usize = 500;

/// One line of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its time.
    pub at: Time,
    /// The index of the node at which it happens. An event of the network has none.
    pub node: Option<usize>,
    /// Its kind.
    pub kind: EventKind,
    /// Its description, or what the student's code gave.
    pub text: String,
}

/// The kind of an [`Event`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// A client sends a request.
    Request,
    /// The node responds to a client.
    Response,
    /// A message to the node arrives, or is lost. The text is its type and its other fields.
    Message {
        /// The index of its sender.
        from: usize,
        /// The number of events before it was sent.
        sent: usize,
        /// Its outcome.
        fate: Fate,
    },
    /// The node logs a line.
    Log,
    /// The node shows another state.
    State,
    /// A sync ends.
    Synced,
    /// The node crashes.
    Crash,
    /// It starts again.
    Restart,
    /// The network changes. From now on, the links from and to these nodes are cut.
    Network(Vec<(usize, usize)>),
    /// The run ends because of a mistake in the code.
    Mistake,
}

/// The outcome of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fate {
    /// Its handler runs.
    Delivered,
    /// It runs again, for a copy.
    Duplicate,
    /// The network drops it at random.
    Lost,
    /// Its link is cut.
    Cut,
    /// Its receiver is down.
    Down,
}

impl Fate {
    /// Returns true if the receiver gets the message.
    #[must_use]
    pub const fn arrives(self) -> bool {
        matches!(self, Self::Delivered | Self::Duplicate)
    }
}

/// Displays a time as “2.091 s”.
pub struct Seconds(pub Time);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03} s", self.0.as_ms() / 1_000, self.0.as_ms() % 1_000)
    }
}

/// The events of a run.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) events: Vec<Event>,
    /// True if events were left out.
    pub(super) is_truncated: bool,
}

impl Trace {
    pub(super) fn push(&mut self, mut event: Event) {
        if event.text.len() > TEXT_BYTES_MAX {
            event.text.truncate(event.text.floor_char_boundary(TEXT_BYTES_MAX));
            event.text.push('…');
        }
        let is_own_state = |earlier: &&Event| {
            earlier.node == event.node && matches!(earlier.kind, EventKind::State | EventKind::Crash)
        };
        let is_repeated = event.kind == EventKind::State
            && self.events.iter().rfind(is_own_state).is_some_and(|earlier| earlier.text == event.text);
        if self.events.len() == EVENTS_MAX {
            self.is_truncated = true;
        } else if !is_repeated {
            self.events.push(event);
        }
    }
}

/// Describes a body, without the numbers that match a response to its request.
pub(super) fn describe_message(body: Value) -> String {
    let Value::Object(mut fields) = body else { return body.to_string() };
    fields.remove("msg_id");
    fields.remove("in_reply_to");
    // The host adds it to every response for a client.
    fields.retain(|name, value| name != "context" || value != "null");
    let kind = fields.remove("type").unwrap_or_default();
    let kind = kind.as_str().unwrap_or_default();
    let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{name}: {value}")).collect();
    if fields.is_empty() { kind.into() } else { format!("{kind} {{{}}}", fields.join(", ")) }
}
