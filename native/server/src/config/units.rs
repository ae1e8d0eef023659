//! Parsers for durations, sizes, addresses and other option values.

use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use quorate_client::transport::{self, EndpointError, plain_host};
use quorate_core::config::Strategy;
use quorate_core::id::Address;
use quorate_storage::Durability;

/// A duration such as `200ms`, `1s` or `1m 30s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationSetting(pub Duration);

/// A timeout: a duration, or `never`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeout(pub(crate) Option<Duration>);

/// A size such as `512KiB`, `1MiB` or `4096`, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size(pub usize);

/// A node's address, validated as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint(pub Address);

/// The origin of a web page: scheme, host and port (RFC 6454).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// True for https, false for http.
    pub(crate) secure: bool,
    /// The host in lower case, without the brackets of an IPv6 address.
    pub(crate) host: String,
    /// The explicit port, or the scheme's default.
    pub(crate) port: u16,
}

/// An invalid option value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// Not a duration.
    #[error("a duration is a number and a unit, for example 200ms, 1s or 5m")]
    Span,
    /// Neither a duration nor `never`.
    #[error("expected a duration, for example 5s or 24h, or never")]
    DurationOrNever,
    /// Not a durability.
    #[error("expected sync, os, or interval:DURATION with a duration from 1ms to 1h, for example interval:1s")]
    Durability,
    /// Not a size.
    #[error("a size is a number of bytes, or a whole number and KiB, MiB or GiB, for example 1MiB")]
    Size,
    /// Not an address.
    #[error("{}", EndpointError)]
    Endpoint,
    /// Not a discovery service.
    #[error(
        "a discovery service is dns://NAME, dns://NAME:PORT, consul://HOST:PORT/NAME or etcd://HOST:PORT/NAME, with \
         a NAME of A-Z a-z 0-9 . _ -, for example consul://127.0.0.1:8500/quorate"
    )]
    Discovery,
    /// Not an origin.
    #[error(
        "an origin is http:// or https:// followed by host or host:port and no path, such as https://shop.example.org"
    )]
    Origin,
    /// Not a tag.
    #[error("a tag is NAME=VALUE, for example rack=7")]
    Tag,
    /// Not a strategy.
    #[error("a strategy is PREFIX=siblings or PREFIX=lww, for example session/=lww; an empty prefix matches all keys")]
    Strategy,
}

impl FromStr for DurationSetting {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        humantime::parse_duration(text).map(Self).map_err(|_| UnitError::Span)
    }
}

impl Origin {
    /// Returns the origin of pages served at an address.
    #[must_use]
    pub(crate) fn of(secure: bool, address: &Address) -> Option<Self> {
        let (host, port) = address.as_str().rsplit_once(':')?;
        Some(Self { secure, host: plain_host(host), port: port.parse().ok()? })
    }
}

/// Parses a listen address. An IPv6 address may be in brackets, as in other options.
pub(super) fn parse_ip(text: &str) -> Result<IpAddr, String> {
    let inside = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    inside
        .parse()
        .map_err(|_| "expected an IP address such as 127.0.0.1, 0.0.0.0 or ::; set the port with --port".into())
}

impl FromStr for Origin {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let (scheme, authority) = text.split_once("://").ok_or(UnitError::Origin)?;
        let secure = match scheme {
            "http" => false,
            "https" => true,
            _ => return Err(UnitError::Origin),
        };
        let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| !port.contains(']'));
        let default_port = if secure { 443 } else { 80 };
        let full = if has_port { authority.to_owned() } else { format!("{authority}:{default_port}") };
        let Endpoint(address) = full.parse().map_err(|_| UnitError::Origin)?;
        Self::of(secure, &address).ok_or(UnitError::Origin)
    }
}

impl FromStr for Timeout {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        match text {
            "never" => Ok(Self(None)),
            _ => text
                .parse()
                .map(|DurationSetting(duration)| Self(Some(duration)))
                .map_err(|_| UnitError::DurationOrNever),
        }
    }
}

/// Parses `sync`, `os` or `interval:DURATION`.
pub(super) fn parse_durability(text: &str) -> Result<Durability, UnitError> {
    match text {
        "sync" => Ok(Durability::Sync),
        "os" => Ok(Durability::Os),
        _ => {
            let duration = text
                .strip_prefix("interval:")
                .and_then(|duration| duration.parse().ok())
                .map(|DurationSetting(duration)| duration);
            let allowed = Duration::from_millis(1)..=Duration::from_secs(3_600);
            duration
                .filter(|duration| allowed.contains(duration))
                .map(Durability::Interval)
                .ok_or(UnitError::Durability)
        }
    }
}

