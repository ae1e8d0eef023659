//! TLS for clients, and mutual TLS between nodes. Clients verify a node's certificate; nodes verify each other's
//! against the same certificate authority (CA). Authorisation happens elsewhere.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;
use std::{fmt, fs, io};

use encoding_rs::UTF_8;
pub use quorate_client::transport::tls::{Duplex, over};
pub use quorate_client::transport::tls::{TlsClient, TlsError};
use quorate_client::transport::tls::{authority, certificates, client_builder, connector, pem, unfit, unusable};
use quorate_core::id::Address;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::certificate::{Candidate, Check, Faults, describe};
use super::revocations::Revocations;
use super::validity::Validity;
use super::x509::Fields;
use crate::config::{Origin, TlsFiles};
use crate::process::reload::{self, Reload};

/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of a TLS connection: a handshake record.
const HANDSHAKE_RECORD: u8 = 22;

/// A node's certificate with its chain, and its private key.
struct Identity {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl TlsFiles {
    /// Reads the files. An unreadable one counts as empty.
    fn contents(&self) -> Contents {
        let paths = [Some(&self.certificate), Some(&self.key), self.authority.as_ref()];
        paths.into_iter().flatten().map(|path| fs::read(path).unwrap_or_default()).collect()
    }

    fn identity(&self) -> Result<Identity, TlsError> {
        let key = private_key(&self.key)?;
        Ok(Identity { chain: self.chain(&key, &ring::default_provider())?, key })
    }

    fn authorities(&self) -> Result<Option<Vec<CertificateDer<'static>>>, TlsError> {
        self.authority.as_deref().map(|path| certificates(path, "a CA (--tls-ca)")).transpose()
    }

    /// Returns the authorities before the first damage in their file, or `None` if its content is unknown.
    fn intact_authorities(&self) -> Option<Vec<CertificateDer<'static>>> {
        let content = match fs::read(self.authority.as_ref()?) {
            Err(error) if reload::is_withdrawn(&error) => Vec::new(),
            content => content.ok()?,
        };
        let (text, ..) = UTF_8.decode(&content);
        Some(CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect())
    }

    /// Verifies a certificate as a peer would.
    fn faults(&self, identity: &Identity, advertised: Option<&str>) -> Result<Faults, TlsError> {
        self.authority.as_deref().map(authority).transpose()?;
        let discovery = self.service.as_deref();
        Ok(Candidate { chain: &identity.chain, authorities: self.authorities()?, advertised, discovery }.faults())
    }

    /// Builds the acceptor and, if a CA is configured, the connector for peers.
    fn load(
        &self,
        identity: &Identity,
        authorities: &[CertificateDer<'static>],
    ) -> Result<(TlsAcceptor, Option<TlsConnector>), TlsError> {
        let provider = Arc::new(ring::default_provider());
        let Identity { chain, key } = identity;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        let roots = if roots.is_empty() { None } else { Some(Arc::new(roots)) };
        let builder = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder = builder.map_err(unfit)?;
        let builder = match &roots {
            // Client certificates are optional here: only nodes present one, and the peer route checks for it.
            Some(roots) => builder.with_client_cert_verifier(
                WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
                    .allow_unauthenticated()
                    .build()
                    .map_err(unfit)?,
            ),
            None => builder.with_no_client_auth(),
        };
        let mut server = builder.with_single_cert(chain.clone(), key.clone_key()).map_err(unfit)?;
        server.alpn_protocols = vec![b"http/1.1".to_vec()];
        let client = match roots {
            Some(roots) => {
                let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider.clone()).build();
                let service = self.service.clone().map(ServerName::try_from).transpose().map_err(unfit)?;
                let verifier = Arc::new(NodeVerifier { verifier: verifier.map_err(unfit)?, service });
                let config = client_builder(provider)?.dangerous().with_custom_certificate_verifier(verifier);
                Some(connector(config.with_client_auth_cert(chain.clone(), key.clone_key()).map_err(unfit)?))
            }
            // The file has lost all its authorities, so no peer is trusted.
            None if self.authority.is_some() => {
                let config = client_builder(provider)?.with_root_certificates(RootCertStore::empty());
                Some(connector(config.with_no_client_auth()))
            }
            None => None,
        };
        Ok((TlsAcceptor::from(Arc::new(server)), client))
    }

    /// Returns the certificate chain with the key's certificate first. Users' files often have it last.
    fn chain(
        &self,
        key: &PrivateKeyDer<'static>,
        provider: &CryptoProvider,
    ) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let mut chain = certificates(&self.certificate, CERTIFICATE)?;
        let signing = provider.key_provider.load_private_key(key.clone_key());
        let signing = signing.map_err(|_| unusable(&self.key, KEY, &UNSUPPORTED_KEY))?;
        let public_key = signing.public_key();
        // A malformed certificate may be the key's, and must be reported as what it is.
        let has_key = |certificate: &CertificateDer<'static>| {
            Fields::of(certificate).is_none_or(|fields| public_key.as_deref() == Some(&fields.public_key[..]))
        };
        let Some(place) = chain.iter().position(has_key) else {
            let reason = format!("the key in {} belongs to another certificate", self.key.display());
            return Err(unusable(&self.certificate, CERTIFICATE, &reason));
        };
        if let Err(error) = ParsedCertificate::try_from(&chain[place]) {
            return Err(unusable(&self.certificate, CERTIFICATE, &describe(&error)));
        }
        chain[..=place].rotate_right(1);
        Ok(chain)
    }
}

