//! Decides what happens to each request of a connection: it is rejected, queued in a transaction, or executed.

use std::io;
use std::time::Instant;

use bytes::Bytes;
use quorate_redis::key::strong_key;
use quorate_redis::{Command, Error, Protocol, Reply, Spec, Step};

use super::admission;
use super::transaction::{Queue, Watches};
use crate::pace::Pace;
use crate::redis::commands::command::{Control, Handler};
use crate::redis::commands::table::{self, Known};
use crate::redis::execution::executor::Executor;
use crate::redis::execution::group::{Label, Size};
use crate::redis::execution::strong;
use crate::redis::limits::{ARGUMENT_BYTES_MIN, COMMAND_OVERHEAD_BYTES};
use crate::redis::protocol::errors;
use crate::redis::protocol::parser::{Bounds, Request, TooLarge, charge_of};
use crate::security::tokens::Role;

/// An error of any method means that the connection must close.
pub(crate) struct Pipeline<'a> {
    pub(crate) executor: Executor<'a>,
    /// `Some` between `MULTI` and `EXEC`.
    queue: Option<Queue>,
    watches: Watches,
    last_command: &'static str,
    /// The most memory of a delete or an existence check. Its stored names take about as much again.
    divisible_bytes: usize,
}

impl<'a> Pipeline<'a> {
    pub(crate) fn new(executor: Executor<'a>) -> Self {
        let divisible_bytes = executor.service.memory.request_capacity() / 2;
        Self { executor, divisible_bytes, queue: None, watches: Watches::default(), last_command: "NULL" }
    }

    /// Returns the sizes that the client may send next.
    pub(crate) fn bounds(&self) -> Bounds {
        let Executor { service, session, .. } = &self.executor;
        let argument_bytes = service.string_bytes_max(session.port).max(ARGUMENT_BYTES_MIN);
        let is_authenticated = service.tokens.is_none() || session.token.is_some();
        let command_bytes = argument_bytes + COMMAND_OVERHEAD_BYTES;
        Bounds {
            is_authenticated,
            argument_bytes,
            command_bytes,
            divisible_bytes: self.divisible_bytes.max(command_bytes),
        }
    }

    /// Returns the memory of the transaction in progress.
    pub(crate) fn held_bytes(&self) -> usize {
        self.queue.as_ref().map_or(0, |queue| charge_of(queue.bytes, queue.commands.len())) + self.watches.bytes
    }

    /// Updates what `CLIENT LIST` shows.
    pub(crate) fn publish_details(&self) {
        let session = &self.executor.session;
        let mut details = session.client.details();
        (details.database, details.protocol) = (session.database, session.protocol);
        (details.last_command, details.active_at) = (self.last_command, Instant::now());
        details.user = session.token.as_ref().map(|token| token.name.clone());
        details.queued = self.queue.as_ref().map(|queue| queue.commands.len());
    }

    pub(crate) async fn accept(&mut self, request: Request) -> io::Result<()> {
        // A transaction must not run without a guard that its client has asked for.
        self.watches.is_broken |= request == Err(TooLarge::Watch);
        let found = request.map_err(Error::new).and_then(|args| Ok((table::find(&args)?, args)));
        let (known, args) = match found {
            Ok(found) => found,
            Err(error) => return self.reject(Label::named("unknown"), error).await,
        };
        self.last_command = known.name();
        let (label, mut checked) = self.check(known, &args);
        if checked.is_ok() {
            checked = admission::check(self.executor.service, &self.executor.session, known, &args).await;
        }
        if let Err(error) = checked {
            self.watches.is_broken |= control_of(known) == Some(Control::Watch) && args.len() > 1;
            return self.reject(label, error).await;
        }
        let bytes_max = self.bounds().of_command(&args);
        match (known, control_of(known), &mut self.queue) {
            (_, None | Some(Control::Unwatch), Some(queue)) => match queue.push(known, args, bytes_max) {
                Ok(()) => match self.executor.socket.hold(self.held_bytes()).await {
                    Ok(()) => self.executor.respond(Label::default(), Reply::Status("QUEUED".into())).await,
                    Err(error) => self.reject(label, errors::of_memory(error)).await,
                },
                Err(error) => self.reject(label, error).await,
            },
            // Boxed, so that the task of every connection stays small.
            (_, Some(control), _) => Box::pin(self.control(control, label)).await,
            (Known::Keys(spec), ..) => match self.key_step(spec, args) {
                Ok(step) => self.executor.push(step, label).await,
                Err(error) => self.reject(label, error).await,
            },
            (Known::Server(command), ..) => {
                self.executor.finish().await?;
                self.publish_details();
                let reply = self.executor.call(command, &args).await;
                self.executor.respond(label, reply.into()).await
            }
        }
    }

