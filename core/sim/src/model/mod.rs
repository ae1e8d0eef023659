//! Compares real shards with an executable model of eventual keys (`spec`), on all short histories of one key and on
//! long random ones. The comparison is exact: it has no exemptions.

mod history;
mod owners;
mod spec;

use alloc::string::String;
use alloc::vec::Vec;

use quorate_core::config::Config;
use quorate_core::limits;
use quorate_core::rng::Rng;

use self::history::{History, Operation, Step};
use self::owners::NODES;
use self::spec::{Edit, NEVER, Strategy, Type};

const STRATEGIES: [Strategy; 3] = [Strategy::Siblings, Strategy::LastWriterWins, Strategy::Redis];
/// Two TTLs, in milliseconds.
const SHORT: u64 = 5_000;
const LONG: u64 = 50_000;
/// The number of operations in a long history.
const LENGTH: usize = 50;

/// The number of independent parts of [`check_all`].
pub const PARTS: usize = STRATEGIES.len() * 3;

/// Returns the operations on a key that is a plain value or has one type of CRDT, with the contexts of all reads so
/// far.
fn operations(kind: Type, reads: usize) -> Vec<Operation> {
    let mut all = Vec::from([SHORT, LONG, NEVER].map(|ttl| Operation::Change(Edit::Keep, Some(ttl))));
    let [x, y] = if kind == Type::Counter { [' '; 2] } else { ['x', 'y'] };
    all.extend([Operation::Change(Edit::Add(kind, x), None), Operation::Change(Edit::Add(kind, y), Some(SHORT))]);
    all.extend((kind != Type::Counter).then_some(Operation::Change(Edit::Remove(x), None)));
    for read in (0..reads).map(Some).chain([None]) {
        all.extend([
            Operation::Put { ttl: NEVER, read },
            Operation::Put { ttl: SHORT, read },
            Operation::Delete { read },
        ]);
    }
    all
}

/// Checks one of [`PARTS`] parts of all histories of up to `depth` operations. Returns their number.
///
/// # Errors
/// Describes the first history after which the core differs from the model.
pub fn check_all(depth: usize, part: usize, config: Config) -> Result<u64, String> {
    explore(
        &History::new(STRATEGIES[part % 3], config, false),
        [Type::Counter, Type::Set, Type::Map][part / 3],
        0,
        depth,
    )
}

/// Tries every next operation. `used` nodes have coordinated one so far, and the others are interchangeable.
fn explore(history: &History, kind: Type, used: u8, depth: usize) -> Result<u64, String> {
    let mut count = 0;
    for node in NODES.into_iter().filter(|node| *node <= used && depth > 0) {
        for before in situations(history, node)? {
            for operation in operations(kind, before.reads()) {
                let mut after = before.clone();
                after.apply(Step::Write(node, operation))?;
                count += 1;
                // An operation without effect leaves a shorter history.
                if after.writes() > before.writes() {
                    count += explore(&after, kind, used.max(node + 1), depth - 1)?;
                }
            }
        }
    }
    Ok(count)
}

/// Returns all states in which a node can start an operation, each after a read. Replicas travel whole, so any pattern
/// of deliveries, quorums and repairs leaves it with the merge of what some earlier writes have stored.
fn situations(history: &History, node: u8) -> Result<Vec<History>, String> {
    let mut views = Vec::from([history.clone()]);
    for write in 0..history.writes() {
        for mut view in views.clone() {
            view.apply(Step::Deliver(node, write))?;
            if views.iter().all(|other| other.replica(node) != view.replica(node)) {
                views.push(view);
            }
        }
    }
    let at = |mut view: History, time| {
        view.apply(Step::WaitUntil(time)).and_then(|()| view.apply(Step::Read(node))).map(|()| view)
    };
    views.iter().flat_map(|view| history.times().map(move |time| at(view.clone(), time))).collect()
}

/// Checks a long random history, which also has crashes, mixed types, and the removal of expired data.
///
/// # Errors
/// Describes the history if the core differs from the model.
pub fn check_random(seed: u64, config: Config) -> Result<(), String> {
    check_history(seed, config, false)
}

/// Like [`check_random`], with each owner in another region. The model is the same.
///
/// # Errors
/// Describes the history if the core differs from the model.
pub fn check_random_in_regions(seed: u64, config: Config) -> Result<(), String> {
    check_history(seed, config, true)
}

fn check_history(seed: u64, config: Config, has_regions: bool) -> Result<(), String> {
    let mut rng = Rng::labelled(seed, "model");
    let mut history = History::new(pick(&mut rng, STRATEGIES), config, has_regions);
    let kinds = [(); 2].map(|()| pick(&mut rng, [Type::Counter, Type::Counter, Type::Set, Type::Map]));
    for _ in 0..LENGTH {
        let (node, is_connected, mut steps) = (pick(&mut rng, NODES), rng.chance(100_000), Vec::new());
        for (to, write) in NODES.into_iter().flat_map(|to| (0..history.writes()).rev().map(move |write| (to, write))) {
            if is_connected || to == node && rng.chance(200_000) {
                steps.push(Step::Deliver(to, write));
            }
        }
        steps.extend(rng.chance(200_000).then_some(Step::Crash(node)));
        steps.extend(rng.chance(200_000).then(|| Step::WaitUntil(pick(&mut rng, history.times().take(3)))));
        steps.into_iter().chain([Step::Read(node)]).try_for_each(|step| history.apply(step))?;
        let (kind, age) = (pick(&mut rng, kinds), pick(&mut rng, 1..4));
        let recent = |read: Option<usize>| read.map(|_| history.reads().saturating_sub(age));
        let operation =
            match pick(&mut rng, operations(kind, 1).into_iter().chain(operations(kind, 0).into_iter().take(5))) {
                // The model does not know the limits.
                _ if history.replica(node).longest_run() >= limits::COUNTER_STEPS_MAX => {
                    Operation::Delete { read: None }
                }
                _ if history.replica(node).expired(history.now() + 1_000).len() > limits::UNCONFIRMED_EXPIRIES_MAX => {
                    Operation::Delete { read: None }
                }
                Operation::Put { ttl, read } => Operation::Put { ttl, read: recent(read) },
                Operation::Delete { read } => Operation::Delete { read: recent(read) },
                change @ Operation::Change(..) => change,
            };
        if is_connected {
            history.apply(Step::CompareClocks)?;
        }
        history.apply(if is_connected {
            Step::WriteConnected(node, operation)
        } else {
            Step::Write(node, operation)
        })?;
    }
    Ok(())
}

fn pick<T: Copy>(rng: &mut Rng, from: impl IntoIterator<Item = T>) -> T {
    *rng.pick(&Vec::from_iter(from)).expect("there is a choice")
}
