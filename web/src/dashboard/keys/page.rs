//! The Keys page: the list beside the open key.

use std::rc::Rc;

use quorate_core::id::Key;
use web_sys::HtmlInputElement;
use yew::prelude::*;

use super::browser::list::List;
use super::browser::range::RangeFields;
use super::browser::search::Search;
use super::detail::Detail;
use super::editor::dialog::Dialog;
use super::model::name::Name;
use super::model::snapshot::Snapshot;
use super::model::value::visible;
use super::state::unsaved;
use crate::dashboard::late_failures::LateFailure;
use crate::dashboard::notice;
use crate::dashboard::rights::Role;
use crate::dashboard::route::{KeysRoute, Keyspace, Range, Route};
use crate::dashboard::session::Session;

/// The page's properties.
#[derive(PartialEq, Properties)]
pub(crate) struct Props {
    /// The session.
    pub(crate) session: Session,
    /// The keys to list, and the key to open.
    pub(crate) route: KeysRoute,
    /// Called if a write fails after the user has left its key.
    pub(crate) on_failure: Callback<LateFailure>,
}

/// Renders the page.
#[component]
pub(crate) fn KeysPage(Props { session, route, on_failure }: &Props) -> Html {
    let latest = use_state(|| None::<(Name, Rc<Snapshot>)>);
    let on_read = use_callback(latest.setter(), |read, setter| setter.set(Some(read)));
    let rerender = use_force_update();
    let on_unsaved = use_callback((), move |(), ()| rerender.force_update());
    let is_naming = use_state(|| false);
    let creation = use_state_eq(|| None::<(Name, u32)>);
    let is_eventual = route.keyspace == Keyspace::Eventual;
    let rights = &session.rights;
    let follows = use_state_eq(|| false);
    // A prefix-limited token cannot list all keys.
    let prefix = rights.prefixes.first().filter(|_| route.prefix.is_empty()).unwrap_or(&route.prefix);
    let listed = KeysRoute { prefix: prefix.clone(), ..route.clone() };
    let open = route.key.clone().map(|key| Name { keyspace: route.keyspace, key });
    let requested = (*creation).clone().filter(|(name, _)| Some(name) == open.as_ref()).map_or(0, |(_, count)| count);
    // A request to create a key ends when the user leaves it, so that Back does not repeat it.
    use_effect_with(open.clone(), {
        let creation = creation.clone();
        move |_| creation.set((*creation).clone().filter(|_| requested > 0))
    });
    let on_named = {
        let is_naming = is_naming.clone();
        let list = route.clone();
        Callback::from(move |name: Option<Name>| {
            is_naming.set(false);
            name.iter().for_each(|name| name.route(&list).go());
            creation.set(name.map(|name| (name, requested + 1)));
        })
    };
    let start_naming = is_naming.setter();
    let detail = open.clone().map(|name| {
        let address = Route::key(name.keyspace, &name.key).href();
        let session = session.clone();
        let list = route.clone();
        html! {
            <Detail key={address} {session} {name} {list} creation={requested} {on_read} {on_unsaved} {on_failure} />
        }
    });
    html! {
        <div class={classes!("keys-page", open.is_some().then_some("has-open-key"))}>
            <section class="panel key-list" aria-label="Key list">
                <div class="key-toolbar">
                    {tabs(route)}
                    <button class="button quiet" disabled={!rights.can_write()}
                        onclick={move |_: MouseEvent| start_naming.set(true)}>
                        {"New key"}
                    </button>
                </div>
                <Search route={route.clone()} listed={prefix.clone()} />
                if is_eventual { <RangeFields range={route.range.clone()} /> }
                {shortcuts(session, &listed)}
                <div class="key-results">
                    if rights.allows(prefix) {
                        <List key={format!("{}/{prefix}/{:?}", route.keyspace.name(), route.range)} session={session.clone()}
                            range={if is_eventual { route.range.clone() } else { Range::default() }}
                            route={listed.clone()} latest={(*latest).clone()} {follows} />
                    } else {
                        <p class="key-note">{"Your token cannot list this prefix."}</p>
                    }
                </div>
            </section>
            {detail.unwrap_or_else(|| placeholder(session, route.keyspace))}
            if *is_naming { <NewKey route={listed.clone()} session={session.clone()} {on_named} /> }
        </div>
    }
}

