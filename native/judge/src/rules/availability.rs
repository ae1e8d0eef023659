//! The rule for a rolling restart without other faults: a request may fail, but the client's next one must succeed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::verdict::{Rule, Verdict};
use crate::history::{Faults, Operation, overlap};

/// Checks the requests for eventual keys with default quorums, sorted by their start. While `is_mixed`, some node may
/// run the older release, which may abandon a write that it has forwarded to a node that stops.
pub(crate) fn check_availability(operations: &[Operation], faults: &Faults, is_mixed: bool) -> Verdict {
    let mut verdict = Verdict::default();
    let mut failures = BTreeMap::new();
    for operation in operations {
        let request = &operation.request;
        if request.key.is_strong() || request.quorum.is_some() {
            continue;
        }
        verdict.cover(Rule::Available, 1);
        if !operation.has_failed() {
            failures.remove(&operation.client);
            continue;
        }
        let first = *failures.entry(operation.client).or_insert(operation);
        let restarts = || faults.restarts.iter().filter(|(_, down)| overlap(down, &operation.span()));
        let is_at_stopped_node = restarts().any(|(node, _)| *node == operation.node);
        let is_abandoned = is_mixed && operation.may_have_written() && restarts().next().is_some();
        // The operations of a batch or a pipeline fail together.
        let is_retry = first.end + Duration::from_millis(1) < operation.start;
        if is_retry && !is_at_stopped_node && !is_abandoned {
            verdict.violate(Rule::Available, "a client has failed again", &[first, operation]);
        }
    }
    verdict
}
