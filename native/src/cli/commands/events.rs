//! `quorate events`: shows the events that users and nodes have broadcast, and with `--follow` streams new ones.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use clap::Args;
use quorate_api::UserEventMessage;
use quorate_client::transport::Call;
use quorate_core::limits;
use tokio::time::sleep;

use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;
use crate::cli::remote::output::{accepted, encoded};
use crate::cli::remote::table;

/// The column widths with `--follow`. They are fixed, since later events are not known yet.
const FOLLOWED_WIDTHS: [usize; 2] = [18, 12];
/// The number of events that are remembered to suppress duplicates: more than a node replays.
const SHOWN_MAX: usize = 2 * limits::EVENTS_REMEMBERED;
/// The pause before a failover.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// The arguments of `quorate events`.
#[derive(Args, Clone, Debug)]
pub(crate) struct EventsArguments {
    /// Only events with this name, for example quorate.member
    #[arg(long)]
    name: Option<String>,
    /// Stream new events until interrupted
    #[arg(long)]
    follow: bool,
    /// Connection options.
    #[command(flatten)]
    client: ClientArguments,
}

/// Prints events as a table, or as one line of JSON each.
pub(super) async fn run(arguments: EventsArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let EventsArguments { name, follow, client } = arguments;
    let name = name.map(|name| format!("&name={}", encoded(&name))).unwrap_or_default();
    let call = Call::get(format!("/gossip/events?follow={follow}{name}"));
    if follow {
        return follow_events(call, &client, out).await;
    }
    let response = accepted(client.send(call).await?)?;
    let events = Lines::default().take(&response.body);
    if client.json {
        return Ok(events.iter().try_for_each(|event| writeln!(out, "{event}"))?);
    }
    let rows = events.iter().map(|event| Ok(row(parse(event)?).to_vec())).collect::<Result<Vec<_>, ClientError>>()?;
    Ok(out.write_all(table::render(&["EVENT", "FROM", "PAYLOAD"], &rows).as_bytes())?)
}

/// Prints events as they arrive. With several endpoints, fails over when a node stops or hangs.
async fn follow_events(call: Call, client: &ClientArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let (can_fail_over, tls, mut shown) = (client.endpoints().len() > 1, client.tls()?, VecDeque::new());
    loop {
        let (mut stream, mut lines) = (client.stream(call.clone()).await?, Lines::default());
        if !stream.status.is_success() {
            return accepted(stream.into_response().await?).map(drop);
        }
        loop {
            let next = if can_fail_over { stream.next_probing(tls.as_ref()).await } else { stream.next().await };
            let Ok(Some(bytes)) = next else { break };
            for line in lines.take(&bytes) {
                let event = parse(&line)?;
                // The next node replays its recent events.
                let identity = (event.id.clone(), event.node_id.clone(), event.time);
                if shown.contains(&identity) {
                    continue;
                }
                shown.truncate(SHOWN_MAX);
                shown.push_front(identity);
                let ([name, node, payload], [name_width, node_width]) = (row(event), FOLLOWED_WIDTHS);
                let line =
                    if client.json { line } else { format!("{name:name_width$}  {node:node_width$}  {payload}") };
                writeln!(out, "{line}")?;
            }
            out.flush()?;
        }
        if !can_fail_over {
            return Err(ClientError::Connection("the node closed the event stream: try another endpoint".into()));
        }
        client.skip_endpoint();
        sleep(RECONNECT_PAUSE).await;
    }
}

fn parse(event: &str) -> Result<UserEventMessage, ClientError> {
    serde_json::from_str(event).map_err(|error| ClientError::NotUnderstood(error.to_string()))
}

fn row(event: UserEventMessage) -> [String; 3] {
    let payload = event.payload.map(|json| json.get().to_owned()).or(event.payload_base64);
    [event.name, event.node_id, payload.unwrap_or_default()]
}

/// An incremental parser for server-sent events.
#[derive(Debug, Default)]
struct Lines(Vec<u8>);

impl Lines {
    /// Appends bytes, and returns the data of each event that they complete.
    fn take(&mut self, bytes: &[u8]) -> Vec<String> {
        self.0.extend_from_slice(bytes);
        let end = self.0.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let complete: Vec<u8> = self.0.drain(..end).collect();
        let text = String::from_utf8_lossy(&complete);
        text.lines().filter_map(|line| line.strip_prefix("data: ")).map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_reassembled_from_chunks() {
        let mut lines = Lines::default();
        assert_eq!(lines.take(b":\n\nda"), Vec::<String>::new());
        assert_eq!(lines.take(b"ta: {\"a\":\"\xc3"), Vec::<String>::new());
        assert_eq!(lines.take(b"\xa4\"}\n\ndata: 1\n\ndata: 2"), ["{\"a\":\"ä\"}", "1"]);
        assert_eq!(lines.take(b"\n\n"), ["2"]);
    }
}
