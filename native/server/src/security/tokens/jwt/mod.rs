//! JSON Web Tokens as clients' access tokens (RFC 7515, RFC 7519, RFC 8725). They never authenticate a peer.

mod claims;
mod keys;

use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quick_cache::sync::Cache;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::sync::watch;

pub(super) use self::claims::Rule;
pub(crate) use self::claims::Verified;
use self::keys::{Algorithm, Key, KeySet};
use crate::config::JwtSettings;
use crate::process::reload::{self, Reload};
use crate::{epoch, text};

/// The number of tokens whose signature is not checked again. A check costs as much as a whole request.
const VERIFIED_MAX: usize = 1_024;
/// The longest sleep until an expiry, because the wall clock may jump.
const SLEEP_MAX: Duration = Duration::from_secs(10);

/// The fields of a token's header that matter. Keys that it names or carries are never used.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

/// Verifies tokens with the current keys of a file.
#[derive(Debug)]
pub(crate) struct Jwt {
    settings: JwtSettings,
    set: watch::Sender<Arc<KeySet>>,
    /// Verified tokens by the hash of their text.
    verified: Cache<[u8; 32], Arc<Verified>>,
}

impl Jwt {
    /// Loads the keys, and reloads them on change until the result is dropped. Must be called inside a tokio runtime.
    pub(crate) fn watch(settings: JwtSettings) -> Result<Arc<Self>, String> {
        let jwt = Self { settings, set: watch::Sender::default(), verified: Cache::new(VERIFIED_MAX) };
        let set = jwt.parse(fs::read(&jwt.settings.keys_file))?;
        if set.keys.is_empty() {
            let lack = "it has no signature key for RS256, ES256 or EdDSA: add the issuer's public key";
            return Err(jwt.invalid_file(set.skipped.first().map_or(lack, String::as_str)));
        }
        jwt.replace(set);
        let jwt = Arc::new(jwt);
        tokio::spawn(reload::follow(Arc::downgrade(&jwt)));
        Ok(jwt)
    }

    fn parse(&self, content: io::Result<Vec<u8>>) -> Result<KeySet, String> {
        let content = content.map_err(|error| self.invalid_file(&error.to_string()))?;
        let text = text::decode(&content).map_err(|error| error.to_string());
        text.and_then(|text| keys::parse(&text)).map_err(|reason| self.invalid_file(&reason))
    }

    /// Returns true if the set has changed.
    fn replace(&self, set: KeySet) -> bool {
        if **self.set.borrow() == set {
            return false;
        }
        for reason in &set.skipped {
            tracing::warn!("skipping a key of {}: {reason}", self.settings.keys_file.display());
        }
        self.set.send_replace(set.into());
        true
    }

    fn invalid_file(&self, reason: &str) -> String {
        format!("the JWT keys file {} cannot be used: {reason}", self.settings.keys_file.display())
    }

    /// Returns the content of a token with this hash, or the reason for its rejection.
    pub(super) fn verify(&self, text: &str, hash: [u8; 32]) -> Result<Arc<Verified>, String> {
        if let Some(verified) = self.verified.get(&hash).filter(|verified| self.is_valid(verified)) {
            return Ok(verified);
        }
        quorate_client::raw::check_token(text)?;
        let verified = Arc::new(self.decode(text)?);
        self.verified.insert(hash, verified.clone());
        Ok(verified)
    }

    /// Checks the signature, and only then reads the claims.
    fn decode(&self, text: &str) -> Result<Verified, String> {
        const MALFORMED: &str = "it is malformed";
        const UNSUPPORTED: &str = "its header must be JSON, with the alg RS256, ES256 or EdDSA";
        let (signed, signature) = text.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let header: Header = decode_json(header).ok_or(UNSUPPORTED)?;
        let algorithm = Algorithm::named(&header.alg).ok_or(UNSUPPORTED)?;
        if header.crit.is_some() {
            return Err("it has an unsupported crit header".into());
        }
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| MALFORMED)?;
        let set = self.set.borrow().clone();
        let is_candidate = |key: &&Key| match (&key.id, &header.kid) {
            (Some(id), Some(wanted)) => id == wanted,
            // An ID is optional, and only narrows the search (RFC 7515, 4.1.4). The signature decides.
            (None, _) | (_, None) => true,
        };
        let mut candidates = set.keys.iter().filter(is_candidate).map(|key| &key.public);
        let key = candidates.find(|key| key.has_signed(algorithm, signed.as_bytes(), &signature));
        let key = key.ok_or("none of this node's keys has signed it; check --jwt-keys-file")?;
        Verified::new(decode_json(claims).ok_or(MALFORMED)?, key.clone(), &self.settings)
    }

    pub(super) fn is_valid(&self, verified: &Verified) -> bool {
        is_valid(verified, &self.set.borrow())
    }

    /// Returns once a token has expired, or its key is removed.
    pub(super) fn until_invalid(&self, verified: Arc<Verified>) -> impl Future<Output = ()> + Send + use<> {
        let mut set = self.set.subscribe();
        async move {
            while is_valid(&verified, &set.borrow_and_update()) {
                let left = Duration::from_millis(verified.until_ms.saturating_sub(epoch::now_ms()));
                // Without a sender the node has stopped.
                if let Ok(Err(_)) = tokio::time::timeout(left.min(SLEEP_MAX), set.changed()).await {
                    return;
                }
            }
        }
    }
}

impl Reload for Jwt {
    fn reload(&self) -> Result<Option<String>, String> {
        let content = match fs::read(&self.settings.keys_file) {
            Err(error) if !reload::is_withdrawn(&error) => {
                return Err(reload::unchanged(self.invalid_file(&error.to_string())));
            }
            content => content,
        };
        match self.parse(content) {
            Ok(set) => {
                let change = format!("reloaded the JWT keys file: {} keys", set.keys.len());
                Ok(self.replace(set).then_some(change))
            }
            // The edit that has damaged the file may have removed a key.
            Err(problem) => {
                self.replace(KeySet::default());
                Err(format!("{problem}; no JWT is accepted until it is corrected"))
            }
        }
    }
}

fn is_valid(verified: &Verified, set: &KeySet) -> bool {
    epoch::now_ms() < verified.until_ms && set.keys.iter().any(|key| key.public == verified.key)
}

fn decode_json<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}
