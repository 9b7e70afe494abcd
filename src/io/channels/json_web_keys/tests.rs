//! Tokens that OpenSSL has signed (`testdata/tokens.py`), and forgeries of them.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use config::preset;
use serde_json::json;

use super::*;

/// The key and the token of each algorithm.
fn samples() -> BTreeMap<String, (Value, String)> {
    let all: BTreeMap<String, Value> = serde_json::from_str(include_str!("../testdata/tokens.json")).unwrap();
    all.into_iter().map(|(name, it)| (name, (it["key"].clone(), it["token"].as_str().unwrap().to_owned()))).collect()
}

async fn verify(key: &Value, token: &str) -> Result<Claims, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"keys": [{"kty": "other"}, key]}).to_string()).unwrap();
    let endpoint = Endpoint { url: format!("file://{}", file.path().display()), ..Endpoint::default() };
    let (keys, source) = (JsonWebKeys::default(), KeySource { endpoint, refresh_ms: 0 });
    keys.prepare(&source, token).await;
    keys.verify(&source, token).map_err(|rejection| rejection.reason)
}

fn encode(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

#[tokio::test]
async fn a_token_is_accepted_only_as_it_was_signed() {
    let mut samples = samples();
    let (short_key, token) = samples.remove("short").unwrap();
    assert!(verify(&short_key, &token).await.is_err(), "an RSA key of 1024 bits is unsafe");
    assert_eq!(samples.len(), 13);
    for (name, (key, token)) in &samples {
        assert_eq!(verify(key, token).await.unwrap()["sub"], "alice", "{name}");
        let [header, claims, signature] = token.split('.').collect::<Vec<_>>()[..] else { panic!("{token}") };
        let zeros = "A".repeat(signature.len());
        for forged in [
            format!("{header}.{}.{signature}", encode(&json!({"sub": "admin"}))),
            format!("{header}.{claims}.{zeros}"),
            format!("{header}.{claims}."),
            format!("{}.{claims}.", encode(&json!({"alg": "none", "kid": "a"}))),
        ] {
            assert!(verify(key, &forged).await.is_err(), "{name}: {forged}");
        }
        for (other, _) in samples.values().filter(|(other, _)| other != key) {
            assert!(verify(other, token).await.is_err(), "{name} with {other}");
        }
    }
}

#[tokio::test]
async fn numbers_may_have_leading_zeros_and_padding() {
    for (name, fields) in [("RS256", ["n", "e"]), ("ES256", ["x", "y"]), ("ES512", ["x", "y"])] {
        let (mut key, token) = samples().remove(name).unwrap();
        for field in fields {
            let number = URL_SAFE_NO_PAD.decode(key[field].as_str().unwrap()).unwrap();
            key[field] = STANDARD.encode([&[0], &number[..]].concat()).into();
        }
        assert!(verify(&key, &token).await.is_ok(), "{key}");
        assert!(verify(&key, &token.replacen(".e", ".f", 1)).await.unwrap_err().contains("signature"), "{key}");
    }
}

#[tokio::test]
async fn a_key_verifies_only_what_it_is_meant_for() {
    let (key, token) = samples().remove("RS256").unwrap();
    for (field, value) in [("kid", json!("b")), ("alg", json!("PS256")), ("use", json!("enc")), ("key_ops", json!([]))]
    {
        let mut key = key.clone();
        key[field] = value;
        assert!(verify(&key, &token).await.unwrap_err().contains("has no key"), "{field}");
    }
    let signed_with = |secret: &Value, header: Value| {
        let signed = format!("{}.{}", encode(&header), encode(&json!({"sub": "admin"})));
        let secret = URL_SAFE_NO_PAD.decode(secret.as_str().unwrap()).unwrap();
        let signature = ring::hmac::sign(&ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &secret), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    };
    let (public, secret) = (&samples()["EdDSA"].0, &samples()["HS256"].0);
    assert!(verify(secret, &signed_with(&secret["k"], json!({"alg": "HS256"}))).await.is_ok());
    for (length, usage, is_accepted) in [(32, "sig", true), (31, "sig", false), (32, "other", false)] {
        let key = json!({"kty": "oct", "use": usage, "k": URL_SAFE_NO_PAD.encode(vec![7_u8; length])});
        let token = signed_with(&key["k"], json!({"alg": "HS256"}));
        assert_eq!(verify(&key, &token).await.is_ok(), is_accepted, "{key}");
    }
    assert!(verify(public, &signed_with(&public["x"], json!({"alg": "HS256"}))).await.is_err());
    assert!(verify(secret, &signed_with(&secret["k"], json!({"alg": "HS256", "crit": ["x"]}))).await.is_err());
}

#[tokio::test]
async fn keys_are_fetched_at_the_start_and_outlive_their_server() {
    let (key, token) = samples().remove("ES512").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/keys", listener.local_addr().unwrap());
    let serve = move || {
        for (status, body) in [(503, String::new()), (200, json!({"keys": [key]}).to_string())] {
            let (mut client, _) = listener.accept().unwrap();
            BufReader::new(&client).lines().find(|line| line.as_ref().unwrap().is_empty());
            write!(client, "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                .unwrap();
        }
    };
    let own = "listener.name.plaintext.oauthbearer.sasl";
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    let mut settings = preset::single_node();
    settings.extend([
        ("listener.security.protocol.map".into(), "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT".into()),
        ("sasl.enabled.mechanisms".into(), "OAUTHBEARER".into()),
        ("sasl.oauthbearer.jwks.endpoint.url".into(), url),
        ("sasl.oauthbearer.allow.unverified.issuer".into(), "true".into()),
        (format!("{own}.jaas.config"), "x.OAuthBearerLoginModule required;".into()),
        (format!("{own}.server.callback.handler.class"), handler.into()),
    ]);
    let config = NodeConfig::from_settings(settings).unwrap();
    let Some(TokenRules::Signed(source, _)) = SaslListener::new(&config, "PLAINTEXT").unwrap().token_rules else {
        panic!("the tokens should be signed");
    };
    assert!(JsonWebKeys::new(&config, true).0.lock().is_empty(), "the controller listener has no OAUTHBEARER");
    let keys = JsonWebKeys::new(&config, false);
    host::task::blocking(serve).await.unwrap();
    let is_accepted = async {
        while keys.verify(&source, &token).is_err() {
            host::task::sleep(Duration::from_millis(10)).await;
        }
    };
    host::task::timeout(Duration::from_secs(60), is_accepted).await.unwrap();
}

#[tokio::test]
async fn only_a_registered_algorithm_restricts_a_key() {
    for (sample, name, is_accepted) in [
        ("RS256", "RSA", true),
        ("RS256", "", true),
        ("ES256", "EC", true),
        ("EdDSA", "Ed25519", true),
        ("RS256", "RSA-OAEP", false),
    ] {
        let (mut key, token) = samples().remove(sample).unwrap();
        key["alg"] = name.into();
        assert_eq!(verify(&key, &token).await.is_ok(), is_accepted, "{name}");
    }
}

#[tokio::test]
async fn a_listener_has_an_outage_until_its_current_source_has_given_a_key() {
    let dir = tempfile::tempdir().unwrap();
    let with_file = |name: &str| {
        let text = format!(
            "listeners=PLAINTEXT://127.0.0.1:0,LATE://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LATE:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             sasl.enabled.mechanisms=OAUTHBEARER\n\
             listener.name.late.oauthbearer.sasl.jaas.config=x.OAuthBearerLoginModule required \
             oauth.valid.issuer.uri=i oauth.jwks.endpoint.uri=\"file:{}\";",
            dir.path().join(name).display()
        );
        let mut settings = preset::single_node();
        settings.extend(config::parse_properties(&text).unwrap());
        NodeConfig::from_settings(settings).unwrap()
    };
    let outages = || host::troubles::lasting().iter().filter(|it| it.subject == "LATE").count();
    let keys = JsonWebKeys::new(&with_file("absent"), false);
    assert_eq!(outages(), 1);

    let config = with_file("keys");
    keys.configure(&config, false);
    let (_, source) = key_sources(&config).remove(0);
    let (key, token) = samples().remove("HS256").unwrap();
    for (listed, expected) in [(json!([{"kty": "other"}]), 1), (json!([key]), 0), (json!([]), 0)] {
        std::fs::write(dir.path().join("keys"), json!({"keys": listed}).to_string()).unwrap();
        keys.prepare(&source, &token).await;
        assert_eq!(outages(), expected, "{listed}");
    }
}
