//! Handshakes and transfers between client and server, with key stores written by OpenSSL and Java 17's `keytool`.

pub(crate) mod forms;
mod paths;
mod renewal;
mod resumption;

use std::io::IoSlice;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::BytesMut;
use config::{NodeConfig, preset};
use host::net::{Listener, Shutdown, SocketOptions, Stream};

use crate::*;

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/");
const TRUST: [(&str, &str); 2] = [("ssl.truststore.location", "trust.p12"), ("ssl.truststore.password", "changeit")];
const P12: [(&str, &str); 2] = [("ssl.keystore.location", "broker.p12"), ("ssl.keystore.password", "changeit")];

/// Returns a configuration of the listener `TLS`. The values of `*.location` keys are relative to [`STORES`].
fn config(settings: &[(&str, &str)]) -> SharedConfig {
    let mut all = preset::single_node();
    all.insert("listener.security.protocol.map".into(), "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,TLS:SSL".into());
    for (key, value) in settings {
        let is_file = key.ends_with(".location");
        let value = if is_file { Path::new(STORES).join(value).display().to_string() } else { (*value).to_owned() };
        all.insert(format!("listener.name.tls.{key}"), value);
    }
    Arc::new(ArcSwap::from_pointee(NodeConfig::from_settings(all).unwrap()))
}

async fn connect(
    server: &ServerTls,
    client: &ClientTls,
    host: &str,
) -> (std::io::Result<TlsStream>, std::io::Result<TlsStream>) {
    let listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), SocketOptions::default()).unwrap();
    let address = listener.local_addr().unwrap();
    let accept = async { server.accept(listener.accept().await.unwrap(), &crate::PeerWait::default()).await };
    let connect =
        async { client.connect(Stream::connect(address, SocketOptions::default()).await.unwrap(), host).await };
    tokio::join!(accept, connect)
}

/// Returns the server's and the client's side of a new connection.
pub(crate) async fn connected_pair() -> (TlsStream, TlsStream) {
    let server = ServerTls::new(&config(&P12), "TLS").unwrap();
    let client = ClientTls::new(&config(&TRUST), "TLS").unwrap();
    let (server, client) = connect(&server, &client, "localhost").await;
    (server.unwrap(), client.unwrap())
}

#[tokio::test]
async fn key_stores_of_each_format_have_the_same_certificate() {
    let client = ClientTls::new(&config(&TRUST), "TLS").unwrap();
    for settings in [
        &P12[..],
        &[P12[1], ("ssl.keystore.location", "broker.jks"), ("ssl.key.password", "changekey")],
        &[("ssl.keystore.type", "PEM"), ("ssl.keystore.location", "broker.pem"), ("ssl.key.password", "pemkey")],
    ] {
        let server = ServerTls::new(&config(settings), "TLS").unwrap();
        let (server, client) = connect(&server, &client, "localhost").await;
        assert_eq!(server.unwrap().certificate, None);
        let certificate = client.unwrap().certificate.unwrap();
        assert_eq!(certificate, std::fs::read(format!("{STORES}broker.der")).unwrap());
        // Expect the subject in the format of Java's `X500Principal.getName`.
        let name =
            "CN=broker\\, 1,OU=a\\+b,O=Org,L=Zurich,ST=ZH,C=CH,1.2.840.113549.1.9.1=#16066140622e6368,UID=u1,DC=ch";
        assert_eq!(distinguished_name(&certificate).unwrap(), name);
    }
}

#[test]
fn invalid_configurations_are_rejected() {
    for (settings, reason) in [
        (&[][..], "there is no ssl.keystore.location"),
        (&[P12[0]], "key store password is not specified"),
        (&[P12[1]], "key store is not specified"),
        (&[P12[0], ("ssl.keystore.password", "wrong")], "broker.p12: "),
        (&[P12[1], ("ssl.keystore.location", "broker.jks")], "password of the private key is incorrect"),
        (&[("ssl.keystore.password", "wrong"), ("ssl.keystore.location", "broker.jks")], "tampered with"),
        (&[("ssl.keystore.type", "PEM"), ("ssl.keystore.location", "broker.pem")], "no ssl.key.password"),
        (&[P12[1], ("ssl.keystore.location", "missing")], "No such file"),
        (&[P12[0], P12[1], ("ssl.enabled.protocols", "TLSv1")], "ssl.enabled.protocols"),
        (&[P12[0], P12[1], TRUST[1], ("ssl.client.auth", "required")], "trust store is not specified"),
        (&[P12[1], ("ssl.keystore.location", "broker.pem")], "is not a JKS, JCEKS or DER-encoded PKCS#12 file"),
    ] {
        let error = ServerTls::new(&config(settings), "TLS").unwrap_err().to_string();
        assert!(error.starts_with("listener TLS: ") && error.contains(reason), "{settings:?}: {error}");
    }
}

