//! The names that earlier releases made public, so that their programs keep compiling. Nothing else uses them.
//!
//! Each module here is re-exported, hidden, by the module that had its names.

use quorate_core::broadcast::{QueryRequest, QueryResult};
use quorate_core::layout::{ChangeError, LayoutId};
use quorate_core::node::{BroadcastSendError, LayoutRequest};
use quorate_core::raft::Index;
use quorate_core::view::RaftMemberView;

use crate::cli::load::{Load, Statistics};
use crate::server::observability::logging::Log;
use crate::server::runtime::{NoResponse, Runtime};

pub(crate) mod root {
    pub use crate::{
        cli::{bench, demo, load, sim as simulate},
        server::observability::{logging, metrics},
        server::process::{reload, signals},
        server::security::{tls, tokens},
        server::{config, http, limits, operations, page, peer, runtime, serve, storage},
    };
}

pub(crate) mod cli_load {
    pub use crate::cli::load::{LostWrite as Broken, Statistics as Figures};
}

pub(crate) mod server_config {
    pub use crate::server::config::{DurationSetting as Span, Timeout as Patience};
}

pub(crate) mod server_runtime {
    pub use crate::server::runtime::{NoResponse as NoAnswer, ReceivedEvent as HeardEvent};
}

#[doc(hidden)]
impl Load {
    pub fn take_figures(&self) -> Statistics {
        self.take_statistics()
    }
}

#[doc(hidden)]
impl Log {
    pub fn complain(&self, reason: impl std::fmt::Display) {
        self.report_error(reason);
    }
}

#[doc(hidden)]
impl Runtime {
    pub async fn hand_over(&self) {
        self.transfer_leadership().await;
    }

    pub async fn strong_seat(&self, from: Option<Index>) -> Result<Option<RaftMemberView>, NoResponse> {
        self.raft_member(from).await
    }

    pub async fn wish(&self, request: LayoutRequest) -> Option<Result<LayoutId, ChangeError>> {
        self.request_layout_change(request).await
    }

    pub async fn ask(&self, request: QueryRequest) -> Option<Result<QueryResult, BroadcastSendError>> {
        self.send_query(request).await
    }
}
