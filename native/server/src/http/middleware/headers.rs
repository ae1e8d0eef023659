//! Handles headers that restrict or change a request, on routes that do not support them. A write that ignored one
//! would not do what its client intended, so it is rejected. Harmless ones are listed in the response.

use std::time::SystemTime;

use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Method};

use crate::http::common::error::ApiError;
use crate::http::spec::route::{Parameter, Route};

const USE_STRONG_KEYS: &str = "conditional requests need a strong key: use /api/v1/strong/data/{key} with If-Match or \
                               If-None-Match, or \"if\" in the body of /api/v1/strong/transaction";
const USE_TTL_S: &str = "set a TTL with ttl_s, in seconds, in the query or body of PUT /api/v1/data/{key} or PUT \
                         /api/v1/strong/data/{key}";
const USE_WHOLE_VALUES: &str = "values cannot be written in part: send the whole value with PUT, without this header";
const USE_CONTEXTS: &str = "a context belongs to a PUT or DELETE of /api/v1/data/{key}; changes merge without one, each \
                            operation of a batch has its own \"context\", and strong keys use If-Match";
const USE_NUMBERS: &str = "only /api/v1/strong/data/{key} and /api/v1/strong/transaction support it: send a new \
                           Idempotency-Key with each write instead";
const USE_METHOD: &str = "send the request with that method instead";

/// The names of headers for a TTL start with one of these, after `x-` and `quorate-`.
const TTL_PREFIXES: [&str; 7] =
    ["ttl", "expir", "time-to-live", "time_to_live", "delete-after", "delete-at", "max-age"];

/// The treatment of a header that a route does not support.
enum Treatment {
    /// Rejects every request, with this advice.
    Reject(&'static str),
    /// Rejects requests that may change state. Others are served, and the response names the header.
    RejectChanges(&'static str),
    /// Serves the request, and names the header in the response.
    Report,
}

fn treatment(name: &str, value: &HeaderValue, method: &Method) -> Option<Treatment> {
    let value = || value.to_str().unwrap_or_default().trim();
    let bare = name.strip_prefix("x-").unwrap_or(name);
    let bare = bare.strip_prefix("quorate-").unwrap_or(bare);
    Some(match name {
        "if-match" => Treatment::Reject(USE_STRONG_KEYS),
        "if-none-match" if value() == "*" => Treatment::Reject(USE_STRONG_KEYS),
        "if-none-match" | "if-modified-since" | "if-unmodified-since" | "if-range" | "if" => {
            Treatment::RejectChanges(USE_STRONG_KEYS)
        }
        "content-range" | "range" => Treatment::RejectChanges(USE_WHOLE_VALUES),
        "x-quorate-context" => Treatment::RejectChanges(USE_CONTEXTS),
        "idempotency-number" => Treatment::RejectChanges(USE_NUMBERS),
        "x-http-method-override" | "x-http-method" | "x-method-override" => {
            return (!value().eq_ignore_ascii_case(method.as_str())).then_some(Treatment::Reject(USE_METHOD));
        }
        "expires" if only_disables_caches(value()) => return None,
        _ if TTL_PREFIXES.iter().any(|prefix| bare.starts_with(prefix)) => Treatment::RejectChanges(USE_TTL_S),
        // A read is idempotent anyway.
        "idempotency-key" if method != Method::GET => Treatment::Report,
        "content-md5" | "content-digest" | "repr-digest" | "digest" => Treatment::Report,
        "x-quorate-cluster" | "x-quorate-layout" => return None,
        _ if name.starts_with("x-quorate-") => Treatment::Report,
        _ => return None,
    })
}

/// Returns true for the values of `Expires` that clients add to every request to bypass caches.
fn only_disables_caches(value: &str) -> bool {
    matches!(value, "0" | "-1") || httpdate::parse_http_date(value).is_ok_and(|time| time <= SystemTime::now())
}

/// Rejects a request with a header that its route would have to ignore. Returns the names of those that it may ignore.
pub(crate) fn check(route: &Route, method: &Method, headers: &HeaderMap) -> Result<Vec<String>, ApiError> {
    let mut ignored = Vec::new();
    for (name, value) in headers {
        let Some(treatment) = treatment(name.as_str(), value, method) else { continue };
        let is_it = |known: &Parameter| known.is_header() && known.0.eq_ignore_ascii_case(name.as_str());
        if route.about.parameters.iter().any(is_it) {
            check_repeated(name.as_str(), value, headers)?;
            continue;
        }
        let rejection = |advice| unsupported(&format!("the header {name}"), advice);
        match treatment {
            Treatment::Reject(advice) => return Err(rejection(advice)),
            Treatment::RejectChanges(advice) if route.changes_state() => return Err(rejection(advice)),
            Treatment::RejectChanges(_) | Treatment::Report => ignored.push(name.to_string()),
        }
    }
    Ok(ignored)
}

/// Rejects a second value of a header that has only one. Conditions are lists.
fn check_repeated(name: &str, value: &HeaderValue, headers: &HeaderMap) -> Result<(), ApiError> {
    if !name.starts_with("if-") && headers.get(name) != Some(value) {
        return Err(ApiError::invalid(format!("the header {name} has two values, and nothing was changed: send one")));
    }
    Ok(())
}

/// Returns the comma-separated items of a header, from all its lines that are text.
pub(crate) fn list_items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok()).flat_map(|line| line.split(','))
}

