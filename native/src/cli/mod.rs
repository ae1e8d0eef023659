//! The command line: its arguments, each command with its output, and the exit codes, which are 0 for success, 1 for a
//! failed command, 2 for a usage error and 3 for a change of unknown outcome.

mod audit;
mod backup;
pub(crate) mod bench;
pub(crate) mod commands;
mod console;
mod copy;
pub(crate) mod demo;
mod dev;
mod help;
mod hyphens;
mod import;
pub mod load;
mod mirror;
mod private_file;
pub(crate) mod remote;
pub(crate) mod sim;

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::builder::{PathBufValueParser, Resettable, TypedValueParser as _};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use futures_util::TryFutureExt as _;
use quorate_server::config::{self, Options, Running, Settings, Sources};
use quorate_server::observability::logging::{self, Log};
use quorate_server::process::reload::Reloads;
use quorate_server::process::signals::{self, ReloadSignals};
use quorate_server::serve::{self, ServeError};
use quorate_server::text;
use quorate_storage::{self as storage, OpenError};

use self::bench::BenchArguments;
use self::commands::ClientCommand;
use self::console::Stdout;
use self::demo::DemoArguments;
use self::remote::error::ClientError;
use self::sim::{SimArguments, SimError};
use crate::build::{BUILD, VERSION};

/// The exit code for a usage error.
const USAGE: u8 = 2;
/// The exit code for a change whose outcome is unknown, which a script must not simply repeat.
const UNKNOWN_CHANGE: u8 = 3;
/// The exit code for a corrupt store that needs an operator: `EX_DATAERR` in sysexits.h.
const CORRUPT: u8 = 65;

