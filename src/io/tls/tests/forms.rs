//! The less usual keys, certificates and stores that Java accepts (`testdata/forms/generate.sh`), with their forgeries.

use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, SignatureScheme};

use super::*;
use crate::settings::{JavaProperties, Settings, SslSettings};

const ACCEPTED: [&str; 13] = [
    "p521",
    "p521-sha256",
    "p384-sha512",
    "p256-sha512",
    "ed25519",
    "pss-signature",
    "pss-long-salt",
    "pss-key",
    "pss-key-sha384",
    "version1",
    "marked-ca",
    "any-usage",
    "critical-policies",
];
const SEVERAL: [(&str, &str); 2] = [("ssl.keystore.password", "changeit"), ("ssl.key.password", "changekey")];

pub(crate) fn text(form: &str) -> String {
    std::fs::read_to_string(format!("{STORES}forms/{form}.pem")).unwrap()
}

/// Returns the certificate of the form's root CA.
pub(crate) fn root(form: &str) -> String {
    let text = text(form);
    text[text.rfind("-----BEGIN").unwrap()..].to_owned()
}

fn chain(form: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(text(form).as_bytes()).map(Result::unwrap).collect()
}

/// Returns the settings of a node that has this form's key, and trusts only its root.
pub(crate) fn node(form: &str, more: &[(&str, &str)]) -> SharedConfig {
    let own = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.location", &format!("forms/{form}.pem")),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &root(form)),
        ("ssl.client.auth", "required"),
    ];
    config(&[&own, more].concat())
}

/// Returns the certificates that the server and the client have received.
async fn exchange(server: &SharedConfig, client: &SharedConfig, host: &str) -> std::io::Result<[Vec<u8>; 2]> {
    let (server, client) = (ServerTls::new(server, "TLS").unwrap(), ClientTls::new(client, "TLS").unwrap());
    let (server, client) = connect(&server, &client, host).await;
    Ok([server?, client?].map(|stream| stream.certificate.unwrap_or_default()))
}

/// Verifies a chain as a client's and as a server's, at the start of a year.
fn verify(trusted: &CertificateDer<'static>, chain: &[CertificateDer<'_>], year: u64) -> Result<(), String> {
    let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_556_952));
    let as_client = verifier::of_clients(vec![trusted.clone()], true).verify_client_cert(&chain[0], &chain[1..], now);
    assert_eq!(verifier::check_server(vec![trusted.clone()], chain, now).is_ok(), as_client.is_ok());
    as_client.map(drop).map_err(|error| error.to_string())
}

#[tokio::test]
async fn each_form_identifies_clients_and_servers() {
    for form in ACCEPTED {
        for protocol in ["TLSv1.3", "TLSv1.2"] {
            let node = node(form, &[("ssl.enabled.protocols", protocol)]);
            let received = exchange(&node, &node, "localhost").await;
            if protocol == "TLSv1.2" && form.starts_with("pss-key") {
                assert!(received.is_err(), "the manual says that {form} needs TLS 1.3");
                continue;
            }
            let received = received.unwrap_or_else(|error| panic!("{form} with {protocol}: {error}"));
            assert_eq!(received, [(); 2].map(|()| chain(form)[0].to_vec()), "{form}");
        }
        assert!(exchange(&node(form, &[]), &node(form, &[]), "other.test").await.is_err(), "{form}");
    }
}

#[test]
fn no_form_is_accepted_if_it_is_changed_expired_or_from_another_ca() {
    let changed = |certificate: &CertificateDer<'_>, at: usize| {
        let mut bytes = certificate.to_vec();
        bytes[at] ^= 1;
        CertificateDer::from(bytes)
    };
    for form in ACCEPTED {
        let chain = chain(form);
        let root = chain.last().unwrap();
        assert_eq!(verify(root, &chain, 2030), Ok(()), "{form}");
        assert!(verify(root, &chain, 2121).unwrap_err().contains("expired"), "{form}");
        assert!(verify(root, &chain, 2019).unwrap_err().contains("not valid yet"), "{form}");
        assert!(verify(&chain[0], &chain, 2121).is_err(), "{form} should expire in the trust store too");
        let name = chain[0].windows(9).position(|bytes| bytes == b"localhost").unwrap();
        let signatures = (0..chain.len() - 1).map(|link| (link, chain[link].len() - 1));
        for (link, at) in signatures.chain([(0, name)]) {
            let mut forged = chain.clone();
            forged[link] = changed(&chain[link], at);
            assert!(verify(root, &forged, 2030).unwrap_err().contains("BadSignature"), "{form}: {link}, {at}");
        }
        // A CA with the same name and another key.
        let key = x509::Fields::parse(root).unwrap().key_info.value();
        let end_of_key = root.windows(key.len()).position(|bytes| bytes == key).unwrap() + key.len();
        assert!(verify(&changed(root, end_of_key - 10), &chain, 2030).is_err(), "{form}");
    }
}

