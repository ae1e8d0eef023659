//! The responses that a schedule asks to keep, by giving its request an ID. Programs that drive the simulator read
//! them. They have no effect on the run.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quorate_core::causality::SiblingSet;
use quorate_core::id::Key;
use quorate_core::listing::ListError;
use quorate_core::transaction::StrongReply;

/// What a client received for a request with an ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The response to a request for strong keys.
    Strong(StrongReply),
    /// The eventual keys of a complete listing in its order, or the error of the page that failed.
    Listing(Result<Vec<(Key, SiblingSet)>, ListError>),
    /// The node was down, or went down before it responded. A write may still take effect.
    Unreachable,
}

/// The responses by request ID. Clones of a simulation share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptResponses(BTreeMap<u32, Arc<Response>>);

impl KeptResponses {
    /// Keeps the first response to a request, if the request has an ID.
    pub(crate) fn keep(&mut self, id: Option<u32>, response: impl FnOnce() -> Response) {
        if let Some(id) = id {
            self.0.entry(id).or_insert_with(|| Arc::new(response()));
        }
    }

    pub(crate) fn get(&self, id: u32) -> Option<&Response> {
        self.0.get(&id).map(Arc::as_ref)
    }
}
