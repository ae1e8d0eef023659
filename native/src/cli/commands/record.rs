//! `quorate record`: records a running cluster for replay in the playground, one `/ws` message per line. Also checks a
//! recording against the invariants that can be verified from events alone.

use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures_util::{SinkExt as _, StreamExt as _};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate_api::{CLUSTER, ErrorBody};
use quorate_client::transport;
use quorate_core::id::Key;
use quorate_core::view::{LiveMessage, LoadView, WatchView};
use quorate_server::config::{DurationSetting, Endpoint, UnitError};
use quorate_server::security::tls::Duplex;
use quorate_server::text;
use quorate_sim::TraceChecker;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::cli::console;
use crate::cli::private_file;
use crate::cli::remote::arguments::ClientArguments;
use crate::cli::remote::error::ClientError;

/// The maximum length of a recording.
const LENGTH_MAX: Duration = Duration::from_secs(60 * 60);
/// The timeout for opening the WebSocket.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before reconnecting when no node is reachable.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The arguments of `quorate record`.
#[derive(Args, Clone, Debug)]
pub(crate) struct RecordArguments {
    /// The file to write; open it in the playground
    #[arg(long, value_name = "FILE", required_unless_present = "check")]
    out: Option<PathBuf>,
    /// The length of the recording; Ctrl-C stops it early
    #[arg(long = "for", value_name = "DURATION", default_value = "60s", value_parser = parse_length)]
    length: Duration,
    /// Also record each owner's replica of this key; repeatable
    #[arg(long, value_name = "KEY")]
    key: Vec<String>,
    /// Check a recording, without a cluster; the exit code is 1 if it violates an invariant
    #[arg(long, value_name = "FILE", conflicts_with_all = ["out", "key"])]
    check: Option<PathBuf>,
    /// Connection options.
    #[command(flatten)]
    client: ClientArguments,
}

fn parse_length(text: &str) -> Result<Duration, String> {
    let DurationSetting(length) = text.parse().map_err(|error: UnitError| error.to_string())?;
    if length.is_zero() || length > LENGTH_MAX {
        return Err("the length must be greater than 0 and at most 1h".into());
    }
    Ok(length)
}

/// Records the cluster unless `--check` is given, then checks the recording.
pub(super) async fn run(arguments: RecordArguments, out: &mut impl io::Write) -> Result<(), ClientError> {
    let path = arguments.check.as_ref().or(arguments.out.as_ref());
    let path = path.ok_or_else(|| ClientError::Recording("specify a file: --out FILE".into()))?;
    if arguments.check.is_none() {
        record(&arguments, path).await?;
    }
    let messages = read(path)?;
    if messages.is_empty() {
        return Err(ClientError::Recording(format!("{} is empty", path.display())));
    }
    writeln!(out, "{}: {}", path.display(), about(&messages))?;
    let checker = TraceChecker::of(messages.iter());
    let (began, responded) = checker.requests();
    for violation in checker.violations() {
        let key = violation.key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
        writeln!(out, "broken: {}\n        {}{key}", violation.invariant.sentence(), violation.detail)?;
    }
    match checker.violations().len() {
        0 => writeln!(out, "no violations in {began} traced requests, {responded} of them traced to their response")?,
        count => return Err(ClientError::Recording(format!("{count} invariant violations"))),
    }
    Ok(())
}

async fn record(arguments: &RecordArguments, path: &Path) -> Result<(), ClientError> {
    let keys = arguments.key.iter().map(|key| Key::new(key)).collect::<Result<Vec<Key>, _>>();
    let keys = keys.map_err(|error| ClientError::Recording(error.to_string()))?;
    let unwritable = |error| ClientError::Recording(format!("{} cannot be written: {error}", path.display()));
    if path.exists() {
        // An unreachable cluster must not cost the earlier recording.
        arguments.client.responsive().await?;
    }
    let mut file = BufWriter::new(private_file::create(path).map_err(unwritable)?);
    let recorded = tokio::select! {
        recorded = timeout(arguments.length, record_messages(arguments, &keys, &mut file)) => recorded,
        _ = tokio::signal::ctrl_c() => Ok(Ok(())),
    };
    // The timeout is the normal end of a recording.
    recorded.unwrap_or(Ok(()))?;
    Ok(file.flush()?)
}

