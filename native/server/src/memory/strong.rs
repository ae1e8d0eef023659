//! The memory of replies for strong keys.

use quorate_core::transaction::{CatalogResponse, OpResult, ResponsePayload, StrongReply};

/// The memory of a listed key beyond its name and value.
const ENTRY_BYTES: usize = 64;

/// Returns the size of the values in a reply.
pub(crate) fn returned_bytes(reply: &StrongReply) -> usize {
    let of_step = |done: &OpResult| match done {
        OpResult::Found(Some(stored)) => stored.value.bytes.len(),
        OpResult::Reply(bytes) => bytes.len(),
        _ => 0,
    };
    match reply.as_ref().map(|response| &response.found) {
        Ok(ResponsePayload::Key(Some(stored))) => stored.value.bytes.len(),
        Ok(ResponsePayload::Keys(page)) => {
            page.keys.iter().map(|(key, stored)| ENTRY_BYTES + key.as_bytes().len() + stored.value.bytes.len()).sum()
        }
        Ok(ResponsePayload::Catalog(CatalogResponse::Names { keys, .. })) => {
            keys.iter().map(|(key, _)| ENTRY_BYTES + key.as_bytes().len()).sum()
        }
        Ok(ResponsePayload::Values(values)) => values.iter().flatten().map(|stored| stored.value.bytes.len()).sum(),
        Ok(ResponsePayload::Outcome(outcome)) => outcome.results.iter().map(of_step).sum(),
        _ => 0,
    }
}
