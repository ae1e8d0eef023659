//! Ever new keys, of which half expire and half are deleted. Each must be readable at first, then gone, and still gone
//! after its tombstone has been garbage-collected.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::Workload;
use crate::soak::connection::Connection;

const TTL: Duration = Duration::from_secs(30);
/// The ages at which a key is read. The second allows for strong keys, whose TTLs pause during elections.
const AGES: [Duration; 3] = [Duration::from_secs(20), Duration::from_secs(70), Duration::from_mins(15)];

#[derive(Default)]
pub(super) struct Transient {
    written: u64,
    /// The keys that wait for each of [`AGES`].
    queues: [VecDeque<Key>; 3],
}

struct Key {
    name: String,
    expires: bool,
    /// When the write was sent.
    since: Instant,
}

impl Key {
    /// Checks that the key exists, and deletes it unless it expires. Returns whether it is certain to disappear.
    fn check_present(&self, connection: &mut Connection) -> Result<bool> {
        if let Some(found) = connection.get(&self.name) {
            let may_have_expired = self.expires && self.since.elapsed() + Duration::from_secs(1) >= TTL;
            ensure!(
                found == [self.name.as_str()] || may_have_expired,
                "{} was written, but holds {found:?}",
                self.name
            );
        }
        Ok(self.expires || (0..3).any(|_| connection.delete(&self.name).is_some()))
    }

    fn check_absent(&self, connection: &mut Connection) -> Result<()> {
        let (outcome, age) = (if self.expires { "has expired" } else { "was deleted" }, self.since.elapsed());
        let is_found = connection.get(&self.name).is_some_and(|found| !found.is_empty());
        ensure!(!is_found, "{} {outcome}, but is readable {age:.0?} after it was written", self.name);
        Ok(())
    }
}

impl Workload for Transient {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        self.written += 1;
        let (name, expires) = (format!("transient-{}", self.written), self.written.is_multiple_of(2));
        let key = Key { name, expires, since: Instant::now() };
        if connection.put(&key.name, &key.name, expires.then_some(TTL)).is_some() {
            self.queues[0].push_back(key);
        }
        for (stage, age) in AGES.into_iter().enumerate() {
            // Two at most, to catch up after a pause without a burst.
            for _ in 0..2 {
                let Some(key) = self.queues[stage].pop_front_if(|key| key.since.elapsed() >= age) else { break };
                if stage > 0 {
                    key.check_absent(connection)?;
                } else if !key.check_present(connection)? {
                    continue;
                }
                if let Some(next) = self.queues.get_mut(stage + 1) {
                    next.push_back(key);
                }
            }
        }
        Ok(())
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        self.queues[0].iter().try_for_each(|key| key.check_present(connection).map(drop))
    }
}
