//! Explanations: each `Explanation` answers one question of the user by following the causes in the trace and the faults
//! active at the time. It states only what the trace contains, and there is none once the events have been evicted.

mod causal_chain;
mod concurrent_write;
mod expiry;
mod explanation;
mod missed_write;
mod missing_hint;
mod no_response;
#[cfg(test)]
mod simulation_tests;
mod strong;
mod suspicion;
#[cfg(test)]
mod tests;
mod values;

use quorate_core::view::OperationView;

use crate::model::Model;

pub(crate) use causal_chain::{event, message};
pub(crate) use concurrent_write::overlap;
pub(crate) use expiry::{absent, late};
pub(crate) use explanation::{Explanation, Sign, Step};
pub(crate) use missed_write::{failed, missed};
pub(crate) use missing_hint::explain_missing_hint;
pub(crate) use no_response::declining_response;
pub(crate) use suspicion::explain_suspicion;
pub(crate) use values::{siblings, stale};

/// Returns all explanations of an operation.
#[must_use]
pub(crate) fn operation(model: &Model, operation: &OperationView) -> Vec<Explanation> {
    if operation.is_strong {
        let account = strong::explain_completed(model, operation).or_else(|| strong::waiting(model, operation));
        return account.into_iter().collect();
    }
    let mut accounts: Vec<_> = [failed(model, operation), stale(model, operation)].into_iter().flatten().collect();
    if accounts.is_empty() {
        let found = absent(model, operation).or_else(|| late(model, operation));
        accounts.extend(found.into_iter().chain(overlap(model, operation)));
    }
    // The explanation of a failure already covers the owners that missed the write.
    if accounts.is_empty() {
        let owners = model.watched_key().filter(|key| key.key == operation.key).map(|key| key.primaries.clone());
        for owner in owners.unwrap_or_default() {
            accounts.extend(missed(model, operation, &owner));
            accounts.extend(explain_missing_hint(model, operation, &owner));
        }
    }
    accounts
}
