//! Options that name other services: HTTP endpoints and the discovery service.

use std::fmt;
use std::str::FromStr;

use hyper::Uri;
use quorate_client::transport;
use quorate_core::id::{Address, EventName};

use super::units::{Endpoint, UnitError};

/// The longest name under which nodes register, in bytes.
const REGISTRY_NAME_BYTES_MAX: usize = 128;

/// An `http` or `https` URL without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpUrl {
    pub(crate) is_secure: bool,
    /// The host and port to connect to.
    pub(crate) endpoint: String,
    /// The host, and the port if the URL has one.
    pub(crate) authority: String,
    /// The path and query.
    pub(crate) target: String,
}

impl FromStr for HttpUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let uri: Uri = text.parse().ok()?;
            let (scheme, authority) = (uri.scheme_str()?, uri.authority()?.to_string());
            let endpoint = transport::Endpoint::from_url(&format!("{scheme}://{authority}")).ok()?.as_ref().into();
            let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            Some(Self { is_secure: scheme == "https", endpoint, authority, target: format!("{}{query}", uri.path()) })
        };
        parse().ok_or("a URL is http:// or https://, a host without credentials, and an optional port and path")
    }
}

/// Omits the path and query, which may hold a secret.
impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_secure { "https" } else { "http" }, self.authority)
    }
}

/// Splits `NAME=URL`.
pub(super) fn parse_query_handler(text: &str) -> Result<(EventName, HttpUrl), String> {
    let (name, url) = text.split_once('=').ok_or("expected NAME=URL, for example load=http://127.0.0.1:9000/load")?;
    Ok((EventName::new(name).map_err(|error| error.to_string())?, url.parse()?))
}

/// A service in which nodes register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegistryKind {
    Consul,
    Etcd,
}

/// A DNS name and the port of its members, or a registry and the name under which they register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DiscoveryService {
    address: Address,
    /// False for a DNS name alone, whose port in `address` is a placeholder.
    has_port: bool,
    pub(crate) registry: Option<(RegistryKind, String)>,
}

impl DiscoveryService {
    /// Gives a DNS name without a port this one.
    pub(super) fn with_default_port(mut self, port: u16) -> Self {
        if !self.has_port
            && let Some((host, _)) = self.address.as_str().rsplit_once(':')
            && let Ok(address) = Address::new(&format!("{host}:{port}"))
        {
            self.address = address;
        }
        self
    }

    /// Returns the host and port.
    #[must_use]
    pub(crate) const fn address(&self) -> &Address {
        &self.address
    }

    /// Returns the name and port at which DNS leads to the members; `None` for a registry.
    pub(crate) fn dns_address(&self) -> Option<&Address> {
        self.registry.is_none().then_some(&self.address)
    }
}

impl FromStr for DiscoveryService {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let is_name = |name: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
            (1..=REGISTRY_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed)
        };
        let (scheme, rest) = text.split_once("://").ok_or(UnitError::Discovery)?;
        let (address, registry) = match (scheme, rest.trim_end_matches('/').split_once('/')) {
            ("dns", _) => (rest.trim_matches('/'), None),
            ("consul", Some((address, name))) if is_name(name) => (address, Some((RegistryKind::Consul, name.into()))),
            ("etcd", Some((address, name))) if is_name(name) => (address, Some((RegistryKind::Etcd, name.into()))),
            _ => return Err(UnitError::Discovery),
        };
        let has_port = registry.is_some() || address.contains(':');
        let endpoint = if has_port { address.parse() } else { format!("{address}:{}", u16::MAX).parse() };
        endpoint.map(|Endpoint(address)| Self { address, has_port, registry }).map_err(|_| UnitError::Discovery)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_default_port_and_path() {
        for (text, expected) in [
            ("http://collector:4318", Some((false, "collector:4318", "/"))),
            ("HTTPS://app.example.org/a/b?c=d", Some((true, "app.example.org:443", "/a/b?c=d"))),
            ("http://[::1]?c", Some((false, "[::1]:80", "/?c"))),
            ("collector:4318", None),
            ("grpc://collector:4317", None),
            ("http://user:secret@collector", None),
            ("http://collector:99999", None),
        ] {
            let url = text.parse::<HttpUrl>().ok();
            assert_eq!(url.as_ref().map(|url| (url.is_secure, &*url.endpoint, &*url.target)), expected, "{text}");
        }
    }
}
