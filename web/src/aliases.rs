//! The names that earlier releases made public, so that their programs keep compiling. Nothing else uses them.
//!
//! Each module here is re-exported, hidden, by the module that had its names.

use quorate_core::time::Time;

use crate::playground::files::protocol::{FileRequest, FileResponse};
use crate::playground::files::worker::FileWorker;
use crate::playground::lesson::course::Course;
use crate::views::spacetime::Lanes;

pub(crate) mod root {
    pub use crate::{
        components::{self as panel, key_listener as keyboard, shortcuts as keys},
        dashboard as live,
        model::{clock, event_log as log, explain as why, fault_tools as tools, faults, freshness},
        model::{metrics, raft_log as raft, trace, ttl as term},
        platform::{browser, worker},
        playground::files::{protocol as files, worker as clerk},
        playground::{app, command, export as portrait, lesson, msg, palette, panels::playback::timeline},
        playground::{recovery as breakdown, share},
        render::{draw_list as mark, image as picture, painter as paint, svg},
        text::{describe as say, diff as difference, format as words, story},
        views::raft::comparison as compare,
        views::{common::canvas, history::intervals as history, ring as stage, spacetime},
    };
}

pub(crate) mod dashboard_banner {
    pub use crate::dashboard::banner::notice as news;
}

pub(crate) mod model_explain {
    pub use crate::model::explain::{explain_missing_hint as unkept, explain_suspicion as doubt};
}

pub(crate) mod playground_panels_controls_request_options {
    pub use crate::playground::panels::controls::request_options::ConsistencyPanel as AskingPanel;
}

pub(crate) mod text_format {
    pub use crate::text::format::{duration as span, operation_verb as asked};
}

pub(crate) mod views_common_canvas {
    pub use crate::views::common::canvas::CanvasContent as Picture;
}

pub(crate) mod views_raft_comparison {
    pub use crate::views::raft::comparison::Response as Answer;
}

pub(crate) mod views_spacetime {
    pub use crate::views::spacetime::canvas_content as picture;
}

#[doc(hidden)]
impl FileWorker {
    pub fn answer(&mut self, request: FileRequest) -> Option<FileResponse> {
        self.handle(request)
    }
}

#[doc(hidden)]
impl Course {
    pub fn ask(&mut self, choice: usize, home: u32, until: Time) {
        self.await_replay(choice, home, until);
    }
}

#[doc(hidden)]
impl Lanes {
    pub fn room(&self) -> f64 {
        self.event_spacing()
    }
}
