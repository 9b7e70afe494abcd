//! SASL exchanges, tokens with their key sets, and HTTP requests.

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use security::{Mechanism, SaslClient};
use serde_json::{Value, json};

use super::{Seeds, joined, selected};
use crate::kit::jwt::SigningKey;

const SECRET: &[u8] = &[7; 32];

fn claims() -> Value {
    let (issued, expires) = (1_600_000_000, 1_800_000_000);
    json!({"sub": "alice", "iss": "issuer", "aud": ["kafka"], "scope": ["a", "b"], "jti": "1",
        "iat": issued, "nbf": issued, "exp": expires})
}

fn unsigned_token() -> String {
    format!("{}.{}.", BASE64.encode(r#"{"alg":"none"}"#), BASE64.encode(claims().to_string()))
}

pub fn sasl_exchanges() -> Seeds {
    let mut seeds = Seeds::new();
    for (selector, mechanism) in (0..).zip(Mechanism::ALL) {
        let mut add = |name: &str, messages: &[Vec<u8>]| {
            seeds.push((format!("{name}-{}", mechanism.name()), selected(selector, &joined(messages))));
        };
        let client = |password: &str| SaslClient::new(mechanism, "alice".into(), password.into(), "client".into());
        match mechanism {
            Mechanism::Plain => add("valid", &[client("secret").first_token()]),
            Mechanism::Scram(_) => {
                add("valid", &scram_messages(client("secret")));
                add("valid-token", &scram_messages(client("secret").with_delegation_token()));
                add("escaped", &[b"n,a=a=2Cb=3D,n=a=2Cb=3D,r=1".to_vec()]);
            }
            Mechanism::OAuthBearer => {
                add("valid", &[client(&unsigned_token()).first_token()]);
                add("rejected", &[b"n,a=a=2Cb,\x01traceId=1\x01auth=Bearer a.b.c\x01\x01".to_vec(), vec![1]]);
            }
            Mechanism::Gssapi => {}
        }
    }
    seeds
}

fn scram_messages(mut client: SaslClient) -> Vec<Vec<u8>> {
    let first = client.first_token();
    let last = client.respond(b"r=clientserver,s=c2FsdA==,i=4096").ok().flatten();
    vec![first, last.unwrap_or_default()]
}

pub fn tokens() -> Result<Seeds> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let (x, y) = key.public_key_raw()[1..].split_at(32);
    let number = |bytes: usize| BASE64.encode(vec![0xc1; bytes]);
    let curve = |name: &str, x: String, y: String| json!({"keys": [{"kty": "EC", "crv": name, "x": x, "y": y}]});
    let secret =
        json!({"keys": [{"kty": "oct", "kid": "1", "alg": "HS256", "use": "sig", "k": BASE64.encode(SECRET)}]});
    let rsa = json!({"keys": [{"kty": "RSA", "key_ops": ["verify"], "n": number(256), "e": "AQAB"}]});
    let forged = |algorithm: &str, bytes: usize| {
        let header = BASE64.encode(json!({"alg": algorithm}).to_string());
        format!("{header}.{}.{}", BASE64.encode(claims().to_string()), BASE64.encode(vec![1; bytes]))
    };
    let on_p256 = SigningKey::Es256(key.serialize_der()).sign(None, &claims())?;
    let cases = [
        ("valid-ES256", curve("P-256", BASE64.encode(x), BASE64.encode(y)), on_p256),
        ("valid-HS256", secret, SigningKey::Hs256(SECRET).sign(Some("1"), &claims())?),
        ("valid-unsigned", json!({}), unsigned_token()),
        ("forged-RS256", rsa.clone(), forged("RS256", 256)),
        ("forged-PS384", rsa, forged("PS384", 256)),
        ("forged-ES384", curve("P-384", number(48), number(48)), forged("ES384", 96)),
        ("forged-ES512", curve("P-521", number(66), number(66)), forged("ES512", 132)),
        ("forged-EdDSA", json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": number(32)}]}), forged("EdDSA", 64)),
    ];
    let response = json!({"access_token": unsigned_token()}).to_string();
    let mut seeds = vec![("valid-encoded".to_owned(), joined(&[response, unsigned_token()]))];
    for (name, key_set, token) in cases {
        let mut parts = vec![key_set.to_string().into_bytes()];
        for part in token.split('.') {
            parts.push(BASE64.decode(part)?);
        }
        seeds.push((name.to_owned(), joined(&parts)));
    }
    Ok(seeds)
}

pub fn http_requests() -> Seeds {
    let requests = [
        ("valid-get", "GET /metrics?a=%41+b HTTP/1.1\nHost: localhost:8080\nAccept-Encoding: gzip\n\n"),
        ("valid-pipelined", "HEAD / HTTP/1.1\nHost: [::1]\n\nGET /?next=/a HTTP/1.0\nAccept: text/html\n\n"),
        ("valid-password", "GET / HTTP/1.1\nAuthorization: Basic YWxpY2U6c2VjcmV0\nCookie: a=b; next=/c\n\n"),
        ("valid-form", "POST /form HTTP/1.1\nHost: a\nOrigin: https://a\nContent-Length: 11\n\nnext=%2F&a="),
        (
            "valid-chunked",
            "POST /form HTTP/1.1\nSec-Fetch-Site: same-origin\nExpect: 100-continue\nTransfer-Encoding: chunked\n\n\
             3\na=b\n0\n\n",
        ),
        ("other-site", "POST /form HTTP/1.1\nHost: a\nX-Forwarded-Host: b, c\nOrigin: http://d\nContent-Length: 0\n\n"),
        ("other-method", "PUT http://a/b HTTP/1.1\nConnection: close\n\n"),
    ];
    requests.map(|(name, text)| (name.to_owned(), text.replace('\n', "\r\n").into_bytes())).into()
}
