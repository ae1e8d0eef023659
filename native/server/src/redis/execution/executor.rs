//! Runs the commands of a connection in order, with one request in flight. Commands on keys are collected into a group,
//! which runs when it is full, before any other command, and when the input is exhausted.

use std::io;

use bytes::Bytes;
use quorate_core::transaction::{StrongError, Watched};
use quorate_redis::{Error, Reply, Step};

use super::group::{Group, Label, Size};
use super::{eventual, outcomes, parts, strong};
use crate::redis::commands::command::{Call, Handler, ServerCommand};
use crate::redis::commands::table;
use crate::redis::divisible;
use crate::redis::limits::{COMMAND_OVERHEAD_BYTES, OUTPUT_BYTES_MAX};
use crate::redis::port::Port;
use crate::redis::protocol::errors;
use crate::redis::protocol::socket::Socket;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

/// What became of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// It has its responses. If it is an `EXEC`, its commands ran.
    Ran,
    /// It has its responses. If it is an `EXEC`, it was aborted.
    Responded,
    MustSplit,
}

/// An error of any method means that the connection must close.
pub(crate) struct Executor<'a> {
    pub(crate) service: &'a Service,
    pub(crate) session: Session,
    pub(crate) socket: Socket,
    group: Group,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(service: &'a Service, session: Session, socket: Socket) -> Self {
        Self { service, session, socket, group: Group::default() }
    }

    /// Adds a step after all earlier ones.
    pub(crate) async fn push(&mut self, step: Step, label: Label) -> io::Result<()> {
        let size = Size::of(&step, &label);
        // Without free memory, a pipeline runs in smaller groups.
        if !self.group.has_capacity_for(size) || !self.socket.try_hold(self.group.size.charge() + size.charge()) {
            self.finish().await?;
            if let Err(error) = self.socket.hold(size.charge()).await {
                return self.respond_now(label, &Reply::Error(errors::of_memory(error))).await;
            }
        }
        self.group.push(step, label, size);
        Ok(())
    }

    /// Adds a response that depends on no key.
    pub(crate) async fn respond(&mut self, label: Label, reply: Reply) -> io::Result<()> {
        if !self.group.is_empty() {
            return self.push(self.encode(&reply), label).await;
        }
        self.respond_now(label, &reply).await
    }

    /// Adds a response to the output. No earlier step may be waiting.
    async fn respond_now(&mut self, label: Label, reply: &Reply) -> io::Result<()> {
        let start = self.socket.output.len();
        reply.encode(self.session.protocol, &mut self.socket.output);
        self.complete(&[label], start).await
    }

    pub(crate) fn encode(&self, reply: &Reply) -> Step {
        let mut encoded = Vec::new();
        reply.encode(self.session.protocol, &mut encoded);
        Step::Reply(encoded.into())
    }

    /// Runs a server command.
    pub(crate) async fn call(&mut self, command: &ServerCommand, args: &[Bytes]) -> Result<Reply, Error> {
        let call = Call { service: self.service, session: &mut self.session, args, groups: table::GROUPS };
        match command.handler {
            Handler::Sync(run) => run(call),
            Handler::Async(run) => run(call).await,
            // Only `UNWATCH` can be queued, and `EXEC` does its work.
            Handler::Transaction(_) => Ok(Reply::OK),
        }
    }

    /// Runs the collected steps. If they fail for a reason that may concern only some of them, they have changed
    /// nothing, so their halves run one after the other.
    pub(crate) async fn finish(&mut self) -> io::Result<()> {
        let mut later = Vec::new();
        let mut next = Some(std::mem::take(&mut self.group)).filter(|group| !group.is_empty());
        while let Some(mut group) = next.take().or_else(|| later.pop()) {
            if self.execute(&mut group, Vec::new()).await? == Progress::MustSplit {
                later.push(group.split());
                next = Some(group);
            }
        }
        Ok(())
    }

    /// Runs one `EXEC` by itself, after [`Self::finish`]. Returns true if its commands ran.
    pub(crate) async fn exec_alone(&mut self, step: Step, label: Label, watched: Vec<Watched>) -> io::Result<bool> {
        Ok(self.execute(&mut Group::of(step, label), watched).await? == Progress::Ran)
    }

    /// Runs a group, and responds unless it must be split.
    async fn execute(&mut self, group: &mut Group, watched: Vec<Watched>) -> io::Result<Progress> {
        if self.session.port == Port::Eventual {
            // Boxed, so that connections of the strong port do not hold its state.
            return Box::pin(self.execute_eventual(group)).await.map(|()| Progress::Ran);
        }
        let Some(responses) = self.execute_strong(group, watched).await else { return Ok(Progress::MustSplit) };
        let (start, output) = (self.socket.output.len(), &mut self.socket.output);
        match responses.map_err(Reply::Error) {
            Ok(responses) => output.extend_from_slice(&responses),
            Err(error) => group.steps.iter().for_each(|step| match step {
                Step::Reply(encoded) => output.extend_from_slice(encoded),
                Step::Command(_) | Step::Exec { .. } => error.encode(self.session.protocol, output),
            }),
        }
        let has_run = matches!(output[start..], [b'*', b'0'..=b'9', ..]);
        self.complete(&group.labels, start).await.map(|()| if has_run { Progress::Ran } else { Progress::Responded })
    }

    /// Returns the responses of a group, or `None` if it must be split.
    async fn execute_strong(&mut self, group: &mut Group, watched: Vec<Watched>) -> Option<Result<Bytes, Error>> {
        let Self { service, session, .. } = self;
        let is_divisible = matches!(&group.steps[..], [step] if divisible::is_step(step));
        if !is_divisible || group.size.bytes <= COMMAND_OVERHEAD_BYTES {
            let mark = session.account.spent();
            let error = match strong::execute(service, session, group, watched).await {
                Ok(responses) => return Some(Ok(responses)),
                Err(error) => error,
            };
            // Releases the values that it has read, which cannot fail.
            let _ = session.account.resize(mark, mark).await;
            let is_too_large = errors::is_too_large(&error);
            if group.steps.len() > 1
                && (is_too_large || matches!(error, StrongError::Full | StrongError::Corrupt { .. }))
            {
                return None;
            }
            let needs_parts = is_too_large || error == StrongError::Full && matches!(group.steps[0], Step::Command(_));
            if !is_divisible || !needs_parts {
                session.is_closing = error == StrongError::NoMajority { write: true };
                return Some(Err(errors::of_program(&error, service.program_limits())));
            }
        }
        Some(Box::pin(parts::execute(service, session, &group.steps[0])).await)
    }

    /// Sends the responses of a group as they pile up, so that their total is not limited.
    async fn execute_eventual(&mut self, group: &mut Group) -> io::Result<()> {
        let steps = std::mem::take(&mut group.steps);
        let (mut running, mut labels) = (eventual::Group::new(self.session.protocol, steps), &group.labels[..]);
        while !labels.is_empty() {
            let start = self.socket.output.len();
            let count = running.advance(self.service, &mut self.session, &mut self.socket.output).await;
            self.complete(&labels[..count], start).await?;
            labels = &labels[count..];
        }
        Ok(())
    }

    /// Records the responses that begin at `start` in the output, and sends them if many have piled up.
    async fn complete(&mut self, labels: &[Label], start: usize) -> io::Result<()> {
        outcomes::record(self.service, &self.session, labels, &self.socket.output[start..]);
        if self.session.is_closing {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        if self.socket.output.len().max(self.session.account.spent()) >= OUTPUT_BYTES_MAX {
            self.flush().await?;
        }
        Ok(())
    }

    /// Sends the responses so far, and releases their memory.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        let _unsent = self.session.account.settle(self.socket.output.capacity(), false);
        self.socket.flush().await
    }
}
