//! The expiry of the node's certificates, as readiness, warnings and metrics.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate_api::NodeWarning;

use crate::observability::metrics::{DiagnosisGauges, gauged};
use crate::runtime::Runtime;
use crate::security::tls::Tls;
use crate::security::validity::Validity;

fn validity(runtime: &Runtime) -> Option<Validity> {
    runtime.tls.as_ref().and_then(Tls::validity)
}

/// Returns why clients and peers cannot connect to this node, if its certificate is out of date.
pub(super) fn lapse(runtime: &Runtime) -> Option<String> {
    validity(runtime)?.lapse(SystemTime::now())
}

/// Returns the code of each warning, with its message if it applies.
pub(super) fn warnings(runtime: &Runtime) -> [(&'static str, Option<String>); 3] {
    let validity = validity(runtime);
    let now = SystemTime::now();
    [
        (NodeWarning::CERTIFICATE_EXPIRED, validity.and_then(|validity| validity.lapse(now))),
        (NodeWarning::CERTIFICATE_EXPIRING, validity.and_then(|validity| validity.chain_notice(now))),
        (NodeWarning::CERTIFICATE_EXPIRING, validity.and_then(|validity| validity.authority_notice(now))),
    ]
}

pub(crate) fn write_metrics(runtime: &Runtime, to: &DiagnosisGauges) {
    to.certificate_expiry.reset();
    let Some(validity) = validity(runtime) else { return };
    for (file, expiry) in [("tls-cert", Some(validity.chain)), ("tls-ca", validity.authority)] {
        let Some(expiry) = expiry else { continue };
        let seconds = expiry.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        to.certificate_expiry.with_label_values(&[file]).set(gauged(seconds));
    }
}
