//! The sentence of a demo step: `{facts}` filled in from the state, `**terms**` with their definitions, and the checks
//! that tie it to the state.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::views::common::drawing::Facts;

/// A sentence for one outcome of a step.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Variant {
    /// The comparisons that must all hold for it to be chosen.
    #[serde(rename = "if")]
    pub(crate) conditions: Vec<String>,
    /// The sentence.
    pub(crate) say: String,
    /// Further comparisons that make it true.
    #[serde(default)]
    pub(crate) check: Vec<String>,
}

/// A part of a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Phrase {
    /// The text.
    pub(crate) text: String,
    /// Its definition, if it is a term.
    pub(crate) definition: Option<String>,
}

/// Fills in the facts of a sentence and splits it at its terms. Facts are never read as markup.
///
/// # Errors
/// Fails if it quotes a fact that the state does not have.
pub(crate) fn phrases(text: &str, facts: &Facts, terms: &BTreeMap<String, String>) -> Result<Vec<Phrase>, String> {
    let phrase = |(index, part): (usize, &str)| {
        let definition = entry(part, terms).filter(|_| index % 2 == 1).map(|(_, definition)| definition.clone());
        Ok(Phrase { text: fill(part, facts)?, definition })
    };
    text.split("**").enumerate().map(phrase).collect()
}

/// Checks that every term in a sentence has a definition.
pub(super) fn validate_terms(text: &str, terms: &BTreeMap<String, String>) -> Result<(), String> {
    match text.split("**").skip(1).step_by(2).find(|term| entry(term, terms).is_none()) {
        Some(term) => Err(format!("“{term}” is in bold, but has no definition; add it under `terms`")),
        None => Ok(()),
    }
}

/// Looks up a term, whatever its case, and also in the plural.
pub(super) fn entry<'a>(term: &str, terms: &'a BTreeMap<String, String>) -> Option<(&'a String, &'a String)> {
    let find = |wanted: &str| terms.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
    find(term).or_else(|| find(term.strip_suffix('s')?))
}

/// Fills in the facts of a subject. A fact that lists several nodes stands for each of them.
pub(super) fn subject(names: &[String], facts: &Facts) -> Result<Vec<String>, String> {
    let mut subject = Vec::new();
    for name in names {
        if name.starts_with('{') {
            subject.extend(fill(name, facts)?.replace(" and ", ", ").split(", ").map(String::from));
        } else {
            subject.push(name.clone());
        }
    }
    Ok(subject)
}

fn fill(text: &str, facts: &Facts) -> Result<String, String> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, (name, after))) =
        rest.split_once('{').and_then(|(before, inside)| Some((before, inside.split_once('}')?)))
    {
        let value = facts.0.get(name).ok_or_else(|| {
            let names: Vec<&str> = facts.0.keys().map(String::as_str).collect();
            format!("there is no fact {{{name}}} here; this step has: {}", names.join(", "))
        })?;
        filled.extend([before, value]);
        rest = after;
    }
    Ok(filled + rest)
}

/// Evaluates a comparison such as `{moved} < 20` or `{leader} == B`. Operands may be sums: `{r} + {w} > {n}`.
///
/// # Errors
/// Fails if it is malformed, or quotes a fact that the state does not have.
pub(crate) fn holds(comparison: &str, facts: &Facts) -> Result<bool, String> {
    const OPERATORS: [&str; 8] = [" == ", " != ", " <= ", " >= ", " < ", " > ", " has ", " lacks "];
    let (operator, (left, right)) = OPERATORS
        .iter()
        .find_map(|operator| Some((operator.trim(), comparison.split_once(operator)?)))
        .ok_or_else(|| format!("`{comparison}` needs one of{}between spaces", OPERATORS.concat().replace("  ", " ")))?;
    let (left, right) = (fill(left, facts)?, fill(right, facts)?);
    let sum = |text: &str| text.split(" + ").map(|term| term.trim().parse::<f64>().ok()).sum::<Option<f64>>();
    let order = sum(&left).zip(sum(&right)).map(|(left, right)| left.total_cmp(&right));
    let is_equal = order.map_or(left == right, std::cmp::Ordering::is_eq);
    Ok(match (operator, order) {
        ("==", _) => is_equal,
        ("!=", _) => !is_equal,
        ("has", _) => left.contains(&right),
        ("lacks", _) => !left.contains(&right),
        ("<=", Some(order)) => order.is_le(),
        (">=", Some(order)) => order.is_ge(),
        ("<", Some(order)) => order.is_lt(),
        (">", Some(order)) => order.is_gt(),
        _ => return Err(format!("`{comparison}` compares “{left}” and “{right}”, which are not both numbers")),
    })
}

/// Verifies that all comparisons hold.
pub(super) fn verify(checks: &[String], facts: &Facts) -> Result<(), String> {
    for check in checks {
        if !holds(check, facts)? {
            return Err(format!("the check `{check}` fails: here it reads `{}`", fill(check, facts)?));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> Facts {
        let pairs = [("r", "2"), ("n", "3"), ("moved", "10"), ("holders", "A and B"), ("value", "**{n}** == 3")];
        Facts(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
    }

    #[test]
    fn comparisons_are_numeric_where_both_sides_are_numbers() {
        for (comparison, expected) in [
            ("{moved} > 9", Ok(true)),
            ("{r} + {r} > {n}", Ok(true)),
            ("{r} + 1 == {n}", Ok(true)),
            ("{r} >= {n}", Ok(false)),
            ("{holders} == A and B", Ok(true)),
            ("{holders} has C", Ok(false)),
            ("{holders} lacks C", Ok(true)),
            ("{value} != 3", Ok(true)),
            ("{holders} < 3", Err("not both numbers")),
            ("{mowed} > 0", Err("there is no fact {mowed} here; this step has: holders, moved")),
            ("{moved}>0", Err("between spaces")),
        ] {
            match (holds(comparison, &facts()), expected) {
                (Ok(result), Ok(expected)) => assert_eq!(result, expected, "{comparison}"),
                (Err(error), Err(part)) => assert!(error.contains(part), "{error}"),
                (result, _) => panic!("{comparison}: {result:?}"),
            }
        }
    }

    #[test]
    fn terms_get_their_definitions_and_facts_stay_text() {
        let terms = BTreeMap::from([("replica".to_owned(), "a copy".to_owned())]);
        let parts = phrases("{n} **Replicas** hold {value}.", &facts(), &terms).expect("all facts exist");
        let parts: Vec<_> = parts.iter().map(|part| (&*part.text, part.definition.as_deref())).collect();
        assert_eq!(parts, [("3 ", None), ("Replicas", Some("a copy")), (" hold **{n}** == 3.", None)]);
        assert!(validate_terms("a **quorum**", &terms).is_err_and(|error| error.contains("“quorum”")));
    }
}
