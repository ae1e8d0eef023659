//! The public keys of a JSON Web Key Set (RFC 7517), and signature checks with ring, which TLS already needs.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, signature};
use ring::signature::{ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256};
use ring::signature::{RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

/// Most usable keys in a set. A token without a key ID is checked against each.
const KEYS_MAX: usize = 100;

/// Verifies signatures for `jsonwebtoken`. A node signs nothing.
pub(super) static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(Verifier(*algorithm, key.clone()))),
    key_utils: KeyUtils::new_unimplemented(),
};

/// A key, which verifies only its one algorithm (RFC 8725, 3.1).
#[derive(Debug)]
pub(super) struct Key {
    pub(super) id: Option<String>,
    pub(super) algorithm: Algorithm,
    pub(super) public: DecodingKey,
    /// Identifies the key across reloads.
    pub(super) fingerprint: [u8; 32],
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Jwk>,
}

#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    crv: Option<String>,
    alg: Option<String>,
    r#use: Option<String>,
    key_ops: Option<Vec<String>>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
    d: Option<String>,
}

/// Parses a key set. Keys for other algorithms or for encryption are skipped, as issuers publish them in the same set.
pub(super) fn parse(text: &str) -> Result<Vec<Key>, String> {
    let set: KeySet = serde_json::from_str(text).map_err(|error| {
        // The parser's message could quote a private key.
        format!(r#"expected a JSON Web Key Set, {{"keys": [{{"kty": ..}}, ..]}} (line {})"#, error.line())
    })?;
    let numbered = set.keys.iter().zip(1..);
    let keys = numbered.filter_map(|(jwk, number)| jwk.key().map_err(|why| format!("key {number} {why}")).transpose());
    match keys.collect::<Result<Vec<_>, _>>()? {
        keys if keys.len() > KEYS_MAX => Err(format!("it has more than {KEYS_MAX} keys: remove the retired ones")),
        keys => Ok(keys),
    }
}

impl Jwk {
    fn key(&self) -> Result<Option<Key>, String> {
        if self.d.is_some() {
            return Err("is a private key: give nodes only the public one".into());
        }
        let (algorithm, names): (_, &[&str]) = match (&*self.kty, self.crv.as_deref()) {
            ("RSA", _) => (Algorithm::RS256, &["RS256"]),
            ("EC", Some("P-256")) => (Algorithm::ES256, &["ES256"]),
            ("OKP", Some("Ed25519")) => (Algorithm::EdDSA, &["EdDSA", "Ed25519"]),
            _ => return Ok(None),
        };
        let verifies = self.alg.as_deref().is_none_or(|name| names.contains(&name))
            && self.r#use.as_deref().is_none_or(|purpose| purpose == "sig")
            && self.key_ops.as_ref().is_none_or(|operations| operations.iter().any(|name| name == "verify"));
        if !verifies {
            return Ok(None);
        }
        let (public, material) = self.public_key(algorithm)?;
        let fingerprint = Sha256::digest(material).into();
        Ok(Some(Key { id: self.kid.clone(), algorithm, public, fingerprint }))
    }

    fn public_key(&self, algorithm: Algorithm) -> Result<(DecodingKey, Vec<u8>), String> {
        if algorithm == Algorithm::RS256 {
            let (modulus, exponent) = (number(&self.n, "n")?, number(&self.e, "e")?);
            if !(256..=1_024).contains(&modulus.len()) {
                return Err(format!("has {} bits, but an RSA key needs 2048 to 8192", modulus.len() * 8));
            }
            return Ok((DecodingKey::from_rsa_raw_components(&modulus, &exponent), [modulus, exponent].concat()));
        }
        if algorithm == Algorithm::ES256 {
            // An uncompressed point (SEC 1). Some libraries omit the leading zeros of a coordinate.
            let point = [vec![4], padded(number(&self.x, "x")?)?, padded(number(&self.y, "y")?)?].concat();
            return Ok((DecodingKey::from_ec_der(&point), point));
        }
        let point = padded(number(&self.x, "x")?)?;
        Ok((DecodingKey::from_ed_der(&point), point))
    }
}

/// Decodes a field, without its leading zeros.
fn number(field: &Option<String>, name: &str) -> Result<Vec<u8>, String> {
    let bytes = field.as_ref().and_then(|text| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok());
    let digits: Vec<u8> = bytes.into_iter().flatten().skip_while(|byte| *byte == 0).collect();
    if digits.is_empty() { Err(format!("needs the field {name} in Base64url")) } else { Ok(digits) }
}

fn padded(digits: Vec<u8>) -> Result<Vec<u8>, String> {
    let zeros = 32_usize.checked_sub(digits.len()).ok_or("has a coordinate of more than 32 bytes")?;
    Ok([vec![0; zeros], digits].concat())
}

struct Verifier(Algorithm, DecodingKey);

impl signature::Verifier<Vec<u8>> for Verifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let checked = match (self.0, self.1.kind()) {
            (Algorithm::RS256, DecodingKeyKind::RsaModulusExponent { n, e }) => {
                RsaPublicKeyComponents { n, e }.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
            }
            (Algorithm::ES256, DecodingKeyKind::SecretOrDer(point)) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(message, signature)
            }
            (Algorithm::EdDSA, DecodingKeyKind::SecretOrDer(point)) => {
                UnparsedPublicKey::new(&ED25519, point).verify(message, signature)
            }
            _ => Err(ring::error::Unspecified),
        };
        checked.map_err(|_| signature::Error::new())
    }
}

impl JwtVerifier for Verifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
