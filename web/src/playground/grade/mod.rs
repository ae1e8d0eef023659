//! The grading page: it finds solution links in a table, replays them, and lists the results and each student's points.

mod file;
mod gradebook;
mod links;
pub(crate) mod page;
mod points;
mod results;
mod settings;
mod table;
#[cfg(test)]
mod tests;
