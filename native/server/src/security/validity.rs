//! The dates on which a node's TLS depends. Certificates in its files that no verification needs do not count.

use std::time::{Duration, SystemTime};

use humantime::format_rfc3339_seconds;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;

use super::certificate::verify_server;
use super::x509::Fields;

/// The longest notice of an expiry.
const NOTICE_MAX: Duration = Duration::from_hours(30 * 24);
/// The notice is at most this part of a certificate's lifetime. Automatic renewals start earlier, at a third or a half.
const NOTICE_DIVISOR: u32 = 5;

/// The end of one certificate's validity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    pub(crate) at: SystemTime,
    notice: Duration,
}

impl Expiry {
    fn of(fields: &Fields) -> Self {
        let lifetime = fields.not_after.duration_since(fields.not_before).unwrap_or_default();
        Self { at: fields.not_after, notice: NOTICE_MAX.min(lifetime / NOTICE_DIVISOR) }
    }

    /// Returns true if the certificate should have been renewed by now.
    fn is_due(&self, now: SystemTime) -> bool {
        now + self.notice >= self.at
    }
}

/// The validity of a node's certificate chain and of its CA.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Validity {
    not_before: SystemTime,
    /// The certificate whose expiry breaks the chain.
    pub(crate) chain: Expiry,
    /// False if that is an intermediate certificate.
    is_own: bool,
    /// The longest-lived CA that has signed the chain.
    pub(crate) authority: Option<Expiry>,
}

impl Validity {
    /// Returns `None` if the node's own certificate, which is the first, is malformed.
    pub(super) fn of(chain: &[CertificateDer<'static>], authorities: &[CertificateDer<'static>]) -> Option<Self> {
        let (certificate, intermediates) = chain.split_first()?;
        let own = Fields::of(certificate)?;
        let verifies = |authorities: &[CertificateDer<'static>], time| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(authorities.iter().cloned());
            verify_server(certificate, intermediates, &roots, time).is_ok()
        };
        let now = SystemTime::now().max(own.not_before).min(own.not_after);
        let breaking = intermediates
            .iter()
            .filter_map(|intermediate| Fields::of(intermediate))
            .filter(|fields| fields.not_after < own.not_after && !verifies(authorities, fields.expired_from().max(now)))
            .min_by_key(|fields| fields.not_after);
        let signers = authorities.iter().filter(|ca| verifies(std::slice::from_ref(*ca), now));
        let authority = signers.filter_map(|ca| Fields::of(ca)).max_by_key(|fields| fields.not_after);
        Some(Self {
            not_before: own.not_before,
            chain: Expiry::of(breaking.as_ref().unwrap_or(&own)),
            is_own: breaking.is_none(),
            authority: authority.as_ref().map(Expiry::of),
        })
    }

    /// Describes why every handshake with this node fails, if it does. No text contains `now`, so each is logged once.
    pub(crate) fn lapse(&self, now: SystemTime) -> Option<String> {
        if now > self.chain.at {
            let expired = format_rfc3339_seconds(self.chain.at);
            Some(format!("{} expired at {expired}, so clients and peers cannot connect. {RENEW}", self.subject()))
        } else if now < self.not_before {
            Some(format!(
                "the certificate in --tls-cert is not valid before {}, so clients and peers cannot connect. Check the \
                 clocks of this host and of the CA",
                format_rfc3339_seconds(self.not_before)
            ))
        } else {
            None
        }
    }

    /// Announces the expiry of the chain, until it is a lapse.
    pub(crate) fn chain_notice(&self, now: SystemTime) -> Option<String> {
        (self.chain.is_due(now) && now <= self.chain.at).then(|| {
            let expires = format_rfc3339_seconds(self.chain.at);
            format!("{} expires at {expires}; clients and peers cannot connect after that. {RENEW}", self.subject())
        })
    }

    /// Announces the expiry of the CA. It is never a lapse, because peers ignore the dates of a CA.
    pub(crate) fn authority_notice(&self, now: SystemTime) -> Option<String> {
        let expiry = self.authority.filter(|expiry| expiry.is_due(now))?;
        Some(format!(
            "the CA in --tls-ca that signed this node's certificate {} at {}; most clients cannot connect after that. \
             Append a new CA to --tls-ca on all nodes and clients, then replace the nodes' certificates",
            if now > expiry.at { "expired" } else { "expires" },
            format_rfc3339_seconds(expiry.at)
        ))
    }

    const fn subject(&self) -> &'static str {
        if self.is_own { "the certificate in --tls-cert" } else { "an intermediate certificate in --tls-cert" }
    }
}

const RENEW: &str = "Renew it; the node reloads the file without a restart";
