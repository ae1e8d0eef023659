//! JSON Web Tokens as clients' access tokens (RFC 7519, RFC 8725). They never authenticate a peer.

mod keys;

use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::{Algorithm, Validation};
use quick_cache::sync::Cache;
use serde_json::{Map, Value};
use tokio::sync::watch;

use self::keys::Key;
use super::{Grant, Prefixes, Role, Source, Token};
use crate::config::JwtSettings;
use crate::process::reload::{self, Reload};
use crate::{epoch, text};

/// The tolerated difference between the clocks of the issuer and this node, in seconds.
const LEEWAY_S: u64 = 30;
/// The longest subject, in bytes.
const SUBJECT_BYTES_MAX: usize = 256;
/// The number of tokens whose signature is not checked again. A check costs as much as a whole request.
const VERIFIED_MAX: usize = 1_024;
/// The longest sleep until an expiry, because the wall clock may jump.
const SLEEP_MAX: Duration = Duration::from_secs(10);

/// What a verified token depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    /// The fingerprint of the key that signed it.
    key: [u8; 32],
    /// The expiry time including the leeway, in milliseconds since the Unix epoch.
    until_ms: u64,
}

impl Validity {
    fn holds(self, keys: &[Key]) -> bool {
        epoch::now_ms() < self.until_ms && keys.iter().any(|key| key.fingerprint == self.key)
    }
}

/// Verifies tokens with the current keys of a file.
#[derive(Debug)]
pub(crate) struct Jwt {
    settings: JwtSettings,
    keys: watch::Sender<Arc<[Key]>>,
    /// Verified tokens by the hash of their text.
    verified: Cache<[u8; 32], Token>,
}

impl Jwt {
    /// Loads the keys, and reloads them on change until the result is dropped. Must be called inside a tokio runtime.
    pub(crate) fn watch(settings: JwtSettings) -> Result<Arc<Self>, String> {
        // It fails only if it is installed already.
        let _ = keys::PROVIDER.install_default();
        let jwt = Self { settings, keys: watch::Sender::default(), verified: Cache::new(VERIFIED_MAX) };
        jwt.reload()?;
        // Later, an empty set revokes all tokens.
        if jwt.keys.borrow().is_empty() {
            return Err(
                jwt.invalid_file("it has no signature key for RS256, ES256 or EdDSA: add the issuer's public key")
            );
        }
        let jwt = Arc::new(jwt);
        tokio::spawn(reload::follow(Arc::downgrade(&jwt)));
        Ok(jwt)
    }

    fn invalid_file(&self, reason: &str) -> String {
        format!("the JWT keys file {} cannot be used: {reason}", self.settings.keys_file.display())
    }

    /// Returns the token for a text with this hash, or the reason for its rejection.
    pub(super) fn verify(&self, text: &str, hash: [u8; 32]) -> Result<Token, String> {
        let is_current = |token: &Token| matches!(token.source, Source::Jwt(validity) if self.is_valid(validity));
        if let Some(token) = self.verified.get(&hash).filter(is_current) {
            return Ok(token);
        }
        quorate_client::raw::check_token(text)?;
        let (claims, key) = self.decode(text)?;
        let token = Some(token_of(&claims, key)?).filter(is_current).ok_or(EXPIRED)?;
        self.verified.insert(hash, token.clone());
        Ok(token)
    }