    /// Checks that the connection may run a command on its keys.
    fn check(&self, known: Known, args: &[Bytes]) -> (Label, Result<(), Error>) {
        let Executor { service, session, .. } = &self.executor;
        let database = self.queue.as_ref().map_or(session.database, |queue| queue.database);
        let mut label = Label { writes: known.role() > Some(Role::Read), ..Label::named(known.name()) };
        let keys: Result<Vec<_>, _> = match known {
            Known::Keys(spec) => {
                spec.keys_of(database, args).map(|(database, key)| strong_key(database, key)).collect()
            }
            _ if control_of(known) == Some(Control::Watch) => {
                args[1..].iter().map(|key| strong_key(database, key)).collect()
            }
            Known::Server(_) => Ok(Vec::new()),
        };
        let keys = keys.and_then(|keys| {
            label.keys = keys;
            let is_limited = session.token.as_ref().is_some_and(|token| token.grant.prefixes.is_some());
            label.keys.iter().filter(|_| is_limited).try_for_each(|key| session.check_name(&key.text()))
        });
        (label, known.check(service, session, args.len()).and(keys))
    }

    fn key_step(&self, spec: &Spec, mut args: Vec<Bytes>) -> Result<Step, Error> {
        self.executor.service.scripts.resolve(spec, &mut args)?;
        Ok(Step::Command(Command { database: self.executor.session.database, args }))
    }

    /// Responds with an error to a command that was not executed. It also fails the transaction in progress.
    async fn reject(&mut self, label: Label, mut error: Error) -> io::Result<()> {
        if label.name == Some("exec") {
            (self.queue, self.watches) = (None, Watches::default());
            error = error.discarding_transaction();
        }
        self.queue.iter_mut().for_each(Queue::abort);
        // The keys of a rejected command must not become part of a request.
        if !label.keys.is_empty() {
            self.executor.finish().await?;
        }
        self.executor.respond(label, Reply::Error(error)).await
    }

    async fn control(&mut self, control: Control, mut label: Label) -> io::Result<()> {
        let reply = match (control, self.queue.is_some()) {
            (Control::Multi, true) => Err(Error::fixed("ERR MULTI calls can not be nested")),
            (Control::Watch, true) => Err(Error::fixed("ERR WATCH inside MULTI is not allowed")),
            (Control::Discard, false) => Err(Error::fixed("ERR DISCARD without MULTI")),
            (Control::Multi, false) => {
                self.queue = Some(Queue::new(self.executor.session.database));
                Ok(Reply::OK)
            }
            (Control::Exec, _) => match self.queue.take() {
                Some(queue) => return self.exec(queue, label).await,
                None => Err(Error::fixed("ERR EXEC without MULTI")),
            },
            (Control::Watch, false) => {
                self.executor.finish().await?;
                let watched = self.watch(&label).await;
                self.watches.is_broken |= watched.is_err();
                watched.map(|()| Reply::OK)
            }
            (Control::Discard | Control::Unwatch, _) => {
                (self.queue, self.watches) = (None, Watches::default());
                Ok(Reply::OK)
            }
            (Control::Reset, _) => {
                self.executor.finish().await?;
                (self.queue, self.watches) = (None, Watches::default());
                let session = &mut self.executor.session;
                (session.database, session.protocol, session.token) = (0, Protocol::Resp2, None);
                session.client.details().name = Bytes::new();
                Ok(Reply::Status("RESET".into()))
            }
            (Control::Quit, _) => {
                self.executor.finish().await?;
                self.executor.session.is_closing = true;
                Ok(Reply::OK)
            }
        };
        label.keys.clear();
        self.executor.respond(label, reply.into()).await
    }