/// A replicated key-value store that stays available while nodes fail.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = VERSION, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process parses one command")]
enum Command {
    /// Run a node, which serves clients, peers and the web UI on one port.
    ///
    /// Every flag can also be set as an environment variable (QUORATE_ and its name in upper case, with _ for -) or as
    /// a key in the TOML file given by --config. Flags override the environment, which overrides the file. Also
    /// accepted: NODE_ID, SEED_NODE, JOIN_ADDR, HTTP_PORT, KV_PORT, PARTITION_COUNT (partitions:K), REPLICATION_FACTOR
    /// and BOOTSTRAP=true (no seeds).
    Serve(Box<ServeArguments>),
    /// Run the simulator over many seeds, each with its own faults, and check every invariant.
    ///
    /// Exit code 0: every invariant held. 1: one was violated; the seed and a command to reproduce it are printed. 2:
    /// usage error. 130: interrupted; the results so far are printed. The last line of standard output is a summary
    /// with a hash: the same seeds give the same hash with any number of threads.
    Sim(SimArguments),
    /// Run a local cluster under load, kill a node, add one, and show the effect on clients.
    ///
    /// The nodes are separate processes on 127.0.0.1, with their data in a temporary directory; Ctrl-C stops them all.
    /// A dead node is evicted after 5 s. Exit code 0: no acknowledged write was lost, and every failed request
    /// succeeded within a second of retries. 1: either check failed, or the demo could not continue. 130: interrupted.
    Demo(DemoArguments),
    /// Run a local cluster for an application's tests, with faults on command.
    ///
    /// Once it is ready, one line of JSON lists the nodes and their addresses. Each line of standard input is a command:
    /// kill ID, restart ID, pause ID, resume ID, isolate ID or heal. The response is `ok` or `error: ...`. At the end of
    /// the input, or on a signal, the nodes are stopped and their data is deleted.
    Dev(dev::DevArguments),
    /// Measure the throughput and latency of a running cluster.
    ///
    /// Connections are spread over all endpoints. Latencies cover successful operations; failures are counted and not
    /// retried. Exit code 0: results were printed. 1: no operation succeeded, or the keys could not be written.
    Bench(BenchArguments),
    /// Run a command while holding a lock: quorate lock NAME -- COMMAND...
    ///
    /// Waits for the lock, renews it, and releases it when the command exits. The command gets QUORATE_FENCING_TOKEN and
    /// QUORATE_LOCK_NAME. If the lock is lost, the command and its descendants get SIGTERM, then SIGKILL.
    ///
    /// The exit code is the command's, or 128 plus its signal. 123: the lock was lost. 124: it was not acquired in time.
    /// 125: another failure, such as an unreachable cluster. 126: the command cannot be run. 127: it was not found.
    Lock(commands::lock::LockArguments),
    /// Print a shell completion script.
    ///
    /// For bash: `quorate completions bash > ~/.local/share/bash-completion/completions/quorate`.
    Completions {
        /// Shell to generate the script for
        shell: Shell,
    },
    /// Export the playground to a directory, for static hosting.
    ///
    /// Other sites can embed it in a frame: see docs/playground.md. The dashboard is not included, because only a node
    /// can serve it.
    Page {
        /// A new or empty directory
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Rebuild a corrupt store from its readable rows, and report what is lost.
    ///
    /// Run this when a node has exited with code 65. The node must be stopped. The repair needs as much free space as
    /// the store occupies. If any data is lost, the corrupt files are kept in the data directory.
    Repair {
        /// The data directory of the node
        #[arg(long, env = "QUORATE_DATA_DIR", value_name = "DIR")]
        #[arg(value_parser = PathBufValueParser::new().map(config::path_without_line_end))]
        data_dir: PathBuf,
    },
    /// Turn a copy of a data directory into a node of a new cluster, which cannot affect the original.
    ///
    /// No node may be using the directory. Copies of several nodes that are forked under the same name form one cluster.
    /// This cannot be undone.
    Fork(commands::fork::ForkArguments),
    /// Copy the keys of a running Redis or Valkey into the cluster, with their types and TTLs.
    ///
    /// Keys that exist in the cluster are kept, unless --replace is given, and no key is deleted. Keys that do not fit are
    /// named, the rest is imported, and the exit code is 1.
    Import(Box<import::ImportArguments>),
    /// Write the keys of a JSON Lines file.
    ///
    /// Keys that exist are kept, so it is safe to run again. Lines that fail are named, the rest is loaded, and the exit
    /// code is 1.
    Load(commands::load::LoadArguments),
    /// Follow the change feed of eventual keys, and print each response as a line of JSON.
    ///
    /// The cluster needs `quorate layout apply --feed-retention`. The exit code is 1 if changes may be missing.
    Changes(commands::changes::ChangesArguments),
    /// Copy the eventual keys with a prefix to another cluster, and keep them up to date.
    ///
    /// The source needs `quorate layout apply --feed-retention`. Keys with the prefix that the source lacks are deleted
    /// from the target. The mirror compares all keys at intervals, and waits while either cluster is unavailable.
    Mirror(Box<mirror::MirrorArguments>),
    /// Check an audit log.
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    #[command(flatten)]
    Client(ClientCommand),
}

#[derive(Args, Debug)]
struct ServeArguments {
    /// TOML file with any of the other flags as keys
    #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE")]
    #[arg(value_parser = PathBufValueParser::new().map(config::path_without_line_end))]
    config: Option<PathBuf>,
    /// Check the settings, the files that they name and the data directory, and exit with 0 or 2. Starts and changes
    /// nothing, and works while the node runs
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    options: Options,
}

/// Parses the command line and runs the command.
#[must_use]
pub fn run() -> ExitCode {
    if let Some(code) = commands::lock::run_if_helper() {
        return code;
    }
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    if arguments.get(1).is_some_and(|command| command == "serve") {
        signals::hold();
        arguments = config::with_normalized_lists(arguments);
    }
    let matches = hyphens::parse(|| help::grouped(without_empty_variables(Cli::command())), &arguments);
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version also arrive as errors; clap picks the stream and the exit code.
            let message = error.to_string();
            match text::without_credentials(&message) {
                hidden if error.use_stderr() && hidden != message => console::note(hidden.trim_end()),
                _ => drop(error.print()),
            }
            if error.use_stderr() {
                warn_of_variables();
            }
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(USAGE));
        }
    };
    // A node writes these warnings to its log.
    if !matches!(cli.command, Command::Serve(_) | Command::Completions { .. }) {
        warn_of_variables();
    }
    match cli.command {
        Command::Serve(arguments) => serve_node(*arguments),
        Command::Sim(arguments) => simulate(&arguments),
        Command::Demo(arguments) => block_on(demo::run(&arguments, &mut Stdout)),
        Command::Dev(arguments) => {
            dev::run(&arguments, &mut Stdout).map_or_else(|error| fail(&error, 1), |()| ExitCode::SUCCESS)
        }
        Command::Bench(arguments) => block_on(bench::run(&arguments, &mut Stdout).map_ok(|()| ExitCode::SUCCESS)),
        Command::Lock(arguments) => commands::lock::run(&arguments),
        Command::Completions { shell } => complete(shell),
        Command::Page { out } => write_page(&out),
        Command::Repair { data_dir } => repair(&data_dir),
        Command::Fork(arguments) => {
            commands::fork::run(&arguments, &mut Stdout).map_or_else(|error| fail(&error, 1), |()| ExitCode::SUCCESS)
        }
        Command::Import(arguments) => match arguments.source.validate() {
            Ok(source) => block_on(import::run(&arguments, &source)),
            Err(error) => fail(&error, USAGE),
        },
        Command::Load(arguments) => run_client(false, commands::load::run(arguments, &mut Stdout)),
        Command::Changes(arguments) => run_client(true, commands::changes::run(arguments, &mut Stdout)),
        Command::Mirror(arguments) => run_client(false, mirror::run(*arguments, &mut Stdout)),
        Command::Audit(command) => {
            audit::run(&command, &mut Stdout).map_or_else(|error| fail(&error, 1), |()| ExitCode::SUCCESS)
        }
        Command::Client(command) => run_client(command.is_listing(), commands::run(command, &mut Stdout)),
    }
}

