//! Divides long work on an event loop, which also carries peer traffic, such as heartbeats.

/// The bytes that a task parses or formats before it lets the others run: about a millisecond.
const TURN_BYTES: usize = 256 * 1_024;

/// The bytes that a task has processed since it last yielded.
#[derive(Default)]
pub(crate) struct Pace(usize);

impl Pace {
    /// Counts processed bytes, and yields if they have used up the turn.
    pub(crate) async fn after(&mut self, bytes: usize) {
        self.0 += bytes;
        if self.0 >= TURN_BYTES {
            self.0 = 0;
            tokio::task::yield_now().await;
        }
    }
}
