//! Finds solution links in text, as mail programs, forms and link scanners pass them on.

use crate::model::exercise::link::intact_token;
use percent_encoding::percent_decode_str;

const MARKER: &str = "exercise=";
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
        let site = url.split(MARKER).next().unwrap_or_default().trim_end_matches(['#', '%']);
        let site = &site[site.rfind("http").unwrap_or(0)..];
        links.extend(url.split(MARKER).skip(1).map(|rest| format!("{site}#{MARKER}{}", up_to_checksum(rest))));
    }
    let is_separator = |c: char| c.is_whitespace() || "<([:,;-".contains(c);
    (if links.is_empty() { text } else { text.trim_end_matches(is_separator).into() }, links)
}

fn unwrap_redirects(url: &str) -> Option<String> {
    // Proofpoint writes `-` (version 2) or `*` (version 3) for `%`.
    let escape = if url.contains("exercise-3D") { '-' } else { '*' };
    let url = url.contains("exercise").then(|| url.replace("&amp;", "&").replace(escape, "%"));
    let decoded = std::iter::successors(url, |url| Some(percent_decode_str(url).decode_utf8_lossy().into_owned()));
    decoded.take(WRAPPERS_MAX + 1).find(|url| url.contains(MARKER))
}

/// Removes the words, the punctuation or the scanner's parameters that follow a link.
fn up_to_checksum(link: &str) -> &str {
    let token = link.split_once("&solution=").map_or("", |(_, token)| token);
    let after = token.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "-_".contains(c));
    let intact = intact_token(link.split('&').next().unwrap_or_default(), &token[..token.len() - after.len()]);
    let excess = intact.map_or(after.len(), |intact| token.len() - intact.len());
    link[..link.len() - excess].trim_end_matches(|c: char| !c.is_alphanumeric())
}
