//! `SCRIPT` and `FUNCTION`.

use bytes::Bytes;
use quorate_redis::{Error, Eventual, Reply};

use super::command::{Call, ServerCommand};
use super::subcommand;
use crate::security::tokens::Role;

const NO_FUNCTIONS: Error = Error::fixed("ERR functions are not supported: use EVAL, or SCRIPT LOAD and EVALSHA");

pub(crate) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::asynchronous("script", -2, |call| Box::pin(script(call))).eventual(Eventual::No),
    ServerCommand::sync("function", -2, function).eventual(Eventual::Partly("only `FLUSH` and `LIST`")),
];

async fn script(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    let cache = &service.scripts;
    match subcommand::find("script", &[("exists", -3), ("flush", -2), ("kill", 2), ("load", 3)], args)? {
        "load" => cache.load(&args[2]).await,
        "exists" => Ok(Reply::Array(
            args[2..].iter().map(|digest| Reply::Integer(cache.get(digest).is_some().into())).collect(),
        )),
        "flush" => {
            session.check_role(Role::Admin, "script|flush")?;
            check_flush_options("SCRIPT", &args[2..])?;
            cache.clear();
            Ok(Reply::OK)
        }
        // Scripts end by their own time limit, so no client ever finds the node busy with one.
        _ => Err(Error::fixed("NOTBUSY No scripts in execution right now.")),
    }
}

/// There are never any functions, so only flushing and listing them work.
fn function(Call { args, .. }: Call<'_>) -> Result<Reply, Error> {
    match subcommand::find("function", &[("flush", -2), ("list", -2)], args) {
        Ok("flush") => check_flush_options("FUNCTION", &args[2..]).map(|()| Reply::OK),
        Ok(_) => Ok(Reply::Array(Vec::new())),
        Err(_) => Err(NO_FUNCTIONS),
    }
}

fn check_flush_options(command: &str, options: &[Bytes]) -> Result<(), Error> {
    match options {
        [] => Ok(()),
        [mode] if mode.eq_ignore_ascii_case(b"sync") || mode.eq_ignore_ascii_case(b"async") => Ok(()),
        _ => Err(Error::new(format_args!("{command} FLUSH only support SYNC|ASYNC option"))),
    }
}