#[test]
fn a_dynamic_config_cannot_ask_for_certificates_without_a_trust_store() {
    let running = crate::reload::Reloading::shared(&config(&P12), "TLS", crate::loaded::Roles::SERVER).unwrap();
    for client_auth in ["requested", "required"] {
        let asks = ("ssl.client.auth", client_auth);
        let error = running.validate(&config(&[P12[0], P12[1], asks]).load()).unwrap_err().to_string();
        assert!(error.contains("listener.name.tls.ssl.truststore.location=FILE"), "{error}");
        crate::check_client_trust(&config(&[asks, TRUST[0], TRUST[1]]).load(), "TLS").unwrap();
    }
}

#[tokio::test]
async fn certificates_are_required_and_verified() {
    let jks = [("ssl.truststore.location", "trust.jks"), TRUST[1]];
    let required = config(&[P12[0], P12[1], jks[0], jks[1], ("ssl.client.auth", "required")]);
    let server = ServerTls::new(&required, "TLS").unwrap();
    let with_certificate = ClientTls::new(&config(&[P12[0], P12[1], jks[0], jks[1]]), "TLS").unwrap();
    let (accepted, connected) = connect(&server, &with_certificate, "127.0.0.1").await;
    assert!(accepted.unwrap().certificate.is_some());
    connected.unwrap();
    let without_certificate = ClientTls::new(&config(&TRUST), "TLS").unwrap();
    assert!(connect(&server, &without_certificate, "localhost").await.0.is_err());

    // The client must reject an untrusted certificate, even one for the right host name.
    let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let (key, chain) = (other.signing_key.serialize_pem(), other.cert.pem());
    let pem = [("ssl.keystore.type", "PEM"), ("ssl.keystore.key", &key), ("ssl.keystore.certificate.chain", &chain)];
    let other = ServerTls::new(&config(&pem), "TLS").unwrap();
    let (_, error) = connect(&other, &without_certificate, "localhost").await;
    assert!(error.unwrap_err().to_string().contains("invalid peer certificate"));

    let server = ServerTls::new(&config(&P12), "TLS").unwrap();
    assert!(connect(&server, &without_certificate, "other.host").await.1.is_err());
    let any_name = config(&[TRUST[0], TRUST[1], ("ssl.endpoint.identification.algorithm", "")]);
    connect(&server, &ClientTls::new(&any_name, "TLS").unwrap(), "other.host").await.1.unwrap();
}

#[tokio::test]
async fn close_notify_ends_the_stream_while_the_tcp_connection_is_open() {
    let server = ServerTls::new(&config(&P12), "TLS").unwrap();
    let client = ClientTls::new(&config(&TRUST), "TLS").unwrap();
    let (server, client) = connect(&server, &client, "localhost").await;
    let (mut server, client) = (server.unwrap(), client.unwrap());
    client.write.close_notify();
    client.write.send_raw(b"bytes after the end").await;
    assert_eq!(server.read.read(&mut BytesMut::with_capacity(10)).await.unwrap(), 0);
    server.read.readable().await.unwrap();
    assert_eq!(server.read.read(&mut BytesMut::with_capacity(10)).await.unwrap(), 0);
}

