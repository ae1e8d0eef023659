//! Selects the commands of the next wave from a pipeline. A command waits for every earlier one on its keys, unless the
//! two commute.

use std::collections::HashMap;

use quorate_core::id::Key;
use tokio::sync::SemaphorePermit;

use super::command::KeyCommand;
use super::kind::Kind;
use crate::commuting::Commuting;
use crate::redis::state::extra_changes::ExtraChanges;

/// It must be kept until its wave has run.
pub(super) struct Selection<'a> {
    /// What the commands so far do with each key.
    keys: HashMap<Key, Commuting>,
    extra_changes: &'a ExtraChanges,
    permits: Vec<SemaphorePermit<'a>>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(extra_changes: &'a ExtraChanges) -> Self {
        Self { keys: HashMap::new(), extra_changes, permits: Vec::new() }
    }

    /// Takes the next command of the pipeline, and returns true if it belongs to the wave.
    pub(super) fn admits(&mut self, command: &KeyCommand) -> bool {
        let is_admitted = command.keys.iter().all(|key| self.join(key, command));
        if !is_admitted {
            // No later command may overtake it.
            self.keys.extend(command.keys.iter().map(|key| (key.clone(), Commuting::default())));
        }
        is_admitted
    }

    fn join(&mut self, key: &Key, command: &KeyCommand) -> bool {
        let Some(earlier) = self.keys.get_mut(key) else {
            self.keys.insert(key.clone(), command.commuting());
            return true;
        };
        if earlier.is_closed() || !earlier.join(&command.commuting()) {
            return false;
        }
        if command.kind == Kind::Change {
            let Some(permit) = self.extra_changes.admit(key) else { return false };
            self.permits.push(permit);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quorate_redis::Command;

    use super::*;

    #[test]
    fn a_command_waits_for_the_earlier_ones_on_its_keys_unless_they_commute() {
        let cases: [(&str, &[usize]); 8] = [
            ("SET a 1, SET b 1, GET c", &[0, 1, 2]),
            ("SET a 1, SET a 2, SET b 1, GET b", &[0, 2]),
            ("DEL a, MGET a b, GET b, MGET c c", &[0, 3]),
            ("GET a, MGET a b, DEL a, GET a, GET b", &[0, 1, 4]),
            ("INCR a, DECRBY a 2, GET a, INCR a", &[0, 1]),
            ("HSET h a 1, HDEL h b, HSET h a 2, HSET h c 1", &[0, 1]),
            ("SADD s a, SREM s b, HSET s c 1", &[0, 1]),
            ("SADD s a, EXPIRE s 5, SADD s b, PERSIST t, PERSIST t", &[0, 3]),
        ];
        let extra_changes = ExtraChanges::default();
        for (pipeline, expected) in cases {
            let (mut selection, mut admitted) = (Selection::new(&extra_changes), Vec::new());
            for (index, line) in pipeline.split(", ").enumerate() {
                let args = line.split(' ').map(Bytes::from).collect();
                if selection.admits(&KeyCommand::new(Command { database: 0, args }).expect(line)) {
                    admitted.push(index);
                }
            }
            assert_eq!(admitted, expected, "{pipeline}");
        }
    }

    #[test]
    fn many_pipelines_do_not_fill_the_queue_of_a_key() {
        let extra_changes = ExtraChanges::default();
        let incr = KeyCommand::new(Command { database: 0, args: vec!["INCR".into(), "a".into()] }).expect("valid");
        let mut waves = [(); 4].map(|()| Selection::new(&extra_changes));
        assert_eq!(waves.each_mut().map(|wave| (0..128).filter(|_| wave.admits(&incr)).count()), [128, 128, 3, 1]);
    }
}
