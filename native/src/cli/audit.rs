//! `quorate audit verify`: checks the hash chain of an audit log, across its rotated files.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, Write};
use std::iter::Peekable;
use std::path::{Path, PathBuf};

use clap::Subcommand;

use super::backup::source;
use crate::server::observability::audit_chain::Link;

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
    let mut firsts = Vec::new();
    for path in files {
        let mut file = lines(path)?;
        firsts.push((file.peek().and_then(|line| Link::of(&line.as_ref().ok()?.text)).map(|link| link.number), file));
    }
    firsts.sort_by_key(|(number, _)| *number);
    let report = verify(firsts.into_iter().flat_map(|(_, file)| file), hash.iter().cloned().collect())?;
    write!(out, "{report}").map_err(|error| error.to_string())
}

/// Returns a report of what was verified, or the first fault.
fn verify<'a>(
    mut lines: impl Iterator<Item = Result<Line<'a>, String>>,
    mut anchors: BTreeSet<String>,
) -> Result<String, String> {
    // The previous line, and the link that must follow it.
    let mut last: Option<(Line<'_>, Link)> = None;
    let (mut first, mut chained, mut unchained) = (None, 0_u64, 0_u64);
    while let Some(line) = lines.next().transpose()? {
        let link = Link::of(&line.text);
        let number = match (&link, &last) {
            (Some(link), Some((_, expected))) if link.previous == expected.previous => {
                if chained > 0 {
                    expected.number
                } else {
                    link.number
                }
            }
            (Some(link), None) => link.number,
            (None, _) if chained == 0 => 0,
            // A crash has cut the line short.
            (None, Some((_, expected)))
                if expected.prefix().as_bytes().starts_with(&line.text) && !line.text.is_empty() =>
            {
                expected.number
            }
            (_, Some((before, expected))) => return Err(describe(before, expected, &line, lines)),
            (None, None) => unreachable!("a chained line came before"),
        };
        if let Some(link) = link.filter(|_| chained == 0) {
            anchors.remove(&link.previous);
            first = Some(link);
        }
        *(if first.is_some() { &mut chained } else { &mut unchained }) += 1;
        let next = Link::after(&line.text, number);
        anchors.remove(&next.previous);
        last = Some((line, next));
    }
    let (first, (_, next)) = first.zip(last).ok_or("no line has a hash: start the node with --audit-chain")?;
    if let Some(hash) = anchors.first() {
        return Err(format!("no line has the hash {hash}: the log was rewritten or truncated, or a file is missing"));
    }
    let mut report = format!("{chained} lines are intact; the last has the hash {}\n", next.previous);
    if unchained > 0 {
        report += &format!("not checked: {unchained} lines from before the chain began\n");
    } else if first != Link::first() {
        report += &format!("not checked: the lines before seq {}, which these files do not have\n", first.number);
    }
    Ok(report)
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
    if later.peek().is_some_and(|next| next.number == expected.number + 1 && next.previous != own.previous)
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
