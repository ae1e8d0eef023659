//! The parts of the page that the playground and the dashboard share: the stage that hosts the views, the inspector and
//! the keyboard shortcuts. A component that only one of them uses belongs in its folder.

pub mod icon;
pub mod inspector;
pub mod key_listener;
pub mod layer_menu;
pub(crate) mod menu;
pub mod node_disc;
pub mod pane_buttons;
pub mod panes;
pub mod shortcuts;
pub mod stage;
pub mod status_line;
pub mod story;
