//! Logins with OAUTHBEARER: tokens without a signature on one listener, signed ones on another.

use std::path::Path;

use anyhow::{Context, Result};
use bytes::Bytes;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use serde_json::{Value, json};

use super::client::{Client, Step};
use super::requests::s;
use crate::kit::broker::Node;
use crate::kit::jwt::SigningKey;
use crate::kit::{Kind, Layout, port, stopwatch};

const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const UNSECURED_HANDLER: &str =
    "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";
const HANDLER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
/// An Apache Kafka broker creates a token for its own login. This JAAS option sets the subject of that token.
const LOGIN: &str = "unsecuredLoginStringClaim_sub=\"broker\"";
/// The message with which a client acknowledges the server's error challenge (RFC 7628).
const CONFIRMATION: &[u8] = b"\x01";

/// The initial SASL messages to send to each listener, as pairs of label and message.
struct Messages {
    unsecured: Vec<(String, String)>,
    signed: Vec<(String, String)>,
}

/// Creates a key pair, writes the public key to a file, and returns the private key.
///
/// # Errors
/// The file cannot be written.
pub fn create_key(keys: &Path) -> Result<SigningKey> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let (x, y) =
        key.der_bytes().get(1..).and_then(|point| point.split_at_checked(32)).context("the key is too short")?;
    let jwk = json!({"kty": "EC", "crv": "P-256", "kid": "one", "x": url(x), "y": url(y), "use": "sig"});
    let unknown = json!({"kty": "new", "kid": "two"});
    std::fs::write(keys, json!({"keys": [unknown, jwk]}).to_string())?;
    Ok(SigningKey::Es256(key.serialize_der()))
}