/// Ignores empty environment variables, which Compose files and scripts use to mean "unset".
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let is_unset =
        |argument: &clap::Arg| argument.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    command
        .mut_args(|argument| if is_unset(&argument) { argument.env(Resettable::Reset) } else { argument })
        .mut_subcommands(without_empty_variables)
}

/// Returns the environment, without variables that are not UTF-8.
fn variables() -> Vec<(String, String)> {
    let text = |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
    std::env::vars_os().filter_map(text).collect()
}

/// Returns the variables that clap reads for a command and its subcommands.
fn variables_of(command: &clap::Command) -> Vec<String> {
    let own = command.get_arguments().filter_map(|argument| Some(argument.get_env()?.to_str()?.to_owned()));
    own.chain(command.get_subcommands().flat_map(variables_of)).collect()
}

fn variable_warnings() -> Vec<String> {
    config::environment_warnings(&variables(), variables_of(&Cli::command()))
}

fn warn_of_variables() {
    for warning in variable_warnings() {
        console::note(format_args!("quorate: warning: {warning}"));
    }
}

fn print(text: impl std::fmt::Display) -> ExitCode {
    match write!(Stdout, "{text}") {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, 1),
    }
}

fn write_page(out: &Path) -> ExitCode {
    match commands::page::export(BUILD.page, out) {
        Ok(files) => {
            print(format_args!("wrote {files} files to {}: serve that directory and open index.html\n", out.display()))
        }
        Err(error) => fail(&error, 1),
    }
}

fn repair(data_dir: &Path) -> ExitCode {
    match storage::repair(data_dir) {
        Ok(salvaged) => print(format_args!("{salvaged}\n")),
        Err(error) => fail(&error, 1),
    }
}

fn serve_node(arguments: ServeArguments) -> ExitCode {
    let runtime = match quorate_server::loops::event_loop("loop-0") {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error, 1),
    };
    let code = runtime.block_on(run_node(arguments));
    // Other threads still use the loop. Process exit stops them all.
    std::mem::forget(runtime);
    code
}

async fn run_node(arguments: ServeArguments) -> ExitCode {
    let fail = |error: &dyn std::fmt::Display, code| {
        // A misspelt variable may be the cause.
        warn_of_variables();
        Log::of_stderr().report_error(error);
        ExitCode::from(code)
    };
    // Catch signals before reading the settings, which may query DNS. A signal received meanwhile is handled later.
    let signals = match ReloadSignals::catch() {
        Ok(signals) => signals,
        Err(error) => return fail(&error, 1),
    };
    let is_check = arguments.check;
    let (settings, running) = match settings(arguments) {
        Ok(settings) => settings,
        Err(error) => return fail(&error, USAGE),
    };
    if is_check {
        return check_node(&settings, &running.options());
    }
    let log = match Log::start(&settings) {
        Ok(log) => log,
        Err(error) => return fail(&error, USAGE),
    };
    stop_on_panic(log.clone());
    for warning in variable_warnings() {
        tracing::warn!("{warning}");
    }
    let reloads = Reloads::default();
    log.follow(&reloads);
    let given = Arc::new(running.options());
    reloads.add(Arc::new(running));
    tokio::spawn(signals.obey(reloads.clone()));
    let code = match serve::serve(settings, BUILD, given, &reloads).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log.report_error(&error);
            match error {
                ServeError::Open(OpenError::Corrupt { .. } | OpenError::NotSalvaged { .. }) => ExitCode::from(CORRUPT),
                error if error.is_mismatch() => ExitCode::from(USAGE),
                _ => ExitCode::FAILURE,
            }
        }
    };
    logging::close();
    code
}

