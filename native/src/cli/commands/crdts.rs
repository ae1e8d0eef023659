//! `quorate counter`, `set`, `map`, `expire` and `persist`: changes to CRDTs and TTLs. `quorate get` reads them.

use std::io;

use clap::{Args, Subcommand};
use quorate_api::WriteResponse;
use quorate_client::{Change, Quorum, WriteOptions};
use quorate_server::config::DurationSetting;

use super::keys::{inferred_value, parse_quorum};
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::show_body;

/// The commands that change a CRDT or a TTL.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CrdtCommand {
    /// Change a counter, which merges concurrent increments.
    #[command(subcommand)]
    Counter(CounterCommand),
    /// Change a set, in which an addition wins over a concurrent removal.
    #[command(subcommand)]
    Set(SetCommand),
    /// Change a map, whose fields merge separately.
    #[command(subcommand)]
    Map(MapCommand),
    /// Set the TTL of an eventual key, and keep its value. Fails if the key does not exist.
    Expire {
        /// The key and the write options.
        #[command(flatten)]
        target: Target,
        /// The new TTL, in whole seconds, for example 30m
        #[arg(value_name = "DURATION")]
        ttl: DurationSetting,
    },
    /// Remove the TTL of an eventual key, and keep its value. Fails if the key does not exist.
    Persist(Target),
}

/// The commands for counters.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CounterCommand {
    /// Add to a counter, and print its new value. An absent key counts as 0.
    ///
    /// An increment whose outcome is unknown is not retried, and the exit code is 3: repeating it may count twice.
    Add {
        /// The key and the write options.
        #[command(flatten)]
        edit: Edit,
        /// The amount, which may be negative
        #[arg(allow_negative_numbers = true, default_value_t = 1)]
        amount: i64,
    },
}

/// The commands for sets.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SetCommand {
    /// Add members to a set, and print the set.
    Add(Names),
    /// Remove members from a set, and print the set.
    Remove(Names),
}

/// The commands for maps.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum MapCommand {
    /// Set fields of a map, and print the map.
    Set {
        /// The key and the write options.
        #[command(flatten)]
        edit: Edit,
        /// The fields; each value is JSON or plain text
        #[arg(required = true, value_name = "FIELD=VALUE", value_parser = parse_field)]
        fields: Vec<(String, String)>,
    },
    /// Remove fields from a map, and print the map.
    Remove(Names),
}

/// The arguments of every change.
#[derive(Args, Clone, Debug)]
pub(crate) struct Target {
    /// The key
    key: String,
    /// Write quorum: the number of replicas that must store the change durably, or all [default: the cluster's]
    #[arg(long, value_name = "W", value_parser = parse_quorum)]
    w: Option<Quorum>,
    #[command(flatten)]
    client: ClientArguments,
}

/// The arguments of every change to a value.
#[derive(Args, Clone, Debug)]
pub(crate) struct Edit {
    #[command(flatten)]
    target: Target,
    /// Also set the key's TTL, in whole seconds, for example 30m [default: keep the TTL]
    #[arg(long, value_name = "DURATION")]
    ttl: Option<DurationSetting>,
}

/// The arguments of a change that names members or fields.
#[derive(Args, Clone, Debug)]
pub(crate) struct Names {
    #[command(flatten)]
    edit: Edit,
    /// The members or fields
    #[arg(required = true, value_name = "NAME", allow_negative_numbers = true)]
    names: Vec<String>,
}

fn parse_field(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("expected FIELD=VALUE")
}

/// Runs a command, and writes its output to `out`.
pub(super) async fn run(command: CrdtCommand, out: &mut impl io::Write) -> Result<(), ClientError> {
    // A removal that also writes nothing names the type, so a key of the other type is rejected.
    let (no_members, no_fields) = (Change::insert([""; 0]), Change::set_fields([("", ""); 0]));
    match command {
        CrdtCommand::Counter(CounterCommand::Add { edit, amount }) => {
            edit.apply(Change::increment(amount), "0", out).await
        }
        CrdtCommand::Set(SetCommand::Add(Names { edit, names })) => edit.apply(Change::insert(names), "[]", out).await,
        CrdtCommand::Set(SetCommand::Remove(Names { edit, names })) => {
            edit.apply(no_members.and_remove(names), "[]", out).await
        }
        CrdtCommand::Map(MapCommand::Set { edit, fields }) => {
            let fields = fields.into_iter().map(|(name, value)| (name, inferred_value(value.into_bytes())));
            edit.apply(Change::set_fields(fields), "{}", out).await
        }
        CrdtCommand::Map(MapCommand::Remove(Names { edit, names })) => {
            edit.apply(no_fields.and_remove(names), "{}", out).await
        }
        CrdtCommand::Expire { target, ttl: DurationSetting(ttl) } => {
            target.apply(Change::expire(ttl), ttl_text, out).await
        }
        CrdtCommand::Persist(target) => target.apply(Change::persist(), ttl_text, out).await,
    }
}

impl Edit {
    /// Applies a change, and prints the new value, or `empty` if the key is now absent.
    async fn apply(self, change: Change, empty: &str, out: &mut impl io::Write) -> Result<(), ClientError> {
        let change = self.ttl.into_iter().fold(change, |change, DurationSetting(ttl)| change.and_expire(ttl));
        self.target.apply(change, |changed| changed.value.map_or(empty, |json| json.get()).into(), out).await
    }
}

impl Target {
    async fn apply(
        self,
        change: Change,
        text: impl Fn(&WriteResponse<'_>) -> String,
        out: &mut impl io::Write,
    ) -> Result<(), ClientError> {
        let options = WriteOptions { w: self.w, ..WriteOptions::default() };
        let response = self.client.connect().await?.change_in_full(&self.key, change, options).await;
        let response = response
            .map_err(|error| if error.may_appear() { ClientError::UnknownIncrement(error) } else { error.into() })?;
        show_body(response, &self.client, out, |body| Ok(text(&serde_json::from_slice(body)?) + "\n"))
    }
}

fn ttl_text(changed: &WriteResponse<'_>) -> String {
    changed.ttl_s.map_or_else(|| "does not expire".into(), |ttl_s| format!("expires in {ttl_s} s"))
}
