//! Prints the alerts of the cluster's diagnosis.

use quorate_api::{Alert, AlertStep, Diagnosis, NodeWarning};

use crate::cli::remote::arguments::ClientArguments;

/// Returns a line for each alert, with its severity. A node of release 0.3.0 has no diagnosis, but its own warnings.
pub(super) fn lines(
    diagnosis: Option<&Diagnosis>,
    warnings: &[NodeWarning],
    client: &ClientArguments,
) -> Vec<(&'static str, String)> {
    match diagnosis {
        Some(diagnosis) => diagnosis.alerts.iter().map(|alert| (alert.severity.label(), text(alert, client))).collect(),
        None => warnings.iter().map(|warning| ("warning", warning.message.clone())).collect(),
    }
}

fn text(Alert { title, detail, steps, .. }: &Alert, client: &ClientArguments) -> String {
    let endpoint = client.endpoints_text();
    let describe = |step: &AlertStep| {
        let mut step = step.clone();
        if step.command.starts_with("quorate ") {
            step.command.push_str(&client.tls_flag());
        }
        format!(" {}: `{}`.", step.purpose, step.command_line(&endpoint))
    };
    plain(&format!("{title}. {detail}{}", steps.iter().map(describe).collect::<String>()))
}

/// Replaces the spaces that do not break, so that the text can be searched for. Escapes control characters: an alert
/// may quote a key, which any client can name.
pub(super) fn plain(text: &str) -> String {
    let printable = |letter: char| match letter {
        '\u{a0}' => " ".into(),
        _ if letter.is_control() => letter.escape_default().to_string(),
        _ => letter.to_string(),
    };
    text.chars().map(printable).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_key_can_clear_the_screen_or_forge_a_line() {
        assert_eq!(super::plain("é\u{1b}[2J\nok\u{a0}%"), r"é\u{1b}[2J\nok %");
    }
}
