//! Tokens that PyJWT has signed. `web/tests/sign-in.test.mjs` has those of jose, and the dashboard.

use std::fs;
use std::io::Read as _;
use std::io::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{has_python_module, python};
use crate::redis::client::socket;
use crate::redis::{eventual, open_ports, strong};
use crate::support::http::Response;
use crate::support::{Node, wait_until, write_file};

/// Signs each case, whose `key` names a key and whose `alg` and `header` override its defaults. A claim that is null is
/// left out. Prints the tokens and the public keys.
const SIGN: &str = r#"
import json, sys, time, jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
signer = jwt.PyJWS()
if "Ed25519" not in signer.get_algorithms():
    signer.register_algorithm("Ed25519", jwt.get_algorithm_by_name("EdDSA"))
curve = lambda: ec.generate_private_key(ec.SECP256R1())
keys = {"rsa": ("RS256", rsa.generate_private_key(65537, 2048)), "ec": ("ES256", curve()), "next": ("ES256", curve()),
        "ed": ("EdDSA", ed25519.Ed25519PrivateKey.generate())}
public = {name: {**jwt.get_algorithm_by_name(alg).to_jwk(key.public_key(), as_dict=True), "kid": name}
          for name, (alg, key) in keys.items()}
def sign(case):
    name = case.pop("key", "ec")
    alg, header = case.pop("alg", keys[name][0]), case.pop("header", {"kid": name})
    key = {"none": None, "HS256": public[name].get("n")}.get(alg, keys[name][1])
    claims = {"iss": "https://id.example.org", "aud": "quorate", "sub": "shop", "exp": time.time() + 600,
              "quorate_role": "write", **case}
    claims = {name: value for name, value in claims.items() if value is not None}
    return signer.encode(json.dumps(claims).encode(), key, alg, header)
print(json.dumps({"tokens": [sign(case) for case in json.loads(sys.argv[1])], "keys": public}))
"#;

struct Issuer {
    tokens: Vec<String>,
    keys: Value,
    root: TempDir,
}

impl Issuer {
    fn sign(cases: &[Value]) -> Self {
        let signed = python(SIGN, &[&json!(cases).to_string()]);
        let tokens = serde_json::from_value(signed["tokens"].clone()).expect("tokens");
        Self { tokens, keys: signed["keys"].clone(), root: tempfile::tempdir().expect("a directory") }
    }

    /// Writes a key set. It also has a key for encryption, and unusable ones, which must all be skipped.
    fn publish(&self, names: &[&str]) -> String {
        let others = [
            json!({ "kty": "RSA", "use": "enc", "alg": "RSA-OAEP", "n": "AQ", "e": "AQAB" }),
            json!({ "kty": "RSA", "n": "AQ", "e": "AQAB" }),
            json!({ "kty": "RSA", "e": "AQAB" }),
            json!({ "kid": 7 }),
            json!(null),
        ];
        let keys: Vec<_> = names.iter().map(|name| &self.keys[name]).chain(&others).collect();
        write_file(&self.root, "keys", &json!({ "keys": keys }).to_string())
    }

