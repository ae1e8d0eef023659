//! Rejects a command before it runs, if the client must send it elsewhere.

use bytes::Bytes;
use quorate_redis::Error;

use crate::redis::commands::cluster;
use crate::redis::commands::command::Scope;
use crate::redis::commands::table::Known;
use crate::redis::state::service::Service;
use crate::redis::state::session::Session;

pub(crate) async fn check(service: &Service, session: &Session, known: Known, args: &[Bytes]) -> Result<(), Error> {
    let key = match known {
        Known::Keys(spec) => spec.keys.of(args).next(),
        Known::Server(command) if command.name == "watch" => args.get(1),
        Known::Server(command) if command.name == "exec" || command.scope == Scope::Keyspace => None,
        Known::Server(_) => return Ok(()),
    };
    service.check_quorum(session.port).await?;
    match key.filter(|_| service.is_standby(session.port, session.client.local_address)) {
        // Boxed, so that the task of every connection stays small.
        Some(key) => Box::pin(cluster::check_standby_slot(service, session, key)).await,
        None => Ok(()),
    }
}
