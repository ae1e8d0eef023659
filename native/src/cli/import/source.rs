//! The source of an import: its flags, URL, credentials and TLS settings. No error repeats the URL, which may hold a
//! password.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use percent_encoding::percent_decode_str;
use quorate_client::transport::{Endpoint, tls};
use quorate_client::{TlsClient, TlsError};
use quorate_server::config::DurationSetting;
use quorate_server::text;
use rustls::RootCertStore;
use rustls::crypto::ring;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;

use super::connection::Connection;

/// The bundles of public CAs on Debian, Red Hat, and macOS or Alpine.
const SYSTEM_CAS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The flags that describe the source.
#[derive(Args, Debug)]
pub(crate) struct SourceArguments {
    #[arg(help = "The source: redis://[USER:PASSWORD@]HOST[:PORT][/DB]; rediss:// uses TLS")]
    url: String,
    /// Only this database [default: the one in the URL, or else all]
    #[arg(long, value_name = "NUMBER")]
    db: Option<u32>,
    /// Password of the source; prefer the environment variable, which other users of the machine cannot read
    #[arg(long, env = "QUORATE_SOURCE_PASSWORD", hide_env_values = true, value_name = "PASSWORD")]
    #[arg(allow_hyphen_values = true)]
    source_password: Option<String>,
    /// File with the password of the source
    #[arg(long, value_name = "FILE")]
    source_password_file: Option<PathBuf>,
    /// Verify the source against this CA certificate (PEM) [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    source_ca: Option<PathBuf>,
    /// Client certificate for the source (PEM)
    #[arg(long, value_name = "FILE", requires = "source_key")]
    source_cert: Option<PathBuf>,
    /// Private key of that certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    source_key: Option<PathBuf>,
    /// Give up on a source that does not respond for this long
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    source_timeout: DurationSetting,
}

/// A validated source.
pub(crate) struct Source {
    pub(super) address: Endpoint,
    /// `None` for all databases.
    pub(super) database: Option<u32>,
    pub(super) tls: Option<TlsClient>,
    /// The arguments of `AUTH`, if any.
    credentials: Vec<Vec<u8>>,
    timeout: Duration,
}

struct Url {
    has_tls: bool,
    user: Vec<u8>,
    password: Option<Vec<u8>>,
    address: Endpoint,
    database: Option<u32>,
}

impl Url {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.trim().split_once("://")?;
        let has_tls = match scheme.to_ascii_lowercase().as_str() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return None,
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (host, database) = rest.split_once('/').unwrap_or((rest, ""));
        Some(Self {
            has_tls,
            user: percent_decode_str(user).collect(),
            password: (!password.is_empty()).then(|| percent_decode_str(password).collect()),
            address: host.parse().or_else(|_| format!("{host}:6379").parse()).ok()?,
            database: (!database.is_empty()).then(|| database.parse()).transpose().ok()?,
        })
    }
}

impl SourceArguments {
    /// Checks the flags, and reads their files.
    pub(crate) fn validate(&self) -> Result<Source, String> {
        let Url { has_tls, user, password, address, database } = Url::parse(&self.url).ok_or(
            "the source must be redis://[USER:PASSWORD@]HOST[:PORT][/DB], without a query; rediss:// uses TLS",
        )?;
        if database.zip(self.db).is_some_and(|(one, other)| one != other) {
            return Err("the URL and --db name different databases".into());
        }
        if !has_tls && (self.source_ca.is_some() || self.source_cert.is_some()) {
            return Err("--source-ca and --source-cert need a rediss:// URL".into());
        }
        let tls = has_tls.then(|| self.tls()).transpose().map_err(|error| error.to_string())?;
        // As in redis-cli, a user without any password is taken for the password.
        let (user, fallback) = (Some(user).filter(|user| !user.is_empty()), self.password()?);
        let credentials = user.into_iter().chain(password.or(fallback)).collect();
        Ok(Source { address, database: database.or(self.db), tls, credentials, timeout: self.source_timeout.0 })
    }

