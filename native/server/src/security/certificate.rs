//! Verifies a node's own certificate as its peers and clients would.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

/// A requirement on a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Check {
    Validity,
    Server,
    Client,
    AdvertisedName,
    DiscoveryName,
}

/// The failed checks, each with its reason.
pub(super) type Faults = BTreeMap<Check, String>;

/// A certificate, and what it is verified against.
pub(super) struct Candidate<'a> {
    /// The node's certificate, followed by any intermediate ones.
    pub(super) chain: &'a [CertificateDer<'static>],
    /// `None` for a standalone node, whose issuer only its clients know.
    pub(super) authorities: Option<Vec<CertificateDer<'static>>>,
    pub(super) advertised: Option<&'a str>,
    pub(super) discovery: Option<&'a str>,
}

impl Candidate<'_> {
    pub(super) fn faults(&self) -> Faults {
        let (own, intermediates) = (&self.chain[0], &self.chain[1..]);
        let mut roots = RootCertStore::empty();
        // Peers ignore the dates of a CA, but most clients do not.
        roots.add_parsable_certificates(self.authorities.iter().flatten().filter(|ca| validity(ca).is_none()).cloned());
        let is_decisive =
            |error: &Error| self.authorities.is_some() || *error != CertificateError::UnknownIssuer.into();
        let server = verify_server(own, intermediates, &roots).err().filter(is_decisive);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::new(ring::default_provider()));
        let client =
            clients.build().ok().and_then(|peer| peer.verify_client_cert(own, intermediates, UnixTime::now()).err());
        // For an IP address, peers also accept the discovery name.
        let has_alias = |host: &str| {
            host.parse::<std::net::IpAddr>().is_ok() && self.discovery.is_some_and(|name| covers(own, name))
        };
        let missing = |host: &str| (!covers(own, host)).then(|| format!("it does not cover the name {host}"));
        let all = [
            (Check::Validity, validity(own).map(|fault| format!("it {fault}"))),
            (Check::Server, server.as_ref().map(describe)),
            (Check::Client, client.as_ref().map(describe)),
            (Check::AdvertisedName, self.advertised.filter(|host| !has_alias(host)).and_then(missing)),
            (Check::DiscoveryName, self.discovery.and_then(missing)),
        ];
        all.into_iter().filter_map(|(check, reason)| Some((check, reason?))).collect()
    }
}

fn verify_server(
    own: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
) -> Result<(), Error> {
    let (own, algorithms) =
        (ParsedCertificate::try_from(own)?, ring::default_provider().signature_verification_algorithms);
    verify_server_cert_signed_by_trust_anchor(&own, roots, intermediates, UnixTime::now(), algorithms.all)
}

/// Returns the fault of a certificate's validity period. Verification checks that first, so it needs no issuer.
fn validity(certificate: &CertificateDer<'_>) -> Option<&'static str> {
    date_fault(&verify_server(certificate, &[], &RootCertStore::empty()).err()?)
}

/// Unlike the error's own text, the result omits the current time, so a repeated failure is logged once.
const fn date_fault(error: &Error) -> Option<&'static str> {
    let Error::InvalidCertificate(error) = error else { return None };
    match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => Some("has expired"),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => Some("is not valid yet"),
        _ => None,
    }
}

fn describe(error: &Error) -> String {
    match (date_fault(error), error) {
        (Some(fault), _) => format!("a certificate in its chain {fault}"),
        (_, Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
            "it is not signed by a currently valid CA in --tls-ca".into()
        }
        (_, Error::InvalidCertificate(error)) => error.to_string(),
        _ => error.to_string(),
    }
}

fn covers(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let parsed = ParsedCertificate::try_from(certificate).ok().zip(ServerName::try_from(host).ok());
    parsed.is_some_and(|(certificate, name)| verify_server_name(&certificate, &name).is_ok())
}
