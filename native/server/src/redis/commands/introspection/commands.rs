//! `COMMAND`: describes the command tables. Cluster clients learn the positions of keys from it, and the manual's table is
//! made from `COMMAND DOCS`.

use bytes::Bytes;
use quorate_redis::{Access, Error, Eventual, Keys, Reply, Spec, glob, table};

use crate::redis::commands::command::{Call, Control, Groups, Handler, ServerCommand};
use crate::redis::commands::subcommand;
use crate::redis::limits::DESCRIBED_NAMES_MAX;
use crate::redis::protocol::errors;
use crate::security::tokens::Role;

const SUBCOMMANDS: &[(&str, i8)] = &[("count", 2), ("docs", -2), ("getkeys", -3), ("info", -2), ("list", -2)];
/// The memory of one command's description.
const DESCRIPTION_BYTES: usize = 512;

/// A command of either table.
struct Described {
    name: &'static str,
    group: &'static str,
    arity: i8,
    role: Option<Role>,
    keys: Keys,
    eventual: Eventual,
}

pub(super) async fn run(Call { session, args, groups, .. }: Call<'_>) -> Result<Reply, Error> {
    let name = if args.len() == 1 { "info" } else { subcommand::find("command", SUBCOMMANDS, args)? };
    let (all, rest) = (all(groups), args.get(2..).unwrap_or_default());
    let find = |name: &Bytes| all.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()));
    match name {
        "count" => return Ok(Reply::count(all.len())),
        "getkeys" => return keys(find(&rest[0]), rest),
        "list" => return list(&all, rest),
        _ if rest.len() > DESCRIBED_NAMES_MAX => {
            return Err(Error::new(format_args!("name at most {DESCRIBED_NAMES_MAX} commands at once")));
        }
        _ => {}
    }
    let chosen: Vec<_> = if rest.is_empty() { all.iter().map(Some).collect() } else { rest.iter().map(find).collect() };
    session.account.spend(chosen.len() * DESCRIPTION_BYTES).await.map_err(errors::of_memory)?;
    Ok(match name {
        "docs" => Reply::Map(chosen.into_iter().flatten().map(|one| (Reply::text(one.name), one.docs())).collect()),
        _ => Reply::Array(chosen.into_iter().map(|one| one.map_or(Reply::Nil, Described::info)).collect()),
    })
}

fn all(groups: Groups) -> Vec<Described> {
    let on_keys = |group, &Spec { name, arity, access, keys, eventual, .. }: &Spec| {
        let role = Some(if access == Access::Read { Role::Read } else { Role::Write });
        Described { name, group, arity, role, keys, eventual }
    };
    let on_server = |group, &ServerCommand { name, arity, role, eventual, handler, .. }: &ServerCommand| {
        let keys = if matches!(handler, Handler::Transaction(Control::Watch)) { Keys::ALL } else { Keys::None };
        Described { name, group, arity, role, keys, eventual }
    };
    let on_keys = table::groups().flat_map(|(group, specs)| specs.iter().map(move |spec| on_keys(group, spec)));
    on_keys.chain(groups.iter().flat_map(|&(group, all)| all.iter().map(move |one| on_server(group, one)))).collect()
}

fn keys(command: Option<&Described>, args: &[Bytes]) -> Result<Reply, Error> {
    let Described { arity, keys, .. } = command.ok_or(Error::fixed("ERR Invalid command specified"))?;
    if *keys == Keys::None {
        return Err(Error::fixed("ERR The command has no key arguments"));
    }
    let least = usize::from(arity.unsigned_abs());
    if args.len() < least || *arity > 0 && args.len() > least {
        return Err(Error::fixed("ERR Invalid number of arguments specified for command"));
    }
    Ok(Reply::Array(keys.of(args).cloned().map(Reply::Bulk).collect()))
}

fn list(all: &[Described], filter: &[Bytes]) -> Result<Reply, Error> {
    let pattern: &[u8] = match filter {
        [] => b"*",
        [by, kind, pattern] if by.eq_ignore_ascii_case(b"filterby") && kind.eq_ignore_ascii_case(b"pattern") => pattern,
        _ => return Err(Error::SYNTAX),
    };
    let pattern = super::config::short_pattern(pattern)?;
    let names = all.iter().map(|command| command.name).filter(|name| glob::matches(&pattern, name.as_bytes()));
    Ok(Reply::Array(names.map(Reply::text).collect()))
}

impl Described {
    fn info(&self) -> Reply {
        let (first, last, step) = match self.keys {
            Keys::Range { last, step } => (1, last.into(), step.into()),
            Keys::AfterSubcommand => (2, 2, 1),
            _ => (0, 0, 0),
        };
        let flags = [
            ("write", self.role > Some(Role::Read)),
            ("readonly", self.role == Some(Role::Read) && self.keys != Keys::None),
            ("movablekeys", first == 0 && self.keys != Keys::None),
            ("no_auth", self.role.is_none()),
        ];
        let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| Reply::Status(flag.into()));
        let mut info = vec![Reply::text(self.name), Reply::Integer(self.arity.into()), Reply::Set(flags.collect())];
        info.extend([first, last, step].map(Reply::Integer));
        // Its ACL categories, tips, key specifications and subcommands.
        info.extend(std::iter::repeat_n(Reply::Set(Vec::new()), 4));
        Reply::Array(info)
    }

    fn docs(&self) -> Reply {
        let role = self.role.map_or_else(|| "none".into(), |role| role.to_string());
        let eventual = match self.eventual {
            Eventual::Yes => "yes",
            Eventual::Partly(condition) => condition,
            Eventual::No => "no",
        };
        let fields = [("summary", format!("role: {role}; eventual port: {eventual}")), ("group", self.group.into())];
        Reply::Map(fields.into_iter().map(|(name, value)| (Reply::text(name), Reply::text(value))).collect())
    }
}
