//! `CLIENT`: names connections and lists them.

use bytes::Bytes;
use quorate_redis::number::integer;
use quorate_redis::{Error, Protocol, Reply};

use crate::redis::commands::command::Call;
use crate::redis::commands::subcommand;
use crate::redis::protocol::errors;
use crate::redis::state::clients::{Client, check_client_name};
use crate::security::tokens::Role;

const SUBCOMMANDS: &[(&str, i8)] =
    &[("getname", 2), ("id", 2), ("info", 2), ("list", -2), ("setinfo", 4), ("setname", 3)];

pub(super) async fn run(call: Call<'_>) -> Result<Reply, Error> {
    let (client, args) = (&call.session.client, call.args);
    // An argument shares the connection's buffer, which it must not keep alive.
    let checked = |name: &Bytes| check_client_name(name).map(|()| Bytes::copy_from_slice(name));
    match subcommand::find("client", SUBCOMMANDS, args)? {
        "getname" => return Ok(Some(client.details().name.clone()).filter(|name| !name.is_empty()).into()),
        "id" => return Ok(Reply::Integer(client.id.cast_signed())),
        "info" => return Ok(Reply::Verbatim(describe(client).into())),
        "list" => return list(call).await,
        "setname" => client.details().name = checked(&args[2])?,
        _ if args[2].eq_ignore_ascii_case(b"lib-name") => client.details().library_name = checked(&args[3])?,
        _ if args[2].eq_ignore_ascii_case(b"lib-ver") => client.details().library_version = checked(&args[3])?,
        _ => return Err(Error::fixed("ERR Unrecognized option: use LIB-NAME or LIB-VER")),
    }
    Ok(Reply::OK)
}

async fn list(Call { service, session, args, .. }: Call<'_>) -> Result<Reply, Error> {
    session.check_role(Role::Admin, "client|list")?;
    let mut clients = service.clients.list();
    let is = |argument: &Bytes, name: &str| argument.eq_ignore_ascii_case(name.as_bytes());
    match &args[2..] {
        [] => {}
        [option, kind] if is(option, "type") && is(kind, "normal") => {}
        [option, kind]
            if is(option, "type") && ["master", "replica", "slave", "pubsub"].iter().any(|one| is(kind, one)) =>
        {
            clients.clear();
        }
        [option, ids @ ..] if is(option, "id") && !ids.is_empty() => {
            let mut ids: Vec<i64> = ids.iter().map(|id| integer(id)).collect::<Result<_, _>>()?;
            ids.sort_unstable();
            clients.retain(|client| ids.binary_search(&client.id.cast_signed()).is_ok());
        }
        _ => return Err(Error::SYNTAX),
    }
    let mut text = String::new();
    for client in clients {
        let line = describe(&client);
        session.account.spend(2 * line.len()).await.map_err(errors::of_memory)?;
        text += &line;
    }
    Ok(Reply::Verbatim(text.into()))
}

/// Returns a line in Redis's format. Clients expect the fields of subscriptions and buffers, which are always 0.
fn describe(client: &Client) -> String {
    let Client { id, address, local_address, .. } = client;
    let details = client.details();
    let [name, library, version] =
        [&details.name, &details.library_name, &details.library_version].map(|text| String::from_utf8_lossy(text));
    let (age, idle) = (client.connected_at.elapsed().as_secs(), details.active_at.elapsed().as_secs());
    let (flags, queued) = details.queued.map_or_else(|| ("N", "-1".into()), |count| ("x", count.to_string()));
    let user = details.user.as_deref().unwrap_or("default").replace(char::is_whitespace, "_");
    let protocol = if details.protocol == Protocol::Resp3 { 3 } else { 2 };
    format!(
        "id={id} addr={address} laddr={local_address} name={name} age={age} idle={idle} flags={flags} db={} sub=0 psub=0 \
         multi={queued} qbuf=0 qbuf-free=0 argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0 cmd={} user={user} resp={protocol} \
         lib-name={library} lib-ver={version}\n",
        details.database, details.last_command
    )
}
