//! The client side of TLS, for connections to the listeners of other nodes.

use std::io;
use std::sync::Arc;

use host::net::Stream;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use crate::own_keys::KeyExchange;
use crate::reload::{Loaded, Reloading};
use crate::settings::{JavaProperties, Settings, SslSettings};
use crate::{SharedConfig, TlsError, TlsStream, stores, stream, verifier};

/// The TLS configuration for outgoing connections: the trust store, and the certificate that this node presents.
#[derive(Clone, Debug)]
pub struct ClientTls(Arc<Reloading<ClientConfig>>);

impl ClientTls {
    /// Reads the `ssl.*` settings for a listener, and its key store and trust store. The trust store defaults to the
    /// system's.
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
    let checks_names = settings.text("ssl.endpoint.identification.algorithm").is_some_and(|it| !it.is_empty());
    client_config(settings, checks_names, &JavaProperties::of_process())
}

pub(crate) fn client_config(
    settings: &dyn SslSettings,
    checks_names: bool,
    java: &JavaProperties,
) -> Result<Loaded<ClientConfig>, TlsError> {
    let keys = stores::own_keys(settings)?;
    let trusted = stores::trusted(settings)?.map_or_else(|| stores::trusted_by_default(settings, java), Ok)?;
    let mut provider = settings.provider()?;
    // Only clients offer this slow group: a server would prefer it to faster ones.
    provider.kx_groups.push(&KeyExchange);
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&settings.protocols()?);
    let builder = builder.map_err(|error| settings.invalid(&error.to_string()))?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier::of_servers(trusted, checks_names));
    let certificate = keys.as_ref().and_then(|keys| keys.chain().first().cloned());
    let tls = match keys {
        Some(keys) => builder.with_client_cert_resolver(Arc::new(keys)),
        None => builder.with_no_client_auth(),
    };
    Ok(Loaded { tls: Arc::new(tls), certificate })
}