impl FromStr for Size {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        let factor = match unit.trim().to_ascii_lowercase().as_str() {
            "" | "b" => 1,
            "kib" | "ki" => 1_024,
            "mib" | "mi" => 1_024 * 1_024,
            "gib" | "gi" => 1_024 * 1_024 * 1_024,
            _ => return Err(UnitError::Size),
        };
        let number: usize = number.parse().map_err(|_| UnitError::Size)?;
        number.checked_mul(factor).map(Self).ok_or(UnitError::Size)
    }
}

impl FromStr for Endpoint {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        Self::of(text.parse())
    }
}

impl Endpoint {
    fn of(parsed: Result<transport::Endpoint, EndpointError>) -> Result<Self, UnitError> {
        parsed.ok().and_then(|endpoint| Address::new(endpoint.as_ref()).ok()).map(Self).ok_or(UnitError::Endpoint)
    }
}

impl AsRef<str> for Endpoint {
    fn as_ref(&self) -> &str {
        self.0.as_str()
    }
}

/// Parses `host:port`, or the URL of a node.
pub fn parse_endpoint(text: &str) -> Result<Endpoint, UnitError> {
    Endpoint::of(transport::Endpoint::from_url(text))
}

/// Splits a list at commas and whitespace.
pub fn list_items(text: &str) -> impl Iterator<Item = &str> {
    // A shell keeps the byte-order mark of a file that it reads into a variable.
    let start = text.len() - crate::text::without_mark(text.as_bytes()).len();
    text[start..].split(|c: char| c == ',' || c.is_whitespace()).filter(|item| !item.is_empty())
}

/// Parses a boolean as shells and YAML write it.
pub(super) fn parse_bool(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("expected true or false (or yes, no, on, off, 1, 0)".into()),
    }
}

/// Parses a duration that is not zero.
pub(super) fn parse_interval(text: &str) -> Result<DurationSetting, String> {
    match text.parse::<DurationSetting>() {
        Ok(interval) if interval.0.is_zero() => Err("an interval must be above zero".into()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

/// Parses a number from 0 to 1.
pub(super) fn parse_ratio(text: &str) -> Result<f64, String> {
    let ratio = text.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
    ratio.ok_or_else(|| "expected a number from 0 to 1, for example 0.01 for one in a hundred".into())
}

/// Splits `NAME=VALUE`.
///
/// # Errors
/// [`UnitError::Tag`] when there is no `=` or no name.
pub(super) fn parse_tag(text: &str) -> Result<(String, String), UnitError> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.into(), value.into())),
        _ => Err(UnitError::Tag),
    }
}

