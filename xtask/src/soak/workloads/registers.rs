//! A fixed set of keys, visited in turn. Each is read before it is overwritten, so every acknowledged write is checked
//! a whole round later.

use std::hash::{DefaultHasher, Hasher as _};

use anyhow::{Result, ensure};

use super::{Workload, retry_read};
use crate::soak::connection::Connection;

pub(super) struct Registers {
    prefix: &'static str,
    value_bytes: usize,
    overwrites: bool,
    keys: Vec<Writes>,
    step: usize,
}

/// The writes that a key may hold, by their step.
#[derive(Clone, Default)]
struct Writes {
    acknowledged: Option<usize>,
    /// These may surface at any time, for example when the only node that has one restarts.
    unknown: Vec<usize>,
}

impl Registers {
    pub(super) fn overwritten(prefix: &'static str, count: usize, value_bytes: usize) -> Self {
        Self { prefix, value_bytes, overwrites: true, keys: vec![Writes::default(); count], step: 0 }
    }

    /// These keys must survive every compaction and restart of the run.
    pub(super) fn written_once(prefix: &'static str, count: usize, value_bytes: usize) -> Self {
        Self { overwrites: false, ..Self::overwritten(prefix, count, value_bytes) }
    }

    fn key(&self, index: usize) -> String {
        format!("{}-{index}", self.prefix)
    }

    /// Returns the step, padded with pseudo-random digits that do not compress.
    fn value(&self, step: usize) -> String {
        let (mut value, mut hasher) = (format!("{step}:"), DefaultHasher::new());
        while value.len() < self.value_bytes {
            hasher.write_usize(step);
            value += &hasher.finish().to_string();
        }
        value
    }

    fn check(&self, index: usize, found: &[String]) -> Result<()> {
        let Writes { acknowledged, unknown } = &self.keys[index];
        let is_expected = |value: &String| acknowledged.iter().chain(unknown).any(|step| *value == self.value(*step));
        ensure!(
            found.iter().all(is_expected) && (acknowledged.is_none() || !found.is_empty()),
            "{} holds the writes {:?}, but the last acknowledged one is {acknowledged:?}, and {unknown:?} are unknown",
            self.key(index),
            found.iter().filter_map(|value| value.split(':').next()).collect::<Vec<_>>()
        );
        Ok(())
    }
}

impl Workload for Registers {
    fn step(&mut self, connection: &mut Connection) -> Result<()> {
        let (step, index) = (self.step, self.step % self.keys.len());
        self.step += 1;
        let Some(found) = connection.get(&self.key(index)) else { return Ok(()) };
        self.check(index, &found)?;
        if self.overwrites || self.keys[index].acknowledged.is_none() {
            match connection.put(&self.key(index), &self.value(step), None) {
                Some(()) => self.keys[index].acknowledged = Some(step),
                None => self.keys[index].unknown.push(step),
            }
        }
        Ok(())
    }

    fn finish(&mut self, connection: &mut Connection) -> Result<()> {
        (0..self.keys.len()).try_for_each(|index| self.check(index, &retry_read(|| connection.get(&self.key(index)))?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_holds_its_last_acknowledged_write_or_an_unknown_one() {
        let mut registers = Registers::overwritten("key", 1, 30);
        registers.keys[0] = Writes { acknowledged: Some(2), unknown: vec![3] };
        let table: [(&[usize], bool); 6] =
            [(&[2], true), (&[3], true), (&[2, 3], true), (&[], false), (&[1], false), (&[1, 2], false)];
        for (steps, is_valid) in table {
            let found: Vec<String> = steps.iter().map(|step| registers.value(*step)).collect();
            assert_eq!(registers.check(0, &found).is_ok(), is_valid, "{steps:?}");
        }
        assert!(registers.check(0, &["2:corrupt".to_owned()]).is_err());
    }
}
