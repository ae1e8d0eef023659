//! The time before the strong keys are founded. Requests wait if that is about to happen, and are refused otherwise.

use alloc::format;
use alloc::string::String;

use super::Strong;
use crate::level::Level;
use crate::storage::Storage;
use crate::transaction::StrongError;

/// The advice for a founding that has not ended within a request's time-out.
const CURE: &str = "try again in a moment. It takes a majority of the owners: if half of them are lost for ever, run \
                    `quorate layout force`, then `quorate strong force --empty`";

/// The reason why clients are not served yet.
pub(super) struct Closed {
    pub(super) reason: String,
    /// True if requests should wait for the founding.
    pub(super) opens_soon: bool,
}

impl Closed {
    pub(super) fn error(self) -> StrongError {
        StrongError::NotFounded { reason: self.reason }
    }
}

impl<S: Storage> Strong<S> {
    /// The reason why clients cannot be served yet; `None` if they can.
    pub(super) fn closed(&self) -> Option<Closed> {
        let never = |reason: String| Some(Closed { reason, opens_soon: false });
        let soon = |reason: &str| Some(Closed { reason: format!("{reason}; {CURE}"), opens_soon: true });
        let Some(picture) = &self.picture else { return never("this node is not a member of a cluster yet".into()) };
        let layout = picture.rings.layout();
        match layout.group() {
            Some(group) if group.is_open => None,
            Some(group) if group.is_unknown() => never(
                "a layout was forced before this part of the cluster had heard of them. They are back once the nodes that keep \
                 them are; if these are lost, `quorate strong force` founds them anew"
                    .into(),
            ),
            Some(_) => soon("their first nodes are being chosen"),
            None if layout.level() < Level::STRONG_KEYS => never(format!(
                "they need level {}, and the cluster is at level {}: `quorate upgrade finish` raises it",
                Level::STRONG_KEYS,
                layout.level()
            )),
            None => soon("the owners are about to found them"),
        }
    }
}
