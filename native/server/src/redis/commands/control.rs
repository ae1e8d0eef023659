//! The commands that set up or test a connection.

use bytes::Bytes;
use quorate_redis::key::database_number;
use quorate_redis::number::integer;
use quorate_redis::{Error, Eventual, Protocol, REDIS_VERSION, Reply};

use super::command::{Call, Control, Handler, ServerCommand};
use crate::epoch;
use crate::redis::state::clients::check_client_name;

pub(crate) const COMMANDS: &[ServerCommand] = &[
    ServerCommand::sync("auth", -2, auth).handshake(),
    ServerCommand::sync("echo", 2, |call| Ok(Reply::Bulk(call.args[1].clone()))),
    ServerCommand::sync("hello", -1, hello).handshake(),
    ServerCommand::sync("ping", -1, ping),
    control("quit", -1, Control::Quit).handshake(),
    control("reset", 1, Control::Reset).handshake(),
    ServerCommand::sync("select", 2, select),
    ServerCommand::sync("time", 1, time),
];

pub(crate) const TRANSACTIONS: &[ServerCommand] = &[
    control("discard", 1, Control::Discard),
    control("exec", 1, Control::Exec).eventual(Eventual::Partly("in order, but not atomically")),
    control("multi", 1, Control::Multi).eventual(Eventual::Partly("only groups commands")),
    control("unwatch", 1, Control::Unwatch),
    control("watch", -2, Control::Watch).eventual(Eventual::No),
];

const WRONG_TOKEN: Error = Error::fixed("WRONGPASS invalid username-password pair or user is disabled.");

const fn control(name: &'static str, arity: i8, control: Control) -> ServerCommand {
    ServerCommand::new(name, arity, Handler::Transaction(control))
}

fn auth(mut call: Call<'_>) -> Result<Reply, Error> {
    match call.args {
        [_, _] if call.service.tokens.is_none() => Err(Error::fixed(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
             configuration is correct?",
        )),
        [_, token] => authenticate(&mut call, b"default", token),
        [_, user, token] => authenticate(&mut call, user, token),
        _ => Err(Error::SYNTAX),
    }
    .map(|()| Reply::OK)
}

/// A token identifies its holder, so the user name is ignored.
fn authenticate(call: &mut Call<'_>, user: &[u8], token: &[u8]) -> Result<(), Error> {
    let Some(tokens) = &call.service.tokens else {
        return if user == b"default" { Ok(()) } else { Err(WRONG_TOKEN) };
    };
    call.session.token = Some(str::from_utf8(token).ok().and_then(|token| tokens.find(token).ok()).ok_or(WRONG_TOKEN)?);
    Ok(())
}

fn hello(mut call: Call<'_>) -> Result<Reply, Error> {
    let protocol = match call.args.get(1).map(|version| integer(version)) {
        None => call.session.protocol,
        Some(Ok(2)) => Protocol::Resp2,
        Some(Ok(3)) => Protocol::Resp3,
        Some(Ok(_)) => return Err(Error::fixed("NOPROTO unsupported protocol version")),
        Some(Err(_)) => return Err(Error::fixed("ERR Protocol version is not an integer or out of range")),
    };
    let (mut options, mut name) = (call.args.get(2..).unwrap_or_default(), None);
    while let [option, rest @ ..] = options {
        options = match rest {
            [user, token, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                authenticate(&mut call, user, token)?;
                rest
            }
            [given, rest @ ..] if option.eq_ignore_ascii_case(b"setname") => {
                check_client_name(given)?;
                name = Some(given);
                rest
            }
            _ => return Err(Error::new(format_args!("Syntax error in HELLO option '{}'", excerpt(option, 128)))),
        };
    }
    if call.service.tokens.is_some() && call.session.token.is_none() {
        return Err(Error::fixed("NOAUTH HELLO must be called after AUTH, or with the option AUTH <user> <token>"));
    }
    if let Some(name) = name {
        call.session.client.details().name = name.clone();
    }
    call.session.protocol = protocol;
    let fields = [
        ("server", Reply::text("redis")),
        ("version", Reply::text(REDIS_VERSION)),
        ("proto", Reply::Integer(if protocol == Protocol::Resp3 { 3 } else { 2 })),
        ("id", Reply::Integer(call.session.client.id.cast_signed())),
        ("mode", Reply::text("standalone")),
        ("role", Reply::text("master")),
        ("modules", Reply::Array(Vec::new())),
    ];
    Ok(Reply::Map(fields.into_iter().map(|(name, value)| (Reply::text(name), value)).collect()))
}

fn ping(call: Call<'_>) -> Result<Reply, Error> {
    match call.args {
        [_] => Ok(Reply::Status("PONG".into())),
        [_, message] => Ok(Reply::Bulk(message.clone())),
        _ => Err(Error::arity("ping")),
    }
}

fn select(call: Call<'_>) -> Result<Reply, Error> {
    call.session.database = database_number(&call.args[1])?;
    Ok(Reply::OK)
}

fn time(_: Call<'_>) -> Result<Reply, Error> {
    let now = epoch::now();
    Ok(Reply::Array(vec![Reply::text(now.as_secs().to_string()), Reply::text(now.subsec_micros().to_string())]))
}

/// Returns the start of an argument, for an error message. As in Redis, it ends before a null byte.
pub(crate) fn excerpt(argument: &Bytes, bytes_max: usize) -> String {
    let start: Vec<u8> = argument.iter().copied().take(bytes_max).take_while(|byte| *byte != 0).collect();
    String::from_utf8_lossy(&start).into_owned()
}
