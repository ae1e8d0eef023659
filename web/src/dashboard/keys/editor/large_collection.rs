//! Shows a Redis collection that is stored in pages: a few members at a time, read-only.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::{CollectionPart, STRONG_COLLECTION, encoded, wording};
use quorate_collection::{Kind, decode_any_size};
use yew::prelude::*;

use crate::dashboard::keys::model::value::{Value, element_line};
use crate::dashboard::session::Session;
use crate::dashboard::task::Task;
use crate::text::format;

/// The number of members on a page.
const PAGE_ROWS: u64 = 20;
/// The number of characters shown of a member.
const ROW_CHARS: usize = 200;

/// The properties of the view.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The key.
    pub(crate) name: AttrValue,
    /// The type of the collection.
    pub(crate) kind: Kind,
    /// Its root. The page is read again when that changes.
    pub(crate) root: Value,
}

/// The members that are shown.
struct Page {
    from: u64,
    /// The `from` of the next page. Large members make a page shorter.
    next: Option<u64>,
    total: u64,
    lines: Vec<String>,
}

async fn read(session: &Session, key: &str, kind: Kind, from: u64) -> Result<Page, String> {
    let path = format!("{STRONG_COLLECTION}{}?from={from}&limit={PAGE_ROWS}", encoded(key));
    let part = session.get::<CollectionPart>(&path).await.map_err(|error| error.to_string())?;
    let bytes = STANDARD.decode(part.value_base64).map_err(|error| error.to_string())?;
    let elements = if from < part.members { decode_any_size(kind, &bytes) } else { Ok(Vec::new()) };
    let elements = elements.map_err(|cause| cause.to_string())?.into_iter();
    let lines = elements.map(|element| format::short(element_line(kind, element).trim_end(), ROW_CHARS)).collect();
    Ok(Page { from, next: part.next, total: part.members, lines })
}

/// Renders the view.
#[component]
pub(crate) fn LargeCollection(props: &Props) -> Html {
    let from = use_state(|| 0_u64);
    let page = use_state(|| None::<Result<Page, String>>);
    let setter = page.setter();
    let session = props.session.clone();
    let kind = props.kind;
    use_effect_with((props.name.clone(), props.root.clone(), *from), move |(name, _, from)| {
        let name = name.clone();
        let from = *from;
        let task = Task::spawn(async move { setter.set(Some(read(&session, &name, kind, from).await)) });
        || drop(task)
    });
    let page = match &*page {
        None => return html! { <p class="key-note">{"Reading…"}</p> },
        Some(Err(reason)) => return html! { <p class="key-note">{format!("Cannot read its members: {reason}.")}</p> },
        Some(Ok(page)) => page,
    };
    let turn = |label: &'static str, to: u64| {
        let from = from.setter();
        // A disabled button would lose the focus.
        html! {
            <button class="button quiet" aria-disabled={(to == page.from).to_string()} onclick={move |_| from.set(to)}>
                {label}
            </button>
        }
    };
    let rows: String = (page.from..).zip(&page.lines).map(|(rank, line)| format!("{rank}  {line}\n")).collect();
    html! {
        <div class="key-elements">
            <p class="key-note" role="status">
                {format!("A {} of {}. Change one of this size with a Redis client.", kind.name(),
                    wording::count(page.total, "member"))}
            </p>
            <pre class="key-preview mono" tabindex="0" role="group" aria-label="Members">{rows}</pre>
            <div class="key-buttons">
                {turn("First", 0)}{turn("Previous", page.from.saturating_sub(PAGE_ROWS))}
                {turn("Next", page.next.unwrap_or(page.from))}{turn("Last", page.total.saturating_sub(PAGE_ROWS))}
            </div>
        </div>
    }
}
