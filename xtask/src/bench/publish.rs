//! `cargo xtask bench --publish`: replaces the blocks between `<!-- bench:NAME -->` and `<!-- /bench:NAME -->` in the
//! manual and the README. Nothing is written unless all parts succeed, so all figures are from one run.

use std::path::Path;
use std::process::Command;
use std::{fs, mem};

use anyhow::{Context, Result};

use super::parts::Run;
use super::table::Row;
use super::{Options, Part};
use crate::support::{command, directory};

const PAGE: &str = "docs/performance.md";
const README: &str = "README.md";
/// Each block of the page, the part that fills it, and the name of that part's baseline.
const BLOCKS: [(&str, Part, Option<&str>); 7] = [
    ("installed", Part::Installed, Some("bare quorum")),
    ("strong", Part::Strong, Some("etcd")),
    ("redis", Part::Redis, Some("Valkey")),
    ("values", Part::Values, None),
    ("sizes", Part::Sizes, Some("bare quorum")),
    ("engines", Part::Engines, None),
    ("leaders", Part::Leaders, None),
];
/// The rows that the README repeats: the name of each, its name there, and the store that was its baseline.
const HEADLINE: [(&str, &str, Option<&str>); 6] = [
    ("eventual writes", "eventual writes", None),
    ("eventual reads", "eventual reads", None),
    ("strong writes", "strong writes", Some("etcd")),
    ("strong reads", "strong reads", Some("etcd")),
    ("SET, against Valkey with WAIT 1", "strong `SET`", Some("Valkey, with fsync and `WAIT 1`")),
    ("GET", "strong `GET`", Some("Valkey, from one node")),
];

pub(super) fn run(
    root: &Path,
    options: &Options,
    run: &mut Run<'_>,
    mut measure: impl FnMut(&mut Run<'_>, Part) -> Result<()>,
) -> Result<()> {
    let mut blocks = vec![("run", describe(&run.binary, options)?)];
    println!("{}", blocks[0].1);
    // Report missing markers before measuring.
    let empty: Vec<_> = BLOCKS.iter().map(|(name, ..)| (*name, String::new())).chain(blocks.clone()).collect();
    updated(&root.join(PAGE), &empty)?;
    updated(&root.join(README), &[("headline", String::new())])?;

    let mut all_rows = Vec::new();
    for (name, part, baseline) in BLOCKS {
        measure(run, part)?;
        directory::remove(&run.data)?;
        let text = markdown(&run.rows, baseline, &mem::take(&mut run.remarks));
        println!("\n{name}:\n{text}\n");
        blocks.push((name, text));
        all_rows.append(&mut run.rows);
    }
    for (file, blocks) in [(PAGE, blocks), (README, vec![("headline", headline(&all_rows)?)])] {
        let path = root.join(file);
        fs::write(&path, updated(&path, &blocks)?).with_context(|| format!("cannot write {file}"))?;
        println!("updated {file}");
    }
    Ok(())
}

/// Names the commit, the build, the machine and the other stores. Fails if one of those is not installed.
fn describe(binary: &Path, options: &Options) -> Result<String> {
    let version = |program: &Path| command::output(Command::new(program).arg("--version"));
    let field = |text: String, label: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(label));
        value.unwrap_or("unknown").trim_start_matches([' ', '\t', ':']).to_owned()
    };
    let etcd = field(version("etcd".as_ref())?, "etcd Version");
    let valkey = field(version("valkey-server".as_ref())?, "Valkey server v=");
    let cpu = field(fs::read_to_string("/proc/cpuinfo")?, "model name");
    let memory_kib: u64 = field(fs::read_to_string("/proc/meminfo")?, "MemTotal").trim_end_matches(" kB").parse()?;
    Ok(format!(
        "`{}`, {}, on Linux with {} cores ({cpu}) and {} GiB of memory.\n\
         Medians of {} rounds of {}, beside etcd {etcd} and Valkey {}.",
        version(binary)?.trim(),
        if options.binary.is_some() { "prebuilt binary" } else { "plain release build" },
        std::thread::available_parallelism()?,
        memory_kib >> 20,
        options.rounds,
        options.length,
        valkey.split(' ').next().unwrap_or_default(),
    ))
}

/// Formats the README's table.
fn headline(rows: &[Row]) -> Result<String> {
    let mut lines = vec![
        "| load | ops/s | p99 (ms) | compared with | its ops/s | its p99 (ms) |".to_owned(),
        "| --- | ---: | ---: | --- | ---: | ---: |".to_owned(),
    ];
    for (what, name, store) in HEADLINE {
        let row = rows.iter().find(|row| row.what == what).with_context(|| format!("no row `{what}`"))?;
        let [speed, _, p99, _] = row.cells();
        let other = match store {
            Some(store) => {
                let [speed, _, p99, _] = Row { rounds: row.baseline.clone(), ..row.clone() }.cells();
                format!("{store} | {speed} | {p99} |")
            }
            None => "| | |".to_owned(),
        };
        lines.push(format!("| {name} | {speed} | {p99} | {other}"));
    }
    Ok(lines.join("\n"))
}

/// Formats a table, and a list of failures and remarks. A baseline appears as columns of ratios, without its own rows.
fn markdown(rows: &[Row], baseline: Option<&str>, remarks: &[String]) -> String {
    let mut lines = Vec::new();
    if !rows.is_empty() {
        let ratios = baseline.map(|name| format!(" ops/s vs. {name} | p99 ratio | CPU ratio |")).unwrap_or_default();
        lines.push(format!("| load | ops/s | p50 (ms) | p99 (ms) | CPU/op (µs) |{ratios}"));
        lines.push(format!("| --- |{}", " ---: |".repeat(if baseline.is_some() { 7 } else { 4 })));
    }
    lines.extend(rows.iter().filter_map(|row| {
        let mut cells = row.cells().to_vec();
        if baseline.is_some() {
            cells.extend(row.ratio_cells()?);
        }
        Some(format!("| {} | {} |", row.what, cells.join(" | ")))
    }));
    lines.push(String::new());
    let failures = rows.iter().filter(|row| row.failed() > 0);
    lines.extend(failures.map(|row| format!("- {}: {} operations failed or never started", row.what, row.failed())));
    lines.extend(remarks.iter().map(|remark| format!("- {remark}")));
    lines.join("\n").trim().to_owned()
}

/// Returns the text of a file with these blocks replaced.
fn updated(path: &Path, blocks: &[(&str, String)]) -> Result<String> {
    let text = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    blocks.iter().try_fold(text, |text, (name, content)| {
        replace(&text, name, content).with_context(|| format!("{} lacks the block `bench:{name}`", path.display()))
    })
}

fn replace(text: &str, name: &str, content: &str) -> Option<String> {
    let (start, end) = (format!("<!-- bench:{name} -->"), format!("<!-- /bench:{name} -->"));
    let (before, rest) = text.split_once(&start)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{start}\n\n{content}\n\n{end}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_block_is_replaced() {
        let page =
            |a| format!("top\n<!-- bench:a -->{a}<!-- /bench:a -->\n<!-- bench:ab -->\nkept\n<!-- /bench:ab -->\n");
        for old in ["\n", "\nold\nrows\n", "\n\nnew\n\n"] {
            assert_eq!(replace(&page(old), "a", "new"), Some(page("\n\nnew\n\n")));
        }
    }

    #[test]
    fn a_block_needs_both_markers_in_order() {
        for text in ["", "<!-- bench:a -->", "<!-- /bench:a -->\n<!-- bench:a -->"] {
            assert_eq!(replace(text, "a", "new"), None, "{text}");
        }
    }
}
