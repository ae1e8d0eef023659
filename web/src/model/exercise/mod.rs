//! "Find the bug": exercises in which a student makes a cluster with a planted bug violate an invariant, and the judge
//! of their solutions. Only the exercises' Worker, which runs a `Homework`, has the bugs.

mod checker;
mod evidence;
mod file;
mod homework;
mod judge;
pub(crate) mod link;
mod protocol;
mod replay;
#[cfg(test)]
mod tests;
mod wrong_line;

pub(crate) use file::Exercise;
pub use homework::Homework;
pub(crate) use protocol::BUILD;
pub(crate) use protocol::Verdict;
pub use protocol::{Evidence, Rejection, Request, Response, Submission};
