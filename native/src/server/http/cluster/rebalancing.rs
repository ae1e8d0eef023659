//! The nodes that a rebalancing waits for, as the layout and the status report them.

use quorate_client::api::RebalancingStatus;
use quorate_core::layout::Outlook;

use crate::server::http::common::convert::strings;

/// May walk the whole ring, so it is not called on the thread of the control plane.
pub(crate) fn status(outlook: &Outlook) -> RebalancingStatus {
    let blockers = outlook.blockers();
    if blockers.is_empty() {
        RebalancingStatus { waits_for: strings(outlook.laggards()), remedy: None }
    } else {
        RebalancingStatus { waits_for: strings(blockers), remedy: Some(outlook.remedy().to_string()) }
    }
}
