//! Records the event stream in the format of `quorate record`, which the playground replays.

use crate::platform::browser::save;

/// The maximum size of a recording, in bytes.
const BYTES_MAX: usize = 64 * 1_024 * 1_024;

/// A recording in progress.
#[derive(Debug, Default)]
pub(crate) struct Recorder(String);

impl Recorder {
    /// Appends a stream message.
    pub(crate) fn append(&mut self, message: &str) {
        self.0.push_str(message);
        self.0.push('\n');
    }

    /// Returns true once the recording has reached its maximum size.
    #[must_use]
    pub(crate) const fn is_full(&self) -> bool {
        self.0.len() >= BYTES_MAX
    }

    /// Saves the recording as a download.
    pub(crate) fn save(self) {
        save("quorate-recording.jsonl", &self.0);
    }
}
