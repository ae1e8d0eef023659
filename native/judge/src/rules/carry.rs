//! Shortens a judged history to what later rounds need, so that a run of any length takes bounded memory.

use crate::history::{Action, Context, Faults, Interface, Kind, Operation, Outcome, Request, Stage};

/// Returns operations that leave the key as its last final read has found it.
pub(crate) fn carry(kind: Kind, history: &[Operation], faults: &Faults) -> Vec<Operation> {
    let is_complete = |read: &&Operation| read.stage == Stage::Final && read.request.is_strict;
    let Some(read) = history.iter().rfind(is_complete) else { return Vec::new() };
    let shown = read.shown().unwrap_or_default();
    let restated = |action, outcome| {
        let request = Request { is_strict: true, ..Request::new(read.request.key.clone(), action) };
        Operation { request, outcome: Outcome::Ok(outcome), ..read.clone() }
    };
    let mut carried = Vec::new();
    for operation in history.iter().filter(|operation| operation.may_have_written()) {
        let request = &operation.request;
        let is_shown = request.value().is_some_and(|value| shown.contains(&value));
        // A node that no longer owns the key may still hand such a write over.
        let may_surface = !request.key.is_strong() && !operation.is_acknowledged() && operation.stage == Stage::Load;
        let is_pending = request.action == Action::Expire
            && read.start < operation.end + request.ttl.unwrap_or_default() + faults.clock_error(&operation.span());
        if is_shown && kind != Kind::Register {
            // The final reads have copied it to every owner.
            let mut request = Request { quorum: None, is_merged: true, ..request.clone() };
            // What it has replaced is gone, and must not explain the loss of what it has not.
            request.context = Some(Context { token: String::new(), shown: Vec::new() });
            carried.push(Operation { request, outcome: Outcome::Ok(Vec::new()), ..operation.clone() });
        } else if may_surface || is_pending {
            carried.push(operation.clone());
        }
    }
    // The delete or TTL that hides a sibling from the Redis port is not carried, so this read stands for it.
    let is_on_redis = |read: &&Operation| read.stage == Stage::Final && read.request.interface == Interface::Redis;
    let on_redis = history.iter().rfind(is_on_redis).filter(|_| kind == Kind::Own && !shown.is_empty());
    carried.extend(on_redis.filter(|read| read.shown().is_some_and(<[_]>::is_empty)).cloned());
    for value in shown {
        match kind {
            Kind::Register => carried.push(restated(Action::Put(*value), Vec::new())),
            Kind::Counter => carried.push(restated(Action::Add(*value), Vec::new())),
            Kind::Watched => {
                carried.extend([restated(Action::Add(*value), Vec::new()), restated(Action::Follow, vec![*value])]);
            }
            _ => {}
        }
    }
    for operation in &mut carried {
        operation.stage = Stage::Carried;
    }
    carried
}
