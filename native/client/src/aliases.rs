//! The names that earlier releases made public, so that their programs keep compiling. Nothing else uses them.
//!
//! Each module here is re-exported, hidden, by the module that had its names.

pub(crate) mod api {
    pub use crate::api::QueryReply as QueryAnswer;
}
