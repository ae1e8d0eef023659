//! Finds solution links in text, as mail programs, forms and link scanners pass them on.

use crate::model::exercise::link::intact_token;
use crate::model::syllabus::{self, Kind};
use percent_encoding::percent_decode_str;

/// A forwarded link may have passed several scanners.
const WRAPPERS_MAX: usize = 3;

/// Splits a cell into the text around its solution links, and those links.
pub(super) fn split(cell: &str) -> (String, Vec<String>) {
    let (mut text, mut links) = (String::new(), Vec::new());
    for word in cell.split_inclusive(|c: char| c.is_whitespace() || "<>\"".contains(c)) {
        let (before, url) = word.split_at(word.find("http").unwrap_or(0));
        let Some(url) = unwrap_redirects(url) else {
            text += word;
            continue;
        };
        text += before;
        let starts = starts(&url);
        let site = url[..starts[0]].trim_end_matches(['#', '%']);
        let site = &site[site.rfind("http").unwrap_or(0)..];
        let ends = starts.iter().copied().skip(1).chain([url.len()]);
        links.extend(
            starts.iter().zip(ends).map(|(start, end)| format!("{site}#{}", up_to_checksum(&url[*start..end]))),
        );
    }
    let is_separator = |c: char| c.is_whitespace() || "<([:,;-".contains(c);
    (if links.is_empty() { text } else { text.trim_end_matches(is_separator).into() }, links)
}

/// Returns the positions at which the fragments of links begin.
pub(super) fn starts(text: &str) -> Vec<usize> {
    // Many words end in “lab”.
    let names_a_lab = |at: &usize| {
        text[..*at].ends_with('#') || syllabus::ids(Kind::Lab).any(|id| text[at + "lab=".len()..].starts_with(id))
    };
    let labs = text.match_indices("lab=").map(|(at, _)| at).filter(names_a_lab);
    let mut starts: Vec<_> = text.match_indices("exercise=").map(|(at, _)| at).chain(labs).collect();
    starts.sort_unstable();
    starts
}

fn unwrap_redirects(url: &str) -> Option<String> {
    // Proofpoint writes `-` (version 2) or `*` (version 3) for `%`.
    let escape = if url.contains("exercise-3D") || url.contains("lab-3D") { '-' } else { '*' };
    let url = (url.contains("exercise") || url.contains("lab")).then(|| url.replace("&amp;", "&").replace(escape, "%"));
    let decoded = std::iter::successors(url, |url| Some(percent_decode_str(url).decode_utf8_lossy().into_owned()));
    decoded.take(WRAPPERS_MAX + 1).find(|url| !starts(url).is_empty())
}

/// Removes the words, the punctuation or the scanner's parameters that follow a link.
fn up_to_checksum(link: &str) -> &str {
    let token = link.split_once("&solution=").map_or("", |(_, token)| token);
    let after = token.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "-_".contains(c));
    let intact = intact_token(link.split(['=', '&']).nth(1).unwrap_or_default(), &token[..token.len() - after.len()]);
    let excess = intact.map_or(after.len(), |intact| token.len() - intact.len());
    link[..link.len() - excess].trim_end_matches(|c: char| !c.is_alphanumeric())
}
