//! `--token-file`: a token that another program replaces before it expires, as Kubernetes does with a JWT.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use quorate_client::transport::Token;
use quorate_server::security::tokens;
use quorate_server::text;
use quorate_storage::locked;

/// Returns a token that is read again for each request. While the file is missing or invalid, the last one applies.
pub(super) fn open(path: PathBuf) -> Result<Token, String> {
    let last = Mutex::new(read(&path)?);
    Ok(Token::from_fn(move || {
        let mut last = locked(&last);
        // A pipe can be read only once.
        if path.is_file()
            && let Ok(token) = read(&path)
        {
            *last = token;
        }
        last.clone()
    }))
}

fn read(path: &Path) -> Result<String, String> {
    parse(&fs::read(path).map_err(|error| error.to_string())?)
}

/// Checks a token. One from a file often ends with a line break, and may begin with a byte-order mark.
pub(super) fn parse(bytes: &[u8]) -> Result<String, String> {
    let token = str::from_utf8(text::without_mark(bytes)).unwrap_or_default().trim();
    tokens::check(token).map(|()| token.to_owned())
}
