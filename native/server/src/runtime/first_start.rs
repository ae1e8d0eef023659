//! Holds back the first requests and the first member of an empty node without seeds. It may be a member that has lost its disk, and would
//! grant a held lock again before a probe of its cluster arrives.

use std::time::Duration;

use quorate_core::node::Node;
use quorate_core::time::Time;
use quorate_storage::Store;
use tokio::sync::SetOnce;

use crate::config::Settings;

/// The time within which a cluster contacts a member: two default probe intervals, and the backoff of a connection.
const CONTACT_TIME: Duration = Duration::from_millis(1_600);

#[derive(Debug)]
pub(crate) struct FirstStart {
    ends_at: Time,
    ended: SetOnce<()>,
}

impl FirstStart {
    pub(super) fn new(settings: &Settings, node: &mut Node<Store>, now: Time) -> Self {
        let must_wait = settings.gossip && node.may_be_lost_member();
        let ends_at = now + CONTACT_TIME;
        if must_wait {
            node.listen_until(ends_at);
        }
        Self { ends_at, ended: SetOnce::new_with((!must_wait).then_some(())) }
    }

    /// Ends the wait if that is due. Otherwise returns the time at which it is.
    pub(super) fn update(&self, now: Time, node: &Node<Store>) -> Option<Time> {
        if self.is_over() {
            return None;
        }
        if now < self.ends_at && node.may_be_lost_member() {
            return Some(self.ends_at);
        }
        self.ended.set(()).expect("only the control plane sets it");
        None
    }

    pub(crate) fn is_over(&self) -> bool {
        self.ended.initialized()
    }

    pub(crate) async fn until_over(&self) {
        self.ended.wait().await;
    }
}