/// Splits `PREFIX=STRATEGY`. The prefix may be empty or contain `=`.
///
/// # Errors
/// [`UnitError::Strategy`] if there is no `=`, or the text after the last one is not a strategy.
pub fn parse_strategy(text: &str) -> Result<(String, Strategy), UnitError> {
    let (prefix, name) = text.rsplit_once('=').ok_or(UnitError::Strategy)?;
    let all = [Strategy::Siblings, Strategy::Lww];
    let strategy = all.into_iter().find(|strategy| strategy.as_str() == name).ok_or(UnitError::Strategy)?;
    Ok((prefix.into(), strategy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::DiscoveryService;

    #[test]
    fn sizes_have_binary_units_or_none() {
        for (text, bytes) in [
            ("0", Some(0)),
            ("4096", Some(4_096)),
            ("1KiB", Some(1_024)),
            ("1 MiB", Some(1_048_576)),
            ("16mib", Some(16 << 20)),
            ("2Mi", Some(2 << 20)),
            ("1Gi", Some(1 << 30)),
            ("", None),
            ("MiB", None),
            ("1MB", None),
            ("-1", None),
            ("1.5MiB", None),
            ("99999999999999999999", None),
            ("99999999999999999MiB", None),
        ] {
            assert_eq!(text.parse::<Size>().ok().map(|size| size.0), bytes, "{text:?}");
        }
    }

    #[test]
    fn an_address_to_listen_on_has_no_port_and_may_have_brackets() {
        for (text, expected) in [("::1", Some("::1")), ("[::1]", Some("::1")), ("0.0.0.0", Some("0.0.0.0"))] {
            assert_eq!(parse_ip(text).ok().map(|ip| ip.to_string()).as_deref(), expected, "{text}");
        }
        for text in ["0.0.0.0:8080", "[::1]:8080", "localhost", "[]"] {
            assert!(parse_ip(text).expect_err("refused").contains("--port"), "{text}");
        }
    }

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for (text, good) in [
            ("127.0.0.1:8080", true),
            ("node-1.example.org:1", true),
            ("compose_service:8080", true),
            ("[::1]:65535", true),
            ("::1:8080", false),
            ("[localhost]:80", false),
            ("localhost", false),
            (":8080", false),
            ("host:0", false),
            ("host:+80", false),
            ("host:65536", false),
            ("http://host:80", false),
            ("ho st:80", false),
        ] {
            assert_eq!(text.parse::<Endpoint>().is_ok(), good, "{text:?}");
        }
    }

    #[test]
    fn an_endpoint_may_be_a_url_without_a_path() {
        for (text, expected) in [
            (" a:1\r\n", Some("a:1")),
            ("http://a:1/", Some("a:1")),
            ("HTTP://[::1]", Some("[::1]:80")),
            ("https://a", Some("a:443")),
            ("a", None),
            ("http://", None),
            ("http://a:0", None),
            ("http://a:1/api", None),
            ("http://me@a:1", None),
            ("redis://a:1", None),
        ] {
            let parsed = parse_endpoint(text).ok().map(|endpoint| endpoint.0.to_string());
            assert_eq!(parsed.as_deref(), expected, "{text:?}");
        }
    }

    #[test]
    fn a_discovery_service_is_a_name_and_a_port_in_the_dns() {
        let address = |text: &str| {
            text.parse::<DiscoveryService>().map(|service| service.with_default_port(81).address().to_string())
        };
        assert_eq!(address("dns://quorate.svc:8080"), Ok("quorate.svc:8080".into()));
        for text in ["dns://quorate.svc", "dns://quorate.svc/", "dns:///quorate.svc"] {
            assert_eq!(address(text), Ok("quorate.svc:81".into()), "{text}");
        }
        for text in ["quorate.svc:8080", "dns://a:", "dns://a:0", "dns://", "etcd://a/b", "http://quorate.svc:8080"] {
            assert_eq!(address(text), Err(UnitError::Discovery), "{text}");
        }
    }

    #[test]
    fn origins_are_normalised() {
        let origin = |secure, host: &str, port| Some(Origin { secure, host: host.into(), port });
        for (text, expected) in [
            ("http://127.0.0.1:8080", origin(false, "127.0.0.1", 8_080)),
            ("https://Shop.Example.org", origin(true, "shop.example.org", 443)),
            ("http://[::1]", origin(false, "::1", 80)),
            ("http://[::1]:81", origin(false, "::1", 81)),
            ("null", None),
            ("*", None),
            ("https://*", None),
            ("https://a/b", None),
            ("https://a/", None),
            ("https://me@a", None),
            ("ftp://a", None),
            ("https://", None),
            ("shop.example.org", None),
        ] {
            assert_eq!(text.parse().ok(), expected, "{text:?}");
        }
    }

    #[test]
    fn durations_need_a_unit() {
        assert_eq!("200ms".parse::<DurationSetting>(), Ok(DurationSetting(Duration::from_millis(200))));
        assert_eq!("1m 30s".parse::<DurationSetting>(), Ok(DurationSetting(Duration::from_secs(90))));
        assert_eq!("200".parse::<DurationSetting>(), Err(UnitError::Span));
        assert_eq!("soon".parse::<DurationSetting>(), Err(UnitError::Span));
    }

    #[test]
    fn a_timeout_is_a_duration_or_never() {
        for (text, expected) in [
            ("never", Ok(Timeout(None))),
            ("0s", Ok(Timeout(Some(Duration::ZERO)))),
            ("24h", Ok(Timeout(Some(Duration::from_secs(86_400))))),
            ("Never", Err(UnitError::DurationOrNever)),
            ("", Err(UnitError::DurationOrNever)),
        ] {
            assert_eq!(text.parse(), expected, "{text:?}");
        }
    }

    #[test]
    fn durability_round_trips_through_text() {
        for text in ["sync", "os", "interval:1s", "interval:1ms", "interval:1h", "interval:1m 30s"] {
            assert_eq!(parse_durability(text).map(|durability| durability.to_string()).as_deref(), Ok(text));
        }
        for text in ["", "Sync", "never", "interval", "interval:", "interval:1", "interval:0s", "interval:61m", "os:1s"]
        {
            assert_eq!(parse_durability(text), Err(UnitError::Durability), "{text:?}");
        }
    }

    #[test]
    fn tags_have_a_name() {
        assert_eq!(parse_tag("rack=7=8"), Ok(("rack".into(), "7=8".into())));
        assert_eq!(parse_tag("=7"), Err(UnitError::Tag));
        assert_eq!(parse_tag("rack"), Err(UnitError::Tag));
    }

    #[test]
    fn a_strategy_has_a_prefix_that_may_be_empty() {
        for (text, expected) in [
            ("=lww", Some(("", Strategy::Lww))),
            ("session/=lww", Some(("session/", Strategy::Lww))),
            ("a=b=siblings", Some(("a=b", Strategy::Siblings))),
            ("lww", None),
            ("a=", None),
            ("a=LWW", None),
            ("", None),
        ] {
            let parsed = parse_strategy(text).ok();
            assert_eq!(parsed, expected.map(|(prefix, strategy)| (prefix.to_owned(), strategy)), "{text:?}");
        }
    }
}
