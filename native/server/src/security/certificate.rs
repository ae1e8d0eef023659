//! Verifies a node's own certificate as its peers and clients would.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use quorate_client::transport::tls;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

use super::x509::Fields;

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
        let (own, intermediates) = self.chain.split_first().expect("a chain has a certificate");
        let roots = self.valid_roots();
        let mut faults = Faults::new();
        if let Some(fault) = validity(own) {
            faults.insert(Check::Validity, format!("it {fault}"));
        }
        if let Err(error) = verify_server(own, intermediates, &roots, SystemTime::now()) {
            // A standalone node cannot know its issuer.
            let is_expected = self.authorities.is_none() && error == CertificateError::UnknownIssuer.into();
            if !is_expected {
                faults.insert(Check::Server, describe(&error));
            }
        }
        // Without a root there is no verifier, and no peer that would check a client certificate.
        let peer =
            WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::new(ring::default_provider())).build();
        if let Ok(peer) = peer
            && let Err(error) = peer.verify_client_cert(own, intermediates, UnixTime::now())
        {
            faults.insert(Check::Client, describe(&error));
        }
        if let Some(host) = self.advertised
            && !self.covers_advertised(own, host)
        {
            faults.insert(Check::AdvertisedName, uncovered(host));
        }
        if let Some(name) = self.discovery
            && !covers(own, name)
        {
            faults.insert(Check::DiscoveryName, uncovered(name));
        }
        faults
    }

    /// Returns the authorities that are valid now. Peers ignore the dates of a CA, but most clients do not.
    fn valid_roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        if let Some(authorities) = &self.authorities {
            roots.add_parsable_certificates(authorities.iter().filter(|ca| validity(ca).is_none()).cloned());
        }
        roots
    }

    fn covers_advertised(&self, own: &CertificateDer<'_>, host: &str) -> bool {
        match self.discovery {
            // For an IP address, peers also accept the discovery name.
            Some(name) if host.parse::<IpAddr>().is_ok() => covers(own, host) || covers(own, name),
            _ => covers(own, host),
        }
    }
}

/// Verifies a chain as a client would at this time, except for its names.
pub(super) fn verify_server(
    own: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    time: SystemTime,
) -> Result<(), Error> {
    let own = ParsedCertificate::try_from(own)?;
    let time = UnixTime::since_unix_epoch(time.duration_since(UNIX_EPOCH).unwrap_or_default());
    let algorithms = ring::default_provider().signature_verification_algorithms;
    verify_server_cert_signed_by_trust_anchor(&own, roots, intermediates, time, algorithms.all)
}

/// Returns the fault of a certificate's validity period.
fn validity(certificate: &CertificateDer<'_>) -> Option<&'static str> {
    let fields = Fields::of(certificate)?;
    let now = SystemTime::now();
    if now > fields.not_after {
        Some("has expired")
    } else if now < fields.not_before {
        Some("is not valid yet")
    } else {
        None
    }
}

pub(super) fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "it is not signed by a currently valid CA in --tls-ca, or an intermediate certificate is missing".into()
        }
        Error::InvalidCertificate(fault) => tls::describe(fault),
        _ => error.to_string(),
    }
}

fn uncovered(name: &str) -> String {
    format!("it does not cover the name {name} in its subjectAltName")
}

fn covers(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let Ok(certificate) = ParsedCertificate::try_from(certificate) else { return false };
    let Ok(name) = ServerName::try_from(host) else { return false };
    verify_server_name(&certificate, &name).is_ok()
}