    async fn watch(&mut self, label: &Label) -> Result<(), Error> {
        let Executor { service, session, .. } = &mut self.executor;
        let keys = self.watches.new_among(&label.keys)?;
        if !keys.is_empty() {
            let watched = strong::watch(service, session, keys).await;
            self.watches.add(watched.map_err(|error| errors::of_program(&error, service.program_limits()))?);
        }
        Ok(())
    }

    async fn exec(&mut self, queue: Queue, mut label: Label) -> io::Result<()> {
        let watches = std::mem::take(&mut self.watches);
        if queue.is_aborted {
            let error = Error::fixed("EXECABORT Transaction discarded because of previous errors.");
            return self.executor.respond(label, Reply::Error(error)).await;
        }
        if watches.is_broken {
            return self.executor.respond(label, Reply::NilArray).await;
        }
        let watched = watches.into_keys();
        let is_watching = !watched.is_empty();
        // The guard must see the earlier writes of this pipeline, and server commands run after all earlier ones.
        let is_alone = is_watching || queue.commands.iter().any(|(known, _)| matches!(known, Known::Server(_)));
        if is_alone {
            self.executor.finish().await?;
        }
        let before = (self.executor.session.database, self.executor.session.client.details().name.clone());
        let steps = self.steps_of(queue, &mut label).await;
        let step = match steps {
            Ok(steps) => Step::Exec { steps, is_watching },
            Err(error) => {
                self.restore(before);
                return self.reject(Label::named("exec"), error).await;
            }
        };
        if !is_alone {
            return self.executor.push(step, label).await;
        }
        if !self.executor.exec_alone(step, label, watched).await? {
            self.restore(before);
        }
        Ok(())
    }

    /// Undoes what the server commands of a failed transaction did to the connection.
    fn restore(&mut self, (database, name): (u8, Bytes)) {
        self.executor.session.database = database;
        self.executor.session.client.details().name = name;
    }

    /// Runs the server commands of a transaction, and returns its steps. It checks each command again, because the
    /// token's rights may have changed.
    async fn steps_of(&mut self, queue: Queue, exec: &mut Label) -> Result<Vec<Step>, Error> {
        let (mut steps, mut bytes, mut pace) = (Vec::new(), 0, Pace::default());
        for (known, args) in queue.commands {
            let (label, checked) = self.check(known, &args);
            checked?;
            let bytes_max = self.bounds().of_command(&args);
            let step = match known {
                Known::Keys(spec) => {
                    self.key_step(spec, args).unwrap_or_else(|error| self.executor.encode(&Reply::Error(error)))
                }
                Known::Server(command) => match self.executor.call(command, &args).await {
                    // The other commands can fail where Redis would not, for lack of a role or a feature.
                    Err(error) if !matches!(command.name, "select" | "ping") => return Err(error),
                    reply => self.executor.encode(&reply.into()),
                },
            };
            let size = Size::of(&step, &label);
            pace.after(size.charge()).await;
            bytes += size.bytes;
            if bytes > bytes_max {
                return Err(Error::new(format_args!(
                    "the transaction exceeds the limit of {bytes_max} bytes: split it"
                )));
            }
            steps.push(step);
            exec.queued.push(label);
        }
        Ok(steps)
    }
}

const fn control_of(known: Known) -> Option<Control> {
    match known {
        Known::Server(command) => match command.handler {
            Handler::Transaction(control) => Some(control),
            Handler::Sync(_) | Handler::Async(_) => None,
        },
        Known::Keys(_) => None,
    }
}
