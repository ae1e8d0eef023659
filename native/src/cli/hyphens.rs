//! Tells values that begin with a hyphen from misspelt flags. `-1e-5`, `- item` and a PEM block are values. Whatever has
//! a letter after up to four hyphens is a flag, unless it follows `--`.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Command};

/// Parses a command line. An argument with `allow_hyphen_values` would take any unknown flag as its value, so that
/// applies only in a second attempt, if the first has rejected something else.
pub(super) fn parse(command: impl Fn() -> Command, arguments: &[OsString]) -> Result<ArgMatches, clap::Error> {
    match without_hyphen_values(command()).try_get_matches_from(arguments) {
        Err(error) if is_about_value(&error) => command().try_get_matches_from(arguments),
        result => result,
    }
}

fn without_hyphen_values(command: Command) -> Command {
    command
        .mut_args(|argument| if argument.is_positional() { argument.allow_hyphen_values(false) } else { argument })
        .mut_subcommands(without_hyphen_values)
}

fn is_about_value(error: &clap::Error) -> bool {
    let rejected = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    error.kind() == ErrorKind::UnknownArgument && rejected.is_some_and(|text| !is_flag(&text))
}

fn is_flag(text: &str) -> bool {
    text.trim_start_matches('-').starts_with(char::is_alphabetic) && !text.starts_with("-----")
}