/// The description of the certificate file in errors.
const CERTIFICATE: &str = "a certificate (--tls-cert)";
/// The description of the key file in errors.
const KEY: &str = "the key of the certificate (--tls-key)";
const UNSUPPORTED_KEY: &str = "it is not a key for RSA with 2,048 to 4,096 bits, ECDSA with P-256 or P-384, or Ed25519";

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let content = pem(path, KEY)?;
    if content.windows(ENCRYPTED.len()).any(|part| part == ENCRYPTED) {
        let reason = "it is encrypted: remove the passphrase with `openssl pkey -in KEY -out NEW`";
        return Err(unusable(path, KEY, &reason));
    }
    PrivateKeyDer::from_pem_slice(&content).map_err(|error| match error {
        pem::Error::NoItemsFound => unusable(path, KEY, &"it has no PRIVATE KEY block"),
        error => unusable(path, KEY, &error),
    })
}

/// The marker in the first lines of every encrypted key.
const ENCRYPTED: &[u8] = b"ENCRYPTED";

/// Standard verification of peers' certificates, with one exception: a peer discovered through DNS has only an IP
/// address, so a certificate for the discovery name is accepted too.
#[derive(Debug)]
struct NodeVerifier {
    verifier: Arc<WebPkiServerVerifier>,
    service: Option<ServerName<'static>>,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        stapled: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let is_of = |name| self.verifier.verify_server_cert(certificate, intermediates, name, stapled, now);
        match (name, &self.service) {
            (ServerName::IpAddress(_), Some(service)) => is_of(name).or_else(|_| is_of(service)),
            _ => is_of(name),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

impl Current {
    /// Returns the identity in the files and its faults, unless peers would reject it.
    fn renewed_identity(&self, known: &Loaded) -> Result<(Identity, Faults), TlsError> {
        let identity = self.files.identity()?;
        let faults = self.files.faults(&identity, self.advertised.as_deref())?;
        // A single node may run with a certificate that only its clients accept, and must be able to renew it.
        let is_tolerated = |check: &Check| *check != Check::Validity && known.faults.contains_key(check);
        match faults.iter().find(|(check, _)| !is_tolerated(check)) {
            Some((_, reason)) => Err(unusable(&self.files.certificate, CERTIFICATE, reason)),
            None => Ok((identity, faults)),
        }
    }

    /// Uses an identity and the authorities in the file for new connections. Ends the open ones if one was removed.
    fn install(&self, identity: &Identity, trusted: &mut Vec<CertificateDer<'static>>) -> Result<(), TlsError> {
        let authorities = self.files.intact_authorities().unwrap_or_else(|| trusted.clone());
        let (acceptor, connector) = self.files.load(identity, &authorities)?;
        *self.acceptor.write().unwrap_or_else(PoisonError::into_inner) = acceptor;
        *self.validity.write().unwrap_or_else(PoisonError::into_inner) = Validity::of(&identity.chain, &authorities);
        if let (Some(client), Some(connector)) = (&self.client, connector) {
            client.replace(connector);
        }
        if trusted.iter().any(|authority| !authorities.contains(authority)) {
            self.revocations.announce_authority();
        }
        *trusted = authorities;
        Ok(())
    }
}

impl Reload for Current {
    fn reload(&self) -> Result<Option<String>, String> {
        let known = &mut *self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        let contents = self.files.contents();
        if known.contents == contents {
            return Ok(None);
        }
        match self.renewed_identity(known) {
            Ok((identity, faults)) => {
                self.install(&identity, &mut known.authorities).map_err(reload::unchanged)?;
                known.contents = contents;
                known.identity = identity;
                known.faults = faults;
                Ok(Some("reloaded the TLS files; new connections use them".into()))
            }
            Err(error) => {
                // No fault of any file may keep a removed authority trusted.
                if let Some(listed) = self.files.intact_authorities()
                    && listed != known.authorities
                {
                    self.install(&known.identity, &mut known.authorities).map_err(reload::unchanged)?;
                    known.contents.clear();
                }
                Err(format!("{error}; keeping the previous certificate and key"))
            }
        }
    }
}

/// A node's TLS configuration. It is reloaded when its files change, and applies to new connections.
#[derive(Clone)]
pub(crate) struct Tls(Arc<Current>);

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

/// The configuration currently in effect.
struct Current {
    files: TlsFiles,
    /// The host under which peers reach this node.
    advertised: Option<String>,
    loaded: Mutex<Loaded>,
    acceptor: RwLock<TlsAcceptor>,
    /// Not a part of `loaded`, which is locked while the files are read.
    validity: RwLock<Option<Validity>>,
    client: Option<TlsClient>,
    revocations: Revocations,
}

/// The files at the last successful load.
struct Loaded {
    contents: Contents,
    identity: Identity,
    faults: Faults,
    authorities: Vec<CertificateDer<'static>>,
}

/// The bytes of each file.
type Contents = Vec<Vec<u8>>;

/// A connection that was accepted.
pub(crate) struct Accepted {
    pub(crate) stream: Box<dyn Duplex>,
    /// True if the other side presented a certificate signed by the CA.
    pub(crate) is_certified: bool,
}

impl Tls {
    /// Loads the files, and reloads them on change until the result is dropped. An invalid certificate is logged, and the
    /// previous one stays in effect. Must be called inside a tokio runtime. Certificates must cover the
    /// advertised address.
    pub(crate) fn watch(
        files: TlsFiles,
        advertise: Option<&Address>,
        revocations: Revocations,
    ) -> Result<Self, TlsError> {
        let advertised = advertise.and_then(|address| Origin::of(true, address)).map(|origin| origin.host);
        let contents = files.contents();
        let identity = files.identity()?;
        let faults = files.faults(&identity, advertised.as_deref())?;
        let authorities = files.authorities()?.unwrap_or_default();
        let (acceptor, connector) = files.load(&identity, &authorities)?;
        if let Some(reason) = faults.values().next() {
            tracing::warn!("peers and clients may reject the certificate {}: {reason}", files.certificate.display());
        }
        let validity = RwLock::new(Validity::of(&identity.chain, &authorities));
        let loaded = Mutex::new(Loaded { contents, identity, faults, authorities });
        let client = connector.map(TlsClient::new);
        let acceptor = RwLock::new(acceptor);
        let current = Arc::new(Current { files, advertised, loaded, acceptor, validity, client, revocations });
        tokio::spawn(reload::follow(Arc::downgrade(&current)));
        Ok(Self(current))
    }

    /// Returns the dates of the certificates in use.
    pub(crate) fn validity(&self) -> Option<Validity> {
        *self.0.validity.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a reason why peers would have rejected the certificate when it was loaded.
    pub(crate) fn fault(&self) -> Option<String> {
        self.0.loaded.lock().unwrap_or_else(PoisonError::into_inner).faults.values().next().cloned()
    }

    /// Returns the handle for reloading the files.
    pub(crate) fn reader(&self) -> Arc<dyn Reload> {
        self.0.clone()
    }

    /// Returns the configuration for connections to peers; `None` for a standalone node.
    #[must_use]
    pub(crate) fn client(&self) -> Option<TlsClient> {
        self.0.client.clone()
    }

    /// Performs the server's handshake. A plaintext client gets an HTTP error response.
    pub(crate) async fn accept(&self, stream: impl Duplex + 'static, needs_tls: &[u8]) -> io::Result<Accepted> {
        let handshake = async {
            // It holds the first byte. Larger reads bypass it.
            let mut stream = BufReader::with_capacity(1, stream);
            if stream.fill_buf().await?.first().is_some_and(|first| *first != HANDSHAKE_RECORD) {
                return refuse_plain(stream, needs_tls).await;
            }
            let acceptor = self.0.acceptor.read().unwrap_or_else(PoisonError::into_inner).clone();
            let stream = acceptor.accept(stream).await?;
            let is_certified = stream.get_ref().1.peer_certificates().is_some_and(|chain| !chain.is_empty());
            Ok(Accepted { stream: Box::new(stream), is_certified })
        };
        timeout(HANDSHAKE_TIMEOUT, handshake).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

async fn refuse_plain(mut stream: impl Duplex, response: &[u8]) -> io::Result<Accepted> {
    stream.write_all(response).await?;
    stream.shutdown().await?;
    Err(io::Error::other("the client does not use TLS"))
}
