//! The output of `quorate --help`, which groups the commands by task. Clap lists them only under one heading.

use std::fmt::Write as _;

use clap::Command;
use clap::builder::StyledStr;

/// The headings, each with the names of its commands.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Run a node", &["serve", "dev", "demo"]),
    ("Read and write eventual keys", &["get", "put", "delete", "keys", "counter", "set", "map", "expire", "persist"]),
    ("Use strong keys and locks", &["strong", "lock"]),
    ("Inspect a cluster", &["status", "health", "members", "ring", "events", "audit"]),
    ("Change a cluster", &["layout", "join", "leave", "remove", "replace", "upgrade"]),
    ("Back up, copy and repair data", &["backup", "restore", "load", "import", "mirror", "changes", "repair", "fork"]),
    ("Measure and explore", &["bench", "sim", "record", "page"]),
    ("Completions", &["completions"]),
];

/// Replaces the list of commands in the help text.
pub(super) fn grouped(command: Command) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let width = command.get_subcommands().map(|one| one.get_name().len()).max().unwrap_or_default();
    let mut text = StyledStr::new();
    for (heading, names) in GROUPS {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{header}{heading}:{header:#}");
        for one in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = one.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{:width$}{literal:#}  {about}", one.get_name());
        }
        text.push_str("\n");
    }
    let _ = write!(text, "{header}Options:{header:#}");
    let template =
        "{about}\n\n{usage-heading} {usage}{after-help}\n{options}\n\nRun `quorate help COMMAND` for its details.";
    command.after_help(text).help_template(template)
}

#[cfg(test)]
pub(super) fn listed() -> Vec<&'static str> {
    GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect()
}
