//! The banner at the top of the overview: the verdict's headline and the alerts.

use quorate_api::{Alert, AlertSeverity, SiblingReport};
use yew::prelude::*;

use super::command::Command;
use crate::dashboard::health::Health;
use crate::dashboard::route::{Keyspace, Route};
use crate::dashboard::session::Session;
use crate::dashboard::verdict::Level;
use crate::text::format;

pub(super) fn view(health: &Health, session: &Session) -> Html {
    let level = health.level();
    let tone = match level {
        Level::Critical => "critical",
        Level::Degraded => "warning",
        Level::Healthy => "is-healthy",
        Level::Unknown => "is-unknown",
    };
    let (headline, alerts) = match health.diagnosis() {
        Ok(diagnosis) => (diagnosis.headline.clone(), diagnosis.alerts.as_slice()),
        Err(reason) => (reason, &[][..]),
    };
    let siblings = health.report.value.as_ref().map_or(&[][..], |report| &report.siblings);
    let endpoint = endpoint(&session.base);
    html! {
        <section class={classes!("callout", "health-banner", tone)} aria-label="Health">
            <h2><i aria-hidden="true">{level.symbol()}</i><span aria-live="polite">{headline}</span></h2>
            if !alerts.is_empty() {
                <ul aria-label="Alerts">{for alerts.iter().map(|found| alert(found, siblings, &endpoint))}</ul>
                {environment(session)}
            }
        </section>
    }
}

fn alert(alert: &Alert, siblings: &[SiblingReport], endpoint: &str) -> Html {
    let class = match alert.severity {
        AlertSeverity::Outage => "is-critical",
        AlertSeverity::Warning => "is-warning",
        AlertSeverity::Notice => "is-notice",
    };
    html! {
        <li {class}>
            <span class="alert-severity">{format::sentence(alert.severity.label())}</span>
            <p>
                <b>{&alert.title}{"."}</b>{" "}{&alert.detail}
                for (text, route) in links(alert, siblings) { {" "}<a href={route.href()}>{text}</a> }
            </p>
            <div class="alert-steps">
                for step in &alert.steps { <Command purpose={step.purpose.clone()} text={step.command_line(endpoint)} /> }
            </div>
        </li>
    }
}

/// Returns the pages with more about an alert, each with the text of its link.
fn links(alert: &Alert, siblings: &[SiblingReport]) -> Vec<(String, Route)> {
    let resolve = |found: &SiblingReport| {
        (format!("Resolve {}", format::short(&found.key, 24)), Route::key(Keyspace::Eventual, &found.key))
    };
    match alert.code.as_str() {
        "rebalancing" => vec![("Show the layout".into(), Route::Nodes(None))],
        "upgrade" => vec![("Show the upgrade".into(), Route::Nodes(None))],
        "siblings" => siblings.iter().map(resolve).collect(),
        _ => {
            let removed =
                alert.steps.iter().filter(|step| step.command == "quorate remove").flat_map(|step| &step.operands);
            removed.map(|node| ("Preview what moves".into(), Route::Nodes(Some(node.clone())))).collect()
        }
    }
}

/// Returns the endpoint for the base URL that the browser uses, which the operator's shell can reach too.
fn endpoint(base: &str) -> String {
    let base = base.trim_end_matches('/');
    let has_port = base.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let (endpoint, port) = base.strip_prefix("http://").map_or((base, 443), |address| (address, 80));
    if has_port { endpoint.into() } else { format!("{endpoint}:{port}") }
}

/// Names the environment variables that the commands need. A token is never printed.
fn environment(session: &Session) -> Html {
    let needs = [
        (session.rights.role.is_some(), "QUORATE_TOKEN", " set to a token"),
        (session.base.starts_with("https://"), "QUORATE_TLS_CA", " set to the CA certificate's file"),
    ];
    let needs: Vec<_> = needs.into_iter().filter(|(applies, ..)| *applies).collect();
    html! {
        if !needs.is_empty() {
            <p class="muted">
                {"The commands need "}
                for (index, (_, variable, meaning)) in needs.into_iter().enumerate() {
                    if index > 0 { {", and "} }
                    <code>{variable}</code>{meaning}
                }
                {"."}
            </p>
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::AlertStep;

    use super::*;

    #[test]
    fn commands_address_the_node_as_the_browser_does() {
        let step = AlertStep { command: "quorate members".into(), ..AlertStep::default() };
        for (base, expected) in
            [("http://db", "db:80"), ("https://db/", "https://db:443"), ("http://[::1]:81", "'[::1]:81'")]
        {
            assert_eq!(step.command_line(&endpoint(base)), format!("quorate members --endpoint {expected}"));
        }
    }
}