/// Creates the initial SASL messages. The times in their tokens are relative to now.
fn messages(signing: &SigningKey) -> Result<Messages> {
    let now = i64::try_from(stopwatch::now_ms())? / 1_000;
    let valid = json!({
        "sub": "alice", "iat": now - 100, "exp": now + 7_200, "aud": "kafka", "iss": "idp", "scope": ["read", "write"]
    });
    let changes = [
        ("valid", json!({})),
        ("a fractional expiry time", json!({"exp": now as f64 + 7_200.5})),
        ("expired", json!({"exp": now - 50})),
        ("expired a moment ago", json!({"exp": now - 10})),
        ("no expiry time", json!({"exp": null})),
        ("expires before it is issued", json!({"iat": now + 7_300})),
        ("issued in the future", json!({"iat": now + 3_600})),
        ("no issue time", json!({"iat": null})),
        ("an expiry time as text", json!({"exp": "7200"})),
        ("not valid yet", json!({"nbf": now + 3_600})),
        ("no user", json!({"sub": null})),
        ("an empty user", json!({"sub": " "})),
        ("a user with spaces", json!({"sub": " bob "})),
        ("a number as user", json!({"sub": 5})),
        ("another audience", json!({"aud": "x"})),
        ("several audiences", json!({"aud": ["x", "kafka"]})),
        ("no audience", json!({"aud": null})),
        ("another issuer", json!({"iss": "x"})),
        ("fewer scopes", json!({"scope": ["read"]})),
        ("a scope as text", json!({"scope": "read"})),
        ("no scope", json!({"scope": null})),
        ("a scope twice", json!({"scope": ["read", "read", "write"]})),
    ];
    let (mut unsecured, mut signed) = (Vec::new(), Vec::new());
    let unsigned_token =
        |claims: &Value| format!("{}.{}.", url(br#"{"alg":"none"}"#), url(claims.to_string().as_bytes()));
    for (label, change) in changes {
        let mut claims = valid.clone();
        for (name, value) in change.as_object().into_iter().flatten() {
            match value {
                Value::Null => _ = claims.as_object_mut().and_then(|claims| claims.remove(name)),
                value => claims[name] = value.clone(),
            }
        }
        unsecured.push((label.to_owned(), message(&unsigned_token(&claims))));
        signed.push((label.to_owned(), message(&signing.sign(Some("one"), &claims)?)));
    }
    let other = SigningKey::Es256(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?.serialize_der());
    let secret = SigningKey::Hs256(b"secret");
    for (label, token) in [
        ("no signature", unsigned_token(&valid)),
        ("another key", other.sign(Some("one"), &valid)?),
        ("another algorithm", secret.sign(Some("one"), &valid)?),
        ("an unknown key id", signing.sign(Some("new"), &valid)?),
        ("no key id", signing.sign(None, &valid)?),
        ("two parts", "a.b".to_owned()),
        ("garbage", "garbage".to_owned()),
    ] {
        signed.push((label.to_owned(), message(&token)));
    }
    for messages in [&mut unsecured, &mut signed] {
        let (_, valid) = messages.first().cloned().context("the list of messages is empty")?;
        for (label, message) in [
            ("the user as authorization id", valid.replace("n,,", "n,a=alice,")),
            ("another authorization id", valid.replace("n,,", "n,a=bob,")),
            ("extensions", valid.replace("auth=", "traceId=1 2\x01auth=")),
            ("an invalid extension", valid.replace("auth=", "trace1=1\x01auth=")),
            ("no authorization", "n,,\x01\x01".to_owned()),
            ("an acknowledgement without an error challenge", "\x01".to_owned()),
            ("an empty message", String::new()),
        ] {
            messages.push((label.to_owned(), message));
        }
    }
    Ok(Messages { unsecured, signed })
}

fn message(token: &str) -> String {
    format!("n,,\x01auth=Bearer {token}\x01\x01")
}

/// Encodes bytes as URL-safe Base64, without padding.
fn url(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

/// Starts a node, and attempts a login with each message.
///
/// # Errors
/// The node does not start.
pub fn run(kind: Kind, dir: &Path, layout: Layout, keys: &Path, signing: &SigningKey) -> Result<Vec<Step>> {
    let (unsecured, signed) = (port::free()?, port::free()?);
    let layout = layout
        .with_listener("UNSECURED", "SASL_PLAINTEXT", unsecured)
        .with_listener("SIGNED", "SASL_PLAINTEXT", signed)
        .with("sasl.enabled.mechanisms", "OAUTHBEARER")
        .with("connection.failed.authentication.delay.ms", "0")
        .with(
            "listener.name.unsecured.oauthbearer.sasl.jaas.config",
            &format!("{MODULE} required {LOGIN} unsecuredValidatorRequiredScope=\"read write\";"),
        )
        .with("listener.name.unsecured.oauthbearer.sasl.server.callback.handler.class", UNSECURED_HANDLER)
        .with("listener.name.signed.oauthbearer.sasl.jaas.config", &format!("{MODULE} required;"))
        .with("listener.name.signed.oauthbearer.sasl.server.callback.handler.class", HANDLER)
        .with("sasl.oauthbearer.jwks.endpoint.url", &format!("file://{}", keys.display()))
        .with("sasl.oauthbearer.expected.audience", "kafka,other")
        .with("sasl.oauthbearer.expected.issuer", "idp");
    let mut client = Client::new(Node::new(dir, layout)?.start(kind)?)?;
    // Create the tokens after the node has started, because the startup may be slow. The token labeled "expired a
    // moment ago" must reach the broker within 30 seconds of its expiry, which is the allowed clock skew.
    let messages = messages(signing)?;
    for (part, port, messages) in
        [("unsecured tokens", unsecured, &messages.unsecured), ("signed tokens", signed, &messages.signed)]
    {
        client.start_part(part);
        for (label, message) in messages {
            client.connect_to_port(port);
            client.send(label, 1, &SaslHandshakeRequest::default().with_mechanism(s("OAUTHBEARER")))?;
            let mut is_rejected = false;
            for auth_bytes in [message.as_bytes(), CONFIRMATION] {
                let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::copy_from_slice(auth_bytes));
                client.send_sorted(label, 2, &request, |it| {
                    is_rejected = !it.auth_bytes.is_empty();
                    // Round to minutes: the remaining lifetime depends on the time since the token was created.
                    it.session_lifetime_ms = (it.session_lifetime_ms + 30_000) / 60_000;
                })?;
                if !is_rejected {
                    break;
                }
            }
        }
    }
    Ok(client.take_steps())
}
