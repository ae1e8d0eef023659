//! Checks the list-append workload without the log or the model: a list must contain every number acknowledged before
//! it was requested, in that order, and none twice.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use quorate_core::transaction::StrongResponse;

use crate::clients::{Appended, Appending, StrongInFlight, list_row, numbers};

/// Describes the anomaly in the list of a response, if there is one.
pub(crate) fn list_anomaly(appended: &Appended, request: &StrongInFlight, response: &StrongResponse) -> Option<String> {
    let (appending, list) = (request.appending.as_ref()?, numbers(list_row(response)?));
    let place = |other: &Appending| list.iter().position(|number| *number == other.number);
    let earlier = |than: &Appending| appended.0.iter().take(than.after).filter(|other| other.key == appending.key);
    let fault = if list.iter().collect::<BTreeSet<_>>().len() < list.len() {
        "has a number twice"
    } else if earlier(appending).any(|other| place(other).is_none()) {
        "lacks an acknowledged number"
    } else if earlier(appending).any(|later| earlier(later).any(|other| place(other) > place(later))) {
        "has a number before one that was acknowledged earlier"
    } else {
        return None;
    };
    Some(format!("with the list {list:?}, which {fault}"))
}
