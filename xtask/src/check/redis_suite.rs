//! `cargo xtask redis-suite`: runs Redis's own tests against the strong port of one node, and counts the results.
//!
//! The tests are not part of this repository, so CI does not run them. `redis_suite.txt` lists those that do not pass.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_local::Ports;

use crate::build::server;
use crate::support::cluster::Plan;
use crate::support::progress::Progress;
use crate::support::workspace::Workspace;

const FILES: &str =
    "type/string,type/incr,type/hash,type/set,type/list,type/zset,expire,keyspace,scan,multi,protocol,quit";
/// The tags of the tests that need Redis's internals, and of its stress tests.
const EXCLUDED_TAGS: &str = "-needs:debug -needs:repl -needs:reset -needs:config-resetstat -needs:config-maxmemory \
                             -needs:save -needs:pfdebug -slow";
/// The suite listens on one of the 32 ports below its base port.
const SUITE_PORTS: u16 = 32;

#[derive(Args)]
pub(crate) struct Options {
    /// The source tree of Redis 7.0.15. Its tests need tclsh
    #[arg(value_name = "DIR")]
    source: PathBuf,
    /// The files to run, below tests/unit
    #[arg(long, value_name = "NAME,..", value_delimiter = ',', default_value = FILES)]
    files: Vec<String>,
    /// The binary to test [default: build it from this repository]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

/// The names of the tests that do not pass.
#[derive(Default)]
struct Exceptions<'a> {
    out_of_scope: Vec<&'a str>,
    over_limits: Vec<&'a str>,
    failing: Vec<&'a str>,
}

impl<'a> Exceptions<'a> {
    fn parse(text: &'a str) -> Self {
        let (mut exceptions, mut section) = (Self::default(), "");
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match (line, section) {
                ("[out of scope]" | "[over the limits]" | "[failing]", _) => section = line,
                (_, "[out of scope]") => exceptions.out_of_scope.push(line),
                (_, "[over the limits]") => exceptions.over_limits.push(line),
                _ => exceptions.failing.push(line),
            }
        }
        exceptions
    }

    /// Returns the numbers of a row of the table, and the failures that are not listed.
    fn count<'b>(&self, output: &'b str) -> ([usize; 5], Vec<&'b str>) {
        let (mut counts, mut unexpected) = ([0; 5], Vec::new());
        for (status, text) in output.lines().filter_map(|line| line.split_once("]: ")) {
            let column = match status {
                "[ok" => 0,
                "[err" | "[exception" | "[TIMEOUT" => 1,
                "[skip" if self.over_limits.contains(&text) => 3,
                "[skip" => 2,
                "[ignore" => 4,
                _ => continue,
            };
            counts[column] += 1;
            if column == 1 && !text.rsplit_once(" in tests/").is_some_and(|(name, _)| self.failing.contains(&name)) {
                unexpected.push(text);
            }
        }
        (counts, unexpected)
    }
}

pub(crate) fn run(workspace: &Workspace, progress: &mut Progress, options: &Options) -> Result<()> {
    let source = &options.source;
    ensure!(source.join("tests/test_helper.tcl").exists(), "{} is not a source tree of Redis", source.display());
    let binary = server::given_or(options.binary.as_ref(), || server::fast(workspace, progress))?;
    let list = std::fs::read_to_string(workspace.root().join("xtask/src/check/redis_suite.txt"))?;
    let (exceptions, logs) = (Exceptions::parse(&list), workspace.target().join("redis-suite"));
    crate::support::directory::create(&logs)?;
    println!("| file | passed | failed | out of scope | over the limits | excluded by tag |\n|{}", " --- |".repeat(6));
    let print_row =
        |name: &str, counts: [usize; 5]| println!("| {name} | {} |", counts.map(|n| n.to_string()).join(" | "));
    let (mut totals, mut failures) = ([0; 5], Vec::new());
    for file in &options.files {
        let output = run_file(&binary, source, file, &exceptions)?;
        std::fs::write(logs.join(file.replace('/', "-")).with_extension("log"), &output)?;
        let (counts, unexpected) = exceptions.count(&output);
        ensure!(counts[0] + counts[1] > 0, "no test of {file} ran; the output is in {}", logs.display());
        print_row(file, counts);
        totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
        failures.extend(unexpected.into_iter().map(str::to_owned));
    }
    print_row("total", totals);
    ensure!(failures.is_empty(), "unexpected failures, with details in {}:\n{}", logs.display(), failures.join("\n"));
    Ok(())
}

/// Runs one file against a new node, and returns the suite's output.
fn run_file(binary: &Path, source: &Path, file: &str, exceptions: &Exceptions<'_>) -> Result<String> {
    let (data, first_port) = (tempfile::tempdir()?, Ports::XTASK.take(2 + SUITE_PORTS)?);
    let (port, base_port) = ((first_port + 1).to_string(), (first_port + 2 + SUITE_PORTS).to_string());
    let flags = ["--redis-port", &port, "--durability", "os"].map(str::to_owned).into();
    let mut cluster =
        Plan { binary: binary.into(), first_port, first_redis_port: None, size: 1, flags, data: data.path().into() }
            .start()?;
    let (_never, interrupted) = std::sync::mpsc::channel();
    cluster.wait_until_ready(&interrupted)?;
    let skipped = data.path().join("skipped");
    std::fs::write(&skipped, [&exceptions.out_of_scope[..], &exceptions.over_limits].concat().join("\n"))?;
    let mut suite = Command::new("tclsh");
    suite.current_dir(source).env("TERM", "dumb").stdin(Stdio::null()).arg("tests/test_helper.tcl");
    suite.args(["--host", "127.0.0.1", "--port", &port, "--baseport", &base_port]);
    suite.args(["--durable", "--ignore-encoding", "--ignore-digest", "--tags", EXCLUDED_TAGS]);
    let output = suite.arg("--skipfile").arg(skipped).arg("--single").arg(format!("unit/{file}")).output();
    let output = output.context("cannot start tclsh: install Tcl")?;
    cluster.stop()?;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_counted_by_their_section_and_unlisted_failures_are_returned() {
        let exceptions = Exceptions::parse("[out of scope]\n# Why.\na\n\n[over the limits]\nb\n[failing]\nc\n");
        let output = "[ready]: 7\n[ok]: z (1 ms)\n[skip]: a\n[skip]: b\n[ignore]: y: Tag: slow denied\n\
                      [err]: c in tests/unit/x.tcl\nExpected 1\n[err]: d in tests/unit/x.tcl\n[exception]: c\n";
        assert_eq!(exceptions.count(output), ([1, 3, 1, 1, 1], vec!["d in tests/unit/x.tcl", "c"]));
    }
}
