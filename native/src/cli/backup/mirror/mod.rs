//! `quorate mirror`: copies the eventual keys with a prefix to another cluster, then follows the change feed.

mod copy;
mod report;
mod side;
mod state;

use std::cell::{Cell, RefCell};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use quorate_api::{FeedEntry, FeedResponse};
use quorate_client::raw::parse;
use quorate_client::transport::Response;
use quorate_client::{Error, ErrorKind};
use quorate_server::epoch;
use tokio::time::sleep;

use self::copy::Copier;
use self::report::{Phase, Report};
use self::side::Side;
use self::state::{State, StateFile};
use crate::cli::console;
use crate::cli::remote::arguments::{ClientArguments, TargetArguments};
use crate::cli::remote::error::ClientError;

/// The time for which a request waits for a change, and so the lag that an idle mirror reports at most.
const WAIT: Duration = Duration::from_secs(1);
/// The least time between two saves of the cursor. A restart repeats the changes since the last.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// The outage after which `--once` fails.
const ONCE_RETRIES_FOR: Duration = Duration::from_secs(60);

#[derive(Args, Debug)]
pub(crate) struct MirrorArguments {
    /// The file that holds the cursor and the IDs of both clusters; it is created if it is missing
    #[arg(long, value_name = "FILE")]
    state: PathBuf,
    /// Only keys with this prefix
    #[arg(long, value_name = "P", default_value = "", hide_default_value = true)]
    prefix: String,
    /// Exit once the target has caught up
    #[arg(long)]
    once: bool,
    /// Start even if the target has keys with the prefix; those that the source lacks are deleted
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    target: TargetArguments,
    #[command(flatten)]
    source: ClientArguments,
}

struct Mirror {
    copier: Copier,
    file: StateFile,
    state: RefCell<State>,
}

pub(crate) async fn run(arguments: MirrorArguments, out: &mut impl Write) -> Result<(), ClientError> {
    let (mirror, is_json) = (Mirror::start(&arguments).await?, arguments.source.json);
    let result = tokio::select! {
        result = mirror.follow(arguments.once) => result,
        result = mirror.keep_reporting(is_json, out) => result.map_err(Into::into),
    };
    let report = result.map(|()| mirror.report())?;
    print(&report, is_json, out)?;
    match report.counts.failed {
        0 => Ok(()),
        failed => {
            Err(ClientError::Backup(format!("{failed} keys were not mirrored: fix the causes, and run it again")))
        }
    }
}

fn print(report: &Report, is_json: bool, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "{}", if is_json { serde_json::to_string(report)? } else { report.to_string() })?;
    out.flush()
}

impl Mirror {
    /// Connects to both clusters, and refuses those that it must not mirror.
    async fn start(arguments: &MirrorArguments) -> Result<Self, ClientError> {
        let (file, saved) = StateFile::open(&arguments.state)?;
        // Only the state file shows that the addresses have ever worked.
        let waits = saved.is_some() && !arguments.once;
        let retry_for = if arguments.once { ONCE_RETRIES_FOR } else { Duration::MAX };
        let source = Side::connect("source", &arguments.source, waits, retry_for).await?;
        let target = Side::connect("target", &arguments.target.client(), waits, retry_for).await?;
        if source.id == target.id {
            let reason = format!("--endpoint and --to are the same cluster, {}: nothing was changed", source.id);
            return Err(ClientError::Backup(reason));
        }
        let prefix = arguments.prefix.clone();
        let new =
            State { source: source.id.clone(), target: target.id.clone(), prefix: prefix.clone(), ..State::default() };
        saved.iter().try_for_each(|saved| file.check(saved, &new))?;
        let (copier, is_new) = (Copier { source, target, prefix, counts: Cell::default() }, saved.is_none());
        let mirror = Self { copier, file, state: RefCell::new(saved.unwrap_or(new)) };
        if is_new && !arguments.replace {
            mirror.check_target_is_empty().await?;
        }
        Ok(mirror)
    }

