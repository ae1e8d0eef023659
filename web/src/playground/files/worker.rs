//! The logic of the file Worker: it parses runs and recordings, plays recordings and serialises runs. It is not part of
//! the initial download. Pure; `bin/files.rs` supplies the clock and the channel to the UI.

use std::time::Duration;

use quorate_core::config::Replication;
use quorate_core::time::Time;
use quorate_sim::Schedule;

use crate::model::live::recording::{self, Tape};
use crate::playground::files::protocol::{FileRequest, FileResponse};
use crate::playground::lesson::handout::{self, Handout};
use crate::playground::lesson::loader;
use crate::playground::share;
use crate::text::format;

/// The state of the file Worker, including the recording being played.
#[derive(Default)]
pub struct FileWorker {
    zone_ms: i64,
    tape: Option<Tape>,
}

impl FileWorker {
    /// Creates a worker that shows times in a time zone `zone_ms` ahead of UTC.
    #[must_use]
    pub fn new(zone_ms: i64) -> Self {
        Self { zone_ms, tape: None }
    }

    /// Handles a request from the UI.
    pub fn handle(&mut self, request: FileRequest) -> Option<FileResponse> {
        Some(match request {
            FileRequest::Open(text) if recording::is_recording(&text) => match Tape::read(&text, self.zone_ms) {
                Ok(tape) => {
                    let replication = tape.server().map_or_else(Replication::default, |server| server.replication);
                    FileResponse::Recording(replication, self.tape.insert(tape).missing())
                }
                Err(error) => FileResponse::Refused(error.to_string()),
            },
            FileRequest::Lesson { id, source, solution } => lesson(&id, source, solution.map(|solution| *solution)),
            FileRequest::Open(text) => match share::from_file(&text) {
                Ok((schedule, moment)) => FileResponse::Run(Box::new(schedule), moment),
                Err(error) => FileResponse::Refused(error.to_string()),
            },
            FileRequest::Save(run) => {
                let about = format!("At {}", format::exact_moment(run.moment));
                FileResponse::Text(share::to_file(&run.schedule, run.moment, &about))
            }
            FileRequest::Play(command) => {
                self.tape.as_mut()?.command(*command);
                return None;
            }
        })
    }

    /// Advances the recording by `elapsed` of real time, and returns the resulting update.
    pub fn turn(&mut self, elapsed: Duration) -> Option<FileResponse> {
        let tape = self.tape.as_mut()?;
        tape.turn(elapsed);
        tape.update().map(FileResponse::Seen)
    }
}

/// Loads a lesson from its file, or a built-in one by id, together with the command that replays a solution.
fn lesson(id: &str, source: Option<String>, solution: Option<(Schedule, Time)>) -> FileResponse {
    let lesson = source.as_deref().map_or_else(|| loader::find(id), loader::read);
    match lesson {
        Ok(mut lesson) => {
            if !id.is_empty() {
                lesson.id = id.into();
            } else if loader::find(&lesson.id).is_ok() {
                // It must neither hide the built-in lesson nor solve it.
                lesson.id.insert_str(0, "own-");
            }
            // A solution replays with the write path on which it was recorded.
            if let Some((run, _)) = &solution {
                lesson.start.setting.optimistic_writes = run.setting.optimistic_writes;
            }
            let replay = solution.map(|(run, moment)| handout::replay(&lesson, &run, moment));
            FileResponse::Lesson(Box::new(Handout::of(&lesson, source)), replay)
        }
        Err(reason) => FileResponse::Refused(reason),
    }
}

#[cfg(test)]
mod tests {
    use quorate_sim::player::Command;

    use super::*;
    use crate::playground::lesson::catalog;

    #[test]
    fn a_lesson_has_the_write_path_of_the_server_and_a_solution_keeps_its_own() {
        for entry in catalog::all() {
            let mut run = loader::find(entry.id).expect("it is built in").opening();
            assert!(run.setting.optimistic_writes, "{}", entry.id);
            run.setting.optimistic_writes = false;
            let response = lesson(entry.id, None, Some((run.clone(), Time::ZERO)));
            let FileResponse::Lesson(_, Some(replay)) = response else { panic!("{} has no replay", entry.id) };
            let command = postcard::from_bytes(&replay);
            assert!(matches!(command, Ok(Command::Learn { lesson, .. }) if lesson.opening() == run), "{}", entry.id);
        }
    }
}
