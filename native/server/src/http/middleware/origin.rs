//! Protection against cross-site requests and DNS rebinding. `Origin` must be an allowed origin, and `Host` must be a
//! name of the cluster: otherwise an attacker could point a domain at this node and make a page count as same-origin.
//! Tokens are checked elsewhere.

use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{HOST, ORIGIN};
use quorate_client::transport::plain_host;
use quorate_core::id::Address;
use quorate_core::membership::State;

use crate::config::{DiscoveryService, Origin, PageRights, Settings};
use crate::http::App;
use crate::http::common::error::ApiError;

/// The kind of client, according to the request's headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// A client other than a browser, or a page from an origin that the operator has allowed.
    Program,
    /// A page served by a member of the cluster.
    MemberPage,
}

/// The allowed origins and host names, from the settings.
#[derive(Debug)]
pub(crate) struct Origins {
    pages: PageRights,
    /// This node's origins, including its loopback names and the cluster's discovery name.
    own: Vec<Origin>,
    /// True if members serve their pages over TLS.
    secure: bool,
}

impl Origins {
    pub(crate) fn new(settings: &Settings) -> Self {
        let secure = settings.tls.is_some();
        let ports = [Some(settings.listen), settings.kv_listen].into_iter().flatten().map(|address| address.port());
        let on_loopback = ports.flat_map(|port| loopback(secure, port));
        let found_by = settings.discovery.as_ref().and_then(DiscoveryService::dns_address);
        let named = [Some(&settings.advertise), found_by].into_iter().flatten();
        let own = named.filter_map(|address| Origin::of(secure, address)).chain(on_loopback).collect();
        Self { pages: settings.pages.clone(), own, secure }
    }

    /// Returns true if `origin` belongs to the member at `address`.
    fn is_of_member(&self, origin: &Origin, address: &Address) -> bool {
        let Some(member) = Origin::of(self.secure, address) else { return false };
        // Only a member on loopback also has this machine's other loopback names.
        *origin == member || is_loopback(&member.host) && loopback(self.secure, member.port).contains(origin)
    }

    /// Returns true if only the operator can have pointed this host name at this node.
    fn is_safe_name(&self, host: &str) -> bool {
        let is_number = host.parse::<IpAddr>().is_ok();
        // Names without a dot, and those below `localhost` and `internal`, are in no public DNS.
        let is_private = !host.contains('.') || host.ends_with(".localhost") || host.ends_with(".internal");
        let named = || self.own.iter().any(|origin| origin.host == host) || self.pages.name(host);
        is_number || is_private || named()
    }
}

/// Returns the loopback origins for a port.
fn loopback(secure: bool, port: u16) -> [Origin; 3] {
    ["localhost", "127.0.0.1", "::1"].map(|host| Origin { secure, host: host.into(), port })
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

impl App {
    /// Rejects a `Host` that is not a name of this node or of another member.
    pub(crate) async fn check_host(&self, headers: &HeaderMap) -> Result<(), ApiError> {
        let Some(host) = headers.get(HOST) else { return Ok(()) };
        let text = host.to_str().unwrap_or_default();
        let host = plain_host(host_of(text));
        let has_host = |address: &Address| Origin::of(self.origins.secure, address).is_some_and(|at| at.host == host);
        if self.origins.is_safe_name(&host) || self.member_addresses().await?.iter().any(has_host) {
            return Ok(());
        }
        Err(ApiError::forbidden(format!(
            "{text:?} is not a host name of this node or of another member: use an IP address, or start this node with \
             --allow-origin http://{text} to allow it"
        )))
    }

    /// Classifies the client by its `Origin`, and rejects origins that are not allowed.
    pub(crate) async fn sender(&self, headers: &HeaderMap) -> Result<Sender, ApiError> {
        self.classify_sender(headers).await?.ok_or_else(|| {
            let text = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default();
            ApiError::forbidden(format!(
                "cross-origin requests from {text} are not allowed: start the node with --allow-origin {text} to allow them"
            ))
        })
    }

    /// Classifies the client by its `Origin`. Returns `None` for an origin that is not allowed.
    pub(crate) async fn classify_sender(&self, headers: &HeaderMap) -> Result<Option<Sender>, ApiError> {
        let Some(origin) = headers.get(ORIGIN) else { return Ok(Some(Sender::Program)) };
        let text = origin.to_str().unwrap_or_default();
        if let Ok(origin) = text.parse::<Origin>() {
            if self.origins.pages.allow(&origin) {
                return Ok(Some(Sender::Program));
            }
            let serves_it = |address: &Address| self.origins.is_of_member(&origin, address);
            if self.origins.own.contains(&origin) || self.member_addresses().await?.iter().any(serves_it) {
                return Ok(Some(Sender::MemberPage));
            }
        }
        Ok(None)
    }

    /// Returns the members' addresses. Includes dead members, because the pages that they served fail over to other
    /// nodes.
    pub(crate) async fn member_addresses(&self) -> Result<Vec<Address>, ApiError> {
        let present = self.runtime.node(|node| {
            let members = node.membership().members().map(|known| &known.member);
            members.filter(|member| member.state != State::Left).map(|member| member.address.clone()).collect()
        });
        Ok(present.await?)
    }
}

/// Returns the host part of a `Host` header, keeping the brackets of an IPv6 address.
fn host_of(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => host,
        _ => authority,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Options;

    fn origins() -> Origins {
        let options = Options {
            port: Some(8_081),
            kv_port: Some(9_081),
            advertise: "db-1.example.org:8081".parse().ok(),
            allow_origin: Some(vec!["https://shop.example.org".parse().expect("an origin")]),
            ..Options::default()
        };
        Origins::new(&Settings::new(options).expect("good"))
    }

    #[test]
    fn a_host_name_is_safe_if_dns_rebinding_is_impossible() {
        let origins = origins();
        for (authority, safe) in [
            ("127.0.0.1:8081", true),
            ("10.0.0.7", true),
            ("[::1]:8081", true),
            ("LocalHost:8081", true),
            ("localhost.:8081", true),
            ("node-1:8081", true),
            ("a.localhost", true),
            ("db-1.example.org:8081", true),
            ("shop.example.org", true),
            ("db-2.example.org:8081", false),
            ("127.0.0.1.example.org:8081", false),
            ("evil.example:8081", false),
            ("localhost.evil.example", false),
        ] {
            assert_eq!(origins.is_safe_name(&plain_host(host_of(authority))), safe, "{authority}");
        }
    }

    #[test]
    fn an_origin_matches_a_member_by_address_or_by_any_loopback_name() {
        let origins = origins();
        let address = |text: &str| Address::new(text).expect("good");
        for (origin, member, expected) in [
            ("http://127.0.0.1:8082", "127.0.0.1:8082", true),
            ("http://localhost:8082", "127.0.0.1:8082", true),
            ("http://[::1]:8082", "localhost:8082", true),
            ("http://db-2.example.org:8082", "db-2.example.org:8082", true),
            ("http://db-2.example.org", "db-2.example.org:80", true),
            ("https://127.0.0.1:8082", "127.0.0.1:8082", false),
            ("http://127.0.0.1:8083", "127.0.0.1:8082", false),
            ("http://localhost:8082", "db-2.example.org:8082", false),
        ] {
            let origin = origin.parse().expect("an origin");
            assert_eq!(origins.is_of_member(&origin, &address(member)), expected, "{origin:?} {member}");
        }
        for own in ["http://localhost:8081", "http://127.0.0.1:9081", "http://db-1.example.org:8081"] {
            assert!(origins.own.contains(&own.parse().expect("an origin")), "{own}");
        }
    }
}
