//! The client side of TLS, for connections to the listeners of other nodes.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use host::net::Stream;
use host::task::compiled_once;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, SignatureScheme};

use crate::loaded::Roles;
use crate::own_keys::{KeyExchange, OwnKeys};
use crate::reload::Reloading;
use crate::settings::{JavaProperties, SslSettings};
use crate::{SharedConfig, TlsError, TlsStream, stores, stream, verifier};

/// The TLS configuration for outgoing connections: the trust store, and the certificate that this node presents.
#[derive(Clone, Debug)]
pub struct ClientTls(Arc<Reloading>);

impl ClientTls {
    /// Reads the `ssl.*` settings for a listener, and its key store and trust store. The trust store defaults to the
    /// system's.
    ///
    /// # Errors
    /// An `ssl.*` setting is missing or invalid, or the key store or trust store cannot be read.
    pub fn new(config: &SharedConfig, listener: &str) -> Result<Self, TlsError> {
        Reloading::shared(config, listener, Roles::CLIENT).map(Self)
    }

    /// Performs the handshake with a node. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the certificate is not trusted.
    #[compiled_once]
    pub async fn connect(&self, stream: Stream, host: &str) -> io::Result<TlsStream> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let config = self.0.current().await.client.clone().ok_or(io::ErrorKind::Unsupported)?;
        let connection = ClientConnection::new(config, name).map_err(io::Error::other)?;
        stream::handshake(stream, connection.into(), &crate::PeerWait::default()).await
    }
}

/// Reads the stores for connections to web servers.
pub(crate) fn client_config(
    settings: &dyn SslSettings,
    checks_names: bool,
    java: &JavaProperties,
) -> Result<Arc<ClientConfig>, TlsError> {
    let keys = stores::own_keys(settings)?.map(Arc::new);
    let trusted = stores::trusted(settings)?.map_or_else(|| stores::trusted_by_default(settings, java), Ok)?;
    build(settings, keys, trusted, checks_names).map(Arc::new)
}

pub(crate) fn build(
    settings: &dyn SslSettings,
    keys: Option<Arc<OwnKeys>>,
    trusted: Vec<CertificateDer<'static>>,
    checks_names: bool,
) -> Result<ClientConfig, TlsError> {
    let mut provider = settings.provider()?;
    // Offer the slow key exchange group secp521r1 only as a client. If our server supported it too, the server would
    // choose it over faster groups.
    provider.kx_groups.push(&KeyExchange);
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&settings.protocols()?);
    let builder = builder.map_err(|error| settings.invalid(&error.to_string()))?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier::of_servers(trusted, checks_names));
    Ok(match keys {
        Some(keys) => builder.with_client_cert_resolver(keys),
        None => builder.with_no_client_auth(),
    })
}

/// Records whether a server has asked for a client certificate. A broker cannot always tell from its own settings
/// whether its controllers ask for one.
#[derive(Debug)]
pub(crate) struct NotingResolver {
    pub(crate) keys: Arc<dyn ResolvesClientCert>,
    pub(crate) was_asked: Arc<AtomicBool>,
}

impl ResolvesClientCert for NotingResolver {
    fn resolve(&self, authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Relaxed);
        self.keys.resolve(authorities, schemes)
    }

    fn has_certs(&self) -> bool {
        self.keys.has_certs()
    }
}
