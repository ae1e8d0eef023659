//! The editor: a text area with line numbers, indentation, and a mark on the line of an error.

use web_sys::{Element, HtmlTextAreaElement};
use yew::prelude::*;

use crate::platform::browser::type_text;

const INDENT: &str = "  ";
/// The height of a line, as in `lab.css`.
const LINE_PX: usize = 20;

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) code: AttrValue,
    /// The line to mark, counted from 1.
    pub(super) error_line: Option<usize>,
    pub(super) on_input: Callback<String>,
}

/// A text around its selection.
struct Selection<'a> {
    before: &'a str,
    selected: &'a str,
    after: &'a str,
}

/// What a key does: it replaces the selection, and this many UTF-16 units before it, with a text.
#[derive(Debug, PartialEq, Eq)]
struct Edit {
    back: usize,
    /// The units after the selection that it also replaces.
    ahead: usize,
    text: String,
    /// True if the new text stays selected.
    selects: bool,
}

#[component]
pub(super) fn Editor(props: &Props) -> Html {
    let scroller = use_node_ref();
    // After Escape, Tab leaves the editor.
    let is_escaped = use_mut_ref(|| false);
    let lines = props.code.split('\n').count();
    let error_line = props.error_line.map(|line| line.clamp(1, lines));
    let element = scroller.clone();
    use_effect_with(error_line, move |line| {
        if let Some((line, element)) = line.zip(element.cast::<Element>()) {
            element.set_scroll_top(i32::try_from(line * LINE_PX).unwrap_or(0) - element.client_height() / 2);
        }
    });
    let onkeydown = move |event: KeyboardEvent| {
        let was_escaped = is_escaped.replace_with(|was| event.key() == "Escape" || *was && event.key() == "Shift");
        let is_leaving = was_escaped && event.key() == "Tab";
        let is_shortcut = event.meta_key() || event.ctrl_key() && !event.alt_key();
        if !is_leaving && !is_shortcut && !event.is_composing() && press(&event).is_some() {
            event.prevent_default();
        }
    };
    let oninput =
        props.on_input.reform(|event: InputEvent| event.target_unchecked_into::<HtmlTextAreaElement>().value());
    let numbers: Vec<_> = (1..=lines).map(|line| line.to_string()).collect();
    let columns = props.code.lines().map(|line| line.chars().count()).max().unwrap_or(0);
    html! {
        <div class="editor" ref={scroller}><div>
            <pre aria-hidden="true">{numbers.join("\n")}</pre>
            <textarea aria-label="Code. Tab indents; press Escape first to leave." value={props.code.clone()} {oninput} {onkeydown}
                style={format!("min-width: {}ch; min-height: {}px", columns + 4, (lines + 1) * LINE_PX)}
                wrap="off" spellcheck="false" autocapitalize="off" autocomplete="off" autocorrect="off" />
            if let Some(line) = error_line {
                <div class="error-line" data-line={line.to_string()} style={format!("top: {}px", (line - 1) * LINE_PX)}></div>
            }
        </div></div>
    }
}

/// Applies a key. Returns `None` if it is left to the browser.
fn press(event: &KeyboardEvent) -> Option<()> {
    let area: HtmlTextAreaElement = event.target_unchecked_into();
    let (start, end) = (area.selection_start().ok()??, area.selection_end().ok()??);
    let units: Vec<u16> = area.value().encode_utf16().collect();
    let parts = [0..start as usize, start as usize..end as usize, end as usize..units.len()];
    let [before, selected, after] = parts.map(|part| String::from_utf16_lossy(&units[part]));
    let selection = Selection { before: &before, selected: &selected, after: &after };
    let edit = edit_for(&event.key(), event.shift_key(), &selection)?;
    let from = start - u32::try_from(edit.back).ok()?;
    let to = end + u32::try_from(edit.ahead).ok()?;
    area.set_selection_range(from, to).ok()?;
    if from < to || !edit.text.is_empty() {
        type_text(&edit.text);
    }
    if edit.selects {
        area.set_selection_start(Some(from)).ok()?;
    }
    Some(())
}

fn edit_for(key: &str, is_shifted: bool, &Selection { before, selected, after }: &Selection<'_>) -> Option<Edit> {
    let line = before.rsplit('\n').next().unwrap_or_default();
    let indentation = &line[..line.len() - line.trim_start_matches([' ', '\t']).len()];
    let typed = |back, text| Some(Edit { back, ahead: 0, text, selects: false });
    match key {
        "Enter" if line.trim_end().ends_with(['{', '(', '[']) => typed(0, format!("\n{indentation}{INDENT}")),
        "Enter" => typed(0, format!("\n{indentation}")),
        "}" | ")" | "]" if line == indentation && line.ends_with(INDENT) => typed(INDENT.len(), key.into()),
        "Tab" if !is_shifted && selected.is_empty() => typed(0, INDENT.into()),
        "Tab" => {
            // A caret inside the indentation also moves the part after it.
            let rest =
                if selected.is_empty() { &after[..after.len() - after.trim_start_matches(' ').len()] } else { "" };
            let shift = |line: &str| match (is_shifted, line.strip_prefix(INDENT)) {
                (true, Some(shorter)) => shorter.into(),
                (true, None) => line.strip_prefix([' ', '\t']).unwrap_or(line).into(),
                (false, _) => format!("{INDENT}{line}"),
            };
            let text = format!("{line}{selected}{rest}").split_inclusive('\n').map(shift).collect();
            Some(Edit { back: line.encode_utf16().count(), ahead: rest.len(), text, selects: !selected.is_empty() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_and_change_the_indentation() {
        for (text, key, is_shifted, expected) in [
            ("  a();«»", "Enter", false, "  a();\n  "),
            ("  if (a) {«»", "Enter", false, "  if (a) {\n    "),
            ("{\n    «»", "}", false, "{\n  }"),
            ("  a«»", "}", false, "  a"),
            ("a«»b", "Tab", false, "a  b"),
            ("x\na«b\nc\n»d", "Tab", false, "x\n  ab\n  c\nd"),
            ("  a«b\n c\nd»", "Tab", true, "ab\nc\nd"),
            ("«»    a", "Tab", true, "  a"),
        ] {
            let [before, selected, after] = text.split(['«', '»']).collect::<Vec<_>>()[..] else { panic!("{text}") };
            let result = match edit_for(key, is_shifted, &Selection { before, selected, after }) {
                Some(edit) => [&before[..before.len() - edit.back], &edit.text, &after[edit.ahead..]].concat(),
                None => [before, selected, after].concat(),
            };
            assert_eq!(result, expected, "{text} {key}");
        }
    }
}
