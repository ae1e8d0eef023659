//! Renders the manual as HTML, so that the web UI can link to it wherever it is hosted. Pages keep their paths in the
//! repository, below `manual/`.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

use super::{Files, list};

/// The pages outside `docs/`.
const OTHER_PAGES: [&str; 4] = ["README.md", "CHANGELOG.md", "ARCHITECTURE.md", "wasm/README.md"];
/// The frame of each page.
const TEMPLATE: &str = "web/manual.html";

/// Returns the pages, and the images that they show.
pub(super) fn build(root: &Path) -> Result<Files> {
    let read =
        |name: &str| fs::read(root.join(name)).with_context(|| format!("cannot read {name}, a part of the manual"));
    let template = String::from_utf8(read(TEMPLATE)?)?;
    let (pages, images): (Vec<_>, Vec<_>) =
        list(&root.join("docs"))?.into_iter().partition(|name| name.ends_with(".md"));
    let (mut files, mut shown) = (Files::new(), BTreeSet::new());
    for page in pages.iter().map(|name| format!("docs/{name}")).chain(OTHER_PAGES.map(String::from)) {
        let markdown = String::from_utf8(read(&page)?).with_context(|| format!("{page} is not UTF-8"))?;
        shown.extend(images.iter().filter(|image| markdown.contains(*image)));
        let title = markdown.lines().next().unwrap_or_default().trim_start_matches("# ");
        let to_root = "../".repeat(page.matches('/').count() + 1);
        let document =
            template.replace("{root}", &to_root).replace("{title}", title).replace("{content}", &render(&markdown));
        files.push((format!("manual/{}", link_to(&page).unwrap_or_default()), document.into_bytes()));
    }
    for image in shown {
        files.push((format!("manual/docs/{image}"), read(&format!("docs/{image}"))?));
    }
    Ok(files)
}

fn render(markdown: &str) -> String {
    let mut events: Vec<Event<'_>> = Parser::new_ext(markdown, Options::ENABLE_TABLES).collect();
    let (mut heading, mut anchors) = (String::new(), HashMap::new());
    let mut heading_at = 0;
    for index in 0..events.len() {
        match &mut events[index] {
            Event::Start(Tag::Heading { .. }) => (heading, heading_at) = (String::new(), index),
            Event::Text(text) | Event::Code(text) => heading.push_str(text),
            Event::End(TagEnd::Heading(_)) => {
                if let Event::Start(Tag::Heading { id, .. }) = &mut events[heading_at] {
                    *id = Some(anchor(&heading, &mut anchors).into());
                }
            }
            Event::Start(Tag::Link { dest_url, .. }) => match link_to(dest_url) {
                Some(target) => *dest_url = target.into(),
                // A source file is not hosted. An anchor without a target is plain text.
                None => events[index] = Event::Html("<a>".into()),
            },
            _ => {}
        }
    }
    let mut content = String::new();
    html::push_html(&mut content, events.into_iter());
    // Keyboard users must be able to scroll wide blocks.
    content.replace("<pre>", "<pre tabindex=\"0\">").replace("<table>", "<table tabindex=\"0\">")
}

/// Returns the id of a heading as GitHub forms it, because the manual's links are written for that.
fn anchor(heading: &str, seen: &mut HashMap<String, u32>) -> String {
    let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    let id = kept.collect::<String>().to_lowercase().replace(' ', "-");
    let count = seen.entry(id.clone()).and_modify(|count| *count += 1).or_default();
    if *count == 0 { id } else { format!("{id}-{count}") }
}

/// Returns the target of a link in the HTML manual; `None` for a file that is not part of it.
fn link_to(target: &str) -> Option<String> {
    if target.contains("://") || target.starts_with('#') {
        return Some(target.to_owned());
    }
    let (path, fragment) = target.split_at(target.find('#').unwrap_or(target.len()));
    let stem = path.strip_suffix(".md")?;
    let is_page =
        OTHER_PAGES.contains(&path.trim_start_matches("../")) || !path.contains('/') || path.contains("docs/");
    is_page.then(|| format!("{}.html{fragment}", stem.replace("README", "index")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_link_and_image_of_the_manual_leads_somewhere() {
        let files = build(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).expect("the manual");
        let files: HashMap<_, _> =
            files.iter().map(|(name, bytes)| (&**name, String::from_utf8_lossy(bytes))).collect();
        let mut checked = 0;
        for (name, page) in files.iter().filter(|(name, _)| name.ends_with(".html")) {
            let (_, content) = page.split_once("<main").expect("a page has content");
            let targets =
                [" href=\"", " src=\"", " srcset=\""].into_iter().flat_map(|start| content.split(start).skip(1));
            for target in targets.filter_map(|rest| rest.split('"').next()).filter(|target| !target.contains("://")) {
                let (path, fragment) = target.split_once('#').unwrap_or((target, ""));
                let mut parts: Vec<&str> = name.split('/').collect();
                parts.pop_if(|_| !path.is_empty());
                for part in path.split_terminator('/') {
                    if part == ".." { parts.truncate(parts.len() - 1) } else { parts.push(part) }
                }
                let found = files.get(&*parts.join("/")).unwrap_or_else(|| panic!("{name}: {target} is missing"));
                assert!(fragment.is_empty() || found.contains(&format!(" id=\"{fragment}\"")), "{name}: {target}");
                checked += 1;
            }
        }
        assert!(checked > 100, "only {checked} links");
    }
}