    fn start_node(&self) -> Node {
        let tokens = write_file(&self.root, "tokens", "admin admin-token-01234567890");
        let (keys, audit) = (self.publish(&["rsa", "ec", "ed"]), write_file(&self.root, "audit", ""));
        let mut node = Node::new(self.root.path(), "a", &["--tokens-file", &tokens, "--audit-log", &audit]);
        node.add_flags(&["--jwt-keys-file", &keys, "--jwt-issuer=https://id.example.org", "--jwt-audience=quorate"]);
        open_ports(&mut node);
        node.start_and_wait(&[]);
        node
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs()
}

fn send(node: &Node, token: &str, method: &str, path: &str) -> Response {
    let headers = [
        ("Authorization", &*format!("Bearer {token}")),
        ("Content-Type", "application/json"),
        ("Idempotency-Key", "once"),
    ];
    node.request(
        method,
        path,
        &headers[..if method == "PUT" { 3 } else { 1 }],
        if method == "PUT" { br#"{"value":1}"# } else { b"" },
    )
}

#[test]
fn a_token_is_accepted_or_rejected_alike_over_http_and_on_the_redis_ports() {
    if !has_python_module("jwt, cryptography") {
        return;
    }
    let (cases, reasons): (Vec<_>, Vec<_>) = [
        (json!({ "key": "rsa", "groups": vec!["0d3c5a52-8f0e-4b0b-9b8e-6f1f4f6f7a10"; 200] }), ""),
        (json!({ "key": "ed", "alg": "Ed25519" }), ""),
        (json!({ "quorate_role": ["offline_access", "read", "write"] }), ""),
        (json!({ "key": "ec", "aud": ["other", "quorate"], "nbf": now() + 20 }), ""),
        (json!({ "key": "ed", "header": { "typ": "at+jwt", "ver": 2 } }), ""),
        (json!({ "alg": "none" }), "RS256, ES256 or EdDSA"),
        (json!({ "key": "rsa", "alg": "HS256" }), "RS256, ES256 or EdDSA"),
        (json!({ "key": "rsa", "alg": "PS256" }), "RS256, ES256 or EdDSA"),
        (json!({ "key": "next" }), "none of this node's keys"),
        (json!({ "key": "next", "header": { "kid": "ec" } }), "none of this node's keys"),
        (json!({ "header": { "kid": "rsa" } }), "none of this node's keys"),
        (json!({ "header": { "crit": ["x"], "x": 1 } }), "crit"),
        (json!({ "iss": "https://id.example.org/" }), "--jwt-issuer"),
        (json!({ "iss": ["https://id.example.org"] }), "iss"),
        (json!({ "iss": null }), "iss"),
        (json!({ "aud": "other" }), "--jwt-audience"),
        (json!({ "aud": [] }), "aud"),
        (json!({ "aud": null }), "aud"),
        (json!({ "exp": now() - 31 }), "expired"),
        (json!({ "exp": "never" }), "exp"),
        (json!({ "exp": null }), "exp"),
        (json!({ "nbf": now() + 600 }), "nbf"),
        (json!({ "nbf": "soon" }), "nbf"),
        (json!({ "sub": "" }), "sub"),
        (json!({ "sub": null }), "sub"),
        (json!({ "quorate_role": "root" }), "quorate_role"),
        (json!({ "quorate_role": null }), "quorate_role"),
        (json!({ "quorate_prefixes": "shop:" }), "quorate_prefixes"),
        (json!({ "quorate_prefixes": [] }), "quorate_prefixes"),
        (json!({ "quorate_prefixes": ["a"], "quorate_role": "admin" }), "quorate_prefixes"),
    ]
    .into_iter()
    .unzip();
    let issuer = Issuer::sign(&cases);
    let node = issuer.start_node();
    for ((token, case), reason) in issuer.tokens.iter().zip(&cases).zip(reasons) {
        let response = send(&node, token, "GET", "/api/v1/whoami");
        let signed_in =
            [strong(&node), eventual(&node)].map(|mut client| client.run(&format!("AUTH {token}")) == "+OK");
        if reason.is_empty() {
            assert_eq!((&response.json()["name"], signed_in), (&json!("shop"), [true; 2]), "{case}: {response:?}");
            node.cli(&["put", "key", "1", "--token", token]).expect("the command line sends it");
        } else {
            assert!(response.status == 401 && response.message().contains(reason), "{case}: {}", response.message());
            assert_eq!(signed_in, [false; 2], "{case}");
        }
    }
}

#[test]
fn the_claims_decide_the_rights_and_the_subject_scopes_idempotency_keys() {
    if !has_python_module("jwt, cryptography") {
        return;
    }
    let limited = json!({ "quorate_prefixes": ["shop:"], "sub": "other" });
    let issuer = Issuer::sign(&[json!({}), json!({ "key": "ed" }), limited, json!({ "quorate_role": "read" })]);
    let (node, [first, refreshed, limited, reader]) = (issuer.start_node(), &issuer.tokens[..]) else { unreachable!() };
    let revision =
        |token| send(&node, token, "PUT", "/api/v1/strong/data/shop:1").json()["revision"].as_u64().expect("written");
    let written = revision(first);
    assert_eq!((revision(refreshed), revision(limited)), (written, written + 1));
    for (token, key) in [(limited, "cart:1"), (reader, "shop:1")] {
        assert_eq!(send(&node, token, "PUT", &format!("/api/v1/data/{key}")).status, 403, "{key}");
    }
    let audit = fs::read_to_string(node.flag("--audit-log")).expect("reads");
    assert!(audit.contains(r#""who":"other","role":"write""#) && !audit.contains("eyJ"), "{audit}");
}

#[test]
fn lines_of_the_tokens_file_give_rights_to_the_tokens_of_providers_until_they_are_removed() {
    if !has_python_module("jwt, cryptography") {
        return;
    }
    let keycloak = |roles: &[&str]| {
        json!({ "aud": ["quorate", "account"], "typ": "Bearer", "azp": "shop", "realm_access": { "roles": ["admin"] },
            "resource_access": { "quorate": { "roles": roles } } })
    };
    let entra =
        |roles: &[&str]| json!({ "ver": "2.0", "tid": "b9419818", "oid": "5e1f", "azp": "75db", "roles": roles });
    let kubernetes = |namespace: &str| {
        json!({ "aud": ["quorate"], "sub": format!("system:serviceaccount:{namespace}:api"),
            "kubernetes.io": { "namespace": namespace, "serviceaccount": { "name": "api", "uid": "14ee" } } })
    };
    let rules = "admin jwt resource_access.quorate.roles=operator
        read jwt roles=Store.Read
        read jwt scp=Store.Read
        write jwt roles=Shop.Write prefix=shop:
        write jwt roles=Cart%20Write prefix=cart:
        write jwt sub=system:serviceaccount:shop:api prefix=shop:
        read jwt kubernetes.io.namespace=reports";
    let (mut cases, expected): (Vec<_>, Vec<_>) = [
        (keycloak(&["operator"]), json!(["admin", null])),
        (keycloak(&["viewer"]), json!([null, null])),
        (entra(&["Store.Read"]), json!(["read", null])),
        (entra(&["Store.Read", "Shop.Write", "Cart Write"]), json!(["write", ["shop:", "cart:"]])),
        (kubernetes("shop"), json!(["write", ["shop:"]])),
        (kubernetes("reports"), json!(["read", null])),
        (kubernetes("other"), json!([null, null])),
        (json!({ "scp": "User.Read Store.Read" }), json!(["read", null])),
    ]
    .into_iter()
    .unzip();
    for case in &mut cases {
        case["key"] = "rsa".into();
        case["quorate_role"] = Value::Null;
    }
    let issuer = Issuer::sign(&cases);
    let node = issuer.start_node();
    let whoami = |token: &str| send(&node, token, "GET", "/api/v1/whoami");
    assert!(whoami(&issuer.tokens[4]).message().contains("write jwt sub=system:serviceaccount:shop:api"));
    write_file(&issuer.root, "tokens", &format!("admin admin-token-01234567890\n{rules}"));
    wait_until("the rules are loaded", || whoami(&issuer.tokens[0]).status == 200);
    for ((token, case), expected) in issuer.tokens.iter().zip(&cases).zip(expected) {
        let shown = whoami(token).json();
        assert_eq!(json!([shown["role"], shown["prefixes"]]), expected, "{case}");
    }
    let mut redis = strong(&node);
    assert_eq!(redis.run(&format!("AUTH {}", issuer.tokens[0])), "+OK");
    write_file(&issuer.root, "tokens", "admin admin-token-01234567890");
    wait_until("the rules are removed", || whoami(&issuer.tokens[0]).status == 401);
    assert!(redis.run("PING").starts_with("-NOAUTH"));
}

#[test]
fn expiry_and_key_removal_end_streams_and_connections_without_a_restart() {
    if !has_python_module("jwt, cryptography") {
        return;
    }
    let issuer = Issuer::sign(&[json!({}), json!({ "key": "next" })]);
    let (node, [old, new]) = (issuer.start_node(), &issuer.tokens[..]) else { unreachable!() };
    let is_revoked_after = |token: &str, cause: &dyn Fn()| {
        let (mut redis, mut stream, mut head) = (strong(&node), socket(node.port), [0; 12]);
        write!(stream, "GET /gossip/events HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n").expect("writes");
        stream.read_exact(&mut head).expect("reads");
        if redis.run(&format!("AUTH {token}")) != "+OK" || !head.ends_with(b"200") {
            return false;
        }
        cause();
        stream.read_to_end(&mut Vec::new()).expect("the stream ends");
        assert!(redis.run("PING").starts_with("-NOAUTH"));
        send(&node, token, "GET", "/api/v1/whoami").status == 401
    };
    assert!(is_revoked_after(old, &|| drop(issuer.publish(&["next"]))));
    assert_eq!(send(&node, new, "GET", "/api/v1/whoami").status, 200);
    write_file(&issuer.root, "keys", "{");
    node.wait_log("no JWT is accepted until it is corrected");
    assert_eq!(send(&node, new, "GET", "/api/v1/whoami").status, 401);
    issuer.publish(&["next"]);
    wait_until("it is corrected", || send(&node, new, "GET", "/api/v1/whoami").status == 200);

    assert!(is_revoked_after(new, &|| fs::remove_file(node.flag("--jwt-keys-file")).expect("removes")));
    issuer.publish(&["next"]);
    wait_until("it has returned", || send(&node, new, "GET", "/api/v1/whoami").status == 200);

    assert!(is_revoked_after(new, &|| drop(issuer.publish(&[]))), "no usable key is left");

    // On a busy machine a token may expire before it is used, so later ones last longer.
    let mut seconds = 2;
    wait_until("a token expires while it is in use", || {
        seconds *= 2;
        let brief = Issuer::sign(&[json!({ "exp": now() - 30 + seconds })]);
        fs::copy(brief.publish(&["ec"]), node.flag("--jwt-keys-file")).expect("copies");
        wait_until("the keys are reloaded", || {
            !send(&node, &brief.tokens[0], "GET", "/api/v1/whoami").message().contains("none of")
        });
        is_revoked_after(&brief.tokens[0], &|| ())
    });
}
