//! The parts of the page that the playground and the dashboard share: the stage that hosts the views, the inspector and
//! the keyboard shortcuts. A component that only one of them uses belongs in its folder.

pub(crate) mod chips;
pub(crate) mod icon;
pub mod inspector;
pub(crate) mod key_listener;
pub(crate) mod layer_menu;
pub(crate) mod menu;
pub(crate) mod node_disc;
pub(crate) mod pane_buttons;
pub(crate) mod panes;
pub(crate) mod shortcuts;
pub mod stage;
pub(crate) mod status_line;
pub(crate) mod story;