    /// Checks the signature and the registered claims. Returns all claims, and the fingerprint of the key.
    fn decode(&self, text: &str) -> Result<(Map<String, Value>, [u8; 32]), String> {
        let is_supported = |algorithm| matches!(algorithm, Algorithm::RS256 | Algorithm::ES256 | Algorithm::EdDSA);
        let header = jsonwebtoken::decode_header(text).ok().filter(|header| is_supported(header.alg));
        let header = header.ok_or("its header must be JSON, with the alg RS256, ES256 or EdDSA")?;
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&self.settings.issuer]);
        validation.set_audience(&[&self.settings.audience]);
        validation.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
        (validation.leeway, validation.validate_nbf) = (LEEWAY_S, true);
        let keys = self.keys.borrow().clone();
        let has_id = |key: &Key| key.id.as_ref().zip(header.kid.as_ref()).is_none_or(|(id, wanted)| id == wanted);
        for key in keys.iter().filter(|key| key.algorithm == header.alg && has_id(key)) {
            match jsonwebtoken::decode(text, &key.public, &validation) {
                Ok(data) => return Ok((data.claims, key.fingerprint)),
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {}
                Err(error) => return Err(describe(&error)),
            }
        }
        Err("none of this node's keys has signed it; check --jwt-keys-file".into())
    }

    pub(super) fn is_valid(&self, validity: Validity) -> bool {
        validity.holds(&self.keys.borrow())
    }

    /// Returns once a token has expired, or its key is removed.
    pub(super) fn until_invalid(&self, validity: Validity) -> impl Future<Output = ()> + Send + use<> {
        let mut keys = self.keys.subscribe();
        async move {
            while validity.holds(&keys.borrow_and_update()) {
                let left = Duration::from_millis(validity.until_ms.saturating_sub(epoch::now_ms()));
                // Without a sender the node has stopped.
                if let Ok(Err(_)) = tokio::time::timeout(left.min(SLEEP_MAX), keys.changed()).await {
                    return;
                }
            }
        }
    }
}

impl Reload for Jwt {
    fn reload(&self) -> Result<Option<String>, String> {
        let text = text::read(&self.settings.keys_file).map_err(|error| error.to_string());
        let fresh = text.and_then(|text| keys::parse(&text)).map_err(|reason| self.invalid_file(&reason))?;
        let identity = |key: &Key| (key.id.clone(), key.fingerprint);
        if self.keys.borrow().iter().map(identity).eq(fresh.iter().map(identity)) {
            return Ok(None);
        }
        let change = format!("reloaded the JWT keys file: {} keys", fresh.len());
        self.keys.send_replace(fresh.into());
        Ok(Some(change))
    }
}

const EXPIRED: &str = "it has expired; get a new one";

fn describe(error: &Error) -> String {
    match error.kind() {
        ErrorKind::ExpiredSignature => EXPIRED.into(),
        ErrorKind::ImmatureSignature => "its nbf claim is in the future; check the clocks".into(),
        ErrorKind::InvalidIssuer => "its iss claim differs from --jwt-issuer".into(),
        ErrorKind::InvalidAudience => "its aud claim does not contain --jwt-audience".into(),
        ErrorKind::MissingRequiredClaim(name) | ErrorKind::InvalidClaimFormat(name) => {
            format!("it needs a valid {name} claim")
        }
        _ => "it is malformed, or has an unsupported crit header".into(),
    }
}

fn token_of(claims: &Map<String, Value>, key: [u8; 32]) -> Result<Token, String> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    text("iss").ok_or("its iss claim must be a string")?;
    let name = text("sub").filter(|name| (1..=SUBJECT_BYTES_MAX).contains(&name.len()));
    let name = name.ok_or_else(|| format!("its sub claim must have 1 to {SUBJECT_BYTES_MAX} bytes"))?;
    let role = text("quorate_role").and_then(Role::named);
    let role = role.ok_or("it needs the claim quorate_role, with read, write or admin")?;
    let prefixes = claims.get("quorate_prefixes").map(prefixes_of).transpose()?;
    if role == Role::Admin && prefixes.is_some() {
        return Err("the admin role covers the whole cluster, and cannot have quorate_prefixes".into());
    }
    let expiry_s = claims.get("exp").and_then(Value::as_f64).unwrap_or(0.0);
    let until_ms = ((expiry_s * 1_000.0) as u64).saturating_add(LEEWAY_S * 1_000);
    Ok(Token { source: Source::Jwt(Validity { key, until_ms }), name: name.into(), grant: Grant { role, prefixes } })
}

fn prefixes_of(claim: &Value) -> Result<Prefixes, &'static str> {
    let prefix = |item: &Value| item.as_str().filter(|text| !text.is_empty()).map(String::from);
    let list = claim.as_array().filter(|list| !list.is_empty()).and_then(|list| list.iter().map(prefix).collect());
    list.map(Prefixes)
        .ok_or("its quorate_prefixes must list one or more key prefixes; omit the claim to allow all keys")
}