/// Writes every message to the file, until it is cancelled or fails.
async fn record_messages(
    arguments: &RecordArguments,
    keys: &[Key],
    file: &mut impl io::Write,
) -> Result<(), ClientError> {
    let (mut progress, tls) = (None, arguments.client.tls()?);
    let can_fail_over = arguments.client.endpoints().len() > 1;
    loop {
        let (endpoint, mut socket) = match open(&arguments.client, keys).await {
            Ok(opened) => opened,
            Err(error) if progress.is_none() => return Err(error),
            // The cluster keeps running while these endpoints are down. Resume once one is back.
            Err(_) => {
                sleep(RETRY_INTERVAL).await;
                continue;
            }
        };
        loop {
            let message = tokio::select! {
                biased;
                message = socket.next() => message,
                () = transport::until_hanging(&endpoint, tls.as_ref()), if can_fail_over => {
                    arguments.client.skip_endpoint();
                    None
                }
            };
            match message {
                Some(Ok(Message::Text(text))) => {
                    writeln!(file, "{text}")?;
                    let bar = progress.get_or_insert_with(|| begin(arguments.length));
                    bar.set_position(bar.elapsed().as_secs());
                }
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Err(error)) if progress.is_none() => return Err(ClientError::Recording(reason(&error))),
                // Reconnect to another node, which starts with a full snapshot.
                _ => break,
            }
        }
    }
}

/// Announces the start of the recording. Returns a progress bar, which a terminal shows until it is dropped.
fn begin(length: Duration) -> ProgressBar {
    console::note(format_args!("recording for {} s; Ctrl-C stops it early", length.as_secs_f64()));
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} s").expect("a valid template");
    ProgressBar::new(length.as_secs()).with_style(style).with_finish(ProgressFinish::AndClear)
}

async fn open(
    client: &ClientArguments,
    keys: &[Key],
) -> Result<(Endpoint, WebSocketStream<Box<dyn Duplex>>), ClientError> {
    let node = client.responsive().await?;
    let (stream, endpoint) = (transport::connect(node.as_ref(), client.tls()?.as_ref()).await?, node.0.to_string());
    let refused = |error: tungstenite::Error| ClientError::Recording(reason(&error));
    let mut request = format!("ws://{endpoint}/ws").into_client_request().map_err(refused)?;
    if let Some(token) = client.token() {
        let value = token.header().parse().map_err(|_| ClientError::Recording("the token is malformed".into()))?;
        request.headers_mut().insert("authorization", value);
    }
    if let Some(cluster) = client.pin().id() {
        request.headers_mut().insert(CLUSTER, cluster);
    }
    // The first message is large: it holds each member's view of every other member.
    let config = WebSocketConfig::default().max_message_size(None).max_frame_size(None);
    let silent = |_| ClientError::Recording(format!("{endpoint} does not respond"));
    let (mut socket, _) = timeout(OPEN_TIMEOUT, client_async_with_config(request, stream, Some(config)))
        .await
        .map_err(silent)?
        .map_err(refused)?;
    if !keys.is_empty() {
        let wanted = WatchView { keys: keys.to_vec(), slice: None };
        let text = serde_json::to_string(&wanted).expect("its keys are strings");
        socket.send(Message::text(text)).await.map_err(refused)?;
    }
    Ok((node, socket))
}

/// Describes a WebSocket error, using the node's message if there is one.
fn reason(error: &tungstenite::Error) -> String {
    if let tungstenite::Error::Http(response) = error
        && let Some(refusal) = response.body().as_deref().and_then(ErrorBody::parse)
    {
        return refusal.message;
    }
    format!("cannot record from the node: {error}")
}

fn read(path: &Path) -> Result<Vec<LiveMessage>, ClientError> {
    let unreadable = |error| ClientError::Recording(format!("{} cannot be read: {error}", path.display()));
    let text = text::read(path).map_err(unreadable)?;
    let line = |(number, line): (usize, &str)| {
        serde_json::from_str(line).map_err(|error| {
            ClientError::Recording(format!("line {number} of {} is not a valid message: {error}", path.display()))
        })
    };
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()).map(line).collect()
}

/// Summarises what a recording has and has not captured.
fn about(messages: &[LiveMessage]) -> String {
    let events: usize = messages.iter().map(|message| message.events.len()).sum();
    let skipped: u64 = messages.iter().map(|message| message.events_skipped).sum();
    let duration = match messages {
        [first, .., last] => last.now.since(first.now),
        _ => Duration::ZERO,
    };
    let mut loads: std::collections::BTreeMap<_, (LoadView, LoadView)> = std::collections::BTreeMap::new();
    for report in messages.iter().flat_map(|message| &message.nodes) {
        if let Some(load) = &report.load {
            loads.entry(&report.node).or_insert_with(|| (load.clone(), load.clone())).1 = load.clone();
        }
    }
    let grown = |count: fn(&LoadView) -> u64| -> u64 {
        loads.values().map(|(first, last)| count(last).saturating_sub(count(first))).sum()
    };
    let requests = grown(|load| load.succeeded.iter().sum::<u64>() + load.failed);
    let followed = grown(|load| load.followed);
    format!(
        "{:.1} s, {events} events\nnot captured: the steps of {} of {requests} requests, and {skipped} other events",
        duration.as_secs_f64(),
        requests.saturating_sub(followed),
    )
}
