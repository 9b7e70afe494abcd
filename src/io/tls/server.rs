//! The server side of TLS: listeners with the security protocols SSL and SASL_SSL.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::NodeConfig;
use host::net::Stream;
use host::task::{CpuQueue, compiled_once, cpu_bound_in};
use rustls::pki_types::UnixTime;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ServerConfig, ServerConnection};

use crate::loaded::Roles;
use crate::own_keys::OwnKeys;
use crate::reload::Reloading;
use crate::resumption::Sessions;
use crate::settings::{JavaProperties, Settings, SslSettings};
use crate::{PeerWait, SharedConfig, TlsError, TlsStream, stores, stream, verifier};

/// The TLS configuration of a listener: its certificate, and the trust store for client certificates.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<Reloading>);

impl ServerTls {
    /// Reads the `ssl.*` settings of a listener, and its key store and trust store.
    ///
    /// # Errors
    /// An `ssl.*` setting is missing or invalid, or the key store or trust store cannot be read.
    pub fn new(config: &SharedConfig, listener: &str) -> Result<Self, TlsError> {
        Reloading::shared(config, listener, Roles::SERVER).map(Self)
    }

    /// Returns the configuration and the session cache for one handshake.
    async fn prepare(&self) -> io::Result<(Arc<ServerConfig>, Arc<Sessions>)> {
        let config = self.0.current().await.server.clone().ok_or(io::ErrorKind::Unsupported)?;
        Ok(Sessions::of_handshake(&config))
    }

    /// Performs the handshake with a client, and counts the waits for that client in `wait`. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the client has disconnected.
    #[compiled_once]
    pub async fn accept(&self, stream: Stream, wait: &PeerWait) -> io::Result<TlsStream> {
        let (config, sessions) = self.prepare().await?;
        let connection = ServerConnection::new(config).map_err(io::Error::other)?;
        let stream = stream::handshake(stream, connection.into(), wait).await?;
        stream.with_peer_chain(|chain| sessions.keep(chain));
        Ok(stream)
    }

    /// As [`Self::accept`], for a protocol library such as an HTTP server. Also returns the client's certificate.
    ///
    /// # Errors
    /// As for [`Self::accept`].
    pub async fn accept_io(
        &self,
        stream: Stream,
    ) -> io::Result<(impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + use<>, Option<Vec<u8>>)> {
        let (config, sessions) = self.prepare().await?;
        let handshake = tokio_rustls::TlsAcceptor::from(config).accept(stream.into_io());
        let stream = cpu_bound_in(CpuQueue::Handshake, handshake).await?;
        let chain = stream.get_ref().1.peer_certificates();
        sessions.keep(chain);
        let certificate = chain.and_then(<[_]>::first).map(|it| it.to_vec());
        Ok((stream, certificate))
    }
}

/// Checks that other nodes would trust a listener that has no trust store (compare `SslEngineValidator`). Otherwise a
/// forgotten trust store would show only when replication fails.
///
/// # Errors
/// The listener has no trust store, and the system does not trust its certificate.
pub fn check_default_trust(config: &NodeConfig, listener: &str) -> Result<(), TlsError> {
    let settings = Settings { config, listener };
    let (None, Some(keys)) = (stores::trusted(&settings)?, stores::own_keys(&settings)?) else { return Ok(()) };
    let trusted = stores::trusted_by_default(&settings, &JavaProperties::of_process())?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(host::clock::now().0.unsigned_abs()));
    verifier::check_server(trusted, keys.chain(), now).map_err(|error| {
        let reason = "there is no ssl.truststore.location, and the system does not trust this node's certificate";
        settings.invalid(&format!("{reason}: {error}"))
    })
}

/// Returns a configuration that asks for client certificates if there is a verifier for them.
pub(crate) fn build(
    settings: &Settings<'_>,
    keys: Arc<OwnKeys>,
    verifier: Option<Arc<dyn ClientCertVerifier>>,
) -> Result<ServerConfig, TlsError> {
    let builder = ServerConfig::builder_with_provider(settings.provider()?.into());
    let builder = builder.with_protocol_versions(&settings.protocols()?);
    let builder = builder.map_err(|error| settings.invalid(&error.to_string()))?;
    let builder = match verifier {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(verifier),
    };
    Ok(builder.with_cert_resolver(keys))
}