#[tokio::test]
async fn large_transfers_arrive_intact_in_both_directions() {
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        let protocol = ("ssl.enabled.protocols", protocol);
        let server = ServerTls::new(&config(&[P12[0], P12[1], protocol]), "TLS").unwrap();
        let client = ClientTls::new(&config(&TRUST), "TLS").unwrap();
        let (server, client) = connect(&server, &client, "localhost").await;
        let (server, client) = (server.unwrap(), client.unwrap());
        let content: Vec<u8> = (0..3_000_000u32).map(|i| (i ^ i >> 9) as u8).collect();
        let send = |write: WriteHalf| {
            let content = &content;
            async move {
                let mut rest = &content[..];
                while !rest.is_empty() {
                    let (one, other) = rest.split_at(rest.len() / 3);
                    rest = &rest[write.write_vectored(&[IoSlice::new(one), IoSlice::new(other)]).await.unwrap()..];
                }
                write.shutdown(Shutdown::Write);
                write
            }
        };
        let receive = |mut read: ReadHalf| async move {
            let mut received = BytesMut::new();
            loop {
                read.readable().await.unwrap();
                received.reserve(10_000);
                if read.read(&mut received).await.unwrap() == 0 {
                    return received;
                }
            }
        };
        let (_one, _other, up, down) =
            tokio::join!(send(server.write), send(client.write), receive(server.read), receive(client.read));
        assert!(up == content && down == content, "{protocol:?}");
    }
}

/// Writes a self-signed certificate with this common name, and its key, to a PEM file. Returns the certificate.
fn write_certificate(path: &Path, name: &str) -> Vec<u8> {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    let certificate = params.self_signed(&key).unwrap();
    std::fs::write(path, key.serialize_pem() + &certificate.pem()).unwrap();
    certificate.der().to_vec()
}

#[tokio::test]
async fn a_changed_certificate_is_used_without_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (server_file, trusted) = (dir.path().join("server.pem"), dir.path().join("trusted.pem"));
    let old = write_certificate(&server_file, "broker");
    let config = |kind: &str, path: &Path| {
        let mut all = preset::single_node();
        all.insert("listener.security.protocol.map".into(), "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,TLS:SSL".into());
        all.insert(format!("listener.name.tls.ssl.{kind}.type"), "PEM".into());
        all.insert(format!("listener.name.tls.ssl.{kind}.location"), path.display().to_string());
        Arc::new(ArcSwap::from_pointee(NodeConfig::from_settings(all).unwrap()))
    };
    let server = ServerTls::new(&config("keystore", &server_file), "TLS").unwrap();
    let presented_certificate = async || {
        std::fs::copy(&server_file, &trusted).unwrap();
        host::task::sleep(std::time::Duration::from_millis(1_100)).await;
        let client = ClientTls::new(&config("truststore", &trusted), "TLS").unwrap();
        let (_, connected) = connect(&server, &client, "localhost").await;
        connected.map(|stream| stream.certificate.unwrap())
    };
    assert_eq!(presented_certificate().await.unwrap(), old);
    let new = write_certificate(&server_file, "broker");
    assert_eq!(presented_certificate().await.unwrap(), new);
    // Write a certificate with a different distinguished name. The server should reject it and keep the previous
    // certificate. The handshake should then fail, because the client trusts only the new certificate.
    write_certificate(&server_file, "somebody else");
    assert!(presented_certificate().await.is_err());
}

#[tokio::test]
async fn the_host_is_matched_against_the_common_name_if_a_certificate_has_no_dns_names() {
    let distrusting = ClientTls::new(&config(&TRUST), "TLS").unwrap();
    for (common_name, alternative_name, host, is_accepted) in [
        ("Broker.test", None, "broker.test", true),
        ("broker.test", None, "other.test", false),
        ("broker.test", Some("10.0.0.1"), "broker.test", true),
        ("broker.test", Some("other.test"), "broker.test", false),
        ("*.kafka.test", None, "a.kafka.test", true),
        ("*.kafka.test", None, "a.b.kafka.test", false),
        ("127.0.0.1", None, "127.0.0.1", false),
    ] {
        let key = rcgen::KeyPair::generate().unwrap();
        let names: Vec<String> = alternative_name.into_iter().map(str::to_owned).collect();
        let mut params = rcgen::CertificateParams::new(names).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
        let (chain, key) = (params.self_signed(&key).unwrap().pem(), key.serialize_pem());
        let both = config(&[
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", key.as_str()),
            ("ssl.keystore.certificate.chain", chain.as_str()),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", chain.as_str()),
        ]);
        let (server, client) = (ServerTls::new(&both, "TLS").unwrap(), ClientTls::new(&both, "TLS").unwrap());
        assert_eq!(connect(&server, &client, host).await.1.is_ok(), is_accepted, "{common_name} for {host}");
        assert!(connect(&server, &distrusting, host).await.1.is_err(), "an untrusted certificate should be rejected");
    }
}
