//! The memory of replies for strong keys.

use quorate_core::transaction::{Done, Found, StrongReply};

/// The memory of a listed key beyond its name and value.
const ENTRY_BYTES: usize = 64;

/// Returns the size of the values in a reply.
pub(crate) fn returned_bytes(reply: &StrongReply) -> usize {
    let of_step = |done: &Done| match done {
        Done::Found(Some(stored)) => stored.value.bytes.len(),
        Done::Reply(bytes) => bytes.len(),
        _ => 0,
    };
    match reply.as_ref().map(|answer| &answer.found) {
        Ok(Found::Key(Some(stored))) => stored.value.bytes.len(),
        Ok(Found::Keys(page)) => {
            page.keys.iter().map(|(key, stored)| ENTRY_BYTES + key.as_bytes().len() + stored.value.bytes.len()).sum()
        }
        Ok(Found::Values(values)) => values.iter().flatten().map(|stored| stored.value.bytes.len()).sum(),
        Ok(Found::Outcome(outcome)) => outcome.results.iter().map(of_step).sum(),
        _ => 0,
    }
}
