//! The client side of TLS, for connections to the listeners of other nodes.

use std::io;
use std::sync::Arc;

use host::net::Stream;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use crate::reload::{Loaded, Reloading};
use crate::settings::Settings;
use crate::{SharedConfig, TlsError, TlsStream, stores, stream, verifier};

/// The TLS configuration for outgoing connections: the trust store, and the certificate that this node presents.
#[derive(Clone, Debug)]
pub struct ClientTls(Arc<Reloading<ClientConfig>>);

impl ClientTls {
    /// Reads the `ssl.*` settings for a listener, and its key store and trust store.
    ///
    /// # Errors
    /// An `ssl.*` setting is missing or invalid, or the key store or trust store cannot be read.
    pub fn new(config: &SharedConfig, listener: &str) -> Result<Self, TlsError> {
        Reloading::new(config, listener, read).map(Self)
    }

    /// Performs the handshake with a node. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the certificate is not trusted.
    pub async fn connect(&self, stream: Stream, host: &str) -> io::Result<TlsStream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connection = ClientConnection::new(self.0.current().await, name).map_err(io::Error::other)?;
        stream::handshake(stream, connection.into()).await
    }
}

fn read(settings: &Settings<'_>) -> Result<Loaded<ClientConfig>, TlsError> {
    let trusted = stores::trusted(settings)?;
    let trusted = trusted.ok_or_else(|| settings.invalid("there is no ssl.truststore.location"))?;
    let checks_names = settings.text("ssl.endpoint.identification.algorithm").is_some_and(|it| !it.is_empty());
    let provider = settings.provider()?;
    let builder =
        ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&settings.protocols()?)?;
    let verifier = verifier::of_servers(trusted, checks_names, provider.clone())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let entry = stores::key_entry(settings)?;
    let certificate = entry.as_ref().and_then(|entry| entry.chain.first().cloned());
    let tls = match entry {
        Some(entry) => {
            let resolver = entry.into_resolver(&provider)?;
            builder.with_client_cert_resolver(resolver)
        }
        None => builder.with_no_client_auth(),
    };
    Ok(Loaded { tls: Arc::new(tls), certificate })
}
