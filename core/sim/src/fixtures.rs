//! Constructors for unit tests, which panic on invalid input.

use quorate_core::id::{Key, NodeId};

pub(crate) fn name(text: &str) -> NodeId {
    NodeId::new(text).expect("a valid name")
}

pub(crate) fn key(text: &str) -> Key {
    Key::new(text).expect("a valid key")
}