#[test]
fn no_byte_of_a_certificate_can_be_changed() {
    // This includes the extensions that rustls does not get to see. The genuine certificate is sent along.
    for form in ["version1", "marked-ca", "any-usage"] {
        let chain = chain(form);
        for at in 0..chain[0].len() {
            let mut forged = chain[0].to_vec();
            forged[at] ^= 1;
            assert!(verify(&chain[1], &[forged.into(), chain[0].clone()], 2030).is_err(), "{form}: {at}");
        }
    }
}

/// Signs something other than the handshake.
#[derive(Debug)]
struct Impostor<T>(T);

impl rustls::sign::SigningKey for Impostor<Arc<CertifiedKey>> {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn rustls::sign::Signer>> {
        Some(Box::new(Impostor(self.0.key.choose_scheme(offered)?)))
    }

    fn algorithm(&self) -> rustls::SignatureAlgorithm {
        self.0.key.algorithm()
    }
}

impl rustls::sign::Signer for Impostor<Box<dyn rustls::sign::Signer>> {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        self.0.sign(b"an earlier handshake")
    }

    fn scheme(&self) -> SignatureScheme {
        self.0.scheme()
    }
}

/// Performs a handshake in memory.
fn handshake(server: ServerConfig, client: ClientConfig) -> Result<(), rustls::Error> {
    let mut sender: rustls::Connection = ClientConnection::new(client.into(), "localhost".try_into().unwrap())?.into();
    let mut receiver: rustls::Connection = ServerConnection::new(server.into())?.into();
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut bytes = Vec::new();
        while sender.wants_write() {
            sender.write_tls(&mut bytes).unwrap();
        }
        let mut unread = &bytes[..];
        while !unread.is_empty() {
            receiver.read_tls(&mut unread).unwrap();
            receiver.process_new_packets()?;
        }
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

fn client_of(node: &SharedConfig) -> ClientConfig {
    let settings = Settings { config: &node.load_full(), listener: "TLS" };
    Arc::unwrap_or_clone(client::client_config(&settings, true, &JavaProperties::default()).unwrap())
}

pub(crate) fn server_of(node: &SharedConfig) -> ServerConfig {
    let stores = loaded::Stores::read(&node.load_full(), "TLS", loaded::Roles::SERVER).unwrap();
    stores.server().unwrap()
}

#[test]
fn a_certificate_is_useless_without_its_key() {
    let tls12 = ["p521", "version1", "pss-signature"].map(|form| (form, "TLSv1.2"));
    let tls13 = ["p521", "version1", "pss-signature", "pss-key", "ed25519"].map(|form| (form, "TLSv1.3"));
    for (form, protocol) in tls12.into_iter().chain(tls13) {
        let node = node(form, &[("ssl.enabled.protocols", protocol)]);
        let (server, client) = (server_of(&node), client_of(&node));
        let own = client.client_auth_cert_resolver.resolve(&[], &[]).unwrap();
        let impostor = Arc::new(SingleCertAndKey::from(CertifiedKey::new(own.cert.clone(), Arc::new(Impostor(own)))));
        let (mut false_server, mut false_client) = (server.clone(), client.clone());
        (false_server.cert_resolver, false_client.client_auth_cert_resolver) = (impostor.clone(), impostor);
        for refused in [handshake(server, false_client), handshake(false_server, client)] {
            assert_eq!(refused, Err(rustls::CertificateError::BadSignature.into()), "{form} with {protocol}");
        }
    }
}

#[test]
fn a_client_can_exchange_keys_on_p521() {
    let node = node("version1", &[]);
    let mut provider = Settings { config: &node.load_full(), listener: "TLS" }.provider().unwrap();
    provider.kx_groups = vec![&own_keys::KeyExchange];
    let server = ServerConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions().unwrap();
    let server = server.with_no_client_auth().with_cert_resolver(server_of(&node).cert_resolver);
    assert_eq!(handshake(server, client_of(&node)), Ok(()));
    let started = rustls::crypto::SupportedKxGroup::start(&own_keys::KeyExchange).unwrap();
    assert!(started.complete(&[4; 133]).is_err(), "the point is not on the curve");
}

#[test]
fn an_unsafe_peer_is_rejected_with_the_reason() {
    for (form, reason) in [
        ("sha1", "signed with SHA-1"),
        ("rsa1024", "fewer than 2048 bits"),
        ("short-issuer", "CN=short-ca may not issue the peer's certificate: its RSA key has fewer than 2048 bits"),
        ("version1-issuer", "CN=old-intermediate may not issue the peer's certificate: it is not a CA"),
        ("secp256k1", "named curves"),
    ] {
        let chain = chain(form);
        let error = verify(chain.last().unwrap(), &chain, 2030).unwrap_err();
        assert!(error.contains(reason), "{form}: {error}");
    }
}

#[test]
fn an_unusable_key_is_refused_with_listener_file_and_reason() {
    for (form, reason) in [("rsa1024", "fewer than 2048 bits"), ("rsa2560", "2560 bits"), ("secp256k1", "named curves")]
    {
        let error = ServerTls::new(&node(form, &[]), "TLS").unwrap_err().to_string();
        assert!(error.starts_with(&format!("listener TLS: {STORES}forms/{form}.pem: ")), "{error}");
        assert!(error.contains(reason), "{error}");
    }
    for (key, certificate) in [("version1", "marked-ca"), ("pss-key", "pss-signature"), ("version1", "p521")] {
        let error = inline(&text(key), certificate, "").unwrap_err().to_string();
        assert!(error.contains("does not belong to the first certificate"), "{key}: {error}");
    }
}

/// Loads the first block of `key` with the certificates of a form.
fn inline(key: &str, form: &str, password: &str) -> Result<ServerTls, TlsError> {
    let (text, start) = (text(form), "-----BEGIN CERTIFICATE");
    let settings = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", key.split(start).next().unwrap()),
        ("ssl.keystore.certificate.chain", &text[text.find(start).unwrap()..]),
        ("ssl.key.password", password),
    ];
    ServerTls::new(&config(&settings), "TLS")
}

