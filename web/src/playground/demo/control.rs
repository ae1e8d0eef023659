//! The controls of a demo: sliders and choices, whose values replace `"$name"` in its file.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// The index of the selected option of each control, by name.
pub(crate) type Positions = BTreeMap<String, usize>;

/// Something that the viewer can change.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Control {
    /// Its label.
    pub(crate) label: String,
    /// Its options. Numbers make a slider, and anything else a row of buttons.
    pub(crate) options: Vec<Choice>,
    /// The number or label of the default option; the first one if omitted.
    pub(crate) default: Option<Value>,
    /// The name of a slider whose value this one may not exceed.
    pub(crate) at_most: Option<String>,
}

/// An option of a control.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged, expecting = "an option must be a whole number, or an object with `label` and `value`")]
pub(crate) enum Choice {
    /// A position of a slider.
    Number(u64),
    /// A button.
    Labelled {
        /// Its label.
        label: String,
        /// The JSON that it stands for.
        value: Value,
    },
}

impl Choice {
    /// Returns its name in the UI, in sentences and in URLs.
    #[must_use]
    pub(crate) fn label(&self) -> String {
        match self {
            Self::Number(number) => number.to_string(),
            Self::Labelled { label, .. } => label.clone(),
        }
    }

    /// Returns the JSON that replaces the control's name.
    pub(super) fn value(&self) -> Value {
        match self {
            Self::Number(number) => Value::from(*number),
            Self::Labelled { value, .. } => value.clone(),
        }
    }
}

impl Control {
    /// Returns true if it is shown as a slider.
    #[must_use]
    pub(crate) fn is_slider(&self) -> bool {
        self.options.iter().all(|option| matches!(option, Choice::Number(_)))
    }

    /// Returns the index of the option with this label.
    #[must_use]
    pub(crate) fn position_of(&self, label: &str) -> Option<usize> {
        self.options.iter().position(|option| option.label() == label)
    }

    /// Returns the index of the option that a file names by its number or label.
    pub(super) fn position_in_file(&self, name: &Value) -> Option<usize> {
        self.position_of(&name.as_str().map_or_else(|| name.to_string(), ToOwned::to_owned))
    }

    /// Returns the last position up to `position` whose number does not exceed `limit`.
    pub(super) fn limited(&self, position: usize, limit: &Choice) -> usize {
        let Choice::Number(limit) = limit else { return position };
        let fits = |option: &Choice| !matches!(option, Choice::Number(number) if number > limit);
        self.options.iter().take(position + 1).rposition(fits).unwrap_or(0)
    }
}

/// Replaces each string `"$name"` with the value of that control. A number also replaces `$name` after a colon, as in
/// `"tokens:$name"`. An object `{"$name": {"2": …, "3": …}}` stands for its entry under the value, or else under `else`.
pub(super) fn substitute(json: &mut Value, values: &BTreeMap<&str, Value>) {
    if let Some(case) = chosen_case(json, values) {
        *json = case;
        return substitute(json, values);
    }
    match json {
        Value::String(text) => {
            if let Some(value) = text.strip_prefix('$').and_then(|name| values.get(name)) {
                *json = value.clone();
            } else if let Some((prefix, name)) = text.rsplit_once(":$")
                && let Some(Value::Number(number)) = values.get(name)
            {
                *text = format!("{prefix}:{number}");
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| substitute(item, values)),
        Value::Object(fields) => fields.values_mut().for_each(|field| substitute(field, values)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn chosen_case(json: &Value, values: &BTreeMap<&str, Value>) -> Option<Value> {
    let (name, cases) = json.as_object().filter(|fields| fields.len() == 1)?.iter().next()?;
    let value = values.get(name.strip_prefix('$')?)?;
    let value = value.as_str().map_or_else(|| value.to_string(), ToOwned::to_owned);
    cases.get(value).or_else(|| cases.get("else")).cloned()
}