    fn password(&self) -> Result<Option<Vec<u8>>, String> {
        let read =
            |path: &Path| text::read(path).map_err(|error| format!("{} cannot be read: {error}", path.display()));
        let of_file = self.source_password_file.as_deref().map(read).transpose()?;
        let password = of_file.as_ref().or(self.source_password.as_ref());
        Ok(password.map(|password| password.trim_end_matches(['\r', '\n']).into()))
    }

    fn tls(&self) -> Result<TlsClient, TlsError> {
        let system = SYSTEM_CAS.into_iter().find(|path| Path::new(path).exists()).unwrap_or(SYSTEM_CAS[0]);
        let authority = self.source_ca.as_deref().unwrap_or_else(|| Path::new(system));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(tls::certificates(authority, "a certificate authority (--source-ca)")?);
        let builder = tls::client_builder(Arc::new(ring::default_provider()))?.with_root_certificates(roots);
        let config = if let (Some(certificate), Some(path)) = (&self.source_cert, &self.source_key) {
            let chain = tls::certificates(certificate, "a certificate (--source-cert)")?;
            let what = "an unencrypted private key (--source-key)";
            let key = PrivateKeyDer::from_pem_slice(&tls::pem(path, what)?);
            let key = key.map_err(|error| tls::unusable(path, what, &error))?;
            builder.with_client_auth_cert(chain, key).map_err(tls::unfit)?
        } else {
            builder.with_no_client_auth()
        };
        Ok(TlsClient::new(tls::connector(config)))
    }
}

impl Source {
    /// Connects to one of its servers, and authenticates.
    pub(super) async fn connect(&self, address: &Endpoint) -> io::Result<Connection> {
        let mut connection = Connection::open(address.as_ref(), self.tls.as_ref(), self.timeout).await?;
        let name: &[u8] = if self.credentials.is_empty() { b"PING" } else { b"AUTH" };
        let command: Vec<_> = [name].into_iter().chain(self.credentials.iter().map(Vec::as_slice)).collect();
        let hint = if self.tls.is_some() { "a client certificate, pass --source-cert" } else { "TLS, use rediss://" };
        let with_hint = |error| io::Error::other(format!("{error}; if it requires {hint}"));
        let Err(error) = connection.call(&command).await.map_err(with_hint)? else { return Ok(connection) };
        // The text of an error may repeat the arguments of its command.
        Err(io::Error::other(match error.split(' ').next().unwrap_or_default() {
            "NOAUTH" => "it requires a password: set QUORATE_SOURCE_PASSWORD (NOAUTH)".into(),
            "NOPERM" if self.credentials.is_empty() => return Ok(connection),
            code if code == "DENIED" || self.credentials.is_empty() => error,
            _ if error.contains("without any password") => "it has no password, but one was given".into(),
            code => format!("authentication failed: check the user and the password ({code})"),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_or_rejected() {
        for (text, expected) in [
            ("redis://cache", Some("false : cache:6379 None")),
            ("VALKEYS://[::1]/", Some("true : [::1]:6379 None")),
            ("rediss://a%3Ab:%ff%40@[::1]:7/15", Some(r"true a:b:\xff@ [::1]:7 Some(15)")),
            ("valkey://:p/@:#?@cache:7", Some("false :p/@:#? cache:7 None")),
            ("cache:6379", None),
            ("http://cache", None),
            ("redis://", None),
            ("redis://user:password", None),
            ("redis://cache/-1", None),
            ("redis://cache?db=1", None),
        ] {
            let found = Url::parse(text).map(|Url { has_tls, user, password, address, database }| {
                let login = [user, password.unwrap_or_default()].join(&b':');
                format!("{has_tls} {} {} {database:?}", login.escape_ascii(), address.as_ref())
            });
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
