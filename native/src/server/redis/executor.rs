//! Runs the commands of a connection in order, with one request in flight. Commands on keys are collected into a group,
//! which runs when it is full, before any other command, and when the input is exhausted.

use std::io;

use bytes::Bytes;
use quorate_core::transaction::{StrongError, TransactionError, Watched};
use quorate_redis::{Error, Reply, Step};

use super::command::{Call, Handler, Scope, ServerCommand};
use super::group::{Group, Label, Size};
use super::limits::OUTPUT_BYTES_MAX;
use super::service::{Port, Service};
use super::session::Session;
use super::socket::Socket;
use super::{errors, eventual, outcomes, strong, table};

/// An error of any method means that the connection must close.
pub(super) struct Executor<'a> {
    pub(super) service: &'a Service,
    pub(super) session: Session,
    pub(super) socket: Socket,
    group: Group,
}

impl<'a> Executor<'a> {
    pub(super) fn new(service: &'a Service, session: Session, socket: Socket) -> Self {
        Self { service, session, socket, group: Group::default() }
    }

    /// Adds a step after all earlier ones.
    pub(super) async fn push(&mut self, step: Step, label: Label) -> io::Result<()> {
        let size = Size::of(&step, &label);
        if !self.group.has_room_for(size) {
            self.finish().await?;
        }
        self.group.push(step, label, size);
        Ok(())
    }

    /// Adds a response that depends on no key.
    pub(super) async fn respond(&mut self, label: Label, reply: Reply) -> io::Result<()> {
        if !self.group.is_empty() {
            return self.push(self.encode(&reply), label).await;
        }
        let start = self.socket.output.len();
        reply.encode(self.session.protocol, &mut self.socket.output);
        self.complete(&[label], start).await
    }

    pub(super) fn encode(&self, reply: &Reply) -> Step {
        let mut encoded = Vec::new();
        reply.encode(self.session.protocol, &mut encoded);
        Step::Reply(encoded.into())
    }

    /// Runs a server command.
    pub(super) async fn call(&mut self, command: &ServerCommand, args: &[Bytes]) -> Result<Reply, Error> {
        if command.scope == Scope::Keyspace {
            self.service.check_level().await?;
        }
        let call = Call { service: self.service, session: &mut self.session, args, groups: table::GROUPS };
        match command.handler {
            Handler::Sync(run) => run(call),
            Handler::Async(run) => run(call).await,
            // Only `UNWATCH` can be queued, and `EXEC` does its work.
            Handler::Transaction(_) => Ok(Reply::OK),
        }
    }

    /// Runs the collected steps. A group that is too large has changed nothing, so its halves run one after the other.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        let mut later = Vec::new();
        let mut next = Some(std::mem::take(&mut self.group)).filter(|group| !group.is_empty());
        while let Some(mut group) = next.take().or_else(|| later.pop()) {
            let start = self.socket.output.len();
            if self.execute(&mut group, Vec::new()).await {
                self.complete(&group.labels, start).await?;
            } else {
                later.push(group.split());
                next = Some(group);
            }
        }
        Ok(())
    }

    /// Runs one `EXEC` by itself, after [`Self::finish`]. Returns true if its commands ran.
    pub(super) async fn exec_alone(&mut self, step: Step, label: Label, watched: Vec<Watched>) -> io::Result<bool> {
        let (mut group, size, start) = (Group::default(), Size::of(&step, &label), self.socket.output.len());
        group.push(step, label, size);
        self.execute(&mut group, watched).await;
        let has_run = matches!(self.socket.output[start..], [b'*', b'0'..=b'9', ..]);
        self.complete(&group.labels, start).await.map(|()| has_run)
    }

    /// Appends the responses of a group to the output. Returns false instead if the group must be split.
    async fn execute(&mut self, group: &mut Group, watched: Vec<Watched>) -> bool {
        let Self { service, session, socket: Socket { output, .. }, .. } = self;
        let error = match (service.check_level().await, session.port) {
            (Err(error), _) => error,
            (Ok(()), Port::Eventual) => {
                // Boxed, so that connections of the strong port do not hold its state.
                Box::pin(eventual::execute(service, session, std::mem::take(&mut group.steps), output)).await;
                return true;
            }
            (Ok(()), Port::Strong) => match strong::execute(service, session, group, watched).await {
                Ok(responses) => {
                    output.extend_from_slice(&responses);
                    return true;
                }
                Err(error) if group.steps.len() > 1 && is_too_large(&error) => return false,
                Err(error) => {
                    session.is_closing = error == StrongError::NoMajority { write: true };
                    errors::of_strong(&error)
                }
            },
        };
        let error = Reply::Error(error);
        for step in &group.steps {
            match step {
                Step::Reply(encoded) => output.extend_from_slice(encoded),
                Step::Command(_) | Step::Exec { .. } => error.encode(session.protocol, output),
            }
        }
        true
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
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        let _unsent = self.session.account.settle(self.socket.output.capacity(), false);
        self.socket.flush().await
    }
}

const fn is_too_large(error: &StrongError) -> bool {
    match error {
        StrongError::Transaction(TransactionError::TooManyProgramKeys { .. }) => true,
        StrongError::Transaction(error) => error.is_too_large(),
        _ => false,
    }
}
