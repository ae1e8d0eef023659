//! The playground: a simulated cluster to inspect, query and break, with demos and lessons. `app` is its root
//! component. Anything that the dashboard also needs belongs in `components` or `views`.

pub(crate) mod app;
pub(crate) mod command;
pub mod coursework;
pub mod demo;
mod exercise;
pub(crate) mod export;
pub mod files;
mod frame;
mod grade;
mod lab;
pub(crate) mod lesson;
pub mod msg;
mod own_file;
pub(crate) mod palette;
pub mod panels;
mod practice;
mod progress;
pub(crate) mod recovery;
#[cfg(test)]
mod release_tests;
pub(crate) mod share;
pub mod site;
