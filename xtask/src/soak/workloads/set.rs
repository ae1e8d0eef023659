//! A set with ever new members, of which the oldest are removed.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::{Workload, retry_read};
use crate::soak::connection::Connection;

const KEY: &str = "set";
const MEMBERS: usize = 50;

#[derive(Default)]
pub(super) struct Set {
    inserted: u64,
    present: BTreeSet<String>,
    /// Members with a change of unknown outcome.
    unknown: BTreeSet<String>,
}

impl Set {
    fn check(&self, found: Vec<String>) -> Result<BTreeSet<String>> {
        let found = BTreeSet::from_iter(found);
        let wrong: Vec<_> =
            found.symmetric_difference(&self.present).filter(|it| !self.unknown.contains(*it)).collect();
        ensure!(wrong.is_empty(), "these members were lost, or came back after their removal: {wrong:?}");
        Ok(found)
    }

    fn change(&mut self, connection: &mut Connection, member: String, is_present: bool) {
        match connection.set_member(KEY, &member, is_present) {
            None => self.unknown.insert(member),
            Some(()) if is_present => self.present.insert(member),
            Some(()) => self.present.remove(&member),
        };
    }
}

impl Workload for Set {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        let Some(found) = connection.members(KEY) else { return Ok(()) };
        for oldest in self.check(found)?.into_iter().rev().skip(MEMBERS) {
            self.change(connection, oldest, false);
        }
        self.inserted += 1;
        self.change(connection, format!("{:09}", self.inserted), true);
        Ok(())
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        self.check(retry_read(|| connection.members(KEY))?).map(drop)
    }
}
