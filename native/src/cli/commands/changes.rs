//! `quorate changes`: prints the responses of the change feed.

use std::io::Write;
use std::time::Duration;

use clap::Args;
use quorate_api::FeedResponse;
use quorate_client::raw::parse;
use serde::de::IgnoredAny;
use tokio::time::sleep;

use crate::cli::console;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::print_json;

/// The time for which a request waits for a change.
const WAIT: Duration = Duration::from_secs(10);
const RETRY_AFTER: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub(crate) struct ChangesArguments {
    /// Only keys with this prefix
    #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
    prefix: String,
    /// The cursor of an earlier response
    #[arg(long, value_name = "CURSOR", default_value = "now")]
    since: String,
    /// Exit at the end of the feed instead of waiting
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    client: ClientArguments,
}

pub(crate) async fn run(arguments: ChangesArguments, out: &mut impl Write) -> Result<(), ClientError> {
    let ChangesArguments { prefix, mut since, once, client } = arguments;
    let (client, wait) = (client.connect().await?, if once { Duration::ZERO } else { WAIT });
    loop {
        let response = match client.changes_in_full(&prefix, &since, wait).await {
            Err(error) if error.is_transient() && !once => {
                console::note(format_args!("quorate: retrying: {error}"));
                sleep(RETRY_AFTER).await;
                continue;
            }
            response => response?,
        };
        let page: FeedResponse<IgnoredAny> = parse(&response.body)?;
        // In JSON, a line break can only be whitespace.
        let line: Vec<u8> =
            response.body.iter().map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte }).collect();
        print_json(line.trim_ascii_end(), out)?;
        out.flush()?;
        if once && !page.more {
            return Ok(());
        }
        since = page.cursor;
    }
}
