//! The server side of TLS: listeners with the security protocols SSL and SASL_SSL.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::{NodeConfig, Value};
use host::net::Stream;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{ServerConfig, ServerConnection};

use crate::reload::{Loaded, Reloading};
use crate::settings::{JavaProperties, Settings, SslSettings};
use crate::{SharedConfig, TlsError, TlsStream, stores, stream, verifier};

/// The TLS configuration of a listener: its certificate, and the trust store for client certificates.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<Reloading<ServerConfig>>);

impl ServerTls {
    /// Reads the `ssl.*` settings of a listener, and its key store and trust store.
    ///
    /// # Errors
    /// An `ssl.*` setting is missing or invalid, or the key store or trust store cannot be read.
    pub fn new(config: &SharedConfig, listener: &str) -> Result<Self, TlsError> {
        Reloading::new(config, listener, read).map(Self)
    }

    /// Validates a dynamic configuration change without applying it (`SslFactory.validateReconfiguration`). Does
    /// blocking disk I/O if an `ssl.*` setting of the listener changes.
    ///
    /// # Errors
    /// The same as for [`Self::new`]. Also fails if the new certificate changes the subject or drops a subject
    /// alternative name, unless the settings allow that.
    pub fn validate(&self, proposed: &NodeConfig) -> Result<(), TlsError> {
        self.0.validate(proposed)
    }

    /// Performs the handshake with a client. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the client has disconnected.
    pub async fn accept(&self, stream: Stream) -> io::Result<TlsStream> {
        let connection = ServerConnection::new(self.0.current().await).map_err(io::Error::other)?;
        stream::handshake(stream, connection.into()).await
    }

    /// As [`Self::accept`], for a protocol library such as an HTTP server. Also returns the client's certificate.
    ///
    /// # Errors
    /// As for [`Self::accept`].
    pub async fn accept_io(
        &self,
        stream: Stream,
    ) -> io::Result<(impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + use<>, Option<Vec<u8>>)> {
        let stream = tokio_rustls::TlsAcceptor::from(self.0.current().await).accept(stream.into_io()).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).map(|it| it.to_vec());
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

pub(crate) fn read(settings: &Settings<'_>) -> Result<Loaded<ServerConfig>, TlsError> {
    let keys = stores::own_keys(settings)?.ok_or_else(|| settings.invalid("there is no ssl.keystore.location"))?;
    let builder = ServerConfig::builder_with_provider(settings.provider()?.into());
    let builder = builder.with_protocol_versions(&settings.protocols()?);
    let builder = builder.map_err(|error| settings.invalid(&error.to_string()))?;
    let client_auth = match settings.config.listeners.protocol(settings.listener).has_sasl() {
        // On SASL_SSL listeners, ignore `ssl.client.auth` unless it has the listener's prefix, as Kafka does
        // (`ChannelBuilders.create`).
        true => settings.config.own_listener_value(settings.listener, "ssl.client.auth").and_then(Value::as_str),
        false => settings.text("ssl.client.auth"),
    };
    let builder = match client_auth.unwrap_or("none") {
        "none" => builder.with_no_client_auth(),
        client_auth => {
            let trusted = stores::trusted(settings)?.map_or_else(|| trusted_by_default(settings), Ok)?;
            builder.with_client_cert_verifier(verifier::of_clients(trusted, client_auth == "required"))
        }
    };
    let certificate = keys.chain().first().cloned();
    Ok(Loaded { tls: Arc::new(builder.with_cert_resolver(Arc::new(keys))), certificate })
}

fn trusted_by_default(settings: &Settings<'_>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let trusted = stores::trusted_by_default(settings, &JavaProperties::of_process())?;
    let warning = "ssl.client.auth has no trust store, so every CA of the default trust store can admit clients";
    stores::warn_once(format!("{}: {warning}", settings.owner()));
    Ok(trusted)
}
