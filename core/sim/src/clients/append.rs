//! The list-append workload: clients append numbers to lists by a read and a compare-and-swap.

use alloc::string::String;
use alloc::vec::Vec;

use quorate_core::transaction::{OpResult, Outcome, ResponsePayload, Stored, StrongKey, StrongResponse};

/// The number of compare-and-swap attempts after which a client gives up.
const WRITES_MAX: u32 = 4;

/// An append in progress.
#[derive(Clone, Debug)]
pub(crate) struct Appending {
    pub(crate) key: StrongKey,
    pub(crate) number: u64,
    pub(crate) writes_left: u32,
    /// The number of appends that had been acknowledged when it began.
    pub(crate) after: usize,
}

/// The acknowledged appends, in the order of their responses.
#[derive(Clone, Debug, Default)]
pub(crate) struct Appended(pub(crate) Vec<Appending>);

impl Appended {
    pub(crate) const fn begin(&self, key: StrongKey, number: u64) -> Appending {
        Appending { key, number, writes_left: WRITES_MAX, after: self.0.len() }
    }
}

/// Returns the list's row from a read or a failed compare-and-swap; `None` after a successful write.
pub(crate) fn list_row(response: &StrongResponse) -> Option<Option<&Stored>> {
    match &response.found {
        ResponsePayload::Key(stored) => Some(stored.as_ref()),
        ResponsePayload::Outcome(Outcome { results, .. }) => match results.first()? {
            OpResult::Found(stored) => Some(stored.as_ref()),
            _ => None,
        },
        _ => None,
    }
}

pub(crate) fn numbers(stored: Option<&Stored>) -> Vec<u64> {
    let text = stored.map(|stored| String::from_utf8_lossy(&stored.value.bytes)).unwrap_or_default();
    text.split(['[', ',', ']']).filter_map(|number| number.trim().parse().ok()).collect()
}
