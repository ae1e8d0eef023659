//! Prints the alerts of the cluster's diagnosis.

use quorate_api::{Alert, Diagnosis, NodeWarning};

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
    let steps = steps.iter().map(|step| format!(" {}: `{}`.", step.purpose, step.command_line(&endpoint)));
    plain(&format!("{title}. {detail}{}", steps.collect::<String>()))
}

/// Replaces the spaces that do not break, so that the text can be searched for.
pub(super) fn plain(text: &str) -> String {
    text.replace('\u{a0}', " ")
}
