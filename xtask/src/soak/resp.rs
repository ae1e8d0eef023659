//! The client's side of RESP2, the Redis protocol.

use std::io::BufRead;

use anyhow::{Result, bail, ensure};

pub(super) fn encode(command: &[&str]) -> String {
    let arguments = command.iter().map(|argument| format!("${}\r\n{argument}\r\n", argument.len()));
    std::iter::once(format!("*{}\r\n", command.len())).chain(arguments).collect()
}

/// Reads a response as a flat list, which is empty for nil. No string may contain a line break.
pub(super) fn read(socket: &mut impl BufRead) -> Result<Vec<String>> {
    let line = read_line(socket)?;
    Ok(match line.split_at_checked(1) {
        Some(("$" | "*", "-1")) => Vec::new(),
        Some(("+" | ":", text)) => vec![text.to_owned()],
        Some(("$", _)) => vec![read_line(socket)?],
        Some(("*", count)) => (0..count.parse::<u32>()?).map(|_| read(socket)).collect::<Result<Vec<_>>>()?.concat(),
        _ => bail!("{line}"),
    })
}

/// Reads a complete line, and returns it without its line break.
pub(super) fn read_line(socket: &mut impl BufRead) -> Result<String> {
    let mut line = String::new();
    socket.read_line(&mut line)?;
    ensure!(line.ends_with('\n'), "the connection was closed");
    Ok(line.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_a_list_or_an_error() {
        for (response, expected) in [
            ("+OK\r\n", "OK"),
            (":-3\r\n", "-3"),
            ("$-1\r\n", ""),
            (&encode(&["a", "bc"]), "a,bc"),
            ("-TRYAGAIN later\r\n", "error: -TRYAGAIN later"),
            ("$5\r\nab", "error: the connection was closed"),
        ] {
            let read = read(&mut response.as_bytes());
            assert_eq!(read.map_or_else(|error| format!("error: {error}"), |list| list.join(",")), expected);
        }
    }
}
