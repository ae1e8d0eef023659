//! Checks and prints the responses of nodes.

use std::io;

use quorate_api::ErrorBody;
pub(crate) use quorate_api::encoded;
use quorate_client::transport::Response;
use serde::de::DeserializeOwned;

use super::arguments::ClientArguments;
use super::error::ClientError;

/// Writes a response to `out`, as JSON or as human-readable text.
pub(crate) fn show<T: DeserializeOwned>(
    response: Response,
    client: &ClientArguments,
    out: &mut impl io::Write,
    text: impl Fn(&T) -> String,
) -> Result<(), ClientError> {
    show_body(response, client, out, |body| serde_json::from_slice(body).map(|body| text(&body)))
}

/// As [`show`], for types that borrow from the body: `text` parses it too.
pub(crate) fn show_body(
    response: Response,
    client: &ClientArguments,
    out: &mut impl io::Write,
    text: impl Fn(&[u8]) -> serde_json::Result<String>,
) -> Result<(), ClientError> {
    let response = accepted(response)?;
    if client.json {
        return print_json(&response.body, out);
    }
    let text = text(&response.body).map_err(|_| ClientError::NotQuorate(response.status.as_u16()))?;
    Ok(out.write_all(text.as_bytes())?)
}

/// Parses the body of a response, or returns the error in it.
pub(crate) fn parsed<T: DeserializeOwned>(response: &Response) -> Result<T, ClientError> {
    serde_json::from_slice(&response.body).map_err(|_| error_of(response))
}

/// Writes a JSON response to `out`, followed by a newline.
pub(crate) fn print_json(body: &[u8], out: &mut impl io::Write) -> Result<(), ClientError> {
    out.write_all(body)?;
    Ok(out.write_all(b"\n")?)
}

/// Returns a successful response, and turns any other into an error.
pub(crate) fn accepted(response: Response) -> Result<Response, ClientError> {
    if response.status.is_success() {
        return Ok(response);
    }
    Err(error_of(&response))
}

fn error_of(response: &Response) -> ClientError {
    match ErrorBody::parse(&response.body) {
        Some(ErrorBody { code, message, .. }) => ClientError::Refused { code, message },
        None => ClientError::NotQuorate(response.status.as_u16()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_show_the_servers_message() {
        let response = |status, body: &'static str| Response { status, body: body.into(), ..Response::default() };
        let refused = accepted(response(
            hyper::StatusCode::NOT_FOUND,
            r#"{"error":{"code":"not_found","message":"there is no value under \"k\"","retryable":false,"may_have_taken_effect":false}}"#,
        ));
        assert_eq!(refused.expect_err("refused").to_string(), "there is no value under \"k\" (not_found)");
        let foreign = accepted(response(hyper::StatusCode::BAD_GATEWAY, "<html>"));
        assert!(foreign.expect_err("refused").to_string().contains("502"));
    }
}
