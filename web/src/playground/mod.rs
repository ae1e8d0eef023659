//! The playground: a simulated cluster to inspect, query and break, with demos and lessons. `app` is its root
//! component. Anything that the dashboard also needs belongs in `components` or `views`.

pub mod app;
pub mod command;
pub mod demo;
mod exercise;
pub mod export;
pub mod files;
mod frame;
mod grade;
pub mod lesson;
pub mod msg;
pub mod palette;
pub mod panels;
mod progress;
pub mod recovery;
pub mod share;
pub mod site;