#[test]
fn a_pem_key_may_have_any_encryption_of_java() {
    let keys = std::fs::read_to_string(format!("{STORES}forms/encrypted-keys.txt")).unwrap();
    assert_eq!(keys.split('#').skip(1).count(), 9);
    for key in keys.split('#').skip(1) {
        inline(key, "version1", "changekey").unwrap_or_else(|error| panic!("{key}: {error}"));
        let error = inline(key, "version1", "wrong").unwrap_err().to_string();
        assert_eq!(error, "listener TLS: ssl.keystore.key: the password of the private key is incorrect", "{key}");
    }
}

#[tokio::test]
async fn a_store_may_have_several_keys_with_a_password_of_their_own() {
    for file in ["forms/several.jceks", "forms/several.pkcs12"] {
        let own = [SEVERAL[0], SEVERAL[1], ("ssl.keystore.location", file)];
        let trust = [("ssl.truststore.location", "forms/several.jceks"), TRUST[1]];
        let several = config(&[&own[..], &trust].concat());
        for (form, suite) in [("p521", "ECDSA"), ("pss-signature", "RSA")] {
            let expected = chain(form)[0].to_vec();
            // A client chooses by the CAs that the server trusts, and a server by what the client can verify.
            assert_eq!(exchange(&node(form, &[]), &several, "localhost").await.unwrap()[0], expected, "{file}");
            let suite = format!("TLS_ECDHE_{suite}_WITH_AES_128_GCM_SHA256");
            let client = node(form, &[("ssl.enabled.protocols", "TLSv1.2"), ("ssl.cipher.suites", &suite)]);
            assert_eq!(exchange(&several, &client, "localhost").await.unwrap()[1], expected, "{file}");
        }
        let damaged = tempfile::NamedTempFile::new().unwrap();
        let mut bytes = std::fs::read(format!("{STORES}{file}")).unwrap();
        bytes[500] ^= 1;
        std::fs::write(&damaged, bytes).unwrap();
        for (wrong, reason) in [
            (("ssl.key.password", "wrong"), "password of the private key is incorrect"),
            (("ssl.keystore.password", "wrong"), "tampered with"),
            (("ssl.keystore.location", damaged.path().to_str().unwrap()), "tampered with"),
        ] {
            let error = ServerTls::new(&config(&[&own[..], &[wrong]].concat()), "TLS").unwrap_err().to_string();
            assert!(error.contains(reason), "{file} with {wrong:?}: {error}");
        }
    }
}

#[test]
fn a_system_property_replaces_the_default_trust_store() {
    let trusted = |settings: &[(&str, &str)], options: &str| {
        let settings = Settings { config: &config(settings).load_full(), listener: "TLS" };
        stores::trusted_by_default(&settings, &JavaProperties(options.to_owned())).map_err(|error| error.to_string())
    };
    let property = format!("-Djavax.net.ssl.trustStore={STORES}forms/several.jceks");
    let certificates = trusted(&[], &property).unwrap();
    assert!(certificates.len() == 6 && certificates.contains(&chain("p521")[1]));
    // A mistake must not lead to the system's CAs.
    assert!(
        trusted(&[], &format!("{property} -Djavax.net.ssl.trustStorePassword=x")).unwrap_err().contains("tampered")
    );
    assert!(trusted(&[], &format!("{property}.absent")).unwrap_err().contains("No such file"));
    assert!(trusted(&[TRUST[1]], "").unwrap_err().contains("trust store is not specified"));
}
