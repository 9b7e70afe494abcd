//! An authorization server for OAUTHBEARER: issues signed tokens to clients, and publishes its key.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use serde_json::{Value, json};

use super::jwt::SigningKey;
use super::stopwatch;

/// The Java package of Kafka's classes for OAUTHBEARER.
pub const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";
/// The callback handler with which a listener verifies the tokens.
pub const VALIDATOR: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
/// The secret of every client.
pub const SECRET: &str = "secret";
/// The audience of the tokens.
pub const AUDIENCE: &str = "kafka";
/// The maximum size of a request body, in bytes.
const MAX_FORM: usize = 10_000;

/// The server. It runs until the program ends.
pub struct AuthorizationServer {
    /// The URL without a path.
    url: String,
    /// The number of tokens issued so far.
    tokens: Arc<AtomicU32>,
}

/// The state of the server's thread.
struct State {
    /// The published key set (JWKS), which has one key.
    keys: Value,
    signing: SigningKey,
    lifetime_seconds: u64,
    tokens: Arc<AtomicU32>,
}

impl AuthorizationServer {
    /// Starts a server whose tokens have this lifetime.
    ///
    /// # Errors
    /// No port is free.
    pub fn start(lifetime_seconds: u64) -> Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let (x, y) = key.der_bytes().get(1..).and_then(|point| point.split_at_checked(32)).context("key too short")?;
        let encoded = |part: &[u8]| URL_SAFE_NO_PAD.encode(part);
        let jwk = json!({"kty": "EC", "crv": "P-256", "kid": "one", "x": encoded(x), "y": encoded(y), "use": "sig"});
        let tokens = Arc::new(AtomicU32::new(0));
        let signing = SigningKey::Es256(key.serialize_der());
        let state = State { keys: json!({"keys": [jwk]}), signing, lifetime_seconds, tokens: Arc::clone(&tokens) };
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://localhost:{}", listener.local_addr()?.port());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if let Err(error) = state.respond(client) {
                    eprintln!("the authorization server cannot respond: {error:#}");
                }
            }
        });
        Ok(Self { url, tokens })
    }

    /// Returns the URL for `sasl.oauthbearer.token.endpoint.url`.
    pub fn token_url(&self) -> String {
        format!("{}/token", self.url)
    }

    /// Returns a URL that issues expired tokens.
    pub fn expired_token_url(&self) -> String {
        format!("{}/expired", self.url)
    }

    /// Returns the URL for `sasl.oauthbearer.jwks.endpoint.url`.
    pub fn keys_url(&self) -> String {
        format!("{}/keys", self.url)
    }

    /// Returns the number of tokens issued so far.
    pub fn tokens(&self) -> u32 {
        self.tokens.load(Ordering::Relaxed)
    }

    /// Returns the environment variables that allow Apache Kafka and its clients to open the URLs.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let option =
            format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={},{}", self.token_url(), self.keys_url());
        vec![("JDK_JAVA_OPTIONS", option)]
    }
}

impl State {
    fn respond(&self, mut client: TcpStream) -> Result<()> {
        let mut request = BufReader::new(client.try_clone()?);
        let (mut line, mut user, mut length) = (String::new(), None, 0);
        request.read_line(&mut line)?;
        let target = line.split(' ').nth(1).unwrap_or_default().to_owned();
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));
        loop {
            line.clear();
            request.read_line(&mut line)?;
            let Some((name, value)) = line.trim().split_once(": ") else { break };
            match name.to_lowercase().as_str() {
                "content-length" => length = value.parse::<usize>()?.min(MAX_FORM),
                "authorization" => user = self.user(value),
                _ => {}
            }
        }
        let mut form = vec![0; length];
        request.read_exact(&mut form)?;
        let user = user.or_else(|| asserted_user(&String::from_utf8_lossy(&form))).or_else(|| managed_identity(query));
        let (status, body) = match (path, user) {
            ("/keys", _) => ("200 OK", self.keys.clone()),
            (_, Some(user)) => {
                ("200 OK", json!({"access_token": self.token(&user, path == "/expired")?, "token_type": "Bearer"}))
            }
            (_, None) => ("401 Unauthorized", json!({"error": "invalid_client"})),
        };
        let body = body.to_string();
        let length = body.len();
        let head = format!("HTTP/1.1 {status}\r\ncontent-type: application/json\r\nconnection: close\r\n");
        Ok(write!(client, "{head}content-length: {length}\r\n\r\n{body}")?)
    }

    /// Returns the client id from a Basic `Authorization` header, or `None` if the secret is wrong.
    fn user(&self, authorization: &str) -> Option<String> {
        let pair = STANDARD.decode(authorization.strip_prefix("Basic ")?).ok()?;
        let (id, secret) = std::str::from_utf8(&pair).ok()?.split_once(':')?;
        (secret == SECRET).then(|| id.to_owned())
    }

    fn token(&self, user: &str, is_expired: bool) -> Result<String> {
        let issued = stopwatch::now_ms() / 1_000 - if is_expired { 10 * self.lifetime_seconds } else { 0 };
        let expires = issued + self.lifetime_seconds;
        let claims = json!({"sub": user, "client_id": user, "aud": AUDIENCE, "iat": issued, "exp": expires});
        self.tokens.fetch_add(1, Ordering::Relaxed);
        self.signing.sign(Some("one"), &claims)
    }
}

/// Returns the subject of the JWT assertion (RFC 7523) in `form`, the body of a token request. Returns `None` if the
/// assertion does not use RS256, or if the request has a scope. The signature is not verified: only the broker is under
/// test, and it never sees the assertion.
fn asserted_user(form: &str) -> Option<String> {
    let assertion = parameter(form, "assertion")?;
    let part = |at| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(assertion.split('.').nth(at)?).ok()?).ok();
    let (header, claims) = (part(0)?, part(1)?);
    let is_valid = header["alg"] == "RS256" && parameter(form, "scope").is_none();
    claims.get("sub")?.as_str().filter(|_| is_valid).map(str::to_owned)
}

/// Imitates Azure's instance metadata service. Returns the query's `client_id`, or `None` if a parameter is missing.
fn managed_identity(query: &str) -> Option<String> {
    parameter(query, "api-version").and(parameter(query, "resource"))?;
    parameter(query, "client_id").map(str::to_owned)
}

fn parameter<'a>(parameters: &'a str, name: &str) -> Option<&'a str> {
    parameters.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}
