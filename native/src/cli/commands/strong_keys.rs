//! `quorate strong`: the commands for strong keys. Values are read and printed as in `quorate get` and `put`.

use std::io;
use std::ops::Bound::{Excluded, Included, Unbounded};

use clap::{Args, Subcommand};
use quorate_api::{
    StrongAdvanceResponse, StrongDeleteResponse, StrongForceRequest, StrongForceResponse, StrongMember,
    StrongPutResponse, StrongStatusResponse, TransactionResponse,
};
use quorate_client::strong::{
    Changes, Condition, Entries, Entry, Event, KeyEvent, Outcome, Step, StepResult, Transaction,
};
use quorate_client::transport::Call;
use quorate_core::id::NodeId;
use quorate_server::config::DurationSetting;
use serde_json::json;
use serde_json::value::RawValue;

use super::keys;
use super::other_kind::eventual_hint;
use super::ownership::{ChangeMode, confirm, post};
use super::selection::Selection;
use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{print_json, show, show_body};
use crate::cli::remote::progress::Progress;
use crate::cli::remote::table;

/// The subcommands of `quorate strong`.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum StrongCommand {
    /// Read a strong key.
    Get {
        /// The key
        key: String,
        /// Print only what `put` was given: a JSON string as its text, and any other value as it is stored
        #[arg(long, conflicts_with = "json")]
        raw: bool,
        /// Read at this revision [default: the current one]
        #[arg(long, value_name = "REVISION")]
        at: Option<u64>,
        /// Read from a single replica, which may be stale
        #[arg(long, conflicts_with = "at")]
        stale: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Write a strong key.
    Put {
        /// The key
        key: String,
        /// The value, as JSON or plain text; - reads it from standard input, which may be binary
        #[arg(allow_hyphen_values = true)]
        value: String,
        /// Store the bytes as they are, not as JSON
        #[arg(long)]
        raw: bool,
        /// Expire the key after this time, in whole seconds, for example 30m [default: no expiry]
        #[arg(long, value_name = "DURATION")]
        ttl: Option<DurationSetting>,
        /// The precondition.
        #[command(flatten)]
        expected: ExpectedArguments,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Delete a strong key. Succeeds even if the key does not exist.
    Delete {
        /// The key
        #[arg(required_unless_present = "many", conflicts_with = "many")]
        key: Option<String>,
        /// The keys, instead of one.
        #[command(flatten)]
        many: Selection,
        /// Delete only if the key was last modified at this revision
        #[arg(long, value_name = "REVISION", conflicts_with = "many")]
        if_revision: Option<u64>,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// List strong keys and their values in key order, one per line.
    List {
        /// Only keys with this prefix
        #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
        prefix: String,
        /// Only keys from this one on
        #[arg(long, value_name = "KEY")]
        from: Option<String>,
        /// Only keys before this one
        #[arg(long, value_name = "KEY")]
        to: Option<String>,
        /// List in descending order
        #[arg(long)]
        reverse: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Watch strong keys for changes, until interrupted.
    Watch {
        /// Only keys with this prefix
        #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
        prefix: String,
        /// Start after this revision [default: the current one]
        #[arg(long, value_name = "REVISION")]
        since: Option<u64>,
        /// Start with the keys that exist, followed by a line `ready`
        #[arg(long, conflicts_with = "since")]
        initial: bool,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Execute a transaction, for example '{"then": [{"add": "visits"}]}'.
    ///
    /// The exit code is 1 if a condition fails and there are no `else` steps.
    Transaction {
        /// The transaction as JSON; - reads standard input, and @FILE a file
        transaction: String,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Recover the strong keys after a permanent loss of quorum. May lose recent writes.
    Force {
        /// The surviving nodes; recovery uses the longest log among them
        #[arg(required = true)]
        nodes: Vec<NodeId>,
        /// Start with no keys if none of these nodes has a replica
        #[arg(long)]
        empty: bool,
        /// Confirmation and connection options.
        #[command(flatten)]
        change: ChangeMode,
    },
    /// Advance the revision past all that an earlier cluster has issued, as a restore does.
    ///
    /// This keeps fencing tokens increasing. The history is compacted, so watchers get 410 and must list the keys
    /// again.
    Advance {
        /// A revision to exceed, besides the current one and the wall-clock time in microseconds
        #[arg(long, value_name = "REVISION", default_value_t = 0)]
        beyond: u64,
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show the Raft leader, the members and their replication lag.
    Status {
        /// Connection options.
        #[command(flatten)]
        client: ClientArguments,
    },
}

/// The precondition of a conditional write.
#[derive(Args, Clone, Copy, Debug)]
#[group(multiple = false)]
pub(crate) struct ExpectedArguments {
    /// Compare-and-swap: write only if the key was last modified at this revision; 0 means that it does not exist
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Write only if the key does not exist
    #[arg(long)]
    if_absent: bool,
}

impl ExpectedArguments {
    fn condition(self, key: &str) -> Option<Condition> {
        let revision = self.if_revision.map(|revision| Condition::Revision(key.into(), revision));
        revision.or_else(|| self.if_absent.then(|| Condition::Absent(key.into())))
    }
}

/// Runs a command, and writes its output to `out`.
pub(super) async fn run(command: StrongCommand, out: &mut impl io::Write) -> Result<(), ClientError> {
    match command {
        StrongCommand::Get { key, raw, at, stale, client } => {
            let mut parameters = at.map(|at| format!("at={at}&")).unwrap_or_default();
            if stale {
                parameters += "stale=true&";
            }
            let cluster = client.connect().await?;
            let response = cluster.strong().read(&key, &parameters).await?;
            if raw && response.status.is_success() {
                return Ok(out.write_all(&keys::as_given(&keys::value_in(&response.body)?))?);
            }
            match show_body(response, &client, out, |body| serde_json::from_slice(body).map(keys::value_text)) {
                Err(error) if error.is_not_found() => Err(error.with_hint(eventual_hint(&cluster, &key, "get").await)),
                result => result,
            }
        }
        StrongCommand::Put { key, value, raw, ttl, expected, client } => {
            let value = keys::value_of(value, raw)?;
            let put = Step::Put { key: key.clone(), value, ttl: ttl.map(|DurationSetting(ttl)| ttl) };
            change(&client, &key, put, expected.condition(&key), out).await
        }
        StrongCommand::Delete { key: None, many, client, .. } => delete_all(&client, &many, out).await,
        StrongCommand::Delete { key: Some(key), if_revision, client, .. } => {
            let condition = if_revision.map(|revision| Condition::Revision(key.clone(), revision));
            change(&client, &key, Step::Delete(key.clone()), condition, out).await
        }
        StrongCommand::List { prefix, from, to, reverse, client } => {
            let strong = client.connect().await?.strong();
            let range = (from.as_deref().map_or(Unbounded, Included), to.as_deref().map_or(Unbounded, Excluded));
            let entries = if reverse { strong.list_reverse(&prefix, range) } else { strong.list_range(&prefix, range) };
            list(&client, entries, out).await
        }
        StrongCommand::Watch { prefix, initial: true, client, .. } => {
            let (entries, changes) = client.connect().await?.strong().watch_initial(&prefix).await?;
            print_initial(&client, entries, changes.revision(), out).await?;
            watch(&client, changes, out).await
        }
        StrongCommand::Watch { prefix, since, client, .. } => {
            watch(&client, client.connect().await?.strong().watch(&prefix, since).await?, out).await
        }
        StrongCommand::Transaction { transaction, client } => transact(&client, read(transaction)?, out).await,
        StrongCommand::Force { nodes, empty, change } => force(&nodes, empty, &change, out).await,
        StrongCommand::Advance { beyond, client } => advance(&client, beyond, out).await,
        StrongCommand::Status { client } => {
            show(client.send(Call::get("/api/v1/strong/status")).await?, &client, out, status_text)
        }
    }
}

/// Deletes the keys with a prefix, after confirmation.
async fn delete_all(
    client: &ClientArguments,
    selection: &Selection,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let prefix = selection.confirmed("strong keys", out)?;
    let (strong, progress, mut so_far) = (client.connect().await?.strong(), Progress::start(), 0);
    let report = |keys| {
        so_far = keys;
        progress.update("deleted", keys, None);
    };
    let result = strong.delete_prefix_with(prefix, report).await;
    drop(progress);
    if result.is_err() && so_far > 0 {
        console::note(format_args!(
            "at least {so_far} strong keys were deleted before this failed; fix the cause, then repeat the command"
        ));
    }
    let deleted = result?;
    if client.json {
        return print_json(json!({ "deleted": deleted }).to_string().as_bytes(), out);
    }
    Ok(writeln!(out, "{deleted} strong keys deleted")?)
}

async fn advance(client: &ClientArguments, beyond: u64, out: &mut impl io::Write) -> Result<(), ClientError> {
    let revision = client.connect().await?.strong().advance(beyond).await?;
    if client.json {
        return print_json(json!(StrongAdvanceResponse { revision }).to_string().as_bytes(), out);
    }
    Ok(writeln!(out, "advanced; revision {revision}")?)
}

/// Warns of data loss, and recovers from quorum loss after confirmation.
async fn force(nodes: &[NodeId], empty: bool, mode: &ChangeMode, out: &mut impl io::Write) -> Result<(), ClientError> {
    if !mode.yes {
        writeln!(out, "Changes that none of these nodes has will be lost, even if the other nodes come back.")?;
    }
    confirm(mode.yes, out, "Recover from these nodes?")?;
    let nodes = nodes.iter().map(ToString::to_string).collect();
    let body = json!(StrongForceRequest { nodes, empty, i_know_what_is_lost: true });
    let response = mode.client.send(post("/api/v1/strong/force", &body)).await?;
    show(response, &mode.client, out, recovered_text)
}

fn recovered_text(StrongForceResponse { node_id, copies }: &StrongForceResponse) -> String {
    let rows: Vec<_> =
        copies.iter().map(|replica| vec![replica.node_id.clone(), replica.revision.to_string()]).collect();
    let state = format!("the strong keys continue from the replica on {node_id}\n");
    if rows.is_empty() { state } else { state + &table::render(&["NODE", "REVISION"], &rows) }
}

/// Changes one key, if the condition holds.
async fn change(
    client: &ClientArguments,
    key: &str,
    step: Step,
    condition: Option<Condition>,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let conditions = condition.into_iter().collect();
    let transaction = Transaction { conditions, then: vec![step], otherwise: vec![Step::Get(key.into())] };
    let cluster = client.connect().await?;
    let Outcome { succeeded, revision, results } = cluster.strong().transaction(&transaction).await?;
    let (fields, line) = match results.into_iter().next() {
        Some(StepResult::Put(created_revision)) if succeeded => {
            (json!(StrongPutResponse { key: key.into(), revision, created_revision }), "written")
        }
        Some(StepResult::Deleted(deleted)) if succeeded => {
            if !deleted && let Some(hint) = eventual_hint(&cluster, key, "delete").await {
                console::note(hint);
            }
            let line = if deleted { "deleted" } else { "it did not exist" };
            (json!(StrongDeleteResponse { key: key.into(), revision, deleted }), line)
        }
        Some(StepResult::Found(found)) => return Err(differs(key, found.as_ref())),
        _ => return Err(ClientError::NotUnderstood("a change without a result".into())),
    };
    if client.json {
        return print_json(fields.to_string().as_bytes(), out);
    }
    Ok(writeln!(out, "{line}; revision {revision}")?)
}

fn differs(key: &str, found: Option<&Entry>) -> ClientError {
    let state = found.map_or_else(|| "it does not exist".into(), |found| format!("its revision is {}", found.revision));
    ClientError::Refused { code: "precondition_failed".into(), message: format!("{key:?} was not changed: {state}") }
}

async fn list(client: &ClientArguments, mut entries: Entries, out: &mut impl io::Write) -> Result<(), ClientError> {
    if client.json {
        while let Some(entry) = entries.next_text().await {
            writeln!(out, "{}", one_line(entry?.get()))?;
        }
        return Ok(());
    }
    while let Some(entry) = entries.next().await {
        writeln!(out, "{}", entry_text(&entry?))?;
    }
    Ok(())
}

/// Prints the keys with which a watch starts, in the form of its events.
async fn print_initial(
    client: &ClientArguments,
    mut entries: Entries,
    revision: u64,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    if client.json {
        while let Some(entry) = entries.next_text().await {
            writeln!(out, r#"{{"revision":{revision},"initial":true,"changes":[{}]}}"#, one_line(entry?.get()))?;
        }
        writeln!(out, r#"{{"revision":{revision},"ready":true,"changes":[]}}"#)?;
    } else {
        while let Some(entry) = entries.next().await {
            writeln!(out, "{revision}  put     {}", entry_text(&entry?))?;
        }
        writeln!(out, "{revision}  ready")?;
    }
    Ok(out.flush()?)
}

async fn watch(client: &ClientArguments, mut changes: Changes, out: &mut impl io::Write) -> Result<(), ClientError> {
    loop {
        if client.json {
            writeln!(out, "{}", one_line(&changes.next_text().await?))?;
        } else {
            let Event { revision, keys, .. } = changes.next_event().await?;
            for change in keys {
                match change {
                    KeyEvent::Put(entry) => writeln!(out, "{revision}  put     {}", entry_text(&entry))?,
                    KeyEvent::Expired(key) => writeln!(out, "{revision}  expire  {}", keys::line(&key, false))?,
                    KeyEvent::Deleted(key) => writeln!(out, "{revision}  delete  {}", keys::line(&key, false))?,
                    other => writeln!(out, "{revision}  {other:?}")?,
                }
            }
        }
        out.flush()?;
    }
}

/// Replaces line breaks in JSON with spaces. This is safe, since JSON strings cannot contain raw line breaks.
fn one_line(json: &str) -> String {
    json.replace(['\n', '\r'], " ")
}

/// Formats a key and its value. For a value that is not JSON, shows the size and content type.
fn entry_text(entry: &Entry) -> String {
    let key = keys::line(&entry.key, false);
    match std::str::from_utf8(&entry.value.bytes) {
        Ok(text) if entry.value.is_json() => format!("{key}  {}", one_line(text)),
        _ => format!("{key}  ({} bytes, {})", entry.value.bytes.len(), entry.value.content_type),
    }
}

/// Reads a transaction from the argument itself, standard input or a file.
fn read(argument: String) -> Result<String, ClientError> {
    match argument.strip_prefix('@') {
        Some(path) => keys::read_text(path),
        None if argument == "-" => keys::read_text("-"),
        None => Ok(argument),
    }
}

/// Runs a transaction. A false condition is a failure, unless `else` handles it.
async fn transact(client: &ClientArguments, json: String, out: &mut impl io::Write) -> Result<(), ClientError> {
    let response = client.connect().await?.strong().transact(json).await?;
    let is_rejected = serde_json::from_slice::<TransactionResponse<&RawValue>>(&response.body)
        .is_ok_and(|outcome| !outcome.succeeded && outcome.results.is_empty());
    show(response, client, out, outcome_text)?;
    if is_rejected {
        let message = "a condition did not hold, and nothing was changed".into();
        return Err(ClientError::Refused { code: "precondition_failed".into(), message });
    }
    Ok(())
}

fn outcome_text(outcome: &TransactionResponse<Box<RawValue>>) -> String {
    let state = if outcome.succeeded { "all conditions held" } else { "a condition did not hold" };
    let results = outcome.results.iter().map(|result| format!("{}\n", one_line(result.get())));
    format!("{state}; revision {}\n{}", outcome.revision, results.collect::<String>())
}

fn status_text(status: &StrongStatusResponse) -> String {
    let mut shown = match &status.not_ready_reason {
        Some(reason) if status.revision > Some(0) => format!("this node does not serve the strong keys: {reason}\n"),
        Some(reason) => format!("there are no strong keys yet: {reason}\n"),
        None => format!("leader {}, term {}\n", status.leader.as_deref().unwrap_or("unknown"), status.term),
    };
    if let Some(revision) = status.revision {
        let vote = if status.votes == Some(false) { ", and has no vote yet" } else { "" };
        shown += &format!("{} is at revision {revision}{vote}\n", status.node_id);
    }
    let row = |member: &StrongMember| {
        let role = if member.votes { "voter" } else { "learner" };
        vec![member.node_id.clone(), role.into(), member.lag.map_or_else(|| "-".into(), |lag| lag.to_string())]
    };
    let rows: Vec<_> = status.members.iter().map(row).collect();
    if !rows.is_empty() {
        shown += &table::render(&["NODE", "ROLE", "ENTRIES BEHIND"], &rows);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_names_the_leader_or_the_reason_why_there_is_none() {
        let member = |node: &str, votes, lag| StrongMember { node_id: node.into(), votes, lag };
        let led = StrongStatusResponse { leader: Some("a".into()), term: 3, ..StrongStatusResponse::default() };
        let members = vec![member("a", true, Some(0)), member("b", false, None)];
        let status = StrongStatusResponse { node_id: "a".into(), revision: Some(7), members, ..led.clone() };
        let expected = "leader a, term 3\na is at revision 7\n\
            NODE  ROLE     ENTRIES BEHIND\na     voter    0\nb     learner  -\n";
        assert_eq!(status_text(&status), expected);
        let new = StrongStatusResponse { node_id: "c".into(), revision: Some(0), votes: Some(false), ..led };
        assert_eq!(status_text(&new), "leader a, term 3\nc is at revision 0, and has no vote yet\n");
        let closed = StrongStatusResponse { not_ready_reason: Some("they need level 6".into()), ..Default::default() };
        assert_eq!(status_text(&closed), "there are no strong keys yet: they need level 6\n");
    }
}
