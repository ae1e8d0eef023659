//! Another system that a node sends HTTP requests to. `outbound` sends them.

use std::path::{Path, PathBuf};

use quorate_client::transport::tls::TlsClient;

use super::urls::HttpUrl;

/// The bundles of trusted certificate authorities on common systems.
const SYSTEM_AUTHORITIES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// An HTTP server.
#[derive(Clone, Debug)]
pub(crate) struct Remote {
    pub(crate) url: HttpUrl,
    pub(crate) tls: Option<TlsClient>,
}

impl Remote {
    /// Prepares requests to a URL. HTTPS trusts `authority`, or else the system's certificate authorities.
    pub(crate) fn new(url: HttpUrl, authority: Option<&Path>) -> Result<Self, String> {
        if !url.is_secure {
            return Ok(Self { url, tls: None });
        }
        let given = authority.map(Into::into).or_else(|| std::env::var_os("SSL_CERT_FILE").map(PathBuf::from));
        let path = given.or_else(|| SYSTEM_AUTHORITIES.into_iter().map(PathBuf::from).find(|path| path.exists()));
        let path = path.ok_or("this system has no certificate authorities for HTTPS: set SSL_CERT_FILE")?;
        let tls = TlsClient::of_authority(&path).map_err(|error| error.to_string().replace(" (--tls-ca)", ""))?;
        Ok(Self { url, tls: Some(tls) })
    }
}
