//! Paces the pages of a pull, so that rebalancing yields to client requests. A page that takes longer than the fastest
//! one has waited in a queue, and the next one is delayed in proportion. A distant but idle source is not slowed down.

use core::time::Duration;

use crate::time::Time;

/// The pause, as a multiple of a page's queueing delay.
const BACKOFF_FACTOR: u32 = 4;
/// The longest pause, so that a pull also completes under constant load.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The response times of one source.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    requested_at: Time,
    fastest: Option<Duration>,
}

impl Pace {
    /// Records a request. The first page may come from another source, so earlier measurements do not apply to it.
    pub(super) fn on_request(&mut self, now: Time, is_first_page: bool) {
        *self = Self { requested_at: now, fastest: self.fastest.filter(|_| !is_first_page) };
    }

    /// Records the response, and returns the pause before the next request.
    pub(super) fn on_page(&mut self, now: Time) -> Duration {
        let took = now.since(self.requested_at);
        let fastest = *self.fastest.insert(self.fastest.map_or(took, |fastest| fastest.min(took)));
        (took.saturating_sub(fastest) * BACKOFF_FACTOR).min(PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_queueing_delay_causes_a_pause() {
        // Each page is (is the first of its source, response time, expected pause), in milliseconds.
        let cases: [(_, &[_]); 4] = [
            ("distant and idle", &[(true, 80, 0), (false, 80, 0), (false, 79, 0)]),
            ("busy for a while", &[(true, 2, 0), (false, 7, 20), (false, 2, 0)]),
            ("overloaded", &[(true, 2, 0), (false, 900, 200)]),
            ("a distant source after a near one", &[(true, 2, 0), (true, 80, 0), (false, 81, 4)]),
        ];
        for (case, pages) in cases {
            let mut pace = Pace::default();
            for &(is_first, took, pause) in pages {
                pace.on_request(Time::ZERO, is_first);
                assert_eq!(pace.on_page(Time::ZERO + Duration::from_millis(took)).as_millis(), pause, "{case}");
            }
        }
    }
}
