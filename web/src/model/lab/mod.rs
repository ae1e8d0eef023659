//! Labs: the judge that replays the calls of a student's code outside its sandbox, and the link that is handed in.

pub(crate) mod link;

use quorate_sim::lab::{Progress, Report, Session};
use serde::{Deserialize, Serialize};

/// A request to the judge.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Starts a job, given as JSON.
    Start(String),
    /// The next calls from the sandbox, one a line.
    Calls(String),
}

/// A message from the judge.
#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    /// It accepts requests.
    Ready,
    /// It needs more calls.
    Progress(Progress),
    /// The verdict.
    Report(Box<Report>),
}

/// The state of the judge's Worker.
#[derive(Default)]
pub struct Judge(Option<Session>);

impl Judge {
    /// Handles a request.
    ///
    /// # Panics
    /// If the first request is not a valid job.
    pub fn handle(&mut self, request: Request) -> Response {
        let calls = match request {
            Request::Start(job) => {
                self.0 = Session::new(&job).ok();
                return Response::Ready;
            }
            Request::Calls(calls) => calls,
        };
        let session = self.0.as_mut().expect("the page has started a valid job");
        for call in calls.lines() {
            session.call(call);
        }
        match session.report() {
            Some(report) => Response::Report(Box::new(report.clone())),
            None => Response::Progress(session.progress()),
        }
    }
}