fn tabs(route: &KeysRoute) -> Html {
    let tab = |keyspace: Keyspace, label: &'static str| {
        let href = Route::Keys(KeysRoute { keyspace, key: None, ..route.first_page() }).href();
        html! { <a {href} aria-current={(keyspace == route.keyspace).then_some("true")}>{label}</a> }
    };
    html! {
        <nav class="key-tabs" aria-label="Keyspace">
            {tab(Keyspace::Eventual, "Eventual")}{tab(Keyspace::Strong, "Strong")}
        </nav>
    }
}

/// Links to the token's prefixes, and to the keys with unsaved edits.
fn shortcuts(session: &Session, route: &KeysRoute) -> Html {
    let prefix = |prefix: &String| {
        let href = Route::Keys(KeysRoute { prefix: prefix.clone(), ..route.first_page() }).href();
        html! {
            <a class="mono" {href} aria-current={route.prefix.starts_with(prefix).then_some("true")}>
                {visible(prefix)}
            </a>
        }
    };
    let is_open = |name: &Name| name.keyspace == route.keyspace && Some(&name.key) == route.key.as_ref();
    let unsaved: Vec<Name> =
        unsaved::names().into_iter().filter(|name| !is_open(name) && session.rights.allows(&name.key)).collect();
    let edit = |name: &Name| {
        html! {
            <a class="mono" href={name.route(route).href()} title={format!("{} key", name.keyspace.name())}>
                {visible(&name.key)}
            </a>
        }
    };
    html! {<>
        if session.rights.is_limited() {
            <p class="key-links">{"Your token's prefixes:"}{for session.rights.prefixes.iter().map(prefix)}</p>
        }
        if !unsaved.is_empty() {
            <p class="key-links key-unsaved">
                <span class="warn">{"Unsaved edits:"}</span>{for unsaved.iter().map(edit)}
            </p>
        }
    </>}
}

fn placeholder(session: &Session, keyspace: Keyspace) -> Html {
    let about = match keyspace {
        Keyspace::Eventual => {
            "Eventual keys stay writable during failures. Concurrent writes become siblings by default."
        }
        Keyspace::Strong => {
            "Strong keys are linearizable and replicated by Raft. They are separate from the eventual keys."
        }
    };
    html! {
        <section class="panel key-placeholder">
            <h2>{"Select a key"}</h2>
            <p class="muted">{about}</p>
            {notice::read_only(&session.rights, Role::Write)}
        </section>
    }
}

#[derive(PartialEq, Properties)]
struct NewKeyProps {
    session: Session,
    route: KeysRoute,
    on_named: Callback<Option<Name>>,
}

/// Asks for the name of a new key. The browser's form validation keeps the dialog open while the name is invalid.
#[component]
fn NewKey(NewKeyProps { session, route, on_named }: &NewKeyProps) -> Html {
    let typed = use_state(|| route.prefix.clone());
    let keyspace = route.keyspace;
    let setter = typed.setter();
    let rights = session.rights.clone();
    let field = use_node_ref();
    // Enter may come before the last letters have been rendered, so `typed` could be out of date.
    let input = field.clone();
    let on_close = on_named.reform(move |is_confirmed: bool| {
        input.cast::<HtmlInputElement>().filter(|_| is_confirmed).map(|input| Name { keyspace, key: input.value() })
    });
    let oninput = move |event: InputEvent| {
        let input: HtmlInputElement = event.target_unchecked_into();
        let key = input.value();
        let forbidden = (!rights.allows(&key)).then(|| "Your token is limited to other prefixes.".to_owned());
        input.set_custom_validity(
            &Key::new(&key).err().map(|error| error.to_string()).or(forbidden).unwrap_or_default(),
        );
        setter.set(key);
    };
    html! {
        <Dialog title={format!("New {} key", keyspace.name())} confirm={Some(AttrValue::Static("Continue"))} {on_close}>
            <label>{"Name"}
                <input id="key-name" ref={field} class="mono" required=true value={(*typed).clone()} {oninput} autocomplete="off"
                    autocapitalize="off" spellcheck="false" />
            </label>
        </Dialog>
    }
}
