//! TLS for outgoing connections, and PEM files.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, fs, io};

use encoding_rs::UTF_8;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::endpoint::plain_host;

/// An error in the TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is unreadable or invalid.
    #[error("{} cannot be used as {what}: {reason}", path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The expected content.
        what: &'static str,
        /// The cause.
        reason: String,
    },
    /// The files do not match each other.
    #[error("the certificate, its key and the CA cannot be used together: {0}")]
    Unfit(String),
}

/// A plain or TLS connection.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// The configuration for outgoing TLS connections.
#[derive(Clone)]
pub struct TlsClient(Arc<RwLock<TlsConnector>>);

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsClient")
    }
}

impl TlsClient {
    /// Creates a client that trusts the CAs in a file and presents no certificate.
    pub fn of_authority(path: &Path) -> Result<Self, TlsError> {
        let builder = client_builder(Arc::new(ring::default_provider()))?;
        Ok(Self::new(connector(builder.with_root_certificates(authority(path)?).with_no_client_auth())))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn new(connector: TlsConnector) -> Self {
        Self(Arc::new(RwLock::new(connector)))
    }

    /// Replaces the configuration of all clones, for new connections.
    #[doc(hidden)]
    pub fn replace(&self, connector: TlsConnector) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = connector;
    }

    async fn wrap(&self, stream: impl Duplex + 'static, address: &str) -> io::Result<Box<dyn Duplex>> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let name = ServerName::try_from(plain_host(host)).map_err(io::Error::other)?;
        let connector = self.0.read().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(Box::new(connector.connect(name, stream).await.map_err(explained)?))
    }
}

fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidCertificate(fault)) => {
            io::Error::new(error.kind(), format!("invalid peer certificate: {}", describe(fault)))
        }
        Some(rustls::Error::InvalidMessage(_)) => io::Error::new(error.kind(), "the other side does not use TLS"),
        _ => error,
    }
}

/// Describes the fault of a certificate. Unlike its own text, the result has no current time, so that a repeated failure
/// is logged once.
#[must_use]
pub fn describe(fault: &CertificateError) -> String {
    use CertificateError as Fault;
    let text = fault.to_string();
    // rustls has no variants for some faults, and shows only their names in webpki.
    let is = |name: &str| matches!(fault, Fault::Other(_)) && text.contains(name);
    let cause = match fault {
        Fault::Expired | Fault::ExpiredContext { .. } => "a certificate in its chain has expired",
        Fault::NotValidYet | Fault::NotValidYetContext { .. } => "a certificate in its chain is not valid yet",
        Fault::UnknownIssuer | Fault::BadSignature => {
            "it is not signed by a trusted CA, or an intermediate certificate is missing"
        }
        Fault::BadEncoding => "it is not a well-formed X.509 certificate",
        Fault::UnsupportedSignatureAlgorithmContext { .. }
        | Fault::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "it is signed with an unsupported algorithm, such as SHA-1: use SHA-256 with RSA or ECDSA, or Ed25519"
        }
        _ if is("UnsupportedCertVersion") => {
            "it is an X.509 version 1 certificate, which `openssl x509 -req` creates without -extfile: issue one with \
             a subjectAltName"
        }
        _ if is("CaUsedAsEndEntity") => {
            "it is marked as a CA, which `openssl req -x509` does by default: issue one with basicConstraints=CA:FALSE"
        }
        _ if is("EndEntityUsedAsCa") => "its issuer is not marked as a CA (basicConstraints=CA:TRUE)",
        _ if is("PathLenConstraintViolated") => "its chain is longer than the pathlen of a CA in it allows",
        _ if is("NameConstraintViolation") => "it has a name that the nameConstraints of its CA forbid",
        _ if is("UnsupportedCriticalExtension") => "it has a critical extension that is not supported",
        Fault::Other(other) => return format!("it fails the check {other}"),
        _ => return text,
    };
    cause.into()
}

/// Wraps a connection to `address` in TLS, if `client` is set.
pub async fn over(
    client: Option<&TlsClient>,
    stream: impl Duplex + 'static,
    address: &str,
) -> io::Result<Box<dyn Duplex>> {
    match client {
        Some(client) => client.wrap(stream, address).await,
        None => Ok(Box::new(stream)),
    }
}

/// Creates a connector.
pub fn connector(config: ClientConfig) -> TlsConnector {
    TlsConnector::from(Arc::new(config))
}

type ClientBuilder = rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier>;

/// Starts the configuration of a client.
pub fn client_builder(provider: Arc<CryptoProvider>) -> Result<ClientBuilder, TlsError> {
    ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(unfit)
}

/// Reads the certificate authorities in a PEM file.
pub fn authority(path: &Path) -> Result<Arc<RootCertStore>, TlsError> {
    let what = "a certificate authority (--tls-ca)";
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path, what)? {
        roots.add(certificate).map_err(|error| match error {
            rustls::Error::InvalidCertificate(fault) => unusable(path, what, &describe(&fault)),
            error => unusable(path, what, &error),
        })?;
    }
    Ok(Arc::new(roots))
}

/// Reads the certificates in a PEM file, which errors describe as `what`.
pub fn certificates(path: &Path, what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let content = pem(path, what)?;
    let found: Result<Vec<_>, pem::Error> = CertificateDer::pem_slice_iter(&content).collect();
    let found = found.map_err(|error| unusable(path, what, &error))?;
    if found.is_empty() {
        return Err(unusable(path, what, &"it has no -----BEGIN CERTIFICATE----- block"));
    }
    Ok(found)
}

/// Creates the error for an invalid file.
pub fn unusable(path: &Path, what: &'static str, reason: &dyn fmt::Display) -> TlsError {
    TlsError::File { path: path.into(), what, reason: reason.to_string() }
}

/// Creates the error for files that do not match.
pub fn unfit(error: impl fmt::Display) -> TlsError {
    TlsError::Unfit(error.to_string())
}

/// The first byte of a certificate or key in a binary format: an ASN.1 sequence.
const SEQUENCE: u8 = 0x30;

/// Reads a PEM file.
pub fn pem(path: &Path, what: &'static str) -> Result<Vec<u8>, TlsError> {
    let content = fs::read(path).map_err(|error| unusable(path, what, &error))?;
    if content.first() == Some(&SEQUENCE) {
        let reason = "it is binary (DER or PKCS #12), not PEM: convert it with `openssl x509 -inform der`, \
                      `openssl pkey -inform der` or `openssl pkcs12 -nodes`";
        return Err(unusable(path, what, &reason));
    }
    // Only comments may have other characters than ASCII, so replacing malformed ones loses nothing.
    let (text, ..) = UTF_8.decode(&content);
    Ok(text.into_owned().into_bytes())
}
