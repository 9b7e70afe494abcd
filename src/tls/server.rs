//! The server side of TLS: listeners with the security protocols SSL and SASL_SSL.

use std::io;
use std::sync::Arc;

use config::{NodeConfig, Value};
use host::net::Stream;
use rustls::{ServerConfig, ServerConnection};

use crate::reload::{Loaded, Reloading};
use crate::settings::Settings;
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
}

fn read(settings: &Settings<'_>) -> Result<Loaded<ServerConfig>, TlsError> {
    let entry = stores::key_entry(settings)?.ok_or_else(|| settings.invalid("there is no ssl.keystore.location"))?;
    let provider = settings.provider()?;
    let builder =
        ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&settings.protocols()?)?;
    let client_auth = match settings.config.listeners.protocol(settings.listener).has_sasl() {
        // On SASL_SSL listeners, ignore `ssl.client.auth` unless it has the listener's prefix, as Kafka does
        // (`ChannelBuilders.create`).
        true => settings.config.own_listener_value(settings.listener, "ssl.client.auth").and_then(Value::as_str),
        false => settings.text("ssl.client.auth"),
    };
    let builder = match client_auth.unwrap_or("none") {
        "none" => builder.with_no_client_auth(),
        client_auth => {
            let trusted = stores::trusted(settings)?;
            let trusted = trusted.ok_or_else(|| settings.invalid("ssl.client.auth needs a trust store"))?;
            builder.with_client_cert_verifier(verifier::of_clients(
                trusted,
                client_auth == "required",
                provider.clone(),
            )?)
        }
    };
    let certificate = entry.chain.first().cloned();
    let resolver = entry.into_resolver(&provider)?;
    Ok(Loaded { tls: Arc::new(builder.with_cert_resolver(resolver)), certificate })
}
