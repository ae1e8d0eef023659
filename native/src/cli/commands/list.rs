//! `quorate keys` and `quorate delete --prefix`. Both work page by page, with failover between nodes.

use std::io;
use std::ops::Bound::{Excluded, Included, Unbounded};

use serde_json::json;
use tokio::time::timeout;

use super::keys::line;
use super::other_kind::CHECK_TIMEOUT;
use super::selection::Selection;
use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::print_json;
use crate::cli::remote::progress::Progress;

/// Prints the keys with a prefix, one per line. With a range, whose bounds may be open, they are sorted.
pub(super) async fn keys(
    client: &ClientArguments,
    prefix: &str,
    range: Option<(Option<&str>, Option<&str>)>,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let cluster = client.connect().await?;
    let mut keys = match range {
        Some((from, to)) => {
            cluster.sorted_keys(prefix, (from.map_or(Unbounded, Included), to.map_or(Unbounded, Excluded)))
        }
        None => cluster.keys(prefix),
    };
    while let Some(key) = keys.next().await {
        writeln!(out, "{}", line(&key?, client.json))?;
    }
    Ok(())
}

/// Deletes the keys with a prefix, and shows the progress.
pub(super) async fn delete(
    client: &ClientArguments,
    selection: &Selection,
    out: &mut impl io::Write,
) -> Result<(), ClientError> {
    let prefix = selection.confirmed(&format!("keys at {}", client.endpoints_text()), out)?;
    let cluster = client.connect().await?;
    let (mut deleted, mut after, progress) = (0, None::<String>, Progress::start());
    let result = loop {
        let part = match cluster.delete_part(prefix, after.as_deref()).await {
            Ok(part) => part,
            Err(error) => break Err(error),
        };
        deleted += part.deleted;
        after = part.after;
        let Some(cursor) = &after else { break Ok(()) };
        progress.update("deleted", deleted, Some(cursor));
    };
    drop(progress);
    if result.is_err() && deleted > 0 {
        console::note(format_args!(
            "{deleted} keys were deleted before this failed; fix the cause, then repeat the command"
        ));
    }
    result?;
    if let Ok(Some(Ok(_))) = timeout(CHECK_TIMEOUT, cluster.strong().list(prefix.unwrap_or_default()).next_text()).await
    {
        console::note(match prefix {
            Some(_) => "strong keys with this prefix remain: `quorate strong delete --prefix` deletes them",
            None => "strong keys remain: `quorate strong delete --all` deletes them",
        });
    }
    if client.json {
        return print_json(json!({ "deleted": deleted }).to_string().as_bytes(), out);
    }
    Ok(writeln!(out, "{deleted} keys deleted")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_key_is_printed_on_one_line() {
        for (key, text, json) in [
            ("user:1", "user:1", "\"user:1\""),
            ("\u{e4} b", "\u{e4} b", "\"\u{e4} b\""),
            ("a\nb", "\"a\\nb\"", "\"a\\nb\""),
        ] {
            assert_eq!((line(key, false).as_str(), line(key, true).as_str()), (text, json));
        }
    }
}
