//! Changes to a counter, a set, a map or a TTL. They merge with other clients' changes, so unlike a `Write` they need
//! no check for a newer version. They are never retried, because an increment could count twice.

use serde_json::json;

use crate::dashboard::keys::model::json;

/// A change that the user asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    /// Adds to a counter.
    Add(i64),
    /// Inserts a member into a set.
    Insert(String),
    /// Sets a field of a map to JSON text.
    Set(String, String),
    /// Removes a member or a field.
    Remove(String),
    /// Sets the TTL in seconds, or removes it.
    Ttl(Option<u64>),
}

impl Edit {
    /// Parses the amount to add, or to subtract.
    pub(crate) fn add(typed: &str, is_negated: bool) -> Result<Self, String> {
        let amount = typed.trim().parse::<i64>().ok();
        let amount = if is_negated { amount.and_then(i64::checked_neg) } else { amount };
        amount.map(Self::Add).ok_or_else(|| format!("the amount must be a 64-bit integer, such as 5, not “{typed}”"))
    }

    /// Checks the value of a field.
    pub(crate) fn set(name: &str, typed: &str) -> Result<Self, String> {
        match json::error(typed) {
            Some(error) => Err(format!("the value must be JSON, with text in double quotes: {error}")),
            None => Ok(Self::Set(name.into(), typed.trim().into())),
        }
    }

    /// Returns it as an operation of a batch. It is text, so that a field's numbers keep all their digits.
    pub(crate) fn operation(&self, key: &str) -> String {
        let change = match self {
            Self::Add(amount) => json!({ "add": amount }).to_string(),
            Self::Insert(member) => json!({ "insert": [member] }).to_string(),
            Self::Set(name, value) => format!(r#"{{"set":{{{}:{value}}}}}"#, json!(name)),
            Self::Remove(name) => json!({ "remove": [name] }).to_string(),
            Self::Ttl(ttl_s) => json!({ "ttl_s": ttl_s }).to_string(),
        };
        format!(r#"{{"post":{},"change":{change}}}"#, json!(key))
    }

    /// Describes it, once it has been applied.
    pub(crate) fn done(&self) -> String {
        match self {
            Self::Add(amount @ ..0) => format!("Subtracted {}.", amount.unsigned_abs()),
            Self::Add(amount) => format!("Added {amount}."),
            Self::Insert(_) => "Inserted.".into(),
            Self::Set(..) => "Field set.".into(),
            Self::Remove(_) => "Removed.".into(),
            Self::Ttl(Some(_)) => "TTL set.".into(),
            Self::Ttl(None) => "TTL removed.".into(),
        }
    }
}