fn check_node(settings: &Settings, given: &Options) -> ExitCode {
    warn_of_variables();
    let log = match Log::start(&settings.without_log_file()) {
        Ok(log) => log,
        Err(error) => return fail(&error, USAGE),
    };
    match serve::check(settings, given) {
        Ok(()) => print("the configuration is valid\n"),
        Err(error) => {
            log.report_error(error);
            ExitCode::from(USAGE)
        }
    }
}

fn simulate(arguments: &SimArguments) -> ExitCode {
    match sim::run(arguments, &mut Stdout) {
        Ok(code) => code,
        Err(error @ SimError::Output(_)) => fail(&error, 1),
        Err(error) => fail(&error, USAGE),
    }
}

/// Runs a command on a multi-threaded runtime.
fn block_on(command: impl Future<Output = Result<ExitCode, impl std::fmt::Display>>) -> ExitCode {
    match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime.block_on(command).unwrap_or_else(|error| fail(&error, 1)),
        Err(error) => fail(&error, 1),
    }
}

fn complete(shell: Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate", &mut script);
    print(String::from_utf8_lossy(&script))
}

/// Runs a client command. A listing ends when its output has no reader.
fn run_client(is_listing: bool, command: impl Future<Output = Result<(), ClientError>>) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error, 1),
    };
    let result = runtime.block_on(async {
        tokio::select! {
            result = command => result,
            () = console::stdout_closed(), if is_listing => Ok(()),
        }
    });
    // A name lookup of an abandoned attempt may still be blocked.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error @ ClientError::UnknownIncrement(_)) => fail(&error, UNKNOWN_CHANGE),
        Err(error) => fail(&error, 1),
    }
}

/// Returns the node's settings, and the state needed to reload them.
fn settings(arguments: ServeArguments) -> Result<(Settings, Running), Box<dyn std::error::Error>> {
    let environment = config::from_environment(variables())?;
    let sources = Sources::new(arguments.options, environment, arguments.config);
    let options = sources.read()?;
    let settings = Settings::new(options.clone())?;
    let running = Running::new(sources, options, settings.pages.clone());
    Ok((settings, running))
}

/// Exits the process when any thread panics: a partly working node is worse than a stopped one.
fn stop_on_panic(log: Log) {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("unnamed");
        let fault = panic.to_string().replace('\n', " ");
        log.report_error(format_args!(
            "internal error in thread {name}; this node is stopping. This is a bug: {fault}"
        ));
        logging::close();
        std::process::exit(101);
    }));
}

fn fail(error: &dyn std::fmt::Display, code: u8) -> ExitCode {
    console::note(format_args!("quorate: {error}"));
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_each_command_once() {
        let command = Cli::command();
        let mut all: Vec<&str> = command.get_subcommands().map(clap::Command::get_name).collect();
        let mut listed = help::listed();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }

    /// Returns the words that select each command, and the number of its positional arguments.
    fn leaves(command: &clap::Command, words: &[String]) -> Vec<(Vec<String>, usize)> {
        let words = [words, &[command.get_name().to_owned()]].concat();
        if command.has_subcommands() {
            return command.get_subcommands().flat_map(|one| leaves(one, &words)).collect();
        }
        vec![(words, command.get_positionals().count())]
    }

    #[test]
    fn no_command_takes_a_misspelt_flag_as_an_argument() {
        for (words, positionals) in leaves(&Cli::command(), &[]) {
            for (count, flag) in
                (0..=positionals).flat_map(|count| ["--if-absnt", "--tll=5s", "-x"].map(|flag| (count, flag)))
            {
                let values = std::iter::repeat_n("1", count).chain([flag]);
                let line: Vec<OsString> = words.iter().map(String::as_str).chain(values).map(Into::into).collect();
                assert!(hyphens::parse(Cli::command, &line).is_err(), "{line:?}");
            }
        }
    }
}
