//! Tests of the evaluation of several programs, and of the operations that result.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::cluster_version::ClusterVersion;
use crate::transaction::Revision;

const NOW_MS: u64 = 100;

fn key(name: &str) -> StrongKey {
    StrongKey::new(String::from(name)).expect("a valid key")
}

fn put(deadline_ms: Option<u64>) -> Write {
    Write::Put(Item { value: Value::json("1"), deadline_ms })
}

/// Creates an evaluation of programs that declare and watch `k`.
fn evaluation(exists: bool, programs: usize) -> Evaluation {
    let items = exists.then(|| (key("k"), Item { value: Value::json("0"), deadline_ms: None })).into_iter().collect();
    let watched = vec![Watched { key: key("k"), at: Revision(0), version: None }];
    let program = Program { keys: vec![key("k")], watched, code: Bytes::new() };
    let snapshot = Snapshot { clock_ms: NOW_MS, items, ..Snapshot::default() };
    Evaluation { id: 0, snapshot, programs: vec![(program, false); programs], limits: ProgramLimits::OLDEST }
}

fn writing(name: &str, write: Write) -> Execution {
    Execution { writes: vec![(key(name), write)], reply: Bytes::new() }
}

#[test]
fn the_writes_of_consecutive_programs_are_combined() {
    let set = |value: &'static str, ttl_ms| Op::Put { key: key("k"), value: Value::json(value), ttl_ms };
    let (delete, renew) = (|| Op::Delete(key("k")), |ttl_ms| Op::Renew { key: key("k"), ttl_ms });
    for (exists, writes, ops) in [
        (true, vec![put(None), put(Some(150))], vec![set("1", Some(40))]),
        (true, vec![Write::Expire(Some(150))], vec![renew(Some(40))]),
        (true, vec![Write::Expire(Some(105))], vec![renew(Some(0))]),
        (true, vec![put(Some(NOW_MS))], vec![set("1", Some(0))]),
        (true, vec![Write::Expire(Some(NOW_MS - 1))], vec![delete()]),
        (true, vec![put(Some(150)), Write::Expire(None)], vec![set("1", None)]),
        (true, vec![Write::Delete, put(None)], vec![delete(), set("1", None)]),
        (true, vec![put(None), Write::Delete, Write::Expire(None)], vec![delete()]),
        (false, vec![Write::Expire(Some(150)), Write::Delete, put(Some(NOW_MS - 1))], vec![]),
        (false, vec![put(None), Write::Delete], vec![set("null", None), delete()]),
    ] {
        let mut executions = writes.iter().map(|write| writing("k", write.clone()));
        let effects = evaluation(exists, writes.len()).run(|_, _| executions.next()).effects.expect("they fit");
        let read = [(key("k"), exists.then_some(KeyVersion { revision: Revision(1), deadline_ms: None }))].into();
        assert_eq!(effects.ops(NOW_MS + 10, &read, Planted::default()), ops, "{writes:?}");
    }
}

#[test]
fn a_program_sees_the_writes_of_earlier_ones_and_they_count_as_watched_changes() {
    let (mut writes, mut seen) = ([Write::Delete, put(None), Write::Delete, Write::Delete].into_iter(), Vec::new());
    evaluation(false, 4).run(|_, snapshot| {
        seen.push((snapshot.items.len(), snapshot.has_watched_change));
        Some(writing("k", writes.next()?))
    });
    assert_eq!(seen, [(0, false), (0, false), (1, true), (0, true)]);
}

#[test]
fn an_evaluation_ends_before_the_first_program_that_does_not_fit_and_rejects_only_the_first() {
    let (written, returned) = (ProgramLimits::OLDEST.bytes, ProgramLimits::OLDEST.returned_bytes);
    let large = |bytes| writing("k", Write::Put(Item { value: Value::json(vec![b'1'; bytes]), deadline_ms: None }));
    let replying = |bytes| Execution { reply: vec![0; bytes].into(), ..Execution::default() };
    let stray = || writing("other", Write::Delete);
    for (executions, expected) in [
        (vec![], Err(StrongError::Overloaded)),
        (vec![replying(1), replying(1)], Ok(2)),
        (vec![stray(), replying(1)], Err(TransactionError::UndeclaredKey(key("other")).into())),
        (vec![replying(1), stray(), replying(1)], Ok(1)),
        (vec![large(written)], Err(TransactionError::TooLarge { bytes: written as u64 + 1 }.into())),
        (vec![large(written - 1), large(1)], Ok(1)),
        (vec![replying(returned + 1)], Err(TransactionError::ReturnsTooMuch.into())),
        (vec![replying(returned), replying(1)], Ok(1)),
    ] {
        let mut executions = executions.into_iter();
        let effects = evaluation(true, 3).run(|_, _| executions.next()).effects;
        assert_eq!(effects.map(|effects| effects.replies.len()), expected);
    }
}

#[test]
fn the_limits_rise_with_the_cluster_version_except_for_a_single_value() {
    const MIB: usize = 1 << 20;
    let put = |bytes| (key("k"), Write::Put(Item { value: Value::json(vec![b'1'; bytes]), deadline_ms: None }));
    for (values, value_bytes, reply_bytes, accepted) in [
        (1, MIB, 4 * MIB, [true, true]),
        (3, MIB, 0, [false, true]),
        (4, MIB, 0, [false, false]),
        (1, TRANSACTION_BYTES_MAX, 0, [false, false]),
        (0, 0, 8 * MIB, [false, true]),
        (0, 0, 8 * MIB + 1, [false, false]),
    ] {
        let execution = Execution { writes: vec![put(value_bytes); values], reply: vec![0; reply_bytes].into() };
        let run = |limits| Evaluation { limits, ..evaluation(true, 1) }.run(|_, _| Some(execution.clone()));
        let found = [18, 19].map(|version| run(ProgramLimits::at(ClusterVersion::new(version))).effects.is_ok());
        assert_eq!(found, accepted, "{values} values of {value_bytes} bytes, and a reply of {reply_bytes}");
    }
}