    async fn check_target_is_empty(&self) -> Result<(), ClientError> {
        let Copier { target, prefix, .. } = &self.copier;
        let first = target.retrying(async |client| client.sorted_keys(prefix, ..).next().await.transpose()).await;
        let Some(key) = first.map_err(|error| target.failure(&error))? else { return Ok(()) };
        Err(ClientError::Backup(format!(
            "the target already has keys with this prefix, such as {key:?}. Nothing was changed: add --replace to \
             overwrite them, and to delete those that the source lacks"
        )))
    }

    async fn changes(&self, since: &str, wait: Duration) -> Result<Response, Error> {
        let Copier { source, prefix, .. } = &self.copier;
        source.retrying(async |client| client.changes_in_full(prefix, since, wait).await).await
    }

    /// Compares all keys, and returns the cursor from before that.
    async fn start_over(&self) -> Result<String, ClientError> {
        let response = self.changes("now", Duration::ZERO).await.map_err(|it| self.copier.source.failure(&it))?;
        let cursor = parse::<FeedResponse<FeedEntry<'_>>>(&response.body)?.cursor;
        // Before the first write, so that a restart recognises the keys as its own.
        self.save()?;
        self.copier.copy_all().await.map(|()| cursor)
    }

    async fn follow(&self, once: bool) -> Result<(), ClientError> {
        let (mut saved_at, mut wait) = (None::<Instant>, Duration::ZERO);
        loop {
            let cursor = self.state.borrow().cursor.clone();
            let cursor = if let Some(cursor) = cursor { cursor } else { self.start_over().await? };
            let response = match self.changes(&cursor, wait).await {
                Err(error) if error.kind() == ErrorKind::Compacted => {
                    console::note("quorate: changes may be missing from the feed, so all keys are compared again");
                    self.state.borrow_mut().cursor = None;
                    continue;
                }
                response => response.map_err(|error| self.copier.source.failure(&error))?,
            };
            let (page, now_ms): (FeedResponse<FeedEntry<'_>>, _) = (parse(&response.body)?, epoch::now_ms());
            if page.changes.is_empty() {
                self.copier.target.probe().await?;
            }
            self.copier.apply(&page.changes).await?;
            self.state.replace_with(|state| {
                let lacks_keys = page.more || self.copier.counts.get().failed > 0;
                let caught_up_at_ms = if lacks_keys { state.caught_up_at_ms } else { Some(now_ms) };
                State { cursor: Some(page.cursor), caught_up_at_ms, ..std::mem::take(state) }
            });
            if once && !page.more {
                return self.save();
            }
            if saved_at.is_none_or(|at| at.elapsed() >= SAVE_INTERVAL) {
                saved_at = Some(self.save().map(|()| Instant::now())?);
            }
            wait = if page.more || once { Duration::ZERO } else { WAIT };
        }
    }

    /// Saves the state. After a key has failed, it has no cursor, so that the next start compares all keys.
    fn save(&self) -> Result<(), ClientError> {
        let state = self.state.borrow().clone();
        self.file.save(&State { cursor: state.cursor.filter(|_| self.copier.counts.get().failed == 0), ..state })
    }

    fn report(&self) -> Report {
        let state = self.state.borrow();
        let phase = if state.cursor.is_some() { Phase::Following } else { Phase::Copying };
        Report::new(phase, self.copier.counts.get(), state.caught_up_at_ms)
    }

    /// Prints a line at intervals, except while there is nothing to do.
    async fn keep_reporting(&self, is_json: bool, out: &mut impl Write) -> io::Result<()> {
        let mut last = None;
        loop {
            sleep(if last.is_some() { REPORT_INTERVAL } else { WAIT }).await;
            let report = self.report();
            let is_behind = report.lag_ms.is_none_or(|ms| Duration::from_millis(ms) > REPORT_INTERVAL);
            let now = Some((report.phase, report.counts, is_behind));
            if std::mem::replace(&mut last, now) != now || is_behind {
                print(&report, is_json, out)?;
            }
        }
    }
}
