//! The banner at the top of the overview: the verdict's headline and the alerts.

use yew::prelude::*;

use super::command::Command;
use crate::dashboard::health::alert::{Alert, Severity};
use crate::dashboard::health::assessment::Assessment;
use crate::dashboard::session::Session;
use crate::dashboard::verdict::Level;

pub(super) fn view(assessment: &Assessment, session: &Session) -> Html {
    let Assessment { level, headline, alerts } = assessment;
    let tone = match level {
        Level::Critical => "critical",
        Level::Degraded => "warning",
        Level::Healthy => "is-healthy",
        Level::Unknown => "is-unknown",
    };
    html! {
        <section class={classes!("callout", "health-banner", tone)} aria-label="Health">
            <h2><i aria-hidden="true">{level.symbol()}</i><span aria-live="polite">{headline}</span></h2>
            if !alerts.is_empty() {
                <ul aria-label="Alerts">{for alerts.iter().map(alert)}</ul>
                {environment(session)}
            }
        </section>
    }
}

fn alert(alert: &Alert) -> Html {
    let (class, label) = match alert.severity {
        Severity::Outage => ("is-critical", "Outage"),
        Severity::Warning => ("is-warning", "Warning"),
        Severity::Notice => ("is-notice", "Notice"),
    };
    html! {
        <li {class}>
            <span class="alert-severity">{label}</span>
            <p>
                <b>{&alert.title}{"."}</b>{" "}{&alert.detail}
                for (text, route) in &alert.links { {" "}<a href={route.href()}>{text}</a> }
            </p>
            <div class="alert-steps">
                for step in &alert.steps { <Command purpose={step.purpose.clone()} text={step.command.clone()} /> }
            </div>
        </li>
    }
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