fn unsupported(what: &str, advice: &str) -> ApiError {
    ApiError::invalid(format!("this route does not support {what}, and nothing was changed: {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::routes::ROUTES;

    const DATA: &str = "/api/v1/data/{*key}";
    const STRONG: &str = "/api/v1/strong/data/{*key}";

    /// Returns the ignored headers, or the error.
    fn checked(route: &Route, lines: &str) -> Result<String, String> {
        let header = |line: &str| {
            let (name, value) = line.split_once(": ").expect("a header");
            (name.parse().expect("a name"), value.parse().expect("a value"))
        };
        let method = route.method.to_uppercase().parse().expect("a method");
        let ignored = check(route, &method, &lines.lines().map(header).collect());
        ignored.map(|names| names.join(", ")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_header_is_supported_reported_or_rejected_with_advice() {
        for (method, path, headers, expected) in [
            ("put", STRONG, "If-Match: \"1\"\nIdempotency-Number: 2", Ok("")),
            ("delete", STRONG, "If-None-Match: *", Ok("")),
            ("get", STRONG, "If-None-Match: \"1\"\nIf-None-Match: \"2\"", Ok("")),
            ("put", DATA, "X-Quorate-Context: c\nX-Quorate-Layout: 1\nX-Token-Expires: 5\nExpires: 0", Ok("")),
            ("put", DATA, "Expires: Sat, 01 Jan 2000 00:00:00 GMT\nX-HTTP-Method-Override: put", Ok("")),
            ("get", DATA, "If-None-Match: \"1\"\nRange: bytes=0-1", Ok("if-none-match, range")),
            ("put", DATA, "X-Quorate-Contxet: c", Ok("x-quorate-contxet")),
            ("post", "/gossip/event", "Idempotency-Key: k", Ok("idempotency-key")),
            ("get", DATA, "If-Match: \"1\"", Err("/api/v1/strong/data/{key}")),
            ("put", DATA, "Expires: Fri, 01 Jan 2100 00:00:00 GMT", Err("ttl_s")),
            ("put", DATA, "Idempotency-Number: 2", Err("a new Idempotency-Key")),
            ("put", DATA, "X-Quorate-Context: a\nX-Quorate-Context: b", Err("two values")),
            ("put", STRONG, "X-Quorate-Context: c", Err("If-Match")),
            ("get", DATA, "X-HTTP-Method-Override: DELETE", Err("that method")),
        ] {
            let route = ROUTES.iter().find(|route| (route.method, route.path) == (method, path)).expect("a route");
            match (checked(route, headers), expected) {
                (Err(error), Err(advice)) => assert!(error.contains(advice), "{headers}: {error}"),
                (found, expected) => {
                    assert_eq!(found.as_deref(), expected.map_err(String::from).as_deref(), "{headers}");
                }
            }
        }
    }

    #[test]
    fn no_route_that_changes_state_ignores_a_condition_a_range_or_a_ttl() {
        let always = [
            "Content-Range: bytes 0-1/9",
            "If-Unmodified-Since: x",
            "X-Quorate-Ttl-S: 5",
            "ttl_s: 5",
            "X-Expires-At: 5",
        ];
        for route in ROUTES.iter().filter(|route| route.changes_state()) {
            let conditions = ["If-Match: \"1\"", "If-None-Match: *"].into_iter().filter(|_| route.path != STRONG);
            for header in conditions.chain(always) {
                assert!(checked(route, header).is_err(), "{} {}: {header}", route.method, route.path);
            }
        }
    }
}
