//! The fields of an X.509 certificate that rustls does not expose. It reads every version, and verifies nothing.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use yasna::tags::TAG_UTCTIME;

/// The first byte of the optional field `version`.
const VERSION_TAG: u8 = 0xa0;

/// A part of `TBSCertificate` in RFC 5280, section 4.1.
pub(super) struct Fields {
    pub(super) not_before: SystemTime,
    pub(super) not_after: SystemTime,
    /// `subjectPublicKeyInfo`, in DER.
    pub(super) public_key: Vec<u8>,
}

impl Fields {
    /// Returns `None` for a malformed certificate.
    pub(super) fn of(certificate: &[u8]) -> Option<Self> {
        let mut fields = sequence(sequence(certificate)?.first()?)?;
        if fields.first()?.starts_with(&[VERSION_TAG]) {
            fields.remove(0);
        }
        let [_serial, _algorithm, _issuer, validity, _subject, public_key, ..] = &fields[..] else { return None };
        let [not_before, not_after] = &sequence(validity)?[..] else { return None };
        Some(Self { not_before: time(not_before)?, not_after: time(not_after)?, public_key: public_key.clone() })
    }

    /// Returns the first second after the validity period.
    pub(super) fn expired_from(&self) -> SystemTime {
        self.not_after + Duration::from_secs(1)
    }
}

#[expect(clippy::redundant_closure_for_method_calls, reason = "the method is not general over both lifetimes")]
fn sequence(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(der, |reader| reader.collect_sequence_of(|field| field.read_der())).ok()
}

/// Parses `YYMMDDHHMMSSZ` or `YYYYMMDDHHMMSSZ`.
#[expect(clippy::redundant_closure_for_method_calls, reason = "the method is not general over both lifetimes")]
fn time(der: &[u8]) -> Option<SystemTime> {
    let field = yasna::parse_der(der, |reader| reader.read_tagged_der()).ok()?;
    let digits = str::from_utf8(field.value()).ok()?;
    let text = match field.tag() {
        TAG_UTCTIME if digits < "50" => format!("20{digits}"),
        TAG_UTCTIME => format!("19{digits}"),
        _ => digits.into(),
    };
    if text.as_str() < "1970" {
        return Some(UNIX_EPOCH);
    }
    let [month, day, hour, minute, second] = [4, 6, 8, 10, 12].map(|at| text.get(at..at + 2).unwrap_or_default());
    humantime::parse_rfc3339(&format!("{}-{month}-{day}T{hour}:{minute}:{second}Z", text.get(..4)?)).ok()
}
