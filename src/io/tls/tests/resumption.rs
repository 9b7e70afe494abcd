//! Sessions that clients with a certificate resume.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use host::net::{Listener, SocketOptions, Stream};
use rcgen::{CertificateParams, KeyPair};
use rustls::{ClientConfig, HandshakeKind};
use tokio::io::AsyncReadExt as _;

use super::{P12, TRUST, config};
use crate::settings::{JavaProperties, Settings};
use crate::{PeerWait, ServerTls, client, expiry};

/// A server, and a client that it trusts. The client remembers its sessions.
struct Pair {
    server: ServerTls,
    client: Arc<ClientConfig>,
    is_http: bool,
}

impl Pair {
    /// The client's certificate is valid until `end`, in seconds since 1970.
    fn new(end: u64, protocol: &str, is_http: bool) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end);
        let (certificate, key) = (params.self_signed(&key).unwrap().pem(), key.serialize_pem());
        let server = config(&[
            P12[0],
            P12[1],
            ("ssl.client.auth", "required"),
            ("ssl.enabled.protocols", protocol),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", &certificate),
        ]);
        let client = config(&[
            TRUST[0],
            TRUST[1],
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", &key),
            ("ssl.keystore.certificate.chain", &certificate),
        ]);
        let settings = Settings { config: &client.load_full(), listener: "TLS" };
        let client = client::client_config(&settings, true, &JavaProperties::of_process()).unwrap();
        Self { server: ServerTls::new(&server, "TLS").unwrap(), client, is_http }
    }

    /// Returns the kind of the handshake, or the server's error.
    async fn log_in(&self) -> io::Result<HandshakeKind> {
        let listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), SocketOptions::default()).unwrap();
        let accept = async {
            let stream = listener.accept().await.unwrap();
            match self.is_http {
                true => self.server.accept_io(stream).await.map(|(_, certificate)| certificate),
                false => self.server.accept(stream, &PeerWait::default()).await.map(|stream| stream.certificate),
            }
        };
        let connect = async {
            let stream = Stream::connect(listener.local_addr().unwrap(), SocketOptions::default()).await.unwrap();
            let connector = tokio_rustls::TlsConnector::from(self.client.clone());
            let mut stream = connector.connect("localhost".try_into().unwrap(), stream.into_io()).await.ok()?;
            // Read until the server closes the connection, because TLS 1.3 sends its tickets after the handshake.
            let _ = stream.read(&mut [0]).await;
            stream.get_ref().1.handshake_kind()
        };
        let (certificate, kind) = tokio::join!(accept, connect);
        assert!(certificate?.is_some());
        Ok(kind.unwrap())
    }
}

async fn resumes_until_expiry(protocol: &str, is_http: bool) {
    let mut lifetime = 1;
    let (pair, end) = loop {
        let end = expiry::now() + lifetime;
        let pair = Pair::new(end, protocol, is_http);
        let kinds = [pair.log_in().await, pair.log_in().await, pair.log_in().await];
        // On a busy machine, the certificate may have expired too early for this check.
        if expiry::now() <= end {
            let expected = [HandshakeKind::Full, HandshakeKind::Resumed, HandshakeKind::Resumed];
            assert_eq!(kinds.map(Result::unwrap), expected, "{protocol} {is_http}");
            break (pair, end);
        }
        lifetime *= 2;
    };
    while expiry::now() <= end {
        host::task::sleep(Duration::from_millis(50)).await;
    }
    let error = pair.log_in().await.expect_err("an expired certificate should not log in");
    assert!(error.to_string().contains("Expired"), "{protocol} {is_http}: {error}");
}

#[tokio::test]
async fn a_session_is_resumed_only_until_the_clients_certificate_expires() {
    tokio::join!(
        resumes_until_expiry("TLSv1.2", false),
        resumes_until_expiry("TLSv1.3", false),
        resumes_until_expiry("TLSv1.2", true),
        resumes_until_expiry("TLSv1.3", true),
    );
}
