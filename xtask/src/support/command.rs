//! Runs other programs. Errors include the command line, so that it can be rerun by hand.
//!
//! Commands never go through a shell.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// Runs the command with inherited output. Its standard input is closed, so that it cannot wait for input in CI.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("cannot start `{}`", line(command)))?;
    ensure!(status.success(), "`{}` failed ({status})", line(command));
    Ok(())
}

/// Runs the command with inherited standard error, and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let output = command
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .with_context(|| format!("cannot start `{}`", line(command)))?;
    ensure!(output.status.success(), "`{}` failed ({})", line(command), output.status);
    String::from_utf8(output.stdout).with_context(|| format!("`{}` printed something that is not UTF-8", line(command)))
}

/// Formats the command as a user would type it, without the program's directory.
pub(crate) fn line(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let mut line = program.file_name().unwrap_or(program.as_os_str()).to_string_lossy().into_owned();
    for argument in command.get_args() {
        let argument = argument.to_string_lossy();
        let plain =
            !argument.is_empty() && argument.chars().all(|c| c.is_ascii_alphanumeric() || "-_=./:,@+".contains(c));
        line.push(' ');
        if plain {
            line.push_str(&argument);
        } else {
            line.push_str(&format!("'{argument}'"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_shown_as_it_would_be_typed() {
        let mut command = Command::new("/somewhere/cargo");
        command.args(["build", "--bin=worker", "two words", ""]);
        assert_eq!(line(&command), "cargo build --bin=worker 'two words' ''");
    }

    #[test]
    fn a_failure_names_the_command_and_its_status() {
        let error = run(Command::new("false").arg("--now")).expect_err("`false` fails").to_string();
        assert_eq!(error, "`false --now` failed (exit status: 1)");
    }

    #[test]
    fn a_missing_program_is_named() {
        let error = format!("{:#}", output(&mut Command::new("no-such-program")).expect_err("it does not exist"));
        assert!(error.starts_with("cannot start `no-such-program`: "), "{error}");
    }
}
