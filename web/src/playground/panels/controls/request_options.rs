//! The request options for both console and workload clients, with a note on what the chosen quorums guarantee.

use quorate_core::config::Replication;
use quorate_core::sim::Asking;
use yew::prelude::*;

use crate::platform::browser::value_of;
use crate::playground::msg::Msg;
use crate::playground::panels::checkbox::checkbox;
use crate::playground::panels::props::PanelProps;
use crate::text::format;

/// Renders the request options.
#[component]
pub fn AskingPanel(props: &PanelProps) -> Html {
    let (replication, asking, is_strict) = {
        let model = props.snapshot.model.borrow();
        (model.setting.replication, model.asking, model.setting.strict)
    };
    let set = props.tell.reform(Msg::Asking);
    let answers = |label: &'static str, usual: u8, chosen: Option<u8>, to: fn(Asking, Option<u8>) -> Asking| {
        let onchange = set.reform(move |event: Event| to(asking, value_of(&event).parse().ok()));
        html! {
            <label class="check">{label}
                <select {onchange}>
                    <option value="" selected={chosen.is_none()}>{format!("{usual} (default)")}</option>
                    {for (1..=replication.n.get()).map(|count| html! {
                        <option value={count.to_string()} selected={chosen == Some(count)}>
                            {format::count(count, "response")}
                        </option>
                    })}
                </select>
            </label>
        }
    };
    let check = |text: &'static str, checked: bool, to: fn(Asking, bool) -> Asking| {
        let set = set.clone();
        checkbox(text, checked, move |checked| set.emit(to(asking, checked)))
    };
    html! {
        <details class="further asking">
            <summary>{"Consistency level"}</summary>
            {answers("read quorum R", replication.r.get(), asking.r, |asking, r| Asking { r, ..asking })}
            {answers("write quorum W", replication.w.get(), asking.w, |asking, w| Asking { w, ..asking })}
            {check("strict quorum: owners only", asking.strict, |asking, strict| Asking { strict, ..asking })}
            {check("a write replaces what its client has read", asking.informed, |asking, informed| Asking { informed, ..asking })}
            <p class="quiet-text" role="status">{consequence(replication, Asking { strict: asking.strict || is_strict, ..asking })}</p>
        </details>
    }
}

/// Describes what the quorums guarantee to a reader.
fn consequence(replication: Replication, asking: Asking) -> String {
    let n = replication.n.get();
    let (r, w) = asking.quorums(replication);
    if u16::from(r) + u16::from(w) <= u16::from(n) {
        return format!("R + W ≤ N ({r} + {w} ≤ {n}): a read may miss the newest write.");
    }
    let unless = if asking.strict { "" } else { ", unless fallback nodes replace owners" };
    format!("R + W > N ({r} + {w} > {n}): a read sees the newest write{unless}.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_sees_the_newest_write_if_quorums_overlap() {
        let usual = Asking::default();
        for (asking, part) in [
            (usual, "sees the newest write, unless fallback nodes"),
            (Asking { strict: true, ..usual }, "sees the newest write."),
            (Asking { r: Some(1), ..usual }, "R + W ≤ N (1 + 2 ≤ 3): a read may miss"),
            (Asking { r: Some(1), w: Some(3), ..usual }, "sees"),
        ] {
            let said = consequence(Replication::default(), asking);
            assert!(said.contains(part), "{said}");
        }
    }
}
