//! `quorate audit verify`: checks the hash chain of an audit log, across its rotated files.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, Write};
use std::iter::Peekable;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_server::observability::audit_chain::Link;

use super::backup::source;

#[derive(Debug, Subcommand)]
pub(super) enum AuditCommand {
    /// Check the hash chain of a node's audit log, which --audit-chain writes.
    ///
    /// Exit code 0: the chain is intact. 1: it is not, and the first changed, missing or reordered line is named. Only a
    /// hash that was kept elsewhere exposes a rewritten or truncated tail: pass it as --hash.
    Verify {
        /// The log and its rotated files, in any order; gzip is detected, and - is standard input
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// A hash from the node's main log, which the chain must contain; repeatable
        #[arg(long, value_name = "SHA256", value_parser = parse_hash)]
        hash: Vec<String>,
    },
}

fn parse_hash(text: &str) -> Result<String, &'static str> {
    let is_hash = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash.then(|| text.to_ascii_lowercase()).ok_or("a hash has 64 hexadecimal digits")
}

struct Line<'a> {
    file: &'a Path,
    number: u64,
    text: Vec<u8>,
}

impl Line<'_> {
    fn place(&self) -> String {
        format!("line {} of {}", self.number, self.file.display())
    }
}

type Lines<'a> = Peekable<Box<dyn Iterator<Item = Result<Line<'a>, String>> + 'a>>;

fn lines(file: &Path) -> Result<Lines<'_>, String> {
    let unreadable = move |error: io::Error| format!("{} cannot be read: {error}", file.display());
    let texts = source::open(file).map_err(unreadable)?.split(b'\n');
    let line = move |(text, number): (io::Result<_>, _)| Ok(Line { file, number, text: text.map_err(unreadable)? });
    Ok((Box::new(texts.zip(1..).map(line)) as Box<dyn Iterator<Item = _>>).peekable())
}

pub(super) fn run(AuditCommand::Verify { files, hash }: &AuditCommand, out: &mut impl Write) -> Result<(), String> {
    let (mut chained, mut unchained) = (Vec::new(), 0_u64);
    for path in files {
        let link_of = |line: &Result<Line<'_>, String>| Link::of(&line.as_ref().ok()?.text);
        let (mut file, mut before) = (lines(path)?, None);
        while let Some(line) = file.next_if(|line| link_of(line).is_none()) {
            (before, unchained) = (Some(line?), unchained + 1);
        }
        // The first link of a chain covers the line before it.
        unchained -= u64::from(before.is_some() && file.peek().is_some());
        chained.extend(file.peek().and_then(link_of).map(|link| (link, before.map(Ok).into_iter().chain(file))));
    }
    chained.sort_by_key(|(link, _)| link.number);
    let first = chained.first().map(|(link, _)| link.clone());
    let mut anchors: BTreeSet<String> = hash.iter().cloned().collect();
    let (end, anchored) = verify(chained.into_iter().flat_map(|(_, file)| file), &mut anchors)?;
    if let Some(hash) = anchors.first() {
        return Err(format!("no line has the hash {hash}: the log was rewritten or truncated, or a file is missing"));
    }
    let mut report = match first.as_ref().zip(end.as_ref()) {
        Some((first, end)) => {
            format!(
                "{} lines are intact; the last has the hash {}\n",
                end.number.saturating_sub(first.number),
                end.previous
            )
        }
        None if unchained == 0 => "the log is empty\n".into(),
        None => return Err("no line has a hash: start the node with --audit-chain".into()),
    };
    if let Some(Link { number, .. }) = first.filter(|first| first.number > 1) {
        report += &format!("not checked: the lines before seq {number}, which these files do not have\n");
    }
    if let Some((anchored, _)) = anchored.zip(end).filter(|(anchored, end)| anchored + 1 < end.number) {
        report +=
            &format!("not checked against --hash: the lines after seq {anchored}, which anyone could have added\n");
    }
    write!(out, "{report}").map_err(|error| error.to_string())?;
    if unchained > 0 {
        return Err(format!(
            "{unchained} lines have no hash, so anyone could have written them: pass only chained files"
        ));
    }
    Ok(())
}

/// Returns the link that would follow the last line and the number of the last anchored line, or the first fault. Removes
/// the hashes that occur from `anchors`.
fn verify<'a>(
    mut lines: impl Iterator<Item = Result<Line<'a>, String>>,
    anchors: &mut BTreeSet<String>,
) -> Result<(Option<Link>, Option<u64>), String> {
    // The previous line, and the link that must follow it.
    let mut last: Option<(Line<'_>, Link)> = None;
    let mut anchored = None;
    while let Some(line) = lines.next().transpose()? {
        let link = Link::of(&line.text);
        let number = match (&link, &last) {
            (_, None) => link.as_ref().map_or(0, |link| link.number),
            (Some(link), Some((_, expected))) if link.previous == expected.previous => expected.number,
            (None, Some((_, expected))) if expected.is_cut_short(&line.text) => expected.number,
            (_, Some((before, expected))) => return Err(describe(before, expected, &line, lines)),
        };
        let next = Link::after(&line.text, number);
        // Only a computed hash counts. What the first line claims about its predecessor proves nothing.
        if anchors.remove(&next.previous) {
            anchored = Some(number);
        }
        last = Some((line, next));
    }
    Ok((last.map(|(_, next)| next), anchored))
}

/// Describes a line that does not follow the one before it. The later lines show which of the two is at fault.
fn describe<'a>(
    before: &Line<'_>,
    expected: &Link,
    line: &Line<'_>,
    later: impl Iterator<Item = Result<Line<'a>, String>>,
) -> String {
    let Some(link) = Link::of(&line.text) else {
        return format!("{} was changed or inserted: it has no hash", line.place());
    };
    let mut later = later.map_while(Result::ok).filter_map(|line| Link::of(&line.text)).peekable();
    let own = Link::after(&line.text, link.number);
    if link == Link::first() && line.number == 1 {
        format!("{} starts another chain: verify the files of each separately", line.place())
    } else if later.peek().is_some_and(|next| next.number == expected.number + 1 && next.previous != own.previous)
        && link.number == expected.number
    {
        format!("{} was changed", line.place())
    } else if link.number == expected.number {
        format!("{} was changed: the next line has another hash for it", before.place())
    } else if link.number < expected.number || later.any(|link| link == *expected) {
        format!(
            "{} is reordered or repeated: it has seq {}, where {} is due",
            line.place(),
            link.number,
            expected.number
        )
    } else {
        format!(
            "lines are missing before {}: it has seq {}, where {} is due",
            line.place(),
            link.number,
            expected.number
        )
    }
}
